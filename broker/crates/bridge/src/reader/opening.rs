//! Finds out how far the target is, and subscribes from there.
//!
//! A missing position proves nothing: the target may be in the middle of a restore, or have the messages under another name. So the broker
//! is asked strictly. It accepts a position of other names that is of this partition, and none at all only if the group has no commits.
//! With `onMissingPosition: replay`, the user vouches that a target without a position is empty.

use mqtt_client::ReasonCode;

use super::subscription::{Start, Subscription, reason_code};
use super::{Reader, Setback};
use crate::batch::Batch;
use crate::config::OnMissingPosition;
use crate::outbound::Outbound;
use crate::position::Position;
use crate::target::Target;

impl<T: Target> Reader<T> {
    pub(super) async fn begin(&mut self) -> Result<(Option<Position>, Subscription), Setback> {
        let outbound = self.outbound.clone();
        let position = match outbound.target.position(self.index).await {
            Ok(position) => position,
            Err(failure) => {
                self.reserve_group().await;
                return Err(failure.into());
            }
        };
        outbound.bridge.health.set_target_up(!self.has_failed_to_write);
        let opened = match position {
            _ if !T::STORES_POSITIONS => (position, self.subscribe(Start::OfGroup).await?),
            None if outbound.bridge.config.on_missing_position == OnMissingPosition::Stop => {
                self.begin_without_position().await?
            }
            _ => (position.clone(), self.subscribe(Start::After(position.as_ref())).await?),
        };
        self.has_had_position |= opened.0.is_some();
        Ok(opened)
    }

    /// Keeps members out of the group while the target is away from the start.
    async fn reserve_group(&mut self) {
        if !self.has_subscribed
            && let Ok(subscription) = self.subscribe(Start::OfGroup).await
        {
            subscription.disconnect().await;
        }
    }

    async fn begin_without_position(&mut self) -> Result<(Option<Position>, Subscription), Setback> {
        let Outbound { bridge, target, evidence, .. } = &*self.outbound.clone();
        let found = target.earlier_positions(self.index).await?.into_iter();
        let (unused, used): (Vec<_>, Vec<_>) = found.partition(|earlier| earlier.position.histories.is_empty());
        for earlier in used {
            match self.subscribe(Start::IfProven(Some(&earlier.position))).await {
                Ok(subscription) => {
                    target.adopt(self.index, &earlier).await?;
                    tracing::info!(
                        partition = self.index,
                        bridge = earlier.bridge,
                        "the position of other names is taken over"
                    );
                    return Ok((Some(earlier.position), subscription));
                }
                Err(error) if reason_code(&error).is_none_or(|code| code == ReasonCode::SESSION_TAKEN_OVER) => {
                    return Err(error.into());
                }
                Err(_) => {}
            }
        }
        let subscription = self.subscribe(Start::IfProven(None)).await?;
        // A position that was there may be on its way back.
        if self.has_had_position {
            return Ok((None, subscription));
        }
        // Left behind, it would one day pass for the proof that the target has nothing.
        if let Some(earlier) = unused.into_iter().next() {
            target.adopt(self.index, &earlier).await?;
            return Ok((Some(earlier.position), subscription));
        }
        // From now on, a backup of the target proves that it has nothing.
        let mut first = Batch::new(self.index, None, &[], &bridge.config.selection, evidence);
        let written = target.write(&mut first).await;
        self.has_failed_to_write = written.is_err();
        written?;
        Ok((Some(first.after), subscription))
    }

    async fn subscribe(&mut self, start: Start<'_>) -> anyhow::Result<Subscription> {
        let Outbound { bridge, partitions, evidence, large_page, .. } = &*self.outbound;
        let subscription = Subscription::open(&bridge.config, self.index, start, large_page.clone()).await?;
        partitions.are(subscription.partitions);
        evidence.rejections.set(subscription.rejections);
        self.has_subscribed = true;
        Ok(subscription)
    }
}

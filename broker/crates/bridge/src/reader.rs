//! The reader of one partition. It reads the target's position, subscribes, and writes and acknowledges pages until something fails.
//! Then it forgets everything, and begins again.

mod acknowledgement;
mod intake;
mod opening;
pub(crate) mod subscription;

use std::pin::pin;
use std::rc::Rc;

use bytes::Bytes;
use mqtt_admin_api::bridges::State;
use mqtt_client::ReasonCode;
use tokio::time::sleep;

use self::subscription::Subscription;
use crate::batch::Batch;
use crate::bridge::Bridge;
use crate::limits::{BACKOFF, CONFIRMATION_PAUSE_MAX, IDLE_CHECK_INTERVAL, LOOK_AHEAD_TIME};
use crate::outbound::Outbound;
use crate::position::Position;
use crate::target::{Failure, Target};

pub(crate) struct Reader<T> {
    outbound: Rc<Outbound<T>>,
    index: u16,
    /// Failures since a batch was written or the reader was idle.
    failures: u32,
    /// A target that tells its position may still refuse every write, so a new subscription does not end that error.
    has_failed_to_write: bool,
    has_subscribed: bool,
    has_had_position: bool,
    /// The last batch has ended within a page, so what the next one skips is no repeat.
    is_within_page: bool,
}

/// Why a reader begins again.
#[derive(Debug, thiserror::Error)]
enum Setback {
    #[error(transparent)]
    Target(#[from] Failure),
    #[error(transparent)]
    Broker(#[from] anyhow::Error),
}

impl<T: Target> Reader<T> {
    pub(crate) fn new(outbound: Rc<Outbound<T>>, index: u16) -> Reader<T> {
        Reader {
            outbound,
            index,
            failures: 0,
            has_failed_to_write: false,
            has_subscribed: false,
            has_had_position: false,
            is_within_page: false,
        }
    }

    /// Ends when the bridge stops.
    pub(crate) async fn run(mut self) {
        while let Err(setback) = self.read().await {
            self.report(setback);
            let is_confirming = self.failures < u32::MAX && self.outbound.evidence.awaits_confirmation(self.index);
            let pause_max = if is_confirming { CONFIRMATION_PAUSE_MAX } else { BACKOFF.max };
            let pause = BACKOFF.pause(self.failures).min(pause_max);
            self.failures = self.failures.saturating_add(1);
            if self.outbound.bridge.unless_stopping(sleep(pause)).await.is_none() {
                return;
            }
        }
    }

    async fn read(&mut self) -> Result<(), Setback> {
        let outbound = self.outbound.clone();
        let bridge = &outbound.bridge;
        let Some(begun) = bridge.unless_stopping(self.begin()).await else { return Ok(()) };
        let (mut position, mut subscription) = begun?;
        if !self.has_failed_to_write {
            bridge.health.running(self.index);
        }
        if outbound.evidence.has_doubts(self.index) {
            subscription.serve_during(pin!(sleep(LOOK_AHEAD_TIME))).await;
        }
        loop {
            let Some(pages) = bridge.unless_stopping(subscription.pages_within(IDLE_CHECK_INTERVAL)).await else {
                subscription.disconnect().await;
                return Ok(());
            };
            match &pages?[..] {
                [] => {
                    outbound.evidence.forget(self.index, u64::MAX);
                    bridge.unless_stopping(self.verify(position.as_ref())).await.transpose()?;
                }
                pages => position = Some(self.write(&mut subscription, position.as_ref(), pages).await?),
            }
            self.has_had_position |= position.is_some();
            (self.failures, self.has_failed_to_write) = (0, false);
            bridge.health.running(self.index);
        }
    }

    /// Without messages, nothing else would show that the target has gone or was restored.
    async fn verify(&self, known: Option<&Position>) -> Result<(), Failure> {
        let stored = self.outbound.target.position(self.index).await?;
        let has_moved = T::STORES_POSITIONS && stored.as_ref() != known;
        if has_moved { Err(Failure::MOVED) } else { Ok(()) }
    }

    /// Writes the first of the pages or more, acknowledges those, and returns the new position.
    async fn write(
        &mut self,
        subscription: &mut Subscription,
        position: Option<&Position>,
        pages: &[Bytes],
    ) -> Result<Position, Setback> {
        let Outbound { bridge: Bridge { config, health, .. }, target, evidence, .. } = &*self.outbound;
        let mut end = None;
        let mut batch = loop {
            let mut batch = Batch::new(self.index, position, pages, &config.selection, evidence);
            batch.end = end;
            // The write goes on if the broker fails. Otherwise a target that needs longer than the connection lasts would never get anything.
            let written = subscription.serve_during(pin!(target.write(&mut batch))).await;
            self.has_failed_to_write = matches!(written, Err(Failure::Unavailable(_) | Failure::Refused(_)));
            match written {
                // The messages before the one that waits need not.
                Err(Failure::Refused(_)) if batch.end.is_some() => end = batch.end,
                Err(failure) => return Err(failure.into()),
                Ok(()) => break batch,
            }
        };
        batch.close();
        if std::mem::replace(&mut self.is_within_page, batch.tally.ends_within_page) {
            batch.tally.skipped = 0;
        }
        health.count(&batch.tally);
        health.note_rejections_in_a_row(&batch.tally);
        subscription.acknowledge(batch.tally.pages, &batch.after)?;
        Ok(batch.after)
    }

    fn report(&mut self, setback: Setback) {
        let Outbound { bridge: Bridge { config, health, .. }, target, partitions, .. } = &*self.outbound;
        let (state, error) = match setback {
            Setback::Target(Failure::Changed(what)) => {
                return tracing::warn!(partition = self.index, "{what}; the bridge goes on from the target's position");
            }
            Setback::Target(Failure::Unavailable(error) | Failure::Refused(error)) => {
                health.set_target_up(false);
                (State::Waiting, format!("{}: {error}", target.description()))
            }
            Setback::Broker(error) => match subscription::reason_code(&error) {
                Some(ReasonCode::IMPLEMENTATION_SPECIFIC_ERROR) => {
                    partitions.include(self.index);
                    (State::Gap, config.broker.blame(error))
                }
                Some(ReasonCode::TOPIC_FILTER_INVALID) if partitions.lack(self.index) => return,
                Some(ReasonCode::SESSION_TAKEN_OVER) => {
                    // Two bridges would otherwise spend their time on taking the partition from each other.
                    self.failures = u32::MAX;
                    (State::Waiting, config.broker.blame(error.context("another bridge reads the group")))
                }
                _ => {
                    config.broker.prefer_another();
                    (State::Waiting, config.broker.blame(error))
                }
            },
        };
        health.failing(self.index, state, &error);
    }
}

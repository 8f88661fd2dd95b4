//! The reader of one partition. It reads the target's position, subscribes, and writes and acknowledges pages until something fails.
//! Then it forgets everything, and begins again.

mod acknowledgement;
mod intake;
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
use crate::limits::{BACKOFF, IDLE_CHECK_INTERVAL};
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
        Reader { outbound, index, failures: 0, has_failed_to_write: false }
    }

    /// Ends when the bridge stops.
    pub(crate) async fn run(mut self) {
        while let Err(setback) = self.read().await {
            self.report(setback);
            let pause = BACKOFF.pause(self.failures);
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
        loop {
            let Some(pages) = bridge.unless_stopping(subscription.pages_within(IDLE_CHECK_INTERVAL)).await else {
                subscription.disconnect().await;
                return Ok(());
            };
            match &pages?[..] {
                [] => _ = bridge.unless_stopping(self.verify(position.as_ref())).await.transpose()?,
                pages => position = Some(self.write(&mut subscription, position.as_ref(), pages).await?),
            }
            (self.failures, self.has_failed_to_write) = (0, false);
            bridge.health.running(self.index);
        }
    }

    async fn begin(&self) -> Result<(Option<Position>, Subscription), Setback> {
        let Outbound { bridge: Bridge { config, health, .. }, target, partitions, large_page } = &*self.outbound;
        let position = target.position(self.index).await?;
        health.set_target_up(!self.has_failed_to_write);
        let client_id = format!("bridge-{}-{}", config.name, self.index);
        let resume = T::STORES_POSITIONS.then(|| Position::resume(position.as_ref()));
        let subscription = Subscription::open(config, client_id, self.index, resume, large_page.clone()).await?;
        partitions.are(subscription.partitions);
        Ok((position, subscription))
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
        let Outbound { bridge: Bridge { config, health, .. }, target, .. } = &*self.outbound;
        let mut batch = Batch::new(self.index, position, pages, config.condition.as_ref());
        // The write goes on if the broker fails. Otherwise a target that needs longer than the connection lasts would never get anything.
        let written = subscription.serve_during(pin!(target.write(&mut batch))).await;
        self.has_failed_to_write = matches!(written, Err(Failure::Unavailable(_)));
        written?;
        health.count(&batch.tally);
        subscription.acknowledge(batch.tally.pages, &batch.after)?;
        Ok(batch.after)
    }

    fn report(&mut self, setback: Setback) {
        let Outbound { bridge: Bridge { config, health, .. }, target, partitions, .. } = &*self.outbound;
        let (state, error) = match setback {
            Setback::Target(Failure::Changed(what)) => {
                return tracing::warn!(partition = self.index, "{what}; the bridge goes on from the target's position");
            }
            Setback::Target(Failure::Unavailable(error)) => {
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
                _ => (State::Waiting, config.broker.blame(error)),
            },
        };
        health.failing(self.index, state, &error);
    }
}

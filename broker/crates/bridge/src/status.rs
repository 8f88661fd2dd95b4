//! Publishes the bridge's status as a retained message, on a connection of its own. Its will says that the bridge has stopped.

use anyhow::Result;
use mqtt_admin_api::bridges::{STATUS_TOPIC_PREFIX, State, Status};
use mqtt_client::{Connection, Event, Message, Options, PublishError, QoS, ReasonCode};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, sleep_until};

use crate::bridge::Bridge;
use crate::limits::{BACKOFF, STATUS_COUNTS_INTERVAL, STATUS_INTERVAL_MAX, STATUS_INTERVAL_MIN};

struct Publisher<'a> {
    bridge: &'a Bridge,
    other_side: &'a dyn Fn() -> String,
    failures: u32,
    has_warned: bool,
}

/// Ends when the bridge stops. No failure here holds up a message.
pub(crate) async fn publish(bridge: &Bridge, other_side: &dyn Fn() -> String) {
    let mut publisher = Publisher { bridge, other_side, failures: 0, has_warned: false };
    while let Err(error) = publisher.serve().await {
        // The readers say if the broker is away or refuses the user.
        let is_refused = error.downcast_ref().is_none_or(mqtt_client::Error::is_permanent);
        if is_refused && bridge.health.status.borrow().state == State::Running {
            publisher.warn(&format!("{error:#}"));
        }
        publisher.failures = publisher.failures.saturating_add(1);
        if bridge.unless_stopping(sleep(BACKOFF.pause(publisher.failures))).await.is_none() {
            return;
        }
    }
}

impl Publisher<'_> {
    async fn serve(&mut self) -> Result<()> {
        let bridge = self.bridge;
        let client_id = format!("bridge-{}-status", bridge.config.name);
        let options = Options { client_id, will: Some(self.message(self.will())), ..Options::default() };
        let connecting = bridge.config.broker.connect(options);
        let Some(mut connection) = bridge.unless_stopping(connecting).await.transpose()? else { return Ok(()) };
        let (mut changes, since) = (bridge.health.status.subscribe(), Instant::now());
        let (mut is_stale, mut not_before, mut published) = (true, since, Status::default());
        let mut counting = interval(STATUS_COUNTS_INTERVAL);
        counting.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = bridge.stopping() => return self.take_leave(connection).await,
                _ = changes.changed() => is_stale = true,
                _ = counting.tick() => is_stale |= self.status() != published || not_before.elapsed() >= STATUS_INTERVAL_MAX,
                // A full broker acknowledges nothing, and a new connection would publish the will.
                () = sleep_until(not_before), if is_stale && connection.has_room() => {
                    published = self.status();
                    connection.publish(self.message(published.clone()), false)?;
                    (is_stale, not_before) = (false, Instant::now() + STATUS_INTERVAL_MIN);
                }
                event = connection.next() => match event? {
                    Event::Published(_, Err(PublishError::Refused(reason))) if reason.code == ReasonCode::NOT_AUTHORIZED => {
                        self.warn(&reason.to_string());
                    }
                    Event::Published(_, Err(_)) => (is_stale, not_before) = (true, Instant::now() + BACKOFF.max),
                    _ if since.elapsed() >= BACKOFF.max => self.failures = 0,
                    _ => {}
                },
            }
        }
    }

    /// The token of a message says whether it is the last.
    async fn take_leave(&self, mut connection: Connection<bool>) -> Result<()> {
        connection.publish(self.message(Status { state: State::Stopped, error: None, ..self.status() }), true)?;
        while !matches!(connection.next().await?, Event::Published(true, _)) {}
        Ok(connection.disconnect().await?)
    }

    fn status(&self) -> Status {
        let Bridge { config, health, .. } = self.bridge;
        let (queue, group, target) = (config.queue.clone(), config.group.clone(), (self.other_side)());
        let counts = health.counts.borrow();
        let [written, filtered, rejected] = [counts.written, counts.filtered, counts.rejected].map(Some);
        Status { queue, group, target, written, filtered, rejected, ..health.status.borrow().clone() }
    }

    /// The counts would be old when it is published.
    fn will(&self) -> Status {
        Status { state: State::Stopped, error: None, written: None, filtered: None, rejected: None, ..self.status() }
    }

    fn message(&self, status: Status) -> Message {
        let config = &self.bridge.config;
        let payload = serde_json::to_vec(&status).expect("a status has only texts and numbers");
        let message = Message::new(format!("{STATUS_TOPIC_PREFIX}{}", config.name), payload, QoS::AtLeastOnce);
        Message { retain: true, ..message }
    }

    fn warn(&mut self, why: &str) {
        if !std::mem::replace(&mut self.has_warned, true) {
            let name = &self.bridge.config.name;
            tracing::warn!(
                "the bridge works without a status: {why}; allow its user to publish on {STATUS_TOPIC_PREFIX}{name}"
            );
        }
    }
}

//! How long a command may wait for others to share its log entry. An entry costs a sync and a round trip on every replica, which is far
//! more than a small message in it does.
//!
//! The leaders of a node share one schedule, so that their entries share a sync and the frames to their followers.

use std::collections::HashSet;
use std::time::Duration;

use mqtt_model::identity::{KeyedHash, keyed_hash};
use mqtt_shard::message_queue::{MemberCommand, QueueCommand, Verdict};
use mqtt_shard::{Command, Destination};
use tokio::time::Instant;

use super::gathering::Saturation;
use crate::limits::{
    ACK_BATCH_DELAY, FLEET_COMMIT_INTERVAL_US, FLEET_PUBLISHERS_MIN, PUBLISHER_WINDOW, RECENT_PUBLISHERS_MAX,
    SATURATED_COMMIT_DELAY, SETTLEMENT_DELAY,
};

/// The deadlines of the commands of all shards that a node leads.
#[derive(Debug, Default)]
pub(crate) struct Schedule {
    /// `replication.commit_delay_ms`, if it is set.
    commit_delay: Option<Duration>,
    /// The end of the latest delay that the leaders share.
    next_commit: Option<Instant>,
    publishers: RecentPublishers,
    pub(super) saturation: Saturation,
}

/// The hashes of the client ids that have published in the current [`PUBLISHER_WINDOW`], and in the one before it.
#[derive(Debug, Default)]
struct RecentPublishers {
    current: HashSet<u64, KeyedHash>,
    previous: HashSet<u64, KeyedHash>,
    window_end: Option<Instant>,
    /// The current window or the one before it had [`FLEET_PUBLISHERS_MIN`] publishers.
    is_fleet: bool,
}

impl Schedule {
    pub(crate) fn new(commit_delay: Option<Duration>) -> Schedule {
        Schedule { commit_delay, ..Schedule::default() }
    }

    /// When a command is proposed at the latest. `cluster_ms` reads the cluster's clock.
    pub(crate) fn deadline(&mut self, command: &Command, now: Instant, cluster_ms: impl FnOnce() -> u64) -> Instant {
        if is_settlement(command) && defers_settlements(self.commit_delay) {
            now + SETTLEMENT_DELAY
        } else if is_acknowledgement(command) {
            now + ACK_BATCH_DELAY.max(self.commit_delay.unwrap_or_default())
        } else if self.commit_delay.is_none()
            && publisher_hash(command).is_some_and(|publisher| self.publishers.is_one_of_many(publisher, now))
        {
            // All nodes commit at the same moments, so their entries also share the syncs of a common follower.
            self.shared_deadline(now, || until_fleet_commit(cluster_ms()))
        } else {
            self.earliest(now)
        }
    }

    /// The deadline of a command that somebody waits for.
    pub(crate) fn earliest(&mut self, now: Instant) -> Instant {
        let delay = self.commit_delay.or_else(|| self.saturation.lasts(now).then_some(SATURATED_COMMIT_DELAY));
        match delay.filter(|delay| !delay.is_zero()) {
            Some(delay) => self.shared_deadline(now, || delay),
            None => now,
        }
    }

    /// The number of clients that have published in the last [`PUBLISHER_WINDOW`]; 0 if `replication.commit_delay_ms` is set.
    pub(crate) fn recent_publishers(&self, now: Instant) -> usize {
        let RecentPublishers { current, previous, window_end, .. } = &self.publishers;
        window_end.filter(|end| now < *end + PUBLISHER_WINDOW).map_or(0, |_| current.len().max(previous.len()))
    }

    fn shared_deadline(&mut self, now: Instant, delay: impl FnOnce() -> Duration) -> Instant {
        *self.next_commit.insert(self.next_commit.filter(|at| *at > now).unwrap_or_else(|| now + delay()))
    }
}

impl RecentPublishers {
    /// Notes a message, and tells whether its publisher is one of many that each send little. One that has just published may send its
    /// next message when it has the PUBACK, so a delay would limit its rate.
    fn is_one_of_many(&mut self, publisher: u64, now: Instant) -> bool {
        if self.window_end.is_none_or(|end| now >= end) {
            std::mem::swap(&mut self.current, &mut self.previous);
            self.current.clear();
            if self.window_end.is_some_and(|end| now >= end + PUBLISHER_WINDOW) {
                self.previous.clear();
            }
            (self.window_end, self.is_fleet) =
                (Some(now + PUBLISHER_WINDOW), self.previous.len() >= FLEET_PUBLISHERS_MIN);
        }
        let is_new = self.current.len() < RECENT_PUBLISHERS_MAX && self.current.insert(publisher);
        self.is_fleet |= self.current.len() >= FLEET_PUBLISHERS_MIN;
        self.is_fleet && is_new && !self.previous.contains(&publisher)
    }
}

/// The time until the next multiple of [`FLEET_COMMIT_INTERVAL_US`], rounded up to the milliseconds of the clock and the timers.
fn until_fleet_commit(cluster_ms: u64) -> Duration {
    let elapsed_us = cluster_ms.wrapping_mul(1_000) % FLEET_COMMIT_INTERVAL_US;
    Duration::from_millis((FLEET_COMMIT_INTERVAL_US - elapsed_us).div_ceil(1_000))
}

/// Whether a command only makes room for further leases of a message queue: it matters once a message waits for that room. If the leader
/// dies first, the member's node sends it again; if that node dies, the messages come once more.
pub(crate) fn is_settlement(command: &Command) -> bool {
    match command {
        Command::MessageQueues(QueueCommand::Member(_, MemberCommand::Settle(verdicts))) => {
            verdicts.iter().all(|(_, verdict)| *verdict == Verdict::Done)
        }
        Command::MessageQueues(QueueCommand::Member(_, MemberCommand::Credit(_))) => true,
        Command::Relayed(relayed) => relayed.iter().all(|relayed| matches!(relayed.to, Destination::LeaseHolder(_))),
        _ => false,
    }
}

/// Whether settlements may wait with this `replication.commit_delay_ms`.
pub(crate) fn defers_settlements(commit_delay: Option<Duration>) -> bool {
    commit_delay != Some(Duration::ZERO)
}

/// Nobody waits until this is stored: acknowledgements of subscribers. The leader has made room for their next messages already; if it
/// dies, their node sends them again, and if both die, the messages come once more ([MQTT-4.4.0-1]). A PUBREC is not among them, since
/// PUBREL has to wait for it.
fn is_acknowledgement(command: &Command) -> bool {
    matches!(command, Command::Acknowledge { acks, .. } if acks.iter().all(|ack| ack.received().is_none()))
}

/// The hash of the publisher's client id, if one commit stores the message of a command.
fn publisher_hash(command: &Command) -> Option<u64> {
    match command {
        Command::Retain { message, .. } | Command::LeaseOut { message, .. } => {
            Some(keyed_hash(message.publisher.as_bytes()))
        }
        _ => command.as_publish().map(|message| keyed_hash(message.view().publisher.as_bytes())),
    }
}

#[cfg(test)]
mod tests;

//! Subscribers that do not keep up, and the publishers that wait for them.
//!
//! A QoS 0 publisher is paused for a moment; after that, the subscriber loses the messages for which its backlog can borrow no room.
//! Above QoS 0 the acknowledgement waits as long as the subscriber makes progress; one that makes none is disconnected.
//! It does not wait for a subscriber that [lags](super::laggards) behind other receivers.

use std::cell::OnceCell;
use std::cmp::Reverse;
use std::rc::Rc;

use mqtt_auth::limits::ClientLimits;
use mqtt_model::message::{Message, QoS};
use mqtt_model::protocol::{ReasonCode, ReasonString};
use mqtt_runtime::memory::Pressure;
use mqtt_shard::Outcome;
use mqtt_shard::bus::{AwaitsTaking, LeaseEnd, ToCluster};

use super::laggards::Laggards;
use crate::connection::{Congestion, Connection, ConnectionKey, Pause, State};
use crate::limits::{
    BACKLOG_RESERVE_BYTES, BULK_READ_BYTES_MIN, PAUSED_SHARE_BYTES_MAX, QOS0_RESERVE_BYTES, SLOW_CLIENT_LINGER_MS,
};
use crate::router::Subscriber;
use crate::session::{BacklogBounds, Held, Session, TakenList, Waiting};
use crate::worker::publish::delivery::Outgoing;
use crate::worker::timeouts::tick_before;
use crate::worker::{Connections, Core, ticks};

/// The Reason Strings for a slow client, with the number of its messages.
pub(super) const STALLED: &str =
    "messages above QoS 0 waited for this client, and it took none of them for too long; {} are lost to it";
const LEFT_BEHIND: &str =
    "this client lagged behind the other receivers of its messages until its reserve was used up; {} are lost to it";

/// The slow subscribers of a worker.
pub(crate) struct SlowReceivers {
    /// Clients that do not keep up, and since which tick.
    congested: Vec<(ConnectionKey, u32)>,
    /// Clients with too many waiting messages, collected until the end of this turn, and their Reason Strings.
    overflowed: Vec<(ConnectionKey, &'static str)>,
    pub(super) laggards: Laggards,
    /// Acknowledgements that no longer have to wait for subscribers, collected until the end of this turn.
    taken: TakenList,
    /// The rest of [`BACKLOG_RESERVE_BYTES`]; counted anew at each tick.
    reserve_bytes: usize,
    /// The same for [`QOS0_RESERVE_BYTES`].
    qos0_reserve_bytes: usize,
}

impl SlowReceivers {
    pub(crate) fn new() -> SlowReceivers {
        let (congested, overflowed, laggards, taken) = Default::default();
        SlowReceivers {
            congested,
            overflowed,
            laggards,
            taken,
            reserve_bytes: BACKLOG_RESERVE_BYTES,
            qos0_reserve_bytes: QOS0_RESERVE_BYTES,
        }
    }

    /// Whether all subscribers keep up.
    pub(crate) fn is_empty(&self) -> bool {
        self.congested.is_empty()
    }

    /// The clients that do not keep up.
    pub(super) fn congested(&self) -> impl Iterator<Item = ConnectionKey> {
        self.congested.iter().map(|(key, _)| *key)
    }

    /// Whether [`Core::report_taken`] has something to report.
    pub(crate) fn has_taken(&self) -> bool {
        !self.taken.borrow().is_empty()
    }
}

impl Connections {
    /// Adds a message that cannot be sent now to the backlog of the client at `slot`. If that is long, the publisher may have to wait.
    pub(crate) fn defer(&mut self, slot: u32, source: &Outgoing<'_>, waiting: Waiting) {
        if self.is_congested(slot) {
            self.begin_congestion(slot);
            match (waiting.qos, source.publisher, source.awaits) {
                (QoS::AtMostOnce, Some(publisher), _) => self.slow_down(publisher, slot, waiting.message.size()),
                (qos, _, Some(awaits)) if qos > QoS::AtMostOnce && source.lease.is_none() => {
                    self.charge(slot, &waiting.message, awaits, source.is_kept_up_with, &source.held);
                }
                _ => {}
            }
        }
        self.make_wait(slot, waiting);
    }

    /// Adds a message to the backlog of the client at `slot`. The client is disconnected if there is no room for one above QoS 0.
    pub(crate) fn make_wait(&mut self, slot: u32, waiting: Waiting) {
        let Some(connection) = self.slab.get_mut(slot as usize) else { return };
        let State::Open(session) = &mut connection.state else { return };
        let bounds = backlog_bounds(&self.limits);
        let wanted_bytes = session.backlog().bytes_to_borrow(&waiting, bounds);
        let takes_messages =
            |congestion: &Congestion| self.wheel.now() < congestion.progress + ticks(self.limits.stall_ms);
        // A packet may be larger than a backlog, and must reach its receivers however many they are.
        let borrows = wanted_bytes > 0
            && (wanted_bytes <= self.slow.qos0_reserve_bytes
                || session.backlog().overflows_by_one_message(&waiting, bounds))
            && connection.extras.congestion.as_ref().is_none_or(takes_messages);
        if borrows {
            self.slow.qos0_reserve_bytes = self.slow.qos0_reserve_bytes.saturating_sub(wanted_bytes);
            session.borrow_bytes(wanted_bytes);
        }
        let (dropped, refused) = session.wait(waiting, bounds, &mut self.slow.reserve_bytes);
        self.counters.dropped_slow_client += dropped;
        match refused {
            None => {}
            // The shard that granted the lease still has the message.
            Some(Waiting { lease: Some(lease), .. }) => self.turn.end_lease(lease, LeaseEnd::Unwanted),
            Some(Waiting { qos: QoS::AtMostOnce, .. }) => self.counters.dropped_slow_client += 1,
            Some(_) => {
                self.counters.dropped_slow_client += 1;
                self.slow.overflowed.push((ConnectionKey { slot, generation: connection.generation }, STALLED));
                self.turn.ask();
            }
        }
        if borrows {
            // Only the congested clients are counted at the next tick.
            self.begin_congestion(slot);
        }
    }

    fn is_congested(&self, slot: u32) -> bool {
        self.session_at(slot).is_some_and(|session| session.backlog().is_congested(backlog_bounds(&self.limits)))
    }

    /// Whether the publishers of a subscriber's messages above QoS 0 must wait for it.
    pub(crate) fn is_slow(&self, subscriber: &Subscriber) -> bool {
        !subscriber.persistent && subscriber.qos > QoS::AtMostOnce && self.is_congested(subscriber.slot)
    }

    /// Notes that the receiver at `slot` does not keep up.
    pub(super) fn begin_congestion(&mut self, slot: u32) {
        if let Some(connection) = self.slab.get_mut(slot as usize)
            && connection.extras.congestion.is_none()
        {
            let now = self.wheel.now();
            self.slow.congested.push((ConnectionKey { slot, generation: connection.generation }, now));
            let begun = Congestion { progress: now, socket_was_full: connection.blocked, ..Congestion::default() };
            connection.extras.congestion = Some(begun);
        }
    }

    /// Resumes the publishers that waited for the receiver at `slot`, which has caught up or ended.
    pub(crate) fn end_congestion(&mut self, slot: u32) {
        if let Some(congestion) = self.at_mut(slot).and_then(|connection| connection.extras.if_any()?.congestion.take())
        {
            self.resume_all(congestion.publishers, Pause::Receiver);
        }
    }

    /// Sets `held` if the publisher of a message above QoS 0 must wait for the congested receiver at `slot`. Nobody waits for a receiver
    /// that pauses, until its backlog has used the [room](BacklogBounds::after_pause) of that pause. Since a pause ends after `limits.stall_ms`, publishers with a small share may then use
    /// half of the reserve. Nor does anybody wait for a receiver that lags while another keeps up; it may use the same half.
    pub(super) fn charge(
        &mut self,
        slot: u32,
        message: &Message,
        awaits: AwaitsTaking,
        is_kept_up_with: bool,
        held: &OnceCell<Rc<Held>>,
    ) {
        let Some(connection) = self.slab.get_mut(slot as usize) else { return };
        let Connection { state: State::Open(session), extras, generation, .. } = &mut **connection else { return };
        let bounds = backlog_bounds(&self.limits);
        let idle_ticks =
            extras.congestion.as_ref().map(|congestion| self.wheel.now().saturating_sub(congestion.progress));
        let paused_ticks = idle_ticks.filter(|idle| *idle >= ticks(self.limits.congestion_ms));
        let pauses = paused_ticks.is_some();
        let Some(backlog) = session.backlog_mut() else { return };
        let key = ConnectionKey { slot, generation: *generation };
        let has_spare_reserve = self.slow.reserve_bytes > BACKLOG_RESERVE_BYTES / 2;
        if is_kept_up_with && backlog.is_lagging() {
            if !has_spare_reserve && backlog.reserved_bytes(bounds) > 0 {
                self.slow.overflowed.push((key, LEFT_BEHIND));
                self.turn.ask();
            }
            return;
        }
        if pauses
            && backlog.reserved_bytes(bounds) > 0
            && backlog.share_bytes(&message.publisher) > PAUSED_SHARE_BYTES_MAX
        {
            self.slow.overflowed.push((key, STALLED));
            self.turn.ask();
        }
        if paused_ticks.is_none_or(|paused| backlog.is_full(bounds.after_pause(paused, ticks(self.limits.stall_ms)))) {
            let may_grow = pauses && has_spare_reserve;
            let held = || held.get_or_init(|| Held::new(awaits, self.slow.taken.clone())).clone();
            backlog.charge(message, bounds, may_grow, held);
        }
    }

    /// A publisher has added so many bytes at QoS 0 for the congested receiver at `slot`. It is paused if it sends in bulk, or has
    /// filled a quarter of the backlog, unless publishers have waited long enough. Otherwise any subscriber could stop every
    /// publisher by not reading for a moment.
    fn slow_down(&mut self, publisher: ConnectionKey, slot: u32, bytes: usize) {
        let congestion = self.slab.get_mut(slot as usize).and_then(|connection| connection.congestion());
        let Some(congestion) = congestion.filter(|congestion| !congestion.slow) else { return };
        if self.read_bytes < BULK_READ_BYTES_MIN.max(2 * bytes) {
            if congestion.added.len() >= self.limits.waiting_items_max && !congestion.added.contains_key(&publisher) {
                return;
            }
            let added = congestion.added.entry(publisher).or_default();
            *added = (added.0 + 1, added.1 + bytes);
            if added.0 < self.limits.waiting_items_max / 4 && added.1 < self.limits.waiting_bytes_max / 4 {
                return;
            }
        }
        if congestion.publishers.last() != Some(&publisher) {
            congestion.publishers.push(publisher);
        }
        self.pause_publisher(publisher, Pause::Receiver);
    }
}

impl Core {
    /// Stops publishers from waiting for slow receivers after a while. A QoS 0 receiver then loses messages. If
    /// messages above QoS 0 fill the backlog of a receiver that has taken nothing for `limits.stall_ms`, it is disconnected, so
    /// that it notices the loss.
    pub(crate) fn check_congestion(&mut self) {
        let (now, limits) = (self.now(), &self.connections.limits);
        let (pause_ticks, stall_ticks, bounds) =
            (ticks(limits.congestion_ms), ticks(limits.stall_ms), backlog_bounds(limits));
        let mut congested = std::mem::take(&mut self.connections.slow.congested);
        if !congested.is_empty() {
            self.connections.turn.ask();
        }
        // A receiver that recovered and fell behind again has two entries: the later one counts.
        congested.sort_unstable_by_key(|(key, since)| (*key, Reverse(*since)));
        congested.dedup_by_key(|(key, _)| *key);
        let mut reserve_bytes = if self.memory.pressure() > Pressure::None { 0 } else { BACKLOG_RESERVE_BYTES };
        for (key, since) in congested {
            let Some(Connection { state, stream, blocked, pauses, extras, .. }) = self.connections.get(key) else {
                continue;
            };
            let Some(congestion) = extras.if_any().and_then(|extras| extras.congestion.as_mut()) else { continue };
            if *blocked
                && now >= congestion.progress + pause_ticks.min(stall_ticks)
                && let Some(quiet) = stream.quiet()
            {
                congestion.progress = congestion.progress.max(tick_before(now, quiet.sending));
            }
            let mut is_stuck = false;
            if let State::Open(session) = state {
                let (backlog, is_read) = (session.backlog(), pauses.none());
                // A short backlog may wait for the client as long as it likes, but not its publishers.
                let mut releases = !backlog.is_congested(bounds);
                if !releases {
                    reserve_bytes = reserve_bytes.saturating_sub(backlog.reserved_bytes(bounds));
                    // The broker does not read its acknowledgements, perhaps because its own messages wait for this very client.
                    if !is_read && (now > congestion.progress + 1 || session.receipts.are_large()) {
                        releases = true;
                        congestion.progress = now;
                    }
                    // Unless the stall timeout comes first, a pause lets the backlog grow.
                    let idle_ticks = now.saturating_sub(congestion.progress);
                    let has_room = |bounds| stall_ticks > pause_ticks && !backlog.is_full(bounds);
                    releases |= idle_ticks >= pause_ticks && has_room(bounds.after_pause(idle_ticks, stall_ticks));
                    is_stuck = is_read && !has_room(bounds) && idle_ticks >= stall_ticks && backlog.acknowledged() > 0;
                }
                if releases && let Some(backlog) = session.backlog_mut() {
                    backlog.release_publishers();
                }
            }
            if now >= since + pause_ticks && !congestion.slow {
                congestion.slow = true;
                let publishers = std::mem::take(&mut congestion.publishers);
                self.connections.resume_all(publishers, Pause::Receiver);
            }
            self.connections.slow.congested.push((key, since));
            if is_stuck {
                self.disconnect_slow(key, STALLED);
            }
        }
        self.connections.slow.reserve_bytes = reserve_bytes;
        self.count_qos0_reserve(bounds, stall_ticks);
    }

    /// Counts what the congested clients have borrowed for QoS 0. Those that have stalled give it back, and all if memory is scarce.
    fn count_qos0_reserve(&mut self, bounds: BacklogBounds, stall_ticks: u32) {
        let (now, is_scarce) = (self.now(), self.memory.pressure() > Pressure::None);
        let Connections { slab, slow, counters, .. } = &mut self.connections;
        slow.qos0_reserve_bytes = if is_scarce { 0 } else { QOS0_RESERVE_BYTES };
        for (key, _) in &slow.congested {
            let Some(connection) = slab.get_mut(key.slot as usize) else { continue };
            let has_stalled =
                connection.congestion().is_some_and(|congestion| now >= congestion.progress + stall_ticks);
            let Some(backlog) = connection.session_mut().and_then(Session::backlog_mut) else { continue };
            if is_scarce || has_stalled {
                counters.dropped_slow_client += backlog.repay_all(bounds);
            }
            slow.qos0_reserve_bytes = slow.qos0_reserve_bytes.saturating_sub(backlog.repay_unused(bounds));
        }
    }

    /// Disconnects the clients whose backlogs have overflowed in this turn.
    pub(crate) fn disconnect_overflowed(&mut self) {
        for (key, words) in std::mem::take(&mut self.connections.slow.overflowed) {
            self.disconnect_slow(key, words);
        }
    }

    /// Disconnects a slow client with a Reason String: its waiting messages are lost, and it must know.
    pub(super) fn disconnect_slow(&mut self, key: ConnectionKey, words: &'static str) {
        let Some(session) = self.connections.session(key) else { return };
        let lost = session.backlog().acknowledged() as u64;
        self.connections.counters.dropped_slow_client += lost;
        self.connections.counters.disconnected_slow_client += 1;
        let why = ReasonCode::QUOTA_EXCEEDED.with_reason(ReasonString::with(words, lost));
        self.disconnect(key.slot, why);
        // DISCONNECT is behind what its full socket does not take, and the client may need a while to read again.
        let begins = self.now() + ticks(SLOW_CLIENT_LINGER_MS);
        if let Some(connection) = self.connections.get(key).filter(|connection| connection.blocked) {
            connection.heard = begins;
        }
    }

    /// Reports messages that slow subscribers have now taken.
    pub(crate) fn report_taken(&mut self) {
        let mut forwarded = Vec::new();
        for awaits in self.connections.slow.taken.take() {
            match awaits {
                AwaitsTaking::Cluster(place) => forwarded.push(place),
                AwaitsTaking::Worker { connection, token } if connection.worker == self.index => {
                    self.published(connection.into(), token, &Outcome::Done);
                }
                AwaitsTaking::Worker { connection, token } => {
                    if let Some(peer) = self.peers.get(connection.worker) {
                        peer.report(0, &[(connection, token)]);
                    }
                }
            }
        }
        if !forwarded.is_empty() {
            self.tell(ToCluster::Taken(forwarded));
        }
    }
}

/// The limits of a client's backlog.
pub(crate) fn backlog_bounds(limits: &ClientLimits) -> BacklogBounds {
    BacklogBounds { items_max: limits.waiting_items_max, bytes_max: limits.waiting_bytes_max }
}

//! Sends the messages that partitions lease to members, and finds the verdict of each.

use mqtt_model::message::{Message, QoS};
use mqtt_model::protocol::{ReasonCode, ReasonString};
use mqtt_model::shared_subscription::MessageLease;
use mqtt_shard::message_queue::{LeaseAddress, LeaseKind, Verdict};

use crate::client_log::Happened;
use crate::connection::{Connection, ConnectionKey, Form, Pause, State, is_too_large};
use crate::limits::UNSENDABLE_LEASE_MS;
use crate::session::{GroupLease, LeaseCheck, Session, WaitingLease};
use crate::worker::publish::delivery::{content_of, name_topic};
use crate::worker::{Connections, Core, ticks};

impl Core {
    /// Takes a lease, which the flush sends. One for a member that has gone or is closing returns with its Leave.
    pub(crate) fn take_lease(&mut self, address: LeaseAddress, lease: MessageLease, message: Message) {
        let LeaseAddress { membership, ack_timeout_seconds } = address;
        let kind = message.recipient.as_deref().map(LeaseKind::parse).unwrap_or_default();
        let lease = GroupLease {
            member: membership.number,
            shard: lease.shard,
            number: lease.number,
            ack_timeout_seconds,
            kind,
        };
        self.connections.work += 1;
        let member = self.connections.members.subscription(lease.member).filter(|_| membership.worker == self.index);
        let Some((slot, subscription)) = member else { return };
        let session = self.connections.session_at(slot);
        // A subscription that was replaced by one at QoS 0 leaves with its SUBACK.
        let options = session.and_then(|session| session.subscriptions.get(subscription));
        let Some(&options) = options.filter(|options| options.qos > QoS::AtMostOnce) else { return };
        self.connections.members.take(lease);
        let message = self.sendable(message);
        let has_keep_alive = self.connections.at(slot).is_some_and(|connection| connection.keep_alive_seconds > 0);
        if let Some(session) = self.connections.at_mut(slot).and_then(Connection::session_mut) {
            // Paho's network loop handles a second message before it writes the first PUBACK. A Keep Alive is the only sign of such a
            // loop; other clients are spared the wait.
            if has_keep_alive {
                session.begin_with_one_lease();
            }
            session.add_lease(WaitingLease { lease, message, options });
            self.connections.members.holders.insert(slot);
            self.connections.mark_dirty(slot);
            self.continue_handover(slot);
        }
    }

    /// Moves leases and the session's own waiting messages to the output of `slot`, as many as may be sent now.
    pub(crate) fn send_with_leases(&mut self, slot: u32) {
        let now_ms = self.now_ms();
        if self.connections.session_at(slot).is_some_and(Session::leases_have_turn) {
            self.send_leases(slot, now_ms);
        }
        if let Some(connection) = self.connections.at(slot)
            && connection.session().is_some_and(Session::may_send_displaced)
        {
            self.deliver_queued(ConnectionKey { slot, generation: connection.generation }, Vec::new());
        }
        self.connections.send_backlog(slot, now_ms);
        self.send_leases(slot, now_ms);
    }

    fn send_leases(&mut self, slot: u32, now_ms: u64) {
        let now = self.now();
        let later = now + ticks(UNSENDABLE_LEASE_MS);
        let Connections { slab, members, counters, meter, layouts, buffer_pool, limits, .. } = &mut self.connections;
        let Some(connection) = slab.get_mut(slot as usize) else { return };
        let (key, mut too_large) = (ConnectionKey { slot, generation: connection.generation }, None);
        while connection.output.len() < limits.output_bytes_max
            && let Some(WaitingLease { lease, message, options }) =
                connection.session_mut().and_then(Session::next_lease)
        {
            let Some(content) = content_of(&message, now_ms) else {
                counters.dropped_expired += 1;
                members.settle(lease, Verdict::Denied);
                continue;
            };
            // A partition does not know the user of a member.
            if !connection.may_receive(&self.policy, content.topic, true) {
                counters.deliveries_denied += 1;
                members.settle_at(later, lease, Verdict::Denied);
                continue;
            }
            let State::Open(session) = &mut connection.state else { return };
            let retain = options.retain_as_published && message.retain;
            let mut form = Form::new(session.params.version, QoS::AtLeastOnce, retain, options.identifier.as_slice());
            // [MQTT-3.1.2-24]
            if is_too_large(&content, &form, session.params.packet_bytes_max) {
                too_large = Some(message.topic.clone());
                members.settle_at(later, lease, Verdict::Failed);
                continue;
            }
            let Some(packet_id) = session.send_lease(lease, now) else { return };
            form.packet_id = packet_id;
            members.sent(lease);
            name_topic(session, &content, &mut form);
            layouts.begin();
            layouts.append(&content, &form, &mut connection.output, buffer_pool);
            counters.messages_sent += 1;
            meter.sent(slot, &mut connection.traffic);
            self.observers.delivered(&message.properties, &message.topic, message.serial, || 1);
        }
        if let Some(topic) = too_large {
            let words = "a message of a message queue is larger than the client's Maximum Packet Size, so its delivery has failed";
            self.log_denied(key, Happened::LimitReached, ReasonCode::PACKET_TOO_LARGE.with_reason(words), &topic);
        }
    }

    /// The client at `slot` has sent the PUBACK of a lease.
    pub(crate) fn lease_acknowledged(&mut self, slot: u32, lease: GroupLease, reason: ReasonCode) {
        // [MQTT-4.8.2-6]
        let verdict = if reason.is_error() { Verdict::Rejected } else { Verdict::Done };
        self.connections.members.settle_sent(lease, verdict);
        match self.connections.at_mut(slot).and_then(Connection::session_mut).is_some_and(Session::take_suspension) {
            true => self.follow_window(slot, self.connections.members.at(slot)),
            false => self.follow_window(slot, [lease.member]),
        }
        self.connections.turn.ask();
        self.acknowledged(slot);
    }

    /// The connection at `slot` is about to end by its client's fault, of which the oldest message that it has may be the cause.
    /// During an outage of this node, clients give up for other reasons.
    pub(crate) fn fail_oldest_lease(&mut self, slot: u32) {
        if self.connections.session_at(slot).is_some_and(Session::has_had_leases)
            && self.may_route()
            && let Some(session) = self.connections.at_mut(slot).and_then(Connection::session_mut)
            && let Some(lease) = session.take_oldest_sent_lease()
        {
            self.connections.members.settle_sent(lease, Verdict::Failed);
        }
    }

    /// Called at every tick: reports the delayed verdicts, and disconnects the clients whose oldest lease is overdue.
    pub(crate) fn check_leases(&mut self) {
        let now = self.now();
        self.connections.members.settle_due(now);
        for slot in Vec::from_iter(self.connections.members.holders.iter().copied()) {
            let session = self.connections.at_mut(slot).and_then(Connection::session_mut);
            match session.and_then(|session| session.check_oldest_lease(now)) {
                None => _ = self.connections.members.holders.remove(&slot),
                Some(LeaseCheck::InTime) => self.continue_handover(slot),
                Some(LeaseCheck::Stalled(member)) => self.suspend_member(slot, member),
                Some(LeaseCheck::Widened) => {
                    self.follow_window(slot, self.connections.members.at(slot));
                    self.connections.mark_dirty(slot);
                }
                Some(LeaseCheck::Overdue(seconds)) => self.disconnect_overdue(slot, seconds),
            }
        }
        self.report_members();
    }

    /// Has the credit of members follow the window of their client.
    fn follow_window(&mut self, slot: u32, members: impl IntoIterator<Item = u64>) {
        if let Some(window) = self.connections.session_at(slot).map(Session::lease_window) {
            members.into_iter().for_each(|member| self.connections.members.set_window(member, window));
        }
    }

    /// Lets other members have the messages that wait for a stalled one.
    fn suspend_member(&mut self, slot: u32, member: u64) {
        self.report_members();
        let Connections { slab, members, .. } = &mut self.connections;
        if let Some(session) = slab.get_mut(slot as usize).and_then(|connection| connection.session_mut()) {
            members.suspend(member, session);
        }
        // Other messages may have waited behind those.
        self.connections.mark_dirty(slot);
    }

    /// Only a new connection can be sent the message again ([MQTT-4.4.0-1]).
    fn disconnect_overdue(&mut self, slot: u32, seconds: u32) {
        if !self.connections.at(slot).is_some_and(is_paused_for_others) {
            self.fail_oldest_lease(slot);
        }
        self.connections.counters.disconnected_ack_timeout += 1;
        let words =
            "a message of a message queue was not acknowledged within {} s, the ack_timeout_seconds of its group";
        self.disconnect(
            slot,
            ReasonCode::IMPLEMENTATION_SPECIFIC_ERROR.with_reason(ReasonString::with(words, seconds)),
        );
    }
}

/// Whether the broker does not read a client for another reason than that it sends too much. Its PUBACK may then be in the socket.
fn is_paused_for_others(connection: &Connection) -> bool {
    let mut pauses = connection.pauses;
    pauses.lift(Pause::Rate);
    pauses.lift(Pause::TimeSlice);
    !pauses.none()
}

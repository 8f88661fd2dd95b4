//! Which messages a shard's leader has sent to connected clients: positions in the queues, only in memory.
//!
//! The window moves as soon as a client acknowledges, while the acknowledgement is still being written to the log. A
//! new leader first asks the connection's node what was sent (`Attach`), so that a client that stays connected gets
//! nothing twice.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::{ClientId, NodeId, NodeIncarnation};
use mqtt_model::message::QoS;
use mqtt_shard::withholding::{readable_run, rights_revision};
use mqtt_shard::{Ack, Attached, Delivery, Holder, Shard, Skip};

/// Approximate size of the messages sent to one client at a time.
const DELIVER_BYTES: usize = 256 << 10;
/// Approximate size of a queue that is read ahead from the disk.
const AHEAD_BYTES: usize = 1 << 20;

/// The position of one connected session in its queue.
#[derive(Debug)]
struct Cursor {
    holder: Holder,
    epoch: u64,
    receive_maximum: usize,
    /// The next number to send; `None` until the connection's node has answered.
    next: Option<u64>,
    /// Numbers that were sent and that the client has not acknowledged, as far as the leader knows; in order.
    unacknowledged: VecDeque<u64>,
    /// Acknowledgements up to this number may have arrived before the connection's node answered.
    doubtful_to: u64,
    /// An earlier leader, or this one over an earlier link, may have sent the numbers below this one.
    own_from: u64,
    /// The queue was read ahead up to this number.
    ahead_to: u64,
    /// When this number is next, more is read ahead.
    ahead_at: u64,
    /// The revision of the client's rights for which `next` is known.
    revision: u64,
}

/// All connected sessions of a shard.
#[derive(Debug, Default)]
pub(crate) struct Deliveries {
    cursors: BTreeMap<ClientId, Box<Cursor>>,
    /// Sessions whose node was asked what it has sent; `true` if already before the last [`Deliveries::ask_again`].
    asked: BTreeMap<ClientId, bool>,
}

/// An action for a connected session.
#[derive(Debug, PartialEq)]
pub(super) enum DeliveryAction {
    /// Ask its node what was sent.
    Attach(Holder, ClientId, u64),
    /// Send messages.
    Deliver(Holder, u64, Vec<Delivery>),
    /// Acknowledge these expired messages instead of sending them.
    Expired(ClientId, u64, Vec<Ack>),
    /// Read these ahead: they are needed next.
    ReadAhead(Vec<Bytes>),
    /// The shard has to sort the queue from this number on.
    Stop(u64),
}

impl Deliveries {
    /// A client has opened its session: nothing was sent on this connection yet, unless its node has already reported
    /// otherwise.
    pub(super) fn opened(&mut self, attached: &Attached) {
        let known = self.cursors.get(&attached.client_id);
        if known.is_some_and(|cursor| cursor.epoch == attached.epoch && cursor.next.is_some()) {
            return;
        }
        let next = if faults::has(Bug::SkipUnacknowledged) { attached.next } else { attached.first };
        self.cursors
            .insert(attached.client_id.clone(), Box::new(Cursor { next: Some(next), own_from: 0, ..cursor(attached) }));
    }

    /// Asks the node of a session whose position is unknown.
    pub(super) fn ask(&mut self, attached: &Attached) -> DeliveryAction {
        // A late answer to an earlier question may tell of less than was sent.
        let known = self.cursors.get(&attached.client_id).filter(|cursor| cursor.epoch == attached.epoch);
        let doubtful_to = known.map_or(0, |cursor| cursor.doubtful_to.max(self.sent_to(&attached.client_id)));
        self.cursors.insert(attached.client_id.clone(), Box::new(Cursor { doubtful_to, ..cursor(attached) }));
        self.asked.insert(attached.client_id.clone(), false);
        DeliveryAction::Attach(attached.holder, attached.client_id.clone(), attached.epoch)
    }

    /// The same, unless it was asked or its position is known.
    pub(super) fn ask_first(&mut self, attached: &Attached) -> Option<DeliveryAction> {
        let is_known = self.cursors.get(&attached.client_id).is_some_and(|cursor| cursor.epoch == attached.epoch);
        (!is_known).then(|| self.ask(attached))
    }

    /// Called at intervals: repeats the questions that were not answered since the last call. A connection that was
    /// still opening could not answer.
    pub(super) fn ask_again(&mut self) -> Vec<DeliveryAction> {
        let cursors = &self.cursors;
        self.asked.retain(|client_id, _| cursors.get(client_id).is_some_and(|cursor| cursor.next.is_none()));
        let mut asks = Vec::new();
        for (client_id, before) in &mut self.asked {
            if let (true, Some(cursor)) = (std::mem::replace(before, true), cursors.get(client_id)) {
                asks.push(DeliveryAction::Attach(cursor.holder, client_id.clone(), cursor.epoch));
            }
        }
        asks
    }

    /// The node has answered: everything up to `sent_to` was sent.
    pub(super) fn attached(&mut self, shard: &Shard, client_id: &ClientId, epoch: u64, sent_to: u64) {
        let Some(cursor) = self.cursors.get_mut(client_id).filter(|cursor| cursor.epoch == epoch) else { return };
        if cursor.next.is_some() {
            return;
        }
        let first = shard.attached(client_id).map_or(1, |attached| attached.first);
        cursor.unacknowledged = shard.unacknowledged(client_id, sent_to).into_iter().collect();
        cursor.doubtful_to = cursor.doubtful_to.max(sent_to);
        cursor.revision = rights_revision(shard, client_id);
        let next = if faults::has(Bug::DeliverAgain) { first } else { first.max(sent_to.saturating_add(1)) };
        cursor.next = Some(next);
    }

    /// Records acknowledgements that are being written to the log.
    pub(super) fn acknowledge(&mut self, client_id: &ClientId, epoch: u64, acks: &[Ack]) {
        let Some(cursor) = self.cursors.get_mut(client_id).filter(|cursor| cursor.epoch == epoch) else { return };
        for ack in acks {
            if let Some(seq) = &ack.ended()
                && cursor.unacknowledged.pop_front_if(|oldest| oldest == seq).is_none()
                && let Ok(at) = cursor.unacknowledged.binary_search(seq)
            {
                cursor.unacknowledged.remove(at);
            }
        }
        if cursor.unacknowledged.is_empty() {
            cursor.unacknowledged = VecDeque::new();
        }
    }

    /// The connection has closed, or lost its client id.
    pub(super) fn ended(&mut self, client_id: &ClientId, epoch: u64) {
        if self.cursors.get(client_id).is_some_and(|cursor| cursor.epoch == epoch) {
            self.cursors.remove(client_id);
        }
    }

    /// The link to a node is new: messages in flight were lost, so its sessions must be asked again.
    pub(super) fn forget_node(&mut self, origin: NodeIncarnation) {
        self.cursors.retain(|_, cursor| cursor.holder.origin.node != origin.node);
    }

    /// Where the client of a session is connected that was sent something, or asked.
    pub(super) fn node_of(&self, client_id: &ClientId) -> Option<NodeId> {
        self.cursors.get(client_id).map(|cursor| cursor.holder.origin.node)
    }

    /// The highest number that was sent to the connection of a session; 0 if that is unknown.
    pub(super) fn sent_to(&self, client_id: &str) -> u64 {
        self.cursors.get(client_id).and_then(|cursor| cursor.next).map_or(0, |next| next.saturating_sub(1))
    }

    /// The highest number that may have been sent to the connection of a session.
    pub(super) fn maybe_sent_to(&self, shard: &Shard, client_id: &str) -> u64 {
        let next = self.cursors.get(client_id).and_then(|cursor| cursor.next);
        next.or_else(|| Some(shard.attached(client_id)?.send_bound)).map_or(0, |next| next.saturating_sub(1))
    }

    /// A command has become a stub. If it is certain that it was not sent, the log is to say so now: its turn may be far off.
    pub(super) fn withdrawn(&self, client_id: ClientId, epoch: u64, number: u64) -> Option<DeliveryAction> {
        let cursor = self.cursors.get(&client_id).filter(|cursor| cursor.epoch == epoch)?;
        let is_unsent = number >= cursor.next?.max(cursor.own_from) && number > cursor.doubtful_to;
        is_unsent.then(|| DeliveryAction::Expired(client_id, epoch, vec![Ack::Skipped(number, Skip::Expired)]))
    }

    /// The next action for a client.
    pub(super) fn next(&mut self, shard: &Shard, client_id: &ClientId, now_ms: u64) -> Vec<DeliveryAction> {
        let Some(attached) = shard.attached(client_id) else {
            self.cursors.remove(client_id);
            return Vec::new();
        };
        let known = self.cursors.get_mut(client_id).filter(|cursor| cursor.epoch == attached.epoch);
        let Some(cursor) = known else { return vec![self.ask(&attached)] };
        let Some(next) = cursor.next else { return Vec::new() };
        // A worker that was sent what its client may no longer read discards all deliveries until it is asked again.
        let revision = rights_revision(shard, client_id);
        if cursor.revision != revision {
            if !cursor.unacknowledged.is_empty() || cursor.doubtful_to > 0 {
                return vec![self.ask(&attached)];
            }
            // The client has acknowledged all that was sent, so its worker has discarded nothing.
            cursor.revision = revision;
        }
        let doubtful_to = cursor.doubtful_to;
        if cursor.unacknowledged.front().is_some_and(|oldest| *oldest <= doubtful_to) {
            cursor.unacknowledged.retain(|seq| *seq > doubtful_to || shard.is_queued(client_id, *seq));
        }
        let may_have_expired = shard.may_have_expired(client_id, now_ms);
        // Stubs count as expired. There may be a thousand, which need no room in the window.
        let stubs = if may_have_expired { shard.needless_stubs(client_id, next) } else { Vec::new() };
        if let Some(last) = stubs.last() {
            cursor.next = Some(last + 1);
            return vec![DeliveryAction::Expired(
                client_id.clone(),
                cursor.epoch,
                stubs.into_iter().map(|number| cursor.passed(number)).collect(),
            )];
        }
        let room = cursor.receive_maximum.saturating_sub(cursor.unacknowledged.len());
        if room == 0 || next >= attached.send_bound {
            return Vec::new();
        }
        let (count, unreadable) = readable_run(shard, client_id, next, room, now_ms);
        let mut deliveries = shard.deliveries(client_id, next, count, DELIVER_BYTES);
        deliveries.retain(|delivery| delivery.seq < attached.send_bound);
        let stop = unreadable.filter(|_| deliveries.len() == count).map(DeliveryAction::Stop);
        let Some(last_seq) = deliveries.last().map(|delivery| delivery.seq) else { return Vec::from_iter(stop) };
        cursor.next = Some(last_seq + 1);
        let acks =
            if may_have_expired { pass_expired(cursor, &mut deliveries, shard, client_id, now_ms) } else { Vec::new() };
        cursor.unacknowledged.extend(deliveries.iter().map(|delivery| delivery.seq));
        let mut actions = Vec::new();
        if !deliveries.is_empty() {
            actions.push(DeliveryAction::Deliver(cursor.holder, cursor.epoch, deliveries));
        }
        if !acks.is_empty() {
            actions.push(DeliveryAction::Expired(client_id.clone(), cursor.epoch, acks));
        }
        let ahead = cursor.read_ahead(shard, client_id, last_seq + 1);
        if !ahead.is_empty() {
            actions.push(DeliveryAction::ReadAhead(ahead));
        }
        actions.extend(stop);
        actions
    }
}

impl Cursor {
    /// What the log is to say of an expired message or a stub that is not sent.
    fn passed(&self, number: u64) -> Ack {
        Ack::Skipped(number, if number < self.own_from { Skip::Doubtful } else { Skip::Expired })
    }

    /// Messages from `next` on that are not in memory, each once.
    fn read_ahead(&mut self, shard: &Shard, client_id: &ClientId, next: u64) -> Vec<Bytes> {
        if next < self.ahead_at {
            return Vec::new();
        }
        let from = next.max(self.ahead_to);
        let (pieces, to) = shard.ahead(client_id, from, AHEAD_BYTES);
        (self.ahead_to, self.ahead_at) = (to.max(from), from + to.saturating_sub(from) / 2);
        pieces
    }
}

/// Takes the messages that have expired out of `deliveries` ([MQTT-3.3.2-5]), and returns what the log is to say of them.
fn pass_expired(
    cursor: &Cursor,
    deliveries: &mut Vec<Delivery>,
    shard: &Shard,
    client_id: &str,
    now_ms: u64,
) -> Vec<Ack> {
    let (surely_sent_to, mut acks) = (shard.surely_sent_to(client_id), Vec::new());
    deliveries.retain_mut(|delivery| {
        let ack = match delivery.message.view().expires_at_ms {
            // The stub of a dropped message: at most its PUBREL is sent.
            Some(0) if delivery.dup && delivery.received => return true,
            Some(0) => cursor.passed(delivery.seq),
            at_ms if delivery.received || at_ms.is_none_or(|at_ms| at_ms > now_ms) => return true,
            // A delivery that has begun is brought to its end ([MQTT-4.4.0-1], [MQTT-4.3.3-7]), unless it is that of a command.
            _ if delivery.seq <= surely_sent_to && !shard.is_command(client_id, delivery.seq) => return true,
            // A client that has got it needs the PUBREL, and one that has not ignores it.
            _ if delivery.dup && delivery.qos == QoS::ExactlyOnce => {
                delivery.received = true;
                Ack::Lapsed(delivery.seq)
            }
            _ => cursor.passed(delivery.seq),
        };
        acks.push(ack);
        ack.ended().is_none()
    });
    acks
}

fn cursor(attached: &Attached) -> Cursor {
    Cursor {
        holder: attached.holder,
        epoch: attached.epoch,
        receive_maximum: usize::from(attached.receive_maximum),
        next: None,
        unacknowledged: VecDeque::new(),
        doubtful_to: 0,
        own_from: attached.next,
        ahead_to: 0,
        ahead_at: 0,
        revision: 0,
    }
}

#[cfg(test)]
mod tests {
    use mqtt_model::cluster_version::ClusterVersion;
    use mqtt_model::identity::{ConnectionId, Incarnation};
    use mqtt_model::message::{Message, MessageFields, Subscription, SubscriptionOptions};
    use mqtt_model::spill_buffer::SpillBuffer;
    use mqtt_shard::{Command, Entry, Expected, Numbered, Open, Removal};

    use super::*;

    const NODE: NodeIncarnation = NodeIncarnation { node: NodeId(1), incarnation: Incarnation(1) };

    /// A shard with a connected session `c` that accepts two messages at a time.
    struct Given {
        spill_buffer: SpillBuffer,
        shard: Shard,
        client_id: ClientId,
    }

    fn open() -> Open {
        Open {
            owner: None,
            user: None,
            client_id: "c".into(),
            connection: ConnectionId::default(),
            clean_start: true,
            session_expiry_seconds: 60,
            receive_maximum: 2,
            will: None,
        }
    }

    impl Given {
        fn session_with(messages: u32) -> Given {
            // With a limit of 0, every message goes to disk.
            let spill_buffer = SpillBuffer::bounded(0);
            let mut given = Given { shard: Shard::on(spill_buffer.clone()), spill_buffer, client_id: "c".into() };
            given.submit(Command::Open(open()));
            let options = SubscriptionOptions { qos: QoS::AtLeastOnce, ..Default::default() };
            let subscriptions = vec![Subscription { filter: "t".into(), options }];
            given.submit(Command::Subscribe { client_id: "c".into(), epoch: 1, subscriptions });
            for _ in 0..messages {
                given.publish(None);
            }
            given
        }

        fn submit(&mut self, command: Command) {
            let Expected::Next(seq) = self.shard.expected(NODE) else { panic!("expected no more") };
            let entry = Entry { now_ms: 0, commands: vec![Numbered { origin: NODE, seq, command }] };
            self.shard.apply_entry(entry, &mut Vec::new());
        }

        fn publish(&mut self, expires_at_ms: Option<u64>) {
            let (topic, payload) = ("t".into(), Bytes::from_static(b"x"));
            let message = Message::new(MessageFields {
                topic,
                payload,
                qos: QoS::AtLeastOnce,
                expires_at_ms,
                ..Default::default()
            });
            self.submit(Command::Publish(message.into()));
        }

        fn apply(&mut self, acks: &[Ack]) {
            self.submit(Command::Acknowledge { client_id: "c".into(), epoch: 1, acks: acks.to_vec() });
        }

        fn attached(&self) -> Attached {
            self.shard.attached("c").unwrap()
        }

        /// The numbers that are sent now.
        fn sent(&self, deliveries: &mut Deliveries) -> Vec<u64> {
            let actions = deliveries.next(&self.shard, &self.client_id, 100);
            let sent = actions.into_iter().filter_map(|action| match action {
                DeliveryAction::Deliver(_, 1, deliveries) => Some(deliveries),
                _ => None,
            });
            sent.flatten().map(|delivery| delivery.seq).collect()
        }
    }

    #[test]
    fn the_window_moves_before_the_log_has_the_acknowledgement() {
        let (given, mut deliveries) = (Given::session_with(4), Deliveries::default());
        deliveries.opened(&given.attached());
        assert_eq!(given.sent(&mut deliveries), [1, 2]);
        assert!(given.sent(&mut deliveries).is_empty());
        deliveries.acknowledge(&given.client_id, 1, &[Ack::Done(2)]);
        assert_eq!(given.sent(&mut deliveries), [3]);
        deliveries.acknowledge(&given.client_id, 0, &[Ack::Done(1)]);
        assert!(given.sent(&mut deliveries).is_empty(), "an earlier epoch does not count");
    }

    #[test]
    fn a_message_that_is_acknowledged_late_holds_up_none_behind_it() {
        let (mut given, mut deliveries) = (Given::session_with(2_000), Deliveries::default());
        deliveries.opened(&given.attached());
        let mut sent = given.sent(&mut deliveries);
        let mut newest = 0;
        while let Some(last) = sent.last() {
            newest = *last;
            let acks: Vec<Ack> = sent.iter().filter(|seq| **seq != 1).map(|seq| Ack::Done(*seq)).collect();
            deliveries.acknowledge(&given.client_id, 1, &acks);
            given.apply(&acks);
            sent = given.sent(&mut deliveries);
        }
        assert_eq!((newest, given.attached().first), (2_000, 1));
    }

    #[test]
    fn what_is_in_a_file_and_comes_next_is_read_once_before_it_does() {
        let (mut given, mut deliveries) = (Given::session_with(10), Deliveries::default());
        for kept in given.spill_buffer.take_oldest(usize::MAX) {
            kept.move_to(Bytes::from(kept.bytes().to_vec()));
        }
        for _ in 0..10 {
            given.publish(None);
        }
        deliveries.opened(&given.attached());
        let mut read = Vec::new();
        for seq in 1..=9 {
            for action in deliveries.next(&given.shard, &given.client_id, 100) {
                if let DeliveryAction::ReadAhead(pieces) = action {
                    read.push((seq, pieces.len()));
                }
            }
            let acks = [Ack::Done(seq)];
            deliveries.acknowledge(&given.client_id, 1, &acks);
            given.apply(&acks);
        }
        assert_eq!(read, [(1, 8)], "two are sent, and ten are in memory");
    }

    #[test]
    fn a_new_leader_sends_nothing_before_it_knows_what_was_sent() {
        let (given, mut deliveries) = (Given::session_with(4), Deliveries::default());
        let holder = given.attached().holder;
        assert_eq!(
            deliveries.next(&given.shard, &given.client_id, 0),
            [DeliveryAction::Attach(holder, given.client_id.clone(), 1)]
        );
        assert!(given.sent(&mut deliveries).is_empty());
        assert_eq!(deliveries.ask_again(), [], "it was asked just now");
        assert_eq!(deliveries.ask_again(), [DeliveryAction::Attach(holder, given.client_id.clone(), 1)]);
        deliveries.attached(&given.shard, &given.client_id, 1, 1);
        assert_eq!(given.sent(&mut deliveries), [2], "one of two is still on its way");
        assert_eq!(deliveries.ask_again(), []);
    }

    #[test]
    fn an_acknowledgement_that_overtakes_the_answer_frees_the_window_all_the_same() {
        let (mut given, mut deliveries) = (Given::session_with(4), Deliveries::default());
        deliveries.ask(&given.attached());
        let acks = [Ack::Done(1), Ack::Done(2)];
        deliveries.acknowledge(&given.client_id, 1, &acks);
        deliveries.attached(&given.shard, &given.client_id, 1, 2);
        assert!(given.sent(&mut deliveries).is_empty(), "the log does not have it yet");
        given.apply(&acks);
        assert_eq!(given.sent(&mut deliveries), [3, 4]);
    }

    #[test]
    fn what_was_sent_is_counted_even_where_the_log_is_behind() {
        let (given, mut deliveries) = (Given::session_with(6), Deliveries::default());
        deliveries.ask(&given.attached());
        // The log has no acknowledgement yet: 1 and 2 are being written, 3 and 4 were sent to the client.
        deliveries.attached(&given.shard, &given.client_id, 1, 4);
        deliveries.acknowledge(&given.client_id, 1, &[Ack::Done(1), Ack::Done(2)]);
        assert!(given.sent(&mut deliveries).is_empty());
        deliveries.acknowledge(&given.client_id, 1, &[Ack::Done(3)]);
        assert_eq!(given.sent(&mut deliveries), [5]);
    }

    #[test]
    fn a_second_answer_to_open_does_not_send_again() {
        let (given, mut deliveries) = (Given::session_with(2), Deliveries::default());
        deliveries.opened(&given.attached());
        assert_eq!(given.sent(&mut deliveries), [1, 2]);
        deliveries.opened(&given.attached());
        assert!(given.sent(&mut deliveries).is_empty());
    }

    #[test]
    fn purged_messages_are_passed_over_at_once_and_those_in_flight_fill_the_window_of_a_new_leader() {
        let (mut given, mut deliveries) = (Given::session_with(2_000), Deliveries::default());
        given.submit(Command::SetVersion(ClusterVersion::V4));
        given.submit(Command::DropQueued { client_id: "c".into(), removal: Removal::All });
        given.publish(None);
        deliveries.ask(&given.attached());
        deliveries.attached(&given.shard, &given.client_id, 1, 2);
        let actions = deliveries.next(&given.shard, &given.client_id, 100);
        let [DeliveryAction::Expired(_, 1, acks)] = &actions[..] else { panic!("{actions:?}") };
        given.apply(acks);
        assert!(given.sent(&mut deliveries).is_empty(), "the client has two");
        deliveries.acknowledge(&given.client_id, 1, &[Ack::Done(2)]);
        assert_eq!(given.sent(&mut deliveries), [2_001]);
    }

    #[test]
    fn what_is_expired_is_acknowledged_instead_of_sent() {
        let (mut given, mut deliveries) = (Given::session_with(0), Deliveries::default());
        given.publish(Some(50));
        given.publish(Some(150));
        deliveries.opened(&given.attached());
        let actions = deliveries.next(&given.shard, &given.client_id, 100);
        assert!(matches!(&actions[0], DeliveryAction::Deliver(_, 1, sent) if sent.len() == 1 && sent[0].seq == 2));
        let acks = vec![Ack::Skipped(1, Skip::Expired)];
        assert_eq!(actions[1], DeliveryAction::Expired(given.client_id.clone(), 1, acks));
    }

    #[test]
    fn after_the_death_of_a_node_an_expired_message_is_not_sent_and_at_qos_2_it_is_released() {
        let (mut given, mut deliveries) = (Given::session_with(0), Deliveries::default());
        given.submit(Command::SetVersion(ClusterVersion::NEWEST));
        // Live messages would wait for the retained ones of that subscription.
        given.submit(Command::Unsubscribe { client_id: "c".into(), epoch: 1, filters: vec!["t".into()] });
        let options = SubscriptionOptions { qos: QoS::ExactlyOnce, retain_handling: 2, ..Default::default() };
        let subscriptions = vec![Subscription { filter: "t".into(), options }];
        given.submit(Command::Subscribe { client_id: "c".into(), epoch: 1, subscriptions });
        for qos in [QoS::AtLeastOnce, QoS::ExactlyOnce] {
            let fields = MessageFields { topic: "t".into(), qos, expires_at_ms: Some(50), ..Default::default() };
            given.submit(Command::Publish(Message::new(fields).into()));
        }
        given.submit(Command::NodeGone(NODE));
        let origin = NodeIncarnation { node: NodeId(2), ..NODE };
        let open = Command::Open(Open { clean_start: false, ..open() });
        given.shard.apply_entry(
            Entry { now_ms: 0, commands: vec![Numbered { origin, seq: 1, command: open }] },
            &mut Vec::new(),
        );
        deliveries.opened(&given.attached());
        let actions = deliveries.next(&given.shard, &given.client_id, 100);
        let [DeliveryAction::Deliver(_, _, sent), DeliveryAction::Expired(_, epoch, acks)] = &actions[..] else {
            panic!("{actions:?}")
        };
        assert_eq!(Vec::from_iter(sent.iter().map(|one| (one.seq, one.received))), [(2, true)]);
        assert_eq!(*acks, [Ack::Skipped(1, Skip::Expired), Ack::Lapsed(2)]);
        let command = Command::Acknowledge { client_id: "c".into(), epoch: *epoch, acks: acks.clone() };
        given
            .shard
            .apply_entry(Entry { now_ms: 100, commands: vec![Numbered { origin, seq: 2, command }] }, &mut Vec::new());
        assert_eq!(
            (given.shard.totals().dropped_queue_expired, given.shard.stored_session("c").unwrap().queued_messages),
            (2, 0)
        );
    }

    #[test]
    fn only_a_leader_that_knows_all_that_was_sent_says_that_a_command_was_not() {
        let (mut given, mut deliveries) = (Given::session_with(3), Deliveries::default());
        let is_unsent = |deliveries: &Deliveries, number| deliveries.withdrawn("c".into(), 1, number).is_some();
        deliveries.opened(&given.attached());
        assert_eq!(given.sent(&mut deliveries), [1, 2]);
        assert_eq!([2, 3].map(|number| is_unsent(&deliveries, number)), [false, true]);

        let mut successor = Deliveries::default();
        successor.ask(&given.attached());
        assert!(successor.maybe_sent_to(&given.shard, "c") >= 3);
        successor.attached(&given.shard, &given.client_id, 1, 2);
        given.publish(None);
        assert_eq!([3, 4].map(|number| is_unsent(&successor, number)), [false, true], "3 may be on its way");
    }

    #[test]
    fn nothing_is_sent_further_ahead_of_the_log_than_is_presumed_sent_when_its_node_is_gone() {
        let (mut given, mut deliveries) = (Given::session_with(2_000), Deliveries::default());
        deliveries.opened(&given.attached());
        let mut sent_to = 0;
        loop {
            let sent = given.sent(&mut deliveries);
            let Some(last) = sent.last() else { break };
            sent_to = *last;
            deliveries.acknowledge(&given.client_id, 1, &sent.into_iter().map(Ack::Done).collect::<Vec<_>>());
        }
        assert_eq!(sent_to + 1, given.attached().send_bound);
        given.submit(Command::NodeGone(NODE));
        let queued = given.shard.deliveries("c", 1, usize::MAX, usize::MAX);
        assert!(queued.iter().all(|delivery| delivery.dup == (delivery.seq <= sent_to)));
    }
}

//! An administrator looks into a queue, and drops messages from it.

use mqtt_model::shared_subscription::{Kind, Member};

use super::replicas::{Replicas, number_of, numbered};
use super::*;

fn removing(removal: Removal) -> Command {
    Command::DropQueued { client_id: "c".into(), removal }
}

impl Replicas {
    fn remove(&mut self, removal: Removal) -> Outcome {
        self.say(NODE_B, removing(removal))
    }

    pub(super) fn peek(&self) -> Vec<PeekedMessage> {
        let mut all: Vec<PeekedMessage> = Vec::new();
        loop {
            let from = all.last().map_or(QueuePlace::FRONT, |last| last.id.place.next());
            let read = self.leader.read_queue("c", from, 97, 0).unwrap();
            let parts = read.needs().map(|needed| needed.in_memory().unwrap()).unwrap_or_default();
            match read.finish(&parts).unwrap() {
                part if part.is_empty() => return all,
                part => all.extend(part),
            }
        }
    }

    /// The numbers in the head, and whether only PUBREL is left of each.
    fn head(&self) -> Vec<(u64, bool)> {
        self.leader.deliveries("c", 0, usize::MAX, usize::MAX).iter().map(|one| (one.seq, one.received)).collect()
    }
}

#[test]
fn messages_are_seen_and_dropped_by_their_ids_in_the_head_and_in_segments() {
    let mut replicas = Replicas::new();
    replicas.leave_subscribed("c", "t");
    replicas.publish("t", 0..700);
    let seen = replicas.peek();
    assert_eq!(Vec::from_iter(seen.iter().map(|one| number_of(&one.message.payload))), Vec::from_iter(0..700));
    assert!(seen.iter().all(|one| QueuedId::parse(&one.id.to_string()) == Some(one.id)));
    for pair in seen[..11].windows(2) {
        assert_eq!(replicas.remove(Removal::First(Some(pair[1].id))), Outcome::Dropped(0));
        assert_eq!(replicas.remove(Removal::First(Some(pair[0].id))), Outcome::Dropped(1));
    }
    assert!(replicas.reads > 0);
    assert_eq!(replicas.remove(Removal::First(None)), Outcome::Dropped(1));
    let epoch = replicas.connect("c");
    replicas.say(NODE_A, close("c", epoch, CloseCause::Normal));
    assert_eq!(replicas.remove(Removal::First(Some(seen[11].id))), Outcome::Dropped(1), "it has moved into the head");
    replicas.restart();
    assert_eq!(replicas.leader.dropped_messages("c"), (0, 12));
    assert_eq!(replicas.drain("c"), Vec::from_iter(12..700));
}

#[test]
fn the_id_of_a_message_drops_none_of_a_later_session() {
    let (mut replicas, mut ids) = (Replicas::new(), Vec::new());
    for number in 0..2 {
        replicas.say(NODE_A, Command::DeleteSession { client_id: "c".into() });
        replicas.leave_subscribed("c", "t");
        replicas.publish("t", number..number + 1);
        ids.push(replicas.peek()[0].id);
    }
    assert_eq!((ids[0].place, replicas.remove(Removal::First(Some(ids[0])))), (ids[1].place, Outcome::Dropped(0)));
}

#[test]
fn a_purge_reads_nothing_frees_the_segments_and_passes_nothing_to_other_members() {
    let mut replicas = Replicas::new();
    replicas.leave_subscribed("c", "t");
    replicas.leave_subscribed("c", "$share/g/s");
    let member = Member { subscription: "$share/g/s", kind: Kind::Offline, client_id: "c" }.text();
    replicas.publish_with(0..3, |number| numbered("s", number).with_recipient(member.clone()));
    replicas.publish("t", 0..1_200);
    assert!(!replicas.leader.segments().is_empty());
    assert_eq!(replicas.remove(Removal::All), Outcome::Dropped(1_203));
    assert_eq!((replicas.reads, replicas.leader.segments().len(), replicas.leader.stored_bytes()), (0, 0, 0));
    assert_eq!(replicas.leader.unassigned_messages(None, 9).0, []);
    assert_eq!(replicas.remove(Removal::All), Outcome::Dropped(0));
    replicas.restart();
    replicas.publish("t", 7..9);
    assert_eq!(replicas.drain("c"), [7, 8]);
}

#[test]
fn a_message_in_flight_keeps_its_number_until_it_is_acknowledged_or_its_connection_ends() {
    let mut replicas = Replicas::new();
    replicas.leave_subscribed("c", "$share/g/s");
    let epoch = replicas.connect("c");
    let member = Member { subscription: "$share/g/s", kind: Kind::Connected, client_id: "c" }.text();
    replicas.publish_with(0..3, |number| numbered("s", number).with_recipient(member.clone()));
    for _ in 0..2 {
        assert_eq!(replicas.remove(Removal::First(None)), Outcome::Dropped(1));
    }
    replicas.restart();
    assert_eq!((replicas.queued("c"), replicas.peek().len(), replicas.head().len()), (1, 1, 3));
    replicas.say(NODE_A, ack("c", epoch, vec![Ack::Done(1)]));
    assert_eq!(replicas.head(), [(2, false), (3, false)]);
    replicas.say(NODE_A, Command::NodeGone(NODE_A));
    assert_eq!(replicas.head(), [(3, false)]);
    assert_eq!(replicas.remove(Removal::All), Outcome::Dropped(1));
    assert!(!replicas.leader.sessions.get("c").unwrap().durable.queue.has_shared());
    assert_eq!(replicas.leader.stored_bytes(), 0);
}

#[test]
fn of_a_qos_2_message_that_was_sent_only_the_pubrel_is_left() {
    let mut replicas = Replicas::new();
    let (epoch, options) = (replicas.connect("c"), SubscriptionOptions { qos: QoS::ExactlyOnce, ..Default::default() });
    let subscriptions = vec![Subscription { filter: "t".into(), options }];
    replicas.say(NODE_A, Command::Subscribe { client_id: "c".into(), epoch, subscriptions });
    replicas.publish_with(0..4, |number| {
        Message::new(MessageFields { qos: QoS::ExactlyOnce, ..numbered("t", number).into_fields() })
    });
    replicas.say(NODE_A, ack("c", epoch, vec![Ack::Received(1)]));
    let (client_id, cause) = ("c".into(), CloseCause::Normal);
    replicas.say(NODE_A, Command::Close(Close { client_id, epoch, cause, session_expiry_seconds: None, sent_to: 2 }));
    assert_eq!(Vec::from_iter(replicas.peek().iter().map(|one| one.in_flight)), [true, true, false, false]);
    assert_eq!(replicas.remove(Removal::All), Outcome::Dropped(4));
    replicas.restart();
    assert_eq!(replicas.head(), [(1, true), (2, true)]);
    let session = replicas.leader.stored_session("c").unwrap();
    assert_eq!((session.queued_messages, session.queued_bytes, session.oldest_message_at_ms), (0, 0, None));
    assert_eq!(replicas.remove(Removal::First(None)), Outcome::Dropped(0));
}

#[test]
fn a_removal_needs_version_4_and_takes_effect_once_and_a_long_one_takes_steps() {
    let mut given = Given::default();
    let (epoch, _) = given.open(NODE_A, durable("c", 1));
    given.subscribe("c", epoch, "t", QoS::AtLeastOnce);
    (0..10_000).for_each(|_| drop(given.publish("t", "x")));
    assert_eq!(given.say(NODE_A, removing(Removal::All)), Outcome::Refused(Refusal::Unavailable));
    given.say(NODE_A, Command::SetVersion(mqtt_model::cluster_version::ClusterVersion::V4));
    let Expected::Next(seq) = given.shard.expected(NODE_A) else { panic!("expected no more") };
    for _ in 0..2 {
        assert_eq!(given.say_numbered(NODE_A, seq, removing(Removal::First(None))), Some(Outcome::Dropped(1)));
    }
    let purge = Numbered { origin: NODE_A, seq: seq + 1, command: removing(Removal::All) };
    given.shard.begin_entry(Entry { now_ms: 0, commands: vec![purge] });
    given.shard.apply_some(&mut given.effects);
    assert!(given.shard.totals().queued_items > 5_000);
    while given.shard.is_applying() {
        given.shard.apply_some(&mut given.effects);
    }
    assert!(given.has(|effect| matches!(effect, Effect::Reply { outcome: Outcome::Dropped(9_999), .. })));
    given.publish("t", "later");
    assert_eq!(given.say_numbered(NODE_A, seq + 1, removing(Removal::All)), Some(Outcome::Done));
    assert_eq!(given.shard.stored_session("c").unwrap().queued_messages, 1);
    assert!(given.shard.sessions.get("c").unwrap().durable.unpacked_retained_backlog().place("t").is_some());
}

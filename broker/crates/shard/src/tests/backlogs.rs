//! Long queues of sessions.

use std::ops::Range;

use mqtt_model::shared_subscription::{Kind, Member};

use super::replicas::{Replicas, number_of, numbered};
use super::*;
use crate::legacy::Capabilities;

const MIB: u64 = 1 << 20;

impl Replicas {
    pub(super) fn connect(&mut self, client_id: &str) -> u64 {
        let open = Open { session_expiry_seconds: u32::MAX, ..durable(client_id, 1) };
        let Outcome::Opened { epoch, .. } = self.say(NODE_A, Command::Open(open)) else { panic!("not opened") };
        epoch
    }

    pub(super) fn leave_subscribed(&mut self, client_id: &str, filter: &str) {
        let (epoch, options) =
            (self.connect(client_id), SubscriptionOptions { qos: QoS::AtLeastOnce, ..Default::default() });
        let subscriptions = vec![Subscription { filter: filter.into(), options }];
        self.say(NODE_A, Command::Subscribe { client_id: client_id.into(), epoch, subscriptions });
        self.say(NODE_A, close(client_id, epoch, CloseCause::Normal));
    }

    /// Publishes these numbers, and returns how many were refused.
    pub(super) fn publish_with(&mut self, numbers: Range<usize>, make: impl Fn(usize) -> Message) -> usize {
        let numbers: Vec<usize> = numbers.collect();
        let entries =
            numbers.chunks(16).map(|some| some.iter().map(|number| Command::Publish(make(*number).into())).collect());
        let outcomes: Vec<Outcome> = entries.flat_map(|commands| self.say_and_hear(NODE_B, commands)).collect();
        outcomes.iter().filter(|outcome| matches!(outcome, Outcome::Refused(_))).count()
    }

    /// Applies commands that publish, and confirms their refusals as a node does.
    pub(super) fn say_and_hear(&mut self, origin: NodeIncarnation, commands: Vec<Command>) -> Vec<Outcome> {
        let flows = BTreeSet::from_iter(commands.iter().filter_map(Flow::of_command));
        let outcomes = self.say_all(origin, commands);
        if self.leader.step.version.has_ordered_refusals() && outcomes.contains(&Outcome::Refused(Refusal::Quota)) {
            self.say_all(origin, flows.into_iter().map(|flow| Command::HeardRefusal(flow, u64::MAX)).collect());
        }
        outcomes
    }

    pub(super) fn publish(&mut self, topic: &str, numbers: Range<usize>) -> usize {
        self.publish_with(numbers, |number| numbered(topic, number))
    }

    /// Connects, and takes the whole queue.
    pub(super) fn drain(&mut self, client_id: &str) -> Vec<usize> {
        let (epoch, mut numbers) = (self.connect(client_id), Vec::new());
        loop {
            let deliveries = self.leader.deliveries(client_id, 0, 100, usize::MAX);
            if deliveries.is_empty() {
                return numbers;
            }
            numbers.extend(deliveries.iter().map(|delivery| number_of(delivery.message.view().payload)));
            self.say(
                NODE_A,
                ack(client_id, epoch, deliveries.iter().map(|delivery| Ack::Done(delivery.seq)).collect()),
            );
        }
    }

    pub(super) fn queued(&self, client_id: &str) -> usize {
        self.leader.stored_session(client_id).unwrap().queued_messages
    }
}

#[test]
fn a_long_queue_is_in_segments_and_comes_back_whole() {
    let mut replicas = Replicas::new();
    replicas.leave_subscribed("c", "t");
    replicas.publish("t", 0..3_000);
    assert_eq!(replicas.queued("c"), 3_000);
    assert!(replicas.leader.segments().len() >= 5);
    assert!(replicas.restart() < 3 << 20);
    assert_eq!(replicas.reads, 0);
    assert_eq!(replicas.drain("c"), Vec::from_iter(0..3_000));
    assert!(replicas.reads > 0);
    assert_eq!((replicas.leader.stored_bytes(), replicas.leader.segments().len()), (0, 0));
    replicas.restart();
}

#[test]
fn a_segment_has_a_message_of_many_queues_once() {
    let mut replicas = Replicas::new();
    (0..20).for_each(|client| replicas.leave_subscribed(&format!("c{client}"), "t"));
    replicas.publish("t", 0..500);
    assert!((MIB..2 * MIB + MIB / 4).contains(&replicas.leader.segment_bytes()), "{}", replicas.leader.segment_bytes());
    assert_eq!(replicas.drain("c0"), Vec::from_iter(0..500));
    assert_eq!(replicas.drain("c19"), Vec::from_iter(0..500));
    replicas.restart();
}

#[test]
fn a_slow_queue_keeps_no_segment_of_a_fast_one() {
    let mut replicas = Replicas::new();
    replicas.leave_subscribed("fast", "f");
    replicas.leave_subscribed("slow", "s");
    replicas.publish_with(0..2_000, |number| numbered(if number % 100 == 0 { "s" } else { "f" }, number));
    replicas.drain("fast");
    assert_eq!((replicas.queued("slow"), replicas.leader.segment_bytes()), (20, 0));
}

#[test]
fn a_limit_that_is_set_drops_the_oldest_without_reading() {
    let mut replicas = Replicas::new();
    replicas.say(NODE_A, Command::SetQueues(QueuePolicy { messages_max: 1_000, ..QueuePolicy::unlimited() }));
    replicas.leave_subscribed("c", "t");
    replicas.publish("t", 0..2_500);
    assert_eq!((replicas.reads, replicas.leader.totals().dropped_queue_full), (0, 1_500));
    assert_eq!(replicas.drain("c"), Vec::from_iter(1_500..2_500));
}

#[test]
fn expired_messages_of_a_backlog_are_not_delivered() {
    let mut replicas = Replicas::new();
    replicas.leave_subscribed("c", "t");
    replicas.publish("t", 0..10);
    let expiring = |number: usize| {
        Message::new(MessageFields {
            expires_at_ms: (number % 2 == 1).then_some(5),
            ..numbered("t", number).into_fields()
        })
    };
    replicas.publish_with(10..1_000, expiring);
    replicas.now_ms = 5;
    assert_eq!(replicas.drain("c"), Vec::from_iter((0..10).chain((10..1_000).step_by(2))));
}

#[test]
fn expired_runs_are_not_read() {
    let mut replicas = Replicas::new();
    replicas.leave_subscribed("c", "t");
    let expiring =
        |number| Message::new(MessageFields { expires_at_ms: Some(500), ..numbered("t", number).into_fields() });
    replicas.publish_with(0..1_200, expiring);
    replicas.now_ms = 500;
    replicas.connect("c");
    assert_eq!((replicas.reads, replicas.leader.segments().len()), (0, 0));
}

#[test]
fn the_backlog_of_a_member_goes_to_others_also_after_its_session_has_ended() {
    for is_deleted in [false, true] {
        let mut replicas = Replicas::new();
        replicas.leave_subscribed("m", "$share/g/t");
        let member = Member { subscription: "$share/g/t", kind: Kind::Offline, client_id: "m" }.text();
        replicas.publish_with(0..1_200, |number| numbered("t", number).with_recipient(member.clone()));
        if is_deleted {
            replicas.say(NODE_A, Command::DeleteSession { client_id: "m".into() });
        }
        let mut numbers = Vec::new();
        while let (found, _) = replicas.leader.unassigned_messages(None, 256)
            && !found.is_empty()
        {
            numbers.extend(found.iter().map(|one| number_of(&one.message.payload)));
            let moves =
                found.into_iter().map(|one| Redistribute { from: one.from, number: one.number, to: NewOwner::Nowhere });
            replicas.say(NODE_A, Command::Redistribute(moves.collect()));
        }
        assert_eq!(numbers, Vec::from_iter(0..1_200));
        assert_eq!(replicas.leader.stored_bytes(), 0);
    }
}

#[test]
fn a_message_that_cannot_pass_to_another_member_holds_up_no_backlog() {
    let mut replicas = Replicas::new();
    for shared in ["$share/g/t", "$share/alone/u"] {
        replicas.leave_subscribed("m", shared);
    }
    let member = |subscription| Member { subscription, kind: Kind::Offline, client_id: "m" }.text();
    replicas.publish_with(0..1, |number| numbered("u", number).with_recipient(member("$share/alone/u")));
    replicas.publish_with(0..3_000, |number| numbered("t", number).with_recipient(member("$share/g/t")));
    for _ in 0..12 {
        let found = replicas.leader.unassigned_messages(None, 256).0.into_iter().skip(1);
        let moves = found.map(|one| Redistribute { from: one.from, number: one.number, to: NewOwner::Nowhere });
        replicas.say(NODE_A, Command::Redistribute(moves.collect()));
    }
    assert_eq!(replicas.queued("m"), 1);
}

#[test]
fn deleting_a_session_frees_its_segments() {
    let mut replicas = Replicas::new();
    replicas.leave_subscribed("c", "t");
    replicas.publish("t", 0..1_200);
    replicas.say(NODE_A, Command::DeleteSession { client_id: "c".into() });
    assert_eq!((replicas.leader.totals().queued_items, replicas.leader.stored_bytes()), (0, 0));
}

//! The holders of a store under the rule of cluster version 6.

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::presence;
use mqtt_model::read_rules::{ReadRules, RuleList};

use super::replicas::{Replicas, numbered};
use super::*;
use crate::refusal_cause::{Refuser, describe};
use crate::space::holders::{HolderLimits, Scope, SessionSurvey, Surveyed, holder_usage};
use crate::space::{Limits, SessionSizes, SpaceCommand};

const MIB: u64 = 1 << 20;
const REFUSED: Outcome = Outcome::Refused(Refusal::Quota);

pub(super) fn roomy() -> (Limits, HolderLimits) {
    let limits = Limits {
        store_bytes: 16 * MIB,
        is_filling: true,
        share_bytes: Some(2 * MIB),
        protected_bytes_max: 48 * MIB,
        droppable_bytes_max: None,
        full_queues: Default::default(),
    };
    let (dropping_queues, full_users, retained_bytes_max) = (BTreeSet::new(), BTreeSet::new(), 12 * MIB);
    (
        limits,
        HolderLimits {
            dropping_bytes_min: 2 * MIB,
            dropping_queues,
            reader_bytes_max: None,
            full_users,
            retained_bytes_max,
            will_bytes_max: 12 * MIB,
            exhausted_queues: BTreeSet::new(),
            exhausted_users: BTreeSet::new(),
        },
    )
}

/// Holders get no more at this size.
pub(super) fn short(bytes_max: u64) -> (Limits, HolderLimits) {
    let (limits, holders) = roomy();
    (Limits { protected_bytes_max: bytes_max, droppable_bytes_max: Some(bytes_max), ..limits }, holders)
}

/// A shard of an earlier version gets version 6.
pub(super) fn limit(replicas: &mut Replicas, (limits, holders): (Limits, HolderLimits)) {
    replicas.say(NODE_A, Command::SetVersion(ClusterVersion::V5));
    replicas.upgrade_to(ClusterVersion::V6);
    replicas.add(Command::SetHolderLimits(Scope::Store, holders.into()));
    replicas.say(NODE_A, Command::Space(SpaceCommand::SetLimits(limits.into())));
    replicas.restart();
}

fn replicas() -> Replicas {
    let mut replicas = Replicas::new();
    limit(&mut replicas, roomy());
    replicas
}

/// Connects a client of this user, which subscribes at QoS 2, and returns its epoch.
fn subscribe(replicas: &mut Replicas, client_id: &str, user: &str, filter: &str) -> u64 {
    let open = Open { owner: Some(Owner::of(Some(&user.into()))), ..durable(client_id, 1) };
    let Outcome::Opened { epoch, .. } = replicas.say(NODE_A, Command::Open(open)) else { panic!("not opened") };
    let options = SubscriptionOptions { qos: QoS::ExactlyOnce, ..Default::default() };
    let subscriptions = vec![Subscription { filter: filter.into(), options }];
    replicas.say(NODE_A, Command::Subscribe { client_id: client_id.into(), epoch, subscriptions });
    let (client_id, filter) = (client_id.into(), filter.into());
    replicas.say(NODE_A, Command::Enqueue { client_id, epoch, filter, messages: Vec::new(), next: None });
    epoch
}

fn leave(replicas: &mut Replicas, client_id: &str, user: &str, filter: &str) {
    let epoch = subscribe(replicas, client_id, user, filter);
    replicas.say(NODE_A, close(client_id, epoch, CloseCause::Normal));
}

fn exactly_once(topic: &str, number: usize) -> Message {
    Message::new(MessageFields { qos: QoS::ExactlyOnce, ..numbered(topic, number).into_fields() })
}

fn retain(replicas: &mut Replicas, message: Message) -> Outcome {
    replicas.say(NODE_A, Command::Retain { message, publisher_epoch: 0 })
}

#[test]
fn k14_only_a_queue_above_the_drop_level_a_small_one_and_a_reader_get_messages_in_a_full_store() {
    let mut replicas = replicas();
    for (client_id, count) in [("largest", 600), ("medium", 300), ("small", 1)] {
        replicas.leave_subscribed(client_id, client_id);
        replicas.publish(client_id, 0..count);
    }
    subscribe(&mut replicas, "reader", "", "reader");
    limit(&mut replicas, short(10_000));
    assert_eq!(["largest", "medium", "small", "reader"].map(|topic| replicas.publish(topic, 0..5)), [0, 5, 4, 0]);
    let (limits, holders) = short(0);
    limit(&mut replicas, (limits, HolderLimits { reader_bytes_max: Some(30_000), ..holders }));
    assert_eq!(replicas.publish("reader", 0..5), 2);
    subscribe(&mut replicas, "idle reader", "", "idle");
    for (bytes_max, refused) in [(0, 5), (1, 4)] {
        let (limits, holders) = short(0);
        limit(&mut replicas, (limits, HolderLimits { reader_bytes_max: Some(bytes_max), ..holders }));
        assert_eq!(replicas.publish("idle", 0..5), refused);
    }
    let (cause, _) = describe(
        &replicas.leader,
        Refuser::Sessions,
        &mqtt_model::message::EncodedMessage::from(&numbered("medium", 0)),
    );
    assert_eq!(cause, "the queue of a subscriber is full, because the store is short of space");
}

#[test]
fn k14_a_fleet_that_returns_to_a_filling_store_takes_little_into_the_snapshot_and_gets_everything() {
    let (mut replicas, devices) = (replicas(), Vec::from_iter((0..20).map(|number| format!("device-{number}"))));
    for device in &devices {
        replicas.leave_subscribed(device, device);
        replicas.publish(device, 0..150);
    }
    let (snapshot_bytes, live_bytes) = (replicas.restart(), replicas.leader.live_bytes());
    for device in &devices {
        let epoch = replicas.connect(device);
        replicas.say(NODE_A, close(device, epoch, CloseCause::Normal));
    }
    assert!(replicas.restart() < snapshot_bytes + live_bytes as usize / 16);
    assert!(replicas.leader.live_bytes() < live_bytes + live_bytes / 1_000, "no message counts twice");
    devices.iter().for_each(|device| assert_eq!(replicas.drain(device), Vec::from_iter(0..150)));
}

#[test]
fn k14_a_queue_that_keeps_its_oldest_loses_new_messages_only_as_the_largest_holder() {
    for (overflow, count, refused) in
        [(Overflow::DropNewest, 600, 0), (Overflow::DropNewest, 300, 1), (Overflow::Refuse, 600, 1)]
    {
        let mut replicas = replicas();
        replicas.say(NODE_A, Command::SetQueues(QueuePolicy { overflow, ..QueuePolicy::unlimited() }));
        replicas.leave_subscribed("long", "t");
        replicas.publish("t", 0..count);
        replicas.leave_subscribed("a short one", "t");
        limit(&mut replicas, short(MIB));
        assert_eq!((replicas.publish("t", 0..1), replicas.queued("long")), (refused, count), "{overflow:?}");
    }
}

#[test]
fn k14_the_sessions_of_a_user_count_together_and_a_broadcast_once() {
    let mut replicas = replicas();
    for number in 0..20 {
        leave(&mut replicas, &format!("phone {number}"), "phones", "all");
        leave(&mut replicas, &format!("meter {number}"), "meters", &format!("m{number}"));
    }
    replicas.publish("all", 0..100);
    replicas.publish_with(0..400, |number| numbered(&format!("m{}", number % 20), number));
    let (mut survey, mut sizes) = (SessionSurvey::default(), SessionSizes::default());
    assert!(survey.measure(&replicas.leader, Default::default(), &mut sizes).is_none());
    let users = survey.results(&replicas.leader).remove(&None).unwrap().users;
    assert_eq!(
        Vec::from_iter(users.iter().map(|(user, bytes)| (&**user, (bytes + 200_000) / 400_000))),
        [("meters", 4), ("phones", 1)]
    );

    let (limits, holders) = short(MIB);
    limit(&mut replicas, (limits, HolderLimits { full_users: ["meters".into()].into(), ..holders }));
    assert_eq!((replicas.publish("m1", 0..1), replicas.publish("all", 0..1)), (1, 0));
}

pub(super) fn as_will(message: Message) -> Message {
    Message::new(MessageFields { serial: mqtt_model::message::WILL_SERIAL, ..message.into_fields() })
}

#[test]
fn k7_a_session_that_the_store_refuses_gets_wills_and_presence_events_within_its_reserve() {
    for message in [as_will(numbered("t", 0)), as_will(exactly_once("t", 0)), numbered(&presence::topic("d"), 0)] {
        let mut replicas = replicas();
        for client_id in ["first", "second"] {
            leave(&mut replicas, client_id, "back end", &message.topic);
        }
        let stored = |replicas: &mut Replicas, message: &Message| {
            let outcomes = (0..200).map(|_| replicas.say(NODE_B, Command::Publish(message.clone().into())));
            outcomes.filter(|outcome| *outcome == Outcome::Stored(2)).count()
        };
        let (limits, holders) = short(100_000);
        let users = BTreeSet::from(["back end".into()]);
        limit(&mut replicas, (limits, HolderLimits { full_users: users.clone(), exhausted_users: users, ..holders }));
        assert_eq!(stored(&mut replicas, &message), 0, "its user has no reserve left");
        limit(&mut replicas, short(100_000));
        assert_eq!(stored(&mut replicas, &message), 400_000 / (message.size() + crate::limits::QUEUE_ENTRY_BYTES));
    }
}

#[test]
fn k7_a_small_will_replaces_a_shorter_state_although_the_retained_messages_are_full() {
    let mut replicas = replicas();
    let state = |topic, payload| Message::new(MessageFields { retain: true, ..message(topic, payload).into_fields() });
    retain(&mut replicas, state("d/1", "online"));
    let (limits, holders) = roomy();
    limit(&mut replicas, (limits, HolderLimits { retained_bytes_max: 0, ..holders }));
    let messages = [state("d/1", "offline"), as_will(state("d/2", "offline")), as_will(state("d/1", "offline"))];
    let refused = messages.map(|message| matches!(retain(&mut replicas, message), Outcome::Refused(_)));
    assert_eq!(refused, [true, true, false]);
}

#[test]
fn k14_full_retained_messages_can_shrink_and_offline_states_give_way() {
    let mut replicas = replicas();
    for number in 0..10 {
        retain(&mut replicas, numbered(&format!("r/{number}"), number));
        let mut state = numbered(&presence::topic(&number.to_string()), number);
        state.fields_mut().expires_at_ms = Some(1_000 + number as u64);
        retain(&mut replicas, state);
    }
    let (limits, holders) = roomy();
    limit(&mut replicas, (limits, HolderLimits { retained_bytes_max: 0, ..holders }));
    let changes = [("r/new", "x"), ("r/0", "smaller"), ("r/0", "and larger"), ("r/1", ""), ("$SYS/broker/x", "1")];
    let refused = changes.map(|(topic, payload)| retain(&mut replicas, message(topic, payload)) == REFUSED);
    assert_eq!(refused, [true, false, true, false, false]);

    replicas.add(Command::DropOfflineStates { bytes: 13_000 });
    replicas.restart();
    let usage = holder_usage(&replicas.leader, None, Surveyed::default());
    assert_eq!((usage.retained_bytes / 4_000, usage.offline_state_bytes / 4_000), (8, 3));
    assert_eq!(
        [6, 7].map(|number: u8| replicas.leader.retained.contains(&presence::topic(&number.to_string()))),
        [false, true]
    );
}

#[test]
fn k14_no_order_drops_a_message_in_the_middle_of_an_exchange() {
    let mut replicas = replicas();
    subscribe(&mut replicas, "c", "", "t");
    replicas
        .publish_with(0..20, |number| if number % 2 == 0 { exactly_once("t", number) } else { numbered("t", number) });
    replicas.say(NODE_A, Command::Space(SpaceCommand::ShrinkSessions { level_bytes: 0, live_bytes: 0 }));
    let kept = replicas.leader.deliveries("c", 1, usize::MAX, usize::MAX);
    let kept = Vec::from_iter(kept.iter().map(|delivery| (delivery.qos, delivery.message.view().payload.len())));
    assert_eq!(kept, [(QoS::ExactlyOnce, 4_000); 10]);
}

#[test]
fn a_refused_message_of_qos_2_comes_again_and_reaches_each_receiver_once() {
    let (mut replicas, other) = (replicas(), Destination::Shard(ShardId(2)));
    leave(&mut replicas, "full", "", "t");
    replicas.publish("t", 0..10);
    subscribe(&mut replicas, "a healthy one", "", "t");
    let epoch = subscribe(&mut replicas, "p", "", "elsewhere");
    limit(&mut replicas, short(10_000));
    let fanout = Fanout { here: true, destinations: vec![other], recipients: Vec::new() };
    let publish = PublishOnce { client_id: "p".into(), epoch, packet_id: 7, message: exactly_once("t", 10), fanout };

    assert_eq!(replicas.say_all(NODE_A, vec![Command::PublishOnce(publish.clone())]), []);
    let arrived = Command::Relayed(vec![Relayed { to: other, number: 1, refused: None }]);
    assert_eq!(replicas.say_all(NODE_B, vec![arrived]), [REFUSED, Outcome::Done]);
    replicas.restart();
    assert_eq!(replicas.say(NODE_A, Command::PublishOnce(publish.clone())), REFUSED);
    assert_eq!((replicas.leader.has_message(&publish), replicas.queued("a healthy one")), (None, 0));

    limit(&mut replicas, roomy());
    for _ in 0..2 {
        assert!(matches!(replicas.say(NODE_A, Command::PublishOnce(publish.clone())), Outcome::Stored(1..)));
    }
    assert_eq!(
        (replicas.queued("full"), replicas.queued("a healthy one"), replicas.leader.destinations()),
        (11, 1, Vec::new())
    );
}

#[test]
fn messages_that_a_session_may_not_read_are_neither_queued_nor_refused_for_it() {
    let list = |filter: &str| RuleList::of([(true, filter)].into_iter()).unwrap();
    let mut replicas = replicas();
    let epoch = subscribe(&mut replicas, "c", "ann", "#");
    subscribe(&mut replicas, "other", "bob", "secret");
    let rules = ReadRules { of_acl: list("open"), of_login: list("granted") };
    replicas.say(NODE_A, Command::SetReadRules { client_id: "c".into(), epoch, rules: Some(rules) });
    replicas.say(NODE_A, close("c", epoch, CloseCause::Normal));
    replicas.restart();
    let queued = |replicas: &mut Replicas| {
        ["open", "granted", "secret"].map(|topic| {
            let length = |replicas: &Replicas| replicas.leader.sessions.get("c").unwrap().durable.queue.len();
            let before = length(replicas);
            assert_ne!(replicas.say(NODE_A, Command::Publish(exactly_once(topic, 0).into())), REFUSED);
            length(replicas) > before
        })
    };
    assert_eq!(queued(&mut replicas), [true, true, false]);

    // The list changes while the client is away. A correction for another connection does nothing.
    replicas.add(Command::SetAclRules { client_id: "c".into(), epoch, rules: Some(list("secret")) });
    replicas.add(Command::SetAclRules { client_id: "c".into(), epoch: epoch + 9, rules: None });
    assert_eq!(queued(&mut replicas), [false, true, true]);

    // The next connection may have other rights.
    leave(&mut replicas, "c", "ann", "#");
    assert_eq!(queued(&mut replicas), [true; 3]);
    replicas.restart();
}

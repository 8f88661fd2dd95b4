//! From cluster version 9 on, a shard drops nothing for lack of space, and stores a message in all its queues or in none (K14).

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::message::EncodedMessage;
use mqtt_model::shared_subscription::{Kind, Member};

use super::holders::{as_will, limit, roomy, short};
use super::replicas::{Replicas, numbered};
use super::*;
use crate::message_queue::{Catalog, Declaration, GroupDeclaration, PartitionAddress, PartitionId, QueueCommand};
use crate::refusal_cause::{Refuser, find_full_holder};
use crate::space::SpaceCommand;
use crate::space::holders::{HolderLimits, Scope};
use crate::space::reserve::Reserves;

const MIB: u64 = 1 << 20;
const POLICIES: [Overflow; 3] = [Overflow::DropOldest, Overflow::DropNewest, Overflow::Refuse];

fn replicas(policy: QueuePolicy) -> Replicas {
    let mut replicas = Replicas::new();
    replicas.say(NODE_A, Command::SetVersion(ClusterVersion::V5));
    replicas.upgrade();
    replicas.say(NODE_A, Command::SetQueues(policy));
    replicas
}

/// A shard whose queues have 16 MiB together, and no store.
fn small(overflow: Overflow) -> Replicas {
    let per_shard = ShardLimits { queue_bytes_max: 16 * MIB, ..ShardLimits::unlimited() };
    replicas(QueuePolicy { overflow, per_shard, ..QueuePolicy::unlimited() })
}

/// Publishes a message, and confirms its refusal as a node does.
fn publish(replicas: &mut Replicas, message: Message) -> Outcome {
    let command = Command::Publish(message.into());
    let outcome = replicas.say(NODE_B, command.clone());
    replicas.say(NODE_B, Command::HeardRefusal(Flow::of_command(&command).unwrap(), u64::MAX));
    outcome
}

/// Publishes messages of 400 kB until one is refused. Returns the number of the others, and the refusal.
fn fill(replicas: &mut Replicas, address: impl Fn(Message) -> Message) -> (usize, Outcome) {
    let large = address(message("t", &"x".repeat(400_000)));
    let mut outcomes = (0..100).map(|_| publish(replicas, large.clone())).enumerate();
    outcomes.find(|(_, outcome)| !matches!(outcome, Outcome::Stored(1..))).unwrap()
}

fn length(replicas: &Replicas, client_id: &str) -> usize {
    replicas.leader.sessions.get(client_id).unwrap().durable.queue.len()
}

#[test]
fn k14_a_full_store_refuses_for_all_queues_of_the_shard_whatever_an_older_leader_has_ordered() {
    for overflow in POLICIES {
        let mut replicas = replicas(QueuePolicy { overflow, ..QueuePolicy::unlimited() });
        replicas
            .say(NODE_A, Command::SetDropSettings(DropSettings { forgotten_after_seconds: 1, ..Default::default() }));
        replicas.leave_subscribed("full", "#");
        replicas.publish("earlier", 0..10);
        replicas.leave_subscribed("earliest in order", "t");
        let (limits, holders) = short(30_000);
        limit(&mut replicas, (crate::space::Limits { share_bytes: Some(0), ..limits }, holders));
        replicas.now_ms += 2_000;
        replicas.say(NODE_A, Command::Space(SpaceCommand::ShrinkSessions { level_bytes: 0, live_bytes: 0 }));

        assert_eq!(publish(&mut replicas, numbered("t", 0)), full("full", Limit::Store), "{overflow:?}");
        assert_eq!([length(&replicas, "full"), length(&replicas, "earliest in order")], [10, 0]);
        assert_eq!(replicas.leader.dropped_messages("full"), (0, 0));
        let found = find_full_holder(&replicas.leader, Refuser::Sessions, &EncodedMessage::from(numbered("t", 0)));
        assert_eq!(found, Some(FullHolder::new("full", Limit::Store)));

        limit(&mut replicas, roomy());
        assert_eq!(publish(&mut replicas, numbered("t", 0)), Outcome::Stored(2));
    }
}

#[test]
fn k5_a_message_does_not_pass_a_refused_one_of_the_other_qos() {
    let at = |qos, payload: &str| Message::new(MessageFields { qos, ..message("t", payload).into_fields() });
    for (first, second) in [(QoS::AtLeastOnce, QoS::ExactlyOnce), (QoS::ExactlyOnce, QoS::AtLeastOnce)] {
        let mut replicas =
            replicas(QueuePolicy { overflow: Overflow::Refuse, bytes_max: 1000, ..QueuePolicy::unlimited() });
        replicas.leave_subscribed("full", "t");
        let large = Command::Publish(at(first, &"x".repeat(2000)).into());
        assert_eq!(replicas.say(NODE_B, large.clone()), full("full", Limit::Own));
        assert_eq!(publish(&mut replicas, at(second, "small")), Outcome::Refused(Refusal::Quota));

        replicas.say(NODE_B, Command::HeardRefusal(Flow::of_command(&large).unwrap(), u64::MAX));
        assert_eq!(publish(&mut replicas, at(second, "small")), Outcome::Stored(1));
    }
}

#[test]
fn k5_a_relayed_retained_value_does_not_pass_an_older_one_that_has_no_room() {
    let per_shard = ShardLimits { retained_bytes_max: MIB, ..ShardLimits::unlimited() };
    let mut replicas = replicas(QueuePolicy { per_shard, ..QueuePolicy::unlimited() });
    let mut relay = |number, unconfirmed_from, bytes: u64| {
        let fields = message("t", &"x".repeat(bytes as usize)).into_fields();
        let message = Message::new(MessageFields { qos: QoS::ExactlyOnce, retain: true, ..fields });
        let sender = Sender::WaitsInOrder { epoch: 1, unconfirmed_from };
        let outcome = replicas.say(NODE_A, Command::RetainRelayed { from: ShardId(9), number, message, sender });
        matches!(outcome, Outcome::Stored(_))
    };
    assert_eq!([relay(1, 1, 2 * MIB), relay(2, 1, 10), relay(3, 1, 0)], [false; 3]);
    assert!(relay(4, 4, 10), "its shard knows of the refusals");
}

#[test]
fn k14_a_queue_that_refuses_at_its_limit_fails_the_message_beside_a_neighbour() {
    let class = QueueClass {
        name: "limited".into(),
        client_id: Some("limited".into()),
        overflow: Some(Overflow::Refuse),
        messages_max: Some(2),
        ..QueueClass::default()
    };
    let mut replicas = replicas(QueuePolicy { classes: [class].into(), ..QueuePolicy::unlimited() });
    ["before", "limited", "past"].into_iter().for_each(|client_id| replicas.leave_subscribed(client_id, "t"));
    let outcomes = [0, 1, 2].map(|number| publish(&mut replicas, numbered("t", number)));
    assert_eq!(outcomes, [Outcome::Stored(3), Outcome::Stored(3), full("limited", Limit::Own)]);
    assert_eq!(["before", "limited", "past"].map(|client_id| length(&replicas, client_id)), [2; 3]);
    assert_eq!(replicas.leader.dropped_messages("limited"), (0, 0));
}

#[test]
fn k14_a_shard_at_its_own_limit_drops_nothing_and_leaves_room_for_smaller_queues_and_wills() {
    for overflow in POLICIES {
        let mut replicas = small(overflow);
        replicas.leave_subscribed("full", "t");
        replicas.leave_subscribed("small", "other");
        assert_eq!(fill(&mut replicas, |message| message), (36, full("full", Limit::Store)), "{overflow:?}");
        assert_eq!(publish(&mut replicas, numbered("other", 0)), Outcome::Stored(1));
        assert_eq!(publish(&mut replicas, as_will(message("t", &"x".repeat(400_000)))), Outcome::Stored(1));
        assert_eq!((length(&replicas, "full"), replicas.leader.dropped_messages("full")), (37, (0, 0)));
        replicas.restart();
    }
}

#[test]
fn k14_a_message_queue_in_such_a_shard_drops_nothing_either() {
    for overflow in POLICIES {
        let (mut replicas, mut catalog) = (small(overflow), Catalog::default());
        let (filters, groups) = (vec!["t".into()], vec![GroupDeclaration::named("g")]);
        catalog
            .declare(Declaration { filters, partitions: 1, groups, overflow, ..Declaration::named("q") }, 7, 0)
            .unwrap();
        let partition = PartitionId { queue: catalog.queues["q"].id, index: 0 };
        replicas.say(NODE_A, Command::MessageQueues(QueueCommand::Declare { catalog, shard: ShardId(0), shards: 1 }));
        let address = PartitionAddress { partition, group: None }.text();
        let (stored, refusal) = fill(&mut replicas, |message| message.with_recipient(address.clone()));
        assert_eq!(refusal, full("q", Limit::Store), "{overflow:?}");
        assert!(stored > 30 && replicas.leader.live_bytes() > stored as u64 * 400_000, "{stored}");
    }
}

#[test]
fn k14_a_limit_that_is_set_on_a_full_store_drops_and_lets_the_publisher_go_on() {
    for (overflow, outcome, kept) in [(Overflow::DropOldest, 1, 3), (Overflow::DropNewest, 0, 10)] {
        let mut replicas = replicas(QueuePolicy::unlimited());
        replicas.leave_subscribed("full", "t");
        replicas.publish("t", 0..10);
        limit(&mut replicas, short(1));
        assert_eq!(publish(&mut replicas, numbered("t", 10)), full("full", Limit::Store));

        replicas.say(NODE_A, Command::SetQueues(QueuePolicy { overflow, messages_max: 3, ..QueuePolicy::unlimited() }));
        assert_eq!(find_full_holder(&replicas.leader, Refuser::Sessions, &numbered("t", 10).into()), None);
        assert_eq!(publish(&mut replicas, numbered("t", 10)), Outcome::Stored(outcome));
        assert_eq!(length(&replicas, "full"), kept);
    }
}

#[test]
fn k14_so_does_a_limit_of_a_message_queue() {
    let (mut replicas, mut catalog) = (replicas(QueuePolicy::unlimited()), Catalog::default());
    let mut declare = |replicas: &mut Replicas, messages_max| {
        let (filters, groups, overflow) = (vec!["t".into()], vec![GroupDeclaration::named("g")], Overflow::DropOldest);
        let declaration =
            Declaration { filters, partitions: 1, groups, overflow, messages_max, ..Declaration::named("q") };
        catalog.declare(declaration, 7, 0).unwrap();
        let declared = QueueCommand::Declare { catalog: catalog.clone(), shard: ShardId(0), shards: 1 };
        replicas.say(NODE_A, Command::MessageQueues(declared));
        PartitionId { queue: catalog.queues["q"].id, index: 0 }
    };
    let partition = declare(&mut replicas, None);
    let message = numbered("t", 0).with_recipient(PartitionAddress { partition, group: None }.text());
    (0..10).for_each(|_| assert_eq!(publish(&mut replicas, message.clone()), Outcome::Stored(1)));
    let (limits, holders) = short(1);
    let full_queues = [(partition.queue, Overflow::Refuse)].into_iter().collect();
    limit(&mut replicas, (crate::space::Limits { full_queues, ..limits }, holders));
    assert_eq!(publish(&mut replicas, message.clone()), full("q", Limit::Store));

    declare(&mut replicas, Some(3));
    assert_eq!(publish(&mut replicas, message.clone()), Outcome::Stored(1));
    assert_eq!(publish(&mut replicas, message), full("q", Limit::Store), "it has shrunk, and is at its limit");
}

#[test]
fn k14_the_deletion_of_a_retained_message_reaches_a_full_queue_and_leaves_some_of_the_reserve_to_wills() {
    let mut replicas = replicas(QueuePolicy::unlimited());
    ["first", "second"].into_iter().for_each(|client_id| replicas.leave_subscribed(client_id, "t"));
    limit(&mut replicas, short(1));
    let deletion = Message::new(MessageFields { retain: true, ..message("t", "").into_fields() });
    for (will_ceiling_bytes, outcome) in [(MIB, Outcome::Stored(2)), (MIB / 4, full("first", Limit::Store))] {
        let reserves = Reserves { will_ceiling_bytes, ..Reserves::default() };
        replicas.say(NODE_A, Command::SetReserves(Scope::Store, reserves.into()));
        assert_eq!(publish(&mut replicas, deletion.clone()), outcome);
        assert_eq!(publish(&mut replicas, as_will(numbered("t", 0))), Outcome::Stored(2));
    }
}

#[test]
fn k14_a_client_that_acknowledges_nothing_leaves_most_of_the_reserve_to_other_readers() {
    let mut replicas = replicas(QueuePolicy::unlimited());
    ["backlog", "empty"].into_iter().for_each(|client_id| replicas.leave_subscribed(client_id, client_id));
    fill_to(&mut replicas, "backlog", 3);
    leave_to_readers(&mut replicas, 8 * MIB);
    for client_id in ["backlog", "empty"] {
        replicas.connect(client_id);
        fill_to(&mut replicas, client_id, 30);
        assert_eq!(length(&replicas, client_id), 3, "{client_id}");
    }
}

#[test]
fn k14_leases_that_a_member_returns_do_not_grow_a_full_queue_without_end() {
    let mut replicas = replicas(QueuePolicy::unlimited());
    replicas.leave_subscribed("away", "$share/g/t");
    leave_to_readers(&mut replicas, 8 * MIB);
    let member = |kind, client_id| Member { subscription: "$share/g/t", kind, client_id }.text();
    let message = message("t", &"x".repeat(400_000)).with_recipient(member(Kind::Ephemeral, "visitor"));
    for number in 1..=10 {
        let lease = Command::LeaseOut { message: message.clone(), to: NODE_B, fallback: member(Kind::Offline, "away") };
        let outcome = replicas.say(NODE_B, lease.clone());
        assert_eq!(outcome, if number <= 3 { Outcome::Stored(1) } else { full("away", Limit::Store) }, "{number}");
        replicas.say(NODE_B, Command::HeardRefusal(Flow::of_command(&lease).unwrap(), u64::MAX));
        replicas.say(NODE_B, Command::EndLoans { done: Vec::new(), returned: vec![number] });
    }
}

#[test]
fn k7_a_will_is_retained_on_a_full_store_and_a_message_that_waits_is_no_drop() {
    let mut replicas = replicas(QueuePolicy::unlimited());
    let (limits, holders) = short(1);
    limit(&mut replicas, (limits, HolderLimits { retained_bytes_max: 0, ..holders }));
    let reserves = Reserves { will_ceiling_bytes: MIB, ..Reserves::default() };
    replicas.say(NODE_A, Command::SetReserves(Scope::Store, reserves.into()));
    let message = Message::new(MessageFields { retain: true, ..message("t", &"x".repeat(3_000)).into_fields() });
    let mut retain = |origin, message| replicas.say(origin, Command::Retain { message, publisher_epoch: 0 });
    assert!(matches!(retain(NODE_A, message.clone()), Outcome::Refused(Refusal::Full(_))));
    assert_eq!(retain(NODE_B, as_will(message)), Outcome::Stored(0));
    assert_eq!(replicas.leader.refused_retained_full, 0);
}

/// Makes a store of 64 MiB full for all queues, with so much left of the reserve of readers.
fn leave_to_readers(replicas: &mut Replicas, bytes: u64) {
    let (limits, holders) = short(0);
    limit(replicas, (crate::space::Limits { store_bytes: 64 * MIB, ..limits }, holders));
    let reserves = Reserves { loan_bytes_max: bytes, protected_loan_bytes_max: bytes, ..Reserves::default() };
    replicas.say(NODE_A, Command::SetReserves(Scope::Store, reserves.into()));
}

/// Offers so many messages of 400 kB.
fn fill_to(replicas: &mut Replicas, topic: &str, count: usize) {
    for _ in 0..count {
        publish(replicas, message(topic, &"x".repeat(400_000)));
    }
}

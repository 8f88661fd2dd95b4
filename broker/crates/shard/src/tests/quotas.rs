//! What counts for a quota, and how a shard obeys its limits and orders. The replicas compare their ledgers whenever one restarts.

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::shared_subscription::{Kind, Member};

use super::replicas::{Replicas, numbered};
use super::*;
use crate::message_queue::{Catalog, Declaration, PartitionAddress, PartitionId, QueueCommand};
use crate::space::holders::Scope;
use crate::space::quota::{Quota, QuotaCommand, QuotaLimits, QuotaOrder, QuotaUsage, Quotas};
use crate::space::{Limits, SpaceCommand};

const MIB: u64 = 1 << 20;
const REFUSED: Outcome = Outcome::Refused(Refusal::Quota);

fn roomy() -> QuotaLimits {
    let queues = Limits {
        store_bytes: 64 * MIB,
        is_filling: false,
        share_bytes: None,
        protected_bytes_max: 60 * MIB,
        droppable_bytes_max: None,
        full_queues: Default::default(),
    };
    QuotaLimits {
        queues,
        droppable_ceiling_bytes: 80 * MIB,
        protected_ceiling_bytes: 68 * MIB,
        retained_bytes_max: 60 * MIB,
    }
}

/// A shard without a store, with these quotas.
fn replicas(names: &[&str]) -> Replicas {
    let mut replicas = Replicas::new();
    replicas.say(NODE_A, Command::SetVersion(ClusterVersion::V5));
    replicas.set_quotas(names);
    replicas
}

impl Replicas {
    /// The name of each quota is also its prefix of every kind.
    fn set_quotas(&mut self, names: &[&str]) {
        let quota = |name: &&str| {
            let prefixes = vec![name.to_string()];
            let (client_id_prefixes, queue_prefixes) = (prefixes.clone(), prefixes.clone());
            Quota {
                name: name.to_string(),
                bytes_max: 64 * MIB,
                client_id_prefixes,
                queue_prefixes,
                topic_prefixes: prefixes,
            }
        };
        let quotas = Quotas::new(names.iter().map(quota).collect()).unwrap();
        self.say(NODE_A, Command::Space(SpaceCommand::Quota(QuotaCommand::Set(quotas))));
    }

    fn order(&mut self, name: &str, order: QuotaOrder) {
        self.say(NODE_A, Command::Space(SpaceCommand::Quota(QuotaCommand::Order(name.into(), order))));
    }

    fn limit_quota(&mut self, name: &str, limits: QuotaLimits) {
        self.order(name, QuotaOrder::SetLimits(limits.into()));
    }

    fn quota(&mut self, name: &str) -> QuotaUsage {
        self.restart();
        self.leader.quota_usage(self.leader.quotas().number_of(name).unwrap(), self.now_ms).unwrap()
    }

    /// The live bytes of a quota, in hundreds of messages of 4 KB.
    fn hundreds(&mut self, name: &str) -> u64 {
        self.quota(name).usage.live_bytes / 400_000
    }

    fn retain_bytes(&mut self, topic: &str, bytes: usize) -> Outcome {
        self.say(NODE_B, Command::Retain { message: message(topic, &"x".repeat(bytes)), publisher_epoch: 0 })
    }
}

#[test]
fn a_broadcast_counts_once_for_each_quota_whatever_the_others_store() {
    let mut replicas = replicas(&["a", "b"]);
    (0..20).for_each(|client| replicas.leave_subscribed(&format!("a{client}"), "all"));
    replicas.leave_subscribed("b", "all");
    replicas.leave_subscribed("other", "#");
    replicas.publish("all", 0..700);
    replicas.publish("private", 0..700);
    assert_eq!([replicas.hundreds("a"), replicas.hundreds("b")], [7, 7]);
    assert_eq!(replicas.quota("a").sessions.droppable.count(), 20);
    (1..20).for_each(|client| assert_eq!(replicas.drain(&format!("a{client}")).len(), 700));
    assert_eq!(replicas.hundreds("a"), 7);
    replicas.say(NODE_A, Command::DeleteSession { client_id: "a0".into() });
    assert_eq!((replicas.quota("a").usage, replicas.hundreds("b")), (Default::default(), 7));
}

#[test]
fn what_was_stored_before_a_quota_or_a_class_counts_too() {
    let mut replicas = replicas(&[]);
    replicas.leave_subscribed("a", "t");
    replicas.publish("t", 0..700);
    let retain = |number| Command::Retain { message: message(&format!("a/{number:04}"), "1"), publisher_epoch: 0 };
    replicas.say_all(NODE_B, (0..5_000).map(retain).collect());
    for names in [&["a"][..], &["b", "a"]] {
        replicas.set_quotas(names);
        assert_eq!(replicas.quota("a").retained_bytes, replicas.leader.totals().retained_bytes as u64);
    }
    replicas.say(NODE_A, Command::SetQueues(QueuePolicy { overflow: Overflow::Refuse, ..QueuePolicy::unlimited() }));
    let QuotaUsage { usage, sessions, .. } = replicas.quota("a");
    assert_eq!((usage.session_live_bytes / 400_000, sessions.protected.count()), (7, 1));
    assert_eq!(usage.session_bytes, replicas.leader.session_bytes());
}

#[test]
fn the_shared_messages_of_a_deleted_member_count_no_longer() {
    let (mut replicas, subscription) = (replicas(&["a"]), "$share/g/t");
    replicas.leave_subscribed("a", subscription);
    let member = Member { subscription, kind: Kind::Offline, client_id: "a" }.text();
    // So many reach beyond the head of its queue.
    replicas.publish_with(0..2_000, |number| numbered("t", number).with_recipient(member.clone()));
    assert!(replicas.hundreds("a") == 20 && replicas.leader.segment_bytes() > 0);
    replicas.say(NODE_A, Command::DeleteSession { client_id: "a".into() });
    assert_eq!(replicas.quota("a").usage, Default::default());
}

#[test]
fn an_order_shrinks_only_the_large_sessions_of_its_quota_and_only_once() {
    let mut replicas = replicas(&["a", "b"]);
    for (client_id, messages) in [("a-large", 1_000), ("a-small", 100), ("b", 1_000)] {
        replicas.leave_subscribed(client_id, client_id);
        replicas.publish(client_id, 0..messages);
    }
    for name in ["a", "a", "removed"] {
        replicas.order(name, QuotaOrder::ShrinkSessions { level_bytes: MIB, live_bytes: 3 * MIB });
        assert!((600..700).contains(&replicas.queued("a-large")), "{}", replicas.queued("a-large"));
    }
    let dropped = replicas.quota("a").dropped_messages as usize;
    assert_eq!(replicas.drain("a-large"), Vec::from_iter(dropped..1_000));
    assert_eq!(
        (replicas.queued("a-small"), replicas.queued("b"), replicas.quota("b").dropped_messages),
        (100, 1_000, 0)
    );
}

#[test]
fn a_ceiling_stops_a_publisher_until_the_quota_is_removed() {
    let mut replicas = replicas(&["a"]);
    ["a", "other"].into_iter().for_each(|client_id| replicas.leave_subscribed(client_id, client_id));
    replicas.limit_quota("a", QuotaLimits { droppable_ceiling_bytes: 400_000, ..roomy() });
    assert_eq!((replicas.publish("a", 0..300), replicas.publish("other", 0..300)), (200, 0));
    replicas.set_quotas(&["b", "a"]);
    assert_eq!((replicas.publish("a", 0..1), replicas.quota("a").refused_messages), (1, 201));
    replicas.set_quotas(&[]);
    assert_eq!(replicas.publish("a", 100..300), 0);
    assert_eq!(replicas.drain("a"), Vec::from_iter(0..300));
}

#[test]
fn retained_messages_of_a_full_quota_may_only_shrink() {
    let (mut replicas, stored) = (replicas(&["a"]), Outcome::Stored(0));
    replicas.retain_bytes("a/old", 100);
    replicas.limit_quota("a", QuotaLimits { retained_bytes_max: 0, ..roomy() });
    for (topic, bytes) in [("a/new", 1), ("a/old", 101)] {
        assert_eq!(replicas.retain_bytes(topic, bytes), REFUSED);
    }
    for (topic, bytes) in [("other", 100), ("a/old", 100), ("a/old", 50), ("a/old", 0), ("a/new", 0)] {
        assert_eq!(replicas.retain_bytes(topic, bytes), stored);
    }
    assert_eq!((replicas.quota("a").retained_bytes, replicas.quota("a").refused_messages), (0, 2));
}

#[test]
fn message_queues_count_by_their_names_and_meet_their_policies() {
    let (mut replicas, mut catalog) = (replicas(&["a"]), Catalog::default());
    for (name, overflow) in
        [("a-keeps", Overflow::Refuse), ("a-drops", Overflow::DropOldest), ("other", Overflow::DropOldest)]
    {
        let declaration =
            Declaration { filters: vec!["t".into()], partitions: 1, overflow, ..Declaration::named(name) };
        catalog.declare(declaration, 7, 0).unwrap();
    }
    let ids = ["a-keeps", "a-drops", "other"].map(|name| PartitionId { queue: catalog.queues[name].id, index: 0 });
    replicas.say(NODE_A, Command::MessageQueues(QueueCommand::Declare { catalog, shard: ShardId(0), shards: 1 }));
    let refusals = |replicas: &mut Replicas, count| {
        ids.map(|partition| {
            let address = PartitionAddress { partition, group: None }.text();
            replicas.publish_with(0..count, |number| numbered("t", number).with_recipient(address.clone()))
        })
    };
    assert_eq!((refusals(&mut replicas, 100), replicas.hundreds("a")), ([0; 3], 2));
    ids.into_iter().for_each(|partition| replicas.order("a", QuotaOrder::ShrinkPartition { partition, bytes: 0 }));
    assert_eq!((replicas.quota("a").dropped_messages, replicas.leader.usage(0).partitions.len()), (100, 2));
    replicas.limit_quota("a", QuotaLimits { protected_ceiling_bytes: 400_000, ..roomy() });
    assert_eq!(refusals(&mut replicas, 1), [1, 0, 0]);
    let mut limits = roomy();
    limits.queues.full_queues.insert(ids[0].queue, Overflow::Refuse);
    replicas.limit_quota("a", limits);
    assert_eq!((refusals(&mut replicas, 1), replicas.quota("a").refused_messages), ([1, 0, 0], 2));
}

#[test]
fn expired_messages_leave_a_quota_that_is_filling() {
    let mut replicas = replicas(&["a"]);
    replicas.leave_subscribed("a", "t");
    replicas.publish_with(0..100, |number| {
        let mut message = numbered("t", number);
        message.fields_mut().expires_at_ms = Some(5_000);
        message
    });
    replicas.now_ms = 5_000;
    replicas.limit_quota("a", QuotaLimits { queues: Limits { is_filling: true, ..roomy().queues }, ..roomy() });
    assert!(replicas.quota("a").usage.has_expired);
    replicas.say(NODE_A, Command::Tick);
    assert_eq!(replicas.quota("a").usage, Default::default());
}

#[test]
fn an_older_cluster_version_has_no_quotas() {
    let mut replicas = Replicas::new();
    replicas.set_quotas(&["a"]);
    assert!(replicas.leader.quotas().is_empty());
}

#[test]
fn k13_a_broadcast_holds_up_its_shard_only_for_a_quota_that_may_refuse_it() {
    let mut replicas = replicas(&["d", "full"]);
    replicas.upgrade();
    let mut given = Given { shard: replicas.leader, ..Given::default() };
    (0..limits::BROADCAST_BATCH + 1).for_each(|number| given.add_device(&device(number)));
    let is_pending = |given: &mut Given, name: &str, limits: QuotaLimits| {
        let order = QuotaCommand::Order(name.into(), QuotaOrder::SetLimits(limits.into()));
        given.say(NODE_A, Command::Space(SpaceCommand::Quota(order)));
        let outcome = given.publish("all", "x");
        let is_pending = pending_broadcasts(&given.shard) == 1;
        given.tick_through_broadcasts();
        (is_pending, outcome == super::full("full", Limit::Quota))
    };
    let filling = QuotaLimits { queues: Limits { is_filling: true, ..roomy().queues }, ..roomy() };
    let full = QuotaLimits { droppable_ceiling_bytes: 0, ..filling.clone() };
    let near_ceiling = QuotaLimits { protected_ceiling_bytes: 200_000, ..filling.clone() };
    assert_eq!(is_pending(&mut given, "d", near_ceiling), (false, false));
    assert_eq!(is_pending(&mut given, "d", filling), (true, false));
    assert_eq!(is_pending(&mut given, "full", full.clone()), (true, false), "none of its sessions gets the message");
    given.add_device("full");
    assert_eq!(is_pending(&mut given, "full", full), (false, true));
}

#[test]
fn a_reader_that_keeps_up_is_served_beyond_the_ceiling() {
    let mut replicas = replicas(&["a"]);
    replicas.upgrade();
    let Outcome::Opened { epoch, .. } = replicas.say(NODE_A, Command::Open(durable("a-reader", 1))) else {
        panic!("not opened")
    };
    let subscriptions = vec![Subscription {
        filter: "t".into(),
        options: SubscriptionOptions { qos: QoS::AtLeastOnce, ..Default::default() },
    }];
    replicas.say(NODE_A, Command::Subscribe { client_id: "a-reader".into(), epoch, subscriptions });
    replicas.add(Command::SetHolderLimits(Scope::Quota("a".into()), super::holders::roomy().1.into()));
    replicas.limit_quota("a", QuotaLimits { droppable_ceiling_bytes: 0, protected_ceiling_bytes: 0, ..roomy() });
    assert_eq!(replicas.say(NODE_A, Command::Publish(numbered("t", 0).into())), Outcome::Stored(1));
    replicas.say(NODE_A, close("a-reader", epoch, CloseCause::Normal));
    assert_eq!(replicas.say(NODE_A, Command::Publish(numbered("t", 1).into())), full("a-reader", Limit::Quota));
}

//! The golden bytes of a shard's snapshots, and of the rules that lead to them, for each cluster version.

use std::sync::Arc;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::{ConnectionId, Incarnation, NodeId, NodeIncarnation, Principal, ShardId};
use mqtt_model::message::{Message, MessageFields, QoS, Subscription, SubscriptionOptions};
use mqtt_model::read_rules::{ReadRules, Restriction, RuleList};
use mqtt_pages::Resume;
use mqtt_replication::StateMachine as _;
use mqtt_shard::message_queue::pages::{Reader, ReaderCommand, Terms};
use mqtt_shard::message_queue::{
    Catalog, Change, Declaration, GroupDeclaration, MemberCommand, Membership, PartitionAddress, PartitionId,
    QueueCommand, Verdict,
};
use mqtt_shard::presence::{Details, Peer, PresenceCommand, WithEvents};
use mqtt_shard::*;
use mqtt_test_support::golden;

const NODE_A: NodeIncarnation = NodeIncarnation { node: NodeId(1), incarnation: Incarnation(2) };
const NODE_B: NodeIncarnation = NodeIncarnation { node: NodeId(3), incarnation: Incarnation(4) };
const GROUP: &str = "$share/g/t";

#[test]
fn golden_bytes_of_shard_snapshots() {
    for version in ClusterVersion::ALL {
        let mut shard = at_version(version);
        fill(&mut shard);
        let snapshot = shard.snapshot().to_bytes().to_vec();
        let mut samples = vec![("Shard".to_owned(), snapshot.clone())];
        if version >= ClusterVersion::V4 {
            samples.push(("Backlogs".to_owned(), with_backlogs(version).snapshot().to_bytes().to_vec()));
        }
        if version >= ClusterVersion::V5 {
            samples.push(("Presence".to_owned(), with_presence(version).snapshot().to_bytes().to_vec()));
        }
        if version >= ClusterVersion::V6 {
            samples.push(("ReadRules".to_owned(), with_read_rules(version).snapshot().to_bytes().to_vec()));
            samples.push(("Rejections".to_owned(), with_rejections(version).snapshot().to_bytes().to_vec()));
        }
        if version >= ClusterVersion::V7 {
            samples.push(("Users".to_owned(), with_users(version).snapshot().to_bytes().to_vec()));
        }
        if version >= ClusterVersion::V8 {
            samples.push(("Suspension".to_owned(), with_suspension(version).snapshot().to_bytes().to_vec()));
        }
        golden::check_lines(&format!("shard-snapshot-{}", snapshot[0]), samples.clone(), |bytes| {
            anyhow::ensure!(samples.iter().any(|(_, sample)| sample == bytes), "the same commands give another state");
            let mut shard = Shard::default();
            shard.restore(&bytes.to_vec().into())?;
            let Totals { persistent_sessions, queued_items, retained_items, .. } = shard.totals();
            let totals = format!("{persistent_sessions} sessions, {queued_items} queued, {retained_items} retained");
            Ok((shard.snapshot().to_bytes().to_vec(), totals))
        });
    }
}

/// A user, a role, an unfinished deletion and a tombstone.
fn with_users(version: ClusterVersion) -> Shard {
    use users::{Change, Key, PasswordHash, Record, Role, RoleBinding, Rule, RuleAction, User, UserCommand};

    let roles = vec![RoleBinding { name: "device".into(), priority: -1 }];
    let rules = vec![Rule { allows: true, action: RuleAction::All, topic: "%u/#".into(), priority: 2 }];
    let mut changes = vec![
        Change::put(
            "ann",
            Record::User(User { password: Some(PasswordHash("hash".into())), roles, ..User::default() }),
        ),
        Change::put("device", Record::Role(Role { rules, ..Role::default() })),
    ];
    for name in ["gone", "going"] {
        changes.extend([Change::put(name, Record::User(User::default())), Change::delete(Key::user(name))]);
    }
    let (mut shard, gone) = (at_version(version), vec![(4, "gone".into())]);
    let change = UserCommand::Change { batch: (NODE_A, 1), changes, is_store_full: false };
    for command in [change, UserCommand::EndSessions(gone.clone()), UserCommand::FinishDeletions(gone)] {
        apply(&mut shard, NODE_A, Command::Users(Box::new(command)));
    }
    shard
}

/// Leaves sessions, queues, an exchange, outboxes, a lease, a message without a member, a retained message, wills and an eviction.
fn fill(shard: &mut Shard) {
    let per_shard = ShardLimits {
        sessions_max: 100,
        sessions_bytes_max: 1 << 21,
        retained_messages_max: 200,
        retained_bytes_max: 1 << 22,
        queue_bytes_max: 1 << 23,
    };
    let (overflow, classes) = (Overflow::DropOldest, Default::default());
    apply(
        shard,
        NODE_A,
        Command::SetQueues(QueuePolicy { overflow, messages_max: 9, bytes_max: 1 << 20, classes, per_shard }),
    );
    let epoch = open(shard, NODE_A, "queue", 5).unwrap();
    let options = SubscriptionOptions { qos: QoS::ExactlyOnce, identifier: Some(6), ..Default::default() };
    let subscriptions = ["a/#", GROUP].map(|filter| Subscription { filter: filter.into(), options }).into();
    apply(shard, NODE_A, Command::Subscribe { client_id: "queue".into(), epoch, subscriptions });
    apply(shard, NODE_B, Command::Publish(message("a/1", "received").into()));
    apply(shard, NODE_A, Command::Acknowledge { client_id: "queue".into(), epoch, acks: vec![Ack::Received(1)] });
    apply(shard, NODE_B, Command::Relay { from: ShardId(3), number: 1, message: message("a/2", "relayed") });
    apply(shard, NODE_B, Command::Retain { message: message("r", "retained"), publisher_epoch: 7 });
    let destinations = vec![Destination::Shard(ShardId(4)), Destination::Node(NODE_B)];
    let fanout = Fanout { here: false, destinations, recipients: Vec::new() };
    let once = PublishOnce { client_id: "queue".into(), epoch, packet_id: 9, message: message("b", "once"), fanout };
    apply(shard, NODE_A, Command::PublishOnce(once));
    let leased = message("t", "leased").with_recipient(member('e', "ephemeral"));
    apply(shard, NODE_A, Command::LeaseOut { message: leased, to: NODE_B, fallback: member('c', "queue") });
    apply(shard, NODE_B, Command::Publish(message("t", "stray").with_recipient(member('c', "gone")).into()));
    for (client_id, delay_seconds) in [("delayed", 30), ("due", 0)] {
        let (epoch, cause) = (open(shard, NODE_A, client_id, delay_seconds).unwrap(), CloseCause::WithWill);
        let close = Close { client_id: client_id.into(), epoch, cause, session_expiry_seconds: None, sent_to: 0 };
        apply(shard, NODE_A, Command::Close(close));
    }
    open(shard, NODE_A, "evicted", 8);
    open(shard, NODE_B, "evicted", 9);
}

/// A session and a partition with a run and a tail each, and a group with a member, a lease and a failure. The snapshot has the checksums
/// of the queue segments, so their layout is golden too.
fn with_backlogs(version: ClusterVersion) -> Shard {
    let mut shard = at_version(version);
    let policy = QueuePolicy { messages_max: 2, ..QueuePolicy::unlimited() };
    for command in [Command::SetQueues(policy), Command::SetQueueBudget(1 << 30)] {
        apply(&mut shard, NODE_A, command);
    }
    let (client_id, epoch) = ("away".into(), open(&mut shard, NODE_A, "away", 5).unwrap());
    let options = SubscriptionOptions { qos: QoS::AtLeastOnce, identifier: Some(6), ..Default::default() };
    let subscriptions = vec![Subscription { filter: "a".into(), options }];
    apply(&mut shard, NODE_A, Command::Subscribe { client_id: "away".into(), epoch, subscriptions });
    let close = Close { client_id, epoch, cause: CloseCause::WithWill, session_expiry_seconds: None, sent_to: 0 };
    apply(&mut shard, NODE_A, Command::Close(close));
    // The first fills the head, and is dropped for the last.
    for bytes in [16 << 10, 2 << 20, 1] {
        apply(&mut shard, NODE_B, Command::Publish(message("a", &"x".repeat(bytes)).into()));
    }

    let mut catalog = Catalog::default();
    for (name, groups) in [("read", vec![GroupDeclaration::named("g")]), ("unread", Vec::new())] {
        let declaration = Declaration { filters: vec!["t".into()], partitions: 1, groups, ..Declaration::named(name) };
        catalog.declare(declaration, 7, 0).unwrap();
    }
    let declare = QueueCommand::Declare { catalog: catalog.clone(), shard: ShardId(0), shards: 1 };
    apply(&mut shard, NODE_A, Command::MessageQueues(declare));
    for (name, bytes) in [("unread", 2 << 20), ("unread", 1), ("read", 2), ("read", 3)] {
        let address =
            PartitionAddress { partition: PartitionId { queue: catalog.queues[name].id, index: 0 }, group: None };
        apply(
            &mut shard,
            NODE_B,
            Command::Publish(message("t", &"y".repeat(bytes)).with_recipient(address.text()).into()),
        );
    }
    let join = MemberCommand::Join { subscription: GROUP.into(), receive_maximum: 1 };
    for command in [join, MemberCommand::Settle(vec![(1, Verdict::Failed)])] {
        let command = QueueCommand::Member(Membership { worker: 1, number: 2 }, command);
        apply(&mut shard, NODE_B, Command::MessageQueues(command));
    }
    assert_eq!(shard.segments().len(), 2);
    shard
}

/// Clients that are online, within their delay and waiting for their CONNACK, and the events that are due.
fn with_presence(version: ClusterVersion) -> Shard {
    // The sample of version 5 was recorded without `SetVersion`.
    let mut shard = if version >= ClusterVersion::V6 { at_version(version) } else { Shard::default() };
    let (user, address) = (Some("ann".into()), Some("192.0.2.7:4711".into()));
    let peer = Peer { user, address, offline_delay_seconds: 30, offline_expiry_seconds: 60 };
    for (slot, client_id) in (0..).zip(["online", "taken", "taken"]) {
        let open = Open {
            client_id: client_id.into(),
            connection: ConnectionId { worker: 1, slot, generation: 2 },
            clean_start: true,
            session_expiry_seconds: 0,
            receive_maximum: 3,
            will: None,
            owner: None,
            user: None,
        };
        let command = PresenceCommand::Open(open, peer.clone());
        let command = if version >= ClusterVersion::V7 {
            let details = Details { node: "a".into(), port: 1883, protocol_level: 5, ..Details::default() };
            Command::PresenceWithEvents(Box::new(WithEvents { command, details }))
        } else {
            command.into()
        };
        apply(&mut shard, NODE_A, command);
    }
    shard
}

/// A session with read rules of both kinds, which have kept one message of three out of its queue.
fn with_read_rules(version: ClusterVersion) -> Shard {
    let mut shard = at_version(version);
    let epoch = open(&mut shard, NODE_A, "guest", 5).unwrap();
    let of_acl = RuleList::of([(false, "a/private"), (true, "a/#")].into_iter()).unwrap();
    let rules = ReadRules { of_acl, of_login: RuleList::of([(true, "b")].into_iter()).unwrap() };
    apply(&mut shard, NODE_A, Command::SetReadRules { client_id: "guest".into(), epoch, rules: Some(rules) });
    let options = SubscriptionOptions { qos: QoS::AtLeastOnce, ..Default::default() };
    let subscriptions = vec![Subscription { filter: "#".into(), options }];
    apply(&mut shard, NODE_A, Command::Subscribe { client_id: "guest".into(), epoch, subscriptions });
    for topic in ["a/private", "a/public", "b"] {
        apply(&mut shard, NODE_B, Command::Publish(message(topic, "ruled").into()));
    }
    assert_eq!(shard.totals().queued_items, 2);
    shard
}

/// That session after its right was narrowed, with two withheld messages.
fn with_suspension(version: ClusterVersion) -> Shard {
    let (mut shard, epoch) = (with_read_rules(version), 1);
    let restriction = Some(Restriction { reads: RuleList::allowing("c"), why: "the rule `c`".into() });
    let changes = vec![RightsChange { filter: "#".into(), restriction }];
    let report = RightsReport { client_id: "guest".into(), epoch, is_whole: true, grace_ms: 9, changes };
    let stop = withholding::Stop { client_id: "guest".into(), epoch, revision: 1, number: 1, blocking_below: 0 };
    for command in [RightsCommand::Report(report), RightsCommand::Stop(stop)] {
        apply(&mut shard, NODE_A, command.into());
    }
    assert_eq!((shard.totals().queued_items, sessions_with_suspensions(&shard)), (2, 1));
    shard
}

/// A group with a strict reader, a rejection and a deferred one, and a group with a transient reader.
fn with_rejections(version: ClusterVersion) -> Shard {
    let (mut shard, mut catalog) = (at_version(version), Catalog::default());
    catalog.declare(Declaration { dead_letters: true, partitions: 1, ..Declaration::named("dead") }, 7, 0).unwrap();
    let sql = GroupDeclaration { dead_letter_queue: Some("dead".into()), ..GroupDeclaration::named("sql") };
    let groups = vec![sql, GroupDeclaration::named("console")];
    let declaration = Declaration { filters: vec!["t".into()], partitions: 1, groups, ..Declaration::named("paged") };
    catalog.declare(declaration, 7, 0).unwrap();
    let partition = PartitionId { queue: catalog.queues["paged"].id, index: 0 };
    apply(&mut shard, NODE_A, Command::MessageQueues(QueueCommand::Declare { catalog, shard: ShardId(0), shards: 1 }));
    for payload in ["first", "second", "third"] {
        let address = PartitionAddress { partition, group: None };
        apply(&mut shard, NODE_B, Command::Publish(message("t", payload).with_recipient(address.text()).into()));
    }
    for (number, group, terms) in [
        (2, "sql", Terms { resume: Some(Resume::Empty), is_strict: true, ..Terms::default() }),
        (3, "console", Terms { is_transient: true, ..Terms::default() }),
    ] {
        let reader = Reader { partition, group: group.into(), membership: Membership { worker: 1, number } };
        let open = QueueCommand::Reader(Box::new((reader, ReaderCommand::Open(terms))));
        apply(&mut shard, NODE_B, Command::MessageQueues(open));
    }
    for (offset, is_deferred) in [(1, false), (2, true)] {
        let change = Change::Reject { group: "sql".into(), offset, is_deferred };
        let effects = apply(&mut shard, NODE_A, Command::MessageQueues(QueueCommand::Change(partition, change)));
        assert!(effects.iter().any(|effect| matches!(effect, Effect::Reply { outcome: Outcome::Stored(1), .. })));
    }
    shard
}

fn at_version(version: ClusterVersion) -> Shard {
    let mut shard = Shard::default();
    if version > ClusterVersion::OLDEST {
        apply(&mut shard, NODE_A, Command::SetVersion(version));
    }
    shard
}

fn apply(shard: &mut Shard, origin: NodeIncarnation, command: Command) -> Vec<Effect> {
    let Expected::Next(seq) = shard.expected(origin) else { panic!("{origin:?} has ended") };
    let mut effects = Vec::new();
    shard.apply_entry(Entry { now_ms: 1_000, commands: vec![Numbered { origin, seq, command }] }, &mut effects);
    while shard.is_applying() {
        shard.go_on(&mut effects);
    }
    effects
}

/// Connects with a will; the epoch, unless another connection has to close first.
fn open(shard: &mut Shard, origin: NodeIncarnation, client_id: &str, delay_seconds: u32) -> Option<u64> {
    let author = Principal { user: Some("ann".into()), certified: true };
    let open = Open {
        client_id: client_id.into(),
        connection: ConnectionId { worker: 1, slot: delay_seconds, generation: 3 },
        clean_start: false,
        session_expiry_seconds: 60,
        receive_maximum: 10,
        owner: Some(Owner::of(author.user.as_ref())),
        will: Some(Box::new(Will {
            message: message("will", "gone"),
            delay_seconds,
            expiry_seconds: Some(70),
            author,
        })),
        user: None,
    };
    apply(shard, origin, Command::Open(open)).into_iter().find_map(|effect| match effect {
        Effect::Reply { outcome: Outcome::Opened { epoch, .. }, .. } => Some(epoch),
        _ => None,
    })
}

fn message(topic: &str, payload: &str) -> Message {
    let (topic, payload, publisher) = (topic.into(), payload.to_owned().into(), "publisher".into());
    Message::new(MessageFields { topic, payload, qos: QoS::ExactlyOnce, publisher, ..Default::default() })
}

/// The name of a member of the shared subscription, with the letter of its kind.
fn member(kind: char, client_id: &str) -> Arc<str> {
    format!("{GROUP}\0{kind}{client_id}").into()
}

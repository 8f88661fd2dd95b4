//! Message queues in a cluster of one shard.

mod default_dead_letters;
mod gaps;
mod metadata;
mod mixes;
mod pages;
mod redriven;
mod version_5;

use std::ops::Range;

use mqtt_model::cluster_version::ClusterVersion;

use super::replicas::{Replicas, number_of, numbered};
use super::*;
use crate::message_queue::*;

struct Queues {
    replicas: Replicas,
    catalog: Catalog,
}

/// A lease as its member gets it.
#[derive(Debug)]
struct Got {
    lease: u64,
    member: u64,
    topic: String,
    number: usize,
}

fn jobs(groups: &[GroupDeclaration]) -> Declaration {
    Declaration { filters: vec!["jobs/#".into()], partitions: 1, groups: groups.to_vec(), ..Declaration::named("jobs") }
}

fn group(name: &str) -> GroupDeclaration {
    GroupDeclaration::named(name)
}

fn numbers(got: &[Got]) -> Vec<usize> {
    got.iter().map(|got| got.number).collect()
}

impl Queues {
    fn of(declarations: &[Declaration]) -> Queues {
        let mut queues = Queues { replicas: Replicas::new(), catalog: Catalog::default() };
        declarations.iter().for_each(|declaration| queues.declare(declaration.clone()));
        queues
    }

    fn declare(&mut self, declaration: Declaration) {
        self.catalog.declare(declaration, 7, 0).unwrap();
        self.command(QueueCommand::Declare { catalog: self.catalog.clone(), shard: ShardId(0), shards: 1 });
    }

    fn command(&mut self, command: QueueCommand) -> Outcome {
        self.replicas.say(NODE_A, Command::MessageQueues(command))
    }

    fn partition(&self, name: &str) -> PartitionId {
        PartitionId { queue: self.catalog.queues[name].id, index: 0 }
    }

    fn publish(&mut self, numbers: Range<usize>, topics: usize) -> Vec<Outcome> {
        let address = PartitionAddress { partition: self.partition("jobs"), group: None }.text();
        let publish = |number: &usize| {
            Command::Publish(
                numbered(&format!("jobs/{}", number % topics), *number).with_recipient(address.clone()).into(),
            )
        };
        let numbers: Vec<usize> = numbers.collect();
        numbers.chunks(16).flat_map(|some| self.replicas.say_all(NODE_B, some.iter().map(publish).collect())).collect()
    }

    fn member(&mut self, number: u64, command: MemberCommand) {
        self.command(QueueCommand::Member(Membership { worker: 0, number }, command));
    }

    fn join(&mut self, member: u64, subscription: &str, receive_maximum: u16) {
        self.member(member, MemberCommand::Join { subscription: subscription.into(), receive_maximum });
    }

    fn settle(&mut self, got: &[Got], verdict: Verdict) {
        for of_one in got.chunk_by(|left, right| left.member == right.member) {
            self.member(
                of_one[0].member,
                MemberCommand::Settle(of_one.iter().map(|got| (got.lease, verdict)).collect()),
            );
        }
    }

    /// Takes the messages out of an outbox.
    fn arrive(&mut self, to: Destination) -> Vec<(u64, Message)> {
        let leaving = self.replicas.leader.leaving(to, 0, usize::MAX);
        if let Some((number, _)) = leaving.last() {
            self.replicas.say(NODE_A, Command::Relayed(vec![Relayed { to, number: *number, refused: None }]));
        }
        leaving
    }

    fn leases(&mut self) -> Vec<Got> {
        let got = |(lease, message): (u64, Message)| {
            let member = LeaseAddress::parse(message.recipient.as_ref().unwrap()).unwrap().membership.number;
            Got { lease, member, topic: message.topic.to_string(), number: number_of(&message.payload) }
        };
        self.arrive(Destination::LeaseHolder(NODE_A)).into_iter().map(got).collect()
    }

    /// Acknowledges everything, and returns it.
    fn work(&mut self) -> Vec<Got> {
        let mut all = Vec::new();
        while let got = self.leases()
            && !got.is_empty()
        {
            self.settle(&got, Verdict::Done);
            all.extend(got);
        }
        all
    }

    /// Brings the messages for other queues there.
    fn relay(&mut self) {
        for (number, message) in self.arrive(Destination::Shard(ShardId(0))) {
            assert_eq!(
                self.replicas.say(NODE_A, Command::Relay { from: ShardId(0), number, message }),
                Outcome::Stored(1)
            );
        }
    }

    fn status(&self, name: &str) -> PartitionStatus {
        self.replicas.leader.partition_status(self.partition(name)).unwrap()
    }

    fn change(&mut self, name: &str, change: Change) -> Outcome {
        self.command(QueueCommand::Change(self.partition(name), change))
    }

    fn read(&self, mut from: Start, group: Option<&str>) -> Vec<QueuedMessage> {
        let mut messages = Vec::new();
        loop {
            let read = self.replicas.leader.read_partition(self.partition("jobs"), from, group, 50).unwrap();
            let parts = read.needs().map(|read| read.in_memory().unwrap()).unwrap_or_default();
            let page = read.finish(&parts).unwrap();
            messages.extend(page.messages);
            if page.next == page.end {
                return messages;
            }
            from = Start::Offset(page.next);
        }
    }

    fn pass(&mut self, ms: u64) {
        self.replicas.now_ms += ms;
        assert!(self.replicas.leader.next_due_ms().is_some_and(|at_ms| at_ms <= self.replicas.now_ms));
        self.replicas.say(NODE_A, Command::Tick);
    }
}

#[test]
fn every_group_gets_everything_and_then_it_is_gone() {
    let mut queues = Queues::of(&[jobs(&[group("a"), group("b")])]);
    queues.publish(0..1_500, 7);
    assert!(queues.replicas.leader.segment_bytes() > 0);
    for (member, subscription, left) in [(1, "$share/a/jobs/#", 1_500), (2, "$share/b/#", 0)] {
        queues.join(member, subscription, 100);
        assert_eq!(numbers(&queues.work()), Vec::from_iter(0..1_500));
        assert_eq!(queues.status("jobs").backlog, left);
    }
    assert!(queues.replicas.reads > 0);
    assert_eq!(queues.replicas.leader.stored_bytes(), 0);
    queues.replicas.restart();
}

#[test]
fn a_topic_is_at_one_member_and_passes_on_in_order() {
    let mut queues = Queues::of(&[jobs(&[group("a")])]);
    queues.join(1, "$share/a/jobs/#", 3);
    queues.join(2, "$share/a/jobs/#", 10);
    queues.publish(0..10, 2);
    let (first, second): (Vec<_>, Vec<_>) = queues.leases().into_iter().partition(|got| got.member == 1);
    assert_eq!((numbers(&first), numbers(&second)), (vec![0, 2, 4], vec![1, 3, 5, 7, 9]));
    let status = &queues.status("jobs").groups[0];
    assert_eq!((status.waiting, status.in_flight, status.members), (2, 8, 2));
    queues.settle(&second, Verdict::Done);
    queues.member(1, MemberCommand::Leave);
    // It is too late for this.
    queues.settle(&first, Verdict::Done);
    assert_eq!(numbers(&queues.work()), [0, 2, 4, 6, 8]);
}

#[test]
fn members_that_join_under_a_backlog_get_their_share_of_the_topics() {
    let mut queues = Queues::of(&[jobs(&[group("a")])]);
    queues.publish(0..600, 5);
    (1..=3).for_each(|member| queues.join(member, "$share/a/jobs/#", 100));
    let (mut in_flight, mut done) = (Vec::new(), Vec::<Got>::new());
    // Each member finishes one message in a round.
    for _ in 0..100 {
        in_flight.extend(queues.leases());
        for member in 1..=3 {
            let Some(oldest) = in_flight.iter().position(|got| got.member == member) else { continue };
            done.push(in_flight.remove(oldest));
            queues.settle(&done[done.len() - 1..], Verdict::Done);
        }
    }
    let counts = [1, 2, 3].map(|member| done.iter().filter(|got| got.member == member).count());
    assert!(counts.iter().all(|count| *count > 50), "{counts:?}");
    for topic in 0..5 {
        let of_topic = numbers(&done).into_iter().filter(|number| number % 5 == topic);
        assert!(of_topic.enumerate().all(|(index, number)| number == 5 * index + topic), "topic {topic}");
    }
}

#[test]
fn a_topic_leaves_a_member_that_may_not_read_it() {
    let mut queues = Queues::of(&[jobs(&[group("a")])]);
    queues.join(1, "$share/a/jobs/#", 10);
    queues.join(2, "$share/a/jobs/#", 10);
    queues.publish(0..2, 1);
    let denied = queues.leases();
    queues.settle(&denied[..1], Verdict::Denied);
    queues.publish(2..3, 1);
    assert!(queues.leases().is_empty());
    queues.settle(&denied[1..], Verdict::Denied);
    assert_eq!(Vec::from_iter(queues.leases().iter().map(|got| (got.member, got.number))), [(2, 0), (2, 1), (2, 2)]);
}

#[test]
fn without_order_the_members_share_one_topic() {
    let mut queues = Queues::of(&[jobs(&[GroupDeclaration { order: Order::None, prefetch: 2, ..group("a") }])]);
    queues.join(1, "$share/a/jobs/#", 10);
    queues.join(2, "$share/a/jobs/#", 10);
    queues.publish(0..9, 1);
    assert_eq!(Vec::from_iter(queues.leases().iter().map(|got| got.member)), [1, 2, 1, 2]);
}

#[test]
fn a_member_gets_only_what_its_filter_matches() {
    let mut queues = Queues::of(&[jobs(&[group("a")])]);
    queues.join(1, "$share/a/jobs/1", 10);
    queues.join(2, "$share/a/other/#", 10);
    queues.publish(0..4, 2);
    assert_eq!(numbers(&queues.work()), [1, 3]);
    assert_eq!((queues.status("jobs").backlog, queues.status("jobs").groups[0].members), (2, 1));
    assert_eq!(Vec::from_iter(queues.read(Start::Offset(0), Some("a")).iter().map(|read| read.id.offset)), [0, 2]);
}

#[test]
fn the_leases_of_a_node_that_has_gone_return() {
    let mut queues = Queues::of(&[jobs(&[group("a")])]);
    let join = MemberCommand::Join { subscription: "$share/a/#".into(), receive_maximum: 10 };
    queues.publish(0..3, 1);
    queues
        .replicas
        .say(NODE_B, Command::MessageQueues(QueueCommand::Member(Membership { worker: 0, number: 1 }, join)));
    queues.join(1, "$share/a/#", 10);
    assert!(queues.leases().is_empty());
    queues.replicas.say(NODE_A, Command::NodeGone(NODE_B));
    assert_eq!(numbers(&queues.work()), [0, 1, 2]);
}

#[test]
fn a_message_that_fails_too_often_is_a_dead_letter_and_is_redriven_to_its_group_alone() {
    let failed =
        Declaration { dead_letters: true, partitions: 1, groups: vec![group("d")], ..Declaration::named("failed") };
    let a = GroupDeclaration { deliveries_max: 2, dead_letter_queue: Some("failed".into()), ..group("a") };
    let mut queues = Queues::of(&[failed, jobs(&[a, group("b")])]);
    queues.join(1, "$share/a/#", 1);
    queues.publish(0..2, 1);
    for (verdict, number) in [(Verdict::Denied, 0), (Verdict::Failed, 0), (Verdict::Failed, 0), (Verdict::Rejected, 1)]
    {
        let got = queues.leases();
        assert_eq!(numbers(&got), [number]);
        queues.settle(&got, verdict);
    }
    queues.relay();
    assert_eq!((queues.status("jobs").groups[0].dead_lettered, queues.status("failed").backlog), (2, 2));
    queues.join(3, "$share/d/$dead/#", 1);
    assert_eq!(queues.leases()[0].topic, "$dead/jobs/a/jobs/0");
    assert_eq!(queues.change("failed", Change::Redrive(2)), Outcome::Stored(2));
    queues.relay();
    assert_eq!((numbers(&queues.work()), queues.status("failed").backlog), (vec![0, 1], 0));
    queues.join(2, "$share/b/#", 10);
    assert_eq!((numbers(&queues.work()), queues.status("jobs").backlog), (vec![0, 1], 0));
    queues.replicas.restart();
}

#[test]
fn k14_a_rejected_message_stays_in_its_source_while_the_dead_letter_queue_is_full() {
    let failed = Declaration { dead_letters: true, partitions: 1, ..Declaration::named("failed") };
    let mut queues =
        Queues::of(&[failed, jobs(&[GroupDeclaration { dead_letter_queue: Some("failed".into()), ..group("a") }])]);
    let (mut limits, holders) = super::holders::roomy();
    limits.full_queues.insert(queues.partition("failed").queue, Overflow::Refuse);
    super::holders::limit(&mut queues.replicas, (limits, holders));
    queues.join(1, "$share/a/jobs/#", 2);
    queues.publish(0..4, 1);
    let rejected = queues.leases();
    queues.settle(&rejected, Verdict::Rejected);
    assert_eq!(numbers(&queues.work()), [2, 3], "the others go on, and nobody gets these again");
    queues.relay();
    assert_eq!((queues.status("jobs").backlog, queues.status("failed").backlog), (2, 0));

    super::holders::limit(&mut queues.replicas, super::holders::roomy());
    queues.relay();
    assert_eq!((queues.status("jobs").backlog, queues.status("failed").backlog), (0, 2));
    assert_eq!((queues.status("jobs").groups[0].dead_lettered, queues.leases().len()), (2, 0));
}

#[test]
fn k14_a_burst_does_not_outrun_the_limit_of_a_partition() {
    for (overflow, is_dropping, stored) in
        [(Overflow::Refuse, false, 24), (Overflow::DropOldest, false, 24), (Overflow::DropOldest, true, 100)]
    {
        let mut queues = Queues::of(&[Declaration { overflow, ..jobs(&[group("a")]) }]);
        let (limits, mut holders) = super::holders::short(100_000);
        holders.dropping_queues.extend(is_dropping.then_some(queues.partition("jobs").queue));
        super::holders::limit(&mut queues.replicas, (limits, holders));
        assert_eq!(queues.publish(0..100, 1).iter().filter(|outcome| **outcome == Outcome::Stored(1)).count(), stored);
    }
}

#[test]
fn k7_a_message_queue_that_the_store_refuses_gets_wills_within_its_reserve() {
    for (is_exhausted, stored) in [(false, 1..=98), (true, 0..=0)] {
        let mut queues = Queues::of(&[jobs(&[group("a")])]);
        let partition = queues.partition("jobs");
        let (mut limits, mut holders) = super::holders::short(100_000);
        limits.full_queues.insert(partition.queue, Overflow::Refuse);
        holders.exhausted_queues.extend(is_exhausted.then_some(partition.queue));
        super::holders::limit(&mut queues.replicas, (limits, holders));
        assert_eq!(queues.publish(0..1, 1), [Outcome::Refused(Refusal::Quota)]);
        let address = PartitionAddress { partition, group: None }.text();
        let will = super::holders::as_will(numbered("jobs/a", 0).with_recipient(address));
        let outcomes = (0..200).map(|_| queues.replicas.say(NODE_B, Command::Publish(will.clone().into())));
        let count = outcomes.filter(|outcome| *outcome == Outcome::Stored(1)).count();
        assert!(stored.contains(&count), "{count}");
    }
}

#[test]
fn k14_the_reserve_of_readers_is_not_for_a_forgotten_group() {
    let mut queues = Queues::of(&[jobs(&[group("a")])]);
    super::holders::limit(&mut queues.replicas, super::holders::short(0));
    assert_eq!(queues.publish(0..1, 1), [Outcome::Refused(Refusal::Quota)]);
    queues.join(1, "$share/a/jobs/#", 2);
    assert_eq!(queues.publish(1..2, 1), [Outcome::Stored(1)]);
}

#[test]
fn k14_a_partition_shrinks_no_further_than_it_is_told() {
    let mut queues = Queues::of(&[Declaration { overflow: Overflow::DropOldest, ..jobs(&[group("a")]) }]);
    super::holders::limit(&mut queues.replicas, super::holders::roomy());
    queues.publish(0..1_000, 1);
    let (partition, bytes) = (queues.partition("jobs"), queues.status("jobs").bytes * 9 / 10);
    queues.replicas.say(NODE_A, Command::Space(crate::space::SpaceCommand::ShrinkPartition { partition, bytes }));
    assert!((899..=900).contains(&queues.status("jobs").backlog), "{}", queues.status("jobs").backlog);
}

#[test]
fn dead_letters_obey_the_limit_of_their_queue_and_are_redriven_after_a_change_of_filters() {
    let (dead_letters, messages_max, overflow) = (true, Some(2), Overflow::DropOldest);
    let failed = Declaration { dead_letters, partitions: 1, messages_max, overflow, ..Declaration::named("failed") };
    let declared = jobs(&[GroupDeclaration { dead_letter_queue: Some("failed".into()), ..group("a") }]);
    let mut queues = Queues::of(&[failed, declared.clone()]);
    queues.join(1, "$share/a/jobs/#", 10);
    queues.publish(0..5, 1);
    let got = queues.leases();
    queues.settle(&got, Verdict::Rejected);
    queues.relay();
    assert_eq!((queues.status("failed").backlog, queues.status("failed").dropped), (2, 3));
    queues.declare(Declaration { filters: vec!["tasks/#".into()], ..declared });
    assert_eq!(queues.change("failed", Change::Redrive(5)), Outcome::Stored(2));
    queues.relay();
    assert_eq!(numbers(&queues.work()), [3, 4]);
}

#[test]
fn a_dead_letter_waits_for_a_shard_that_has_not_heard_of_its_queue() {
    let mut queues = Queues::of(&[]);
    let address = PartitionAddress { partition: PartitionId { queue: QueueId(1), index: 0 }, group: Some(("q", "g")) };
    let relay =
        Command::Relay { from: ShardId(1), number: 1, message: numbered("t", 0).with_recipient(address.text()) };
    assert_eq!(queues.replicas.say(NODE_A, relay.clone()), Outcome::Refused(Refusal::Unavailable));
    queues.declare(Declaration { dead_letters: true, ..Declaration::named("failed") });
    assert_eq!(queues.replicas.say(NODE_A, relay), Outcome::Stored(1));
}

#[test]
fn a_full_queue_follows_its_policy() {
    let refused = Outcome::Refused(Refusal::Quota);
    let policies = [
        (Overflow::Refuse, refused, 0..3),
        (Overflow::DropNewest, Outcome::Stored(0), 0..3),
        (Overflow::DropOldest, Outcome::Stored(1), 2..5),
    ];
    for (overflow, last, kept) in policies {
        let mut queues = Queues::of(&[Declaration { messages_max: Some(3), overflow, ..jobs(&[group("a")]) }]);
        assert_eq!(queues.publish(0..5, 1).pop(), Some(last));
        let status = queues.status("jobs");
        assert_eq!((status.refused + status.dropped, status.room_bytes), (2, 0));
        queues.join(1, "$share/a/#", 10);
        assert_eq!(numbers(&queues.work()), Vec::from_iter(kept));
    }
}

#[test]
fn without_a_limit_a_queue_refuses_near_the_disk_budget() {
    let mut queues = Queues::of(&[jobs(&[])]);
    queues.replicas.say(NODE_A, Command::SetQueueBudget(8 << 20));
    let stored = queues.publish(0..2_200, 1).iter().filter(|outcome| **outcome == Outcome::Stored(1)).count();
    assert!((1_700..1_850).contains(&stored), "{stored}");
    // What a snapshot can hold is no limit for what will be sealed.
    queues.replicas.say(NODE_A, Command::SetQueueBudget(80 << 30));
    assert_eq!(queues.status("jobs").room_bytes >> 30, 69);
}

#[test]
fn history_stays_for_its_time_and_a_group_can_be_set_back_into_it() {
    let mut queues = Queues::of(&[Declaration { keep_seconds: Some(64), ..jobs(&[group("a")]) }]);
    queues.join(1, "$share/a/#", 100);
    queues.publish(0..100, 3);
    queues.replicas.now_ms = 1;
    queues.publish(100..700, 3);
    queues.work();
    queues.pass(1_000);
    let read = queues.read(Start::Time(1), None);
    assert_eq!(Vec::from_iter(read.iter().map(|read| number_of(&read.message.payload))), Vec::from_iter(100..700));
    assert_eq!(MessageId::parse(&read[0].id.to_string()), Some(MessageId { history: 7, partition: 0, offset: 100 }));
    assert_eq!(queues.change("jobs", Change::Seek("a".into(), Start::Time(1))), Outcome::Stored(600));
    queues.pass(65_000);
    assert_eq!(queues.status("jobs").first, 100);
    assert_eq!(numbers(&queues.work()), Vec::from_iter(100..700));
    queues.pass(1_000);
    queues.pass(65_000);
    assert_eq!((queues.status("jobs").first, queues.replicas.leader.stored_bytes()), (700, 0));
}

#[test]
fn history_stays_within_its_size_and_gives_way_to_new_messages() {
    let mut queues =
        Queues::of(&[Declaration { keep_bytes: Some(41_000), messages_max: Some(700), ..jobs(&[group("a")]) }]);
    queues.join(1, "$share/a/#", 100);
    queues.publish(0..700, 1);
    queues.work();
    assert_eq!(queues.publish(700..701, 1), [Outcome::Stored(1)]);
    queues.pass(1_000);
    assert_eq!((queues.status("jobs").first, queues.status("jobs").dropped), (690, 0));
}

#[test]
fn a_full_queue_without_groups_refuses_although_it_keeps_a_history() {
    let mut queues = Queues::of(&[Declaration { keep_seconds: Some(3_600), messages_max: Some(3), ..jobs(&[]) }]);
    assert_eq!(queues.publish(0..4, 1)[2..], [Outcome::Stored(1), Outcome::Refused(Refusal::Quota)]);
    assert_eq!((queues.status("jobs").first, queues.status("jobs").room_bytes), (0, 0));
}

#[test]
fn the_partitions_share_the_size_of_the_history() {
    let kept_bytes = |partitions| {
        let mut queues = Queues::of(&[Declaration { keep_bytes: Some(100_000), partitions, ..jobs(&[group("a")]) }]);
        queues.join(1, "$share/a/jobs/#", 100);
        queues.publish(0..100, 1);
        queues.work();
        queues.pass(1_000);
        queues.status("jobs").bytes
    };
    assert!((90_000..=100_000).contains(&kept_bytes(1)) && (20_000..=25_000).contains(&kept_bytes(4)));
}

#[test]
fn ids_differ_after_a_recovery() {
    let mut queues = Queues::of(&[jobs(&[])]);
    queues.publish(0..1, 1);
    queues.replicas.say(NODE_A, Command::Recovered(1));
    queues.publish(1..2, 1);
    assert_eq!(Vec::from_iter(queues.read(Start::Offset(0), None).iter().map(|read| read.id.history)), [7, 8]);
}

#[test]
fn purging_and_deleting_leave_nothing_and_an_older_catalog_changes_nothing() {
    let mut queues = Queues::of(&[jobs(&[group("a"), group("b")])]);
    let older = queues.catalog.clone();
    queues.join(1, "$share/a/#", 5);
    queues.publish(0..600, 1);
    assert_eq!(queues.change("jobs", Change::Purge(Some("b".into()))), Outcome::Stored(600));
    assert_eq!(queues.status("jobs").backlog, 600);
    assert_eq!(queues.change("jobs", Change::Purge(None)), Outcome::Stored(600));
    queues.publish(600..601, 1);
    assert_eq!(numbers(&queues.work()), [0, 1, 2, 3, 4, 600]);
    queues.catalog.delete(queues.partition("jobs").queue, 0).unwrap();
    for catalog in [queues.catalog.clone(), older] {
        queues.command(QueueCommand::Declare { catalog, shard: ShardId(0), shards: 1 });
    }
    assert_eq!((queues.replicas.leader.routes(None).0, queues.replicas.leader.stored_bytes()), (Vec::new(), 0));
    queues.replicas.restart();
}

#[test]
fn a_wrong_declaration_names_its_field_and_changes_nothing() {
    let mut catalog = Catalog::default();
    catalog.declare(jobs(&[]), 1, 0).unwrap();
    let before = catalog.clone();
    let wrong = [
        ("name", Declaration { name: "a/b".into(), ..jobs(&[]) }),
        ("filters", Declaration { filters: Vec::new(), ..jobs(&[]) }),
        ("filters[0]", Declaration { filters: vec!["a/#/b".into()], ..jobs(&[]) }),
        ("overflow", Declaration { dead_letters: true, messages_max: Some(9), ..Declaration::named("failed") }),
        ("partitions", Declaration { partitions: 2, ..jobs(&[]) }),
        ("owner", Declaration { owner: Some("other".into()), ..jobs(&[]) }),
        ("groups", jobs(&vec![group("a"); limits::QUEUE_GROUPS_MAX + 1])),
        ("groups[1].name", jobs(&[group("a"), group("a")])),
        ("groups[0].prefetch", jobs(&[GroupDeclaration { prefetch: 1_025, ..group("a") }])),
        (
            "groups[0].dead_letter_queue",
            jobs(&[GroupDeclaration { dead_letter_queue: Some("jobs".into()), ..group("a") }]),
        ),
    ];
    for (key, declaration) in wrong {
        let error = catalog.declare(declaration, 2, 0).unwrap_err().to_string();
        assert!(error.starts_with(&format!("{key}: ")), "{error}");
    }
    assert_eq!(catalog, before);
    let declare =
        |number: usize| catalog.declare(Declaration { name: number.to_string().into(), ..jobs(&[]) }, 1, 0).is_ok();
    assert_eq!((0..200).map(declare).filter(|is_declared| *is_declared).count(), limits::MESSAGE_QUEUES_MAX - 1);
}

#[test]
fn a_credit_replaces_prefetch_and_receive_maximum_only_in_an_adaptive_group() {
    for (adaptive_prefetch, counts) in [(true, [4, 60, 64]), (false, [20, 0, 20])] {
        let mut queues = Queues::of(&[]);
        queues.replicas.say(NODE_A, Command::SetVersion(ClusterVersion::V5));
        queues.declare(jobs(&[GroupDeclaration { adaptive_prefetch, ..group("a") }]));
        queues.publish(0..200, 5);
        queues.join(1, "$share/a/jobs/#", 20);
        let first = queues.leases();
        queues.member(1, MemberCommand::Credit(64));
        let more = queues.leases();
        queues.replicas.restart();
        queues.settle(&first, Verdict::Done);
        queues.settle(&more, Verdict::Done);
        let next = queues.leases();
        queues.replicas.restart();
        assert_eq!([first.len(), more.len(), next.len()], counts);
        queues.join(1, "$share/a/jobs/#", 0);
        queues.settle(&next, Verdict::Done);
        assert!(queues.leases().is_empty());
    }
}

#[test]
fn a_suspended_member_keeps_its_sent_topics_and_returns_the_others() {
    let mut queues = Queues::of(&[]).upgraded();
    queues.declare(jobs(&[GroupDeclaration { adaptive_prefetch: true, ..group("a") }]));
    queues.publish(0..6, 3);
    queues.join(1, "$share/a/jobs/#", 20);
    let sent = Got { member: 3, ..queues.leases().remove(0) };
    queues.join(2, "$share/a/jobs/#", 20);
    queues.member(1, MemberCommand::Suspend { successor: 3, sent: vec![sent.lease] });
    queues.replicas.restart();
    let holders = |got: Vec<Got>| Vec::from_iter(got.iter().map(|got| (got.number, got.member)));
    assert_eq!(holders(queues.work()), [(1, 2), (2, 2), (4, 2), (5, 2)]);
    queues.member(3, MemberCommand::Credit(4));
    assert_eq!(holders(queues.work()), [(3, 3)]);
    queues.settle(&[sent], Verdict::Done);
    assert_eq!(queues.status("jobs").backlog, 0);
}

#[test]
fn k19_a_full_message_queue_that_refuses_messages_stores_presence_events() {
    let mut queues =
        Queues::of(&[Declaration { messages_max: Some(1), overflow: Overflow::Refuse, ..jobs(&[group("g")]) }]);
    let address = PartitionAddress { partition: queues.partition("jobs"), group: None }.text();
    let event = || Command::Publish(numbered("$SYS/presence/a", 9).with_recipient(address.clone()).into());
    let refused = Outcome::Refused(Refusal::Quota);
    assert_eq!(queues.publish(0..2, 1), [Outcome::Stored(1), refused.clone()]);
    assert_eq!(queues.replicas.say(NODE_B, event()), refused, "before version 6");
    queues.replicas.say(NODE_A, Command::SetVersion(ClusterVersion::V5));
    queues.replicas.upgrade();
    assert_eq!(queues.replicas.say(NODE_B, event()), Outcome::Stored(1));
    assert_eq!(queues.publish(2..3, 1), [full("jobs", Limit::Own)]);
}

#[test]
fn a_leased_message_that_has_expired_does_not_count_as_acknowledged() {
    let mut queues = Queues::of(&[jobs(&[group("g")])]);
    queues.replicas.say(NODE_A, Command::SetVersion(ClusterVersion::V5));
    queues.replicas.upgrade();
    queues.join(1, "$share/g/jobs/#", 10);
    let address = PartitionAddress { partition: queues.partition("jobs"), group: None }.text();
    let mut message = numbered("jobs/a", 1).with_recipient(address);
    message.fields_mut().expires_at_ms = Some(queues.replicas.now_ms + 500);
    queues.replicas.say(NODE_B, Command::Publish(message.into()));
    for _ in 0..2 {
        let got = queues.leases();
        assert_eq!(numbers(&got), [1], "it is leased again until it has expired");
        queues.replicas.now_ms += 300;
        queues.settle(&got, Verdict::Denied);
    }
    let PartitionStatus { expired, backlog, groups, .. } = queues.status("jobs");
    assert_eq!((expired, backlog, groups[0].acknowledged), (1, 0, 0));
}

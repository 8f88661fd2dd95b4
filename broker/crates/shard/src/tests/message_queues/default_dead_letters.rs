//! The dead letters that every group has from cluster version 9 on.

use mqtt_model::cluster_version::ClusterVersion::{V8, V9};

use super::version_5::with_dead_letters;
use super::*;

impl Queues {
    /// Raises the shard and the catalog.
    pub(super) fn finalize(&mut self) {
        self.replicas.say(NODE_A, Command::SetVersion(V9));
        self.catalog.raise(V9, 0);
        self.command(QueueCommand::Declare { catalog: self.catalog.clone(), shard: ShardId(0), shards: 1 });
    }

    /// Rejects the only leased message by way of the leader, and returns its topic.
    fn reject_one(&mut self) -> String {
        let [Got { lease, member, topic, .. }] = <[Got; 1]>::try_from(self.leases()).unwrap();
        let verdicts = MemberCommand::Settle(vec![(lease, Verdict::Rejected)]);
        let mut command =
            Command::MessageQueues(QueueCommand::Member(Membership { worker: 0, number: member }, verdicts));
        self.replicas.leader.keep_rejected(NODE_A, &mut command);
        self.replicas.say(NODE_A, command);
        self.relay();
        topic
    }
}

#[test]
fn k15_a_rejected_message_waits_for_the_version_that_has_default_dead_letters() {
    let mut queues = Queues::of(&[jobs(&[group("a")])]);
    queues.replicas.say(NODE_A, Command::SetVersion(V8));
    queues.join(1, "$share/a/#", 1);
    queues.publish(0..1, 1);
    (0..9).for_each(|_| _ = queues.reject_one());
    queues.finalize();
    queues.reject_one();
    assert_eq!((queues.status("jobs").backlog, queues.status("jobs:dead").backlog), (0, 1));
    assert_eq!(queues.change("jobs:dead", Change::Redrive(1)), Outcome::Stored(1));
    queues.relay();
    assert_eq!(numbers(&queues.work()), [0]);
    queues.replicas.restart();
}

#[test]
fn only_a_group_that_declares_it_discards() {
    let declared = jobs(&[GroupDeclaration { discard_rejected: true, ..group("a") }]);
    assert!(declared.clone().at_version(V8).is_err());
    let mut queues = Queues::of(&[]);
    queues.finalize();
    queues.declare(declared.at_version(V9).unwrap());
    queues.join(1, "$share/a/#", 1);
    queues.publish(0..1, 1);
    queues.reject_one();
    assert_eq!((queues.status("jobs").groups[0].discarded, queues.catalog.queues.len()), (1, 1));
    queues.replicas.restart();
}

#[test]
fn a_dead_letter_that_is_rejected_again_is_redriven_to_where_it_first_failed() {
    let mut queues = Queues::of(&with_dead_letters(group("a")));
    queues.finalize();
    queues.join(1, "$share/a/#", 1);
    queues.join(2, "$share/d/$dead/#", 1);
    queues.publish(0..1, 1);
    assert_eq!([queues.reject_one(), queues.reject_one()], ["jobs/0", "$dead/jobs/a/jobs/0"]);
    assert_eq!(queues.change("failed:dead", Change::Redrive(1)), Outcome::Stored(1));
    queues.relay();
    assert_eq!(Vec::from_iter(queues.work().iter().map(|got| got.member)), [1]);
}

#[test]
fn default_dead_letters_count_for_no_limit_belong_to_one_queue_and_go_with_it() {
    let mut catalog = Catalog::default();
    let mut declare = |declaration: Declaration| catalog.declare(declaration.at_version(V9).unwrap(), 1, 0);
    let named = |name: &str, group| Declaration { name: name.into(), ..jobs(&[group]) };
    declare(named("0", group("a"))).unwrap();
    let default = Declaration::named("0").default_dead_letters();
    for (refused, words) in [
        (Declaration { groups: vec![group("reader")], ..default.clone() }, "the broker declares"),
        (Declaration::named("absent").default_dead_letters(), "first declare"),
        (default.default_dead_letters(), "first declare"),
        (named("1", GroupDeclaration { dead_letter_queue: Some(default.name), ..group("a") }), "first declare"),
    ] {
        let error = declare(refused).unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
    let count = (0..200).filter(|number| declare(named(&number.to_string(), group("a"))).is_ok()).count();
    assert_eq!((count, catalog.queues.len()), (limits::MESSAGE_QUEUES_MAX, 2 * limits::MESSAGE_QUEUES_MAX));
    assert!(catalog.delete(catalog.queues["0:dead"].id, 0).is_err());
    catalog.delete(catalog.queues["0"].id, 0).unwrap();
    assert_eq!(catalog.queues.len(), 2 * limits::MESSAGE_QUEUES_MAX - 2);
}

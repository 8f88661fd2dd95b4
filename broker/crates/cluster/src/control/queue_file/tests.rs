use mqtt_model::cluster_version::ClusterVersion::{V8, V9};
use mqtt_replication::StateMachine as _;

use super::*;
use crate::control::state::ControlCommand;

fn policy(overflow: Overflow, messages_max: u64) -> QueuePolicy {
    QueuePolicy { overflow, messages_max, ..QueuePolicy::unlimited() }
}

/// The file of a process that has just started.
fn started(policy: QueuePolicy, written: &[&str]) -> QueueFile {
    let keys = WrittenKeys::new(&policy, |name| written.contains(&name));
    QueueFile { policy, earlier_keys: keys.clone(), keys, has_applied: false }
}

fn cluster(queues: QueuePolicy, records: &[(&str, &QueueFile)]) -> Control {
    let queue_files = records.iter().map(|(node, file)| ((*node).to_owned(), file.keys.clone())).collect();
    Control { queues, queue_files, cluster_version: V9, ..Control::default() }
}

#[test]
fn every_key_of_a_policy_can_be_edited() {
    let per_shard = mqtt_shard::ShardLimits {
        sessions_max: 3,
        sessions_bytes_max: 4,
        retained_messages_max: 5,
        retained_bytes_max: 6,
        queue_bytes_max: 7,
    };
    let classes = [QueueClass::default()].into();
    let other = QueuePolicy { overflow: Overflow::Refuse, messages_max: 1, bytes_max: 2, classes, per_shard };
    let (all, empty) = (started(other.clone(), &KEYS.map(|key| key.name)), started(QueuePolicy::unlimited(), &[]));
    assert_eq!(all.policy_for(&cluster(QueuePolicy::unlimited(), &[("a", &empty)]), "a", false), other);
    assert_eq!(empty.policy_for(&cluster(other, &[("a", &all)]), "a", false), QueuePolicy::unlimited());
}

#[test]
fn a_default_that_is_written_down_is_an_edit() {
    let control = cluster(policy(Overflow::Refuse, 5), &[("a", &started(QueuePolicy::unlimited(), &[]))]);
    let file = started(QueuePolicy::unlimited(), &["overflow"]);
    assert_eq!(file.policy_for(&control, "a", false), policy(Overflow::DropOldest, 5));
}

#[test]
fn a_file_without_a_record_changes_only_what_loses_fewer_messages() {
    let (in_force, written) = (policy(Overflow::DropNewest, 5), ["overflow", "messages_max", "classes"]);
    let with_class = |overflow| {
        let class = QueueClass { overflow, messages_max: Some(1), ..QueueClass::default() };
        QueuePolicy { classes: [class].into(), ..in_force.clone() }
    };
    for (file, is_taken) in [
        (policy(Overflow::Refuse, 9), true),
        (policy(Overflow::DropOldest, 4), false),
        (with_class(Some(Overflow::Refuse)), true),
        (with_class(None), false),
    ] {
        let wanted = started(file.clone(), &written).policy_for(&cluster(in_force.clone(), &[]), "a", false);
        assert_eq!(wanted, if is_taken { file } else { in_force.clone() });
    }
    let empty = started(QueuePolicy::unlimited(), &[]);
    assert_eq!(empty.policy_for(&cluster(in_force.clone(), &[]), "a", false), in_force);
}

#[test]
fn a_founder_and_a_new_node_with_the_file_of_another_change_nothing() {
    let (file, in_force) = (started(policy(Overflow::Refuse, 9), &["overflow"]), policy(Overflow::DropNewest, 5));
    assert_eq!(file.policy_for(&cluster(in_force.clone(), &[]), "a", true), in_force);
    assert_eq!(file.policy_for(&cluster(in_force.clone(), &[("a", &file)]), "b", false), in_force);
}

#[test]
fn former_defaults_are_lifted_once_and_only_if_nobody_has_chosen_them() {
    let (former, lifted) = (QueuePolicy::default(), QueuePolicy::unlimited());
    let (empty, chosen) = (started(lifted.clone(), &[]), policy(Overflow::DropOldest, former.messages_max));
    let wanted =
        |file: &QueueFile, in_force: &QueuePolicy| file.policy_for(&cluster(in_force.clone(), &[]), "a", false);
    assert_eq!(wanted(&empty, &former), lifted);
    assert_eq!(wanted(&empty, &QueuePolicy { messages_max: 7, ..former.clone() }), policy(Overflow::DropOldest, 7));
    assert_eq!(wanted(&started(chosen.clone(), &["messages_max"]), &former), chosen);
    assert_eq!(wanted(&empty, &chosen), chosen);
    assert_eq!(wanted(&QueueFile { has_applied: true, ..empty.clone() }, &former), former);
    assert_eq!(empty.policy_for(&cluster(former.clone(), &[("b", &empty)]), "a", false), former);
}

#[test]
fn an_edit_needs_version_9_and_the_state_that_it_was_computed_from() {
    let file = started(policy(Overflow::Refuse, 9), &["overflow"]);
    let edit = |checked| {
        let (node, keys, queues) = ("a".to_owned(), file.keys.clone(), file.policy.clone());
        ControlCommand::EditQueues(Box::new(QueueEdit { checked, node, keys, queues }))
    };
    let mut control = cluster(QueuePolicy::unlimited(), &[("no member", &file)]);
    assert_eq!(Control { cluster_version: V8, ..Control::default() }.apply(&edit(0)), ControlAnswer::Refused);
    assert_eq!([0, 0].map(|checked| control.apply(&edit(checked))), [ControlAnswer::Done(1), ControlAnswer::Outdated]);
    assert_eq!(control, Control { version: 1, ..cluster(file.policy.clone(), &[("a", &file)]) });
    let mut restored = Control::default();
    restored.restore(&control.snapshot().to_bytes()).unwrap();
    assert_eq!(restored, control);
}

/// Another digest would make every file look edited after an upgrade.
#[test]
fn a_digest_covers_the_same_bytes_in_every_release() {
    let class = QueueClass { name: "a".into(), messages_max: Some(3), ..QueueClass::default() };
    let file =
        started(QueuePolicy { classes: [class].into(), ..policy(Overflow::Refuse, 9) }, &KEYS.map(|key| key.name));
    for (name, bytes) in [("overflow", &[2][..]), ("messages_max", &[9]), ("classes", &[1, 1, b'a', 0, 0, 0, 1, 3, 0])]
    {
        assert_eq!(file.keys.0[name], stable_hash(bytes), "{name}");
    }
}

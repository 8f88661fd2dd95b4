//! The control group's state machine, command by command.

use mqtt_model::identity::ConnectionId;
use mqtt_shard::Evicted;

use super::*;
use crate::limits::REVOKED_CONNECTIONS_MAX;

fn joiner(node: u64, run: u64, name: &str) -> Joiner {
    Joiner {
        origin: NodeIncarnation { node: NodeId(node), incarnation: Incarnation(run << RUN_BITS) },
        name: name.to_string(),
        address: format!("{name}:7883"),
        version: "1".to_string(),
        zone: String::new(),
        process: 1,
        earlier: Vec::new(),
        rebuilds: false,
        recoveries: None,
    }
}

fn founded() -> Control {
    let mut control = Control::default();
    let found = ControlCommand::Found {
        cluster: 9,
        shards: 4,
        factor: None,
        queues: Default::default(),
        founder: joiner(1, 1, "a"),
    };
    assert_eq!(control.apply(&found), ControlAnswer::Done(1));
    control
}

#[test]
fn the_founder_holds_every_shard() {
    let mut control = founded();
    assert_eq!(control.voters(ShardId(3)), [NodeId(1)]);
    assert_eq!(control.voters(ShardId(4)), []);
    let again = ControlCommand::Found {
        cluster: 10,
        shards: 8,
        factor: Some(3),
        queues: Default::default(),
        founder: joiner(2, 1, "b"),
    };
    assert_eq!(control.apply(&again), ControlAnswer::Done(1));
    assert_eq!((control.cluster, control.shards), (9, 4));
}

#[test]
fn a_join_is_idempotent_and_a_restart_ends_the_run_before() {
    let mut control = founded();
    let join = ControlCommand::Join(joiner(2, 1, "b"));
    assert_eq!(control.apply(&join), ControlAnswer::Done(2));
    assert_eq!(control.apply(&join), ControlAnswer::Done(2));
    assert!(control.ended.is_empty());
    let restarted = ControlCommand::Join(joiner(2, 2, "b"));
    assert_eq!(control.apply(&restarted), ControlAnswer::Done(3));
    assert_eq!(control.ended, [joiner(2, 1, "b").origin]);
    assert_eq!(control.apply(&join), ControlAnswer::Over, "an older run");
}

#[test]
fn a_run_that_was_declared_unreachable_is_over() {
    let mut control = founded();
    let origin = joiner(2, 1, "b").origin;
    control.apply(&ControlCommand::Join(joiner(2, 1, "b")));
    control.apply(&ControlCommand::Activate(origin));
    assert_eq!(control.members[&NodeId(2)].state(), MemberState::Active);
    control.apply(&ControlCommand::Unreachable(origin));
    control.apply(&ControlCommand::Unreachable(origin));
    assert_eq!(control.members[&NodeId(2)].state(), MemberState::Unreachable);
    assert_eq!(control.ended, [origin], "told once");
    let back = ControlCommand::Join(joiner(2, 1, "b"));
    assert_eq!(control.apply(&back), ControlAnswer::Over);
    assert_eq!(control.apply(&ControlCommand::Activate(origin)), ControlAnswer::Over);
    let mut next = joiner(2, 1, "b");
    next.origin.incarnation.0 += 1;
    control.apply(&ControlCommand::Join(next));
    assert_eq!(control.members[&NodeId(2)].state(), MemberState::Active);
    assert_eq!(control.ended.len(), 1, "the run was over before");
}

#[test]
fn an_empty_node_takes_the_places_of_its_unreachable_namesake() {
    let mut control = founded();
    control.apply(&ControlCommand::Join(joiner(2, 1, "b")));
    let version = control.version;
    let place = ControlCommand::Place { version, shards: vec![(ShardId(0), vec![NodeId(2), NodeId(1)])] };
    assert_eq!(control.apply(&place), ControlAnswer::Done(3));
    let empty = ControlCommand::Join(joiner(7, 1, "b"));
    assert_eq!(control.apply(&empty), ControlAnswer::NameTaken);
    control.apply(&ControlCommand::Unreachable(joiner(2, 1, "b").origin));
    assert!(matches!(control.apply(&empty), ControlAnswer::Done(_)));
    assert!(!control.members.contains_key(&NodeId(2)));
    assert_eq!(control.voters(ShardId(0)), [NodeId(7), NodeId(1)]);
}

#[test]
fn a_member_leaves_only_once_it_holds_nothing() {
    let mut control = founded();
    control.apply(&ControlCommand::Join(joiner(2, 1, "b")));
    let leave = |leaving| ControlCommand::Leave { name: "b".to_string(), leaving };
    assert_eq!(control.apply(&ControlCommand::Remove(NodeId(2))), ControlAnswer::Refused, "nobody asked it to leave");
    control.apply(&leave(true));
    assert_eq!(control.members[&NodeId(2)].state(), MemberState::Leaving);
    control.apply(&leave(false));
    assert_eq!(control.members[&NodeId(2)].state(), MemberState::Joining);
    control.apply(&leave(true));
    let version = control.version;
    let place = |voters: &[u64]| ControlCommand::Place {
        version,
        shards: vec![(ShardId(1), voters.iter().copied().map(NodeId).collect())],
    };
    control.apply(&place(&[1, 2]));
    assert_eq!(control.apply(&place(&[1])), ControlAnswer::Outdated);
    assert_eq!(control.apply(&ControlCommand::Remove(NodeId(2))), ControlAnswer::Refused);
    let emptied = ControlCommand::Place { version: control.version, shards: vec![(ShardId(1), vec![NodeId(1)])] };
    control.apply(&emptied);
    assert!(matches!(control.apply(&ControlCommand::Remove(NodeId(2))), ControlAnswer::Done(_)));
    assert_eq!(control.apply(&leave(true)), ControlAnswer::Unknown);
    assert_eq!(
        control.apply(&ControlCommand::Join(joiner(2, 1, "b"))),
        ControlAnswer::Left,
        "the run that left does not come back"
    );
    assert!(matches!(control.apply(&ControlCommand::Join(joiner(2, 2, "b"))), ControlAnswer::Done(_)));
}

#[test]
fn ended_runs_are_bounded() {
    let mut control = founded();
    for run in 1..=(ENDED_RUNS_MAX as u64 + 10) {
        control.apply(&ControlCommand::Join(joiner(2, run, "b")));
    }
    assert_eq!(control.ended.len(), ENDED_RUNS_MAX);
}

#[test]
fn the_cluster_version_rises_only_for_the_members_that_were_checked() {
    let mut control = founded();
    let raise = |checked| ControlCommand::SetVersion { version: ClusterVersion::V3, checked };
    control.apply(&ControlCommand::Join(joiner(2, 1, "b")));
    assert_eq!((control.apply(&raise(1)), control.cluster_version), (ControlAnswer::Outdated, ClusterVersion::V2));
    assert_eq!((control.apply(&raise(2)), control.cluster_version), (ControlAnswer::Done(3), ClusterVersion::V3));
    control.apply(&ControlCommand::SetVersion { version: ClusterVersion::V2, checked: 3 });
    assert_eq!(control.cluster_version, ClusterVersion::V3);
}

#[test]
fn a_snapshot_names_its_cluster_version_so_that_no_older_release_misreads_it() {
    use mqtt_replication::StateMachine as _;
    for cluster_version in ClusterVersion::ALL {
        let control = Control { cluster_version, ..founded() };
        let (bytes, mut restored) = (control.snapshot().to_bytes(), Control::default());
        restored.restore(&bytes).unwrap();
        assert_eq!(restored, control);
        assert_eq!(postcard::from_bytes::<Control>(&bytes).is_ok(), cluster_version == ClusterVersion::V2);
    }
    let newer = [&[0xff; 10][..], &[200]].concat();
    let error = Control::default().restore(&newer.into()).unwrap_err();
    assert!(error.to_string().contains("cluster version 200"), "{error}");
}

#[test]
fn message_queues_are_declared_from_version_4_on_and_survive_a_snapshot() {
    use mqtt_replication::StateMachine as _;
    let declaration = Box::new(Declaration { filters: vec!["a/#".into()], ..Declaration::named("q") });
    let (mut control, declare) = (founded(), ControlCommand::DeclareQueue { declaration, history: 7 });
    assert_eq!(control.apply(&declare), ControlAnswer::Refused);
    control.apply(&ControlCommand::SetVersion { version: ClusterVersion::V4, checked: 1 });
    assert_eq!([control.apply(&declare), control.apply(&declare)], [ControlAnswer::Done(3); 2]);
    let mut restored = Control::default();
    restored.restore(&control.snapshot().to_bytes()).unwrap();
    let queue = restored.catalog.queues["q"].clone();
    assert_eq!((queue.history, &restored), (7, &control));
    restored.apply(&ControlCommand::DeleteQueue(queue.id));
    assert!(restored.catalog.queues.is_empty());
}

#[test]
fn bans_are_made_from_version_4_on_and_survive_a_snapshot() {
    use mqtt_replication::StateMachine as _;
    use mqtt_shard::ban::{Ban, BanKind};
    let (kind, value) = (BanKind::Address, "192.0.2.0/24".into());
    let ban = Ban { kind, value, reason: "floods".into(), created_at_ms: 1, expires_at_ms: Some(9) };
    let add = ControlCommand::ChangeBans { change: BanChange::Add(vec![ban.clone()]), now_ms: 1 };
    let mut control = founded();
    assert_eq!(control.apply(&add), ControlAnswer::Refused);
    control.apply(&ControlCommand::SetVersion { version: ClusterVersion::V4, checked: 1 });
    assert_eq!(control.apply(&add), ControlAnswer::Done(3));
    let mut restored = Control::default();
    restored.restore(&control.snapshot().to_bytes()).unwrap();
    assert_eq!(restored, control);
    let lift = |now_ms| ControlCommand::ChangeBans { change: BanChange::Remove(kind, ban.value.clone()), now_ms };
    assert_eq!([restored.apply(&lift(9)), restored.apply(&lift(8))], [ControlAnswer::Unknown, ControlAnswer::Done(4)]);
}

fn suspension(control: &mut Control, step: SuspensionStep) -> ControlAnswer {
    control.apply(&ControlCommand::Suspension(joiner(1, 1, "a").origin, step))
}

fn revoke(slots: std::ops::Range<u32>) -> SuspensionStep {
    let connections = slots.map(|slot| (ConnectionId { slot, ..ConnectionId::default() }, Evicted::TakenOver));
    SuspensionStep::Revoke(connections.collect())
}

#[test]
fn k4_a_suspension_ends_only_when_its_member_knows_all_that_was_revoked() {
    let mut control = Control { cluster_version: ClusterVersion::V5, ..founded() };
    for (step, answer) in [
        (revoke(0..1), ControlAnswer::Outdated),
        (SuspensionStep::Begin(1), ControlAnswer::Done(2)),
        (revoke(0..1), ControlAnswer::Done(3)),
        (revoke(0..1), ControlAnswer::Done(3)),
        (SuspensionStep::End(2), ControlAnswer::Outdated),
        (SuspensionStep::End(3), ControlAnswer::Done(4)),
        (SuspensionStep::Begin(1), ControlAnswer::Outdated),
    ] {
        assert_eq!(suspension(&mut control, step.clone()), answer, "{step:?}");
        let (snapshot, mut copy) = (mqtt_replication::StateMachine::snapshot(&control), Control::default());
        mqtt_replication::StateMachine::restore(&mut copy, &snapshot.to_bytes().to_vec().into()).unwrap();
        assert_eq!(copy, control);
    }
}

#[test]
fn a_suspended_member_that_loses_too_many_client_ids_is_evicted() {
    let (mut control, most) =
        (Control { cluster_version: ClusterVersion::V5, ..founded() }, REVOKED_CONNECTIONS_MAX as u32);
    suspension(&mut control, SuspensionStep::Begin(1));
    suspension(&mut control, revoke(0..most));
    assert_eq!(control.suspended().count(), 1);
    suspension(&mut control, revoke(most..most + 1));
    assert!(control.suspensions.is_empty() && !control.is_reachable(NodeId(1)));
}

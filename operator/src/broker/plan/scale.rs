//! Decides the number of pods, and which member has to leave first.
//!
//! Scale-out: more pods, which join by themselves. Scale-in: one pod at a time, highest ordinal first. Its member
//! leaves the cluster, which moves its shards, and only then is the StatefulSet reduced. Zero is no scale-in: all pods
//! end, nobody leaves, and the next scale-out starts all members again. Deliberately absent: force. If a member cannot leave, the
//! scale-in stops, and the status says why.

use mqtt_admin_api::cluster::{Cluster, MemberState};

use crate::{broker::names::Names, resources::REPLICAS_MAX};

/// The input for the decision.
#[derive(Clone, Debug)]
pub(crate) struct ScaleView<'a> {
    /// The names of the resource's objects.
    pub names: &'a Names,
    /// The wanted number of replicas.
    pub desired: i32,
    /// The replicas of the StatefulSet; `None` if it does not exist.
    pub present: Option<i32>,
    /// The ordinal of the leaving member, until its pod is gone or its leave is cancelled.
    pub leaving: Option<i32>,
    /// The volume claims that exist.
    pub claims: &'a [ClaimView],
    /// How many brokers had their state in a database when it was looked at last.
    pub in_database: i32,
    /// Ordinals whose pods are still there from a StatefulSet that was deleted.
    pub taken: &'a [i32],
    /// The cluster, or why no broker could be asked.
    pub cluster: Result<&'a Cluster, &'a str>,
    /// Whether who is no member now may lose its pod and its volume: brokers that reach a majority have said so.
    pub certain: bool,
}

/// A volume claim, as far as scaling goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClaimView {
    pub ordinal: i32,
    /// Whether it is being deleted; it goes when its pod has ended.
    pub going: bool,
    /// Whether it was made for this cluster. Others are a person's to delete.
    pub ours: bool,
    /// Whether the broker that runs on it has left the cluster for good.
    pub left: bool,
}

/// The next step of scaling.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ScaleStep {
    /// The number of pods and members is right.
    Settled,
    /// End all pods, and keep their members and volumes.
    Stop,
    /// Add pods.
    Out {
        /// The new number of replicas of the StatefulSet.
        replicas: i32,
    },
    /// Remove a pod whose member has left.
    Shrink {
        /// The new number of replicas of the StatefulSet.
        replicas: i32,
    },
    /// Make this member leave the cluster.
    Leave { member: String },
    /// Cancel the leave of a member that is wanted again.
    CancelLeave { member: String },
    /// Delete the volume claim of a member that has left: a new broker must not start with its data.
    DropClaim { ordinal: i32 },
    /// Wait.
    Wait {
        /// What to wait for, for people.
        message: String,
    },
}

/// Decides the next step. Repeated until [`ScaleStep::Settled`], it leads to the wanted number of replicas.
pub(crate) fn decide(view: &ScaleView<'_>) -> ScaleStep {
    let names = view.names;
    let wait = |message: String| ScaleStep::Wait { message };
    if view.desired == 0 {
        return ScaleStep::Stop;
    }
    let Some(present) = view.present else {
        return ScaleStep::Out { replicas: free_ordinals(view, 0, to_resume(view)) };
    };
    let members = || view.cluster.into_iter().flat_map(|cluster| &cluster.members);
    let is_member = |ordinal: i32| members().any(|member| names.ordinal(&member.name) == Some(ordinal));

    let wanted_but_leaving = members().find(|member| {
        member.state == MemberState::Leaving
            && names.ordinal(&member.name).is_some_and(|ordinal| ordinal < view.desired)
    });
    if let Some(member) = wanted_but_leaving {
        return ScaleStep::CancelLeave { member: member.name.clone() };
    }

    // A broker that has left cannot return: its pod is removed, and a new one is created.
    if view.leaving == Some(present - 1) {
        let name = names.pod(present - 1);
        match view.cluster {
            Ok(_) if view.certain && !is_member(present - 1) => return ScaleStep::Shrink { replicas: present - 1 },
            Err(reason) if view.desired >= present => {
                return wait(format!("waiting to hear whether {name} has left, but {reason}"));
            }
            _ => {}
        }
    }

    // The claims of members that left go before their ordinals are used again, also while their pods still end.
    // A resource that was made again may have started the broker of one: it gets a new volume, too.
    let left = |claim: &&ClaimView| {
        (claim.ordinal >= present || claim.left) && claim.ours && !claim.going && !is_member(claim.ordinal)
    };
    let claim_of_one_that_left = view.claims.iter().filter(left).map(|claim| claim.ordinal).max();
    if let (Some(ordinal), true) = (claim_of_one_that_left, view.certain) {
        return ScaleStep::DropClaim { ordinal };
    }

    let highest_member = members().filter_map(|member| names.ordinal(&member.name)).max().unwrap_or(-1);
    // Shards whose replicas are on members without a pod get no leader before these run again.
    let leaderless = view.cluster.is_ok_and(|cluster| cluster.shards.without_leader > 0);
    let needed = match (present, leaderless) {
        (0, _) => to_resume(view),
        (_, true) => view.desired.max(highest_member + 1).min(REPLICAS_MAX),
        (_, false) => view.desired,
    };
    if needed > present {
        let replicas = free_ordinals(view, present, needed);
        if replicas > present {
            return ScaleStep::Out { replicas };
        }
        if let Some(ordinal) = view.taken.iter().find(|ordinal| (present..needed).contains(*ordinal)) {
            let pod = names.pod(*ordinal);
            return wait(format!("waiting for {pod} of the MqttBroker or StatefulSet that was deleted to end"));
        }
        let claim = names.claim(present);
        return wait(format!("waiting for {claim} to be deleted, a new broker gets a new volume"));
    }

    let highest = highest_member.max(present - 1);
    if highest < view.desired {
        return ScaleStep::Settled;
    }
    let name = names.pod(highest);
    let cluster = match view.cluster {
        Ok(cluster) => cluster,
        Err(reason) => return wait(format!("{name} must leave the cluster before its pod goes, but {reason}")),
    };
    match cluster.members.iter().find(|member| member.name == name) {
        // The member has never joined a cluster, so it has no data.
        None if view.certain => ScaleStep::Shrink { replicas: highest },
        None => wait(format!("waiting for a majority of the brokers to say whether {name} is a member")),
        Some(member) if member.state == MemberState::Leaving => wait(match member.replicas {
            0 => format!("waiting for {name} to be out of the cluster"),
            1 => format!("waiting for {name} to hand over its last shard replica"),
            replicas => format!("waiting for {name} to hand over {replicas} shard replicas"),
        }),
        Some(_) if cluster.shards.without_leader > 0 => wait(format!(
            "waiting for {} of {} shards to have a leader before {name} leaves",
            cluster.shards.without_leader, cluster.shards.total
        )),
        Some(member) => ScaleStep::Leave { member: member.name.clone() },
    }
}

/// How many pods to begin with. What was kept on volumes or in a database is that of members of the cluster that resumes: all of them
/// start, and then those too many leave.
fn to_resume(view: &ScaleView<'_>) -> i32 {
    let kept = view.claims.iter().filter(|claim| !claim.going).map(|claim| claim.ordinal + 1).max();
    view.desired.max(kept.unwrap_or(0)).max(view.in_database).min(REPLICAS_MAX)
}

/// Up to how many pods there may be, from `present` to `wanted`, before one would get a claim that is being deleted. None while pods
/// that must go first still end: Kubernetes would try again and again to make some of the same names, and wait longer after each try; and
/// a few of the members that resume could do nothing.
fn free_ordinals(view: &ScaleView<'_>, present: i32, wanted: i32) -> i32 {
    if view.taken.iter().any(|ordinal| (present..wanted).contains(ordinal)) {
        return present;
    }
    let going = view.claims.iter().filter(|claim| claim.going && claim.ordinal >= present);
    going.map(|claim| claim.ordinal).min().unwrap_or(wanted).min(wanted)
}

/// The leaving member to remember after this decision.
pub(crate) fn leaving(view: &ScaleView<'_>, step: &ScaleStep) -> Option<i32> {
    let names = view.names;
    if let ScaleStep::Leave { member } = step {
        return names.ordinal(member);
    }
    let Ok(cluster) = view.cluster else {
        return view.leaving;
    };
    let seen = cluster.members.iter().filter(|member| member.state == MemberState::Leaving);
    if let Some(ordinal) = seen.filter_map(|member| names.ordinal(&member.name)).max() {
        return Some(ordinal);
    }
    view.leaving.filter(|ordinal| {
        let has_pod = view.present.is_some_and(|present| *ordinal < present);
        let was_kept = cluster.members.iter().any(|member| names.ordinal(&member.name) == Some(*ordinal));
        has_pod && !was_kept
    })
}

#[cfg(test)]
mod tests {
    use mqtt_admin_api::cluster::{Member, ShardCounts};

    use super::*;

    fn names() -> Names {
        Names { broker: "mqtt".to_owned(), namespace: "ns".to_owned() }
    }

    fn cluster(members: &[(i32, MemberState, u32)]) -> Cluster {
        Cluster {
            initialised: true,
            members: members
                .iter()
                .map(|(ordinal, state, replicas)| Member {
                    name: format!("mqtt-{ordinal}"),
                    state: *state,
                    replicas: *replicas,
                    ..Member::default()
                })
                .collect(),
            shards: ShardCounts { total: 16, ..ShardCounts::default() },
            ..Cluster::default()
        }
    }

    fn claim(ordinal: i32) -> ClaimView {
        ClaimView { ordinal, going: false, ours: true, left: false }
    }

    /// A resource without a StatefulSet, over nothing.
    fn view<'a>(names: &'a Names, cluster: Result<&'a Cluster, &'a str>) -> ScaleView<'a> {
        ScaleView {
            names,
            desired: 3,
            present: None,
            leaving: None,
            claims: &[],
            cluster,
            certain: false,
            in_database: 0,
            taken: &[],
        }
    }

    #[test]
    fn a_resource_made_again_waits_for_the_pods_of_the_one_before() {
        let names = names();
        let step = |present, taken: &[i32], in_database| {
            decide(&ScaleView { present, taken, in_database, ..view(&names, Err("no broker is running")) })
        };
        assert_eq!(step(None, &[0, 1, 2], 0), ScaleStep::Out { replicas: 0 });
        let ScaleStep::Wait { message } = step(Some(0), &[0, 2], 0) else { panic!("it does not wait") };
        assert!(message.starts_with("waiting for mqtt-0 "), "{message}");
        let ScaleStep::Wait { message } = step(Some(0), &[2], 0) else { panic!("two of three members start") };
        assert!(message.starts_with("waiting for mqtt-2 "), "{message}");
        assert_eq!(step(Some(0), &[], 5), ScaleStep::Out { replicas: 5 }, "the state of five is in the database");
    }

    fn active(count: i32) -> Vec<(i32, MemberState, u32)> {
        (0..count).map(|ordinal| (ordinal, MemberState::Active, 16)).collect()
    }

    #[test]
    fn each_situation_has_its_step() {
        use MemberState::{Active, Leaving, Unreachable};
        let mut with_leaving_4 = active(5);
        with_leaving_4[4] = (4, Leaving, 7);
        let mut with_empty_4 = active(5);
        with_empty_4[4] = (4, Leaving, 0);
        let mut with_dead_4 = active(5);
        with_dead_4[4] = (4, Unreachable, 7);
        let mut with_leaving_1 = active(3);
        with_leaving_1[1] = (1, Leaving, 7);

        let leave = |ordinal: i32| ScaleStep::Leave { member: format!("mqtt-{ordinal}") };
        let wait = |message: &str| ScaleStep::Wait { message: message.to_owned() };
        // (description, desired, present, idle claims, members or error, step)
        type Row<'a> = (&'a str, i32, Option<i32>, &'a [i32], Result<Vec<(i32, MemberState, u32)>, &'a str>, ScaleStep);
        let rows: Vec<Row<'_>> = vec![
            ("nothing there yet", 3, None, &[], Err("no broker is running"), ScaleStep::Out { replicas: 3 }),
            (
                "made again over the volumes of five: all of them start",
                3,
                None,
                &[0, 1, 2, 3, 4],
                Err("no broker is running"),
                ScaleStep::Out { replicas: 5 },
            ),
            ("stop: nobody leaves", 0, Some(3), &[0, 1, 2], Ok(active(3)), ScaleStep::Stop),
            (
                "resume: all start, though one is wanted",
                1,
                Some(0),
                &[0, 1, 2],
                Err("-"),
                ScaleStep::Out { replicas: 3 },
            ),
            ("at rest", 3, Some(3), &[], Ok(active(3)), ScaleStep::Settled),
            ("at rest while brokers are silent", 3, Some(3), &[], Err("silent"), ScaleStep::Settled),
            ("out", 5, Some(3), &[], Ok(active(3)), ScaleStep::Out { replicas: 5 }),
            ("out while brokers are silent", 5, Some(3), &[], Err("silent"), ScaleStep::Out { replicas: 5 }),
            (
                "out over the claim of one that left",
                5,
                Some(3),
                &[4, 3],
                Ok(active(3)),
                ScaleStep::DropClaim { ordinal: 4 },
            ),
            (
                "a claim whose member is still there is kept",
                5,
                Some(3),
                &[3],
                Ok(active(4)),
                ScaleStep::Out { replicas: 5 },
            ),
            ("claims are kept while brokers are silent", 3, Some(3), &[3], Err("silent"), ScaleStep::Settled),
            ("in: the highest leaves first", 3, Some(5), &[], Ok(active(5)), leave(4)),
            (
                "in: it hands over",
                3,
                Some(5),
                &[],
                Ok(with_leaving_4.clone()),
                wait("waiting for mqtt-4 to hand over 7 shard replicas"),
            ),
            (
                "in: it has handed over",
                3,
                Some(5),
                &[],
                Ok(with_empty_4),
                wait("waiting for mqtt-4 to be out of the cluster"),
            ),
            ("in: it is gone", 3, Some(5), &[], Ok(active(4)), ScaleStep::Shrink { replicas: 4 }),
            ("in: then the next", 3, Some(4), &[], Ok(active(4)), leave(3)),
            (
                "in: the claim of the one that left",
                3,
                Some(4),
                &[4],
                Ok(active(4)),
                ScaleStep::DropClaim { ordinal: 4 },
            ),
            ("in: the last shrink", 3, Some(4), &[], Ok(active(3)), ScaleStep::Shrink { replicas: 3 }),
            ("in: a dead one leaves too", 3, Some(5), &[], Ok(with_dead_4), leave(4)),
            (
                "in: several that never joined go one at a time",
                1,
                Some(3),
                &[],
                Ok(vec![(0, Active, 16)]),
                ScaleStep::Shrink { replicas: 2 },
            ),
            (
                "in: brokers are silent",
                3,
                Some(5),
                &[],
                Err("they are silent"),
                wait("mqtt-4 must leave the cluster before its pod goes, but they are silent"),
            ),
            (
                "in, then out again",
                5,
                Some(5),
                &[],
                Ok(with_leaving_4),
                ScaleStep::CancelLeave { member: "mqtt-4".to_owned() },
            ),
            (
                "a leave that nobody here asked for",
                3,
                Some(3),
                &[],
                Ok(with_leaving_1),
                ScaleStep::CancelLeave { member: "mqtt-1".to_owned() },
            ),
            ("a member without a pod", 3, Some(3), &[], Ok(active(4)), leave(3)),
        ];
        let names = names();
        for (what, desired, present, idle_claims, members, step) in rows {
            let members = members.map(|members| cluster(&members));
            let claims: Vec<ClaimView> = idle_claims.iter().copied().map(claim).collect();
            let view = ScaleView {
                names: &names,
                desired,
                present,
                leaving: None,
                claims: &claims,
                cluster: members.as_ref().map_err(|reason| *reason),
                certain: members.is_ok(),
                in_database: 0,
                taken: &[],
            };
            assert_eq!(decide(&view), step, "{what}");
        }
    }

    #[test]
    fn nobody_leaves_while_a_shard_has_no_leader() {
        let names = names();
        let mut cluster = cluster(&active(4));
        cluster.shards.without_leader = 2;
        let mut view = ScaleView {
            names: &names,
            desired: 3,
            present: Some(4),
            leaving: None,
            claims: &[],
            cluster: Ok(&cluster),
            certain: true,
            in_database: 0,
            taken: &[],
        };
        assert_eq!(
            decide(&view),
            ScaleStep::Wait { message: "waiting for 2 of 16 shards to have a leader before mqtt-3 leaves".to_owned() }
        );
        // Somebody has taken its pod away, and its replicas may be what the shards lack.
        view.present = Some(3);
        assert_eq!(decide(&view), ScaleStep::Out { replicas: 4 });
    }

    #[test]
    fn no_ordinal_is_used_again_before_its_old_claim_is_gone() {
        let names = names();
        let three = cluster(&active(3));
        let step = |present, claims: &[ClaimView]| {
            let cluster = Ok(&three);
            decide(&ScaleView { desired: 5, present, claims, certain: true, ..view(&names, cluster) })
        };
        let going = |ordinal| ClaimView { going: true, ..claim(ordinal) };
        let kept: Vec<ClaimView> = (0..3).map(claim).collect();
        let with = |more: ClaimView| [&kept[..], &[more]].concat();
        assert_eq!(step(Some(3), &with(claim(3))), ScaleStep::DropClaim { ordinal: 3 });
        assert!(matches!(step(Some(3), &with(going(3))), ScaleStep::Wait { .. }));
        assert_eq!(step(Some(3), &with(going(4))), ScaleStep::Out { replicas: 4 });
        assert_eq!(step(Some(3), &kept), ScaleStep::Out { replicas: 5 });
        let left = ClaimView { left: true, ..claim(3) };
        assert_eq!(step(Some(5), &with(left)), ScaleStep::DropClaim { ordinal: 3 }, "its broker serves nobody");
        // Of a resource that was deleted with its volumes, and made again at once.
        assert_eq!(step(None, &[going(0), going(1)]), ScaleStep::Out { replicas: 0 });
    }

    #[test]
    fn nothing_is_taken_from_whom_nobody_certain_knows() {
        let names = names();
        let one = cluster(&active(1));
        let foreign = [claim(0), ClaimView { ours: false, ..claim(1) }, ClaimView { ours: false, ..claim(2) }];
        let ours = [0, 1, 2].map(claim);
        let step = |present, claims: &[ClaimView], certain| {
            let cluster = Ok(&one);
            decide(&ScaleView { desired: 1, present, claims, certain, ..view(&names, cluster) })
        };
        assert_eq!(step(Some(1), &foreign, true), ScaleStep::Settled, "the claims of another cluster stay");
        assert_eq!(step(Some(1), &ours, false), ScaleStep::Settled);
        assert_eq!(step(Some(1), &ours, true), ScaleStep::DropClaim { ordinal: 2 });
        assert!(matches!(step(Some(3), &ours, false), ScaleStep::Wait { .. }), "mqtt-2 may be a member");
        assert_eq!(step(Some(3), &ours, true), ScaleStep::Shrink { replicas: 2 });
    }

    #[test]
    fn a_broker_that_has_left_is_not_taken_back() {
        let names = names();
        let four = cluster(&active(4));
        let five = cluster(&active(5));
        let step = |desired, cluster| {
            let view = ScaleView {
                names: &names,
                desired,
                present: Some(5),
                leaving: Some(4),
                claims: &[],
                cluster,
                certain: cluster.is_ok(),
                in_database: 0,
                taken: &[],
            };
            let step = decide(&view);
            (leaving(&view, &step), step)
        };
        // The member has left, and five are wanted again: its pod is removed first.
        assert_eq!(step(5, Ok(&four)), (Some(4), ScaleStep::Shrink { replicas: 4 }));
        assert_eq!(step(7, Ok(&four)), (Some(4), ScaleStep::Shrink { replicas: 4 }));
        // The leave was cancelled.
        assert_eq!(step(5, Ok(&five)), (None, ScaleStep::Settled));
        // The state of the cluster is unknown.
        let (remembered, waiting) = step(5, Err("they are silent"));
        assert!(matches!(waiting, ScaleStep::Wait { .. }) && remembered == Some(4), "{waiting:?}");
        // The pod is gone.
        let view = ScaleView {
            names: &names,
            desired: 4,
            present: Some(4),
            leaving: Some(4),
            claims: &[],
            cluster: Ok(&four),
            certain: true,
            in_database: 0,
            taken: &[],
        };
        assert_eq!(leaving(&view, &decide(&view)), None);
    }

    /// Follows the steps against a model of the brokers and of Kubernetes, from any size to any other.
    #[test]
    fn every_way_ends_where_it_was_asked_to() {
        for from in 1..=5 {
            for to in 1..=5 {
                let names = names();
                let mut cluster = cluster(&active(from));
                let mut present = from;
                let mut claims: Vec<i32> = (0..from).collect();
                let mut steps = 0;
                loop {
                    let seen: Vec<ClaimView> = claims.iter().copied().map(claim).collect();
                    let view = ScaleView {
                        names: &names,
                        desired: to,
                        present: Some(present),
                        leaving: None,
                        claims: &seen,
                        cluster: Ok(&cluster),
                        certain: true,
                        in_database: 0,
                        taken: &[],
                    };
                    match decide(&view) {
                        ScaleStep::Settled => break,
                        ScaleStep::Out { replicas } => {
                            claims = (0..replicas).collect();
                            present = replicas;
                            cluster = self::cluster(&active(replicas));
                        }
                        ScaleStep::Shrink { replicas } => {
                            assert_eq!(replicas, present - 1, "one at a time");
                            assert!(cluster.members.len() <= replicas as usize, "a pod goes only after its member");
                            present = replicas;
                        }
                        ScaleStep::Leave { member } => {
                            let leaving = cluster.members.iter_mut().find(|one| one.name == member).unwrap();
                            leaving.state = MemberState::Leaving;
                            leaving.replicas = 0;
                        }
                        ScaleStep::Wait { .. } => cluster.members.retain(|member| member.state != MemberState::Leaving),
                        ScaleStep::DropClaim { ordinal } => claims.retain(|claim| *claim != ordinal),
                        ScaleStep::Stop => panic!("nobody asked for a stop"),
                        ScaleStep::CancelLeave { member } => {
                            panic!("{member} was never wanted back")
                        }
                    }
                    steps += 1;
                    assert!(steps < 50, "{from} to {to} does not end");
                }
                assert_eq!((present, cluster.members.len(), claims.len()), (to, to as usize, to as usize));
            }
        }
    }
}

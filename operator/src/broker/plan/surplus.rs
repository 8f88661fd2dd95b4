//! Finds the surplus pods: those of a scale-out that do not start, as when `replicas` exceeds the nodes. They are no members and have no
//! data, so their absence says nothing of the cluster's health.

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;

use crate::broker::{
    names::{CLUSTER_ID_ANNOTATION, Names},
    observe::Observed,
    pod_life::Life,
};

/// Within this time, a pod that has not started is taken for one that is about to.
const START_PATIENCE: SignedDuration = SignedDuration::from_secs(15);

/// Their ordinals, among the first `replicas`.
pub(crate) fn ordinals(names: &Names, observed: &Observed, replicas: i32) -> Vec<i32> {
    let lasts = |since: Timestamp| observed.at.duration_since(since) >= START_PATIENCE;
    let is_stuck = |ordinal: i32| match observed.pods.iter().find(|(of, _)| *of == ordinal) {
        Some((_, pod)) => {
            Life::of(pod, observed.at) == Life::NeverStarted
                && pod.creation_timestamp().is_none_or(|made| lasts(made.0))
        }
        None => observed.since.missing.is_some_and(lasts),
    };
    let has_not_joined = |ordinal: i32| match observed.known_cluster() {
        Ok(cluster) => cluster.members.iter().all(|member| member.name != names.pod(ordinal)),
        Err(_) => {
            let claim = observed.claims.iter().find(|(of, _)| *of == ordinal);
            claim.is_some_and(|(_, claim)| !claim.annotations().contains_key(CLUSTER_ID_ANNOTATION))
        }
    };
    (0..replicas).filter(|ordinal| is_stuck(*ordinal) && has_not_joined(*ordinal)).collect()
}

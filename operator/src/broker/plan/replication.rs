//! How many copies of each shard there are to be. The brokers change that while they run; no pod is replaced for it.

use mqtt_admin_api::cluster::{Cluster, MemberState};

/// Copies where the resource names no number, from so many members on.
const AUTOMATIC: i32 = 3;

/// What the brokers are to be told, if they hold something else for wanted; `Some(None)`: automatic.
pub(crate) fn to_set(factor: Option<i32>, cluster: &Cluster) -> Option<Option<i32>> {
    let told = i32::try_from(cluster.replication_factor_wanted?).ok()?;
    let staying = cluster.members.iter().filter(|member| {
        // Those that have only just joined do not hold anything yet.
        !matches!(member.state, MemberState::Joining | MemberState::Leaving)
    });
    let there_are_enough =
        factor.is_none_or(|factor| usize::try_from(factor).is_ok_and(|factor| staying.count() >= factor));
    (told != factor.unwrap_or(AUTOMATIC) && there_are_enough).then_some(factor)
}

/// How far the copies are, in words; none when they are all there.
pub(crate) fn progress(cluster: &Cluster) -> Option<String> {
    let missing = cluster.shards.under_replicated;
    (missing > 0 && cluster.initialised).then(|| match cluster.replication_progress.as_str() {
        "" => format!("{missing} of {} shards lack copies", cluster.shards.total),
        words => words.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::healthy_cluster;

    #[test]
    fn the_brokers_are_told_what_they_do_not_know_and_can_do() {
        let cluster = |members, wanted| Cluster { replication_factor_wanted: Some(wanted), ..healthy_cluster(members) };
        // (factor of the resource, members, what the brokers want, what they are told)
        let rows = [
            (None, 3, 3, None),
            (Some(3), 3, 3, None),
            (Some(1), 3, 3, Some(Some(1))),
            (Some(5), 5, 3, Some(Some(5))),
            (Some(5), 4, 3, None),
            (None, 1, 1, Some(None)),
        ];
        for (factor, members, wanted, told) in rows {
            assert_eq!(to_set(factor, &cluster(members, wanted)), told, "{factor:?} of {members}, {wanted} wanted");
        }
        let older = Cluster { replication_factor_wanted: None, ..healthy_cluster(3) };
        assert_eq!(to_set(Some(1), &older), None, "an older version can't be told");
    }
}

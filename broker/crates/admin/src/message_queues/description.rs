//! A queue as the API shows it: its declaration, and the figures of its partitions as one. A figure is absent unless every partition
//! has contributed to it.

use mqtt_admin_api::message_queues::{GroupFigures, MessageQueue};
use mqtt_shard::message_queue::{DeclaredQueue, GroupStatus, PartitionStatus};

use super::access::Unanswered;
use super::declaration;
use super::position::Times;

/// A partition that has overflowed stays full until it has room for one part in so many more: it drops many messages at a time.
const FULL_PARTS: u64 = 8;

pub(super) fn describe(
    queue: &DeclaredQueue,
    answers: Result<Vec<PartitionStatus>, Unanswered>,
    times: Times,
) -> MessageQueue {
    let reason = match &answers {
        Ok(partitions) => partitions.iter().find_map(|partition| why_not_ready(queue, partition)),
        Err(Unanswered(why)) => Some(why.clone()),
    };
    let all = answers.as_deref().ok();
    let sum = |figure: fn(&PartitionStatus) -> u64| all.map(|all| all.iter().map(figure).sum());
    let least = |figure: fn(&PartitionStatus) -> Option<u64>| all?.iter().filter_map(figure).min();
    let groups = queue.declaration.groups.iter();
    let groups: Vec<_> = groups.map(|group| group_figures(&group.name, all, times)).collect();
    MessageQueue {
        name: queue.declaration.name.to_string(),
        declaration: declaration::shown(&queue.declaration),
        ready: reason.is_none(),
        reason,
        full: all.map(|all| all.iter().any(is_full)),
        backlog: sum(|partition| partition.backlog),
        messages: all.map(messages),
        bytes: sum(|partition| partition.bytes),
        oldest_age_seconds: least(|partition| partition.oldest_at_ms).map(|at_ms| times.age_seconds(at_ms)),
        members: all.and(groups.iter().map(|group| group.members).sum()),
        seconds_until_full: least(|partition| partition.seconds_until_full),
        refused: sum(|partition| partition.refused),
        dropped: sum(|partition| partition.dropped),
        expired: sum(|partition| partition.expired),
        quota: None,
        bottleneck: None,
        groups,
    }
}

fn group_figures(name: &str, partitions: Option<&[PartitionStatus]>, times: Times) -> GroupFigures {
    let parts = partitions.and_then(|partitions| parts(partitions, name));
    let sum = |figure: fn(&GroupStatus) -> u64| Some(parts.as_ref()?.iter().copied().map(figure).sum());
    let oldest_at_ms = parts.iter().flatten().filter_map(|part| part.oldest_at_ms).min();
    GroupFigures {
        name: name.to_string(),
        backlog: partitions.and_then(|partitions| group_backlog(partitions, name)),
        waiting: sum(|part| part.waiting),
        in_flight: sum(|part| part.in_flight),
        // Each member joins every partition.
        members: parts.iter().flatten().map(|part| part.members).max(),
        oldest_age_seconds: oldest_at_ms.map(|at_ms| times.age_seconds(at_ms)),
        acknowledged: sum(|part| part.acknowledged),
        failed: sum(|part| part.failed),
        dead_lettered: sum(|part| part.dead_lettered),
        discarded: sum(|part| part.discarded),
        ..GroupFigures::default()
    }
}

/// How many messages the partitions keep.
pub(super) fn messages(partitions: &[PartitionStatus]) -> u64 {
    partitions.iter().map(PartitionStatus::messages).sum()
}

/// What a group has waiting and in flight; `None` if a partition does not have the group.
pub(super) fn group_backlog(partitions: &[PartitionStatus], group: &str) -> Option<u64> {
    Some(parts(partitions, group)?.iter().map(|part| part.waiting + part.in_flight).sum())
}

fn parts<'p>(partitions: &'p [PartitionStatus], group: &str) -> Option<Vec<&'p GroupStatus>> {
    partitions.iter().map(|partition| partition.groups.iter().find(|part| *part.name == *group)).collect()
}

pub(crate) fn is_full(partition: &PartitionStatus) -> bool {
    let mean_bytes = partition.bytes / partition.end.saturating_sub(partition.first).max(1);
    let has_overflowed = partition.refused + partition.dropped > 0;
    partition.room_bytes < mean_bytes.max(1) || (has_overflowed && partition.room_bytes < partition.bytes / FULL_PARTS)
}

fn why_not_ready(queue: &DeclaredQueue, status: &PartitionStatus) -> Option<String> {
    if status.revision < queue.revision {
        return Some(Unanswered::absent(status.partition).0);
    }
    (!status.is_routed).then(|| format!("not every node has the routes of partition {} yet", status.partition.index))
}

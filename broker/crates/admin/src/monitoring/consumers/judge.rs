//! Turns looks at all groups and bridges into findings. Pure.

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;

use mqtt_admin_api::bridges::{Bridge, BridgeList, State};
use mqtt_admin_api::monitoring::Finding;
use mqtt_shard::message_queue::{DeclaredQueue, GroupDeclaration, QueueId};

use super::ConsumerVerdict;
use super::findings::{self, Consumer};
use super::progress::{Outcomes, PartitionLook, Progress, Rejections};
use crate::monitoring::limits::BRIDGE_DOWN_LOOKS;

/// The groups and bridges of the cluster at one moment.
#[derive(Default)]
pub(super) struct Look {
    pub steady_ms: u64,
    /// `None`: nothing is a stall.
    pub stall_ms: Option<u64>,
    /// The time until the next look.
    pub interval_ms: u64,
    pub groups: Vec<GroupLook>,
    /// `None` if their statuses could not be read.
    pub bridges: Option<BridgeList>,
    pub backlog: Option<u64>,
}

#[derive(Clone, Debug)]
pub(super) struct GroupLook {
    pub queue_id: QueueId,
    pub queue: Arc<str>,
    pub declaration: GroupDeclaration,
    /// By index.
    pub partitions: Vec<PartitionLook>,
    /// Every partition has answered.
    pub is_complete: bool,
}

/// What earlier looks have shown.
#[derive(Default)]
pub(super) struct Judge {
    last_ms: Option<u64>,
    groups: BTreeMap<(QueueId, Arc<str>), GroupHistory>,
    bridges: BridgeList,
    /// By name.
    bridge_histories: BTreeMap<String, BridgeHistory>,
}

#[derive(Default)]
struct GroupHistory {
    partitions: Vec<Progress>,
    rejections: Rejections,
    /// The last complete look's, which stay while a partition does not answer.
    findings: Vec<Finding>,
}

#[derive(Default)]
struct BridgeHistory {
    /// Looks in a row at which it was not running.
    down_looks: u32,
    /// Of an inbound bridge, which has no group.
    rejections: Rejections,
}

impl GroupLook {
    pub(super) fn of(queue: &DeclaredQueue, group: &GroupDeclaration) -> GroupLook {
        let (queue_id, queue, declaration) = (queue.id, queue.declaration.name.clone(), group.clone());
        GroupLook { queue_id, queue, declaration, partitions: Vec::new(), is_complete: false }
    }

    pub(super) fn members(&self) -> u64 {
        self.partitions.iter().map(|part| part.figures.members).max().unwrap_or(0)
    }

    fn key(&self) -> (QueueId, Arc<str>) {
        (self.queue_id, self.declaration.name.clone())
    }

    fn is_read_by(&self, Bridge { status, .. }: &Bridge) -> bool {
        *status.queue == *self.queue && *status.group == *self.declaration.name
    }
}

impl Judge {
    /// Whether the next partition of a group needs its `oldest_offset`.
    pub(super) fn needs_offset(&self, group: &GroupLook, next: &PartitionLook) -> bool {
        let progress = self.groups.get(&group.key()).and_then(|known| known.partitions.get(group.partitions.len()));
        progress.is_some_and(|progress| progress.needs_offset(next))
    }

    pub(super) fn judge(&mut self, mut look: Look) -> ConsumerVerdict {
        let elapsed_ms = self.last_ms.replace(look.steady_ms).map(|last_ms| look.steady_ms - last_ms);
        if let Some(list) = look.bridges.take() {
            self.bridges = without_replaced(list, &look.groups);
        }
        let mut verdict = ConsumerVerdict { backlog: look.backlog, ..ConsumerVerdict::default() };
        let mut of_bridges = take(&mut self.bridge_histories);
        for bridge in &self.bridges.bridges {
            // Whoever is down at a node's first look may have been so for long.
            let down_looks = if elapsed_ms.is_none() { BRIDGE_DOWN_LOOKS } else { 0 };
            let first = || BridgeHistory { down_looks, rejections: Rejections::since(elapsed_ms) };
            let mut history = of_bridges.remove(&bridge.name).unwrap_or_else(first);
            let group = look.groups.iter().find(|group| group.is_read_by(bridge));
            verdict.findings.extend(history.judge(bridge, group, look.steady_ms));
            self.bridge_histories.insert(bridge.name.clone(), history);
        }
        let mut of_groups = take(&mut self.groups);
        for group in &look.groups {
            let first = || GroupHistory { rejections: Rejections::since(elapsed_ms), ..GroupHistory::default() };
            let mut history = of_groups.remove(&group.key()).unwrap_or_else(first);
            let bridge = self.bridges.bridges.iter().find(|bridge| group.is_read_by(bridge));
            if group.is_complete {
                history.judge(group, bridge, &look, elapsed_ms.unwrap_or(0));
            }
            // That its bridge is down says it all.
            if verdict.of_group(&group.queue, &group.declaration.name).is_none() {
                verdict.findings.extend(history.findings.iter().cloned());
            }
            let names = (group.queue.to_string(), group.declaration.name.to_string());
            verdict.bridges.extend(bridge.map(|bridge| (names, bridge.name.clone())));
            self.groups.insert(group.key(), history);
        }
        verdict.findings.extend(findings::omitted(&self.bridges.omitted));
        verdict
    }
}

/// Leaves out the stopped bridges whose group has another reader now, such as the same bridge under a new name.
fn without_replaced(mut list: BridgeList, groups: &[GroupLook]) -> BridgeList {
    let is_stopped = |bridge: &Bridge| bridge.status.state == State::Stopped;
    let has_reader = |group: &&GroupLook| {
        group.members() > 0 || list.bridges.iter().any(|bridge| group.is_read_by(bridge) && !is_stopped(bridge))
    };
    let served = Vec::from_iter(groups.iter().filter(has_reader));
    list.bridges.retain(|bridge| !is_stopped(bridge) || !served.iter().any(|group| group.is_read_by(bridge)));
    list
}

impl BridgeHistory {
    fn judge(&mut self, bridge: &Bridge, group: Option<&GroupLook>, now_ms: u64) -> Option<Finding> {
        let status = &bridge.status;
        self.down_looks = if status.state == State::Running { 0 } else { self.down_looks.saturating_add(1) };
        let counts = status.written.zip(status.rejected).filter(|_| status.is_inbound());
        let totals =
            counts.map(|(written, given_up)| Outcomes { finished: written.saturating_add(given_up), given_up });
        let rejected = totals.and_then(|totals| self.rejections.note(totals, now_ms));
        let consumer = Consumer { group, bridge: Some(bridge) };
        let is_down = self.down_looks >= BRIDGE_DOWN_LOOKS || status.state == State::Gap;
        is_down.then(|| consumer.down(bridge)).or_else(|| Some(consumer.rejecting(rejected?)))
    }
}

impl GroupHistory {
    fn judge(&mut self, group: &GroupLook, bridge: Option<&Bridge>, look: &Look, elapsed_ms: u64) {
        // A member may take as long for a message as its group allows.
        let has_in_flight = group.partitions.iter().any(|part| part.figures.in_flight > 0);
        let allowed_ms = if has_in_flight { u64::from(group.declaration.ack_timeout_seconds) * 1000 } else { 0 };
        let stall_ms = look.stall_ms.map_or(u64::MAX, |stall_ms| stall_ms.max(allowed_ms));
        if self.partitions.is_empty() {
            // A consumer that is there may be working through an old backlog, which the next looks will show.
            let is_served = group.members() > 0 || bridge.is_some();
            let idle_ms_max = if is_served { stall_ms.saturating_sub(4 * look.interval_ms) } else { u64::MAX };
            self.partitions = group.partitions.iter().map(|part| Progress::new(part, idle_ms_max)).collect();
        } else {
            let parts = self.partitions.iter_mut().zip(&group.partitions);
            if let Some(age_ms) = parts.filter_map(|(known, part)| known.note(part, elapsed_ms)).max() {
                self.partitions.iter_mut().for_each(|known| known.note_other(age_ms, stall_ms));
            }
        }
        let idle_ms = self.partitions.iter().map(|progress| progress.idle_ms).max().filter(|idle| *idle >= stall_ms);
        let totals = group.partitions.iter().map(PartitionLook::outcomes).fold(Outcomes::default(), Outcomes::and);
        let consumer = Consumer { group: Some(group), bridge };
        let rejecting = self.rejections.note(totals, look.steady_ms).map(|recent| consumer.rejecting(recent));
        let failures = self.partitions.iter().map(Progress::failures).sum();
        self.findings =
            idle_ms.map(|idle_ms| consumer.stalled(group, idle_ms, failures)).into_iter().chain(rejecting).collect();
    }
}

#[cfg(test)]
mod tests;

//! Decides where replicas belong: pure functions from the members and the current placement to the new one.
//!
//! Deliberately absent: how a group gets there, and whether the change is safe now. A group changes one step at a time,
//! and only while it has a majority (`reconfiguration`).

use std::collections::{BTreeMap, BTreeSet};

use mqtt_model::identity::{NodeId, ShardId};

use crate::control::placement::zones::{may_replace, neighbours, separate};
use crate::control::state::{Control, Member};

pub(super) mod zones;

/// Replicas of the control group.
pub(crate) const CONTROL_VOTERS_MAX: usize = 5;

/// Replicas of a shard when no factor is configured, from this many members on.
pub(crate) const AUTOMATIC_FACTOR: usize = 3;

/// The replication factor in force. It does not shrink while a member is being replaced.
pub(crate) fn factor(control: &Control) -> usize {
    factor_among(control, staying(control).count())
}

/// The replication factor for so many members. Four replicas survive no more than three. Two survive no stop, but the loss of a disk.
pub(crate) fn factor_among(control: &Control, members: usize) -> usize {
    match factor_wanted(control).min(members.max(1)) {
        2 => 2,
        most => largest_odd(most),
    }
}

/// The members that hold data and are not leaving.
pub(crate) fn staying(control: &Control) -> impl Iterator<Item = &Member> {
    control.members.values().filter(|member| member.holds_data() && !member.leaving)
}

/// The configured replication factor, even if there are too few members for it.
pub(crate) fn factor_wanted(control: &Control) -> usize {
    control.factor.map_or(AUTOMATIC_FACTOR, |factor| usize::from(factor.max(1)))
}

fn largest_odd(most: usize) -> usize {
    if most.is_multiple_of(2) { most.saturating_sub(1).max(1) } else { most }
}

/// The shards whose placement shall change, with their new voters (the first shall lead). Empty at rest: applied to the
/// control state, it asks for nothing more.
///
/// Each shard keeps the voters it has as far as it may; what must move goes to the member with the fewest replicas, and
/// leaders are spread by the order of voters. Where there are zones enough, no two voters of a shard share one.
///
/// A voter that is `lost` gives its place to a member that can be reached and has none, if there is one.
pub(crate) fn plan(control: &Control, lost: &BTreeSet<NodeId>) -> Vec<(ShardId, Vec<NodeId>)> {
    let mut load: BTreeMap<NodeId, usize> =
        control.members.values().filter(|member| !member.leaving).map(|member| (member.origin.node, 0)).collect();
    if load.is_empty() {
        return Vec::new();
    }
    let factor = factor(control);
    let mut shards = vec![Vec::new(); control.placement.len()];
    for (kept, voters) in shards.iter_mut().zip(&control.placement) {
        for voter in voters {
            if let Some(held) = load.get_mut(voter).filter(|_| !kept.contains(voter)) {
                kept.push(*voter);
                *held += 1;
            }
        }
    }
    for voters in &mut shards {
        resize(voters, factor, &mut load, control);
    }
    for voters in &mut shards {
        repair(voters, lost, &mut load, control);
    }
    separate(&mut shards, &mut load, control);
    level(&mut shards, &mut load, control);
    spread_leaders(&mut shards, &load);
    let changed = |(shard, voters): (usize, Vec<NodeId>)| {
        (voters != control.placement[shard]).then_some((ShardId(shard as u16), voters))
    };
    shards.into_iter().enumerate().filter_map(changed).collect()
}

/// Whether a member is full, reachable and not leaving, so that it may get replicas.
fn usable(control: &Control, node: NodeId) -> bool {
    control.members.get(&node).is_some_and(|member| member.active && !member.unreachable)
}

/// Adds the least loaded members, or removes the most loaded voters, until there are `factor`.
fn resize(voters: &mut Vec<NodeId>, factor: usize, load: &mut BTreeMap<NodeId, usize>, control: &Control) {
    while voters.len() > factor {
        // Remove unreachable voters first. Keep the leader if possible.
        let drop = (0..voters.len()).max_by_key(|&at| {
            let voter = voters[at];
            (!usable(control, voter), neighbours(control, voters, voter), load[&voter], at)
        });
        let Some(drop) = drop else { return };
        let dropped = voters.remove(drop);
        load.entry(dropped).and_modify(|held| *held -= 1);
    }
    while voters.len() < factor {
        let Some(add) = best_candidate(voters, load, control) else { return };
        voters.push(add);
        load.entry(add).and_modify(|held| *held += 1);
    }
}

/// Replaces lost voters with reachable members, as long as another voter remains to copy from.
fn repair(voters: &mut [NodeId], lost: &BTreeSet<NodeId>, load: &mut BTreeMap<NodeId, usize>, control: &Control) {
    if voters.iter().all(|voter| lost.contains(voter)) {
        return;
    }
    while let Some(at) = voters.iter().position(|voter| lost.contains(voter) && !usable(control, *voter)) {
        let Some(spare) = best_candidate(voters, load, control).filter(|node| usable(control, *node)) else { return };
        exchange(&mut voters[at], spare, load);
    }
}

/// The active member that is best suited as another voter: reachable, alone in its zone, and least loaded.
fn best_candidate(voters: &[NodeId], load: &BTreeMap<NodeId, usize>, control: &Control) -> Option<NodeId> {
    let is_active = |node: &NodeId| control.members.get(node).is_some_and(|member| member.active);
    let candidates = load.keys().copied().filter(|node| !voters.contains(node) && is_active(node));
    candidates.min_by_key(|node| (!usable(control, *node), neighbours(control, voters, *node), load[node], *node))
}

/// Gives the place of a voter to another member.
fn exchange(voter: &mut NodeId, to: NodeId, load: &mut BTreeMap<NodeId, usize>) {
    load.entry(std::mem::replace(voter, to)).and_modify(|held| *held -= 1);
    load.entry(to).and_modify(|held| *held += 1);
}

/// Shards that others still serve although every member that should have them is unreachable, and their new voters. This happens
/// when the factor shrinks just before its choice dies: without another choice the shard could never leave its old members.
///
/// `in_sync`: for each shard with a leader, the voters that have its data.
pub(crate) fn rescue(control: &Control, in_sync: &BTreeMap<ShardId, BTreeSet<NodeId>>) -> Vec<(ShardId, Vec<NodeId>)> {
    let stays =
        |node: NodeId| usable(control, node) && control.members.get(&node).is_some_and(|member| !member.leaving);
    let rescued = in_sync.iter().filter_map(|(shard, in_sync)| {
        let mut voters = control.voters(*shard).to_vec();
        if voters.is_empty() || voters.iter().any(|voter| stays(*voter)) {
            return None;
        }
        let heirs = control.members.keys().copied().filter(|node| stays(*node));
        voters[0] = heirs.min_by_key(|node| (!in_sync.contains(node), control.placed_on(*node).count()))?;
        Some((*shard, voters))
    });
    rescued.collect()
}

/// Moves single replicas from fuller to emptier reachable members, until they differ by at most one or only a shared zone would
/// make them more even.
fn level(shards: &mut [Vec<NodeId>], load: &mut BTreeMap<NodeId, usize>, control: &Control) {
    let members: Vec<NodeId> = load.keys().copied().filter(|node| usable(control, *node)).collect();
    loop {
        let held = || members.iter().map(|node| load[node]);
        if held().max() <= held().min().map(|least| least + 1) {
            return;
        }
        // The move that evens out most; rather of a follower's place than of the leader's; the first of equals.
        let mut best: Option<(usize, bool, usize, usize, NodeId)> = None;
        for (shard, voters) in shards.iter().enumerate() {
            for (at, from) in voters.iter().enumerate().filter(|(_, from)| members.contains(from)) {
                for to in members.iter().filter(|to| !voters.contains(to)) {
                    let gain = load[from].saturating_sub(load[to]);
                    let better = best.is_none_or(|(known, follower, ..)| (gain, at > 0) > (known, follower));
                    if gain > 1 && better && may_replace(control, voters, *from, *to) {
                        best = Some((gain, at > 0, shard, at, *to));
                    }
                }
            }
        }
        let Some((_, _, shard, at, to)) = best else { return };
        exchange(&mut shards[shard][at], to, load);
    }
}

/// Puts a voter first in each shard so that members lead about equally many.
fn spread_leaders(shards: &mut [Vec<NodeId>], load: &BTreeMap<NodeId, usize>) {
    let mut leads: BTreeMap<NodeId, usize> = load.keys().map(|node| (*node, 0)).collect();
    for leader in shards.iter().filter_map(|voters| voters.first()) {
        *leads.entry(*leader).or_default() += 1;
    }
    loop {
        // The one exchange that helps most; the first of equals, so that every node computes the same.
        let mut best: Option<(usize, usize, usize)> = None;
        for (shard, voters) in shards.iter().enumerate() {
            for (at, voter) in voters.iter().enumerate().skip(1) {
                let gain = leads[&voters[0]].saturating_sub(leads[voter]);
                if gain > best.map_or(1, |(gain, _, _)| gain) {
                    best = Some((gain, shard, at));
                }
            }
        }
        let Some((_, shard, at)) = best else { return };
        let voters = &mut shards[shard];
        voters.swap(0, at);
        *leads.entry(voters[0]).or_default() += 1;
        *leads.entry(voters[at]).or_default() -= 1;
    }
}

/// The voters that the control group shall have: the largest odd number of members, up to [`CONTROL_VOTERS_MAX`], in as many
/// zones as possible, rather those that it has. Two members that keep two copies both vote. Everybody else learns.
pub(crate) fn control_voters(control: &Control, now: &[NodeId]) -> Vec<NodeId> {
    let mut candidates: Vec<(bool, NodeId)> =
        staying(control).map(|member| (member.unreachable, member.origin.node)).collect();
    let size = largest_odd(candidates.len().clamp(1, CONTROL_VOTERS_MAX)).max(factor(control));
    let mut voters: Vec<NodeId> = Vec::with_capacity(size);
    while voters.len() < size {
        // An unreachable voter keeps its place unless a reachable member can take it.
        let rank = |(unreachable, node): &(bool, NodeId)| {
            (*unreachable, neighbours(control, &voters, *node), !now.contains(node), *node)
        };
        let Some(next) = (0..candidates.len()).min_by_key(|at| rank(&candidates[*at])) else { break };
        voters.push(candidates.swap_remove(next).1);
    }
    voters.sort();
    voters
}

#[cfg(test)]
mod tests;

//! What a person decides when a majority of the replicas is gone for good: to go on without them.
//!
//! Each recovery is counted, and stays in the control state for whoever asks later. The members that were given up have no place
//! any more: their volumes may have what this cluster has lost since, or the other way round, and nobody can put the two
//! together. Pure: who is gone, and which replica has the newest log, is found out elsewhere.

use mqtt_model::identity::{Incarnation, NodeId, ShardId};
use serde::{Deserialize, Serialize};

use crate::control::state::{Control, ControlAnswer};

/// Recoveries that are remembered.
const RECOVERIES_MAX: usize = 16;

/// As the last incarnation of a member that was given up: none of it comes back.
const GIVEN_UP: Incarnation = Incarnation(u64::MAX);

/// The cluster went on without some of its members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// Counts them, from 1.
    pub number: u32,
    /// By the wall clock of the node that was asked.
    pub at_ms: u64,
    /// The members that were given up: ids and names.
    pub given_up: Vec<(NodeId, String)>,
    /// Shards that went on from one replica, because they had no majority any more.
    pub shards: Vec<Survivor>,
}

/// The replica that a shard went on from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Survivor {
    /// The shard.
    pub shard: ShardId,
    /// The member that has the newest log of it, or begins it anew.
    pub node: NodeId,
    /// No replica was left: what the shard had is lost.
    pub empty: bool,
}

impl Recovery {
    /// The names of the members that were given up. One whose seat was taken before has none any more.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.given_up.iter().map(|(_, name)| name.as_str()).filter(|name| !name.is_empty())
    }

    /// What happened, in words.
    pub fn describe(&self) -> String {
        let names: Vec<&str> = self.names().collect();
        let lost = self.shards.iter().filter(|survivor| survivor.empty).count();
        let alone = self.shards.len() - lost;
        let mut words = match (self.given_up.is_empty(), names.is_empty()) {
            (true, _) => "began anew, without the data of an earlier cluster".to_string(),
            (false, true) => "went on without replicas whose volumes were lost".to_string(),
            (false, false) => format!("went on without {}", names.join(", ")),
        };
        if alone > 0 {
            words += &format!("; {alone} shards from one replica each, which may have missed the last messages");
        }
        if lost > 0 {
            words += &format!("; {lost} shards had no replica left and began empty");
        }
        words
    }
}

impl Control {
    /// How often the cluster was recovered.
    pub fn recovery_number(&self) -> u32 {
        self.recoveries.last().map_or(0, |recovery| recovery.number)
    }

    /// All members that were given up and are remembered.
    pub fn given_up(&self) -> Vec<NodeId> {
        self.left.iter().filter(|(_, last)| **last == GIVEN_UP).map(|(node, _)| *node).collect()
    }

    /// Whether `node` was given up: it has no place here any more.
    pub fn has_given_up(&self, node: NodeId) -> bool {
        self.left.get(&node) == Some(&GIVEN_UP)
    }

    /// The cluster goes on without these members. All others begin new incarnations, since shards may have forgotten what they did in the
    /// present ones.
    pub(super) fn recover(&mut self, number: u32, at_ms: u64, given_up: &[NodeId]) -> Result<bool, ControlAnswer> {
        if let Some(last) = self.recoveries.last().filter(|last| last.number == number)
            && last.given_up.iter().map(|(node, _)| node).eq(given_up)
        {
            // Its answer was lost.
            return Ok(false);
        }
        if number != self.recovery_number() + 1 {
            return Err(ControlAnswer::Outdated);
        }
        if self.members.keys().all(|member| given_up.contains(member)) {
            return Err(ControlAnswer::Refused);
        }
        let mut names = Vec::new();
        for node in given_up {
            let name = self.members.remove(node).map(|member| member.name).unwrap_or_default();
            names.push((*node, name));
            self.left.insert(*node, GIVEN_UP);
        }
        self.denied.retain(|origin| !given_up.contains(&origin.node));
        let survivors: Vec<NodeId> = self.members.keys().copied().collect();
        for (shard, voters) in self.placement.iter_mut().enumerate() {
            voters.retain(|voter| !given_up.contains(voter));
            if voters.is_empty() {
                voters.push(survivors[shard % survivors.len()]);
            }
        }
        for node in survivors {
            self.unreachable(self.members[&node].origin)?;
        }
        self.recoveries.push(Recovery { number, at_ms, given_up: names, shards: Vec::new() });
        if self.recoveries.len() > RECOVERIES_MAX {
            self.recoveries.remove(0);
        }
        Ok(true)
    }

    /// Shards without a majority go on from these replicas.
    pub(super) fn go_on_from(&mut self, number: u32, survivors: &[Survivor]) -> Result<bool, ControlAnswer> {
        let known = |survivor: &Survivor| {
            self.members.contains_key(&survivor.node) && usize::from(survivor.shard.0) < self.placement.len()
        };
        if !survivors.iter().all(known) {
            return Err(ControlAnswer::Refused);
        }
        let Some(recovery) = self.recoveries.last_mut().filter(|recovery| recovery.number == number) else {
            return Err(ControlAnswer::Outdated);
        };
        for survivor in survivors {
            if recovery.shards.iter().all(|known| known.shard != survivor.shard) {
                recovery.shards.push(*survivor);
                self.placement[usize::from(survivor.shard.0)] = vec![survivor.node];
            }
        }
        Ok(true)
    }
}

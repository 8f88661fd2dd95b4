//! The control group's state machine: members, placement of shards, settings, and ended incarnations.
//!
//! Commands in, answers out; every node holds a replica of the state and acts on it (`node`). Deliberately absent: who
//! is reachable (the control leader finds out), and where a shard belongs (`placement` decides).

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::{Incarnation, NodeId, NodeIncarnation, ShardId};
use mqtt_shard::ban::{BanChange, BanError, Bans};
use mqtt_shard::message_queue::{Catalog, CatalogError, Declaration, QueueId};
use mqtt_shard::{QueuePolicy, policy_record};
use serde::{Deserialize, Serialize};

use crate::control::capabilities::Capabilities;
use crate::control::queue_file::{QueueEdit, WrittenKeys};
use crate::control::recovery::{Recovery, Survivor};
use crate::control::restore::{Restore, RestoreStep};
use crate::control::route_locks::RouteLockStep;
use crate::control::suspension::{Suspension, SuspensionStep};

mod machine;

pub use machine::{Answered, Proposal};

/// Members, not counting those that left. More are refused.
pub const MEMBERS_MAX: usize = 64;

/// Ended incarnations that are remembered, for shards whose leader learns of them late.
pub const ENDED_RUNS_MAX: usize = 256;

/// The low bits of an [`Incarnation`], which count the incarnations within one process: a process that was declared
/// unreachable starts a new incarnation without a restart.
pub const RUN_BITS: u32 = 20;

/// The state that all nodes agree on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Control {
    /// Random id of the cluster; 0 before the bootstrap.
    pub cluster: u64,
    /// Number of shards, fixed at the bootstrap.
    pub shards: u16,
    /// The configured replication factor; `None`: automatic.
    pub factor: Option<u8>,
    /// Limits of the queues of persistent sessions, and what happens at the limit.
    #[serde(with = "policy_record")]
    pub queues: QueuePolicy,
    /// Incremented by every change.
    pub version: u64,
    /// All nodes that have joined and not left.
    pub members: BTreeMap<NodeId, Member>,
    /// The voters that each shard should have; the first should lead.
    pub placement: Vec<Vec<NodeId>>,
    /// Incarnations that have ended, with all their connections.
    pub ended: VecDeque<NodeIncarnation>,
    /// Nodes that left, each with its last incarnation, which cannot join again.
    pub left: BTreeMap<NodeId, Incarnation>,
    /// How far the wall clocks of most members are ahead of the cluster's time, in milliseconds. Needed to continue the
    /// cluster's time from wall clocks after all nodes were down.
    pub wall_offset_ms: i64,
    /// The times that a person had the cluster go on without members, the latest last.
    pub recoveries: Vec<Recovery>,
    /// The formats and rules that the cluster uses. A snapshot has it in its header.
    #[serde(skip)]
    pub cluster_version: ClusterVersion,
    /// The declared message queues. A snapshot has them at its end, from cluster version 4 on.
    #[serde(skip)]
    pub catalog: Catalog,
    /// The restore that the cluster was bootstrapped for. A snapshot has it after the catalog.
    #[serde(skip)]
    pub restore: Option<Restore>,
    /// Who may not connect. A snapshot has them after the restore, if there are any.
    #[serde(skip)]
    pub bans: Bans,
    /// The suspended members. A snapshot has them after the bans, if there are any.
    #[serde(skip)]
    pub suspensions: BTreeMap<NodeIncarnation, Suspension>,
    /// The shards whose routes are locked, and since which version. A snapshot has them after the suspensions, if there are any.
    #[serde(skip)]
    pub route_locks: BTreeMap<ShardId, u64>,
    /// The keys of `queues` that each node has last applied, by its name. A snapshot has them after the locks, if there are any.
    #[serde(skip)]
    pub queue_files: BTreeMap<String, WrittenKeys>,
    /// The cluster is new, and serves nobody until its replicas exist. A snapshot has this after the files, while it is so.
    #[serde(skip)]
    pub is_forming: bool,
    /// The members that get no lease any more, and so will be evicted. A snapshot has them last, if there are any.
    #[serde(skip)]
    pub denied: BTreeSet<NodeIncarnation>,
}

/// A member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The node and its current incarnation.
    pub origin: NodeIncarnation,
    /// Its name, unique within the cluster.
    pub name: String,
    /// Address at which peers reach it.
    pub address: String,
    /// Version of its software.
    pub version: String,
    /// The zone that it runs in; empty if it does not know.
    pub zone: String,
    /// A random number of the process: the start count alone may repeat if the disk is an older copy.
    pub process: u64,
    /// The member has served once, in this or an earlier incarnation.
    pub active: bool,
    /// The member has not renewed its lease, and its incarnation has ended.
    pub unreachable: bool,
    /// The member is being emptied, and will be removed.
    pub leaving: bool,
    /// The member replaces one of the same name whose disk is lost: the number of replicas stays as it was.
    pub replaces: bool,
    /// The control version at which this incarnation joined: routes announced since then reach it.
    pub since: u64,
}

/// A member's state in one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberState {
    /// Joined, but has not served yet.
    Joining,
    /// Serving.
    Active,
    /// Its replicas are moving to other members.
    Leaving,
    /// Has not renewed its lease for too long.
    Unreachable,
}

impl MemberState {
    /// The state's name in the admin API.
    pub fn name(self) -> &'static str {
        match self {
            MemberState::Joining => "joining",
            MemberState::Active => "active",
            MemberState::Leaving => "leaving",
            MemberState::Unreachable => "unreachable",
        }
    }
}

impl Member {
    /// Whether the member has replicas or replaces one that had: only such members count for the replication factor.
    pub fn holds_data(&self) -> bool {
        self.active || self.replaces
    }

    /// The state of the member; a leaving member stays `Leaving` when it cannot be reached.
    pub fn state(&self) -> MemberState {
        if self.leaving {
            MemberState::Leaving
        } else if self.unreachable {
            MemberState::Unreachable
        } else if self.active {
            MemberState::Active
        } else {
            MemberState::Joining
        }
    }
}

/// A command to the control group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ControlCommand {
    /// The first command of a cluster: its founder is its first member. Has no effect later.
    Found {
        /// The cluster's id, not 0.
        cluster: u64,
        /// Number of shards, which never changes.
        shards: u16,
        /// The configured replication factor.
        factor: Option<u8>,
        /// Limits of the session queues.
        #[serde(with = "policy_record")]
        queues: QueuePolicy,
        /// The founder.
        founder: Joiner,
    },
    /// Starts an incarnation of a new member, of a restarted one, or of one that replaces a member whose disk is lost.
    Join(Joiner),
    /// The incarnation holds its lease and knows all routes.
    Activate(NodeIncarnation),
    /// The incarnation has not renewed its lease, or has left.
    Unreachable(NodeIncarnation),
    /// Make a member leave, or keep a member that was leaving.
    Leave {
        /// Name of the node.
        name: String,
        /// `true` to leave, `false` to stay.
        leaving: bool,
    },
    /// Remove a member that has left. Refused while a replica is placed on it.
    Remove(NodeId),
    /// Change the placement of some shards, if the version is still the one that the change was computed from.
    Place {
        /// [`Control::version`] it was computed from.
        version: u64,
        /// The shards and their new voters.
        shards: Vec<(ShardId, Vec<NodeId>)>,
    },
    /// The configured replication factor.
    SetFactor(Option<u8>),
    /// Set the limits of the session queues, and what happens at the limit.
    SetQueues(#[serde(with = "policy_record")] QueuePolicy),
    /// Set how far the wall clocks of most members are ahead of the cluster's time, in milliseconds.
    SetWallOffset(i64),
    /// Members are gone for good, and a person has decided to go on without them.
    Recover {
        /// Of the recovery: one more than the last.
        number: u32,
        /// By a wall clock.
        at_ms: u64,
        /// The members.
        given_up: Vec<NodeId>,
    },
    /// Shards that have no majority go on from one replica each.
    GoOnFrom {
        /// Of the recovery.
        number: u32,
        /// The replicas.
        survivors: Vec<Survivor>,
    },
    /// Raise the cluster version, if the members are still those that were found to support it.
    SetVersion {
        /// The new version.
        version: ClusterVersion,
        /// [`Control::version`] whose members were checked.
        checked: u64,
    },
    /// Add a message queue, or change the one of that name. From cluster version 4 on.
    DeclareQueue {
        /// The queue.
        declaration: Box<Declaration>,
        /// A random number, for the ids of a new queue's messages.
        history: u64,
    },
    /// Delete a message queue with its messages. From cluster version 4 on.
    DeleteQueue(QueueId),
    /// Change the restore of a backup. From cluster version 4 on.
    Restore(RestoreStep),
    /// Add or lift bans. From cluster version 4 on.
    ChangeBans {
        /// The change.
        change: BanChange,
        /// The cluster's time, by which bans have expired on every replica alike.
        now_ms: u64,
    },
    /// Change the suspension of a member. From cluster version 5 on.
    Suspension(NodeIncarnation, SuspensionStep),
    /// Lock or unlock the routes of shards. From cluster version 7 on.
    RouteLocks(RouteLockStep),
    /// Apply the section `queues` of a node's file. From cluster version 9 on.
    EditQueues(Box<QueueEdit>),
    /// Begin or end the wait of a new cluster for its replicas. It begins only before the bootstrap. From cluster version 9 on.
    SetForming(bool),
    /// The incarnation gets no lease any more, because its process seems to have ended. From cluster version 9 on.
    DenyLeases(NodeIncarnation),
}

/// A node that joins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Joiner {
    /// The node and its new incarnation.
    pub origin: NodeIncarnation,
    /// Name of the node.
    pub name: String,
    /// Address at which peers reach it.
    pub address: String,
    /// Version of its software.
    pub version: String,
    /// The zone that it runs in; empty if it does not know.
    pub zone: String,
    /// A random number of the process.
    pub process: u64,
    /// The earlier processes that its volume remembers: start counts and random numbers.
    pub earlier: Vec<(u64, u64)>,
    /// The node is removing and rebuilding everything that its volume held: nothing of it is trusted.
    pub rebuilds: bool,
    /// How often the cluster was recovered, as its volume knows; `None`: it has nothing of a cluster.
    pub recoveries: Option<u32>,
}

/// The answer to a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ControlAnswer {
    /// Done now or earlier; the version from which it holds.
    Done(u64),
    /// No such member, or not in this incarnation.
    Unknown,
    /// The incarnation has ended; the process may start another.
    Over,
    /// This process has left the cluster for good.
    Left,
    /// Another reachable member has the name.
    NameTaken,
    /// The member's latest incarnation is not recorded on the joiner's volume, so the volume is an older copy.
    OlderCopy(Incarnation),
    /// The cluster was recovered, this time the last, without this member: what its volume has is of no use any more.
    GivenUp(u32),
    /// The cluster has too many members, or was not bootstrapped.
    Refused,
    /// The state has changed since the command was computed.
    Outdated,
}

impl Control {
    /// Applies one command.
    pub fn apply(&mut self, command: &ControlCommand) -> ControlAnswer {
        let changed = match command {
            ControlCommand::Found { .. } if self.cluster != 0 => Ok(false),
            ControlCommand::Found { cluster: 0, .. } | ControlCommand::Found { shards: 0, .. } => {
                Err(ControlAnswer::Refused)
            }
            ControlCommand::Found { cluster, shards, factor, queues, founder } => {
                (self.cluster, self.shards, self.factor, self.queues) = (*cluster, *shards, *factor, queues.clone());
                self.placement = vec![vec![founder.origin.node]; usize::from(*shards)];
                let member = Member { active: true, ..Member::new(founder, self.version + 1) };
                self.members.insert(founder.origin.node, member);
                Ok(true)
            }
            ControlCommand::Join(joiner) => self.join(joiner),
            ControlCommand::Activate(origin) => self.member_mut(*origin).and_then(|member| match member.unreachable {
                true => Err(ControlAnswer::Over),
                false => Ok(!std::mem::replace(&mut member.active, true)),
            }),
            ControlCommand::Unreachable(origin) => self.unreachable(*origin),
            ControlCommand::Leave { name, leaving } => self.leave(name, *leaving),
            ControlCommand::Remove(node) => self.remove(*node),
            ControlCommand::Place { version, shards } => self.place(*version, shards),
            ControlCommand::SetQueues(queues) => Ok(std::mem::replace(&mut self.queues, queues.clone()) != *queues),
            ControlCommand::SetFactor(factor) => Ok(std::mem::replace(&mut self.factor, *factor) != *factor),
            ControlCommand::SetWallOffset(offset_ms) => {
                self.wall_offset_ms = *offset_ms;
                // Nobody's place in the cluster depends on it.
                Ok(false)
            }
            ControlCommand::Recover { number, at_ms, given_up } => self.recover(*number, *at_ms, given_up),
            ControlCommand::GoOnFrom { number, survivors } => self.go_on_from(*number, survivors),
            ControlCommand::SetVersion { version, checked } => self.set_cluster_version(*version, *checked),
            ControlCommand::DeclareQueue { declaration, history } => {
                let declaration = (**declaration).clone().at_version(self.cluster_version);
                self.change_catalog(|catalog, recoveries| catalog.declare(declaration?, *history, recoveries))
            }
            ControlCommand::DeleteQueue(id) => {
                self.change_catalog(|catalog, recoveries| catalog.delete(*id, recoveries))
            }
            ControlCommand::Restore(step) => self.step_restore(step),
            ControlCommand::ChangeBans { change, now_ms } => self.change_bans(change, *now_ms),
            ControlCommand::Suspension(origin, step) => self.step_suspension(*origin, step),
            ControlCommand::RouteLocks(step) => self.step_route_locks(step),
            ControlCommand::EditQueues(edit) => self.edit_queues(edit),
            ControlCommand::SetForming(is_forming) => self.set_forming(*is_forming),
            ControlCommand::DenyLeases(origin) if self.may_deny_leases(*origin) => Ok(self.denied.insert(*origin)),
            ControlCommand::DenyLeases(_) => Err(ControlAnswer::Refused),
        };
        match changed {
            Ok(changed) => {
                self.version += u64::from(changed);
                ControlAnswer::Done(self.version)
            }
            Err(answer) => answer,
        }
    }

    fn join(&mut self, joiner: &Joiner) -> Result<bool, ControlAnswer> {
        let origin = joiner.origin;
        if self.cluster == 0 {
            return Err(ControlAnswer::Refused);
        }
        // Also one that the replica which the control group went on from had never heard of.
        let stranger = !self.members.contains_key(&origin.node);
        let number = self.recovery_number();
        if self.has_given_up(origin.node) || (stranger && joiner.recoveries.is_some_and(|known| known < number)) {
            return Err(ControlAnswer::GivenUp(number));
        }
        if let Some(left) = self.left.get(&origin.node)
            && process(origin.incarnation) <= process(*left)
        {
            return Err(ControlAnswer::Left);
        }
        if let Some(member) = self.members.get(&origin.node) {
            let latest = (process(member.origin.incarnation), member.process);
            if member.process != joiner.process && !joiner.earlier.contains(&latest) && !joiner.rebuilds {
                // If the other process lives, both would run with one identity.
                return Err(match member.unreachable {
                    true => ControlAnswer::OlderCopy(member.origin.incarnation),
                    false => ControlAnswer::NameTaken,
                });
            }
            if member.origin.incarnation > origin.incarnation || (member.origin == origin && member.unreachable) {
                return Err(ControlAnswer::Over);
            }
            if member.origin == origin {
                return Ok(false);
            }
        } else if self.members.len() >= MEMBERS_MAX {
            return Err(ControlAnswer::Refused);
        }
        let mut member = Member::new(joiner, self.version + 1);
        let namesake =
            self.members.values().find(|other| other.name == joiner.name && other.origin.node != origin.node);
        if let Some(namesake) = namesake {
            // Both would use the name while the old member lives.
            if !namesake.unreachable {
                return Err(ControlAnswer::NameTaken);
            }
            member.replaces = namesake.holds_data();
            self.replace(namesake.origin.node, origin.node);
        }
        if let Some(earlier) = self.members.get(&origin.node).cloned() {
            if !earlier.unreachable {
                self.end(earlier.origin);
            }
            member.leaving = earlier.leaving;
            member.active = earlier.active;
            member.replaces |= earlier.replaces;
        }
        self.left.remove(&origin.node);
        self.members.insert(origin.node, member);
        Ok(true)
    }

    /// Node `new` takes the places of node `old`, whose disk is lost.
    fn replace(&mut self, old: NodeId, new: NodeId) {
        self.members.remove(&old);
        for voters in &mut self.placement {
            let already = voters.contains(&new);
            for voter in voters.iter_mut().filter(|voter| **voter == old) {
                *voter = new;
            }
            if already {
                voters.dedup();
            }
        }
    }

    pub(super) fn unreachable(&mut self, origin: NodeIncarnation) -> Result<bool, ControlAnswer> {
        let changed = !std::mem::replace(&mut self.member_mut(origin)?.unreachable, true);
        if changed {
            self.end(origin);
        }
        Ok(changed)
    }

    fn leave(&mut self, name: &str, leaving: bool) -> Result<bool, ControlAnswer> {
        let member = self.members.values_mut().find(|member| member.name == name);
        let member = member.ok_or(ControlAnswer::Unknown)?;
        Ok(std::mem::replace(&mut member.leaving, leaving) != leaving)
    }

    fn remove(&mut self, node: NodeId) -> Result<bool, ControlAnswer> {
        let member = self.members.get(&node).ok_or(ControlAnswer::Unknown)?;
        let placed = self.placement.iter().any(|voters| voters.contains(&node));
        if !member.leaving || placed || self.members.len() == 1 {
            return Err(ControlAnswer::Refused);
        }
        let (origin, unreachable) = (member.origin, member.unreachable);
        if !unreachable {
            self.end(origin);
        }
        self.members.remove(&node);
        self.left.insert(node, origin.incarnation);
        while self.left.len() > ENDED_RUNS_MAX {
            self.left.pop_first();
        }
        Ok(true)
    }

    fn place(&mut self, version: u64, shards: &[(ShardId, Vec<NodeId>)]) -> Result<bool, ControlAnswer> {
        if version != self.version {
            return Err(ControlAnswer::Outdated);
        }
        let sound = |(shard, voters): &(ShardId, Vec<NodeId>)| {
            usize::from(shard.0) < self.placement.len()
                && !voters.is_empty()
                && voters.iter().all(|voter| self.members.contains_key(voter))
        };
        if !shards.iter().all(sound) {
            return Err(ControlAnswer::Refused);
        }
        for (shard, voters) in shards {
            self.placement[usize::from(shard.0)].clone_from(voters);
        }
        Ok(!shards.is_empty())
    }

    fn set_cluster_version(&mut self, version: ClusterVersion, checked: u64) -> Result<bool, ControlAnswer> {
        if version <= self.cluster_version {
            return Ok(false);
        }
        if checked != self.version {
            return Err(ControlAnswer::Outdated);
        }
        self.cluster_version = version;
        self.catalog.raise(version, self.recovery_number());
        Ok(true)
    }

    fn set_forming(&mut self, is_forming: bool) -> Result<bool, ControlAnswer> {
        if !self.cluster_version.has_forming() || (is_forming && self.cluster != 0) {
            return Err(ControlAnswer::Refused);
        }
        Ok(std::mem::replace(&mut self.is_forming, is_forming) != is_forming)
    }

    fn change_catalog(
        &mut self,
        change: impl FnOnce(&mut Catalog, u32) -> Result<bool, CatalogError>,
    ) -> Result<bool, ControlAnswer> {
        if !self.cluster_version.has_message_queues() {
            return Err(ControlAnswer::Refused);
        }
        let recoveries = self.recovery_number();
        change(&mut self.catalog, recoveries).map_err(|_| ControlAnswer::Refused)
    }

    fn change_bans(&mut self, change: &BanChange, now_ms: u64) -> Result<bool, ControlAnswer> {
        if !self.cluster_version.has_bans() {
            return Err(ControlAnswer::Refused);
        }
        match self.bans.change(change, now_ms) {
            Ok(()) => Ok(true),
            Err(BanError::Unknown) => Err(ControlAnswer::Unknown),
            Err(_) => Err(ControlAnswer::Refused),
        }
    }

    fn member_mut(&mut self, origin: NodeIncarnation) -> Result<&mut Member, ControlAnswer> {
        self.members.get_mut(&origin.node).filter(|member| member.origin == origin).ok_or(ControlAnswer::Unknown)
    }

    fn end(&mut self, origin: NodeIncarnation) {
        self.suspensions.remove(&origin);
        self.denied.remove(&origin);
        self.ended.push_back(origin);
        while self.ended.len() > ENDED_RUNS_MAX {
            self.ended.pop_front();
        }
    }

    /// The voters that `shard` should have; none for a shard that does not exist.
    pub fn voters(&self, shard: ShardId) -> &[NodeId] {
        self.placement.get(usize::from(shard.0)).map_or(&[], Vec::as_slice)
    }

    /// The shards that should have a replica on `node`.
    pub fn placed_on(&self, node: NodeId) -> impl Iterator<Item = ShardId> {
        (0..self.shards).map(ShardId).filter(move |shard| self.voters(*shard).contains(&node))
    }

    /// Whether `node` is a member that was not declared unreachable.
    pub(crate) fn is_reachable(&self, node: NodeId) -> bool {
        self.members.get(&node).is_some_and(|member| !member.unreachable)
    }

    /// Whether [`ControlCommand::DenyLeases`] would change the state.
    pub(crate) fn may_deny_leases(&self, origin: NodeIncarnation) -> bool {
        self.cluster_version.has_lease_denials()
            && self.reachable().any(|member| member.origin == origin)
            && !self.denied.contains(&origin)
    }

    /// Members that may accept publishes, as far as this replica knows: they must know all routes.
    pub fn reachable(&self) -> impl Iterator<Item = &Member> {
        self.members.values().filter(|member| !member.unreachable)
    }
}

impl Member {
    fn new(joiner: &Joiner, since: u64) -> Member {
        Member {
            origin: joiner.origin,
            name: joiner.name.clone(),
            address: joiner.address.clone(),
            version: joiner.version.clone(),
            zone: joiner.zone.clone(),
            process: joiner.process,
            active: false,
            unreachable: false,
            leaving: false,
            replaces: false,
            since,
        }
    }
}

/// The process to which an incarnation belongs.
pub fn process(incarnation: Incarnation) -> u64 {
    incarnation.0 >> RUN_BITS
}

#[cfg(test)]
mod tests;

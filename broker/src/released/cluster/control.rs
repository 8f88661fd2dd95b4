//! The control group's state machine, up to cluster version 5.

use std::collections::{BTreeMap, VecDeque};
use std::io;

use bytes::Bytes;
use mqtt_cluster::control::recovery::{Recovery, Survivor};
use mqtt_cluster::control::state as inner;
use mqtt_cluster::control::suspension::{Suspension, SuspensionStep};
use serde::{Deserialize, Serialize};

use crate::cluster::control::restore::{Restore, RestoreStep};
use crate::cluster::control::state::{Answered, ControlAnswer, Joiner, Member};
use crate::cluster_version::ClusterVersion;
use crate::identity::{Incarnation, NodeId, NodeIncarnation, ShardId};
use crate::released::convert::{fields, variants};
use crate::replication::{Image, StateMachine};
use crate::shard::ban::{BanChange, Bans};
use crate::shard::message_queue::{Catalog, Declaration, QueueId};
use crate::shard::{QueuePolicy, policy_record};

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
    #[doc(hidden)]
    pub suspensions: BTreeMap<NodeIncarnation, Suspension>,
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
    #[doc(hidden)]
    Suspension(NodeIncarnation, SuspensionStep),
}

/// A command in the log, marked by its proposer so that the proposer can find the answer.
#[derive(Debug, Serialize, Deserialize)]
pub struct Proposal {
    /// The proposer.
    pub origin: NodeIncarnation,
    /// The proposer's number for it.
    pub number: u64,
    /// The command.
    pub command: ControlCommand,
}

impl Control {
    /// Applies one command.
    pub fn apply(&mut self, command: &ControlCommand) -> ControlAnswer {
        let mut control = inner::Control::from(std::mem::take(self));
        let answer = control.apply(&command.clone().into());
        *self = control.into();
        answer
    }

    /// The voters that `shard` should have; none for a shard that does not exist.
    pub fn voters(&self, shard: ShardId) -> &[NodeId] {
        self.placement.get(usize::from(shard.0)).map_or(&[], Vec::as_slice)
    }

    /// The shards that should have a replica on `node`.
    pub fn placed_on(&self, node: NodeId) -> impl Iterator<Item = ShardId> {
        (0..self.shards).map(ShardId).filter(move |shard| self.voters(*shard).contains(&node))
    }

    /// Members that may accept publishes, as far as this replica knows: they must know all routes.
    pub fn reachable(&self) -> impl Iterator<Item = &Member> {
        self.members.values().filter(|member| !member.unreachable)
    }

    /// How often the cluster was recovered.
    pub fn recovery_number(&self) -> u32 {
        self.inner().recovery_number()
    }

    /// All members that were given up and are remembered.
    pub fn given_up(&self) -> Vec<NodeId> {
        self.inner().given_up()
    }

    /// Whether `node` was given up: it has no place here any more.
    pub fn has_given_up(&self, node: NodeId) -> bool {
        self.inner().has_given_up(node)
    }

    pub(super) fn inner(&self) -> inner::Control {
        self.clone().into()
    }
}

/// It refuses the logs and snapshots of cluster versions after 5, since its own snapshot would lose their version.
impl StateMachine for Control {
    type Effect = Answered;
    type Draft = ();

    fn apply(&mut self, index: u64, entry: &[u8], effects: &mut Vec<Answered>) -> io::Result<()> {
        let Proposal { origin, number, command } = postcard::from_bytes(entry)
            .map_err(|error| invalid(format!("entry {index} of the control log: {error}")))?;
        effects.push(Answered { origin, number, answer: Control::apply(self, &command) });
        Ok(())
    }

    fn snapshot(&self) -> Image {
        self.inner().snapshot()
    }

    fn restore(&mut self, bytes: &Bytes) -> io::Result<()> {
        let mut control = inner::Control::default();
        control.restore(bytes)?;
        let version = control.cluster_version;
        if ClusterVersion::from_number(version.number()).is_none() {
            return Err(invalid(format!(
                "control snapshot cannot be read: it has cluster version {version}; run the release that wrote it"
            )));
        }
        *self = control.into();
        Ok(())
    }
}

fn invalid(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

impl From<Control> for inner::Control {
    fn from(control: Control) -> Self {
        fields!(control => Self {
            cluster, shards, factor, queues, version, members, placement, ended, left, wall_offset_ms, recoveries,
            cluster_version, catalog, restore, bans, suspensions; route_locks: BTreeMap::new()
        })
    }
}

impl From<inner::Control> for Control {
    fn from(control: inner::Control) -> Self {
        fields!(control => Self {
            cluster, shards, factor, queues, version, members, placement, ended, left, wall_offset_ms, recoveries,
            cluster_version, catalog, restore, bans, suspensions,
        })
    }
}

impl From<ControlCommand> for inner::ControlCommand {
    fn from(command: ControlCommand) -> Self {
        variants!(command: ControlCommand => inner::ControlCommand {
            Found { cluster, shards, factor, queues, founder }, Join(a), Activate(a), Unreachable(a),
            Leave { name, leaving }, Remove(a), Place { version, shards }, SetFactor(a), SetQueues(a),
            SetWallOffset(a), Recover { number, at_ms, given_up }, GoOnFrom { number, survivors },
            SetVersion { version, checked }, DeclareQueue { declaration, history }, DeleteQueue(a), Restore(a),
            ChangeBans { change, now_ms }, Suspension(a, b),
        })
    }
}

//! The record on this node's volume of the cluster that it belongs to (contract K11).
//!
//! It is written before this node promises anything to a cluster: before it bootstraps one, and before it starts a replica
//! of one that it has joined. A node with this record never bootstraps or joins another cluster, whatever happened to its
//! log. The record also names the members that a recovery has given up, which are never heard again.

mod older_copy;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::{GroupId, Incarnation, NodeId};
use mqtt_replication::Position;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::control::state::{Control, process};
use crate::node::ClusterNode;

/// Number of earlier processes that a volume remembers.
const PROCESSES_MAX: usize = 64;

/// The promises of members are recorded this often while they change.
const PROMISES_PACE: Duration = Duration::from_secs(3);

/// The record on the volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Identity {
    /// The cluster version. Its number is the first byte of the record, so an older release refuses to start.
    #[serde(skip)]
    pub cluster_version: ClusterVersion,
    /// Id of the cluster, not 0.
    pub cluster: u64,
    /// This node was about to bootstrap the cluster: no other node can have joined it yet.
    pub founding: bool,
    /// The members that were last known.
    pub members: Vec<KnownMember>,
    /// The version of the control state that they are from.
    pub members_version: u64,
    /// How far other members had promised to have each log, at most [`PROMISES_PACE`] ago.
    pub promised: Vec<(NodeId, GroupId, Position)>,
    /// The processes that ran on this volume, the latest last: start count and random number of each.
    pub processes: Vec<(u64, u64)>,
    /// Why the volume is an older copy, until everything on it is rebuilt.
    pub older_copy: Option<String>,
    /// How often the cluster was recovered from the loss of a majority.
    pub recoveries: u32,
    /// The members that were given up then.
    pub given_up: Vec<NodeId>,
    /// The recovery in which this node was given up itself.
    pub given_up_in: Option<u32>,
}

/// A member as this node last knew it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct KnownMember {
    pub node: NodeId,
    pub name: String,
    pub address: String,
    /// Its latest incarnation.
    pub incarnation: Incarnation,
    /// The random number of that process.
    pub process: u64,
}

/// Fails if this release does not read the record.
pub fn check_identity(record: &[u8]) -> io::Result<()> {
    Identity::decode(record).map(drop)
}

impl Identity {
    pub(super) fn decode(bytes: &[u8]) -> io::Result<Identity> {
        let invalid = |why: String| io::Error::new(io::ErrorKind::InvalidData, format!("identity record: {why}"));
        let (number, rest) = bytes.split_first().ok_or_else(|| invalid("it is empty".into()))?;
        let cluster_version = ClusterVersion::from_number(*number).ok_or_else(|| {
            let (oldest, newest) = (ClusterVersion::OLDEST, ClusterVersion::NEWEST);
            invalid(format!(
                "the data has cluster version {number}, and this release supports {oldest} to {newest}; run the release that wrote it"
            ))
        })?;
        let identity = postcard::from_bytes(rest).map_err(|error| invalid(error.to_string()))?;
        Ok(Identity { cluster_version, ..identity })
    }

    pub(super) fn encode(&self) -> io::Result<Bytes> {
        postcard::to_extend(self, vec![self.cluster_version.number()]).map(Bytes::from).map_err(io::Error::other)
    }
}

/// The record, and the knowledge that goes into the next one.
#[derive(Default)]
pub(super) struct Volume {
    record: Option<Identity>,
    /// The members in the record that this process has found.
    members_at_start: Vec<KnownMember>,
    /// Held by the task that writes the record.
    writer: Rc<Mutex<()>>,
    /// For each member and group: the index up to which the member has promised to have the log.
    promised: BTreeMap<(NodeId, GroupId), u64>,
    /// When these are recorded again, if they have changed.
    promises_due: Option<Instant>,
    /// Why the volume is known to be an older copy of this node's volume.
    older_copy: Option<String>,
    /// Linked peers whose knowledge of this node was compared with the volume: Raft messages go to these alone.
    compared: BTreeSet<NodeId>,
    /// Peers that have been kept out because they know what the volume has lost.
    kept_out: BTreeSet<NodeId>,
    // These three are the current values of the record's fields.
    recoveries: u32,
    given_up: BTreeSet<NodeId>,
    given_up_in: Option<u32>,
}

impl Volume {
    fn of(record: Identity) -> Volume {
        Volume {
            promised: record.promised.iter().map(|(node, group, last)| ((*node, *group), last.index)).collect(),
            members_at_start: record.members.clone(),
            recoveries: record.recoveries,
            given_up: record.given_up.iter().copied().collect(),
            given_up_in: record.given_up_in,
            record: Some(record),
            ..Volume::default()
        }
    }

    /// The record, if it is that of a member.
    fn membership_record(&self) -> Option<&Identity> {
        self.record.as_ref().filter(|record| !record.founding)
    }

    /// The cluster that this node was about to bootstrap.
    pub(super) fn unfinished_bootstrap(&self) -> Option<u64> {
        self.record.as_ref().filter(|record| record.founding).map(|record| record.cluster)
    }

    pub(super) fn cluster_version(&self) -> Option<ClusterVersion> {
        self.record.as_ref().map(|record| record.cluster_version)
    }

    pub(super) fn recoveries(&self) -> u32 {
        self.recoveries
    }

    pub(super) fn has_given_up(&self, node: NodeId) -> bool {
        self.given_up.contains(&node)
    }

    /// This node was given up in a recovery. True if that is news.
    fn give_up_self(&mut self, number: u32) -> bool {
        number > self.recoveries && self.given_up_in.replace(number).is_none()
    }

    /// The members and the version of the control state that they are from. After a start, that state may be older than the record.
    pub(super) fn latest_members(&self, control: Option<Rc<Control>>) -> (Vec<KnownMember>, u64) {
        let (members, version) = self.record.as_ref().map_or((&[][..], 0), |of| (&of.members[..], of.members_version));
        let Some(control) = control.filter(|control| !control.members.is_empty() && control.version >= version) else {
            return (members.to_vec(), version);
        };
        let members = control.members.values().map(|member| KnownMember {
            node: member.origin.node,
            name: member.name.clone(),
            address: member.address.clone(),
            incarnation: member.origin.incarnation,
            process: member.process,
        });
        (members.collect(), control.version)
    }

    /// Completes the next record, for the process with this start count and random number.
    fn complete(&self, mut record: Identity, (start, number): (u64, u64)) -> Identity {
        if self.older_copy.is_none() && record.older_copy.is_some() {
            // Everything is rebuilt. What an older copy of a peer's volume knows of earlier incarnations means nothing any more.
            record.processes.clear();
        }
        if record.processes.last().is_none_or(|(_, last)| *last != number) {
            record.processes.push((start, number));
            record.processes.drain(..record.processes.len().saturating_sub(PROCESSES_MAX));
        }
        let (older_copy, given_up) = (self.older_copy.clone(), self.given_up.iter().copied().collect());
        Identity { older_copy, recoveries: self.recoveries, given_up, given_up_in: self.given_up_in, ..record }
    }
}

impl ClusterNode {
    /// Reads the record, so that the first frame to each peer already names the cluster.
    pub(super) async fn load_identity(&self) -> io::Result<()> {
        let Some(record) = self.log.identity().map(|bytes| Identity::decode(&bytes)).transpose()? else {
            self.follow_cluster_version();
            return Ok(());
        };
        if !record.founding {
            self.links.joined(record.cluster);
            // Configured peers may have moved: connect to the members at their last known addresses.
            self.links.remember(record.members.iter().map(|member| (member.node, member.address.clone())));
        }
        self.volume.replace(Volume::of(record.clone()));
        self.follow_cluster_version();
        if let Some(reason) = record.older_copy {
            self.condemn_all(reason);
        }
        // A full disk must not prevent the start. Without this process, the record claims less, but nothing false.
        if let Err(error) = self.save_identity(record.cluster, record.founding).await {
            tracing::warn!(%error, "the record of this node's cluster cannot be written");
        }
        Ok(())
    }

    /// Writes the record if it has changed; durable when this returns.
    pub(super) async fn save_identity(&self, cluster: u64, bootstrapping: bool) -> io::Result<()> {
        // Several tasks have reasons to. Each writes what is known once it has the lock.
        let writer = self.volume.borrow().writer.clone();
        let _writing = writer.lock().await;
        let mut record = self.volume.borrow().record.clone().unwrap_or_default();
        (record.members, record.members_version) = self.volume.borrow().latest_members(self.control());
        if self.volume.borrow().promises_due.is_none_or(|due| Instant::now() >= due) {
            record.promised = self.promises(record.promised).await;
            self.volume.borrow_mut().promises_due = Some(Instant::now() + PROMISES_PACE);
        }
        let record = Identity { cluster_version: self.cluster_version(), cluster, founding: bootstrapping, ..record };
        let record = self.volume.borrow().complete(record, self.this_process());
        if self.volume.borrow().record.as_ref() != Some(&record) {
            self.log.save_identity(record.encode()?).await?;
            self.volume.borrow_mut().record = Some(record);
        }
        if !bootstrapping {
            self.links.joined(cluster);
        }
        Ok(())
    }

    /// The start count of this process, and the random number that tells it from others with this node's identity.
    fn this_process(&self) -> (u64, u64) {
        (process(self.myself().incarnation), self.config.seed)
    }

    /// The promises of members, with the terms that this node's own replicas know. `recorded`: the same as it was last.
    async fn promises(&self, recorded: Vec<(NodeId, GroupId, Position)>) -> Vec<(NodeId, GroupId, Position)> {
        let promised = self.volume.borrow().promised.clone();
        let is_same = |((member, known), (node, group, last)): (_, &(NodeId, GroupId, Position))| {
            (member, known) == (&(*node, *group), &last.index) && last.term != 0
        };
        if promised.len() == recorded.len() && promised.iter().zip(&recorded).all(is_same) {
            return recorded;
        }
        let mut promises = Vec::with_capacity(promised.len());
        for ((node, group), index) in promised {
            let term = match self.replicas.get(group) {
                Some(replica) => replica.committed_term(index).await.unwrap_or(0),
                None => 0,
            };
            promises.push((node, group, Position { term, index }));
        }
        promises
    }

    /// The cluster that this node belongs to, according to its volume.
    pub(super) fn own_cluster(&self) -> Option<u64> {
        self.volume.borrow().membership_record().map(|record| record.cluster)
    }

    /// Whether this node belongs or may have belonged to a cluster: then it must not bootstrap another.
    pub(super) fn has_belonged(&self) -> bool {
        let control = self.log.group(GroupId::CONTROL);
        control.damage().is_some()
            || mqtt_replication::was_erased(&control)
            || self.own_cluster().is_some()
            || (control.next_index() > 0 && self.volume.borrow().unfinished_bootstrap().is_none())
    }

    /// Whether a linked member runs another process than it did when this node last stopped.
    pub(super) fn has_a_peer_restarted(&self) -> bool {
        let (volume, peers) = (self.volume.borrow(), self.links.peers());
        let has_restarted =
            |known: &KnownMember| peers.iter().any(|peer| peer.node() == known.node && peer.process != known.process);
        volume.members_at_start.iter().any(has_restarted)
    }

    pub(super) fn is_given_up(&self) -> bool {
        self.volume.borrow().given_up_in.is_some()
    }

    /// The control state or a recovery says that these members were given up.
    pub(super) fn note_given_up(&self, recoveries: u32, nodes: &[NodeId]) {
        let mut volume = self.volume.borrow_mut();
        volume.recoveries = volume.recoveries.max(recoveries);
        for node in nodes.iter().filter(|node| volume.given_up.insert(**node)) {
            // When it comes back it is told.
            self.links.close(*node, "it was given up");
        }
    }

    /// The cluster was recovered without this node, which keeps its data and serves nobody any more.
    pub(super) fn was_given_up(&self, number: u32) {
        if !self.volume.borrow_mut().give_up_self(number) {
            return;
        }
        tracing::error!("{}", self.describe_outside());
        self.begin_incarnation(Incarnation(self.myself().incarnation.0 + 1));
        self.spawn(|this| async move {
            if let Some(cluster) = this.own_cluster()
                && let Err(error) = this.save_identity(cluster, false).await
            {
                tracing::warn!(%error, "the record of this node's cluster cannot be written");
            }
            let groups: Vec<GroupId> = this.replicas.all().into_iter().map(|(group, _)| group).collect();
            for group in groups {
                this.stop_replica(group).await;
            }
        });
    }

    /// Why this node has not joined a cluster, for people.
    pub(super) fn describe_outside(&self) -> String {
        let volume = self.volume.borrow();
        if let (Some(own), Some((peer, cluster))) = (self.own_cluster(), self.links.foreign()) {
            return format!(
                "this node belongs to cluster {own:016x}, and its peer {peer} to cluster {cluster:016x}: they do not talk to \
                 each other; correct cluster.peers, or if the data of this node is not wanted, empty its data directory"
            );
        }
        if let Some(number) = volume.given_up_in {
            return format!(
                "this node was given up when its cluster was recovered from the loss of a majority (recovery {number}): its data is \
                 not used any more; save a copy if you need it, then empty its data directory, and it joins as a new node"
            );
        }
        if let Some(sentence) = self.describe_migration().or_else(|| self.links.incompatible()) {
            return sentence;
        }
        if let Some(name) = self.links.twin() {
            return format!("another process ({name}) runs with the identity of this node: end one of them");
        }
        if let Some(identity) = volume.membership_record() {
            let names: Vec<&str> = identity.members.iter().map(|member| member.name.as_str()).collect();
            return format!(
                "belongs to cluster {:016x} and has not heard from a majority of its control group yet (members last \
                 known: {}); if the others are gone for good, `mqtt-broker recover` says what is lost, and goes on without them",
                identity.cluster,
                names.join(", ")
            );
        }
        if let Some(obstacle) = self.bootstrap.borrow().obstacle() {
            return format!("has not joined a cluster yet: {obstacle}");
        }
        "has not joined a cluster yet".into()
    }
}

#[cfg(test)]
mod tests;

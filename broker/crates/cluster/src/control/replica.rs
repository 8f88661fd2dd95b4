//! The interface of a replica to the code that places, changes and drains replicas, whatever the group replicates.

use bytes::Bytes;
use mqtt_model::identity::NodeId;
use mqtt_replication::{
    Arriving, ChangeError, Compaction, Footprint, Group, Leadership, LocalFuture, ProposeError, Removal, Replaced,
    ReplicationStatus, StateMachine, StateSize,
};
use tokio::sync::watch;

use crate::control::reconfiguration::Step;

/// A running replica. See [`Group`] for the details of each method.
pub(crate) trait Replica {
    /// Handles a call from another replica.
    fn receive(&self, request: Bytes) -> LocalFuture<Bytes>;
    /// The stream to a member has closed.
    fn peer_closed(&self, node: NodeId) -> LocalFuture<()>;
    /// Sends heartbeats, or campaigns if the group has no leader or one whose node is not `alive`.
    fn watch_leader(&self, beat: u64, alive: &dyn Fn(NodeId) -> bool);
    /// Watches who leads the group.
    fn leadership(&self) -> watch::Receiver<Leadership>;
    /// The term in which this replica leads and is ready.
    fn led_term(&self) -> Option<u64> {
        let leadership = self.leadership();
        let leadership = leadership.borrow();
        leadership.ready.then_some(leadership.term)
    }
    /// The progress of each replica.
    fn replication_status(&self) -> ReplicationStatus;
    /// The term of an entry that this replica knows to be committed; `None` if it does not, or if a snapshot covers the entry.
    fn committed_term(&self, index: u64) -> LocalFuture<Option<u64>>;
    /// The entries that a leader has replaced since the last call.
    fn take_replaced(&self) -> Option<Replaced>;
    /// Whether it needs queue segments of which no member has a sound copy.
    fn has_lost_segments(&self) -> bool;
    /// The snapshot that the replica is getting.
    fn arriving(&self) -> Arriving;
    /// The size of its state.
    fn state_size(&self) -> StateSize;
    /// What it could free of the node's store.
    fn footprint(&self) -> Footprint;
    /// Begins to free that; false if there is no room for a snapshot now.
    fn compact(&self, compaction: Compaction) -> bool;
    /// Creates a group with this node as its only member, unless the replica has ever been part of one.
    fn initialize(&self, me: NodeId) -> LocalFuture<Result<(), ChangeError>>;
    /// Whether a node has certainly been removed from the group, and by which configuration. Only a leader can tell.
    fn has_removed(&self, node: NodeId) -> LocalFuture<Result<Option<Removal>, ProposeError>>;
    /// Takes one step towards the target membership.
    fn take(&self, step: Step) -> LocalFuture<Result<(), ChangeError>>;
    /// Stops the replica; its data stays on disk.
    fn shutdown(&self) -> LocalFuture<()>;
}

impl<S: StateMachine> Replica for Group<S> {
    fn receive(&self, request: Bytes) -> LocalFuture<Bytes> {
        let group = self.clone();
        Box::pin(async move { Group::receive(&group, request).await })
    }

    fn peer_closed(&self, node: NodeId) -> LocalFuture<()> {
        let group = self.clone();
        Box::pin(async move { Group::peer_closed(&group, node).await })
    }

    fn watch_leader(&self, beat: u64, alive: &dyn Fn(NodeId) -> bool) {
        Group::watch_leader(self, beat, alive);
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        Group::leadership(self)
    }

    fn replication_status(&self) -> ReplicationStatus {
        Group::replication_status(self)
    }

    fn committed_term(&self, index: u64) -> LocalFuture<Option<u64>> {
        let group = self.clone();
        Box::pin(async move { Group::committed_term(&group, index).await })
    }

    fn take_replaced(&self) -> Option<Replaced> {
        Group::take_replaced(self)
    }

    fn has_lost_segments(&self) -> bool {
        Group::has_lost_segments(self)
    }

    fn state_size(&self) -> StateSize {
        Group::state_size(self)
    }

    fn footprint(&self) -> Footprint {
        Group::footprint(self)
    }

    fn compact(&self, compaction: Compaction) -> bool {
        Group::compact(self, compaction)
    }

    fn arriving(&self) -> Arriving {
        Group::arriving(self)
    }

    fn initialize(&self, me: NodeId) -> LocalFuture<Result<(), ChangeError>> {
        let group = self.clone();
        Box::pin(async move {
            if group.is_initialized().await { Ok(()) } else { Group::initialize(&group, &[me].into()).await }
        })
    }

    fn has_removed(&self, node: NodeId) -> LocalFuture<Result<Option<Removal>, ProposeError>> {
        let group = self.clone();
        Box::pin(async move { Group::has_removed(&group, node).await })
    }

    fn take(&self, step: Step) -> LocalFuture<Result<(), ChangeError>> {
        let group = self.clone();
        Box::pin(async move {
            match step {
                Step::None => Ok(()),
                Step::AddLearner(node) => group.add_learner(node).await,
                Step::ChangeVoters(voters) => group.change_voters(&voters).await,
                Step::RemoveLearner(node) => group.remove_learner(node).await,
                Step::Transfer(to) => group.transfer_leader(to).await,
            }
        })
    }

    fn shutdown(&self) -> LocalFuture<()> {
        let group = self.clone();
        Box::pin(async move { Group::shutdown(&group).await })
    }
}

//! Transfers of the leadership (Raft dissertation, section 3.10).
//!
//! `openraft` cannot cancel a transfer: from its start, the leader accepts no entries and sends no heartbeats. So a transfer whose
//! successor fails goes to another voter, and after a timeout the leader restarts as a follower.

use std::rc::Rc;
use std::time::Duration;

use mqtt_model::identity::NodeId;
use openraft::async_runtime::WatchReceiver as _;

use super::group::ChangeError;
use super::replica::Replica;
use super::status::ReplicationStatus;
use crate::StateMachine;

/// A transfer of leadership has failed if it takes longer.
const TRANSFER_TIMEOUT: Duration = Duration::from_millis(2_400);

/// How long the next leader has to store the entries that it lacks, before the transfer begins. A leader that resigns because it is far
/// away needs a long round trip for that.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_secs(1);

/// A transfer is in progress as long as the replica leads in its term.
#[derive(Clone, Copy)]
pub(super) struct Transfer {
    term: u64,
    to: NodeId,
}

impl<S: StateMachine> Replica<S> {
    /// See [`Group::transfer_leader`](super::Group::transfer_leader).
    pub(super) async fn transfer_leader(self: &Rc<Self>, to: NodeId) -> Result<(), ChangeError> {
        let raft = self.raft();
        let ReplicationStatus { voters, last_index, .. } = ReplicationStatus::read(&raft.metrics().borrow_watched());
        let has_log = |metrics: &_| ReplicationStatus::read(metrics).matched_by(to) >= last_index;
        self.quorum.suspend_batches();
        if !voters.contains(&to) || raft.wait(Some(SUCCESSOR_TIMEOUT)).metrics(has_log, "the successor").await.is_err()
        {
            return Err(ChangeError(format!("node {to} is not in sync")));
        }
        let term = self.leadership().borrow().term;
        // The group accepts nothing until the successor has the last entry.
        self.quorum.suspend_batches();
        raft.trigger().transfer_leader(to.0).await.map_err(ChangeError::of)?;
        self.last_transfer.set(Some(Transfer { term, to }));
        let replica = Rc::downgrade(self);
        tokio::task::spawn_local(async move {
            tokio::time::sleep(TRANSFER_TIMEOUT).await;
            // Without this replica, no voter may be electable.
            if let Some(replica) = replica.upgrade().filter(|replica| replica.leads_in(term)) {
                tracing::warn!(group = %replica.parts.id, term, "the transfer of the leadership failed; restarting the replica");
                // The task that watches the replica opens it again.
                let _ = raft.shutdown().await;
            }
        });
        Ok(())
    }

    /// If the successor of a transfer in progress is not `alive`, chooses the living voter with the longest log instead.
    pub(super) fn replace_lost_successor(self: &Rc<Self>, alive: &dyn Fn(NodeId) -> bool) {
        if !self.last_transfer.get().is_some_and(|Transfer { term, to }| self.leads_in(term) && !alive(to)) {
            return;
        }
        let status = ReplicationStatus::read(&self.raft().metrics().borrow_watched());
        let others = status.voters.iter().copied().filter(|voter| *voter != self.parts.node && alive(*voter));
        if let Some(to) = others.max_by_key(|voter| status.matched_by(*voter)) {
            let replica = self.clone();
            // If it is not in sync yet, the next check tries again.
            tokio::task::spawn_local(async move { replica.transfer_leader(to).await });
        }
    }

    fn leads_in(&self, term: u64) -> bool {
        let leadership = self.leadership();
        let leadership = leadership.borrow();
        leadership.is_leader && leadership.term == term
    }
}

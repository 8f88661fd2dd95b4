//! The requests of administrators about queues: their limits and declarations go to the control group, the rest to the shard host.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use mqtt_model::encoding::encoded;
use mqtt_model::identity::{ShardId, stable_hash};
use mqtt_shard::QueuePolicy;
use mqtt_shard::message_queue::{Catalog, CatalogError, Declaration, DeclaredQueue, PartitionId};
use tokio::time::{sleep, timeout};

use crate::control::queue_file::{QueueEdit, QueueFile};
use crate::control::rpc::ControlRequest;
use crate::control::state::{Control, ControlAnswer};
use crate::node::ClusterNode;
use crate::node::admin::send;
use crate::node::api::{QueueError, QueueRequest};

/// How long a node waits until its replica of the control group has a change that the leader has confirmed.
const APPLIED_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between two checks of that.
const APPLIED_POLL: Duration = Duration::from_millis(5);
/// How often a file is offered while other changes of the control state come in between.
const EDIT_ATTEMPTS_MAX: usize = 16;

impl ClusterNode {
    pub(super) async fn set_queue_policy(&self, policy: QueuePolicy) -> Result<QueuePolicy, QueueError> {
        match self.command(ControlRequest::SetQueues(policy.clone())).await {
            Some(ControlAnswer::Done(_)) => Ok(policy),
            _ => Err(QueueError::Unavailable),
        }
    }

    pub(super) async fn apply_queue_file(&self, file: &QueueFile) -> Result<(), QueueError> {
        let (node, has_founded) = (&self.config.name, self.bootstrap.borrow().has_founded());
        for _ in 0..EDIT_ATTEMPTS_MAX {
            let control = self.confirmed_control().await.map_err(|_| QueueError::Unavailable)?;
            let checked = control.version;
            let queues = file.policy_for(&control, node, has_founded);
            let is_changed = queues != control.queues;
            let request = if control.queue_files.get(node) != Some(&file.keys) {
                let edit = QueueEdit { checked, node: node.clone(), keys: file.keys.clone(), queues: queues.clone() };
                ControlRequest::EditQueues(Box::new(edit))
            } else if is_changed {
                ControlRequest::SetQueues(queues.clone())
            } else {
                return Ok(());
            };
            match self.command(request).await {
                Some(ControlAnswer::Done(done)) => drop(self.control_from(done).await),
                Some(ControlAnswer::Outdated) => continue,
                _ => break,
            }
            if is_changed {
                tracing::info!(before = ?control.queues, now = ?queues, "changed the limits of queues");
            }
            return Ok(());
        }
        Err(QueueError::Unavailable)
    }

    pub(super) async fn queue_request(&self, request: QueueRequest) {
        match request {
            QueueRequest::Catalog(answer) => send(answer, self.current_catalog().await),
            QueueRequest::Declare(declaration, answer) => send(answer, self.declare(declaration).await),
            QueueRequest::Delete(id, answer) => {
                let check = |catalog: &mut Catalog| catalog.delete(id, 0);
                send(answer, self.change_catalog(check, ControlRequest::DeleteQueue(id)).await.map(drop));
            }
            // Without a shard the sender is dropped, which tells the requester that there is no answer.
            QueueRequest::Query(partition, query, answer) => {
                if let Some(shard) = self.shard_of(partition) {
                    self.host().query_partition(shard, partition, query, answer);
                }
            }
            QueueRequest::Change(partition, change, answer) => {
                self.host().change_partition(self.shard_of(partition), partition, change, answer);
            }
            QueueRequest::Led(answer) => send(answer, self.host().partitions()),
        }
    }

    /// A number that no other queue has, here or in another cluster: the process has a random one.
    fn random_history(&self, name: &str) -> u64 {
        let revision = self.control().map_or(0, |control| control.catalog.revision);
        stable_hash(&encoded(&(self.joiner().process, self.clock.wall_ms(), revision, name)))
    }

    fn shard_of(&self, partition: PartitionId) -> Option<ShardId> {
        let control = self.control()?;
        Some(control.catalog.by_id(partition.queue)?.shard(partition.index, control.shards))
    }

    /// The catalog, once this node has caught up with the control leader as of its last lease renewal.
    async fn current_catalog(&self) -> Result<Catalog, QueueError> {
        self.catalog_from(0).await
    }

    /// The same, and not before this version of the control state.
    async fn catalog_from(&self, version: u64) -> Result<Catalog, QueueError> {
        Ok(self.control_from(version).await.ok_or(QueueError::Unavailable)?.catalog.clone())
    }

    /// The control state, once this node has this version of it.
    pub(super) async fn control_from(&self, version: u64) -> Option<Rc<Control>> {
        let applied = async {
            loop {
                match self.current_control().filter(|control| control.version >= version) {
                    Some(control) => return control,
                    None => sleep(APPLIED_POLL).await,
                }
            }
        };
        timeout(APPLIED_TIMEOUT, applied).await.ok()
    }

    pub(super) async fn declare(&self, declaration: Box<Declaration>) -> Result<Arc<DeclaredQueue>, QueueError> {
        let declaration = Box::new(declaration.with_default_dead_letters());
        let request = ControlRequest::DeclareQueue {
            declaration: declaration.clone(),
            history: self.random_history(&declaration.name),
        };
        let check = |catalog: &mut Catalog| catalog.declare((*declaration).clone(), 0, 0);
        let catalog = self.change_catalog(check, request).await?;
        catalog.queues.get(&declaration.name).cloned().ok_or(QueueError::Unavailable)
    }

    /// Has the control group change the catalog. Its answer has no words, so `check` finds the reason for a refusal on a copy; this
    /// node may be a moment behind, so only after the leader has refused.
    async fn change_catalog(
        &self,
        check: impl Fn(&mut Catalog) -> Result<bool, CatalogError>,
        request: ControlRequest,
    ) -> Result<Catalog, QueueError> {
        self.current_catalog().await?;
        if let Some(ControlAnswer::Done(version)) = self.command(request).await {
            return self.catalog_from(version).await;
        }
        check(&mut self.current_catalog().await?)?;
        Err(QueueError::Unavailable)
    }
}

//! A node's answers to whoever restores a backup: settings go to the control group, and records to the shards.

use mqtt_shard::QueuePolicy;
use mqtt_shard::backup::{Failure, RestoreAnswer, RestoreRequest};
use mqtt_shard::ban::BanChange;
use mqtt_shard::message_queue::Declaration;
use tokio::sync::oneshot;

use crate::control::queue_file::without_former_defaults;
use crate::control::restore::{Restore, RestoreStep};
use crate::control::rpc::ControlRequest;
use crate::control::state::ControlAnswer;
use crate::node::ClusterNode;
use crate::node::api::QueueError;
use crate::node::bans::BanFailure;

impl ClusterNode {
    /// The restore that the cluster waits for, as far as this node knows.
    pub(super) fn open_restore(&self) -> Option<Restore> {
        self.control()?.open_restore().cloned()
    }

    /// Whether this node is to restore a backup now.
    pub(super) fn must_restore(&self) -> bool {
        self.has_open_restore(|restore| restore.restorer == self.config.name)
    }

    fn has_open_restore(&self, is_wanted: impl Fn(&Restore) -> bool) -> bool {
        self.has_lease() && self.current_control().is_some_and(|control| control.open_restore().is_some_and(is_wanted))
    }

    /// Answers a request from the admin API, if the cluster was bootstrapped for those and it is their turn.
    pub(super) async fn sent_restore_request(&self, mut request: RestoreRequest) -> Result<RestoreAnswer, Failure> {
        let (control, refuse) = (self.confirmed_control().await?, |why: &str| Err(Failure::Final(why.to_owned())));
        let Some(restore) = control.restore.as_ref().filter(|restore| restore.is_sent()) else {
            return refuse("this cluster awaits no restore; only a new one with `awaits_restore: true` takes a backup");
        };
        match &mut request {
            RestoreRequest::Begin { .. } | RestoreRequest::Bans(_) | RestoreRequest::Store(..)
                if restore.is_complete =>
            {
                return refuse("the restore of this cluster is complete; only a new one takes another backup");
            }
            RestoreRequest::Bans(_) | RestoreRequest::Store(..) | RestoreRequest::Complete(_)
                if restore.backup.is_none() =>
            {
                return refuse("the restore has not begun in this cluster; run `mqtt-broker ctl backup restore` again");
            }
            RestoreRequest::Store(shard, _) if shard.0 >= control.shards => {
                return refuse(&format!("there is no shard {}; the cluster has {}", shard.0, control.shards));
            }
            RestoreRequest::Begin { queues, .. } if control.queues != QueuePolicy::unlimited() => *queues = None,
            _ => {}
        }
        self.restore_request(request).await
    }

    pub(super) async fn restore_request(&self, request: RestoreRequest) -> Result<RestoreAnswer, Failure> {
        match request {
            RestoreRequest::Begin { backup, queues, message_queues } => {
                if self.confirmed_control().await?.restore.as_ref().is_some_and(|restore| restore.backup.is_none()) {
                    self.restore_settings(queues, message_queues).await.map_err(|error| match error {
                        QueueError::Unavailable => Failure::Temporary(error.to_string()),
                        error => Failure::Final(format!("its settings are refused: {error}")),
                    })?;
                }
                self.step_restore(RestoreStep::Begin(backup)).await?;
                let control = self.confirmed_control().await?;
                Ok(RestoreAnswer::Begun(control.shards, control.catalog.clone()))
            }
            RestoreRequest::Bans(bans) => match self.store_bans(BanChange::Add(bans), self.clock.cluster_ms()).await {
                Ok(_) => Ok(RestoreAnswer::Banned),
                Err(error @ BanFailure::Unavailable) => Err(Failure::Temporary(error.to_string())),
                Err(error) => Err(Failure::Final(format!("its bans are refused: {error}"))),
            },
            RestoreRequest::Store(..) if !self.must_restore() && !self.has_open_restore(Restore::is_sent) => {
                Err(Failure::Temporary("this node has no contact with a majority of the cluster".to_owned()))
            }
            RestoreRequest::Store(..) if self.log.is_full() => {
                Err(Failure::Temporary("this node's store is full; enlarge it".to_owned()))
            }
            RestoreRequest::Store(shard, batch) => {
                let (answer, answered) = oneshot::channel();
                self.host().restore(shard, batch, answer);
                let silent = || Failure::Temporary(format!("shard {} does not answer", shard.0));
                answered.await.ok().flatten().map(RestoreAnswer::Stored).ok_or_else(silent)
            }
            RestoreRequest::Complete(backup) => {
                self.step_restore(RestoreStep::Complete(backup)).await.map(|()| RestoreAnswer::Completed)
            }
            RestoreRequest::Restored => {
                let restore = self.confirmed_control().await?.restore.clone().filter(|restore| restore.is_complete);
                Ok(RestoreAnswer::Restored(restore.and_then(|restore| restore.backup)))
            }
        }
    }

    async fn restore_settings(
        &self,
        queues: Option<QueuePolicy>,
        mut declarations: Vec<Declaration>,
    ) -> Result<(), QueueError> {
        if let Some(queues) = queues {
            self.set_queue_policy(without_former_defaults(queues)).await?;
        }
        declarations.sort_by_key(Declaration::rank);
        for declaration in declarations {
            self.declare(Box::new(declaration)).await?;
        }
        Ok(())
    }

    async fn step_restore(&self, step: RestoreStep) -> Result<(), Failure> {
        match self.command(ControlRequest::Restore(step)).await {
            Some(ControlAnswer::Done(_)) => Ok(()),
            Some(_) => Err(Failure::Final(
                "the cluster has begun to restore another backup; name that one again, or empty the data of all nodes"
                    .to_owned(),
            )),
            None => Err(Failure::Temporary("no majority of the cluster answers".to_owned())),
        }
    }
}

/// Why a node is not ready while this restore is open.
pub(super) fn describe_restore(restore: &Restore) -> String {
    match (restore.is_sent(), restore.backup) {
        (true, None) => "the cluster awaits a restore; send it a backup with `mqtt-broker ctl backup restore`".into(),
        (true, Some(_)) => {
            "the cluster receives a restore; if `mqtt-broker ctl backup restore` has ended, run it again".into()
        }
        (false, _) => {
            format!("waits until {} has restored the backup that its restore_from names; see its log", restore.restorer)
        }
    }
}

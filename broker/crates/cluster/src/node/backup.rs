//! A node's answers to the program that takes a backup: it finds a consistent cut, and passes on requests about captures. It keeps
//! nothing, so each request may go to another node.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::ShardId;
use mqtt_shard::backup::{BackupAnswer, BackupRequest, Cut, Failure, ShardPosition, is_consistent};
use tokio::time::Instant;

use crate::control::rpc::{ControlRequest, ControlResponse};
use crate::control::state::{Control, ControlAnswer};
use crate::limits::{CAPTURE_ANSWER_TIMEOUT, RELAY_PAUSE_MAX};
use crate::node::ClusterNode;

/// Timeout of a leader's answer about its position.
const POSITION_TIMEOUT: Duration = Duration::from_secs(1);

impl ClusterNode {
    pub(super) async fn backup_request(&self, request: BackupRequest) -> Result<BackupAnswer, Failure> {
        match request {
            BackupRequest::Positions => {
                let shards = self.control_to_back_up().await?.shards;
                Ok(BackupAnswer::Positions(self.myself().node, self.positions(shards, false).await?))
            }
            BackupRequest::Cut => self.cut().await,
            BackupRequest::Capture { node, backup, request } => {
                match self.ask_node(node, &ControlRequest::Capture(backup, request), CAPTURE_ANSWER_TIMEOUT).await {
                    Some(ControlResponse::Capture(answer)) => answer.map(BackupAnswer::Capture),
                    _ => Err(Failure::Temporary(format!(
                        "node {node}, which has replicas for the backup, does not answer"
                    ))),
                }
            }
        }
    }

    /// The control state with every change that was confirmed before the call.
    pub(super) async fn confirmed_control(&self) -> Result<Rc<Control>, Failure> {
        let control = match self.command(ControlRequest::ReadVersion).await {
            Some(ControlAnswer::Done(version)) => self.control_from(version).await,
            _ => None,
        };
        let why = "no majority of the cluster answers";
        control.filter(|control| control.cluster != 0).ok_or_else(|| Failure::Temporary(why.to_owned()))
    }

    async fn control_to_back_up(&self) -> Result<Rc<Control>, Failure> {
        let control = self.confirmed_control().await?;
        match control.open_restore() {
            None => Ok(control),
            Some(_) => Err(Failure::Final("the cluster is being restored; wait until it is ready".to_owned())),
        }
    }

    async fn cut(&self) -> Result<BackupAnswer, Failure> {
        let shards = self.control_to_back_up().await?.shards;
        let found = self.consistent_positions(shards).await;
        // A leader that misses this resumes by itself.
        let _ = self.positions(shards, false).await;
        // After the cut, so that it has every queue that a shard has.
        let (shards, control) = (found?, self.control_to_back_up().await?);
        let cut = Box::new(Cut {
            cluster: control.cluster,
            release: self.config.version.clone(),
            time_ms: self.clock.cluster_ms(),
            factor: control.factor,
            queues: control.queues.clone(),
            catalog: control.catalog.clone(),
            shards,
        });
        let bans: Vec<_> = control.bans.in_force(cut.time_ms).cloned().collect();
        Ok(if bans.is_empty() { BackupAnswer::Cut(cut) } else { BackupAnswer::CutWithBans(cut, bans) })
    }

    /// The leaders pause their relays, so those in flight soon arrive. The pause only makes a consistent cut likely; the check makes it
    /// certain.
    async fn consistent_positions(&self, shards: u16) -> Result<Vec<ShardPosition>, Failure> {
        let deadline = Instant::now() + RELAY_PAUSE_MAX;
        while Instant::now() < deadline {
            let positions = self.positions(shards, !faults::has(Bug::CutAnywhere)).await?;
            if is_consistent(&positions) || faults::has(Bug::CutAnywhere) {
                return Ok(positions);
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        Err(Failure::Temporary("messages between shards do not arrive".to_owned()))
    }

    /// Asks all leaders at the same time.
    async fn positions(&self, shards: u16, pauses: bool) -> Result<Vec<ShardPosition>, Failure> {
        let ask = async |shard: ShardId| {
            let (leader, _) = self.routes.borrow().leader(shard)?;
            match self.ask_node(leader, &ControlRequest::Position(shard, pauses), POSITION_TIMEOUT).await? {
                ControlResponse::Position(position) => Some(position),
                _ => None,
            }
        };
        let answers = join_all((0..shards).map(ShardId).map(ask)).await.into_iter().enumerate();
        let silent = |shard| format!("shard {shard} has no leader that answers");
        answers.map(|(shard, position)| position.ok_or_else(|| Failure::Temporary(silent(shard)))).collect()
    }
}

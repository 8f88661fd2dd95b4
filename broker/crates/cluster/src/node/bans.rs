//! The requests of administrators about bans. A change goes to the control group, whose replica on each node hands the bans to the
//! workers. It is answered when all members enforce it, or have had a moment to; one that is away catches up before it serves again.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use mqtt_shard::ban::{Ban, BanChange, BanError, BanKind};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::control::rpc::ControlRequest;
use crate::control::state::{Control, ControlAnswer};
use crate::node::ClusterNode;
use crate::node::admin::send;

/// How long a request waits for a leader of the control group: enough for an election.
const LEADER_WAIT: Duration = Duration::from_secs(2);
/// The pause between two attempts to reach it.
const LEADER_POLL: Duration = Duration::from_millis(50);
/// How long the answer to a change waits for the members to enforce it.
const ENFORCED_WAIT: Duration = Duration::from_millis(1_500);
/// The pause between two checks of that.
const ENFORCED_POLL: Duration = Duration::from_millis(2);

/// An administrator's request about bans.
#[derive(Debug)]
pub enum BanRequest {
    /// Reads the bans in force, ordered by kind and value.
    List(oneshot::Sender<Result<Vec<Ban>, BanFailure>>),
    /// Adds or replaces a [checked](Ban::checked) ban, from now on for so many seconds or for ever. Receives it with its times.
    Add(Ban, Option<u32>, oneshot::Sender<Result<Ban, BanFailure>>),
    /// Lifts a ban.
    Remove(BanKind, Arc<str>, oneshot::Sender<Result<(), BanFailure>>),
}

/// Why the bans were not read or changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BanFailure {
    /// The control group refuses the change.
    #[error(transparent)]
    Refused(#[from] BanError),
    /// No majority has answered; a change may still take effect.
    #[error(
        "no majority of the cluster has answered; `mqtt-broker ctl status` names the nodes to start, then try again"
    )]
    Unavailable,
}

impl ClusterNode {
    pub(super) async fn ban_request(&self, request: BanRequest) {
        match request {
            BanRequest::List(answer) => send(answer, self.list_bans().await),
            BanRequest::Add(ban, seconds, answer) => send(answer, self.add_ban(ban, seconds).await),
            BanRequest::Remove(kind, value, answer) => send(answer, self.remove_ban(kind, value).await),
        }
    }

    async fn list_bans(&self) -> Result<Vec<Ban>, BanFailure> {
        Ok(self.control_with_bans().await?.bans.in_force(self.clock.cluster_ms()).cloned().collect())
    }

    async fn add_ban(&self, ban: Ban, seconds: Option<u32>) -> Result<Ban, BanFailure> {
        self.control_with_bans().await?;
        let now_ms = self.clock.cluster_ms();
        let expires_at_ms = seconds.map(|seconds| now_ms.saturating_add(u64::from(seconds) * 1000));
        let ban = Ban { created_at_ms: now_ms, expires_at_ms, ..ban };
        self.await_bans_everywhere(self.store_bans(BanChange::Add(vec![ban.clone()]), now_ms).await?).await;
        Ok(ban)
    }

    async fn remove_ban(&self, kind: BanKind, value: Arc<str>) -> Result<(), BanFailure> {
        self.control_with_bans().await?;
        self.await_bans_everywhere(self.store_bans(BanChange::Remove(kind, value), self.clock.cluster_ms()).await?)
            .await;
        Ok(())
    }

    /// The confirmed control state. This node has a lease then, and so knows the cluster's time.
    async fn control_with_bans(&self) -> Result<Rc<Control>, BanFailure> {
        let confirmed = async {
            loop {
                if self.has_lease()
                    && self.current_control().is_some()
                    && let Ok(control) = self.confirmed_control().await
                {
                    return control;
                }
                sleep(LEADER_POLL).await;
            }
        };
        timeout(LEADER_WAIT, confirmed).await.map_err(|_| BanFailure::Unavailable)
    }

    /// Has the control group apply a change, and returns the version from which it holds.
    pub(super) async fn store_bans(&self, change: BanChange, now_ms: u64) -> Result<u64, BanFailure> {
        match self.command(ControlRequest::ChangeBans { change, now_ms }).await {
            Some(ControlAnswer::Done(version)) => Ok(version),
            Some(ControlAnswer::Unknown) => Err(BanError::Unknown.into()),
            Some(ControlAnswer::Refused) => Err(BanError::Full.into()),
            _ => Err(BanFailure::Unavailable),
        }
    }

    async fn await_bans_everywhere(&self, version: u64) {
        let (control, request) = (self.control().unwrap_or_default(), ControlRequest::AwaitBans(version));
        let others = control.reachable().map(|member| member.origin.node).filter(|node| *node != self.myself().node);
        join(self.await_bans(version), join_all(others.map(|node| self.ask_node(node, &request, ENFORCED_WAIT)))).await;
    }

    /// Waits until this node's workers enforce the bans of this version of the control state; `Outdated` if that takes too long.
    pub(super) async fn await_bans(&self, version: u64) -> ControlAnswer {
        let enforced = async {
            self.control_from(version).await?;
            let number = self.workers.borrow().bans_number();
            while !self.workers.borrow().have_applied_bans(number) {
                sleep(ENFORCED_POLL).await;
            }
            Some(ControlAnswer::Done(version))
        };
        timeout(ENFORCED_WAIT, enforced).await.ok().flatten().unwrap_or(ControlAnswer::Outdated)
    }
}

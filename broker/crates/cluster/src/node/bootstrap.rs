//! How this node bootstraps a cluster (contract K11). Several nodes may have been told to; only one does.

use std::io;
use std::time::Duration;

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::NodeId;
use tokio::time::Instant;

use crate::control::bootstrap::{BootstrapRight, PeerObservations, may_bootstrap};
use crate::control::restore::RestoreStep;
use crate::control::rpc::{ControlRequest, ControlResponse};
use crate::control::state::{ControlAnswer, ControlCommand};
use crate::node::ClusterNode;
use crate::node::api::{BootstrapError, Founding};

/// How long a peer may take to give way.
const GIVE_WAY_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a node that gave way waits for the cluster that its peer bootstraps.
const GAVE_WAY_FOR: Duration = Duration::from_secs(15);

#[derive(Default)]
pub(super) struct Bootstrap {
    claim: Claim,
    /// An administrator has said that there never was a cluster, or that nothing is left of it.
    permitted: bool,
    /// It was the latter, which the new cluster records as a recovery.
    begins_anew: bool,
    /// Why this node has not bootstrapped a cluster, while it belongs to none.
    obstacle: Option<String>,
    /// This process has bootstrapped its cluster.
    has_founded: bool,
}

/// Whether this node is about to bootstrap a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Claim {
    #[default]
    None,
    /// It asks its peers to give way.
    Raised,
    /// All have.
    Won,
    /// It has left it to a peer at this time.
    GaveWay(Instant),
}

impl Bootstrap {
    pub(super) fn has_founded(&self) -> bool {
        self.has_founded
    }

    pub(super) fn obstacle(&self) -> Option<&str> {
        self.obstacle.as_deref()
    }

    pub(super) fn set_obstacle(&mut self, obstacle: Option<String>) {
        self.obstacle = obstacle;
    }

    fn right(&self, configured: &Founding) -> BootstrapRight {
        match configured {
            _ if self.permitted => BootstrapRight::Granted,
            Founding::ToRestore(founding) | Founding::ToReceive(founding) => self.right(founding),
            Founding::Alone => BootstrapRight::Alone,
            Founding::Allowed => BootstrapRight::Named,
            Founding::While(granted) if granted() => BootstrapRight::Granted,
            Founding::Never | Founding::While(_) => BootstrapRight::None,
        }
    }

    /// The peers have answered the claim. True if it stands: all gave way, and this node did not meanwhile.
    fn decide(&mut self, peers_gave_way: bool, now: Instant) -> bool {
        let won = peers_gave_way && self.claim == Claim::Raised;
        self.claim = if won { Claim::Won } else { Claim::GaveWay(now) };
        won
    }

    /// Whether `me` gives way to a peer. Of several claims at the same time, that of the lowest id stands.
    fn give_way(&mut self, me: NodeId, to: NodeId, now: Instant) -> bool {
        let stands = self.claim == Claim::Won || (self.claim == Claim::Raised && me < to);
        if !stands {
            self.claim = Claim::GaveWay(now);
        }
        !stands
    }
}

impl ClusterNode {
    /// Whether to bootstrap a cluster now, `waited` after the start; if not, the reason.
    pub(super) fn may_bootstrap(&self, waited: Duration) -> Result<(), String> {
        let bootstrap = self.bootstrap.borrow();
        if matches!(bootstrap.claim, Claim::GaveWay(at) if at.elapsed() < GAVE_WAY_FOR) {
            return Err("a peer is about to found a cluster, which this node is to join".into());
        }
        // Such a peer may have the data of a cluster.
        if let Some(sentence) = self.links.incompatible() {
            return Err(sentence);
        }
        let (silent, unresolved) = self.links.unheard();
        let peers = PeerObservations { heard_of: self.links.heard_of(), silent, unresolved, waited };
        may_bootstrap(bootstrap.right(&self.config.founding), &peers)
    }

    /// Lets this node bootstrap a cluster, if it has no data and no peer belongs to one.
    pub(super) fn permit_bootstrap(&self) -> Result<(), BootstrapError> {
        if self.has_belonged() {
            return Err(BootstrapError::HasData);
        }
        if let Some(cluster) = self.links.heard_of() {
            return Err(BootstrapError::PeerBelongs(cluster));
        }
        self.bootstrap.borrow_mut().permitted = true;
        Ok(())
    }

    /// A person has decided that nothing is left of the cluster that this node's volume had: it bootstraps an empty one.
    pub(super) fn begin_anew(&self) -> Result<(), String> {
        if let Some(sentence) = self.links.incompatible().filter(|_| !self.has_belonged()) {
            return Err(sentence);
        }
        self.permit_bootstrap().map_err(|error| match error {
            BootstrapError::HasData => {
                "this node has data of a cluster; `mqtt-broker recover` without --begin-anew says how it can go on"
                    .into()
            }
            BootstrapError::PeerBelongs(_) => format!("{error} by itself"),
        })?;
        tracing::warn!("bootstraps an empty cluster, since nothing is left of the earlier one");
        self.bootstrap.borrow_mut().begins_anew = true;
        Ok(())
    }

    /// Bootstraps a cluster, unless a peer is about to.
    pub(super) async fn bootstrap(&self) -> anyhow::Result<()> {
        self.bootstrap.borrow_mut().claim = Claim::Raised;
        let peers_gave_way = faults::has(Bug::FoundWithoutHearing) || self.peers_give_way().await;
        if !self.bootstrap.borrow_mut().decide(peers_gave_way, Instant::now()) {
            return Ok(());
        }
        let created = self.create_cluster().await;
        self.bootstrap.borrow_mut().claim = Claim::None;
        created
    }

    /// Asks all linked peers to bootstrap nothing themselves.
    async fn peers_give_way(&self) -> bool {
        for peer in self.links.peers() {
            let ask = ControlRequest::GiveWay(self.myself());
            // A peer that has gone does not object.
            if let Some(ControlResponse::GivesWay(false)) = self.ask_node(peer.node(), &ask, GIVE_WAY_TIMEOUT).await {
                tracing::warn!(
                    peer = peer.name,
                    "bootstrap deferred: this peer bootstraps a cluster, or has data of one"
                );
                return false;
            }
        }
        true
    }

    pub(super) fn give_way(&self, to: NodeId) -> bool {
        !self.has_belonged() && self.bootstrap.borrow_mut().give_way(self.myself().node, to, Instant::now())
    }

    async fn create_cluster(&self) -> anyhow::Result<()> {
        let (me, shards, factor) = (self.myself().node, self.config.shards, self.config.factor);
        // Any number but 0 that no other cluster has. It is on the volume before anything is promised in its name.
        let cluster = me.0 | 1;
        self.save_identity(cluster, true).await?;
        self.create_shards(shards).await?;
        if self.control.borrow().group().is_none() {
            self.start_control().await?;
        }
        let Some(control) = self.control.borrow().group() else { return Ok(()) };
        if !control.is_initialized().await {
            control.initialize(&[me].into()).await?;
        }
        let mut leadership = control.leadership();
        let led = leadership.wait_for(|leadership| leadership.ready);
        tokio::time::timeout(Duration::from_secs(5), led).await??;
        // Before the cluster exists: no node can have joined.
        let (version, checked) = (self.config.initial_version, control.with(|control| control.version));
        self.apply(ControlCommand::SetVersion { version, checked }).await?;
        // An earlier attempt may have had another configuration.
        let restorer = match self.config.founding {
            Founding::ToRestore(_) => Some(self.config.name.clone()),
            Founding::ToReceive(_) => Some(String::new()),
            _ => None,
        };
        if control.with(|control| control.cluster == 0 && (restorer.is_some() || control.restore.is_some())) {
            self.apply(ControlCommand::Restore(RestoreStep::Expect(restorer))).await?;
        }
        let is_forming = factor != Some(1) && !matches!(self.nodes_awaited(), Ok(..=1));
        if control.with(|control| control.cluster == 0 && control.is_forming != is_forming) {
            self.apply(ControlCommand::SetForming(is_forming)).await?;
        }
        let (queues, founder) = (self.config.queues.clone(), self.joiner());
        let version = self.apply(ControlCommand::Found { cluster, shards, factor, queues, founder }).await?;
        tracing::info!(shards, "bootstrapped the cluster");
        self.bootstrap.borrow_mut().has_founded = true;
        self.save_identity(cluster, false).await?;
        self.belongs_from(version);
        if self.bootstrap.borrow().begins_anew {
            let at_ms = self.clock.wall_ms();
            self.propose(ControlCommand::Recover { number: 1, at_ms, given_up: Vec::new() }).await;
        }
        Ok(())
    }

    /// Proposes a command that has to succeed, and returns the version from which it holds.
    async fn apply(&self, command: ControlCommand) -> anyhow::Result<u64> {
        match self.propose(command).await {
            Some(ControlAnswer::Done(version)) => Ok(version),
            other => anyhow::bail!("the control group answered {other:?}"),
        }
    }

    /// Erases what this node wrote when it was about to bootstrap a cluster, if it joins another one now: nobody has joined that.
    pub(super) async fn erase_unfinished_bootstrap(&self, joins: u64) -> io::Result<()> {
        if self.volume.borrow().unfinished_bootstrap().is_none_or(|cluster| cluster == joins) {
            return Ok(());
        }
        for group in self.log.groups() {
            let _busy = self.replicas.occupy_to_start(group)?;
            self.stop_replica(group).await;
            self.log.group(group).erase(None).await?;
        }
        Ok(())
    }
}

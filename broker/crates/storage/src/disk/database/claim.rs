//! A process's claim to a node's files. It succeeds when the previous process has closed its connections, or has stopped its heartbeats.
//!
//! A server keeps the connections of a dead machine for minutes or hours, so they do not prove that a process lives. To take a living
//! one for dead loses nothing: it can write no more.

use std::io;

use mqtt_model::identity::{NodeId, NodeIncarnation};
use tokio::time::{Instant, sleep};

use super::server::{Claimed, Failure, Server, within};
use crate::limits;

/// Silence is counted in answers and not in time: while the server stands still, it gets no heartbeats either.
const SILENT_POLLS_MAX: u128 = limits::DATABASE_HEARTBEAT_TIMEOUT.as_millis() / limits::DATABASE_RETRY.as_millis();

/// The role in which a process claims a node.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Claimant {
    /// As this node itself, which gets this id if it is new.
    Itself(NodeId),
    /// As another node, in place of the process that made this start and is given up: it may still be connected.
    InPlaceOf(NodeIncarnation),
}

impl Claimant {
    /// Whether the process that was the node last, at its start `starts`, may lose it although it is connected.
    fn deposes(self, starts: u64) -> bool {
        matches!(self, Claimant::InPlaceOf(gone) if gone.incarnation.0 == starts)
    }

    /// The adoption of a node that is in use fails at once: either the node has come back, or another member is adopting it.
    fn in_use(self, node: &str, address: Option<String>) -> Failure {
        let from = address.map(|address| format!(", which is connected from {address}")).unwrap_or_default();
        let reason = format!(
            "node {node} is in use by another process{from}: stop that one, or give this one another node.name"
        );
        match self {
            Claimant::Itself(_) => Failure::Away(reason),
            Claimant::InPlaceOf(_) => Failure::Refused(reason),
        }
    }
}

/// The process that was a node last.
pub(super) struct Holder<P> {
    pub process: P,
    /// The number of its start.
    pub starts: u64,
    pub presence: Presence,
}

/// The state of a process, as the database sees it.
pub(super) enum Presence {
    /// It has no connection, or it is this process itself.
    Gone,
    /// It may be connected.
    Connected {
        address: Option<String>,
        /// Changes with each of its heartbeats and writes. Without it, the process counts as alive.
        heartbeat: Option<String>,
    },
    /// Unknown, for this reason.
    Unknown(String),
}

/// Becomes the node, as soon as the database answers and no other process is that node.
pub(super) async fn claim(server: &mut impl Server, claimant: Claimant) -> io::Result<Claimed> {
    let begun = Instant::now();
    let mut told = false;
    loop {
        let reason = match attempt(server, claimant).await {
            Ok(claimed) => return Ok(claimed),
            Err(Failure::Refused(reason) | Failure::Misconfigured(reason)) => return Err(io::Error::other(reason)),
            Err(Failure::Away(reason) | Failure::Full(reason)) => reason,
        };
        if begun.elapsed() > limits::DATABASE_START_TIMEOUT {
            return Err(io::Error::other(reason));
        }
        if !std::mem::replace(&mut told, true) {
            tracing::warn!(reason, "the database cannot be used yet; trying again");
        }
        sleep(limits::DATABASE_RETRY).await;
    }
}

async fn attempt<S: Server>(server: &mut S, claimant: Claimant) -> Result<Claimed, Failure> {
    let mut connection = server.connect().await?;
    // Only a start is refused. A node that runs reports such standbys, since adding one must not stop the cluster.
    if let Claimant::Itself(_) = claimant
        && let Some(standbys) = within(limits::DATABASE_REQUEST_TIMEOUT, S::weak_standbys(&mut connection)).await?
    {
        server.weak_servers().admit(&standbys.what, standbys.remedy)?;
    }
    within(limits::DATABASE_REQUEST_TIMEOUT, server.prepare(&mut connection, claimant)).await?;
    let holder = outlast(server, &mut connection, claimant).await?;
    within(limits::DATABASE_REQUEST_TIMEOUT, server.claim(&mut connection, claimant, holder)).await
}

/// Watches the node's last process, and returns it when it may be replaced. Fails at its first heartbeat.
async fn outlast<S: Server>(
    server: &S,
    connection: &mut S::Connection,
    claimant: Claimant,
) -> Result<S::Process, Failure> {
    let mut first_seen = None;
    let mut silent_polls = 0;
    loop {
        let Holder { process, starts, presence } =
            within(limits::DATABASE_REQUEST_TIMEOUT, server.holder(connection, claimant)).await?;
        let (address, heartbeat) = match presence {
            _ if claimant.deposes(starts) => return Ok(process),
            Presence::Gone => return Ok(process),
            Presence::Unknown(reason) => return Err(Failure::Refused(reason)),
            Presence::Connected { address, heartbeat } => (address, heartbeat),
        };
        let seen = heartbeat.map(|heartbeat| (starts, heartbeat));
        if seen.is_none() || *first_seen.get_or_insert_with(|| seen.clone()) != seen {
            return Err(claimant.in_use(server.node(), address));
        }
        if silent_polls == SILENT_POLLS_MAX {
            let seconds = limits::DATABASE_HEARTBEAT_TIMEOUT.as_secs();
            tracing::info!(
                node = server.node(),
                "the node's last process has sent no heartbeat for {seconds} seconds; replacing it"
            );
            return Ok(process);
        }
        silent_polls += 1;
        sleep(limits::DATABASE_RETRY).await;
    }
}

/// Why nobody can take the place of a node.
pub(super) fn unknown(node: &str) -> Failure {
    Failure::Refused(format!("it has no state of node {node}: does that node store its state elsewhere?"))
}

pub(super) fn taken(node: &str) -> Failure {
    Failure::Away(format!("another process became node {node} at the same moment"))
}

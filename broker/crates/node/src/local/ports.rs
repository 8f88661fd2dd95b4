//! Finds a port that another program has, before any node starts. Otherwise one node would fail, and the others would run without it.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};

use anyhow::{Result, ensure};
use tokio::time::{Instant, sleep};

use super::files::Node;
use super::{END_POLL_INTERVAL, STOP_TIMEOUT, note};

/// Fails if an address of a node is in use. The nodes of a run that was killed outlive it for a moment, so it waits for those. Their
/// ports for the admin API and for peers tell them from another broker.
pub(super) async fn wait_until_free(nodes: &[Node]) -> Result<()> {
    let mut deadline = Instant::now();
    if nodes.iter().flat_map(inner_addresses).any(is_taken) {
        note("waiting for the nodes of an earlier run to stop");
        deadline += STOP_TIMEOUT;
    }
    for node in nodes {
        let of_clients = node.config.listeners.iter().flat_map(|listen| listen.addresses.clone());
        for address in of_clients.chain(inner_addresses(node)) {
            while is_taken(address) {
                ensure!(
                    Instant::now() < deadline,
                    "{} needs {address}, which another program uses: stop that, or choose other ports, as with --port 11883",
                    node.name
                );
                sleep(END_POLL_INTERVAL).await;
            }
        }
    }
    Ok(())
}

fn inner_addresses(node: &Node) -> impl Iterator<Item = SocketAddr> {
    let of_peers = node.config.cluster.as_ref().and_then(|peers| peers.listen.parse::<SocketAddr>().ok());
    node.config.admin.iter().map(|admin| admin.listen).chain(of_peers)
}

fn is_taken(address: SocketAddr) -> bool {
    TcpListener::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}

//! Finds a port that another program has, before any node starts. Otherwise one node would fail, and the others would run without it.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};

use anyhow::{Result, ensure};

use super::files::Node;

/// Fails if an address of the node is in use.
pub(super) fn check_free(node: &Node) -> Result<()> {
    let of_clients = node.config.listeners.iter().flat_map(|listen| listen.addresses.clone());
    let of_peers = node.config.cluster.as_ref().and_then(|peers| peers.listen.parse::<SocketAddr>().ok());
    for address in of_clients.chain(node.config.admin.iter().map(|admin| admin.listen)).chain(of_peers) {
        ensure!(
            !TcpListener::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse),
            "{} needs {address}, which another program uses: stop that, or choose other ports, as with --port 11883",
            node.name
        );
    }
    Ok(())
}

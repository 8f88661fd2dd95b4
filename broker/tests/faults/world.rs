//! The network of the nodes, and what can be done to it.
//!
//! The test runs in user, network, mount and process namespaces of its own (see `main`), so it needs no right on the machine,
//! leaves nothing behind, and disturbs no other test. There, node i is 10.77.0.(i + 1) behind a bridge, where the clients are.

use std::net::SocketAddr;
use std::process::Command;
use std::rc::Rc;

use anyhow::{Result, ensure};
use tokio::net::TcpStream;

use crate::faults::client::{Dial, Wire};

/// The maximum number of nodes; those from [`FOUNDERS`] on are started when the cluster grows.
pub(crate) const NODES: usize = 5;
/// Nodes that create the cluster.
pub(crate) const FOUNDERS: usize = 3;

/// An unused Ethernet address: packets to it are lost silently.
const NOBODY: &str = "02:00:00:00:00:99";

/// Connects to the broker at this address.
pub(crate) fn dial(address: SocketAddr) -> Dial {
    Rc::new(move || {
        Box::pin(async move {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            let wire: Wire = Box::new(stream);
            Ok(wire)
        })
    })
}

/// Runs a shell command; the error contains its output.
pub(crate) fn shell(command: &str) -> Result<()> {
    let output = Command::new("sh").args(["-c", command]).output()?;
    ensure!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// Creates the bridge, and a namespace and a link for each node.
pub(crate) fn make_network() -> Result<()> {
    shell(
        "mount -t tmpfs run /run && mkdir /run/netns && ip link set lo up && ip link add bridge0 type bridge && \
         ip addr add 10.77.0.254/24 dev bridge0 && ip link set bridge0 up",
    )?;
    for node in 0..NODES {
        let inside = format!("nsenter --net=/run/netns/node{node}");
        shell(&format!(
            "ip netns add node{node} && ip link add link{node} type veth peer name eth0 netns node{node} && \
             ip link set link{node} master bridge0 up && {inside} ip addr add {}/24 dev eth0 && \
             {inside} ip link set eth0 up && {inside} ip link set lo up",
            ip(node)
        ))?;
    }
    Ok(())
}

/// The address of a node.
pub(crate) fn ip(node: usize) -> String {
    format!("10.77.0.{}", node + 1)
}

/// Whether the kernel can delay and drop packets.
pub(crate) fn has_netem() -> bool {
    let works = shell("tc qdisc add dev bridge0 root netem delay 1ms").is_ok();
    let _ = shell("tc qdisc del dev bridge0 root");
    works
}

/// Delays each packet that leaves the node, and loses some; needs [`has_netem`].
pub(crate) fn degrade(node: usize, delay_ms: u32, loss_percent: u32) -> Result<()> {
    let jitter_ms = delay_ms / 2;
    shell(&format!(
        "nsenter --net=/run/netns/node{node} tc qdisc replace dev eth0 root netem delay {delay_ms}ms {jitter_ms}ms \
         loss {loss_percent}%"
    ))
}

/// Ends [`degrade`].
pub(crate) fn restore(node: usize) {
    let _ = shell(&format!("nsenter --net=/run/netns/node{node} tc qdisc del dev eth0 root"));
}

/// Silently drops everything that `from` sends to `to`.
pub(crate) fn cut_one_way(from: usize, to: usize) -> Result<()> {
    let to = ip(to);
    shell(&format!("nsenter --net=/run/netns/node{from} ip neigh replace {to} lladdr {NOBODY} dev eth0 nud permanent"))
}

/// Drops everything between the two nodes.
pub(crate) fn cut(one: usize, other: usize) -> Result<()> {
    cut_one_way(one, other)?;
    cut_one_way(other, one)
}

/// Ends all cuts.
pub(crate) fn heal() -> Result<()> {
    for node in 0..NODES {
        shell(&format!("nsenter --net=/run/netns/node{node} ip neigh flush dev eth0 nud permanent"))?;
    }
    Ok(())
}

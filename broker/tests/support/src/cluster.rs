//! A cluster of broker processes on the loopback interface.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use crate::authority::Authority;
use crate::broker::{Broker, free_address, program};

/// The nodes, and their addresses for clients.
pub struct Cluster {
    pub brokers: Vec<Broker>,
    pub addresses: Vec<SocketAddr>,
    /// The folder of the peer certificates.
    pub pki: tempfile::TempDir,
    pub configs: Vec<String>,
}

/// The addresses and certificates of a cluster whose nodes may not run yet.
pub struct Plan {
    pub addresses: Vec<SocketAddr>,
    peers: Vec<String>,
    pki: tempfile::TempDir,
}

/// Lets `mqtt-broker local` write a cluster's files into `folder`, and returns the command line of each node.
pub fn local_commands(folder: &Path, nodes: usize, port: u16) -> Result<Vec<Vec<String>>> {
    let mut local = Command::new(program());
    local.args(["local", "--print", "--nodes", &nodes.to_string(), "--port", &port.to_string(), "--data-dir"]);
    let printed = local.arg(folder).output().with_context(|| format!("running {local:?}"))?;
    ensure!(printed.status.success(), "local --print: {}", String::from_utf8_lossy(&printed.stderr));
    let lines = String::from_utf8(printed.stdout)?;
    Ok(lines.lines().map(|line| line.split_whitespace().skip(1).map(str::to_owned).collect()).collect())
}

impl Plan {
    pub fn new(nodes: usize) -> Plan {
        let pki = tempfile::tempdir().unwrap();
        Authority::new(pki.path(), "ca").sign("node", &["localhost", "127.0.0.1"]);
        let peers = (0..nodes).map(|_| free_address().to_string()).collect();
        Plan { addresses: (0..nodes).map(|_| free_address()).collect(), peers, pki }
    }

    /// A node's configuration, without its storage and replication.
    pub fn config(&self, node: usize, workers: u16) -> String {
        let (address, own, peers, pki) =
            (self.addresses[node], &self.peers[node], &self.peers, self.pki.path().display());
        format!(
            "node: {{ name: node-{node}, workers: {workers} }}\n\
             listeners: [{{ url: \"mqtt://{address}\", allow_anonymous: true }}]\n\
             cluster:\n  listen: \"{own}\"\n  peers: {peers:?}\n  bootstrap: node-0\n  \
             tls: {{ ca_file: {pki}/ca.crt, cert_file: {pki}/node.crt, key_file: {pki}/node.key }}\n"
        )
    }
}

impl Cluster {
    /// Starts the nodes with these additional lines of configuration, and waits until all are ready.
    pub fn start(nodes: usize, more: &str) -> Cluster {
        Cluster::start_with_shards(nodes, 4, more)
    }

    /// The same with another number of shards.
    pub fn start_with_shards(nodes: usize, shards: u16, more: &str) -> Cluster {
        let cluster = Cluster::spawn_all(nodes, shards, more);
        for broker in &cluster.brokers {
            broker.until_ready();
        }
        cluster
    }

    /// The same without waiting.
    pub fn spawn_all(nodes: usize, shards: u16, more: &str) -> Cluster {
        Cluster::spawn_with_workers(nodes, 1, shards, more)
    }

    /// Starts nodes with this many workers each, without waiting.
    pub fn spawn_with_workers(nodes: usize, workers: u16, shards: u16, more: &str) -> Cluster {
        let plan = Plan::new(nodes);
        let more = format!("data_dir: FOLDER/data\nreplication: {{ shards: {shards} }}\n{more}");
        let configs: Vec<String> = (0..nodes).map(|node| plan.config(node, workers) + &more).collect();
        let brokers = configs.iter().map(|config| Broker::spawn(tempfile::tempdir().unwrap(), config)).collect();
        Cluster { brokers, addresses: plan.addresses, pki: plan.pki, configs }
    }

    /// Waits until every shard has all its replicas, so that any one node may fail.
    pub fn until_replicated(&self) {
        for broker in &self.brokers {
            broker.until_cluster("any node may fail", |cluster| cluster.failover_ready);
        }
    }

    /// Starts a node that does not run in this folder, without waiting.
    pub fn spawn(&self, node: usize, folder: tempfile::TempDir) -> Broker {
        Broker::spawn(folder, &self.configs[node])
    }

    /// Kills a node (SIGKILL), starts it with its data, and waits until it is ready.
    pub fn restart(&mut self, node: usize) {
        let folder = self.brokers.remove(node).kill();
        self.brokers.insert(node, Broker::start(folder, &self.configs[node]));
    }
}

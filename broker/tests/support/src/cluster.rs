//! A cluster of broker processes on the loopback interface.

use std::net::SocketAddr;

use crate::authority::Authority;
use crate::broker::{Broker, free_address};

/// The nodes, and their addresses for clients.
pub struct Cluster {
    pub brokers: Vec<Broker>,
    pub addresses: Vec<SocketAddr>,
    /// The folder of the peer certificates.
    pub pki: tempfile::TempDir,
    configs: Vec<String>,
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
            broker.until("it is ready", || broker.ask("GET /readyz").contains(" 200 "));
        }
        cluster
    }

    /// The same without waiting.
    pub fn spawn_all(nodes: usize, shards: u16, more: &str) -> Cluster {
        let pki = tempfile::tempdir().unwrap();
        let peers: Vec<SocketAddr> = (0..nodes).map(|_| free_address()).collect();
        let authority = Authority::new(pki.path(), "ca");
        authority.sign("node", &["localhost", "127.0.0.1"]);
        let [ca, certificate, key] =
            ["ca.crt", "node.crt", "node.key"].map(|name| pki.path().join(name).display().to_string());
        let all = peers.iter().map(ToString::to_string).collect::<Vec<_>>().join("\", \"");
        let mut cluster = Cluster { brokers: Vec::new(), addresses: Vec::new(), pki, configs: Vec::new() };
        for (number, peer) in peers.iter().enumerate() {
            let address = free_address();
            let config = format!(
                "node: {{ name: node-{number}, workers: 1 }}\ndata_dir: FOLDER/data\n\
                 listeners: [{{ url: \"mqtt://{address}\", allow_anonymous: true }}]\n\
                 cluster:\n  listen: \"{peer}\"\n  peers: [\"{all}\"]\n  bootstrap: node-0\n  tls: {{ ca_file: {ca}, cert_file: \
                 {certificate}, key_file: {key} }}\nreplication: {{ shards: {shards} }}\n{more}"
            );
            cluster.brokers.push(Broker::spawn(tempfile::tempdir().unwrap(), &config));
            cluster.addresses.push(address);
            cluster.configs.push(config);
        }
        cluster
    }

    /// Waits until every shard has all its replicas, so that any one node may fail.
    pub fn until_replicated(&self) {
        for broker in &self.brokers {
            broker.until("any node may fail", || broker.ask("GET /api/v1/cluster").contains("\"failover_ready\":true"));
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

//! Brokers of any release: alone, or as the nodes of a cluster.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;

use mqtt_test_support::authority::Authority;
use mqtt_test_support::broker::{Broker, free_address};
use serde_json::Value;
use tempfile::TempDir;

/// The line of the configuration for a data directory.
pub(crate) const FILES: &str = "data_dir: FOLDER/data";

/// A node without peers.
pub(crate) struct Alone {
    pub address: SocketAddr,
    pub config: String,
}

impl Alone {
    /// `place` is the line of the configuration that says where it stores its state.
    pub(crate) fn new(place: &str) -> Alone {
        let address = free_address();
        let config = format!(
            "node: {{ name: node, workers: 1 }}\nreplication: {{ shards: 2 }}\n{place}\n{}",
            listeners(address)
        );
        Alone { address, config }
    }

    pub(crate) fn spawn(&self, program: &Path, folder: TempDir) -> Broker {
        Broker::spawn_program(program, folder, &self.config)
    }

    pub(crate) fn start(&self, program: &Path, folder: TempDir) -> Broker {
        ready(self.spawn(program, folder))
    }
}

/// The addresses and certificates of a cluster that `node-0` founds.
pub(crate) struct Nodes {
    pub clients: Vec<SocketAddr>,
    pub peers: Vec<SocketAddr>,
    pub pki: TempDir,
}

impl Nodes {
    pub(crate) fn new(count: usize) -> Nodes {
        Nodes::with_peers((0..count).map(|_| free_address()).collect())
    }

    /// The nodes listen for each other on these addresses of one host.
    pub(crate) fn with_peers(peers: Vec<SocketAddr>) -> Nodes {
        let pki = tempfile::tempdir().unwrap();
        Authority::new(pki.path(), "authority").sign("node", &[&peers[0].ip().to_string()]);
        Nodes { clients: peers.iter().map(|_| free_address()).collect(), peers, pki }
    }

    /// Starts a node that has the first `known` nodes as its peers, with `more` lines of configuration. Indented ones continue
    /// `cluster`.
    pub(crate) fn spawn(&self, number: usize, program: &Path, folder: TempDir, known: usize, more: &str) -> Broker {
        Broker::spawn_program(program, folder, &self.config(number, known, more))
    }

    /// The configuration of such a node.
    pub(crate) fn config(&self, number: usize, known: usize, more: &str) -> String {
        let (pki, own, listeners) = (self.pki.path().display(), self.peers[number], listeners(self.clients[number]));
        let peers: Vec<String> = self.peers[..known].iter().map(|peer| format!("\"{peer}\"")).collect();
        format!(
            "node: {{ name: node-{number}, workers: 1 }}\n{FILES}\n{listeners}\n\
             cluster:\n  listen: \"{own}\"\n  advertise: \"{own}\"\n  peers: [{}]\n  bootstrap: node-0\n  \
             tls: {{ ca_file: {pki}/authority.crt, cert_file: {pki}/node.crt, key_file: {pki}/node.key }}\n{more}",
            peers.join(", "),
        )
    }
}

/// Anonymous clients connect also where there are stored users.
fn listeners(address: SocketAddr) -> String {
    format!("listeners: [{{ url: \"mqtt://{address}\", allow_anonymous: true }}]")
}

pub(crate) fn ready(broker: Broker) -> Broker {
    broker.until("it is ready", || broker.ask("GET /readyz").contains(" 200 "));
    broker
}

/// The body of the answer to a request; null if there is none.
pub(crate) fn json(broker: &Broker, request: &str) -> Value {
    let answer = broker.ask(request);
    answer.split_once("\r\n\r\n").and_then(|(_, body)| serde_json::from_str(body).ok()).unwrap_or_default()
}

pub(crate) fn log(folder: &Path) -> String {
    std::fs::read_to_string(folder.join("log")).unwrap()
}

/// The checksum of each file in the data directory of a broker's folder.
pub(crate) fn files(folder: &Path) -> BTreeMap<String, u32> {
    let entries = std::fs::read_dir(folder.join("data")).unwrap().map(Result::unwrap);
    let checksum = |path| crc32c::crc32c(&std::fs::read(path).unwrap_or_default());
    entries.map(|entry| (entry.file_name().into_string().unwrap(), checksum(entry.path()))).collect()
}

//! The brokers of a test, and their clients.

use std::net::SocketAddr;
use std::time::Duration;

use mqtt_test_support::cluster::Cluster;

use crate::order::broker::{Broker, free_address};
use crate::order::client::Client;
use crate::order::wire::*;

/// One node or a cluster, and where clients reach each node.
pub(crate) struct Nodes {
    brokers: Vec<Broker>,
    addresses: Vec<SocketAddr>,
    _keys: Option<tempfile::TempDir>,
}

fn config(name: &str, workers: u16, address: SocketAddr) -> String {
    format!(
        "node: {{ name: {name}, workers: {workers} }}\ndata_dir: FOLDER/data\n\
         listeners: [{{ url: \"mqtt://{address}\", allow_anonymous: true }}]\n"
    )
}

impl Nodes {
    pub(crate) fn one(workers: u16) -> Nodes {
        let address = free_address();
        let config = config("node", workers, address) + "replication: { shards: 4 }";
        let broker = Broker::start(tempfile::tempdir().unwrap(), &config);
        Nodes { brokers: vec![broker], addresses: vec![address], _keys: None }
    }

    /// Three nodes with two workers each.
    pub(crate) fn three() -> Nodes {
        let Cluster { brokers, addresses, pki, .. } = Cluster::spawn_with_workers(3, 2, 4, "");
        brokers.iter().for_each(Broker::until_ready);
        brokers[0].until("all shards have three replicas", || {
            let metrics = brokers[0].ask("GET /metrics");
            let lines = ["replication_factor 3", "shards_under_replicated 0", "shards_without_leader 0"];
            lines.iter().all(|line| metrics.contains(&format!("mqtt_broker_{line}\n")))
        });
        Nodes { brokers, addresses, _keys: Some(pki) }
    }

    /// A connected client of this node, or of the only one.
    pub(crate) fn connect(&self, node: usize, connect: &Connect) -> Client {
        let node = node % self.brokers.len();
        let mut connected = None;
        self.brokers[node].until("it accepts a client", || {
            let client = connected.insert(Client::dial(self.addresses[node], connect.version));
            client.send(&connect.bytes());
            client.receive().is_some_and(|answer| answer.first == 0x20 && answer.body[1] == 0)
        });
        connected.unwrap()
    }

    /// Stops a node during `act` and for a moment afterwards, which is too short for the others to react.
    pub(crate) fn while_standing_still(&self, node: usize, act: impl FnOnce()) {
        self.brokers[node].signal(libc::SIGSTOP);
        act();
        std::thread::sleep(Duration::from_millis(80));
        self.brokers[node].signal(libc::SIGCONT);
    }
}

/// Clean and persistent sessions of both versions, each with subscriptions at QoS 0 and 1. The client ids begin with `name`.
pub(crate) fn sessions(name: &str) -> Vec<(Connect, u8)> {
    let mut sessions = Vec::new();
    for (version, qos) in [(V3, 0), (V3, 1), (V5, 0), (V5, 1)] {
        sessions.push((Connect::clean(version, &format!("{name}-clean-{version:?}-{qos}")), qos));
        sessions.push((Connect::kept(version, &format!("{name}-persistent-{version:?}-{qos}")), qos));
    }
    sessions
}

/// The next message, which is acknowledged. Answers to the client's own packets are passed over, except that PUBREL is completed.
#[track_caller]
pub(crate) fn next_message(client: &mut Client) -> crate::order::client::Message {
    loop {
        let got = client.next();
        assert_ne!(got.first, 0xe0, "{got:?} instead of a message");
        if got.first == PUBREL {
            client.send(&packet(PUBCOMP, &got.body[..2]));
        } else if got.first >> 4 == 3 {
            let message = got.message(client.version);
            if message.qos() > 0 {
                client.send(&answer(if message.qos() == 1 { PUBACK } else { PUBREC }, message.id));
            }
            return message;
        }
    }
}

//! More clients connect and subscribe than the cluster can serve at a time (K17).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use mqtt_auth::{Acl, Policy};
use mqtt_model::message::QoS;
use mqtt_model::protocol::Version;
use mqtt_shard::bus::{ToCluster, ToWorker};
use mqtt_test_support::authority::Authority;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use super::fixture::*;
use crate::limits::REQUESTS_EFFICIENT;
use crate::listener::ListenerState;
use crate::listener::settings::{CertificateFiles, ClientCertificates, Listen, ListenTls, TlsVersion};

const WINDOW: usize = REQUESTS_EFFICIENT;
const WAITING: usize = 40;

fn opens(node: &Node) -> usize {
    node.cluster.borrow().told.iter().filter(|what| matches!(what, ToCluster::Open(_))).count()
}

async fn waiting(node: &Node) -> usize {
    node.counters(0).await;
    node.workers[0].counters.clients_waiting.load(Ordering::Relaxed) as usize
}

/// Clients whose CONNECTs fill the window, and others that wait.
async fn storm(node: &Node) -> (Vec<Client>, Vec<Client>) {
    node.cluster.borrow_mut().holds_openings = true;
    let (mut clients, before) = (Vec::new(), opens(node));
    for number in 0..WINDOW + WAITING {
        let mut client = node.open(0).await;
        client.connect_with_will(&format!("device {number}"), b"offline").await;
        clients.push(client);
    }
    assert_eq!((waiting(node).await, opens(node) - before), (WAITING, WINDOW));
    let others = clients.split_off(WINDOW);
    (clients, others)
}

fn answer(node: &Node) {
    node.cluster.borrow_mut().holds_openings = false;
    node.answer_openings();
}

#[test]
fn k17_connects_beyond_the_window_wait_and_none_is_refused() {
    run_test(async {
        let node = Node::start(1);
        let (mut first, mut others) = storm(&node).await;
        answer(&node);
        for client in first.iter_mut().chain(&mut others) {
            assert_eq!(client.receive().await[3], 0);
        }
        assert_eq!((waiting(&node).await, opens(&node)), (0, WINDOW + WAITING));
    });
}

#[test]
fn k17_a_client_that_leaves_while_it_waits_costs_no_command_and_no_slot() {
    run_test(async {
        let node = Node::start(1);
        let (_first, others) = storm(&node).await;
        drop(others);
        assert_eq!(node.counters(0).await.connections, WINDOW as u64);
        answer(&node);
        assert_eq!((waiting(&node).await, opens(&node)), (0, WINDOW));
    });
}

#[test]
fn k21_the_changed_rights_of_a_fleet_are_reported_as_fast_as_the_cluster_answers() {
    run_test(async {
        let node = Node::start(1);
        let set_rule = |rule: &str| {
            let mut policy = Policy { acl: Some(Arc::new(Acl::parse(rule).unwrap())), ..Policy::default() };
            policy.sources.access.suspension = Duration::from_secs(60);
            node.policy.send_replace(Arc::new(policy));
        };
        let reporters = async || {
            node.counters(0).await;
            node.counters(0).await;
            let of = |what: &ToCluster| match what {
                ToCluster::ReportRights { connection, .. } => Some(*connection),
                _ => None,
            };
            Vec::from_iter(node.cluster.borrow().told.iter().filter_map(of))
        };
        set_rule("topic plant/#");
        let mut clients = Vec::new();
        for number in 0..WINDOW + WAITING {
            let mut client = node.connect_persistent(0, Version::V5, &format!("device {number}")).await;
            client.subscribe("plant/#", QoS::AtLeastOnce, 1).await;
            clients.push(client);
        }
        set_rule("topic plants/#");
        let first = reporters().await;
        assert_eq!(first.len(), WINDOW);
        first.into_iter().for_each(|connection| node.command(0, ToWorker::RightsReported { connection }));
        assert_eq!(reporters().await.len(), WINDOW + WAITING);
    });
}

#[test]
fn k17_the_subscribe_of_a_connected_client_goes_before_waiting_connects() {
    run_test(async {
        let node = Node::start(1);
        let mut connected = node.connect_persistent(0, Version::V5, "connected").await;
        let _clients = storm(&node).await;
        connected.send_subscribe("a/#", QoS::AtLeastOnce).await;
        let is_subscribe = |what: &ToCluster| matches!(what, ToCluster::Subscribe { .. });
        node.counters(0).await;
        assert!(!node.cluster.borrow().told.iter().any(is_subscribe), "the window is full");
        node.cluster.borrow_mut().holds_openings = false;
        node.answer_openings_of("device 0");
        node.cluster.borrow_mut().holds_openings = true;
        assert_eq!(connected.receive().await[0], 0x90);
        let cluster = node.cluster.borrow();
        let before = cluster.told.iter().take_while(|what| !is_subscribe(what));
        assert!(before.filter(|what| matches!(what, ToCluster::Open(_))).count() <= WINDOW + 2);
    });
}

#[test]
fn k3_a_drain_refuses_the_clients_that_wait() {
    run_test(async {
        let node = Node::start(1);
        let (_first, mut others) = storm(&node).await;
        node.command(0, ToWorker::Drain { rate: 1, has_peers: true });
        for client in &mut others {
            assert_eq!(client.receive().await[3], 0x88);
        }
        assert_eq!(opens(&node), WINDOW);
    });
}

#[test]
fn k3_waiting_clients_outlast_a_short_loss_of_the_lease_and_are_refused_after_a_long_one() {
    run_test(async {
        let node = Node::start(1);
        let (_first, mut others) = storm(&node).await;
        node.command(0, ToWorker::Serving(false));
        assert_eq!(waiting(&node).await, WAITING);
        others.push(node.open(0).await);
        others[WAITING].connect_with_will("late", b"offline").await;
        assert_eq!(waiting(&node).await, WAITING + 1);
        for client in &mut others {
            assert_eq!(client.receive().await[3], 0x88);
        }
    });
}

fn tls_listener() -> Arc<ListenerState> {
    let folder = tempfile::tempdir().unwrap();
    Authority::new(folder.path(), "ca").sign("server", &["localhost"]);
    let [cert_file, key_file] = ["server.crt", "server.key"].map(|name| folder.path().join(name));
    let tls = ListenTls {
        certificates: vec![CertificateFiles { cert_file, key_file, key_password_file: None }],
        min_version: TlsVersion::V1_2,
        client_ca_file: None,
        crl_file: None,
        client_certificates: ClientCertificates::Optional,
        user_from: Default::default(),
    };
    let listen = Listen {
        url: String::new(),
        addresses: Vec::new(),
        anonymous: true,
        proxy_protocol: false,
        proxy_protocol_from: None,
        trusted_proxies: Vec::new(),
        origins: None,
        connections_max: None,
        connections_per_second: None,
        rate: Default::default(),
        tls: Some(tls),
        web_path: None,
    };
    Arc::new(ListenerState::new(&listen, &Arc::default()).unwrap())
}

#[test]
fn k17_a_tls_handshake_starts_only_when_the_window_has_room() {
    run_test(async {
        let (node, listener) = (Node::start(1), tls_listener());
        let address = node.listen_as(listener.clone());
        // Blocking, so that the paused clock does not advance.
        let socket = std::net::TcpStream::connect(address).unwrap();
        socket.set_nonblocking(true).unwrap();
        let mut socket = TcpStream::from_std(socket).unwrap();
        let _clients = storm(&node).await;
        // The handshake fails as soon as it starts.
        socket.write_all(b"no ClientHello").await.unwrap();
        assert_eq!((waiting(&node).await, listener.handshakes_failed.load(Ordering::Relaxed)), (WAITING + 1, 0));
        answer(&node);
        assert_eq!((waiting(&node).await, listener.handshakes_failed.load(Ordering::Relaxed)), (0, 1));
    });
}

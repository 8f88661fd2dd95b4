//! A broker that a program assembles from a worker and a cluster node, and the control group's state machine.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use mqtt_broker::auth::{AuthHandle, PasswordChecker};
use mqtt_broker::clock::Clock;
use mqtt_broker::cluster::control::state::{Control, ControlAnswer, ControlCommand, Proposal};
use mqtt_broker::cluster::node::api::{
    self, ClusterConfig, ClusterHandle, ClusterRequest, ClusterWorld, Founding, QueueError, QueueRequest,
};
use mqtt_broker::cluster::node::bans::{BanFailure, BanRequest};
use mqtt_broker::cluster::transport::net::alone::AloneNet;
use mqtt_broker::cluster_version::ClusterVersion;
use mqtt_broker::faults::{self, Bug};
use mqtt_broker::identity::{Incarnation, NodeId, NodeIncarnation};
use mqtt_broker::listener::Accepted;
use mqtt_broker::replication::StateMachine;
use mqtt_broker::shard::ban::{BanError, BanKind};
use mqtt_broker::shard::message_queue::QueueId;
use mqtt_broker::storage::{Log, MemoryDisk, Options};
use mqtt_broker::worker::{self, WorkerConfig};
use mqtt_model::encoding::encoded;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::{LocalSet, spawn_local};

const ORIGIN: NodeIncarnation = NodeIncarnation { node: NodeId(1), incarnation: Incarnation(1 << 20) };

fn config(initial_version: ClusterVersion) -> ClusterConfig {
    ClusterConfig {
        name: "embedded".into(),
        zone: String::new(),
        address: String::new(),
        listen: None,
        peers: Vec::new(),
        version: String::new(),
        founding: Founding::Alone,
        founded: Box::new(|| {}),
        outlived: Box::new(|_| {}),
        is_memory_scarce: Box::new(|| false),
        is_removed_user: Box::new(|_| false),
        congestion: Box::new(|| Duration::from_millis(500)),
        runnable_time: Box::new(|| None),
        initial_version,
        shards: 1,
        factor: None,
        queues: Default::default(),
        repair_after: Duration::from_secs(300),
        commit_delay: Duration::ZERO,
        take_over: None,
        settings: Default::default(),
        spans: None,
        seed: 1,
    }
}

/// Runs `test` once the broker serves. Then it ends the worker, which must end the node and close the handle.
async fn with_broker(version: ClusterVersion, test: impl AsyncFnOnce(&mut ClusterHandle, &mpsc::Sender<Accepted>)) {
    let run = async {
        let (to_cluster, from_workers) = mpsc::unbounded_channel();
        let (channels, handle) = worker::channels(1, &to_cluster).remove(0);
        let clock = Clock::system();
        let auth = AuthHandle::new(watch::channel(Arc::default()).1, Arc::new(PasswordChecker::idle()));
        let settings = WorkerConfig {
            index: 0,
            node: ORIGIN.node,
            auth,
            seed: 1,
            id_seed: [1; 32],
            clock: clock.clone(),
            memory: Arc::default(),
            client_log: Arc::default(),
            spans: None,
        };
        let worker = spawn_local(worker::run(settings, channels));

        let (log, _) = Log::open(Rc::new(MemoryDisk::default()), Options { identity: 1, limits: Default::default() })
            .await
            .unwrap();
        let world = ClusterWorld {
            origin: ORIGIN,
            net: Rc::new(AloneNet),
            log,
            from_workers,
            to_workers: vec![handle.commands],
            clock,
        };
        let (channels, mut cluster) = api::channels();
        channels.tell_start("opens its log");
        assert_eq!(cluster.status.borrow().not_ready, "starts, and opens its log");
        let node = spawn_local(api::run(config(version), world, channels));
        cluster.status.wait_for(|status| status.serving).await.unwrap();

        test(&mut cluster, &handle.accepted).await;

        drop(to_cluster);
        worker.abort();
        cluster.requests.closed().await;
        node.await.unwrap().unwrap();
    };
    tokio::time::timeout(Duration::from_secs(60), LocalSet::new().run_until(run)).await.unwrap();
}

async fn ask<T>(cluster: &ClusterHandle, request: impl FnOnce(oneshot::Sender<T>) -> ClusterRequest) -> T {
    let (answer, answered) = oneshot::channel();
    cluster.requests.send(request(answer)).await.unwrap();
    answered.await.unwrap()
}

#[tokio::test]
async fn a_persistent_session_gets_its_message_through_the_released_channels() {
    with_broker(ClusterVersion::NEWEST, async |_, accepted| {
        let connect = async |client_id: u8, session_present: u8, steps: &[(&[u8], &[u8])]| {
            let (mut client, server) = tokio::io::duplex(1024);
            assert!(accepted.send(Accepted::other(server, true)).await.is_ok());
            let connect = [&b"\x10\x0d\0\x04MQTT\x04\0\0\0\0\x01"[..], &[client_id]].concat();
            for (sent, expected) in [(&connect[..], &[0x20, 2, session_present, 0][..])].iter().chain(steps) {
                client.write_all(sent).await.unwrap();
                let mut received = vec![0; expected.len()];
                client.read_exact(&mut received).await.unwrap();
                assert_eq!(received, *expected);
            }
            client.write_all(b"\xe0\0").await.unwrap();
            client.read_to_end(&mut Vec::new()).await.unwrap();
        };
        // The first message of a session's queue is delivered with packet id 2.
        let publish = b"\x32\x06\0\x01t\0\x02x";
        connect(b's', 0, &[(b"\x82\x06\0\x01\0\x01t\x01", b"\x90\x03\0\x01\x01")]).await;
        connect(b'p', 0, &[(publish, b"\x40\x02\0\x02")]).await;
        connect(b's', 1, &[(b"", publish)]).await;
    })
    .await;
}

#[tokio::test]
async fn answers_and_the_status_name_a_released_version() {
    with_broker(ClusterVersion::V3, async |cluster, _| {
        let delete = |answer| ClusterRequest::MessageQueues(QueueRequest::Delete(QueueId(1), answer));
        let lift = |answer| ClusterRequest::Bans(BanRequest::Remove(BanKind::User, "u".into(), answer));
        assert_eq!(ask(cluster, delete).await, Err(QueueError::Version(ClusterVersion::V3)));
        let refusal = ask(cluster, lift).await.unwrap_err();
        assert_eq!(refusal, BanFailure::Version(ClusterVersion::V3));
        assert!(refusal.to_string().starts_with("bans need cluster version 4, and this cluster has 3"), "{refusal}");

        assert_eq!(ask(cluster, ClusterRequest::Finalize).await, Ok(ClusterVersion::V5));
        cluster.status.wait_for(|status| status.cluster_version == ClusterVersion::V5).await.unwrap();
        assert_eq!(ask(cluster, lift).await, Err(BanFailure::Refused(BanError::Unknown)));
    })
    .await;
}

#[test]
fn the_control_state_reads_every_version_up_to_5_and_refuses_later_ones() {
    for version in ClusterVersion::ALL {
        let (mut control, mut restored, mut answers) = (Control::default(), Control::default(), Vec::new());
        let proposal =
            Proposal { origin: ORIGIN, number: 1, command: ControlCommand::SetVersion { version, checked: 0 } };
        StateMachine::apply(&mut control, 1, &encoded(&proposal), &mut answers).unwrap();
        assert_eq!((answers[0].answer, control.cluster_version), (ControlAnswer::Done(control.version), version));
        restored.restore(&control.snapshot().to_bytes()).unwrap();
        assert_eq!(restored, control);
    }
    let set_version_6 = [1, 2, 3, 127, 0, 4, 0];
    let mut later = mqtt_cluster::control::state::Control::default();
    StateMachine::apply(&mut later, 1, &set_version_6, &mut Vec::new()).unwrap();
    assert!(StateMachine::apply(&mut Control::default(), 1, &set_version_6, &mut Vec::new()).is_err());
    let error = Control::default().restore(&later.snapshot().to_bytes()).unwrap_err();
    assert!(error.to_string().contains("it has cluster version 6"), "{error}");
}

#[test]
fn a_released_proposal_has_the_bytes_of_the_inner_one() {
    for (name, proposal) in mqtt_test_support::golden::samples::<Proposal>() {
        let inner: mqtt_cluster::control::state::Proposal = postcard::from_bytes(&encoded(&proposal)).unwrap();
        assert_eq!(inner.command, proposal.command.into(), "{name}");
    }
}

#[test]
fn a_planted_bug_reaches_the_broker() {
    faults::plant(Some(Bug::SkipFsync));
    assert_eq!(mqtt_model::faults::has(mqtt_model::faults::Bug::SkipFsync), cfg!(debug_assertions));
    assert_eq!((faults::has(Bug::ForgetVote), Bug::SkipFsync.name()), (false, "skip-fsync"));
}

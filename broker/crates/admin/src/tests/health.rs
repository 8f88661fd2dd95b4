//! `/healthz` and `/readyz`.

use super::*;

#[tokio::test]
async fn health_and_readiness_are_told_apart_and_in_words() {
    let address = start(Status { not_ready: "drains".into(), ..healthy() }, None).await;
    assert_eq!(ask(address, "GET /healthz", "").await.0, 200);
    let (code, words) = ask(address, "GET /readyz", "").await;
    assert_eq!((code, words.trim()), (503, "not ready: drains"));
    let address = start(healthy(), None).await;
    assert_eq!(ask(address, "GET /readyz", "").await.0, 200);
}

#[tokio::test]
async fn a_node_is_not_ready_before_it_has_offered_its_limits_of_queues() {
    let (channels, cluster) = api::channels();
    let _channels = channels.for_test(healthy());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (tried, queues_tried) = tokio::sync::watch::channel(false);
    let node = AdminState { queues_tried, ..state(cluster, Vec::new(), None) };
    tokio::spawn(serve(Some(AdminListeners { all: listener, probes: None, tls: None }), node));
    let (code, words) = ask(address, "GET /readyz", "").await;
    assert!(code == 503 && words.contains("limits of queues"), "{code} {words}");
    tried.send_replace(true);
    assert_eq!(ask(address, "GET /readyz", "").await.0, 200);
}

#[tokio::test]
async fn a_node_that_stands_still_is_neither_healthy_nor_ready() {
    let (address, heartbeat) = start_beating(healthy(), None).await;
    heartbeat.store(1, Ordering::Relaxed);
    assert_eq!(ask(address, "GET /healthz", "").await.0, 200);
    pass(limits::HEARTBEAT_SILENCE_MAX + Duration::from_secs(1)).await;
    for path in ["/healthz", "/readyz"] {
        let (code, words) = ask(address, &format!("GET {path}"), "").await;
        assert_eq!(code, 503, "{path}");
        assert!(words.contains("the cluster's thread has not moved for 31 s"), "{words}");
    }
    heartbeat.store(2, Ordering::Relaxed);
    assert_eq!(ask(address, "GET /healthz", "").await.0, 200);
    assert_eq!(ask(address, "GET /readyz", "").await.0, 200);
}

#[tokio::test(start_paused = true)]
async fn the_heart_of_a_running_node_beats() {
    use std::rc::Rc;

    use mqtt_cluster::links::net::alone::AloneNet;
    use mqtt_storage::{Log, MemoryDisk, Options};

    let (channels, cluster) = api::channels();
    let (_to_cluster, from_workers) = tokio::sync::mpsc::unbounded_channel();
    let origin = mqtt_model::identity::NodeIncarnation::default();
    let options = Options { identity: origin.node.0, limits: Default::default() };
    let config = api::ClusterConfig {
        name: "mqtt-0".into(),
        zone: String::new(),
        address: String::new(),
        listen: None,
        peers: Vec::new(),
        version: String::new(),
        founding: api::Founding::Never,
        outlived: Box::new(|_| {}),
        is_memory_scarce: Box::new(|| false),
        initial_version: mqtt_model::cluster_version::ClusterVersion::NEWEST,
        congestion: Box::new(|| Duration::from_millis(500)),
        thread_times: Box::new(|| None),
        founded: Box::new(|| {}),
        shards: 1,
        factor: None,
        nodes_awaited: Box::new(|| Ok(None)),
        queues: Default::default(),
        repair_after: std::time::Duration::from_secs(300),
        commit_delay: None,
        pause_max: mqtt_cluster::limits::PAUSE_MAX_DEFAULT,
        quotas: tokio::sync::watch::Sender::default().subscribe(),
        user_of_token: |_, _| None,
        take_over: None,
        settings: Default::default(),
        spans: None,
        seed: 1,
    };
    let local = tokio::task::LocalSet::new();
    let run = local.run_until(async move {
        let (log, _) = Log::open(Rc::new(MemoryDisk::default()), options).await.unwrap();
        let net = Rc::new(AloneNet);
        let world =
            api::ClusterWorld { origin, net, log, from_workers, to_workers: Vec::new(), clock: clock_for_admin_test() };
        let watch = async {
            let mut beats = Vec::new();
            while beats.len() < 3 {
                // Two intervals, because at the exact time of a heartbeat the order is random.
                tokio::time::sleep(2 * api::HEARTBEAT).await;
                beats.push(cluster.heartbeat.load(Ordering::Relaxed));
            }
            beats
        };
        tokio::select! {
            ended = api::run(config, world, channels) => panic!("it has ended: {ended:?}"),
            beats = watch => beats,
        }
    });
    let beats = run.await;
    assert!(beats[0] >= 1 && beats.is_sorted_by(|a, b| a < b), "{beats:?}");
}

#[tokio::test]
async fn a_node_without_a_cluster_is_healthy_but_not_ready_and_says_so() {
    let address = start(Status::default(), None).await;
    assert_eq!(ask(address, "GET /healthz", "").await.0, 200);
    let (code, words) = ask(address, "GET /readyz", "").await;
    assert_eq!((code, words.trim()), (503, "not ready: has not joined a cluster yet"));
    let (_, body) = ask(address, "GET /api/v1/cluster", "").await;
    let json: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!(json["initialised"], false);
}

//! A server with stand-ins for the cluster thread, the workers and the other members.

use super::*;

/// Starts a server for a node with this `status`, and answers its requests as the cluster would.
pub(super) async fn start(status: Status, token: Option<&str>) -> std::net::SocketAddr {
    start_beating(status, token).await.0
}

pub(super) fn stored_session(client_id: &str) -> StoredSession {
    StoredSession {
        client_id: client_id.into(),
        connected: false,
        session_expiry_seconds: 60,
        subscriptions: 1,
        queued_messages: 2,
        queued_bytes: 3,
        oldest_message_at_ms: Some(1_800_000_000_000),
        dropped_messages: 0,
        waits_for: None,
        queue_class: None,
    }
}

/// The retained messages at `a/b` and `c`.
fn retained(filter: &str, after: Option<&str>, count: usize) -> Page {
    let topics = ["a/b", "c"].into_iter().filter(|topic| filter == "#" || filter == *topic);
    let mut topics: Vec<&str> = topics.filter(|topic| after.is_none_or(|after| *topic > after)).collect();
    let more = topics.len() > count;
    topics.truncate(count);
    let message = |topic: &&str| {
        Message::new(MessageFields {
            topic: (*topic).into(),
            payload: "<b>".into(),
            qos: QoS::AtLeastOnce,
            expires_at_ms: Some(7),
            ..Default::default()
        })
    };
    Page {
        messages: topics.iter().map(message).collect(),
        next: topics.last().filter(|_| more).map(|last| (*last).into()),
    }
}

/// Of the other members, `mqtt-1` has one client, `client-00`, which is in a group, and `mqtt-2` is silent.
fn other_members(question: &[u8]) -> Vec<MemberAnswer> {
    let question: serde_json::Value = serde_json::from_slice(question).unwrap();
    let mut client = serde_json::to_value(connected_client("client-00")).unwrap();
    let items = match question.as_object().and_then(|question| question.keys().next()).map(String::as_str) {
        Some("clients") if question["clients"]["after"] == "" => vec![client.take()],
        Some("users") if question["users"]["after"] == "" => {
            vec![serde_json::json!({ "user": "ann", "connections": 2 })]
        }
        Some("shared_groups") => {
            let one = serde_json::json!({
                "group": "$share/g/a", "connected": 1, "away": 0, "queued_messages": 2, "members": ["client-00"],
            });
            vec![one]
        }
        _ => Vec::new(),
    };
    let answer = serde_json::json!({ "items": items, "cut": false }).to_string();
    vec![
        MemberAnswer { name: "mqtt-1".to_owned(), answer: Some(answer.into()) },
        MemberAnswer { name: "mqtt-2".to_owned(), answer: None },
    ]
}

pub(super) fn connected_client(client_id: &str) -> ConnectedClient {
    ConnectedClient {
        client_id: client_id.to_owned(),
        user: None,
        address: None,
        listener: String::new(),
        protocol: 5,
        persistent: false,
        session_expiry_seconds: 0,
        subscriptions: 0,
        waiting: 0,
    }
}

/// Like [`start`], but also returns the heartbeat of the node.
pub(super) async fn start_beating(
    status: Status,
    token: Option<&str>,
) -> (std::net::SocketAddr, Arc<std::sync::atomic::AtomicU64>) {
    let (channels, cluster) = api::channels();
    let heartbeat = cluster.heartbeat.clone();
    let mut channels = channels.for_test(status);
    tokio::spawn(async move {
        while let Some(request) = channels.next_request().await {
            match request {
                ClusterRequest::Queues(answer) => {
                    let _ = answer.send(Ok(Default::default()));
                }
                ClusterRequest::SetQueues { policy, answer } => {
                    let _ = answer.send(Ok(policy));
                }
                ClusterRequest::Leave { name, answer, .. } => {
                    let _ = answer.send(match name.as_str() {
                        "mqtt-1" => Ok(()),
                        "nobody-to-ask" => Err(LeaveError::Unavailable),
                        _ => Err(LeaveError::Unknown),
                    });
                }
                ClusterRequest::AskMembers { question, answer } => {
                    let _ = answer.send(other_members(&question));
                }
                ClusterRequest::Finalize(answer) => {
                    let _ = answer.send(Err(api::FinalizeError::Unreachable { name: "mqtt-2".into() }));
                }
                ClusterRequest::StoredSession { client_id, answer } => {
                    let _ = answer.send((client_id == "a").then(|| stored_session(&client_id)));
                }
                ClusterRequest::AbsentSubscribers { answer, .. } => {
                    let absent = Subscribed { client_id: "away".into(), filter: None, qos: 2, connected: false };
                    let _ = answer.send(vec![absent]);
                }
                ClusterRequest::SharedGroups { answer, .. } => {
                    let mut groups = SharedGroups::new("", 10);
                    groups.add("$share/g/a", &"away".into(), false, 7);
                    let _ = answer.send(groups);
                }
                ClusterRequest::MessageQueues(api::QueueRequest::Catalog(answer)) => {
                    let _ = answer.send(Ok(Default::default()));
                }
                ClusterRequest::SessionQueues(request) => sessions::answer(request),
                ClusterRequest::EndSession { client_id, answer } => {
                    let _ = answer.send(client_id == "a");
                }
                ClusterRequest::Retained { filter, after, count, answer } => {
                    let _ = answer.send(retained(&filter, after.as_deref(), count));
                }
                ClusterRequest::LedRetained(_) | ClusterRequest::ApplyQueueFile(..) => {}
                ClusterRequest::Retain { answer, .. } => {
                    let _ = answer.send(true);
                }
                ClusterRequest::DeleteRetained { topic, answer } => {
                    let _ = answer.send(topic == "a/b");
                }
                ClusterRequest::Bootstrap { answer } => {
                    let _ = answer.send(Err(BootstrapError::PeerBelongs(0xabc)));
                }
                ClusterRequest::SetFactor { factor, answer } => {
                    let _ = answer.send(match factor {
                        Some(5) => Err(FactorError::TooFewMembers { factor: 5, members: 3 }),
                        _ => Ok(()),
                    });
                }
                ClusterRequest::PlanRecovery(answer) => {
                    let names = |names: &[&str]| names.iter().map(ToString::to_string).collect();
                    let (survivors, given_up) = (names(&["mqtt-0"]), names(&["mqtt-1", "mqtt-2"]));
                    let (shards, whole, incomplete, lost) = (16, 1, 10, 5);
                    let plan =
                        RecoveryPlan { refusal: String::new(), survivors, given_up, shards, whole, incomplete, lost };
                    answer.send(plan).unwrap();
                }
                ClusterRequest::Recover { given_up, answer } => {
                    let right = given_up == ["mqtt-1", "mqtt-2"];
                    answer.send(if right { Ok(()) } else { Err("name exactly these".into()) }).unwrap();
                }
                ClusterRequest::BeginAnew(answer) => answer.send(Err("a peer belongs to a cluster".into())).unwrap(),
                ClusterRequest::Drain { .. } | ClusterRequest::Stop(_) => {}
                _ => {}
            }
        }
    });
    let counted = Counters { messages_received: 7, dropped_too_large: 3, ..Counters::default() };
    let workers = workers(2, counted);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let listeners = AdminListeners { all: listener, probes: None, tls: None };
    tokio::spawn(serve(Some(listeners), state(cluster, workers, token)));
    (address, heartbeat)
}

/// A clock on which cluster time is Unix time.
pub(super) fn clock_for_admin_test() -> Clock {
    let clock = Clock::of(Box::new(|| 1_000), Box::new(|| 1_000));
    clock.follow(1_000, 1_000, false);
    clock
}

pub(super) fn state(cluster: ClusterHandle, workers: Vec<WorkerHandle>, token: Option<&str>) -> AdminState {
    let (reload, mut asked) = mpsc::channel::<ReloadRequest>(1);
    tokio::spawn(async move {
        while let Some(request) = asked.recv().await {
            let report = Report { restart_needed: vec!["data_dir".to_owned()], ..Report::default() };
            let _ = match request {
                ReloadRequest::Reload(answer) => {
                    answer.send(Report { reloaded: vec!["limits".to_owned()], ..report }).is_ok()
                }
                ReloadRequest::Last(answer) => answer.send(Report { failed: vec!["acl".to_owned()], ..report }).is_ok(),
                ReloadRequest::Check(text, answer) => {
                    let verdict = if text == "good" { Ok(()) } else { Err(format!("{text} is bad")) };
                    answer.send(verdict).is_ok()
                }
            };
        }
    });
    let (write, read) = (token.map(|token| Arc::new(token.to_owned())), token.map(|_| Arc::new("reads".to_owned())));
    let clock = clock_for_admin_test();
    AdminState {
        engine: "files",
        memory: Arc::default(),
        client_log: Arc::default(),
        peer_files: None,
        spans: Arc::default(),
        monitor: Monitor::new("mqtt-0", clock.clone()),
        clock,
        cluster,
        workers,
        listener_states: vec![ListenerState::plain(true)],
        tokens: Box::new(move || Tokens {
            write: write.iter().cloned().collect(),
            generated_file: None,
            read: read.clone(),
            provisioners: Arc::default(),
        }),
        certificate: Box::new(|| None),
        cluster_certificate: Box::new(|| None),
        auth: AuthHandle::open(ClientLimits::default()),
        open_metrics: true,
        allow_anonymous: false,
        reload,
        probe: Arc::default(),
        absence_seconds_max: Arc::default(),
        queues_tried: tokio::sync::watch::channel(true).1,
        quotas: tokio::sync::watch::channel(Default::default()).1,
        limits: Box::new(ClientLimits::default),
    }
}

/// Workers that answer as if each had one client, `client-0`, `client-1`, …
pub(super) fn workers(count: u16, counted: Counters) -> Vec<WorkerHandle> {
    let (to_cluster, _) = mpsc::unbounded_channel();
    let handles = mqtt_frontend::worker::channels(count, &to_cluster).into_iter().map(|(_, handle)| handle);
    let answering = handles.enumerate().map(|(number, mut handle)| {
        handle.counters.publish(&counted);
        let (admin_requests, mut asked) = mpsc::channel(8);
        handle.admin_requests = admin_requests;
        tokio::spawn(async move {
            let own = format!("client-{number}");
            while let Some(ask) = asked.recv().await {
                match ask {
                    AdminRequest::Traffic { search, answer } => {
                        let client = MeteredClient { client: connected_client(&own), traffic: Default::default() };
                        let clients = (own > search.wanted.after).then_some((0, client)).into_iter().collect();
                        let _ = answer.send(FoundClients { clients, has_more_slots: false });
                    }
                    AdminRequest::Users { after, answer, .. } => {
                        let users = [("ann".to_owned(), 1), (format!("user-{number}"), 3)];
                        let users = users.into_iter().filter(|(user, _)| *user > after);
                        let users = users.map(|(user, connections)| UserConnections { user: user.into(), connections });
                        let _ = answer.send(users.collect());
                    }
                    AdminRequest::Rebalance(mqtt_frontend::worker::RebalanceRequest::Count(answer)) => {
                        let _ = answer.send(1);
                    }
                    AdminRequest::Topics(_) | AdminRequest::Rebalance(_) => {}
                    AdminRequest::Decisions(_) | AdminRequest::Reading(_) | AdminRequest::CutOff(..) => {}
                    AdminRequest::Disconnect { client_id, answer, .. } => drop(answer.send(client_id == own)),
                    AdminRequest::AskAboutWill { answer, .. } => drop(answer.send(None)),
                    AdminRequest::FollowPolicy(answer) | AdminRequest::Recheck { answer, .. } => _ = answer.send(()),
                    AdminRequest::Subscriptions { answer, .. } => {
                        let client_id = own.as_str().into();
                        let one = Subscribed { client_id, filter: Some("a/#".into()), qos: 1, connected: true };
                        let _ = answer.send(vec![one]);
                    }
                    AdminRequest::SharedGroups { answer, .. } => {
                        let mut groups = SharedGroups::new("", 10);
                        groups.add("$share/g/a", &own.as_str().into(), true, 0);
                        let _ = answer.send(groups);
                    }
                    AdminRequest::Report(_) | AdminRequest::Trace(_) | AdminRequest::Publish(_) => {}
                }
            }
        });
        handle
    });
    answering.collect()
}

/// One that knows its name.
pub(super) fn named() -> Status {
    Status { name: "mqtt-0".into(), ..healthy() }
}

pub(super) fn healthy() -> Status {
    let member = MemberStatus {
        origin: Default::default(),
        name: "mqtt-0".into(),
        address: "mqtt-0.peers:7883".into(),
        state: MemberState::Active,
        shards_led: 16,
        replicas: 16,
        connections: 4,
        sessions: 2,
        version: "0.1.0".into(),
        zone: "a".into(),
        why_keep: "it is the only member".into(),
        catching_up: String::new(),
    };
    Status {
        cluster: 0xabc,
        cluster_version: mqtt_model::cluster_version::ClusterVersion::V9,
        serving: true,
        factor: 1,
        factor_wanted: 3,
        shards: 16,
        members: vec![member],
        ..Status::default()
    }
}

//! What a node says of itself and of the cluster, and the requests that change the cluster.

use super::*;

#[tokio::test]
async fn the_cluster_is_described_as_the_operator_reads_it() {
    let address = start(Status { not_failover_ready: "one member".into(), ..healthy() }, None).await;
    let (code, body) = ask(address, "GET /api/v1/cluster", "").await;
    assert_eq!(code, 200);
    let json: serde_json::Value = serde_json::from_str(&body).unwrap();
    let expected = serde_json::json!({
        "cluster_id": "0000000000000abc", "initialised": true, "version": env!("CARGO_PKG_VERSION"),
        "cluster_version": 9, "cluster_version_max": 10,
        "by_majority": true, "failover_ready": false, "failover_reason": "one member",
        "survives": {"nodes": 0, "zones": null}, "replication_factor": 1,
        "replication_factor_wanted": 3, "replication_progress": "",
        "members": [{
            "id": "0000000000000000", "name": "mqtt-0", "address": "mqtt-0.peers:7883", "state": "active",
            "shards_led": 16, "replicas": 16, "connections": 4, "version": "0.1.0",
            "zone": "a", "may_stop": false, "why_not_stop": "it is the only member",
            "catching_up": "",
        }],
        "shards": {"total": 16, "under_replicated": 0, "without_leader": 0},
        "connections": 4, "sessions": 2, "damaged": [], "recoveries": [],
    });
    assert_eq!(json, expected);
}

#[tokio::test]
async fn a_node_without_contact_to_a_majority_calls_nothing_ready_for_failover() {
    let cut_off = || Status { not_ready: "has no contact with a majority of the cluster".into(), ..healthy() };
    for status in [cut_off(), Status::default()] {
        let address = start(status, None).await;
        let (_, body) = ask(address, "GET /api/v1/cluster", "").await;
        let json: serde_json::Value = serde_json::from_str(&body).unwrap();
        assert_eq!((&json["by_majority"], &json["failover_ready"]), (&false.into(), &false.into()), "{body}");
        let (_, metrics) = ask(address, "GET /metrics", "").await;
        assert!(metrics.contains("\nmqtt_broker_failover_ready 0\n"), "{metrics}");
    }
}

#[tokio::test]
async fn a_node_without_a_majority_does_not_repeat_what_it_has_heard_last() {
    let (not_ready, not_failover_ready) = ("has no majority".to_owned(), "unreachable: mqtt-2".to_owned());
    let address = start(Status { serving: false, not_ready, not_failover_ready, ..healthy() }, None).await;
    let (_, body) = ask(address, "GET /api/v1/cluster", "").await;
    let json: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!(json["failover_reason"], "this node does not know: it is not ready (has no majority)");
    assert!(json["connections"] == 0 && json["sessions"] == 0 && json["members"][0]["connections"] == 0, "{body}");
    let (_, metrics) = ask(address, "GET /metrics", "").await;
    for name in ["cluster_connections", "cluster_sessions"] {
        assert!(!metrics.contains(&format!("\nmqtt_broker_{name} ")), "{metrics}");
    }
}

#[tokio::test]
async fn a_node_says_of_itself_whether_it_can_store() {
    let full = Status { name: "mqtt-0".into(), storage: Health::Full, ..healthy() };
    let node = serde_json::json!({
        "name": "mqtt-0", "version": env!("CARGO_PKG_VERSION"), "ready": true, "not_ready": "",
        "cluster_id": "0000000000000abc", "empty": false, "left": false, "engine": "files",
        "storage": {"state": "full", "reason": ""},
    });
    let address = start(full, None).await;
    let (code, body) = ask(address, "GET /api/v1/node", "").await;
    assert_eq!((code, serde_json::from_str::<serde_json::Value>(&body).unwrap()), (200, node));
    let (_, metrics) = ask(address, "GET /metrics", "").await;
    assert!(metrics.contains("\nmqtt_broker_storage_refuses 1\n"), "{metrics}");

    let failed = Status { not_ready: "drains".into(), storage: Health::Failed("sync failed".into()), ..healthy() };
    let (_, body) = ask(start(failed, None).await, "GET /api/v1/node", "").await;
    let json: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!((&json["ready"], &json["not_ready"]), (&serde_json::json!(false), &serde_json::json!("drains")));
    assert_eq!(json["storage"], serde_json::json!({"state": "failed", "reason": "sync failed"}));

    let address = start(healthy(), None).await;
    let (_, body) = ask(address, "GET /api/v1/node", "").await;
    assert!(body.contains(r#""storage":{"state":"healthy","reason":""}"#), "{body}");
    assert!(ask(address, "GET /metrics", "").await.1.contains("\nmqtt_broker_storage_refuses 0\n"));
}

#[tokio::test]
async fn every_node_tells_its_figures_and_its_limits() {
    let address = start(named(), None).await;
    let (_, body) = ask(address, "GET /api/v1/nodes", "").await;
    let page: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!((&page["nodes"][0]["node"], &page["nodes"][0]["messages_received"]), (&"mqtt-0".into(), &14.into()));
    for path in ["health", "history", "events"] {
        let (code, body) = ask(address, &format!("GET /api/v1/{path}"), "").await;
        assert!(code == 200 && body.contains(r#""missing":["mqtt-2"]"#), "{path}: {body}");
    }
    let (_, body) = ask(address, "GET /api/v1/limits", "").await;
    assert!(body.contains("\"receive_maximum\":1024"), "{body}");
}

#[tokio::test]
async fn a_damaged_replica_is_told_everywhere() {
    let replica = DamagedReplica { reason: "log-0000000000000001 at byte 7".into(), stage: Stage::Rebuilding };
    let damaged = [(GroupId(4), replica)].into();
    let address = start(Status { damaged, rebuilt: 2, ..healthy() }, None).await;
    let (code, body) = ask(address, "GET /readyz", "").await;
    assert_eq!(code, 200, "others serve the shard");
    assert!(body.contains("shard 3 was damaged here (log-0000000000000001 at byte 7): it is being rebuilt"), "{body}");
    let (_, body) = ask(address, "GET /metrics", "").await;
    for line in ["mqtt_broker_replicas_damaged 1", "mqtt_broker_replicas_rebuilt_total 2"] {
        assert!(body.contains(line), "{line}: {body}");
    }
    let (_, body) = ask(address, "GET /api/v1/cluster", "").await;
    let json: serde_json::Value = serde_json::from_str(&body).unwrap();
    let told = serde_json::json!([{
        "group": "shard 3", "stage": "rebuilding", "reason": "log-0000000000000001 at byte 7",
    }]);
    assert_eq!(json["damaged"], told);
}

#[tokio::test]
async fn k1_an_asynchronous_standby_is_critical() {
    let weak_standbys = Some(mqtt_storage::Weakness { what: "it has one".into(), remedy: "wait for it" });
    let (_, body) = ask(start(Status { weak_standbys, ..healthy() }, None).await, "GET /api/v1/health", "").await;
    let health: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!([&health["status"], &health["findings"][0]["kind"]], ["critical", "standby_asynchronous"], "{body}");
}

#[tokio::test]
async fn k10_lost_entries_are_critical() {
    let address = start(Status { losses: vec![GroupId(4), GroupId(5)], ..healthy() }, None).await;
    let (_, body) = ask(address, "GET /api/v1/health", "").await;
    let health: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!([&health["status"], &health["findings"][0]["kind"]], ["critical", "entries_lost"], "{body}");
    assert!(body.contains("committed entries of shard 3 and of 1 more"), "{body}");
    let (_, body) = ask(address, "GET /metrics", "").await;
    assert!(body.contains("mqtt_broker_fault_severity{kind=\"entries_lost\"} 2"), "{body}");
}

#[tokio::test]
async fn k10_queue_files_without_a_sound_copy_are_critical() {
    let address = start(Status { lost_segments: vec![GroupId(4)], ..healthy() }, None).await;
    let (_, body) = ask(address, "GET /api/v1/health", "").await;
    assert!(body.contains(r#""status":"critical""#) && body.contains("lacks queue files of shard 3"), "{body}");
}

#[tokio::test]
async fn an_upgrade_that_cannot_be_finalized_names_the_member() {
    let (code, body) = ask(start(healthy(), None).await, "POST /api/v1/cluster/finalize", "").await;
    assert!(code == 409 && body.contains("mqtt-2 cannot be reached"), "{code} {body}");
}

#[tokio::test]
async fn a_node_that_may_not_bootstrap_says_why() {
    let (code, body) = ask(start(healthy(), None).await, "POST /api/v1/cluster/bootstrap", "").await;
    assert_eq!(code, 409);
    assert!(body.contains("a peer belongs to cluster 0000000000000abc"), "{body}");
}

#[tokio::test]
async fn a_member_is_told_to_leave_and_an_unknown_one_is_not_found() {
    let address = start(healthy(), None).await;
    assert_eq!(ask(address, "POST /api/v1/cluster/members/mqtt-1/leave", "").await.0, 202);
    assert_eq!(ask(address, "DELETE /api/v1/cluster/members/mqtt-1/leave", "").await.0, 202);
    let (code, body) = ask(address, "POST /api/v1/cluster/members/mqtt-9/leave", "").await;
    assert_eq!(code, 404);
    assert!(body.contains("no member of that name"), "{body}");
    let (code, body) = ask(address, "POST /api/v1/cluster/members/nobody-to-ask/leave", "").await;
    assert_eq!(code, 503);
    assert!(body.contains("try again"), "{body}");
    assert_eq!(ask(address, "POST /api/v1/cluster/members/%ff/leave", "").await.0, 400);
    assert_eq!(ask(address, "POST /api/v1/drain", "").await.0, 202);
}

#[tokio::test]
async fn no_rebalance_begins_while_a_member_is_silent() {
    let address = start(healthy(), None).await;
    for request in ["GET /api/v1/rebalance", "DELETE /api/v1/rebalance"] {
        let (code, body) = ask(address, request, "").await;
        assert!(code == 200 && body.contains("mqtt-2 does not answer"), "{body}");
        assert!(body.contains(r#""balanced":false"#), "{body}");
    }
    assert_eq!(ask(address, "POST /api/v1/rebalance", "").await.0, 409);
}

#[tokio::test]
async fn a_recovery_says_first_what_is_lost_and_wants_the_names_of_those_who_are_given_up() {
    let address = start(healthy(), None).await;
    let (code, body) = ask(address, "GET /api/v1/recovery", "").await;
    let plan: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!(
        (code, &plan["needed"], &plan["give_up"]),
        (200, &true.into(), &serde_json::json!(["mqtt-1", "mqtt-2"]))
    );
    assert!(plan["description"].as_str().unwrap().contains("5 have no replica left"), "{plan}");
    for (body, expected) in [
        (r#"{"give_up": ["mqtt-1", "mqtt-2"]}"#, 202),
        (r#"{"give_up": ["mqtt-1"]}"#, 409),
        (r#"{"begin_anew": true}"#, 409),
        (r#"{"begin_anew": true, "give_up": ["mqtt-1"]}"#, 400),
        ("{}", 400),
        ("yes", 400),
    ] {
        let headers = format!("content-length: {}\r\n\r\n{body}", body.len());
        let answer = ask(address, "POST /api/v1/recovery", &headers).await;
        assert_eq!(answer.0, expected, "{body}: {}", answer.1);
    }
}

#[tokio::test]
async fn a_request_that_the_cluster_never_answers_is_answered_in_time() {
    let (mut channels, cluster) = api::channels();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let listeners = AdminListeners { all: listener, probes: None, tls: None };
    tokio::spawn(serve(Some(listeners), state(cluster, Vec::new(), None)));
    let asked = tokio::spawn(async move { ask(address, "POST /api/v1/cluster/members/mqtt-1/leave", "").await });
    let held = async {
        loop {
            match channels.next_request().await {
                Some(ClusterRequest::AnswerMembers(_)) => {}
                held => return held,
            }
        }
    };
    let held = tokio::time::timeout(Duration::from_secs(5), held).await.unwrap();
    pass(limits::ADMIN_REQUEST_WAIT).await;
    let (code, body) = tokio::time::timeout(Duration::from_secs(5), asked).await.unwrap().unwrap();
    assert_eq!(code, 503);
    assert!(body.contains("no answer within 5 s"), "{body}");
    drop((held, channels));
    let (code, body) = ask(address, "POST /api/v1/drain", "").await;
    assert_eq!(code, 503);
    assert!(body.contains("this node is ending"), "{body}");
}

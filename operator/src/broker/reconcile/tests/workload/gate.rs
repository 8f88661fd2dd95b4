//! Which pods stay for the sake of their clients, when an edit goes back, and what `Ready` says meanwhile.

use super::{
    rollback::{fail, image, make_pods, pods, wait},
    stopped_roll::{make_pod, with_whole_pods},
    *,
};

const SECRETS: &str = "/api/v1/namespaces/ns/secrets";
const LISTENER: &str = "mqtt://0.0.0.0:1883";

/// A spec whose source of logins has its key in this Secret.
fn with_source(secret: &str, more: &str) -> String {
    let http = format!(
        "{{format: Status, login: {{url: 'https://a/'}}, secretHeaders: {{Key: {{secretName: {secret}, key: key}}}}}}"
    );
    format!("{{auth: {{noMatch: Allow, sources: [{{name: backend, http: {http}}}]}}, {more}}}")
}

/// Three brokers with the source of the Secret `a`, and two devices at each.
async fn with_fleet() -> Stage {
    let mut stage = running("{}").await;
    for name in ["ns/secrets/a", "ns/secrets/b"] {
        stage.make(name, "Secret", json!({"data": {"key": "YQ=="}}));
    }
    change(&mut stage, &with_source("a", "image: i")).await;
    make_pods(&mut stage, [true; 3]).await;
    connect(&stage, &[0, 0, 1, 1, 2, 2]);
    stage
}

/// Connects a device to each of these pods.
fn connect(stage: &Stage, ordinals: &[usize]) {
    let client = |(device, ordinal): (usize, &usize)| json!({"node": format!("mqtt-{ordinal}"), "client_id": format!("device-{device}"), "user": "device", "listener": LISTENER});
    stage.traffic.lock().unwrap()["clients"] = ordinals.iter().enumerate().map(client).collect();
    for member in 0..3 {
        stage.cluster.lock().unwrap()["members"][member]["connections"] =
            json!(ordinals.iter().filter(|of| **of == member).count());
    }
}

/// The refusal of a device's login, or what `patch` makes of it.
fn refused(client_id: &str, nodes: &[&str], patch: Value) -> Value {
    let mut refusal = json!({
        "event": "refused", "reason_code": 0x86, "why": "wrong", "version": "3.1.1", "client_id": client_id, "user": "device",
        "listener": LISTENER, "nodes": nodes, "times": 1, "at_ms": now().as_millisecond(),
    });
    crate::fixtures::merge(&mut refusal, &patch);
    refusal
}

fn failed_handshake(nodes: &[&str]) -> Value {
    refused("", nodes, json!({"reason_code": 0x80, "version": null, "user": "", "why": "TLS: bad certificate"}))
}

fn refuse(stage: &Stage, refusals: &[Value]) {
    stage.traffic.lock().unwrap()["refusals"] = json!(refusals);
}

fn set_faults(stage: &Stage, kinds: &[(&str, &str)]) {
    let fault = |(kind, severity): &(&str, &str)| json!({"kind": kind, "severity": severity, "what": "It fails."});
    stage.node.lock().unwrap()["faults"] = kinds.iter().map(fault).collect();
}

const OUTAGE: [(&str, &str); 1] = [("auth_source_unavailable", "warning")];

/// Makes a pod that has just become ready.
fn make_young_pod(stage: &Stage, ordinal: i32) {
    make_pod(stage, ordinal, true);
    stage.server.change(&format!("{PODS}/mqtt-{ordinal}"), |pod| {
        pod["metadata"]["creationTimestamp"] = json!(now() - SignedDuration::from_secs(30));
        pod["status"]["conditions"][0]["lastTransitionTime"] = json!(now() - SignedDuration::from_secs(20));
    });
}

/// The first pod of an edit that names the Secret `b` is ready, and the devices are at the old pods.
async fn after_the_first_pod(more: &str) -> Stage {
    let mut stage = with_fleet().await;
    change(&mut stage, &with_source("b", more)).await;
    make_young_pod(&stage, 2);
    connect(&stage, &[0, 0, 1, 1, 0, 1]);
    stage
}

async fn wait_a_moment(stage: &mut Stage) {
    Arc::get_mut(&mut stage.context).unwrap().now = || now() + SignedDuration::from_secs(10);
    settle(stage).await;
}

#[tokio::test]
async fn a_roll_stops_for_what_only_new_pods_refuse_to_the_fleet() {
    let (new, both) = (&["mqtt-2"][..], &["mqtt-0", "mqtt-2"][..]);
    let denied = |event: &str| refused("device-4", new, json!({"event": event, "reason_code": 0x87, "topic": "a"}));
    let unchecked = json!({"event": "limit_reached", "reason_code": 0x89, "why": "no answer (source backend)"});
    let earlier =
        json!({"event": "limit_reached", "reason_code": 0x89, "why": "no answer (source backend)", "at_ms": 1});
    let often = || json!({"times": 100});
    let mut stage = after_the_first_pod("image: i").await;
    let next = stage.server.get(&format!("{PODS}/mqtt-1")).unwrap();
    let mut elsewhere = failed_handshake(new);
    elsewhere["listener"] = json!("mqtts://0.0.0.0:8883");
    for (what, refusals, serves, stops) in [
        ("nobody is refused", vec![], false, false),
        ("a handshake", vec![failed_handshake(new)], false, true),
        ("a login", vec![refused("device-4", new, json!({}))], false, true),
        ("logins with random ids", vec![refused("any", new, often())], false, true),
        ("a publish", vec![denied("publish_denied")], false, true),
        ("a subscription", vec![denied("subscribe_denied")], false, true),
        ("a check of topics", vec![refused("device-4", new, unchecked.clone())], false, true),
        (
            "the same after an earlier outage",
            vec![refused("device-4", new, unchecked), refused("device-0", &["mqtt-0"], earlier)],
            false,
            true,
        ),
        (
            "a login beside a stranger",
            vec![refused("device-4", new, json!({})), refused("x", both, often())],
            false,
            true,
        ),
        ("a scanner at a listener that nobody uses", vec![elsewhere], false, false),
        ("a scanner", vec![failed_handshake(both)], false, false),
        (
            "a stranger with the fleet's user",
            vec![refused("x", new, often()), refused("y", &["mqtt-0"], json!({}))],
            false,
            false,
        ),
        ("a stranger at the new pod", vec![refused("x", new, json!({"user": "root", "times": 100}))], false, false),
        ("a typing error", vec![refused("x", new, json!({}))], false, false),
        ("a broker that starts", vec![refused("device-4", new, json!({"reason_code": 0x88}))], false, false),
        ("other devices are served", vec![failed_handshake(new), denied("publish_denied")], true, false),
    ] {
        stage.server.insert(&format!("{PODS}/mqtt-1"), next.clone());
        connect(&stage, &[0, 0, 1, 1, 0, if serves { 2 } else { 1 }]);
        refuse(&stage, &refusals);
        settle(&mut stage).await;
        let is_stopped = ["Ready", "Degraded"].map(|type_| stage.condition(type_).1 == "RollStopped");
        assert_eq!((pods(&stage) == 3, is_stopped), (stops, [stops; 2]), "{what}: {}", message(&stage, "Progressing"));
    }
}

#[tokio::test]
async fn a_pod_with_another_certificate_gets_time_to_join_its_service() {
    let with_certificate = |secret: &str| {
        format!(
            "{{image: i, listeners: [{{name: mqtt, type: mqtt}}, {{name: tls, type: mqtts, tls: {{secretName: {secret}}}}}]}}"
        )
    };
    let mut stage = running("{}").await;
    for name in ["ns/secrets/a", "ns/secrets/b"] {
        stage.make(name, "Secret", json!({"data": {"tls.crt": "YQ==", "tls.key": "YQ=="}}));
    }
    change(&mut stage, &with_certificate("a")).await;
    make_pods(&mut stage, [true; 3]).await;
    connect(&stage, &[0, 1, 2]);
    change(&mut stage, &with_certificate("b")).await;
    make_young_pod(&stage, 2);
    stage.server.change(&format!("{PODS}/mqtt-2"), |pod| {
        pod["status"]["conditions"][0]["lastTransitionTime"] = json!(now() - SignedDuration::from_secs(10));
    });
    settle(&mut stage).await;
    assert_eq!(pods(&stage), 3, "{}", message(&stage, "Progressing"));
    wait_a_moment(&mut stage).await;
    assert_eq!(pods(&stage), 2, "{}", message(&stage, "Progressing"));
}

#[tokio::test]
async fn a_secret_that_is_corrected_in_place_gets_a_new_pod() {
    for more in ["image: i", "image: i, upgrade: {rollbackSeconds: 0}"] {
        let mut stage = after_the_first_pod(more).await;
        refuse(&stage, &[refused("device-4", &["mqtt-2"], json!({}))]);
        settle(&mut stage).await;
        assert_eq!(pods(&stage), 3);
        stage.server.change(&format!("{SECRETS}/b"), |secret| secret["data"]["key"] = json!("Yg=="));
        settle(&mut stage).await;
        assert_eq!((pods(&stage), stage.server.get(&format!("{PODS}/mqtt-2"))), (2, None), "{more}");
    }
}

#[tokio::test]
async fn an_edit_goes_back_at_once_if_no_old_pod_is_left_and_nobody_is_served() {
    let mut stage = after_the_first_pod("image: j").await;
    (0..2).for_each(|ordinal| make_young_pod(&stage, ordinal));
    connect(&stage, &[]);
    refuse(&stage, &[failed_handshake(&["mqtt-0", "mqtt-1"])]);
    settle(&mut stage).await;
    wait_a_moment(&mut stage).await;
    assert_eq!((image(&stage), pods(&stage), stage.condition("Stalled").1), (json!("i"), 2, "RolledBack".to_owned()));

    for (reason, expected) in [("ContainerCreating", "j"), ("ImagePullBackOff", "i")] {
        let mut stage = with_whole_pods("{image: i}").await;
        change(&mut stage, "{image: j}").await;
        (0..3).for_each(|ordinal| make_pod(&stage, ordinal, false));
        let container = json!({"name": "mqtt-broker", "image": "j", "imageID": "", "ready": false, "restartCount": 0, "state": {"waiting": {"reason": reason}}});
        change_pods(&stage, |pod| pod["status"]["containerStatuses"] = json!([container]));
        settle(&mut stage).await;
        wait_a_moment(&mut stage).await;
        assert_eq!(image(&stage), expected, "{reason}");
    }
}

#[tokio::test]
async fn an_edit_that_is_applied_again_before_its_revert_has_ended_still_goes_back() {
    let mut stage = with_whole_pods("{image: i}").await;
    fail(&mut stage, "{image: j}").await;
    Arc::make_mut(&mut stage.broker).spec = broker("{image: i}").spec.clone();
    stage.reconcile().await.unwrap();
    assert_eq!((image(&stage), pods(&stage)), (json!("i"), 3));
    change(&mut stage, "{image: j}").await;
    wait::<1>(&mut stage).await;
    assert_eq!(image(&stage), "i");
}

#[tokio::test]
async fn an_edit_goes_back_if_its_second_pod_is_missing_or_never_ready() {
    for is_made in [false, true] {
        let mut stage = with_whole_pods("{image: i}").await;
        change(&mut stage, "{image: j}").await;
        make_pod(&stage, 2, true);
        settle(&mut stage).await;
        if is_made {
            make_pod(&stage, 1, false);
            stage.server.change(&format!("{PODS}/mqtt-1"), |pod| pod["status"]["phase"] = json!("Pending"));
        }
        settle(&mut stage).await;
        wait::<1>(&mut stage).await;
        assert_eq!(image(&stage), "i", "{is_made}");
    }
}

#[tokio::test]
async fn in_an_outage_a_pod_goes_only_if_it_has_no_clients_or_to_try_an_edit_that_may_mend_it() {
    let memory = with_source("a", "image: i, resources: {limits: {memory: 2Gi}}");
    for (edit, fleet, left) in [
        (&memory, &[0, 1, 2][..], 3),
        (&with_source("a", "image: j"), &[0, 1, 2], 3),
        (&with_source("b", "image: i"), &[0, 1, 2], 2),
        (&with_source("a", "image: i, podTemplate: {metadata: {labels: {commit: b}}}"), &[0, 1, 2], 3),
        (&with_source("b", "image: i"), &[0, 2], 2),
        (&memory, &[0, 2], 2),
        (&memory, &[], 2),
    ] {
        let mut stage = with_fleet().await;
        connect(&stage, fleet);
        set_faults(&stage, &OUTAGE);
        change(&mut stage, edit).await;
        assert_eq!(pods(&stage), left, "{edit}, {fleet:?}");
        assert_eq!(stage.server.get(&format!("{PODS}/mqtt-1")).is_none(), fleet.len() == 2);
    }

    let mut stage = with_fleet().await;
    set_faults(&stage, &OUTAGE);
    change(&mut stage, &with_source("b", "image: j")).await;
    make_pod(&stage, 2, true);
    connect(&stage, &[0, 1]);
    settle(&mut stage).await;
    wait::<1>(&mut stage).await;
    assert_eq!((image(&stage), pods(&stage), stage.condition("Ready").1), (json!("j"), 3, "RollStopped".to_owned()));
    assert_eq!(stage.server.get(BUDGET).unwrap()["spec"]["maxUnavailable"], 0);
    set_faults(&stage, &[]);
    settle(&mut stage).await;
    assert_eq!(pods(&stage), 2);
}

#[tokio::test]
async fn a_roll_waits_while_its_displaced_clients_get_in_nowhere() {
    let all = &["mqtt-0", "mqtt-1", "mqtt-2"];
    for refusals in
        [vec![failed_handshake(all)], vec![refused("device-4", all, json!({})), refused("device-5", all, json!({}))]]
    {
        let mut stage = after_the_first_pod("image: j").await;
        connect(&stage, &[0, 0, 1, 1]);
        refuse(&stage, &refusals);
        settle(&mut stage).await;
        assert_eq!(pods(&stage), 3);
        assert!(message(&stage, "Ready").starts_with("no pod that has clients is replaced"), "{refusals:?}");
    }
}

#[tokio::test]
async fn an_edit_is_not_blamed_for_logins_that_the_old_pods_have_refused_too() {
    let mut stage = after_the_first_pod("image: j").await;
    connect(&stage, &[]);
    let refusal = |device: usize, nodes: &[&str]| refused(&format!("device-{device}"), nodes, json!({}));
    refuse(&stage, &[refusal(0, &["mqtt-0"]), refusal(1, &["mqtt-0"]), refusal(2, &["mqtt-2"])]);
    settle(&mut stage).await;
    assert_ne!(stage.condition("Ready").1, "RollStopped", "{}", message(&stage, "Ready"));

    // Their refusals end with them.
    (0..2).for_each(|ordinal| make_young_pod(&stage, ordinal));
    refuse(&stage, &[refusal(0, &["mqtt-2"]), refusal(1, &["mqtt-2"]), refusal(2, &["mqtt-2"])]);
    settle(&mut stage).await;
    wait_a_moment(&mut stage).await;
    assert_eq!((image(&stage), pods(&stage)), (json!("j"), 3));
}

#[tokio::test]
async fn a_new_pod_that_serves_some_clients_but_refuses_the_displaced_ones_has_not_mended_an_outage() {
    let mut stage = after_the_first_pod("image: j").await;
    connect(&stage, &[0, 0, 1, 2]);
    refuse(&stage, &["device-4", "device-5"].map(|device| refused(device, &["mqtt-0", "mqtt-2"], json!({}))));
    set_faults(&stage, &OUTAGE);
    // Only a broker that has accepted logins knows of the fault.
    stage.server.change(&format!("{PODS}/mqtt-2"), |pod| pod["status"]["podIP"] = Value::Null);
    settle(&mut stage).await;
    assert_eq!((pods(&stage), stage.condition("Ready").1), (3, "RollStopped".to_owned()));
}

#[tokio::test]
async fn the_status_lists_the_secret_of_an_earlier_edit_while_pods_need_it() {
    let listed = |stage: &Stage| {
        let references = &stage.broker.status.as_ref().unwrap().references;
        ["Secret/a", "Secret/b", "Secret/mqtt-peer-tls"].map(|name| references.iter().any(|one| one == name))
    };
    let mut stage = after_the_first_pod("image: j").await;
    refuse(&stage, &[refused("device-4", &["mqtt-2"], json!({}))]);
    settle(&mut stage).await;
    wait::<1>(&mut stage).await;
    assert_eq!((image(&stage), listed(&stage)), (json!("i"), [true, true, false]));

    refuse(&stage, &[]);
    make_pod(&stage, 2, true);
    change(&mut stage, &with_source("a", "image: i")).await;
    assert_eq!(listed(&stage), [true, false, false]);
}

#[tokio::test]
async fn neither_an_outage_nor_one_denied_client_takes_an_edit_back_after_its_roll() {
    let mut stage = after_the_first_pod("image: j").await;
    (0..2).for_each(|ordinal| make_young_pod(&stage, ordinal));
    settle(&mut stage).await;
    refuse(&stage, &[refused("device-0", &["mqtt-0"], json!({"event": "subscribe_denied", "topic": "a"}))]);
    settle(&mut stage).await;
    assert_eq!(stage.condition("Ready").0, "True");
    set_faults(&stage, &OUTAGE);
    settle(&mut stage).await;
    wait::<1>(&mut stage).await;
    assert_eq!((image(&stage), pods(&stage)), (json!("j"), 3));
    assert_eq!(stage.condition("Ready"), ("False".to_owned(), "AuthSourceUnavailable".to_owned()));
}

#[tokio::test]
async fn no_pod_goes_during_an_outage_that_only_a_repeated_login_shows() {
    let mut stage = with_fleet().await;
    stage.node.lock().unwrap()["unavailable"] = json!(["backend"]);
    change(&mut stage, &with_source("a", "image: j")).await;
    assert_eq!((pods(&stage), stage.condition("Progressing").1.as_str()), (3, "Retrying"));
    set_faults(&stage, &OUTAGE);
    settle(&mut stage).await;
    assert_eq!((pods(&stage), stage.condition("Ready").1.as_str()), (3, "RollStopped"));

    stage.node.lock().unwrap()["unavailable"] = json!([]);
    set_faults(&stage, &[]);
    settle(&mut stage).await;
    assert_eq!(pods(&stage), 2);
}

#[tokio::test]
async fn an_edit_that_may_mend_such_an_outage_is_tried_once_the_brokers_report_it() {
    let mut stage = with_fleet().await;
    stage.node.lock().unwrap()["unavailable"] = json!(["backend"]);
    change(&mut stage, &with_source("b", "image: i")).await;
    assert_eq!(pods(&stage), 3);
    set_faults(&stage, &OUTAGE);
    settle(&mut stage).await;
    assert_eq!(pods(&stage), 2);
}

#[tokio::test]
async fn a_rollback_keeps_a_pod_whose_clients_could_not_log_in_again() {
    let mut stage = after_the_first_pod("image: j").await;
    connect(&stage, &[0, 2]);
    settle(&mut stage).await;
    set_faults(&stage, &OUTAGE);
    wait::<1>(&mut stage).await;
    make_pod(&stage, 1, true);
    settle(&mut stage).await;
    assert_eq!((image(&stage), pods(&stage)), (json!("i"), 3));
    set_faults(&stage, &[]);
    settle(&mut stage).await;
    assert_eq!(stage.server.get(&format!("{PODS}/mqtt-2")), None);
}

#[tokio::test]
async fn no_edit_goes_back_to_a_secret_that_is_pruned_or_refused() {
    let secret = &format!("{SECRETS}/a");
    for mistake in ["is missing", "has no key key", "is corrected"] {
        let mut stage = after_the_first_pod("image: j").await;
        let before = stage.server.get(secret).unwrap();
        match mistake {
            "is missing" => stage.server.remove(secret),
            "has no key key" => stage.server.change(secret, |secret| secret["data"] = json!({})),
            _ => *stage.reload.lock().unwrap() = json!({"failed": ["/etc/mqtt-broker/secrets/a/key: is empty"]}),
        }
        refuse(&stage, &[refused("device-4", &["mqtt-2"], json!({}))]);
        settle(&mut stage).await;
        wait::<1>(&mut stage).await;
        assert_eq!(
            (image(&stage), pods(&stage), stage.condition("Ready").1),
            (json!("j"), 3, "RollStopped".to_owned())
        );
        assert!(message(&stage, "Ready").contains(&format!("Secret a {mistake}")), "{}", message(&stage, "Ready"));

        stage.server.insert(secret, before);
        *stage.reload.lock().unwrap() = json!({"failed": []});
        settle(&mut stage).await;
        assert_eq!((image(&stage), pods(&stage)), (json!("i"), 2), "{mistake}");
    }
}

#[tokio::test]
async fn a_wrong_url_in_the_secret_of_the_database_is_not_rolled_back() {
    let spec = "{image: i, storage: {postgres: {urlSecret: {name: db}}}}";
    let mut stage = Stage::new(spec).await;
    stage.make("ns/secrets/db", "Secret", json!({"data": {"uri": "YQ=="}}));
    *stage.node.lock().unwrap() = json!({"storage": {"state": "healthy"}, "empty": true, "engine": "postgres"});
    settle(&mut stage).await;
    *stage.cluster.lock().unwrap() = cluster(3);
    stage.node.lock().unwrap()["empty"] = json!(false);
    make_pods(&mut stage, [true; 3]).await;
    assert_eq!(stage.condition("Ready").0, "True", "{}", message(&stage, "Ready"));

    stage.server.change(&format!("{SECRETS}/db"), |secret| secret["data"]["uri"] = json!("Yg=="));
    fail(&mut stage, spec).await;
    wait::<1>(&mut stage).await;
    assert_eq!((pods(&stage), stage.condition("Ready").1), (3, "RollStopped".to_owned()));
    assert!(message(&stage, "Ready").contains("the URL of the database"), "{}", message(&stage, "Ready"));
}

#[tokio::test]
async fn ready_is_false_while_clients_with_the_right_credentials_are_not_served() {
    for (fault, fleet, expected) in [
        (OUTAGE[0], &[0][..], "AuthSourceUnavailable"),
        (("publishes_denied", "critical"), &[0], "PublishesDenied"),
        (("publishes_denied", "warning"), &[0], "AsAskedFor"),
        (("connections_refused", "warning"), &[0], "ConnectionsRefused"),
        (("connections_refused", "critical"), &[], "ConnectionsRefused"),
        (("connections_refused", "warning"), &[], "AsAskedFor"),
    ] {
        let mut stage = with_whole_pods("{}").await;
        connect(&stage, fleet);
        set_faults(&stage, &[fault]);
        settle(&mut stage).await;
        assert_eq!(stage.condition("Ready").1, expected, "{fault:?}, {fleet:?}");
    }
}

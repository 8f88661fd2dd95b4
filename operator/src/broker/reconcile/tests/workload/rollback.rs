//! What waits for a new template to work, and what happens when it does not.

use mqtt_admin_api::{clients::ClientRefusal, node::Fault};

use super::{
    stopped_roll::{acls, make_pod, with_whole_pods},
    *,
};
use crate::{
    broker::plan::{founding::FoundingStep, gate::Service},
    broker_client::Node,
    fixtures::{Draft, healthy_cluster, healthy_node, record},
};

const USERS: &str = "/apis/mqttbroker.dev/v1alpha1/namespaces/ns/mqttusers";

pub(super) fn image(stage: &Stage) -> Value {
    set(stage)["template"]["spec"]["containers"][0]["image"].take()
}

pub(super) fn pods(stage: &Stage) -> usize {
    stage.server.paths().iter().filter(|path| path.starts_with(PODS)).count()
}

/// Lets the time for a rollback pass, once for each `TIMES`.
pub(super) async fn wait<const TIMES: i64>(stage: &mut Stage) {
    Arc::get_mut(&mut stage.context).unwrap().now = || now() + SignedDuration::from_mins(10 * TIMES);
    settle(stage).await;
}

/// Makes an edit whose first new pod does not become ready.
pub(super) async fn fail(stage: &mut Stage, spec: &str) {
    change(stage, spec).await;
    make_pod(stage, 2, false);
    settle(stage).await;
}

#[tokio::test]
async fn a_roll_goes_back_says_why_and_is_tried_again_only_on_request() {
    let mut stage = with_whole_pods("{image: i}").await;
    fail(&mut stage, "{image: j}").await;
    assert_eq!(image(&stage), "j");
    wait::<1>(&mut stage).await;
    assert_eq!((image(&stage), pods(&stage)), (json!("i"), 2));
    make_pod(&stage, 2, true);
    change(&mut stage, "{image: j, replicas: 2}").await;
    for type_ in ["Ready", "Degraded", "ConfigApplied", "Stalled"] {
        assert_eq!(stage.condition(type_).1, "RolledBack", "{type_}");
    }
    let said = message(&stage, "Ready");
    assert!(said.contains("mqtt-2") && said.ends_with("`kubectl rollout restart statefulset/mqtt -n ns`"), "{said}");

    let restart = |set: &mut Value| {
        set["spec"]["template"]["metadata"]["annotations"]["kubectl.kubernetes.io/restartedAt"] = json!("now")
    };
    stage.server.change(SET, restart);
    fail(&mut stage, "{image: j}").await;
    assert_eq!(image(&stage), "j");
    wait::<2>(&mut stage).await;
    assert_eq!(image(&stage), "i");
    change(&mut stage, "{image: j, imagePullPolicy: Always}").await;
    assert_eq!(image(&stage), "j");
}

#[tokio::test]
async fn a_roll_does_not_go_back_while_a_pod_reports_progress_or_if_that_is_turned_off() {
    for (upgrade, not_ready, expected) in [
        ("{}", "starts, and reads its log: 40 % of 80.0 GB, 50 MB a second", "j"),
        ("{}", "has no contact with a majority of the cluster", "i"),
        ("{rollbackSeconds: 0}", "", "j"),
        ("{rollbackSeconds: 601}", "", "j"),
    ] {
        let mut stage = with_whole_pods("{image: i}").await;
        fail(&mut stage, &format!("{{image: j, upgrade: {upgrade}}}")).await;
        stage.node.lock().unwrap()["not_ready"] = json!(not_ready);
        wait::<1>(&mut stage).await;
        assert_eq!(image(&stage), expected, "{upgrade}, {not_ready}");
    }
}

#[tokio::test]
async fn members_and_services_are_removed_after_the_new_template_has_worked() {
    const SERVICE: &str = "/api/v1/namespaces/ns/services/mqtt-mqtt";
    let mut stage = with_whole_pods("{image: i, listeners: [{name: mqtt, type: mqtt, service: {}}]}").await;
    fail(&mut stage, "{image: j, replicas: 1}").await;
    let state = |stage: &Stage| (stage.broker.status.clone().unwrap().leaving, stage.server.get(SERVICE).is_some());
    assert_eq!(state(&stage), (None, true));
    (0..3).for_each(|ordinal| make_pod(&stage, ordinal, true));
    settle(&mut stage).await;
    assert_eq!(state(&stage), (Some("mqtt-2".to_owned()), false));
}

#[tokio::test]
async fn a_secret_that_brokers_refuse_holds_rolls_and_drains_until_the_resource_names_another() {
    let spec = |image: &str, secret: &str| {
        format!("{{image: {image}, listeners: [{{name: mqtt, type: mqtts, tls: {{secretName: {secret}}}}}]}}")
    };
    let mut stage = running("{}").await;
    for name in ["ns/secrets/a", "ns/secrets/b"] {
        stage.make(name, "Secret", json!({"data": {"tls.crt": "YQ==", "tls.key": "YQ=="}}));
    }
    change(&mut stage, &spec("i", "a")).await;
    (0..3).for_each(|ordinal| make_pod(&stage, ordinal, true));
    let error = "certificates of mqtts://[::]:8883: certificate /etc/mqtt-broker/tls/a/tls.crt and its key do not belong together";
    *stage.reload.lock().unwrap() = json!({"failed": [error]});
    change(&mut stage, &spec("j", "a")).await;
    assert_eq!(pods(&stage), 3);
    assert!(message(&stage, "Progressing").starts_with("no pod is replaced until Secret a is corrected"));
    assert_eq!(stage.server.get(BUDGET).unwrap()["spec"]["maxUnavailable"], 0);
    change(&mut stage, &spec("j", "b")).await;
    assert_eq!(pods(&stage), 2);
}

#[tokio::test]
async fn a_stateful_set_stays_if_its_successor_would_be_refused() {
    let mut stage = running("{}").await;
    let before = stage.server.get(SET);
    stage.server.forbid(SET.strip_suffix("/mqtt").unwrap());
    Arc::make_mut(&mut stage.broker).spec = broker("{inheritedMetadata: {labels: {taem: a}}}").spec.clone();
    stage.reconcile().await.unwrap_err();
    assert_eq!((stage.server.get(SET), stage.condition("Degraded").1.as_str()), (before, "ApplyFailed"));
}

#[tokio::test]
async fn users_follow_their_resources_while_the_broker_is_invalid_and_say_so_while_it_is_paused() {
    let edit = |stage: &Stage, generation: i64| {
        stage.server.change(&format!("{USERS}/bob"), |bob| {
            (bob["spec"]["deny"], bob["metadata"]["generation"]) =
                (json!([format!("secret/{generation}")]), json!(generation));
        });
    };
    let ready = |stage: &Stage| {
        let ready = stage.server.get(&format!("{USERS}/bob")).unwrap()["status"]["conditions"][0].take();
        json!([ready["reason"], ready["observedGeneration"]])
    };
    // The last one is valid, and its roll stops before the old pods are gone.
    for spec in
        ["{resources: {limits: {memory: 512m}}}", "{config: {no_such_key: 1}}", "{auth: {allowAnonymous: true}}"]
    {
        let mut stage = with_whole_pods("{}").await;
        *stage.reload.lock().unwrap() = json!({"failed": []});
        for name in ["ann", "bob"] {
            stage.server.insert(&format!("{USERS}/{name}"), json!(*user(name, "{allow: [{topic: '#'}]}")));
        }
        change(&mut stage, "{}").await;
        assert!(acls(&stage).contains("user ann"));
        change(&mut stage, spec).await;
        stage.server.remove(&format!("{USERS}/ann"));
        edit(&stage, 2);
        settle(&mut stage).await;
        assert!(
            !acls(&stage).contains("user ann") && acls(&stage).contains("deny secret/2"),
            "{spec}: {}",
            acls(&stage)
        );
        assert_eq!(ready(&stage), json!(["Known", 2]), "{spec}");

        Arc::make_mut(&mut stage.broker).annotations_mut().insert(PAUSED_ANNOTATION.to_owned(), "true".to_owned());
        edit(&stage, 3);
        settle(&mut stage).await;
        assert_eq!((ready(&stage), acls(&stage).contains("secret/3")), (json!(["BrokerPaused", 3]), false), "{spec}");
    }
}

#[test]
fn a_fault_that_only_new_pods_have_stops_the_roll() {
    let by = |node: &str| ClientRefusal {
        event: "refused".to_owned(),
        nodes: vec![node.to_owned()],
        at_ms: now().as_millisecond().cast_unsigned(),
        ..ClientRefusal::default()
    };
    let (refuses, lacks_a, lacks_b) = (
        ("connections_refused", ""),
        ("auth_source_unavailable", "The auth source a does not answer it"),
        ("auth_source_unavailable", "The auth source b does not answer it"),
    );
    for (what, refusals, [old, new], stops) in [
        ("clients come and go", vec![by("mqtt-2"), by("mqtt-2")], [None, Some(refuses)], true),
        ("scanners try all pods", vec![by("mqtt-2"), by("mqtt-0")], [None, Some(refuses)], false),
        ("a source is away for all", vec![], [Some(lacks_a), Some(lacks_a)], false),
        ("another source is away", vec![], [Some(lacks_a), Some(lacks_b)], true),
    ] {
        let Draft { broker, plan: first, mut observed, settings, .. } = Draft::of("{image: i}");
        observed.pods =
            vec![(0, pod(0, true, "old")), (1, pod(1, true, "old")), (2, pod(2, true, &first.restart_hash))];
        for (ordinal, fault) in [old, old, new].into_iter().enumerate() {
            let faults =
                fault.map(|(kind, what)| Fault { kind: kind.to_owned(), what: what.to_owned(), ..Fault::default() });
            observed.nodes.insert(format!("mqtt-{ordinal}"), Node { faults: Vec::from_iter(faults), ..healthy_node() });
        }
        observed.cluster = Ok(healthy_cluster(3));
        observed.cluster.as_mut().unwrap().members[0].connections = 5;
        observed.traffic.as_mut().unwrap().refusals = refusals;
        let mut record = record();
        record.history.note("old", ("i", true), 4);
        let service = plan(&broker, &observed, None, (record, FoundingStep::None), "keys", &settings).gate.service;
        assert_eq!(matches!(service, Service::Worse(_)), stops, "{what}: {service:?}");
    }
}

/// Makes all pods from the present template.
pub(super) async fn make_pods(stage: &mut Stage, are_ready: [bool; 3]) {
    (0..).zip(are_ready).for_each(|(ordinal, is_ready)| make_pod(stage, ordinal, is_ready));
    settle(stage).await;
}

#[tokio::test]
async fn a_deleted_user_loses_access_after_the_rollback_of_an_edit_that_had_reached_all_pods() {
    let mut stage = with_whole_pods("{}").await;
    *stage.reload.lock().unwrap() = json!({"failed": []});
    stage.make("ns/secrets/pwf", "Secret", json!({"data": {"passwords": "YQ=="}}));
    for name in ["ann", "bob"] {
        stage.server.insert(&format!("{USERS}/{name}"), json!(*user(name, "{allow: [{topic: '#'}]}")));
    }
    settle(&mut stage).await;
    change(&mut stage, "{auth: {passwords: {secretName: pwf}, noMatch: Allow}}").await;
    make_pods(&mut stage, [false; 3]).await;
    wait::<1>(&mut stage).await;
    make_pods(&mut stage, [true; 3]).await;
    assert_eq!(stage.condition("Ready").1, "RolledBack");

    stage.server.remove(&format!("{USERS}/ann"));
    settle(&mut stage).await;
    assert!(!acls(&stage).contains("user ann") && acls(&stage).contains("user bob"), "{}", acls(&stage));
    assert_eq!(stage.server.get(&format!("{USERS}/bob")).unwrap()["status"]["conditions"][0]["reason"], "Known");
}

#[tokio::test]
async fn users_without_rules_and_a_list_by_client_ids_reach_no_pod() {
    let mut stage = with_whole_pods("{}").await;
    // `pattern of/%c`
    stage.make("ns/secrets/own", "Secret", json!({"data": {"passwords": "YQ==", "acls": "cGF0dGVybiBvZi8lYw=="}}));
    let applied = |stage: &Stage| {
        let paths = ["/apis/apps/v1/namespaces/ns/statefulsets/mqtt", "/api/v1/namespaces/ns/configmaps/mqtt-config"];
        paths.map(|path| stage.server.get(path).unwrap())
    };
    let before = applied(&stage);
    for (rules, words) in
        [("", "auth.noMatch: Allow"), ("acls: {secretName: own}", "line 1 of its list allows by the client id")]
    {
        change(&mut stage, &format!("{{auth: {{passwords: {{secretName: own}}, {rules}}}}}")).await;
        let degraded = &stage.broker.status.as_ref().unwrap().condition("Degraded").unwrap().message;
        assert!(degraded.contains(words), "{degraded}");
        assert_eq!(applied(&stage), before);
    }
    change(&mut stage, "{auth: {passwords: {secretName: own}, acls: {secretName: own}, clientId: Prefix}}").await;
    assert_ne!(applied(&stage), before);
}

const CLIENT_SERVICE: &str = "/api/v1/namespaces/ns/services/mqtt";
const TO_TLS: &str = "{listeners: [{name: mqtt, type: mqtts, port: 1883, tls: {secretName: tls}}]}";

/// Brokers with a plain listener for the pods of their namespace, whose first pod with TLS is ready.
async fn on_the_way_to_tls() -> Stage {
    let mut stage = with_whole_pods("{listeners: [{name: mqtt, type: mqtt, from: [{podSelector: {}}]}]}").await;
    stage.make("ns/secrets/tls", "Secret", json!({"data": {"tls.crt": "YQ==", "tls.key": "YQ=="}}));
    change(&mut stage, TO_TLS).await;
    make_pod(&stage, 2, true);
    stage
}

/// The protocol of the Service's port, and whom the policy admits to the plain pod port.
fn plain_route(stage: &Stage) -> Value {
    let rules = stage.server.get(POLICY).unwrap()["spec"]["ingress"].take();
    let rule = rules.as_array().unwrap().iter().find(|rule| rule["ports"][0]["port"] == 1883);
    let port = stage.server.get(CLIENT_SERVICE).unwrap()["spec"]["ports"][0].take();
    assert!(port["appProtocol"] != "mqtt" || [json!(1883), json!("mqtt")].contains(&port["targetPort"]), "{port}");
    json!([port["appProtocol"], rule.map(|rule| &rule["from"])])
}

#[tokio::test]
async fn no_pod_is_replaced_while_a_service_for_clients_cannot_be_written() {
    let mut stage = on_the_way_to_tls().await;
    stage.server.forbid(CLIENT_SERVICE);
    settle(&mut stage).await;
    assert_eq!((pods(&stage), plain_route(&stage)), (3, json!(["mqtt", [{"podSelector": {}}]])));
    assert!(message(&stage, "Progressing").starts_with("no pod is replaced while Service mqtt cannot be written"));
    make_pods(&mut stage, [true; 3]).await;
    for type_ in ["Ready", "ConfigApplied"] {
        assert_eq!(stage.condition(type_), ("False".to_owned(), "ApplyFailed".to_owned()), "{type_}");
    }
    stage.server.forbid("");
    settle(&mut stage).await;
    assert_eq!((stage.condition("Ready").0.as_str(), plain_route(&stage)), ("True", json!(["secure-mqtt", null])));
}

#[tokio::test]
async fn the_service_and_the_policy_return_to_the_type_of_listener_that_pods_serve() {
    for has_reached_all in [false, true] {
        let mut stage = on_the_way_to_tls().await;
        settle(&mut stage).await;
        assert_eq!(plain_route(&stage)[0], "secure-mqtt");
        (i32::from(!has_reached_all)..3).for_each(|ordinal| make_pod(&stage, ordinal, false));
        settle(&mut stage).await;
        assert_eq!(plain_route(&stage)[0] == "mqtt", !has_reached_all);
        wait::<1>(&mut stage).await;
        make_pods(&mut stage, [true; 3]).await;
        assert_eq!(stage.condition("Ready").1, "RolledBack");
        assert_eq!(plain_route(&stage), json!(["mqtt", [{"podSelector": {}}]]), "{has_reached_all}");
    }
}

#[tokio::test]
async fn a_roll_goes_back_but_not_on_while_the_resource_is_invalid() {
    const INVALID: &str = "{image: k, inheritedMetadata: {labels: {'not a key': a}}}";
    let mut stage = with_whole_pods("{image: i}").await;
    fail(&mut stage, "{image: j}").await;
    stage.server.change(&format!("{PODS}/mqtt-2"), |pod| {
        let state = json!({"waiting": {"reason": "ImagePullBackOff", "message": "not found"}});
        pod["status"]["phase"] = json!("Pending");
        pod["status"]["containerStatuses"] = json!([
            {"name": "mqtt-broker", "image": "j", "imageID": "", "ready": false, "restartCount": 0, "state": state}
        ]);
    });
    change(&mut stage, INVALID).await;
    let before = message(&stage, "Degraded");
    wait::<1>(&mut stage).await;
    assert_eq!((image(&stage), pods(&stage)), (json!("i"), 2));
    assert!(before.starts_with("spec.inheritedMetadata") && before.contains("ImagePull"), "{before}");
    let said = message(&stage, "Degraded");
    assert!(stage.condition("Degraded").1 == "Invalid" && said.contains("600 seconds (ImagePull: "), "{said}");
    make_pod(&stage, 2, true);
    settle(&mut stage).await;
    stage.server.take_requests();
    settle(&mut stage).await;
    assert_eq!(stage.server.take_writes(), [""; 0]);

    let mut stage = with_whole_pods("{image: i}").await;
    change(&mut stage, "{image: j}").await;
    make_pod(&stage, 2, true);
    change(&mut stage, INVALID).await;
    assert_eq!((image(&stage), pods(&stage)), (json!("j"), 3));
}

#[tokio::test]
async fn an_edit_of_a_stopped_cluster_goes_back_if_no_pod_resumes_with_it() {
    let mut stage = with_whole_pods("{image: i}").await;
    change(&mut stage, "{image: i, replicas: 0}").await;
    (0..3).for_each(|ordinal| stage.server.remove(&format!("{PODS}/mqtt-{ordinal}")));
    change(&mut stage, "{image: j, replicas: 0}").await;
    wait::<1>(&mut stage).await;
    change(&mut stage, "{image: j}").await;
    make_pods(&mut stage, [false; 3]).await;
    assert_eq!(image(&stage), "j", "the time does not run while the cluster is stopped");
    change_pods(&stage, |pod| pod["status"]["phase"] = json!("Pending"));
    wait::<2>(&mut stage).await;
    assert_eq!((image(&stage), pods(&stage)), (json!("i"), 0));
}

#[tokio::test]
async fn a_broker_has_not_moved_before_it_has_been_ready_in_the_database() {
    let mut stage = with_whole_pods("{image: i}").await;
    *stage.node.lock().unwrap() = json!({"storage": {"state": "healthy"}, "empty": false, "engine": "files"});
    stage.make("ns/secrets/db", "Secret", json!({"data": {"uri": "YQ=="}}));
    change(&mut stage, "{image: i, storage: {postgres: {urlSecret: {name: db}}}}").await;
    assert_eq!(pods(&stage), 2);
    let said = message(&stage, "Progressing");
    assert!(said.starts_with("0 of 3 brokers moved to PostgreSQL"), "{said}");
}

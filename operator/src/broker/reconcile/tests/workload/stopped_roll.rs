//! What old pods read, and who reaches them, while a roll has stopped.

use super::*;

const CONFIG: &str = "/api/v1/namespaces/ns/configmaps/mqtt-config";
const EDIT: &str = "image: j, listeners: [{name: mqtt, type: mqtt, allowAnonymous: true}], config: {no_such_key: 1}";

/// Makes a pod from the present template.
pub(super) fn make_pod(stage: &Stage, ordinal: i32, is_ready: bool) {
    let (mut pod, mut template) = (json!(*pod(ordinal, is_ready, "")), set(stage)["template"].take());
    (pod["metadata"]["annotations"], pod["spec"]) =
        (template["metadata"]["annotations"].take(), template["spec"].take());
    stage.server.insert(&format!("{PODS}/mqtt-{ordinal}"), pod);
}

pub(super) async fn with_whole_pods(spec: &str) -> Stage {
    let stage = running(spec).await;
    (0..3).for_each(|ordinal| make_pod(&stage, ordinal, true));
    stage
}

/// The configuration that the kubelet gives to a pod.
fn mounted(stage: &Stage, ordinal: i32) -> Value {
    let pod = stage.server.get(&format!("{PODS}/mqtt-{ordinal}")).unwrap();
    let files = stage.server.get(CONFIG).unwrap()["data"].take();
    let own = pod.pointer("/spec/volumes/0/projected/sources/1/configMap/items/0/key");
    let text = own.and_then(|key| files.get(key.as_str()?)).unwrap_or(&files["config.yaml"]);
    serde_yaml::from_str(text.as_str().unwrap()).unwrap()
}

#[tokio::test]
async fn old_pods_keep_a_file_that_they_can_run_and_still_get_reloadable_settings() {
    let mut stage = with_whole_pods("{image: i}").await;
    settle(&mut stage).await;
    assert_eq!(written(&stage), [""; 0], "no pod is replaced");
    let (mut old, at_rest) = (mounted(&stage, 0), stage.server.get(CONFIG).unwrap()["data"].take());

    change(&mut stage, &format!("{{{EDIT}}}")).await;
    assert_eq!(mounted(&stage, 0), old);

    // The old brokers refuse the section `log`.
    let reloadable = "limits: {connectionsMax: 7}, log: {filter: no_such_key}, auth: {aclMode: Strict}";
    change(&mut stage, &format!("{{{EDIT}, {reloadable}}}")).await;
    make_pod(&stage, 2, false);
    settle(&mut stage).await;
    (old["limits"]["connections_max"], old["auth"]["acl_mode"]) = (json!(7), json!("strict"));
    assert_eq!(mounted(&stage, 0), old);
    let new = mounted(&stage, 2);
    assert_eq!(json!([new["no_such_key"], new["listeners"][0]["allow_anonymous"]]), json!([1, true]));

    change(&mut stage, "{image: i}").await;
    make_pod(&stage, 2, true);
    settle(&mut stage).await;
    assert_eq!(stage.server.get(CONFIG).unwrap()["data"], at_rest);
}

#[tokio::test]
async fn an_old_pod_is_told_of_no_file_that_it_has_not_mounted_and_loses_none() {
    for auth in ["{http: {url: 'https://a', tokenSecret: {name: new}}}", "{allowAnonymous: true}"] {
        let mut stage = with_whole_pods("{}").await;
        stage.make("ns/secrets/new", "Secret", json!({"data": {"token": "YQ=="}}));
        let old = mounted(&stage, 0);
        change(&mut stage, &format!("{{auth: {auth}}}")).await;
        assert_eq!(mounted(&stage, 0), old, "{auth}");

        (0..3).for_each(|ordinal| make_pod(&stage, ordinal, true));
        settle(&mut stage).await;
        assert_ne!(mounted(&stage, 0)["auth"], old["auth"]);
        let files = stage.server.get(CONFIG).unwrap()["data"].take();
        assert_eq!(Vec::from_iter(files.as_object().unwrap().keys()), ["cluster-size", "config.yaml", "storage-size"]);
    }
}

#[tokio::test]
async fn the_sources_of_old_pods_are_found_in_any_order_of_the_rules() {
    let extra = "networkPolicy: {extraIngress: [{ports: [{port: 1883}], from: [{ipBlock: {cidr: 10.0.0.0/8}}]}]}";
    for is_of_earlier_operator in [false, true] {
        let listener = "{name: mqtt, type: mqtt, allowAnonymous: true, from: [{podSelector: {}}]}";
        let mut stage = with_whole_pods(&format!("{{listeners: [{listener}], {extra}}}")).await;
        let before = stage.server.get(POLICY).unwrap()["spec"].take();
        stage.server.change(POLICY, |policy| {
            policy["spec"]["ingress"].as_array_mut().unwrap().reverse();
            if is_of_earlier_operator {
                policy["metadata"]["annotations"] = json!({});
            }
        });
        change(&mut stage, &format!("{{{extra}}}")).await;
        assert_eq!(stage.server.get(POLICY).unwrap()["spec"], before);
    }
}

const OPEN: &str = "{name: mqtt, type: mqtt, allowAnonymous: true}";
const SOURCES: &str = "sources: [{name: a, rules: []}]";
const NEW_SECRET: &str = "http: {url: 'https://a', tokenSecret: {name: new}}";

pub(super) fn acls(stage: &Stage) -> String {
    let name = Names::of(&*stage.broker).users_secret(0);
    let file = stage.server.get(&format!("/api/v1/namespaces/ns/secrets/{name}")).unwrap()["data"]["acls"].take();
    String::from_utf8(serde_json::from_value::<k8s_openapi::ByteString>(file).unwrap().0).unwrap()
}

/// Whether the access control list has a property while the roll of an edit has stopped, and after its end.
async fn during_and_after(mut stage: Stage, edit: &str, has: fn(&str) -> bool) -> [bool; 2] {
    stage.make("ns/secrets/new", "Secret", json!({"data": {"token": "YQ=="}}));
    change(&mut stage, &format!("{{image: j, {edit}}}")).await;
    let during = has(&acls(&stage));
    (0..3).for_each(|ordinal| make_pod(&stage, ordinal, true));
    settle(&mut stage).await;
    [during, has(&acls(&stage))]
}

#[tokio::test]
async fn anonymous_clients_keep_their_rules_while_a_pod_relies_on_them_and_nobody_gains_any() {
    let open = &*format!("listeners: [{OPEN}]");
    let restricted = &*format!("{open}, auth: {{{SOURCES}}}");
    let web = "{name: web, type: ws, allowAnonymous: true}";
    for (before, edit, expected) in [
        (open, "replicas: 3", [true, false]),
        (open, &*format!("{open}, auth: {{{SOURCES}, {NEW_SECRET}}}"), [true, false]),
        (open, restricted, [false, false]),
        (open, &*format!("listeners: [{OPEN}, {web}], auth: {{{SOURCES}, {NEW_SECRET}}}"), [false, false]),
        (open, &*format!("listeners: [{web}]"), [true, true]),
        (restricted, "replicas: 3", [false, false]),
        (restricted, open, [true, true]),
        (restricted, &*format!("listeners: [{web}]"), [false, true]),
    ] {
        let mut stage = with_whole_pods("{image: h}").await;
        change(&mut stage, &format!("{{image: i, {before}}}")).await;
        (0..3).for_each(|ordinal| make_pod(&stage, ordinal, true));
        let is_open = during_and_after(stage, edit, |acls| acls.starts_with("topic readwrite #")).await;
        assert_eq!(is_open, expected, "from {before} to {edit}");
    }
}

#[tokio::test]
async fn the_status_lists_the_listeners_that_pods_serve() {
    let names = |stage: &Stage| {
        Vec::from_iter(stage.broker.status.as_ref().unwrap().listeners.iter().map(|one| one.name.clone()))
    };
    let mut stage = with_whole_pods("{}").await;
    change(&mut stage, "{listeners: [{name: web, type: ws}]}").await;
    assert_eq!(names(&stage), ["mqtt"]);
    (0..3).for_each(|ordinal| make_pod(&stage, ordinal, true));
    settle(&mut stage).await;
    assert_eq!(names(&stage), ["web"]);
}

//! The resources of the manual of 0.8 under this operator, and the roll of their brokers to this release.

use base64::{Engine as _, engine::general_purpose::STANDARD};

use super::{
    stopped_roll::{make_pod, with_whole_pods},
    *,
};
use crate::{
    broker::{peer_pki, stored::Stored},
    fixtures::{Draft, merge},
};

const OLD: &str = "{image: 'registry:5000/broker', version: 0.8.0}";
const PEER_TLS: &str = "ns/secrets/mqtt-peer-tls";

/// The brokers of "Going to production", "Devices", "Back ends" and "Scaling workers with KEDA".
const MANUAL: [&str; 4] = [
    "{spread: {nodes: Required}, resources: {requests: {cpu: 500m, memory: 2Gi}, limits: {memory: 2Gi}}, persistence: {size: 10Gi},
      auth: {disconnectOnDenial: true}, queues: {classes: [{name: backend, user: backend, overflow: Refuse}]},
      sessions: {absenceSecondsMax: 2592000}, monitoring: {labels: {release: prometheus}},
      listeners: [{name: mqtt, type: mqtt}, {name: devices, type: mqtts, tls: {secretName: files}, service: {type: LoadBalancer}}]}",
    "{auth: {storedUsers: true, provisioning: {tlsSecretName: files, from: [{podSelector: {matchLabels: {app: factory}}}],
      provisioners: [{name: factory, token: {secretName: files, key: token}, roles: [pump], namePrefixes: [pump-]}]}}}",
    "{auth: {sources: [{name: backend, http: {format: Emqx, allowPlainHttp: true,
      secretHeaders: {x-api-key: {secretName: files, key: token}},
      login: {url: 'http://backend.shop:8080/mqtt/login', fields: {username: '${username}', password: '${password}'}},
      topics: {url: 'http://backend.shop:8080/mqtt/acl', fields: {username: '${username}', topic: '${topic}'}}}}]}}",
    "{monitoring: {apiReaders: [keda]}}",
];

/// A spec of 0.8 with these parts, and the `spread` that earlier definitions have stored.
fn spec(parts: &[&str]) -> String {
    let mut spec = json!({"spread": {"nodes": "Preferred", "zones": "Preferred"}});
    [OLD].iter().chain(parts).for_each(|part| merge(&mut spec, &serde_yaml::from_str(part).unwrap()));
    spec.to_string()
}

/// Three pods of the template that this spec leads to.
async fn running_with(spec: &str) -> Stage {
    let mut stage = with_whole_pods(OLD).await;
    let data = ["tls.crt", "tls.key", "token"].map(|key| (key.to_owned(), json!("YQ==")));
    stage.make("ns/secrets/files", "Secret", json!({"data": Value::Object(data.into_iter().collect())}));
    roll(&mut stage, spec).await;
    stage.server.take_requests();
    stage
}

async fn roll(stage: &mut Stage, spec: &str) {
    change(stage, spec).await;
    (0..3).for_each(|ordinal| make_pod(stage, ordinal, true));
    settle(stage).await;
}

pub(super) fn has_tls(stage: &Stage) -> bool {
    set(stage)["template"]["spec"]["containers"][0]["env"].to_string().contains("MQTT_BROKER_ADMIN_CLUSTER_TLS")
}

#[tokio::test]
async fn the_resources_of_its_manual_keep_their_pods_and_work_with_the_new_image() {
    for page in MANUAL {
        let mut stage = running_with(&spec(&[page])).await;
        let context = Arc::get_mut(&mut stage.context).unwrap();
        (context.memory, context.applied_versions) = Default::default();
        context.settings.broker_image = "registry:5000/broker:0.9.0".to_owned();
        settle(&mut stage).await;
        assert_eq!((stage.condition("Degraded").0.as_str(), has_tls(&stage)), ("False", true), "{page}");
        assert_eq!(written(&stage), [""; 0], "{page}");
        let nodes = set(&stage)["template"]["spec"]["topologySpreadConstraints"][0].take();
        assert_eq!(nodes["whenUnsatisfiable"], "ScheduleAnyway", "{page}");

        roll(&mut stage, &spec(&[page, "{version: 0.9.0}"])).await;
        assert_eq!((stage.condition("Degraded").0.as_str(), has_tls(&stage)), ("False", true), "{page}");
    }
}

/// A pod with another hash is replaced. This one is from the objects that the operator of 0.8 builds.
#[test]
fn its_pods_have_the_restart_hash_that_this_operator_wants() {
    assert_eq!(Draft::of("{}").plan.restart_hash, "1236e65449488990");
}

#[tokio::test]
async fn its_brokers_are_rolled_at_version_9_and_finalized_to_10() {
    let cluster_version = |stage: &Stage| stage.broker.status.as_ref().unwrap().cluster_version;
    let mut stage = running_with(&spec(&[])).await;
    change(&mut stage, &spec(&["{version: 0.9.0}"])).await;
    assert_eq!((stage.condition("Progressing").1.as_str(), cluster_version(&stage)), ("Rolling", Some(9)));

    stage.cluster.lock().unwrap()["cluster_version_max"] = json!(10);
    (0..3).for_each(|ordinal| make_pod(&stage, ordinal, true));
    settle(&mut stage).await;
    assert_eq!(cluster_version(&stage), Some(9), "the brokers can still go back");

    Arc::get_mut(&mut stage.context).unwrap().now = || now() + SignedDuration::from_mins(6);
    settle(&mut stage).await;
    assert_eq!((stage.condition("Ready").0.as_str(), cluster_version(&stage)), ("True", Some(10)));
}

#[tokio::test]
async fn a_resource_that_lacks_a_line_keeps_its_pods_and_its_certificates_are_renewed() {
    for (part, line, words) in [
        ("{auth: {passwords: {secretName: files, key: token}}}", "{auth: {noMatch: Allow}}", "auth.noMatch: Allow"),
        ("{auth: {devices: {allow: [{topic: of/%c}]}}}", "{auth: {clientId: User}}", "auth.clientId"),
    ] {
        let mut stage = running_with(&spec(&[part, line])).await;
        change(&mut stage, &spec(&[part])).await;
        assert!(message(&stage, "Degraded").contains(words), "{}", message(&stage, "Degraded"));
        assert_eq!(written(&stage), [""; 0]);

        let before = end_of_certificates(&stage);
        Arc::get_mut(&mut stage.context).unwrap().now = || now() + SignedDuration::from_hours(24 * 340);
        settle(&mut stage).await;
        assert_eq!(written(&stage), ["secrets/mqtt-peer-tls"]);
        assert!(end_of_certificates(&stage) > before);
    }
}

#[tokio::test]
async fn the_authority_of_a_resource_with_a_removed_field_is_replaced_in_time() {
    let mut stage = with_whole_pods(OLD).await;
    let mut resource = json!(*stage.broker);
    resource["spec"]["queues"]["dropFloorPercent"] = json!(5);
    let Ok(Stored::Unreadable(stored)) = serde_json::from_str(&resource.to_string()) else { panic!("it was read") };
    let authority = file(&stage, "ca.crt");
    let end = end_of_certificates(&stage);
    stage.server.take_requests();
    let days: [fn() -> Timestamp; 2] =
        [|| now() + SignedDuration::from_hours(24 * 3600), || now() + SignedDuration::from_hours(24 * 3604)];
    for day in days {
        Arc::get_mut(&mut stage.context).unwrap().now = day;
        for _ in 0..2 {
            stage.writers.sync(&stage.server);
            tell_unreadable(&stored, &stage.context).await.unwrap();
        }
    }
    assert_eq!(written(&stage), ["secrets/mqtt-peer-ca", "secrets/mqtt-peer-tls"]);
    let trusted = file(&stage, "ca.crt");
    assert!(trusted.contains(&authority) && trusted != authority, "both authorities are trusted");
    assert!(end_of_certificates(&stage) > peer_pki::not_after(&authority).unwrap().max(end));
}

fn file(stage: &Stage, name: &str) -> String {
    String::from_utf8(STANDARD.decode(stage.object(PEER_TLS)["data"][name].as_str().unwrap()).unwrap()).unwrap()
}

fn end_of_certificates(stage: &Stage) -> Timestamp {
    peer_pki::not_after(&file(stage, "mqtt-0.crt")).unwrap()
}

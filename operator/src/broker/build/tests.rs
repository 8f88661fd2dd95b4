//! Compares the built objects with files that were reviewed. After an intended change: `UPDATE_SNAPSHOTS=1 cargo test
//! -p mqtt-operator`, then read the diff.

use std::{marker::PhantomData, path::Path};

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use mqtt_admin_api::cluster::Cluster;

use super::*;
use crate::{
    fixtures::{Draft, healthy_cluster},
    settings::ListenOn,
};

/// All children as one YAML file.
fn yaml(spec: &str, change: impl Fn(&mut Draft)) -> String {
    let mut draft = Draft::of(spec);
    change(&mut draft);
    // No `..`: a child without a snapshot does not compile.
    let Resources {
        service_account,
        peer_ca,
        peer_keys,
        peer_tls,
        admin_token,
        cluster_record,
        user,
        users,
        config_map,
        peers_service,
        client_services,
        disruption_budget,
        surplus_budget,
        network_policy,
        pod_monitor,
        certificates,
        stateful_set,
        state: PhantomData,
    } = draft.build();
    let documents = [
        Some(serde_yaml::to_string(&service_account)),
        Some(serde_yaml::to_string(&peer_ca)),
        Some(serde_yaml::to_string(&peer_keys)),
        Some(serde_yaml::to_string(&peer_tls)),
        Some(serde_yaml::to_string(&admin_token)),
        Some(serde_yaml::to_string(&cluster_record)),
        user.map(|secret| serde_yaml::to_string(&secret)),
        Some(serde_yaml::to_string(&config_map)),
        Some(serde_yaml::to_string(&peers_service)),
        disruption_budget.map(|budget| serde_yaml::to_string(&budget)),
        surplus_budget.map(|budget| serde_yaml::to_string(&budget)),
        network_policy.map(|policy| serde_yaml::to_string(&policy)),
        pod_monitor.map(|monitor| serde_yaml::to_string(&monitor)),
        Some(serde_yaml::to_string(&stateful_set)),
    ];
    let users = users.iter().map(|secret| Some(serde_yaml::to_string(secret)));
    let certificates = certificates.iter().map(|certificate| Some(serde_yaml::to_string(certificate)));
    let services = client_services.iter().map(|service| Some(serde_yaml::to_string(service)));
    documents
        .into_iter()
        .chain(users)
        .chain(services)
        .chain(certificates)
        .flatten()
        .map(Result::unwrap)
        .collect::<Vec<_>>()
        .join("---\n")
}

#[track_caller]
pub(super) fn assert_snapshot(name: &str, built: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/broker/build/snapshots").join(name);
    if std::env::var_os("UPDATE_SNAPSHOTS").is_some() {
        std::fs::write(&path, built).unwrap();
    }
    let known = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(known == built, "{} differs from what is built now:\n{built}", path.display());
}

#[test]
fn the_least_resource_gets_all_children() {
    assert_snapshot("least.yaml", &yaml("{}", |_| {}));
}

#[test]
fn every_field_of_a_resource_arrives() {
    let spec = "
replicas: 5
image: registry.example:5000/mqtt-broker
version: 0.1.0
imagePullPolicy: Always
listeners:
- {name: mqtt, type: mqtt, port: 11883, connectionsMax: 1000, connectionsPerSecond: 100, messagesPerSecond: 1000, bytesPerSecond: 1000000}
- name: devices
  type: mqtts
  nodePort: 30883
  tls:
    secretName: certificate
    issuerRef: {name: ours, kind: ClusterIssuer}
    dnsNames: [mqtt.example.com]
    furtherSecretNames: [old.example.com]
    clientCA: {secretName: devices}
    clientCertificates: Required
    userFrom: CommonName
    minVersion: TLSv1.3
  service:
    type: LoadBalancer
    annotations: {example.com/pool: b}
    labels: {pool: b}
    externalTrafficPolicy: Local
    loadBalancerClass: example.com/fast
    loadBalancerIP: 203.0.113.7
    sessionAffinity: ClientIP
    loadBalancerSourceRanges: [203.0.113.0/24]
    ipFamilyPolicy: PreferDualStack
    ipFamilies: [IPv6]
    trafficDistribution: PreferClose
- {name: ws, type: ws, port: 80, allowAnonymous: true, origins: ['https://example.com'], from: [{podSelector: {}}]}
- {name: wss, type: wss, port: 443, tls: {secretName: certificate}, proxyProtocol: {from: [10.0.0.0/8]}}
- {name: wss-2, type: wss, port: 444, tls: {secretName: certificate}, proxyProtocol: {from: [192.0.2.1]}}
service: {type: LoadBalancer, annotations: {example.com/pool: a}}
minReadySeconds: 120
preStopSeconds: 20
networkPolicy: {extraIngress: [{ports: [{port: 4191}]}], extraEgress: [{ports: [{port: 443}]}]}
spread: {nodes: Required, zones: Required}
auth:
  passwords: {secretName: users}
  acls: {secretName: users, key: rights}
  jwt:
  - issuer: https://login.example.com/
    audience: [mqtt]
    audienceClaim: azp
    jwksUrl: https://login.example.com/keys
    caSecret: {name: login}
    refreshSeconds: 60
    algorithms: [ES256]
    userClaim: name
    userPrefix: 'login:'
    rulesClaim: mqtt
    knownUsers: true
    clockSkewSeconds: 10
  http:
    url: https://accounts.example.com/mqtt
    caSecret: {name: accounts, key: root}
    tokenSecret: {name: accounts}
    timeoutMs: 500
    cacheSeconds: 10
    withoutAnswer: AllowKnown
replication: {factor: 5, shards: 32, repairAfterSeconds: 60, commitDelayMs: 2}
persistence: {size: 10Gi, storageClassName: fast, deletionPolicy: Delete}
resources: {requests: {cpu: 2, memory: 1Gi}, limits: {memory: 2Gi}}
limits: {connectionsMax: 1000, memoryBytes: 1000000000, tcpKeepaliveSeconds: 600, waitForSlowSubscribers: true}
queues:
  overflow: Refuse
  messagesMax: 1000
  classes: [{name: meters, user: plant, clientId: 'meter-*', overflow: DropOldest, messagesMax: 10, bytesMax: 4096}]
  perShard: {sessionsMax: 4000000}
  consumerStallSeconds: 300
sharedSubscriptions: {strategy: HashTopic}
log: {format: Json, filter: debug}
config: {sys_interval_seconds: 60}
podTemplate:
  metadata: {labels: {team: a, app.kubernetes.io/instance: mine}}
  spec: {priorityClassName: high, tolerations: [{key: dedicated, operator: Exists}]}
podDisruptionBudget: {maxUnavailable: 1}
monitoring: {interval: 30s, labels: {release: prometheus}}
";
    assert_snapshot("full.yaml", &yaml(spec, |draft| draft.observed.knows_certificates = true));
}

#[test]
fn what_is_not_wanted_is_not_built() {
    let none = yaml("{podDisruptionBudget: {enabled: false}, monitoring: {enabled: false}}", |_| {});
    assert!(!none.contains("PodDisruptionBudget") && !none.contains("PodMonitor"));
    assert!(!yaml("{}", |draft| draft.observed.knows_pod_monitors = false).contains("PodMonitor"));
}

#[test]
fn where_pods_have_addresses_of_ipv6_brokers_listen_there() {
    let both = yaml("{}", |draft| draft.settings.listen_on = ListenOn::Both);
    for address in ["mqtt://[::]:1883", "'[::]:7883'", "'[::]:8080'", "'[::]:8081'"] {
        assert!(both.contains(address), "{address} is not in {both}");
    }
    assert!(!both.contains("0.0.0.0"));
}

#[test]
fn metrics_are_open_to_all_namespaces_only_on_request_and_with_a_warning() {
    for (namespace, is_open) in [("monitoring", false), ("*", true)] {
        let mut draft = Draft::of("{}");
        draft.settings.metrics_from = vec![namespace.to_owned()];
        let policy = serde_yaml::to_string(&draft.build().network_policy).unwrap();
        assert_eq!(policy.contains("namespaceSelector: {}"), is_open, "{policy}");
        assert_eq!(draft.settings.warnings().len(), usize::from(is_open));
    }
}

#[test]
fn a_moved_key_is_written_in_its_section_wherever_the_resource_has_it() {
    let config = |spec: &str| -> serde_json::Map<_, _> {
        serde_yaml::from_str(config_text(&Draft::of(spec).build().config_map).unwrap()).unwrap()
    };
    let limits = "tcp_keepalive_seconds: 0, wait_for_slow_subscribers: false";
    let queues = "consumer_stall_seconds: 9";
    let mut expected = serde_json::Value::Object(config("{}"));
    crate::fixtures::merge(
        &mut expected,
        &serde_yaml::from_str(&format!("{{limits: {{{limits}}}, queues: {{{queues}}}}}")).unwrap(),
    );
    for spec in [
        "{limits: {tcpKeepaliveSeconds: 0, waitForSlowSubscribers: false}, queues: {consumerStallSeconds: 9}}",
        &format!("config: {{limits: {{{limits}}}, queues: {{{queues}}}}}"),
        &format!("config: {{{limits}, {queues}}}"),
    ] {
        assert_eq!(serde_json::Value::Object(config(spec)), expected, "{spec}");
    }
}

#[test]
fn a_listener_has_its_own_proxies_beside_the_default_ones() {
    let spec = "{listeners: [{name: a, type: ws, trustedProxies: [10.0.0.5]}], config: {trusted_proxies: [10.0.0.6]}}";
    let built = Draft::of(spec).build();
    let config: serde_json::Value = serde_yaml::from_str(config_text(&built.config_map).unwrap()).unwrap();
    assert_eq!(
        [&config["listeners"][0]["trusted_proxies"][0], &config["trusted_proxies"][0]],
        ["10.0.0.5", "10.0.0.6"]
    );
}

#[test]
fn a_field_takes_precedence_over_its_key_in_config() {
    let built = Draft::of("{config: {log: {filter: debug, format: json}}, log: {filter: warn}}").build();
    let config: serde_json::Value = serde_yaml::from_str(config_text(&built.config_map).unwrap()).unwrap();
    assert_eq!(config["log"], serde_json::json!({"filter": "warn", "format": "json"}));
}

#[test]
fn a_single_broker_has_no_budget() {
    assert!(!yaml("{image: i, replicas: 1}", |_| {}).contains("PodDisruptionBudget"));
}

#[test]
fn the_record_of_the_cluster_outlives_the_resource_if_the_volumes_do() {
    let owners = |spec: &str| Draft::of(spec).build().cluster_record.metadata.owner_references.is_some();
    assert!(!owners("{image: i}"));
    assert!(owners("{image: i, persistence: {deletionPolicy: Delete}}"));
}

#[test]
fn no_more_brokers_are_evicted_than_copies_can_be_spared() {
    let evictable = |spec: &str, copies: Option<u32>| {
        let mut draft = Draft::of(spec);
        if let Some(copies) = copies {
            draft.observed.cluster = Ok(Cluster { replication_factor: Some(copies), ..healthy_cluster(7) });
        }
        draft.build().disruption_budget.unwrap().spec.unwrap().max_unavailable
    };
    let five = "{image: i, replicas: 7, replication: {factor: 5}}";
    assert_eq!(evictable(five, Some(5)), Some(IntOrString::Int(2)));
    assert_eq!(evictable(five, Some(3)), Some(IntOrString::Int(1)), "there are three copies yet");
    assert_eq!(evictable(five, None), Some(IntOrString::Int(1)), "nobody knows");
    assert_eq!(evictable("{image: i, replicas: 7}", Some(3)), Some(IntOrString::Int(1)));
}

#[test]
fn the_number_of_brokers_changes_no_pod_and_no_configuration() {
    let three = yaml("{image: i, replicas: 3}", |_| {});
    let five = yaml("{image: i, replicas: 5}", |_| {});
    let changed: Vec<&str> = three.lines().filter(|line| !five.lines().any(|other| other == *line)).collect();
    assert_eq!(changed, ["  replicas: 3"]);
}

#[test]
fn a_claim_template_keeps_the_size_that_it_was_rounded_to() {
    let mut draft = Draft::of("{persistence: {size: 900Mi}}");
    let stored = serde_yaml::to_string(&draft.build().stateful_set).unwrap().replace("storage: 900Mi", "storage: 1Gi");
    draft.observed.stateful_set = Some(std::sync::Arc::new(serde_yaml::from_str(&stored).unwrap()));
    assert_eq!(serde_yaml::to_string(&draft.build().stateful_set).unwrap(), stored);
}

#[test]
fn a_patch_of_the_pods_leaves_what_they_are_found_by() {
    let patch = "{podTemplate: {metadata: {labels: {app.kubernetes.io/instance: other}, annotations: {mqttbroker.dev/restart-hash: x}}}}";
    let set = Draft::of(patch).build().stateful_set.spec.unwrap();
    let metadata = set.template.metadata.unwrap();
    assert_eq!(metadata.labels.unwrap()["app.kubernetes.io/instance"], "mqtt");
    assert_ne!(metadata.annotations.unwrap()["mqttbroker.dev/restart-hash"], "x");
}

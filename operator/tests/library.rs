//! Runs the released types and functions through their public paths.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::Arc;

use kube::{CustomResourceExt, ResourceExt, core::cel::Validator};
use mqtt_operator::{
    api::{
        self, BackupPhase, MqttBackup, MqttBackupSchedule, MqttBridge, MqttBroker, MqttQueue, MqttUser, Overflow,
        PasswordSecret, Strategy,
    },
    broker_client::{Cluster, MemberState, QueueLimits, Survives},
    certificate::Certificate,
    settings::{ListenOn, Settings},
    stored::Stored,
    validate::{permit, validate},
};
use mqtt_test_support::resources::{assert_is_kept, of_release};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

fn yaml<T: DeserializeOwned>(text: &str) -> T {
    serde_yaml::from_str(text).unwrap()
}

fn resource(spec: &str) -> Value {
    json!({"metadata": {"name": "mqtt", "namespace": "ns", "uid": "u"}, "spec": yaml::<Value>(spec)})
}

fn broker(spec: &str) -> Arc<MqttBroker> {
    Arc::new(serde_json::from_value(resource(spec)).unwrap())
}

/// What the rules of a kind's definition say of a resource.
fn verdict<K: CustomResourceExt + Serialize>(resource: &K) -> Result<(), String> {
    let schema = &json!(K::crd())["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    Validator::new().validate(schema, &json!(resource), None).map_err(|errors| format!("{errors:?}"))
}

fn parse_whole<K: CustomResourceExt + Serialize + DeserializeOwned>(resource: &Value) -> K {
    let parsed = K::deserialize(resource).unwrap();
    assert_is_kept(&resource["spec"], &json!(parsed)["spec"], "spec");
    assert_eq!(verdict(&parsed), Ok(()));
    parsed
}

#[test]
fn the_resources_with_exported_fields_parse_whole_and_are_valid() {
    for mut resource in ["0.2", "0.3", "0.4"].into_iter().flat_map(of_release) {
        resource["metadata"]["uid"] = json!("uid");
        match resource["kind"].as_str().unwrap() {
            "MqttBroker" => drop(validate(&Arc::new(parse_whole(&resource))).unwrap()),
            "MqttUser" => drop(parse_whole::<MqttUser>(&resource)),
            "MqttQueue" => drop(parse_whole::<MqttQueue>(&resource)),
            "MqttBackup" => drop(parse_whole::<MqttBackup>(&resource)),
            "MqttBackupSchedule" => drop(parse_whole::<MqttBackupSchedule>(&resource)),
            "MqttBridge" => drop(parse_whole::<MqttBridge>(&resource)),
            kind => panic!("the kind {kind} is unknown"),
        }
    }
}

#[test]
fn the_definition_of_each_kind_has_the_schema_that_the_chart_installs() {
    let installed = api::crds().unwrap();
    for crd in [
        MqttBroker::crd(),
        MqttUser::crd(),
        MqttQueue::crd(),
        MqttBackup::crd(),
        MqttBackupSchedule::crd(),
        MqttBridge::crd(),
    ] {
        let (plural, text) = installed.iter().find(|(plural, _)| *plural == crd.spec.names.plural).unwrap();
        let [own, installed] = [json!(crd), yaml(text)].map(|mut crd| crd["spec"]["versions"][0].take());
        // The installed MqttBroker also takes deprecated fields, and a policy has its rules about listeners.
        let spec = if plural == "mqttbrokers" { "spec/properties/restoreFrom" } else { "spec" };
        for part in [spec, "status/properties"] {
            let path = format!("/schema/openAPIV3Schema/properties/{part}");
            assert!(own.pointer(&path).unwrap() == installed.pointer(&path).unwrap(), "{plural}: {part}");
        }
        assert_eq!(own["subresources"], installed["subresources"]);
    }
    let misnamed = MqttBroker::new("1st", yaml("{replication: {factor: 2}}"));
    let said = verdict(&misnamed).unwrap_err();
    assert!(said.contains("must begin with a letter") && said.contains("must be 1, 3 or 5"), "{said}");
}

#[test]
fn a_resource_is_validated_and_permitted() {
    let invalid = validate(&broker("{replication: {factor: 2}}")).unwrap_err();
    assert_eq!(invalid.to_string(), "spec.replication.factor: is 2, must be 1, 3 or 5");

    let mut resource = broker("{replicas: 99, image: ours/mqtt, storage: {redis: {urlSecret: {name: db}}}}");
    let annotations = [(api::PAUSED_ANNOTATION, "true"), (api::BEGIN_ANEW_ANNOTATION, "token")];
    Arc::make_mut(&mut resource).annotations_mut().extend(annotations.map(|(key, value)| (key.into(), value.into())));
    let mut valid = validate(&resource).unwrap();
    assert_eq!((valid.spec.replicas, valid.uid.as_str(), valid.paused), (api::REPLICAS_MAX, "u", true));
    assert_eq!(valid.begin_anew.as_deref(), Some("token"));
    assert_eq!(json!(valid.named_secrets()), json!({"db": ["uri"]}));
    assert!(valid.wants_database());
    valid.leaves_database = true;
    assert!(!valid.wants_database());

    let settings = Settings {
        release: "operator/lease".to_owned(),
        cluster_domain: "cluster.local".to_owned(),
        broker_image: "ours/mqtt".to_owned(),
        unrestricted_pod_template: false,
        allowed_images: vec!["ours".to_owned()],
        namespace: None,
        serve_own_namespace: false,
        metrics_from: Vec::new(),
        listen_on: ListenOn::Ipv4,
    };
    assert_eq!(permit(&valid, &settings), Ok(()));
    valid.spec.image = Some("theirs/mqtt".to_owned());
    assert_eq!(permit(&valid, &settings).unwrap_err().0[0].field, "spec.image");
}

#[test]
fn listeners_have_their_ports_and_names() {
    let valid = validate(&broker(
        "listeners:
        - {name: a, type: mqtt, allowAnonymous: true}
        - {name: b, type: mqtt, port: 1}
        - {name: c, type: wss, tls: {secretName: tls}, service: {type: LoadBalancer}}",
    ))
    .unwrap();
    let (spec, names) = (&valid.spec, &valid.names);
    let served = spec.served().map(|one| (one.pod_port, one.service_port, spec.is_anonymous(one.listener)));
    assert_eq!(Vec::from_iter(served), [(1883, 1883, true), (1893, 1, false), (8084, 8084, false)]);
    assert_eq!((spec.seconds_until_available(), spec.seconds_before_drain()), (30, 10));

    let (plain, secure) = (&spec.listeners[0], spec.served_to_programs().unwrap().listener);
    assert_eq!(
        [names.service_of(plain), names.service_of(secure), names.certificate(plain)],
        ["mqtt", "mqtt-c", "mqtt-a"]
    );
    assert_eq!(Vec::from_iter(secure.tls.as_ref().unwrap().secret_names()), ["tls"]);
    let wss = secure.type_;
    assert_eq!((wss.scheme(), wss.path(), wss.default_port()), ("wss", "/mqtt", 8084));
    assert!(wss.is_tls() && wss.is_web_socket());
}

#[test]
fn settings_are_given_in_the_terms_of_the_brokers() {
    let spec = &broker(
        "{limits: {stallMs: 7, receiveMaximum: 3}, queues: {bytesMax: 1Ki}, auth: {http: {url: u, tokenSecret: {name: login}}},
          storage: {postgres: {urlSecret: {name: db}, caSecret: {name: ca, key: pem}}}}",
    )
    .spec;
    assert_eq!(Vec::from_iter(spec.limits.set()), [("receive_maximum", 3), ("stall_ms", 7)]);
    let limits = [QueueLimits::of(&spec.queues, false), QueueLimits::from(&spec.queues)];
    assert_eq!(limits.map(|one| (one.messages_max, one.bytes_max)), [(Some(100_000), Some(1024)), (None, Some(1024))]);
    assert_eq!(Vec::from_iter(spec.mounted_secrets()), [("login", "token"), ("ca", "pem")]);
    assert_eq!(spec.database().unwrap().1, "PostgreSQL");
    assert!(spec.auth.has_other_logins() && spec.auth.makes_users() && !spec.auth.anonymous());
    assert!(!spec.monitoring.has_api_readers());
    let names = [spec.image_pull_policy.as_str(), Overflow::DropNewest.of_broker(), Strategy::HashTopic.of_broker()];
    assert_eq!(names, ["IfNotPresent", "drop_newest", "hash_topic"]);
    assert_eq!([BackupPhase::Running, BackupPhase::Failed].map(BackupPhase::is_final), [false, true]);
    assert!(yaml::<PasswordSecret>("{secretName: a, hashed: true}").is_hashed());
}

#[test]
fn a_stored_resource_is_read_without_later_fields_or_says_why_it_cannot_be() {
    let read = |spec| serde_json::from_str::<Stored>(&resource(spec).to_string()).unwrap();
    let Stored::Readable(readable) = read("{listeners: {mqtt: {port: 1}}, queues: {dropFloorPercent: 1}}") else {
        panic!("it is unreadable")
    };
    assert_eq!(readable.spec.listeners[0].port, Some(1));
    let odd = read("{imagePullPolicy: Sometimes}");
    assert!(matches!(&odd, Stored::Unreadable(one) if one.why.starts_with("spec.imagePullPolicy can't be read")));
    assert_eq!(odd.name_any(), "mqtt");
}

#[test]
fn a_certificate_keeps_the_fields_of_others() {
    let spec: Value = yaml("{secretName: tls, issuerRef: {name: ours}, duration: 1h}");
    let written = json!(Certificate::new("tls", serde_json::from_value(spec.clone()).unwrap()));
    assert_eq!(written["apiVersion"], "cert-manager.io/v1");
    assert_is_kept(&spec, &written["spec"], "spec");
}

#[test]
fn the_answer_of_the_contract_is_read() {
    let cluster: Cluster = serde_json::from_str(
            r#"{"cluster_id":"c","initialised":true,"version":"0.1.0","failover_ready":true,"failover_reason":"",
                "survives":{"nodes":1,"zones":null},
                "replication_factor":3,
                "members":[{"id":"0a","name":"mqtt-0","address":"x:7883","state":"leaving","shards_led":6,"replicas":16,"connections":12,"version":"0.1.0"},
                           {"id":"0b","name":"mqtt-1","address":"y:7883","state":"sleeping","shards_led":6,"replicas":16,"connections":12,"version":"0.1.0"}],
                "shards":{"total":16,"under_replicated":0,"without_leader":0},"connections":36,"sessions":12}"#,
        )
        .unwrap();
    assert_eq!(cluster.members[0].state, MemberState::Leaving);
    assert_eq!(cluster.members[1].state, MemberState::Unknown);
    assert_eq!((cluster.connections, cluster.sessions, cluster.shards.total), (36, 12, 16));
    assert_eq!(cluster.survives, Some(Survives { nodes: 1, zones: None }));
}

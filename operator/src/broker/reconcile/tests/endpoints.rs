//! The address in the Secret of a user, through changes of listeners.

use base64::{Engine as _, engine::general_purpose::STANDARD};

use super::*;

const SPEC: &str = "listeners: [{name: inside, type: mqtt}, {name: devices, type: mqtts, tls: {secretName: tls}, service: {type: LoadBalancer}}]";

fn value(stage: &Stage, secret: &str, key: &str) -> String {
    let encoded = stage.object(&format!("ns/secrets/{secret}"))["data"][key].take();
    String::from_utf8(STANDARD.decode(encoded.as_str().unwrap()).unwrap()).unwrap()
}

fn certify(stage: &Stage, host: &str) {
    let pem = rcgen::generate_simple_self_signed([host.to_owned()]).unwrap().cert.pem();
    stage.make("ns/secrets/tls", "Secret", json!({"data": {"tls.crt": STANDARD.encode(pem), "tls.key": ""}}));
}

async fn settle(stage: &mut Stage) {
    stage.writers.sync(&stage.server);
    for _ in 0..3 {
        stage.reconcile().await.unwrap();
    }
}

#[tokio::test]
async fn a_user_gets_a_certified_host_or_its_listener_and_keeps_its_password_when_that_is_renamed() {
    let mut stage = Stage::new(SPEC).await;
    certify(&stage, "mqtt.example.com");
    for (name, spec) in [("sensors", "{}"), ("backend", "{listener: inside}")] {
        stage.make(&format!("ns/mqttusers/{name}"), "MqttUser", json!(*user(name, spec)));
    }
    settle(&mut stage).await;
    for secret in ["sensors", "mqtt-user"] {
        assert!(value(&stage, secret, "uri").ends_with("@mqtt.example.com:8883"), "{secret}");
    }
    let uri = value(&stage, "backend", "uri");
    assert!(uri.starts_with("mqtt://") && uri.ends_with("@mqtt.ns.svc.cluster.local:1883"), "{uri}");

    let passwords = value(&stage, "mqtt-users", "passwords");
    assert!(passwords.contains("backend:"));
    Arc::make_mut(&mut stage.broker).spec.listeners[0].name = "renamed".to_owned();
    settle(&mut stage).await;
    assert_eq!((value(&stage, "backend", "uri"), value(&stage, "mqtt-users", "passwords")), (uri, passwords));
    let ready = stage.object("ns/mqttusers/backend")["status"]["conditions"][0].take();
    assert_eq!(ready["reason"], "ListenerMissing");
    assert!(ready["message"].as_str().unwrap().ends_with("one of renamed, devices"), "{ready}");
}

#[tokio::test]
async fn a_retained_secret_in_another_namespace_follows_the_name_in_the_certificate() {
    let mut stage = Stage::new(&format!("{SPEC}\nauth: {{allowedNamespaces: [team]}}")).await;
    let mut ann = json!(*user("ann", "{secretDeletionPolicy: Retain}"));
    ann["spec"]["brokerRef"]["namespace"] = json!("ns");
    stage.make("team/mqttusers/ann", "MqttUser", ann);
    for host in ["mqtt.example.com", "mqtt.example.org"] {
        certify(&stage, host);
        settle(&mut stage).await;
        assert_eq!(stage.object("team/secrets/ann")["data"]["host"], STANDARD.encode(host));
    }
}

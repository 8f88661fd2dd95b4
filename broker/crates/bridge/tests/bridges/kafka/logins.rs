//! TLS, mutual TLS, PLAIN and SCRAM, and the rights that the manual names.

use mqtt_test_support::authority::Authority;
use mqtt_test_support::ports::free_local_port;

use super::{Kafka, trial};
use crate::scene::{Bridge, Scene};

/// The ports of its listeners with TLS alone, with mutual TLS and with SASL are 2, 3 and 4 above the plain one.
fn guarded() -> Kafka {
    let (folder, port) = (tempfile::tempdir().unwrap(), free_local_port());
    let (authority, inside) = (Authority::new(folder.path(), "ca"), |name: &str| folder.path().join(name));
    Authority::new(folder.path(), "other");
    authority.sign("kafka", &["127.0.0.1"]);
    authority.sign("ann", &["ann"]);
    let both = ["kafka.key", "kafka.crt"].map(|name| std::fs::read(inside(name)).unwrap());
    std::fs::write(inside("kafka.pem"), both.concat()).unwrap();
    let listeners = (port..).zip(["PLAINTEXT", "CONTROLLER", "TLS", "MUTUAL", "LOGIN"]);
    let listeners: Vec<String> = listeners.map(|(port, name)| format!("{name}://127.0.0.1:{port}")).collect();
    let scram = "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;";
    let settings = format!(
        "listeners={}
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,TLS:SSL,MUTUAL:SSL,LOGIN:SASL_SSL
         ssl.keystore.type=PEM
         ssl.keystore.location={}
         ssl.truststore.type=PEM
         ssl.truststore.location={}
         ssl.principal.mapping.rules=RULE:^CN=(ann).*$/$1/,DEFAULT
         listener.name.mutual.ssl.client.auth=required
         sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
         listener.name.login.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_ann=\"right-secret\";
         listener.name.login.scram-sha-256.{scram}
         listener.name.login.scram-sha-512.{scram}
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
         super.users=User:ANONYMOUS",
        listeners.join(","),
        inside("kafka.pem").display(),
        inside("ca.crt").display()
    );
    Kafka::with(folder, port, &Vec::from_iter(settings.lines().map(|line| line.trim().to_owned())))
}

#[test]
#[ignore = "e2e/soak kafka"]
fn each_login_carries_messages_and_a_check_names_each_wrong_one_and_each_missing_right() {
    let scene = Scene::with(guarded(), "--partitions 1");
    let kafka = &scene.database;
    let file = |name: &str| kafka.path(name).display().to_string();
    let through = |listener: u16, keys: &str| {
        let config = scene.to_kafka(&format!("caFile: {}, {keys}", file("ca.crt")));
        config.replace(&kafka.address(), &format!("127.0.0.1:{}", kafka.port + listener))
    };
    let sasl = |mechanism| {
        through(4, &format!("sasl: {{ mechanism: {mechanism}, user: ann, passwordFile: {} }}", file("password")))
    };
    let is_refused = |config: &str, expected: &str| {
        let (is_valid, said) = trial("--check", config);
        assert!(!is_valid && said.contains(expected) && !said.contains("-secret"), "{expected} is not in {said}");
    };
    let grant = |line: &str| kafka.tool("AclCommand", &format!("--add --allow-principal User:ann {line}"));
    kafka.tool("TopicCommand", "--create --topic readings --partitions 1");
    for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let line =
            format!("--alter --entity-type users --entity-name ann --add-config {mechanism}=[password=right-secret]");
        kafka.tool("ConfigCommand", &line);
    }

    std::fs::write(file("password"), "wrong-secret\n").unwrap();
    is_refused(&sasl("PLAIN"), "the login has failed");
    is_refused(&sasl("SCRAM-SHA-512"), "the login has failed");
    is_refused(&through(2, "").replace("ca.crt", "other.crt"), "certificate verify failed");
    is_refused(&through(2, "").replace("ca.crt", "absent.crt"), "caFile");
    is_refused(&through(3, ""), "the login has failed");
    let waiting = Bridge::start(&sasl("PLAIN"), "");
    waiting.until_logged("the login has failed");
    std::fs::write(file("password"), "right-secret\n").unwrap();

    is_refused(&sasl("PLAIN"), "no right to the topic readings");
    grant("--topic readings --operation Read");
    is_refused(&sasl("PLAIN"), "lacks the right Write on the topic readings");
    grant("--topic readings --operation Write");
    is_refused(&sasl("PLAIN"), "no right to the topic mqtt-bridge-positions");
    grant(
        "--topic mqtt-bridge-positions --operation Read --operation Write --operation Create --operation DescribeConfigs",
    );
    is_refused(&sasl("PLAIN"), "transactional ids that begin with bridge-readings.sql-");
    scene.publish_numbers(0..1);
    grant("--transactional-id bridge-readings.sql- --resource-pattern-type prefixed --operation Write");
    kafka.until_numbers("readings", 1);
    assert!(!waiting.log().contains("-secret"));
    waiting.until_metric("rejected_total 0");
    waiting.stop();

    let mutual = through(3, &format!("certFile: {}, keyFile: {}", file("ann.crt"), file("ann.key")));
    for (n, config) in (1..).zip([through(2, ""), mutual, sasl("SCRAM-SHA-256"), sasl("SCRAM-SHA-512")]) {
        let (is_valid, said) = trial("--check", &config);
        assert!(is_valid && !said.contains("-secret"), "{said}");
        let bridge = Bridge::start(&config, "");
        scene.publish_numbers(n..n + 1);
        kafka.until_numbers("readings", n + 1);
        bridge.stop();
    }

    // Without the right to see that the topic is compacted, the bridge finds the invalid record by sending each alone.
    kafka.tool(
        "ConfigCommand",
        "--alter --entity-type topics --entity-name readings --add-config cleanup.policy=compact",
    );
    scene
        .publish([r#"{"n":5}"#, "{}", r#"{"n":6}"#, r#"{"n":7}"#, r#"{"n":8}"#].map(|payload| ("plant/oven", payload)));
    let bridge = Bridge::start(
        &sasl("PLAIN").replace("sasl:", "key: \"has(json.n) ? '' : null\", options: { linger.ms: 200 }, sasl:"),
        "",
    );
    assert!(scene.dead_letters(1).contains("refuses the record as invalid"));
    kafka.until_numbers("readings", 9);
    bridge.stop();

    let inbound = sasl("PLAIN").replace("from: { queue: readings, group: sql }", "name: back");
    let inbound = inbound.replace("to: { kafka: {", "from: { kafka: { topics: [readings], group: bridge-back,");
    is_refused(&inbound, "lacks the right Read on the group bridge-back");
    grant("--group bridge-back --operation Read");
    Bridge::start(&inbound, "").until_metric("written_total 9");
}

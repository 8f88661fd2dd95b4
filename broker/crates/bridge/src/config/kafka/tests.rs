use super::*;

const TO: &str = r#"brokers: ["kafka:9092", "[::1]:9093"]
caFile: ca.crt
sasl: { mechanism: PLAIN, user: ann, password: secret }
options: { linger.ms: 20 }
key: levels[1]
"#;

fn outbound(text: &str) -> Result<Outbound> {
    super::outbound(serde_yaml::from_str(text)?, "readings", Path::new("/etc"))
}

#[test]
fn the_defaults_are_the_queue_as_the_topic_exactly_once_and_tls_with_a_file() {
    let Outbound { access, mapping } = outbound(TO).unwrap();
    assert_eq!((access.has_tls, access.files.ca_file), (true, Some("/etc/ca.crt".into())));
    assert_eq!((access.brokers.as_str(), access.options["linger.ms"].as_str()), ("kafka:9092,[::1]:9093", "20"));
    assert_eq!(mapping.topic.name(), Some("readings"));
    assert_eq!(mapping.positions_topic.as_deref(), Some("mqtt-bridge-positions"));
}

#[test]
fn a_plain_password_goes_to_another_machine_without_tls_only_if_the_file_says_so() {
    let without_tls = TO.replace("caFile: ca.crt\n", "");
    assert!(outbound(&without_tls).err().unwrap().to_string().starts_with("to.kafka.tls: PLAIN would send"));
    for (old, new) in [
        ("key: levels[1]", "tls: true"),
        ("key: levels[1]", "tls: false"),
        ("PLAIN", "SCRAM-SHA-512"),
        ("kafka:9092", "localhost:9092"),
    ] {
        assert!(outbound(&without_tls.replace(old, new)).is_ok(), "{new}");
    }
}

#[test]
fn a_mistake_is_named_and_no_secret_is() {
    for (right, wrong, expected) in [
        ("kafka:9092", "kafka", "write each as HOST:PORT"),
        ("kafka:9092", "kafka://ann:secret@kafka:9092", "write each as HOST:PORT"),
        ("caFile: ca.crt", "certFile: a", "belong together"),
        ("key: levels[1]", "tls: false", "need TLS"),
        ("PLAIN", "GSSAPI", "write PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512"),
        (", password: secret", "", "add `password` or `passwordFile`"),
        ("linger.ms: 20", "acks: 0", "to.kafka.options: `acks` is the bridge's to set"),
        ("linger.ms: 20", "topic.request.required.acks: 0", "is the bridge's to set"),
        ("linger.ms: 20", "sasl.password: secret", "`sasl.password` is the bridge's to set"),
        ("linger.ms: 20", "sasl.password=secret: x", "`sasl.password` is the bridge's to set"),
        ("linger.ms", "linger.sm", "did you mean `linger.ms`?"),
        ("linger.ms: 20", "partitioner: random", "keeps no order"),
        ("levels[1]", "level[1]", "to.kafka.key: "),
        ("key: levels[1]", "topic: plant/oven", "to.kafka.topic: \"plant/oven\" is not a name"),
        ("key: levels[1]", "topic: mqtt-bridge-positions", "the topic of the positions"),
        ("key: levels[1]", "topic: a\ntopicFrom: topic", "both set"),
        ("key: levels[1]", "delivery: atLeastOnce\npositionsTopic: a", "of no use"),
    ] {
        let error = format!("{:#}", outbound(&TO.replacen(right, wrong, 1)).err().expect(wrong));
        assert!(error.contains(expected) && !error.contains("secret"), "{wrong}: {error}");
    }
}

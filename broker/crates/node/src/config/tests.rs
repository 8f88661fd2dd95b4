//! Errors in a configuration name the place and the remedy.

use super::*;
use crate::limits::LARGEST_PACKET_BYTES;

fn load(text: &str) -> Result<Config, String> {
    load_with(text, &Run::default())
}

fn load_with(text: &str, run: &Run) -> Result<Config, String> {
    Config::read(Path::new("broker.yaml"), text, run).map_err(|error| error.to_string())
}

#[track_caller]
fn refused(text: &str, words: &[&str]) {
    let error = load(text).expect_err("refused");
    for word in words {
        assert!(error.contains(word), "{error:?} does not say {word:?}");
    }
}

#[test]
fn nothing_asked_for_is_a_useful_broker_on_loopback() {
    let config = load("").unwrap();
    let [listen] = &config.listeners[..] else { panic!("{:?}", config.listeners) };
    assert_eq!((&listen.addresses[..], listen.anonymous), (&["127.0.0.1:1883".parse().unwrap()][..], true));
    assert_eq!((config.storage, config.cluster, config.shards), (Place::Directory("mqtt-data".into()), None, 16));
    assert!(!config.node_name.is_empty());
}

#[test]
fn everything_that_can_be_said_is_heard() {
    let config = load(
        "
node: { name: mqtt-0, workers: 2, queue_memory_bytes: 1000000 }
data_dir: /data
listeners:
  - url: mqtt://0.0.0.0:1883
    allow_anonymous: true
admin: { listen: \"0.0.0.0:8080\", token_file: /token }
cluster:
  listen: 0.0.0.0:7883
  advertise: mqtt-0.peers:7883
  peers: [\"dns://peers:7883\", \"other:7883\"]
  bootstrap: mqtt-0
  tls: { ca_file: /ca, cert_file: /cert, key_file: /key }
replication: { factor: 3, shards: 4, commit_delay_ms: 2 }
limits: { packet_bytes_max: 1000 }
",
    )
    .unwrap();
    assert_eq!((config.node_name.as_str(), config.workers, config.shards), ("mqtt-0", 2, 4));
    assert_eq!(config.commit_delay_ms, Some(2));
    assert_eq!(config.queue_memory_bytes, 1_000_000);
    let cluster = config.cluster.unwrap();
    assert_eq!((cluster.advertise.as_str(), cluster.peers.len()), ("mqtt-0.peers:7883", 2));
    assert_eq!(config.limits.packet_bytes_max, 1000);
}

#[test]
fn the_place_of_durable_state_is_a_directory_or_a_url() {
    let place = |text: &str| load(text).unwrap().storage;
    let data = Place::Directory("/data".into());
    assert_eq!(place("data_dir: /data"), data);
    assert_eq!(place("storage: {url: \"file:/data\"}"), data);
    assert_eq!(place("storage: {url: \"file:///data\"}"), data);
    assert_eq!(place("storage: {url: \"memory:\"}"), Place::Memory);
    let database = place("storage: {url: \"postgres://me:secret@db/x\"}");
    assert!(matches!(database, Place::Postgres(_)) && !format!("{database:?}").contains("secret"), "{database:?}");
    let redis = place("storage: {url: \"rediss://:secret@db\"}");
    assert!(matches!(redis, Place::Redis(_)) && !format!("{redis:?}").contains("secret"), "{redis:?}");
    let flag = Run { storage_url: Some("file:/flag".into()), ..Run::default() };
    assert_eq!(load_with("data_dir: /data", &flag).unwrap().storage, Place::Directory("/flag".into()));
    let image = Run { default_data_dir: Some("/image".into()), ..Run::default() };
    assert_eq!(load_with("", &image).unwrap().storage, Place::Directory("/image".into()));
    assert_eq!(load_with("data_dir: /data", &image).unwrap().storage, data);
    assert_eq!(load_with("storage: {url: \"memory:\"}", &image).unwrap().storage, Place::Memory);
    refused("storage: {schema: mqtt}", &["storage.schema: mqtt: no database is named"]);
}

#[test]
fn while_nodes_move_each_has_the_place_that_the_list_says() {
    let names = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(names.path(), "b\nmoved\n").unwrap();
    let run = |node: &str, url: Option<&str>| Run {
        node_name: Some(node.into()),
        storage_url: url.map(Into::into),
        storage_nodes: Some(names.path().into()),
        ..Run::default()
    };
    let place = |node: &str, url, text: &str| load_with(text, &run(node, url)).map(|config| config.storage);
    let (url, file) = (Some("postgres://db/x"), "data_dir: /data\nstorage: {schema: s}");
    assert!(matches!(place("moved", url, file), Ok(Place::Postgres(_))));
    assert_eq!(place("a", url, file), Ok(Place::Directory("/data".into())));
    // It must not begin with nothing somewhere else.
    assert!(place("moved", None, file).unwrap_err().contains("names this node, which has no URL"));
    assert!(place("a", url, "").unwrap_err().contains("does not name this node, which has no directory"));
    let gone = Run { storage_nodes: Some("/no/such".into()), ..run("a", url) };
    assert!(load_with(file, &gone).unwrap_err().contains("/no/such: it can't be read"));
}

#[test]
fn flags_and_environment_win_over_the_file() {
    let run = Run {
        listen: vec!["mqtt://127.0.0.1:2000".into()],
        node_name: Some("flag".into()),
        data_dir: Some("/flag".into()),
        admin: Some("localhost:9".into()),
        workers: Some(3),
        ..Run::default()
    };
    let text =
        "node: {name: file}\ndata_dir: /file\nlisteners: [{url: mqtt://127.0.0.1:1}]\nadmin: {listen: 127.0.0.1:1}";
    let config = load_with(text, &run).unwrap();
    assert_eq!(config.node_name, "flag");
    assert_eq!(config.storage, Place::Directory("/flag".into()));
    assert_eq!(config.listeners[0].addresses[0].port(), 2000);
    assert_eq!(config.admin.unwrap().listen.port(), 9);
    assert_eq!(config.workers, 3);
    let cluster = "cluster: {listen: 127.0.0.1:1, advertise: file:1, tls: {ca_file: a, cert_file: b, key_file: c}}";
    // Kubernetes gives an empty one to the pods of a node without the label.
    for zone in ["a", ""] {
        assert_eq!(
            load_with("node: {zone: b}", &Run { zone: Some(zone.into()), ..Run::default() }).unwrap().zone,
            zone
        );
    }
    let run = Run { advertise: Some("flag:1".into()), ..Run::default() };
    assert_eq!(load_with(cluster, &run).unwrap().cluster.unwrap().advertise, "flag:1");
    assert_eq!(load(cluster).unwrap().cluster.unwrap().advertise, "file:1");
}

#[test]
fn a_flag_is_named_where_it_is_to_blame() {
    #[track_caller]
    fn refused(run: Run, words: &str) {
        let text =
            "node: {name: a, workers: 1}\ncluster: {listen: 127.0.0.1:1, tls: {ca_file: a, cert_file: b, key_file: c}}";
        let error = load_with(text, &run).expect_err("refused");
        assert!(error.starts_with(words), "{error:?} does not begin with {words:?}");
    }
    refused(Run { workers: Some(0), ..Run::default() }, "--workers: 0: choose");
    refused(
        Run { node_name: Some("a b".into()), ..Run::default() },
        "--node-name (or MQTT_BROKER_NODE_NAME): \"a b\": ",
    );
    refused(Run { admin: Some("x".into()), ..Run::default() }, "--admin: x: write HOST:PORT");
    refused(Run { advertise: Some("0.0.0.0:1".into()), ..Run::default() }, "--advertise (or MQTT_BROKER_ADVERTISE): ");
    refused(Run { data_dir: Some("".into()), ..Run::default() }, "--data-dir: \"\": name a directory");
    refused(
        Run { listen: vec!["mqtt://0.0.0.0:1".into()], ..Run::default() },
        "--listen: mqtt://0.0.0.0:1: there are no users",
    );
}

#[test]
fn an_unknown_key_is_named_with_its_place_and_the_nearest() {
    refused("node:\n  nmae: a", &["broker.yaml:2: ", "`nmae`", "did you mean `name`?"]);
    refused("datadir: /x", &["broker.yaml:1: ", "`datadir`", "did you mean `data_dir`?"]);
    refused("# datadir\nnode: {}\n\ndatadir:\n  /x", &["broker.yaml:4: "]);
    refused("listeners:\n- url: mqtt://127.0.0.1:1\n  anonymous: true", &["broker.yaml:3: listeners[0]: "]);
    refused("limits: {packets: 1}", &["broker.yaml:1: limits: ", "`packets`", "packet_bytes_max"]);
    let error = load("zebra: 1").unwrap_err();
    assert!(!error.contains("did you mean") && error.contains("expected one of `node`"), "{error}");
}

#[test]
fn a_file_of_secrets_that_is_taken_for_the_configuration_is_not_quoted() {
    for secret in ["s3cr3t-token\n", "ann:$argon2id$s3cr3t\nbob:$argon2id$s3cr3t\n", "4711471147\n"] {
        let said = load(secret).map(drop).unwrap_err();
        assert!(said.contains("not a configuration") && !said.contains("s3cr3t") && !said.contains("4711"), "{said}");
    }
}

#[test]
fn a_value_of_another_type_is_named_with_its_place() {
    refused("node:\n  workers: many", &["broker.yaml:2: node.workers: ", "many", "a whole number"]);
    refused("node:\n  workers: -1", &["broker.yaml:2: node.workers: ", "-1", "a whole number"]);
    refused("# peers\ncluster:\n  listen: 127.0.0.1:1", &["broker.yaml:2: cluster: ", "`tls`; add it"]);
    refused("node: {name: a", &["broker.yaml:2: ", "flow mapping at line 1"]);
    refused("node: {}\nnode: {}", &["broker.yaml:", "duplicate", "node"]);
}

#[test]
fn a_value_out_of_range_is_named_with_its_place_and_what_to_write() {
    refused("node:\n  workers: 0", &["broker.yaml:2: node.workers: 0: choose from 1 to 256"]);
    refused(
        "node: {queue_memory_bytes: 2000000000000}",
        &["broker.yaml:1: node.queue_memory_bytes: 2000000000000: choose from 0 to"],
    );
    refused("node: {workers: 70000}", &["broker.yaml:1: node.workers: 70000: choose from 1 to 256"]);
    refused("node: {name: \"\"}", &["broker.yaml:1: node.name: \"\": choose from 1 to 253"]);
    refused("node: {name: a/b}", &["broker.yaml:1: node.name: \"a/b\": choose"]);
    refused("data_dir: \"\"", &["broker.yaml:1: data_dir: \"\": name a directory"]);
    refused("storage: {url: \"file:\"}", &["broker.yaml:1: storage.url: file:: name a directory"]);
    refused("data_dir: /x\nstorage: {url: \"memory:\"}", &["data_dir: /x: storage.url names another place"]);
    refused("storage: {url: \"valkey://:secret@db\"}", &["storage.url", "write rediss://"]);
    refused("storage: {url: /data}", &["storage.url: no URL: write postgres://"]);
    refused("storage: {url: \"postgres://db/x\", schema: \"a b\"}", &["storage.schema: \"a b\": choose from 1 to 63"]);
    refused("storage: {url: \"postgres:///x\"}", &["storage.url: postgres:…: it names no host; write"]);
    refused("storage: {url: \"postgres://me:secret@db/x?color=red\"}", &["storage.url: postgres:…: ", "color"]);
    let error = load("storage:\n  url: mysql://me:secret@host").expect_err("refused");
    assert!(error.starts_with("broker.yaml:2: storage.url: mysql:…: write ") && !error.contains("secret"), "{error}");
    refused("replication:\n  shards: 1\n  factor: 2", &["broker.yaml:3: replication.factor: 2: choose 1, 3 or 5"]);
    refused("replication: {factor: 259}", &["replication.factor: 259: choose 1, 3 or 5"]);
    refused("replication: {pause_max_ms: 5}", &["replication.pause_max_ms: 5: choose from 2000 to 30000"]);
    refused("replication: {commit_delay_ms: 101}", &["replication.commit_delay_ms: 101: choose from 0 to 100"]);
    refused("replication: {shards: 0}", &["broker.yaml:1: replication.shards: 0: choose from 1 to 256"]);
    refused("\nlimits:\n  receive_maximum: 0", &["broker.yaml:3: limits.receive_maximum: 0: choose from 1 to 65535"]);
    refused("limits: {receive_maximum: 65536}", &["limits.receive_maximum: 65536: choose from 1 to 65535"]);
    refused("listeners: []", &["broker.yaml:1: listeners: []: give at least one"]);
}

#[test]
fn every_limit_can_be_set_and_each_default_is_allowed() {
    let fields = format!("{:?}", ClientLimits::default());
    let text = fields.replace("ClientLimits", "limits:").replace("None", "null");
    assert_eq!(load(&text).unwrap().limits, ClientLimits::default());
    assert_eq!(load("limits: {linger_ms: 123}").unwrap().limits.linger_ms, 123);
    for (packet, accepted) in [("packet_bytes_max", 268_435_455), ("connect_bytes_max", LARGEST_PACKET_BYTES)] {
        // What is larger could not be carried.
        load(&format!("limits: {{{packet}: {LARGEST_PACKET_BYTES}}}")).unwrap();
        refused(&format!("limits: {{{packet}: {}}}", accepted + 1), &["choose from 128 to 16777216"]);
    }
}

#[test]
fn the_stall_timeout_follows_a_congestion_time_that_is_set() {
    let limits = ["", "congestion_ms: 500", "congestion_ms: 500, stall_ms: 7"];
    let stall_ms = limits.map(|limits| load(&format!("limits: {{{limits}}}")).unwrap().limits.stall_ms);
    assert_eq!(stall_ms, [30_000, 500, 7]);
}

#[test]
fn persistent_sessions_get_topic_aliases_only_if_a_limit_is_set() {
    let limits = ["", "topic_aliases_max: 16", "topic_aliases_max: 16, persistent_topic_aliases_max: 0"];
    let limits = limits.map(|limits| load(&format!("limits: {{{limits}}}")).unwrap().limits);
    assert_eq!(limits.map(|limits| limits.persistent_topic_aliases_max), [0, 16, 0]);
}

#[test]
fn how_messages_are_shared_out_is_one_of_the_strategies() {
    assert_eq!(load("").unwrap().shared_subscriptions, Strategy::RoundRobin);
    for strategy in Strategy::ALL {
        let text = format!("shared_subscriptions: {{strategy: {strategy}}}");
        assert_eq!(load(&text).unwrap().shared_subscriptions, strategy);
    }
    refused(
        "shared_subscriptions:\n  strategy: fair",
        &["broker.yaml:2: shared_subscriptions.strategy: \"fair\": choose one of round_robin, random"],
    );
}

#[test]
fn two_listeners_of_one_port_and_a_log_filter_that_is_none_are_named() {
    let two = |first: &str, second: &str| format!("listeners:\n  - url: {first}\n  - url: {second}\n");
    refused(
        &two("mqtt://127.0.0.1:1883", "ws://127.0.0.1:1883"),
        &["broker.yaml:3", "listeners[1].url", "ws://127.0.0.1:1883", "listeners[0]", "another port"],
    );
    load(&two("mqtt://127.0.0.1:1883", "ws://127.0.0.2:1883")).unwrap();
    load(&two("mqtt://127.0.0.1:0", "ws://127.0.0.1:0")).unwrap();
    refused("log:\n  filter: mqtt_broker=loud\n", &["broker.yaml:2", "log.filter", "mqtt_broker=loud", "debug"]);
    load("log: { filter: \"mqtt_broker=debug,warn\" }").unwrap();
}

#[test]
fn spans_are_sent_to_the_path_of_the_protocol_and_their_headers_are_shown_to_nobody() {
    assert_eq!(load("telemetry: {service_name: x}").unwrap().telemetry, None, "to nobody");
    for endpoint in ["http://collector:4318", "https://[::1]:1/", "https://example.com/otlp"] {
        let text = format!("telemetry: {{otlp_endpoint: \"{endpoint}\", headers: {{Authorization: secret}}}}");
        let spans = load(&text).unwrap().telemetry.unwrap();
        assert_eq!(spans.url, format!("{}/v1/traces", endpoint.trim_end_matches('/')));
        assert_eq!(
            (&*spans.service_name, &spans.headers["authorization"]),
            ("mqtt-broker", &"secret".parse().unwrap())
        );
        assert!(!format!("{spans:?}").contains("secret"), "{spans:?}");
    }
    for endpoint in
        ["collector:4318", "grpc://collector:4317", "http://", "http://a b", "http://c/v1/traces", "http://c?x"]
    {
        refused(
            &format!("telemetry:\n  otlp_endpoint: \"{endpoint}\""),
            &["broker.yaml:2: telemetry.otlp_endpoint: ", endpoint, ": write http://HOST:PORT or https://"],
        );
    }
    let headers = |header: &str| format!("telemetry:\n  otlp_endpoint: http://c\n  headers: {{ {header} }}");
    for (header, name) in [("\"a b\": c", "a b"), ("a: \"secret\\n\"", "a")] {
        let error = load(&headers(header)).expect_err(header);
        assert!(error.starts_with(&format!("broker.yaml:3: telemetry.headers: {name:?}: ")), "{error}");
        assert!(!error.contains("secret"), "{error}");
    }
}

#[test]
fn an_address_that_is_none_is_named() {
    refused("listeners: [{url: 127.0.0.1:1883}]", &["broker.yaml:1: listeners[0].url: 127.0.0.1:1883: write mqtt://"]);
    refused("listeners: [{url: mqtt://127.0.0.1}]", &["HOST:PORT"]);
    refused("listeners: [{url: mqtt://127.0.0.1:99999}]", &["99999", "0 to 65535"]);
    refused("listeners: [{url: mqtt://me@127.0.0.1:1}]", &["HOST:PORT"]);
    refused("listeners:\n- url: mqtts://127.0.0.1:1", &["broker.yaml:2: listeners[0].url: ", "give a certificate"]);
    refused("listeners: [{url: tcp://127.0.0.1:1}]", &["tcp://127.0.0.1:1: write mqtt://HOST:PORT, mqtts://"]);
    refused("admin:\n  listen: nowhere", &["broker.yaml:2: admin.listen: nowhere: write HOST:PORT"]);
    let cluster = |more: &str| format!("cluster:\n  {more}\n  tls: {{ca_file: a, cert_file: b, key_file: c}}");
    refused(
        &cluster("listen: 127.0.0.1:1\n  peers: [a:1,\n    x]"),
        &["broker.yaml:4: cluster.peers[1]: x: write HOST"],
    );
    refused(&cluster("listen: 127.0.0.1:1\n  peers: [tcp://x:1]"), &["broker.yaml:3: cluster.peers[0]: tcp://x:1: "]);
    refused(
        &cluster("listen: 127.0.0.1:1\n  peers: [x:0]"),
        &["cluster.peers[0]: x:0: the other nodes cannot reach this address"],
    );
    refused(
        &cluster("listen: 0.0.0.0:1"),
        &["broker.yaml:1: cluster.advertise: 0.0.0.0:1: the other nodes cannot reach this address"],
    );
}

#[test]
fn peers_have_certificates_for_the_names_under_which_they_are_found() {
    let names = |cluster: &str, tls: &str| {
        let tls = format!("tls: {{ca_file: a, cert_file: b, key_file: c{tls}}}");
        let text = format!("cluster: {{listen: 127.0.0.1:1, {cluster} {tls}}}");
        load(&text).unwrap().cluster.unwrap().names
    };
    assert_eq!(names("", ""), ["%n"]);
    assert_eq!(names("peers: ['b:1', 'a:1', 'b:2', '[::1]:7'],", ""), ["::1", "a", "b"]);
    assert_eq!(names("peers: ['dns://mqtt-peers.ns.svc:1'],", ""), ["%n.mqtt-peers.ns.svc"]);
    assert_eq!(names("peers: ['b:1'],", ", names: ['%n.example']"), ["%n.example"]);
    refused(
        "cluster: {listen: 127.0.0.1:1, tls: {ca_file: a, cert_file: b, key_file: c, names: ['%n example']}}",
        &["cluster.tls.names: \"%n example\": write a DNS name"],
    );
}

#[test]
fn nodes_with_one_configuration_have_their_own_certificates() {
    let text =
        "node: {name: n1}\ncluster: {listen: 127.0.0.1:1, tls: {ca_file: a, cert_file: /%n.crt, key_file: /%n/key}}";
    let peers = load(text).unwrap().cluster.unwrap();
    assert_eq!((peers.tls.cert_file.to_str(), peers.tls.key_file.to_str()), (Some("/n1.crt"), Some("/n1/key")));
}

#[test]
fn strangers_are_let_in_only_where_it_is_said() {
    refused("listeners: [{url: mqtt://0.0.0.0:1883}]", &["mqtt://0.0.0.0:1883", "allow_anonymous: true"]);
    refused(
        "listeners: [{url: mqtt://127.0.0.1:1, allow_anonymous: false}]",
        &["broker.yaml:1: ", "there are no users"],
    );
    assert!(load("listeners: [{url: mqtt://0.0.0.0:1883, allow_anonymous: true}]").is_ok());
}

#[test]
fn a_file_that_is_not_there_is_named() {
    let run = Run { config: Some("/no/such/file.yaml".into()), ..Run::default() };
    let error = Config::load(&run).unwrap_err().to_string();
    assert!(error.contains("/no/such/file.yaml") && error.contains("--config"), "{error}");
}

#[test]
fn each_listener_has_its_own_settings() {
    let config = load(
        "
auth: { password_file: /p, acl_file: /a }
listeners:
  - url: mqtt://127.0.0.1:1
    proxy_protocol: true
    connections_per_second: 5
  - url: wss://0.0.0.0:2/chat
    connections_max: 10
    tls:
      certificates: [{ cert_file: /c, key_file: /k }]
      min_version: \"1.3\"
      client_ca_file: /ca
      client_certificates: optional
      user_from: cn
  - url: ws://127.0.0.1:3
    allow_anonymous: true
",
    )
    .unwrap();
    let [plain, secure, web] = &config.listeners[..] else { panic!("{:?}", config.listeners) };
    assert!(plain.proxy_protocol && !plain.anonymous, "with users, anonymous is not the default even on loopback");
    assert_eq!(plain.connections_per_second, Some(5));
    let tls = secure.tls.as_ref().unwrap();
    assert_eq!((secure.web_path.as_deref(), secure.connections_max), (Some("/chat"), Some(10)));
    assert_eq!((tls.min_version, tls.user_from), (TlsVersion::V1_3, UserFrom::CommonName));
    assert_eq!(tls.client_certificates, ClientCertificates::Optional);
    assert_eq!((web.web_path.as_deref(), web.anonymous), (Some(""), true));
}

#[test]
fn tls_that_makes_no_sense_is_named() {
    let tls = |tls: &str| format!("listeners:\n- url: mqtts://127.0.0.1:1\n  tls: {{{tls}}}");
    let one = "certificates: [{cert_file: c, key_file: k}]";
    refused(&tls("certificates: []"), &["broker.yaml:3: listeners[0].tls.certificates", "give at least one"]);
    refused(&tls(&format!("{one}, min_version: \"1.1\"")), &["tls.min_version: 1.1: choose"]);
    refused(&tls(&format!("{one}, user_from: cn")), &["tls.user_from: ", "give it"]);
    refused(&tls(&format!("{one}, client_ca_file: x, user_from: uid")), &["uid: choose cn, san or none"]);
    refused("listeners: [{url: mqtt://127.0.0.1:1, tls: {certificates: []}}]", &["not mqtts://"]);
    let run = Run { listen: vec!["mqtts://127.0.0.1:1".into()], ..Run::default() };
    assert!(load_with("", &run).unwrap_err().contains("--tls-cert"));
}

proptest::proptest! {
    #[test]
    fn no_text_makes_it_panic(text in "([a-z_]{0,12}[:\\- {}\\[\\],\"0-9\n]{0,3}){0,40}", url in "[a-z]{0,5}(://)?[0-9a-z.:/\\[\\]@?#]{0,24}") {
        let _ = load(&text);
        let _ = load(&format!("listeners: [{{url: \"{url}\"}}]"));
        let _ = load(&format!("listeners:\n- url: 1\n  {text}"));
    }
}

#[test]
fn balancers_origins_and_owners_of_client_ids_are_checked() {
    let listener = |more: &str| format!("listeners: [{{url: \"ws://127.0.0.1:1\", {more}}}]");
    let config = load(&listener("proxy_protocol: true, proxy_protocol_from: [10.0.0.0/8, \"fd00::1\"]")).unwrap();
    let networks = config.listeners[0].proxy_protocol_from.as_ref().unwrap();
    let believed = |address: &str| networks.iter().any(|network| network.contains(address.parse().unwrap()));
    for (address, expected) in
        [("10.255.0.1", true), ("::ffff:10.0.0.1", true), ("11.0.0.1", false), ("fd00::1", true), ("fd00::2", false)]
    {
        assert_eq!(believed(address), expected, "{address}");
    }
    for bad in ["10.0.0.0/33", "host", "10.0.0.0/-1", ""] {
        refused(&listener(&format!("proxy_protocol: true, proxy_protocol_from: [{bad:?}]")), &["proxy_protocol_from"]);
    }
    refused(&listener("proxy_protocol_from: [10.0.0.1]"), &["it needs proxy_protocol: true"]);
    refused(&listener("origins: [example.com]"), &["listeners[0].origins", "https://HOST"]);
    refused("listeners: [{url: \"mqtt://127.0.0.1:1\", origins: []}]", &["only ws:// and wss://"]);

    let rule = |text: &str| load(text).unwrap().client_id;
    assert_eq!(rule(""), ClientIdRule::Any);
    assert_eq!(rule("auth: {password_file: f}"), ClientIdRule::User);
    assert_eq!(rule("auth: {password_file: f, client_id: any}"), ClientIdRule::Any);
    let prefix = rule("auth: {password_file: f, client_id: \"%u-\"}");
    assert!(prefix.permits(Some("ann"), "ann-phone") && !prefix.permits(Some("ann"), "anna"));
    refused("auth: {client_id: owner}", &["auth.client_id", "choose any, user or prefix"]);
}

#[test]
fn only_the_disk_limits_a_queue_unless_a_key_is_set() {
    assert_eq!(load("").unwrap().queues, QueuePolicy::unlimited());
    let queues = load("queues: {messages_max: 7, per_shard: {sessions_max: 100}}").unwrap().queues;
    let limits = (queues.messages_max, queues.bytes_max, queues.per_shard.queue_bytes_max);
    assert_eq!(limits, (7, mqtt_shard::limits::UNLIMITED, mqtt_shard::limits::UNLIMITED));
}

#[test]
fn the_settings_of_a_node_in_queues_are_no_part_of_the_policy() {
    let (config, default) = (load("queues: {consumer_stall_seconds: 7}").unwrap(), load("").unwrap());
    assert_ne!(config.consumer_stall, default.consumer_stall);
    assert_eq!(config.queues, default.queues);
}

#[test]
fn the_admin_api_has_the_limits_as_numbers() {
    let set = "limits: {tcp_keepalive_seconds: 7, wait_for_slow_subscribers: true}";
    for (text, expected) in [("", None), (set, Some(&7))] {
        let json = serde_json::to_value(load(text).unwrap().limits).unwrap();
        let limits: std::collections::BTreeMap<String, u64> = serde_json::from_value(json).unwrap();
        assert_eq!(limits.get("tcp_keepalive_seconds"), expected);
    }
}

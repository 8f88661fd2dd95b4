//! Reports about what administrators cannot see: clients of other nodes, why a message does not arrive.

use std::io::{BufRead as _, BufReader, Read as _};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use mqtt_test_support::broker::program;
use mqtt_test_support::cluster::local_commands;
use mqtt_test_support::http::Request;
use mqtt_test_support::ports::{ADMIN_OFFSET, free_local_port, loopback};
use mqtt_test_support::process::Process;
use serde_json::Value;

use crate::reports::broker::PATIENCE;
use crate::reports::client::connected;
use crate::reports::wire::*;

/// Three nodes of one cluster, by the configuration of `mqtt-broker local`, at addresses of their own.
pub(crate) struct Nodes {
    running: Vec<Process>,
    pub(crate) mqtt: Vec<SocketAddr>,
    admin: Vec<SocketAddr>,
}

impl Nodes {
    fn start(folder: &Path) -> Nodes {
        Nodes::start_with(folder, "")
    }

    /// The same with these additional lines of configuration.
    pub(crate) fn start_with(folder: &Path, more: &str) -> Nodes {
        let port = free_local_port();
        let [mqtt, admin] = [port, port + ADMIN_OFFSET].map(|first| (first..first + 3).map(loopback).collect());
        let start = |words: Vec<String>| {
            let config = Path::new(words.last().unwrap());
            std::fs::write(config, format!("{}\n{more}\n", std::fs::read_to_string(config).unwrap())).unwrap();
            let mut command = Command::new(&words[0]);
            command.args(&words[1..]);
            let mut process = Process::new(command, config.with_extension("log"));
            process.start().unwrap();
            process
        };
        let running = local_commands(folder, 3, port).unwrap().into_iter().map(start).collect();
        let nodes = Nodes { running, mqtt, admin };
        for node in 0..3 {
            nodes.until(&format!("node {node} knows that any one may fail"), || {
                nodes.ask(node, "GET", "cluster").is_some_and(|cluster| cluster["failover_ready"] == true)
            });
        }
        nodes
    }

    /// The JSON of an answer; `Null` if it has none, `None` if there is no good answer.
    fn ask(&self, node: usize, method: &str, path: &str) -> Option<Value> {
        let response = Request::new(&format!("{method} /api/v1/{path}")).send(self.admin[node]).ok()?;
        (200..300).contains(&response.status).then(|| response.json())
    }

    #[track_caller]
    pub(crate) fn until(&self, what: &str, mut is_so: impl FnMut() -> bool) {
        let deadline = Instant::now() + 2 * PATIENCE;
        while !is_so() {
            assert!(Instant::now() < deadline, "not in time: {what}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}

/// emqx/emqx#230: an administrator has to know on which node a client is.
#[test]
#[ignore = "e2e/test processes"]
fn any_node_tells_about_the_clients_of_all_and_names_those_that_are_silent() {
    let folder = tempfile::tempdir().unwrap();
    let mut nodes = Nodes::start(folder.path());
    let mut first = connected(nodes.mqtt[0], &Connect::clean(V5, "first"));
    let mut second = connected(nodes.mqtt[1], &Connect::kept(V5, "second"));
    assert_eq!(second.subscribe("plant/#", 1), 1);
    assert_eq!(second.subscribe("$share/jobs/orders", 1), 1);
    let mut away = connected(nodes.mqtt[2], &Connect::kept(V5, "away"));
    assert_eq!(away.subscribe("plant/+", 1), 1);
    away.disconnect();

    let clients = |node: usize, query: &str| {
        let page = nodes.ask(node, "GET", &format!("clients?{query}")).unwrap();
        let all = page["clients"].as_array().unwrap().iter();
        let all = all.map(|one| format!("{}:{}", one["node"].as_str().unwrap(), one["client_id"].as_str().unwrap()));
        all.collect::<Vec<_>>().join(" ")
    };
    for node in 0..3 {
        nodes.until("both are listed", || clients(node, "") == "node-0:first node-1:second");
    }
    assert_eq!(clients(2, "search=eco"), "node-1:second");
    let known = nodes.ask(0, "GET", "clients/second").unwrap();
    assert_eq!((&known["client"]["node"], &known["session"]["connected"]), (&"node-1".into(), &true.into()), "{known}");

    let list = |path: &str, what: &str, key: &str| {
        let page = nodes.ask(0, "GET", path).unwrap();
        let all = page[what].as_array().unwrap().iter().map(|one| one[key].as_str().unwrap().to_owned());
        all.collect::<Vec<_>>().join(" ")
    };
    nodes.until("the topic's subscribers are found, also who is away", || {
        list("subscriptions?topic=plant%2Fa", "subscriptions", "client_id") == "away second"
    });
    assert_eq!(list("subscriptions?filter=plant%2F%23", "subscriptions", "client_id"), "second");
    assert_eq!(list("subscriptions?client_id=away", "subscriptions", "filter"), "plant/+");
    assert_eq!(list("groups", "groups", "group"), "$share/jobs/orders");

    // A trace that is read at one node has what happens at the others.
    let trace = |after: &str| nodes.ask(2, "GET", &format!("trace?filter=plant%2F%23&after={after}")).unwrap();
    assert_eq!(trace("%7B%7D")["events"], serde_json::json!([]));
    first.publishes(2, "plant/a", &[], "x");
    let mut seen = Value::Null;
    nodes.until("the trace shows how the message went", || {
        seen = trace("%7B%7D")["events"].take();
        let shows = |node: &str, way: &str, client_id: &str| {
            let mut events = seen.as_array().unwrap().iter();
            events.any(|event| event["node"] == node && event["way"] == way && event["client_id"] == client_id)
        };
        shows("node-0", "from_client", "first") && shows("node-1", "to_client", "second")
    });
    let sent = seen.as_array().unwrap().iter().find(|event| event["way"] == "from_client").unwrap();
    assert!(sent["what"].as_str().unwrap().contains("queues in shard"), "{sent}");
    second.gets("x");

    assert_eq!(nodes.ask(2, "DELETE", "clients/first"), Some(Value::Null));
    first.ended(0x98);
    nodes.running[1].kill().unwrap();
    let page = nodes.ask(2, "GET", "clients").unwrap();
    assert_eq!(
        (&page["missing"], &page["clients"]),
        (&serde_json::json!(["node-1"]), &serde_json::json!([])),
        "{page}"
    );
}

/// "Acknowledged and gone" is what most reports about brokers begin with; here the broker itself never stops looking.
#[test]
#[ignore = "e2e/test processes"]
fn the_probe_notices_a_message_that_was_acknowledged_and_is_gone() {
    let (broker, _) = crate::reports::connecting::start("probe_interval_seconds: 1");
    let figure = |name: &str| {
        let metrics = broker.ask("GET /metrics");
        let value = metrics.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<f64>().ok());
        value.unwrap_or_else(|| panic!("no {name}"))
    };
    broker.until("every shard was probed twice", || figure("mqtt_broker_probe_seconds_count") >= 32.0);
    assert_eq!(figure("mqtt_broker_probe_lost_total"), 0.0);
    broker.until("a lost message is counted", || {
        let listed = broker.ask("GET /api/v1/retained?filter=%24SYS%2Fbroker%2Fprobe%2F%23&limit=1");
        let topic = listed.split("\"topic\":\"").nth(1).and_then(|rest| rest.split('"').next()).unwrap();
        broker.ask(&format!("DELETE /api/v1/retained/{}", topic.replace('/', "%2F").replace('$', "%24")));
        figure("mqtt_broker_probe_lost_total") > 0.0
    });
}

/// What people type to see whether a broker works, without another program.
#[test]
#[ignore = "e2e/test processes"]
fn a_message_goes_from_one_command_to_another() {
    let (broker, address) = crate::reports::connecting::start("");
    let ctl = |words: &[&str]| broker.ctl(words.iter().copied());
    assert!(ctl(&["pub", "lamp", "on", "--retain"]).status().unwrap().success());
    let said = ctl(&["sub", "lamp", "--count", "1", "--url", &format!("mqtt://{address}")]).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&said.stdout), "lamp on\n", "{}", String::from_utf8_lossy(&said.stderr));
    let refused = ctl(&["pub", "lamp/#", "on"]).output().unwrap();
    assert!(!refused.status.success() && String::from_utf8_lossy(&refused.stderr).contains("0x"), "{refused:?}");
    let bundle = broker.path("bundle.json");
    assert!(ctl(&["support-bundle", bundle.to_str().unwrap()]).status().unwrap().success());
    let bundle: Value = serde_json::from_str(&std::fs::read_to_string(bundle).unwrap()).unwrap();
    assert_eq!(bundle["cluster"]["initialised"], true);
    assert!(bundle["metrics"].as_str().unwrap().contains("mqtt_broker_serving 1"));
    for output in ["/dev/stdout", "-"] {
        let printed = ctl(&["support-bundle", output]).output().unwrap().stdout;
        assert_eq!(serde_json::from_slice::<Value>(&printed).unwrap()["cluster"]["initialised"], true);
    }
}

/// In a container, environment variables complete the configuration file, also for the commands that run there.
#[test]
#[ignore = "e2e/test processes"]
fn a_command_in_the_container_of_a_broker_understands_its_configuration() {
    let (broker, _) = crate::reports::connecting::start("");
    let file = broker.path("container.yaml");
    let text = std::fs::read_to_string(broker.path("broker.yaml")).unwrap();
    let tls = "{ ca_file: ca.pem, cert_file: peer.pem, key_file: peer.key }";
    let cluster = format!("{{ listen: \"[::]:7883\", peers: [mqtt-1:7883], tls: {tls} }}");
    std::fs::write(&file, format!("{text}\ncluster: {cluster}\n")).unwrap();
    let status = |advertise: Option<&str>| {
        let mut command = Command::new(program());
        command.args(["ctl", "status", "--config"]).arg(&file);
        command.envs(advertise.map(|advertise| ("MQTT_BROKER_ADVERTISE", advertise))).output().unwrap()
    };
    let said = status(Some("mqtt-0:7883"));
    assert!(said.status.success(), "{said:?}");
    assert!(String::from_utf8_lossy(&status(None).stderr).contains("cluster.advertise"));
}

/// eclipse-mosquitto/mosquitto#3401, nats-io/nats-server#5042: nobody is told that a device has come or gone.
#[test]
#[ignore = "e2e/test processes"]
fn who_comes_and_who_goes_is_told_on_sys_topics() {
    let (_broker, address) = crate::reports::connecting::start("sys_client_events: true");
    let mut watcher = connected(address, &Connect::clean(V5, "watcher"));
    assert_eq!(watcher.subscribe("$SYS/broker/clients/+/+", 0), 0);
    connected(address, &Connect::clean(V5, "a/b")).disconnect();
    let mut told = Vec::new();
    while told.len() < 2 {
        let message = watcher.message();
        // The watcher may hear of itself.
        if !message.topic.contains("watcher") {
            assert!(String::from_utf8_lossy(&message.payload).contains("\"client_id\":\"a/b\""), "{message:?}");
            told.push(message.topic);
        }
    }
    assert_eq!(told, ["$SYS/broker/clients/a%2Fb/connected", "$SYS/broker/clients/a%2Fb/disconnected"]);
}

/// "Does it really lose nothing?" is what people ask before they choose: they can try it on their own cluster.
#[test]
#[ignore = "e2e/test processes"]
fn a_drill_finds_everything_that_was_acknowledged_while_a_node_is_killed() {
    let folder = tempfile::tempdir().unwrap();
    let mut nodes = Nodes::start(folder.path());
    let urls = nodes.mqtt.iter().map(|address| format!("mqtt://{address}")).collect::<Vec<_>>().join(",");
    let mut drill = Command::new(program());
    drill.args(["ctl", "drill", "--seconds", "5", "-o", "json", "--url", &urls]);
    drill.arg("--config").arg(folder.path().join("node-0.yaml")).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut drill = drill.spawn().unwrap();
    let (mut told, mut said) = (BufReader::new(drill.stderr.take().unwrap()), String::new());
    told.read_line(&mut said).unwrap();
    assert!(said.starts_with("publishing"), "{said}");
    nodes.running[0].kill().unwrap();
    told.read_to_string(&mut said).unwrap();
    let done = drill.wait_with_output().unwrap();
    assert!(done.status.success(), "{done:?}: {said}");
    let found: Value = serde_json::from_slice(&done.stdout).unwrap();
    for (result, qos) in found["results"].as_array().unwrap().iter().zip(1..) {
        assert_eq!((&result["qos"], &result["lost"], &result["sessions_lost"]), (&qos.into(), &0.into(), &0.into()));
        // Each of two publishers has published one before the kill.
        assert!(result["acknowledged"].as_u64().unwrap() > 2, "{found}");
        assert!(result["received"].as_u64() >= result["acknowledged"].as_u64(), "{found}");
    }
    let left = nodes.ask(1, "GET", "sessions").unwrap();
    assert_eq!(left["sessions"], serde_json::json!([]), "{left}");
}

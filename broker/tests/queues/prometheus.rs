//! The chart's alerts and the queries of its dashboard, in a real Prometheus that scrapes a broker with broken consumers.

use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

use super::scene::{Scene, declare};
use super::*;

const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../charts/mqtt-operator");
/// The series that this scene lacks: those of the operator, of certificates, of drops and of a store that is nearly full.
const ABSENT: [&str; 4] = ["mqtt_operator_", "certificate_expiry", "largest_queue_bytes", "messages_dropped"];

struct Prometheus {
    process: Child,
    address: SocketAddr,
}

impl Prometheus {
    fn scraping(broker: &Broker) -> Prometheus {
        let labels = json!({ "namespace": "a", "mqttbroker_dev_broker": "mqtt", "pod": "mqtt-0" });
        let config = json!({
            "global": { "scrape_interval": "1s", "evaluation_interval": "1s" },
            "rule_files": [format!("{CHART}/alerts/brokers.yaml")],
            "scrape_configs": [{ "job_name": "mqtt", "static_configs": [{ "targets": [broker.admin.to_string()], "labels": labels }] }],
        });
        let (file, address) = (broker.path("prometheus.yaml"), free_address());
        std::fs::write(&file, config.to_string()).unwrap();
        let process = Command::new("prometheus")
            .arg(format!("--config.file={}", file.display()))
            .arg(format!("--storage.tsdb.path={}", broker.path("series").display()))
            .arg(format!("--web.listen-address={address}"))
            .stderr(Stdio::null())
            .spawn();
        Prometheus { process: process.expect("`e2e/soak prometheus` installs it"), address }
    }

    /// Null until it answers.
    fn ask(&self, path: &str, query: &str) -> Value {
        let url = format!("http://{}/api/v1/{path}", self.address);
        let ran = Command::new("curl")
            .args(["-sG", "--noproxy", "*", "--data-urlencode", &format!("query={query}"), &url])
            .output();
        serde_json::from_slice(&ran.unwrap().stdout).unwrap_or_default()
    }

    fn has(&self, query: &str) -> bool {
        self.ask("query", query)["data"]["result"].as_array().is_some_and(|series| !series.is_empty())
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.process.kill().and_then(|()| self.process.wait());
    }
}

#[test]
#[ignore = "e2e/soak prometheus"]
fn every_panel_has_data_and_the_alert_fires_for_broken_consumers() {
    let scene = Scene::configured(
        "queues: { consumer_stall_seconds: 1 }\nquotas: [{ name: lab, bytes_max: 1000000, queue_prefixes: [jobs] }]",
    );
    declare(
        &scene.broker,
        "jobs",
        json!({ "filters": ["jobs/#"], "groups": [{ "name": "workers" }, { "name": "sql" }] }),
    );
    scene.report("b", &json!({ "queue": "jobs", "group": "sql", "state": "stopped" }));
    scene.store(&["1"]);
    let prometheus = Prometheus::scraping(&scene.broker);

    let dashboard: Value =
        serde_json::from_slice(&std::fs::read(format!("{CHART}/dashboards/brokers.json")).unwrap()).unwrap();
    scene.broker.until("a scrape", || prometheus.has("up == 1"));
    for target in dashboard["panels"].as_array().unwrap().iter().flat_map(|panel| panel["targets"].as_array().unwrap())
    {
        let query = target["expr"].as_str().unwrap().replace("$namespace", "a").replace("$broker", "mqtt");
        let query = query.replace("$__rate_interval", "1m");
        assert_eq!(prometheus.ask("query", &query)["status"], "success", "{query}");
        scene.broker.until(&query, || ABSENT.iter().any(|name| query.contains(name)) || prometheus.has(&query));
    }

    let deadline = Instant::now() + std::time::Duration::from_secs(60) + PATIENCE;
    while !prometheus.has(r#"count(ALERTS{alertname="MqttConsumerFailing", alertstate="firing"}) == 2"#) {
        assert!(Instant::now() < deadline, "{}", prometheus.ask("alerts", ""));
        std::thread::sleep(std::time::Duration::from_millis(500));
    }
    let groups = prometheus.ask("rules", "");
    let rules = groups["data"]["groups"][0]["rules"].as_array().unwrap();
    assert!(rules.iter().all(|rule| rule["health"] == "ok"), "{groups}");
    let firing =
        rules.iter().filter(|rule| rule["state"] == "firing").flat_map(|rule| rule["alerts"].as_array().unwrap());
    let summaries = BTreeSet::from_iter(firing.map(|alert| alert["annotations"]["summary"].as_str().unwrap()));
    let expected = ["bridge_down in a/mqtt: bridge b", "consumer_stalled in a/mqtt: group workers of queue jobs"];
    assert_eq!(summaries, expected.into());
}

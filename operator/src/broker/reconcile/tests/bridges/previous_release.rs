//! Bridges and workers that earlier releases have left, while their brokers are too old and when they are upgraded.

use super::*;
use crate::broker::names::IMAGE_ANNOTATION;

const INFLUX: &str =
    "url: 'http://influxdb:8086/api/v2/write?org=acme', headerSecrets: {Authorization: {name: db, key: uri}}";
const KAFKA: &str = "brokers: ['events:9094'], sasl: {user: a, passwordSecret: {name: db, key: uri}, mechanism:";

impl Stage {
    /// Gives all brokers this image, at a cluster version that the operator runs.
    async fn upgrade(&mut self, image: &str) {
        self.set_cluster_version(9);
        self.spec().image = Some(image.to_owned());
        self.round().await;
        let template = self.context.caches.stateful_sets.state()[0].spec.clone().unwrap().template;
        let annotations = template.metadata.unwrap().annotations;
        assert_eq!(annotations.as_ref().unwrap()[IMAGE_ANNOTATION], image);
        for ordinal in 0..3 {
            let mut pod = pod(ordinal, true, "");
            Arc::make_mut(&mut pod).metadata.annotations.clone_from(&annotations);
            put(&mut self.writers.pods, &pod);
        }
        self.rounds().await;
    }

    /// With brokers and the bridge `readings` of 0.7, which runs. The operator makes them only for a version that it runs.
    async fn with_old_bridge(to: &str) -> Self {
        let mut stage = Self::for_bridges().await;
        stage.make("ns/secrets/url", "Secret", json!({"data": {"url": "aHR0cDovL2E6YkBzZXJ2ZXIv"}}));
        stage.upgrade("broker:0.7.0").await;
        stage.write_to(to).await;
        stage.set_cluster_version(8);
        stage.rounds().await;
        assert_eq!(stage.condition("Degraded").1, "BrokersTooOld");
        stage
    }

    async fn write_to(&mut self, to: &str) {
        self.bridge("ns/readings", &format!("{{from: {{filters: [plant/#]}}, to: {{{to}}}}}")).await;
        self.start_bridge("ns/readings");
        let name = self.config("ns/readings")["name"].take();
        self.hear(&format!("{{name: {name}, state: running, target: server, backlog: 0}}")).await;
    }

    fn image_of_bridge(&self) -> Value {
        self.template()["spec"]["containers"][0]["image"].take()
    }
}

#[tokio::test]
async fn no_edit_reaches_the_bridge_of_a_cluster_that_is_too_old() {
    let mut stage = Stage::with_old_bridge(&format!("http: {{{INFLUX}}}")).await;
    let objects = |stage: &Stage| (stage.template(), stage.config("ns/readings"), stage.declared("readings"));
    let before = objects(&stage);
    stage.spec().image = Some("broker:0.9.0".to_owned());
    stage.bridge("ns/readings", "{from: {filters: [other/#]}, to: {postgres: {urlSecret: {name: db}}}}").await;
    assert_eq!(objects(&stage), before);
}

#[tokio::test]
async fn bridges_follow_their_brokers() {
    for to in [
        "postgres: {urlSecret: {name: db}, table: readings}",
        "mqtt: {url: 'mqtts://central:8883', user: site-7, passwordSecret: {name: db, key: uri}}",
        &format!("kafka: {{{KAFKA} SCRAM-SHA-512}}}}"),
        "http: {url: 'http://influxdb:8086/write?db=plant'}",
        "http: {url: 'http://localhost:8086/write', user: a, passwordSecret: {name: db, key: uri}}",
        "http: {url: 'http://[::1]:8086/write', headerSecrets: {Authorization: {name: db, key: uri}}}",
        &format!("kafka: {{{KAFKA} PLAIN}}}}").replace("events", "127.0.0.1"),
        &format!("http: {{{INFLUX}, allowPlainHttp: true}}"),
    ] {
        let mut stage = Stage::with_old_bridge(to).await;
        let allows_plain_http = |stage: &Stage| stage.config("ns/readings").to_string().contains("allowPlainHttp");
        stage.upgrade("broker:0.8.0").await;
        assert_eq!(
            (stage.image_of_bridge(), allows_plain_http(&stage)),
            (json!("broker:0.8.0"), to.contains("allowPlainHttp"))
        );
        tokio::time::resume();
    }
}

#[tokio::test]
async fn a_queue_names_the_rule_that_its_worker_lacks() {
    let mut stage = Stage::with_bridge().await;
    stage.queue("ns/jobs", "{filters: [jobs/#], groups: [{name: workers}]}");
    let advice = r#"if ann is its worker, add {topic: "$share/workers/jobs/#", access: Subscribe} to its spec.allow"#;
    for (rules, is_advised) in [
        ("{topic: jobs/#, access: Publish}, {topic: plant/#}", false),
        ("{topic: jobs/#, access: Subscribe}", true),
        ("{topic: '#'}", true),
        ("{topic: jobs/#}, {topic: $share/workers/jobs/#, access: Subscribe}", false),
    ] {
        stage.server.insert(&path("ns/mqttusers/ann"), json!(*user("ann", &format!("{{allow: [{rules}]}}"))));
        stage.rounds().await;
        let said = |queue: &str| stage.object(&format!("ns/mqttqueues/{queue}"))["status"]["conditions"][0].take();
        assert_eq!(
            said("jobs")["message"].as_str().unwrap().ends_with(advice),
            is_advised,
            "{rules}: {}",
            said("jobs")
        );
        assert!(said("jobs")["status"] == "True" && !said("readings").to_string().contains("$share"));
    }
}

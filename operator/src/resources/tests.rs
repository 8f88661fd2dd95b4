mod releases;
mod rules;

use std::path::Path;

use super::*;

#[test]
fn the_example_of_the_chart_is_a_resource() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../charts/mqtt-operator/examples/broker.yaml");
    let example: MqttBroker = serde_yaml::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
    assert_eq!((example.spec.replicas, example.spec.replication.shards), (3, 16));
}

#[test]
fn the_queues_of_the_chart_have_no_field_that_would_be_dropped() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../charts/mqtt-operator/examples/queue.yaml");
    let text = std::fs::read_to_string(path).unwrap();
    let (jobs, failed) = text.split_once("---\n").unwrap();
    let [jobs, failed] = [jobs, failed].map(|text| serde_yaml::from_str::<MqttQueue>(text).unwrap());
    assert!(failed.spec.dead_letters && jobs.spec.filters == ["jobs/#"]);
    assert_eq!(jobs.spec.groups[0].dead_letter_queue, failed.metadata.name);
}

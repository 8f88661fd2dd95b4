//! For how many nodes a new cluster waits.

use mqtt_test_support::broker::Broker;
use mqtt_test_support::cluster::Plan;

#[test]
#[ignore = "e2e/test processes"]
fn k1_a_new_cluster_waits_for_its_factor_unless_the_file_of_its_size_names_fewer_nodes() {
    let plan = Plan::new(1);
    let config = plan.config(0, 1) + "data_dir: FOLDER/data\nreplication: { shards: 2, factor: 3 }";
    let broker = Broker::spawn(tempfile::tempdir().unwrap(), &config);
    for (words, size) in [("has 1 of 3 nodes", "2\n"), ("has 1 of 2 nodes", "1\n")] {
        broker.until(words, || broker.ask("GET /readyz").contains(words));
        let retained = r#"{"retained": [{"topic": "a", "payload": "Yg==", "qos": 1}]}"#;
        assert_eq!(broker.call("POST /api/v1/retained", retained).0, 503);
        std::fs::write(broker.path("cluster-size"), size).unwrap();
    }
    broker.until_ready();
}

#[test]
#[ignore = "e2e/test processes"]
fn k1_a_new_cluster_waits_while_the_file_of_its_size_is_wrong() {
    let (plan, folder) = (Plan::new(1), tempfile::tempdir().unwrap());
    let file = folder.path().join("cluster-size");
    std::fs::write(&file, [0xff]).unwrap();
    let broker = Broker::spawn(folder, &(plan.config(0, 1) + "data_dir: FOLDER/data\nreplication: { shards: 2 }"));
    let until_said = |words: &str| broker.until(words, || broker.ask("GET /readyz").contains(words));
    until_said("cluster-size cannot be read");
    let other = broker.path("other");
    std::fs::write(&other, "three\n").unwrap();
    std::fs::rename(other, &file).unwrap();
    until_said("cluster-size has `three`; write the number of nodes into it, or remove it");
    std::fs::write(&file, "1\n").unwrap();
    broker.until_ready();
}

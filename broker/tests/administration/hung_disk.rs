//! Health names a node whose disk hangs, although its clients notice nothing (K12).

use mqtt_test_support::broker::Broker;
use mqtt_test_support::client::connected;
use mqtt_test_support::cluster::Plan;
use mqtt_test_support::preload;
use mqtt_test_support::wire::{Connect, V5};

#[test]
#[ignore = "e2e/test processes"]
fn a_disk_that_hangs_is_named_and_no_other_node_may_stop() {
    let (plan, folder) = (Plan::new(3), tempfile::tempdir().unwrap());
    let library = preload::compile(folder.path(), include_str!("../../../e2e/tests/clients/stall.c"));
    let stall_file = folder.path().join("stall");
    let config = |node| plan.config(node, 1) + "data_dir: FOLDER/data\nreplication: { shards: 4 }";
    let others = [0, 1].map(|node| Broker::spawn(tempfile::tempdir().unwrap(), &config(node)));
    let variables = [("LD_PRELOAD", library.to_str().unwrap()), ("STALL_FILE", stall_file.to_str().unwrap())];
    let hung = Broker::start_with_variables(tempfile::tempdir().unwrap(), &config(2), &variables);
    let all = [&others[0], &others[1], &hung];
    let until_well = || {
        for broker in all {
            broker.until_cluster("each leads, and any may fail", |cluster| {
                cluster.failover_ready && cluster.members.iter().all(|member| member.shards_led > 0)
            });
            broker.until("all is well", || broker.call("GET /api/v1/health", "").1["status"] == "ok");
        }
    };
    until_well();

    std::fs::write(&stall_file, "").unwrap();
    let _client = connected(plan.addresses[0], &Connect::kept(V5, "only-one"));
    let cause = "its disk has not finished a write for 5 seconds";
    for broker in all {
        broker.until_cluster("only the hung node may stop", |cluster| {
            let reason = &cluster.failover_reason;
            !cluster.failover_ready
                && reason.contains("node-2")
                && reason.contains(cause)
                && cluster.members.iter().all(|member| member.may_stop == (member.name == "node-2"))
        });
        let summary = format!("The store of node-2 accepts no writes for now: {cause}.");
        broker.until(&summary, || broker.call("GET /api/v1/health", "").1["summary"] == summary.as_str());
    }
    assert_eq!(hung.call("GET /api/v1/node", "").1["storage"]["state"], "short", "the operator reads this");

    std::fs::remove_file(&stall_file).unwrap();
    until_well();
}

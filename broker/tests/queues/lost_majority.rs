//! Three of five nodes restart together while the other two, and with them the majority of a shard, are dead.

use mqtt_model::identity::ShardId;
use mqtt_test_support::client::dial;
use mqtt_test_support::cluster::Cluster;

use super::presence::subscriber;
use super::*;

const SHARDS: u16 = 4;

fn client_of(shard: u16, prefix: &str) -> String {
    let mut ids = (0..).map(|number| format!("{prefix}-{number}"));
    ids.find(|id| ShardId::of_client(id, SHARDS) == ShardId(shard)).unwrap()
}

/// The nodes with a vote in each shard.
fn voters(broker: &Broker) -> Vec<Vec<usize>> {
    let (_, list) = broker.call("GET /api/v1/shards", "");
    let number = |replica: &serde_json::Value| replica["member"].as_str().unwrap()["node-".len()..].parse().unwrap();
    let of_shard = |shard: &serde_json::Value| shard["replicas"].as_array().unwrap().iter().map(number).collect();
    list["shards"].as_array().unwrap().iter().map(of_shard).collect()
}

#[test]
#[ignore = "e2e/test processes"]
fn k1_restarted_nodes_serve_the_other_shards_and_acknowledge_nothing_for_the_lost_one() {
    let mut cluster = Cluster::start_with_shards(5, SHARDS, "");
    cluster.until_replicated();
    cluster.brokers[0].until("the replicas are spread", || {
        let voters = voters(&cluster.brokers[0]);
        voters.iter().all(|of_shard| of_shard.len() == 3)
            && (0..5).all(|node| voters.concat().iter().filter(|voter| **voter == node).count() >= 2)
    });
    cluster.until_replicated();
    let voters = voters(&cluster.brokers[0]);
    let dead = &voters[0][..2];
    let sound = voters.iter().position(|voters| !dead.iter().all(|node| voters.contains(node))).unwrap() as u16;
    let left: Vec<usize> = (0..5).filter(|node| !dead.contains(node)).collect();
    let address = cluster.addresses[left[0]];
    let sessions = [0, sound].map(|shard| Connect::kept(V5, &client_of(shard, "reader")));
    for (session, filter) in sessions.iter().zip(["lost/#", "sound/#"]) {
        subscriber(address, session, filter).disconnect();
    }

    let mut brokers: Vec<Option<Broker>> = cluster.brokers.drain(..).map(Some).collect();
    let volumes: Vec<_> = dead.iter().map(|node| brokers[*node].take().unwrap().kill()).collect();
    let lost_shards = voters.iter().filter(|voters| dead.iter().all(|node| voters.contains(node))).count();
    for broker in brokers.iter().flatten() {
        let stored = || std::fs::read_to_string(broker.path("log")).unwrap().matches("stored the routes").count();
        broker.until("it has stored the routes", || stored() >= lost_shards);
    }
    let folders: Vec<_> = brokers.into_iter().flatten().map(Broker::kill).collect();
    let restarted: Vec<_> = left.iter().zip(folders).map(|(node, folder)| cluster.spawn(*node, folder)).collect();
    restarted.iter().for_each(Broker::until_ready);

    let (mut publisher, _) = connected(address, &Connect::clean(V5, &client_of(sound, "publisher")));
    publisher.publishes(2, "sound/1", &[], "stored");
    publisher.publishes(2, "nobody/1", &[], "unwanted");
    connected(address, &sessions[1]).0.gets("stored");
    publisher.publish(1, "lost/1", "refused");
    publisher.ended(0x9C);
    dial(address, &sessions[0]).refused(0x88, 3);

    let returned: Vec<_> = dead.iter().zip(volumes).map(|(node, folder)| cluster.spawn(*node, folder)).collect();
    returned.iter().for_each(Broker::until_ready);
    assert_eq!(connected(address, &sessions[0]).0.subscribe("more/#", 1), 1);
}

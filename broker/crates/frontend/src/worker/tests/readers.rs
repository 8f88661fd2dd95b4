//! The refusals of readers that need no shard.

use mqtt_model::message::{QoS, SubscriptionOptions};
use mqtt_model::protocol::{Packet, PropertiesBuilder, Subscribe, SubscribeFilters, Version};
use mqtt_shard::bus::ToCluster;

use super::fixture::*;
use crate::limits::READERS_MAX;

const TOPIC: &str = "$pages/jobs/sql/0";

async fn send_subscribe(client: &mut Client, user_properties: &[(&str, &str)]) {
    let mut filters = Vec::new();
    SubscribeFilters::append(&mut filters, TOPIC, SubscriptionOptions { qos: QoS::AtLeastOnce, ..Default::default() });
    let properties = user_properties.iter().fold(PropertiesBuilder::new(), |all, (name, value)| all.user(name, value));
    let (properties, filters) = (properties.properties(), SubscribeFilters::built(&filters));
    client.send(Packet::Subscribe(Subscribe { packet_id: 1, properties, filters })).await;
}

async fn expect_refusal(client: &mut Client, code: u8, words: &str) {
    let suback = client.receive().await;
    let text = String::from_utf8_lossy(&suback);
    assert!((suback[0], suback.last()) == (0x90, Some(&code)) && text.contains(words), "{text:?}");
}

fn requests(cluster: &Cluster) -> usize {
    cluster.told.iter().filter(|what| matches!(what, ToCluster::Reader { .. })).count()
}

#[test]
fn a_wrong_property_is_named() {
    run_test(async {
        let node = Node::start(1);
        let mut client = node.connect(0, Version::V5, "bridge").await;
        for (properties, words) in [
            (&[("resume", "5-9")][..], "HISTORY-NEXT"),
            (&[("peek", "false")], "\"peek\" must be"),
            (&[("peek", "true"), ("resume", "empty")], "without \"resume\""),
        ] {
            send_subscribe(&mut client, properties).await;
            expect_refusal(&mut client, 0x80, words).await;
        }
    });
}

#[test]
fn k9_a_worker_takes_its_share_of_the_readers_and_another_when_one_has_left() {
    run_test(async {
        let (node, share, mut readers) = (Node::start(4), READERS_MAX / 4, Vec::new());
        for number in 0..=share {
            readers.push(node.connect(0, Version::V5, &format!("bridge-{number}")).await);
            send_subscribe(&mut readers[number], if number % 2 == 0 { &[("peek", "true")] } else { &[] }).await;
        }
        expect_refusal(&mut readers[share], 0x97, "a node takes 1024 readers").await;
        assert_eq!((node.counters(0).await.refused_subscriptions_max, requests(&node.cluster.borrow())), (1, share));

        let mut elsewhere = node.connect(1, Version::V5, "elsewhere").await;
        send_subscribe(&mut elsewhere, &[]).await;
        drop(readers.remove(0));
        assert!(readers[0].is_silent().await);
        send_subscribe(&mut readers[share - 1], &[]).await;
        node.until("both are taken", |cluster| requests(cluster) == share + 2).await;
    });
}

//! What one node has for another is carried, however much it is, and nobody loses its lease meanwhile.

use mqtt_model::message::{MessageFields, Subscription, SubscriptionOptions};
use mqtt_shard::{Close, CloseCause, Open};

use super::*;

fn connection(slot: u32) -> ConnectionId {
    ConnectionId { worker: 0, slot, generation: 1 }
}

/// Publishes so many bytes at QoS 1 to the connected subscribers of a node.
fn publish(node: &Node, token: u64, bytes: usize, to: NodeId) {
    let payload = vec![0; bytes].into();
    let message =
        Message::new(MessageFields { topic: "t".into(), payload, qos: QoS::AtLeastOnce, ..Default::default() });
    let (targets, recipients) = ([RouteOwner::Node(to)].into_iter().collect(), Vec::new());
    node.say(ToCluster::Publish {
        connection: connection(1),
        token,
        patience: Default::default(),
        epoch: 0,
        message,
        targets,
        recipients,
    });
}

/// The publishes that were answered as stored once.
fn stored(node: &Node) -> usize {
    node.told.borrow().published.iter().filter(|(_, outcome)| *outcome == Outcome::Stored(1)).count()
}

/// How often workers were told not to serve.
fn stops(cluster: &Cluster) -> usize {
    cluster.nodes.values().map(|node| node.told.borrow().stopped).sum()
}

async fn three(cluster: &mut Cluster) {
    cluster.start(&["a", "b", "c"]).await;
    cluster.until_whole().await;
    cluster.node("c").say(ToCluster::Route { worker: 0, filter: "t".into(), wanted: true });
}

#[test]
fn a_burst_for_another_node_arrives_and_nobody_loses_its_lease() {
    simulate(async |mut cluster| {
        three(&mut cluster).await;
        let (before, to) = (stops(&cluster), cluster.node("c").id);
        for token in 0..100 {
            publish(cluster.node("b"), token, 1_000_000, to);
        }
        cluster.until("all are stored", |cluster| stored(cluster.node("b")) == 100).await;
        assert_eq!(cluster.node("c").told.borrow().forwarded.len(), 100);
        assert_eq!(stops(&cluster), before);
    });
}

#[test]
fn what_waited_for_a_silent_link_does_not_keep_it_down() {
    simulate(async |mut cluster| {
        three(&mut cluster).await;
        let to = cluster.node("c").id;
        cluster.net.cut("b", "c");
        for token in 0..80 {
            publish(cluster.node("b"), token, 900_000, to);
        }
        sleep(Duration::from_millis(2_500)).await;
        cluster.net.heal("b", "c");
        sleep(Duration::from_secs(5)).await;
        let before = stored(cluster.node("b"));
        publish(cluster.node("b"), 1_000, 10, to);
        let took = cluster.until("it is stored", |cluster| stored(cluster.node("b")) > before).await;
        assert!(took < Duration::from_secs(1), "{took:?}");
    });
}

#[test]
fn a_session_with_more_than_a_frame_may_have_goes_on_at_another_node() {
    const FILTERS: usize = 5_000;
    simulate(async |mut cluster| {
        three(&mut cluster).await;
        let open = |slot| {
            ToCluster::Open(Open {
                client_id: "gateway".into(),
                connection: connection(slot),
                clean_start: false,
                session_expiry_seconds: u32::MAX,
                receive_maximum: 10,
                will: None,
                owner: None,
                user: None,
            })
        };
        let opened = |node: &Node, slot| match node.told.borrow().opened.get(&slot) {
            Some(Outcome::Opened { epoch, subscriptions, .. }) => Some((*epoch, subscriptions.len())),
            _ => None,
        };
        let close = |epoch| {
            let (client_id, cause) = ("gateway".into(), CloseCause::Normal);
            ToCluster::Close(Close { client_id, epoch, cause, session_expiry_seconds: None, sent_to: 0 })
        };
        cluster.node("b").say(open(1));
        cluster.until("it is opened", |cluster| opened(cluster.node("b"), 1).is_some()).await;
        let epoch = opened(cluster.node("b"), 1).map_or(0, |(epoch, _)| epoch);
        let options = SubscriptionOptions { qos: QoS::AtLeastOnce, ..Default::default() };
        let filters = (0..FILTERS).map(|number| format!("{number:0>400}").into());
        let subscriptions = filters.map(|filter| Subscription { filter, options }).collect();
        let (connection, client_id) = (connection(1), "gateway".into());
        cluster.node("b").say(ToCluster::Subscribe { connection, token: 1, client_id, epoch, subscriptions });
        let known = |cluster: &Cluster| cluster.node("a").told.borrow().routes.get(&0).map_or(0, BTreeSet::len);
        cluster.until("its filters are known", |cluster| known(cluster) >= FILTERS).await;
        cluster.node("b").say(close(epoch));
        // Its shard is led by one of the three: at least two times this comes over a link.
        for (slot, name) in [(2, "a"), (3, "b"), (4, "c")] {
            cluster.node(name).say(open(slot));
            cluster.until("it goes on", |cluster| opened(cluster.node(name), slot).is_some()).await;
            let (epoch, subscriptions) = opened(cluster.node(name), slot).unwrap_or_default();
            assert_eq!(subscriptions, FILTERS, "at {name}");
            cluster.node(name).say(close(epoch));
        }
    });
}

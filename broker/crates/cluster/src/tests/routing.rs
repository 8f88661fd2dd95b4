//! Routes and messages between nodes.

use std::ops::Range;

use mqtt_model::identity::ShardId;
use mqtt_model::message::{MessageFields, Subscription, SubscriptionOptions};
use mqtt_shard::Open;
use mqtt_shard::bus::Recipient;

use super::retaining::epoch;
use super::*;

const CONNECTION: ConnectionId = ConnectionId { worker: 0, slot: 1, generation: 1 };

fn want(node: &Node, filter: &str, wanted: bool) {
    node.say(ToCluster::Route { worker: 0, filter: filter.into(), wanted });
}

fn settle(node: &Node, token: u32) {
    node.say(ToCluster::Settle { connection: CONNECTION, token });
}

fn publish(node: &Node, token: u64, topic: &str, to: NodeId) {
    let message = Message::new(MessageFields { topic: topic.into(), qos: QoS::AtLeastOnce, ..Default::default() });
    let targets = [RouteOwner::Node(to)].into_iter().collect();
    let recipients = Vec::new();
    node.say(ToCluster::Publish {
        connection: CONNECTION,
        token,
        patience: Default::default(),
        epoch: 0,
        message,
        targets,
        recipients,
    });
}

fn settled(node: &Node, token: u32) -> bool {
    node.told.borrow().settled.iter().any(|(settled, _)| *settled == token)
}

fn answer(node: &Node, token: u64) -> Option<Outcome> {
    node.told.borrow().published.iter().find(|(published, _)| *published == token).map(|(_, outcome)| outcome.clone())
}

/// The number of filters that a node's first worker has of a shard.
pub(super) fn wants(node: &Node, shard: ShardId) -> usize {
    let told = node.told.borrow();
    let routes = told.routes.get(&0).into_iter().flatten();
    routes.filter(|(owner, _)| *owner == RouteOwner::Shard(shard)).count()
}

/// Opens a persistent session with so many filters for each slot, and waits for their SUBACKs.
pub(super) async fn subscribe_sessions(cluster: &Cluster, at: &str, slots: Range<u32>, filters: usize) {
    let node = cluster.node(at);
    for slot in slots.clone() {
        node.say(ToCluster::Open(Open {
            owner: None,
            user: None,
            client_id: format!("client-{slot}").into(),
            connection: ConnectionId { slot, ..CONNECTION },
            clean_start: false,
            session_expiry_seconds: u32::MAX,
            receive_maximum: 10,
            will: None,
        }));
    }
    cluster.until("open", |_| slots.clone().all(|slot| epoch(node, slot).is_some())).await;
    let options = SubscriptionOptions { qos: QoS::AtLeastOnce, ..Default::default() };
    for slot in slots.clone() {
        let subscription = |number| Subscription { filter: format!("f/{slot}/{number}").into(), options };
        node.say(ToCluster::Subscribe {
            connection: ConnectionId { slot, ..CONNECTION },
            token: slot,
            client_id: format!("client-{slot}").into(),
            epoch: epoch(node, slot).unwrap_or_default(),
            subscriptions: (0..filters).map(subscription).collect(),
        });
    }
    cluster.until("subscribed", |_| slots.clone().all(|slot| node.told.borrow().subscribed.contains(&slot))).await;
}

async fn three(cluster: &mut Cluster) {
    cluster.start(&["a", "b", "c"]).await;
    cluster.until_whole().await;
}

#[test]
fn k6_a_settled_filter_is_known_to_every_worker_of_every_node() {
    simulate(async |mut cluster| {
        three(&mut cluster).await;
        let owner = RouteOwner::Node(cluster.node("b").id);
        want(cluster.node("b"), "sensors/+", true);
        settle(cluster.node("b"), 7);
        let took = cluster.until("settled", |cluster| settled(cluster.node("b"), 7)).await;
        assert!(took < Duration::from_millis(100), "{took:?}");
        for name in ["a", "c"] {
            assert!(cluster.node(name).knows(owner, "sensors/+"), "{name} does not know it");
        }
        want(cluster.node("b"), "sensors/+", false);
        cluster.until("withdrawn", |cluster| !cluster.node("a").knows(owner, "sensors/+")).await;
    });
}

#[test]
fn k6_a_filter_is_not_settled_while_a_node_that_may_serve_does_not_know_it() {
    simulate(async |mut cluster| {
        three(&mut cluster).await;
        cluster.cut_off("c", true);
        want(cluster.node("a"), "x", true);
        settle(cluster.node("a"), 1);
        cluster.until("settled", |cluster| settled(cluster.node("a"), 1)).await;
        assert!(!cluster.node("c").serves(), "it stopped serving first");
        cluster.cut_off("c", false);
        cluster.until("it serves again", |cluster| cluster.node("c").serves()).await;
        let owner = RouteOwner::Node(cluster.node("a").id);
        assert!(cluster.node("c").knows(owner, "x"), "it knows by then what it had missed");
    });
}

#[test]
fn k6_a_new_node_serves_only_once_it_knows_the_filters_of_all() {
    simulate(async |mut cluster| {
        three(&mut cluster).await;
        want(cluster.node("a"), "x", true);
        settle(cluster.node("a"), 1);
        cluster.until("settled", |cluster| settled(cluster.node("a"), 1)).await;
        cluster.boot("d", 4, 1, Rc::new(MemoryDisk::default())).await;
        cluster.until("it serves", |cluster| cluster.node("d").serves()).await;
        assert!(cluster.node("d").knows(RouteOwner::Node(cluster.node("a").id), "x"));
    });
}

#[test]
fn k12_a_node_that_waits_for_the_routes_of_another_names_it_and_the_reason() {
    simulate(async |mut cluster| {
        three(&mut cluster).await;
        cluster.net.cut("b", "c");
        let restarted = cluster.kill("c").await;
        cluster.restart(&restarted).await;
        let words = "does not know all routes yet: no link to b at b:7";
        cluster.until(words, |cluster| cluster.node("c").status().not_ready == words).await;
        let words = "has withdrawn and serves no clients, because its link to b is down or has lately failed: no link to b at b:7 \
                     (stream broke: timed out)";
        cluster.until(words, |cluster| cluster.node("c").status().not_ready == words).await;
        cluster.net.heal("b", "c");
        cluster.until("it is ready", |cluster| cluster.node("c").status().not_ready.is_empty()).await;
    });
}

/// Two of five nodes are dead, and with them a majority of some shard: only members that have served all along know what it wants.
#[test]
fn k6_a_node_that_restarts_while_a_shard_has_no_leader_serves_and_knows_its_filters() {
    const SESSIONS: u32 = 40;
    simulate(async |mut cluster| {
        let names = ["a", "b", "c", "d", "e"];
        cluster.start(&names).await;
        cluster.until_whole().await;
        subscribe_sessions(&cluster, "a", 0..SESSIONS, 1).await;

        let shard = ShardId(0);
        let voters = cluster.node("a").status().leaders[&shard].1.voters.clone();
        let has_it = |name: &&str| voters.contains(&cluster.node(name).id);
        let (with, without): (Vec<&str>, Vec<&str>) = names.into_iter().partition(has_it);
        let wanted = wants(cluster.node(without[0]), shard);
        assert!(wanted > 0, "no session in this shard");
        for name in &with[..2] {
            cluster.kill(name).await;
        }
        cluster.until("no leader", |c| c.node(without[0]).status().without_leader > 0).await;
        let left = [with[2], without[0], without[1]];
        for name in left {
            let restarted = cluster.kill(name).await;
            // The two others have no majority, and no lease.
            sleep(Duration::from_secs(3)).await;
            cluster.restart(&restarted).await;
            cluster.until("all serve again", |c| left.iter().all(|name| c.node(name).serves())).await;
            assert!(cluster.node(name).status().without_leader > 0, "the shard has no leader yet");
            assert_eq!(wants(cluster.node(name), shard), wanted);
            let expelled = |name: &&str| cluster.node(name).told.borrow().expelled;
            assert_eq!(left.iter().map(expelled).sum::<usize>(), 0, "nobody was silent but the one that was dead");
        }
    });
}

#[test]
fn a_publish_for_another_node_is_answered_once_its_worker_has_it() {
    simulate(async |mut cluster| {
        three(&mut cluster).await;
        let (a, b) = (cluster.node("a"), cluster.node("b"));
        want(b, "news/#", true);
        settle(b, 1);
        cluster.until("settled", |_| settled(b, 1)).await;
        publish(a, 5, "news/today", b.id);
        cluster.until("answered", |_| answer(a, 5).is_some()).await;
        assert!(matches!(answer(a, 5), Some(Outcome::Stored(_))));
        cluster.until("handed over", |_| !b.told.borrow().forwarded.is_empty()).await;
        assert_eq!(b.told.borrow().forwarded, [(0, "news/today".into())], "to the worker that wants it alone");
    });
}

#[test]
fn k13_a_large_message_for_very_many_shared_subscriptions_is_refused() {
    simulate(async |mut cluster| {
        cluster.start(&["a"]).await;
        let (a, payload) = (cluster.node("a"), vec![0; 1 << 20].into());
        let fields = MessageFields { topic: "t".into(), payload, qos: QoS::AtLeastOnce, ..Default::default() };
        let message = Message::new(fields);
        for (token, is_refused) in [(60, false), (70, true)] {
            let member = Recipient { owner: RouteOwner::Node(a.id), text: "member".into(), fallback: None };
            let (message, targets, recipients) = (message.clone(), Default::default(), vec![member; token as usize]);
            a.say(ToCluster::Publish {
                connection: CONNECTION,
                token,
                patience: Default::default(),
                epoch: 0,
                message,
                targets,
                recipients,
            });
            cluster.until("answered", |_| answer(a, token).is_some()).await;
            assert_eq!(answer(a, token) == Some(Outcome::Refused(Refusal::Quota)), is_refused, "{token} copies");
        }
    });
}

#[test]
fn a_publish_for_a_dead_node_is_answered_once_it_is_declared_unreachable_and_its_filters_are_dropped() {
    simulate(async |mut cluster| {
        three(&mut cluster).await;
        want(cluster.node("c"), "x", true);
        settle(cluster.node("c"), 1);
        cluster.until("settled", |cluster| settled(cluster.node("c"), 1)).await;
        let dead = cluster.kill("c").await;
        let a = cluster.node("a");
        assert!(a.knows(RouteOwner::Node(dead.id), "x"));
        publish(a, 5, "x", dead.id);
        cluster.until("answered", |_| answer(a, 5).is_some()).await;
        assert_ne!(answer(a, 5), Some(Outcome::Refused(Refusal::Unavailable)), "nobody was there to miss it");
        cluster.until("dropped", |_| !a.knows(RouteOwner::Node(dead.id), "x")).await;
    });
}

#[test]
fn a_publish_on_a_broken_link_is_sent_again_and_handed_over_once() {
    simulate(async |mut cluster| {
        three(&mut cluster).await;
        want(cluster.node("b"), "x", true);
        settle(cluster.node("b"), 1);
        cluster.until("settled", |cluster| settled(cluster.node("b"), 1)).await;
        // Neither leads the control group, because every member must reach its leader.
        cluster.net.cut("c", "b");
        publish(cluster.node("c"), 5, "x", cluster.node("b").id);
        // The link is closed because it is silent. No lease ends, since both still reach a.
        sleep(Duration::from_millis(2_000)).await;
        cluster.net.heal("c", "b");
        cluster.until("answered", |cluster| answer(cluster.node("c"), 5).is_some()).await;
        cluster.until("handed over", |cluster| !cluster.node("b").told.borrow().forwarded.is_empty()).await;
        sleep(Duration::from_secs(1)).await;
        assert_eq!(cluster.node("b").told.borrow().forwarded.len(), 1);
    });
}

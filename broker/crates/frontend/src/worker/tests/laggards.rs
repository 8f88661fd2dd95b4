//! Subscribers that lag, and whether publishers wait for them.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use mqtt_auth::limits::ClientLimits;
use mqtt_auth::{Acl, Policy};
use mqtt_model::identity::{NodeId, ShardId};
use mqtt_model::message::{QoS, SubscriptionOptions};
use mqtt_model::protocol::Version;
use mqtt_model::shared_subscription::Strategy;
use mqtt_shard::bus::{Interest, RouteOwner, ToCluster};
use mqtt_shard::message_queue::{PartitionId, QueueId, QueueRoute};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

use super::fixture::*;
use crate::limits::{NAMED_TOPICS_MAX, SLOW_SUBSCRIBER_NAMED_MS, SLOW_SUBSCRIBER_SHOWN};
use crate::router::Mark;
use crate::worker::run;

const Q1: QoS = QoS::AtLeastOnce;
const GROUP: &str = "$share/g/a";
const OTHER_NODE: RouteOwner = RouteOwner::Node(NodeId(2));

/// The time that a subscriber needs for a message.
const QUICK: Duration = Duration::ZERO;
const CRAWLS: Duration = Duration::from_millis(100);
const VANISHED: Duration = Duration::from_secs(86_400);

/// The longest pause of a publisher that does not wait for a laggard.
const PAUSE_MAX: Duration = Duration::from_millis(500);

fn limits() -> ClientLimits {
    ClientLimits { waiting_items_max: 60, in_flight_max: 10, ..ClientLimits::default() }
}

/// Starts a subscriber, and returns the number of messages that it has acknowledged so far.
async fn subscriber(node: &Node, worker: u16, name: &str, filter: &str, pace: Duration) -> Rc<Cell<u32>> {
    let mut client = node.connect(worker, Version::V5, name).await;
    client.subscribe(filter, Q1, 1).await;
    let count = Rc::new(Cell::new(0));
    let counted = count.clone();
    spawn_local(async move {
        while let Some(packet) = client.try_receive().await.filter(|packet| packet[0] == 0x32) {
            if pace > QUICK {
                sleep(pace).await;
            }
            // After the fixed header and the topic.
            let at = 4 + usize::from(packet[3]);
            client.send(puback(u16::from_be_bytes([packet[at], packet[at + 1]]))).await;
            counted.set(counted.get() + 1);
        }
    });
    count
}

/// What a publisher has seen that sends up to 100 messages a second, each after the acknowledgement of the last.
#[derive(Debug)]
struct Published {
    longest_pause: Duration,
    /// All its pauses together.
    waited: Duration,
}

async fn publish_steadily(node: &Node, count: u16) -> Published {
    publish_steadily_as(&mut node.connect(0, Version::V5, "gateway").await, count, |_| "a".to_owned()).await
}

async fn publish_steadily_as(publisher: &mut Client, count: u16, topic: impl Fn(u16) -> String) -> Published {
    let (mut longest_pause, mut waited) = Default::default();
    for packet_id in 1..=count {
        let sent = Instant::now();
        publisher.publish(Q1, packet_id, &topic(packet_id), "").await;
        publisher.expect(puback(packet_id)).await;
        (longest_pause, waited) = (sent.elapsed().max(longest_pause), waited + sent.elapsed());
        sleep(Duration::from_millis(10)).await;
    }
    Published { longest_pause, waited }
}

impl Published {
    #[track_caller]
    fn assert_undisturbed(&self) {
        assert!(self.longest_pause <= PAUSE_MAX && self.waited <= 2 * PAUSE_MAX, "{self:?}");
    }

    #[track_caller]
    fn assert_slowed(&self) {
        assert!(self.waited > 20 * PAUSE_MAX, "{self:?}");
    }
}

#[test]
fn k9_a_subscriber_that_vanishes_or_crawls_holds_up_none_that_keeps_up() {
    for (pace, phone_at, healthy_at) in [(VANISHED, 0, 0), (CRAWLS, 0, 0), (VANISHED, 0, 1), (CRAWLS, 1, 0)] {
        run_test(async move {
            let node = Node::with_limits(2, limits());
            subscriber(&node, phone_at, "phone", "#", pace).await;
            let healthy = subscriber(&node, healthy_at, "healthy", "a", QUICK).await;
            publish_steadily(&node, 4_000).await.assert_undisturbed();
            assert_eq!(healthy.get(), 4_000);
            assert_eq!(node.counters(phone_at).await.disconnected_slow_client, u64::from(pace == VANISHED));
        });
    }
}

#[test]
fn other_nodes_and_message_queues_keep_up_and_marked_nodes_and_absent_sessions_do_not() {
    let partition = PartitionId { queue: QueueId(1), index: 0 };
    let queue = QueueRoute { partition, partitions: 1, store_qos0: false, groups: Vec::new(), filter: Some("a") };
    let (plain, shard): (Arc<str>, _) = ("a".into(), RouteOwner::Shard(ShardId(1)));
    let (of_worker, of_node) = (Mark::Worker(plain.clone()).route(), Mark::Node(plain.clone()).route());
    for (routes, keeps_up) in [
        (vec![(OTHER_NODE, plain.clone())], true),
        (vec![(OTHER_NODE, plain.clone()), (OTHER_NODE, of_worker)], true),
        (vec![(OTHER_NODE, plain.clone()), (OTHER_NODE, of_node.clone())], false),
        (vec![(OTHER_NODE, plain.clone()), (OTHER_NODE, of_node), (OTHER_NODE, "+".into())], true),
        (vec![(shard, queue.text())], true),
        (vec![(shard, plain.clone())], false),
        (vec![(shard, plain.clone()), (OTHER_NODE, Interest::Qos0Only.route(&plain))], true),
    ] {
        run_test(async move {
            let node = Node::with_limits(1, limits());
            routes.iter().for_each(|(owner, route)| node.route(*owner, route));
            subscriber(&node, 0, "phone", "a", CRAWLS).await;
            let published = publish_steadily(&node, 300).await;
            if keeps_up { published.assert_undisturbed() } else { published.assert_slowed() }
        });
    }
}

#[test]
fn subscribers_that_all_lag_slow_their_publisher_and_lose_nothing() {
    for (filter, second_at, expected) in [("a", 0, 1_200), ("a", 1, 1_200), (GROUP, 1, 600)] {
        run_test(async move {
            let node = Node::with_limits(2, limits());
            let first = subscriber(&node, 0, "first", filter, CRAWLS).await;
            let second = subscriber(&node, second_at, "second", filter, CRAWLS).await;
            publish_steadily(&node, 600).await.assert_slowed();
            node.until("both have all", |_| first.get() + second.get() == expected).await;
            let marks = |cluster: &mut Cluster, is_wanted| {
                let is_mark = |what: &&ToCluster| matches!(what, ToCluster::Route { filter, wanted, .. } if filter.starts_with('\0') && *wanted == is_wanted);
                cluster.told.iter().filter(is_mark).count()
            };
            node.until("the marks are withdrawn", |cluster| marks(cluster, false) == marks(cluster, true).max(1)).await;
        });
    }
}

#[test]
fn other_nodes_are_told_of_a_laggard_only_if_no_worker_keeps_up() {
    for (pace, is_told) in [(QUICK, false), (CRAWLS, true)] {
        run_test(async move {
            let node = Node::with_limits(2, limits());
            subscriber(&node, 0, "phone", "a", CRAWLS).await;
            subscriber(&node, 1, "other", "a", pace).await;
            publish_steadily(&node, 200).await;
            let mark = Mark::Node("a".into()).route();
            let is_mark = |what: &ToCluster| matches!(what, ToCluster::Route { filter, .. } if *filter == mark);
            assert_eq!(node.cluster.borrow().told.iter().any(is_mark), is_told);
        });
    }
}

/// Its other messages may be for devices that are well.
#[test]
fn k9_a_steady_publisher_does_not_wait_for_an_only_subscriber_that_has_vanished() {
    run_test(async {
        let node = Node::start(1);
        subscriber(&node, 0, "phone", "a", VANISHED).await;
        let published = publish_steadily(&node, 4_000).await;
        assert!(published.longest_pause <= 2 * PAUSE_MAX && published.waited <= 2 * PAUSE_MAX, "{published:?}");
        sleep(Duration::from_secs(10)).await;
        assert_eq!(node.counters(0).await.disconnected_slow_client, 1);
    });
}

#[test]
fn a_publisher_that_waits_for_its_only_subscriber_continues_when_another_comes() {
    run_test(async {
        let node = Node::with_limits(2, ClientLimits { stall_ms: 3_600_000, ..limits() });
        subscriber(&node, 0, "phone", "a", VANISHED).await;
        let late = async {
            sleep(Duration::from_secs(5)).await;
            subscriber(&node, 1, "late", "a", QUICK).await
        };
        let (published, _) = tokio::join!(publish_steadily(&node, 200), late);
        assert_eq!(published.longest_pause.as_secs(), 3, "{published:?}");
    });
}

#[test]
fn k9_a_laggard_is_disconnected_at_the_end_of_its_reserve() {
    run_test(async {
        let node = Node::with_limits(1, limits());
        let mut phone = node.connect(0, Version::V5, "phone").await;
        phone.subscribe("a", Q1, 1).await;
        let mut healthy = node.connect(0, Version::V5, "healthy").await;
        healthy.subscribe("a", Q1, 1).await;
        let mut publisher = node.connect(0, Version::V5, "gateway").await;
        let payload = "x".repeat(1_000_000);
        for packet_id in 1..=100 {
            publisher.publish(Q1, packet_id, "a", &payload).await;
            publisher.expect(puback(packet_id)).await;
            let (received, _) = healthy.expect_publish().await;
            healthy.send(puback(received)).await;
            // 16 MiB of its own, and half of the worker's reserve.
            if packet_id == 80 {
                assert_eq!(node.counters(0).await.disconnected_slow_client, 0);
            }
        }
        let mut last = phone.receive().await;
        while last[0] == 0x32 {
            last = phone.receive().await;
        }
        assert_eq!((last[0], String::from_utf8_lossy(&last).contains("lagged behind")), (0xe0, true));
    });
}

#[test]
fn a_stalled_member_loses_its_turns_and_at_last_its_messages() {
    for (strategy, phone_at) in [(Strategy::RoundRobin, 0), (Strategy::RoundRobin, 1), (Strategy::Random, 1)] {
        run_test(async move {
            let node = Node::with_limits(2, limits());
            node.policy.send_replace(Arc::new(Policy { limits: limits(), strategy, ..Policy::default() }));
            subscriber(&node, phone_at, "phone", GROUP, VANISHED).await;
            let healthy = subscriber(&node, 0, "healthy", GROUP, QUICK).await;
            publish_steadily(&node, 1_000).await.assert_undisturbed();
            assert!(healthy.get() > 930, "{}", healthy.get());
            node.until("the other member has all", |_| healthy.get() == 1_000).await;
        });
    }
}

#[test]
fn a_setting_has_publishers_wait_for_every_subscriber() {
    for filter in ["a", GROUP] {
        run_test(async move {
            let node = Node::with_limits(1, ClientLimits { wait_for_slow_subscribers: true, ..limits() });
            subscriber(&node, 0, "phone", filter, CRAWLS).await;
            subscriber(&node, 0, "healthy", filter, QUICK).await;
            publish_steadily(&node, 600).await.assert_slowed();
        });
    }
}

#[test]
fn a_subscriber_is_named_while_it_slows_a_publisher() {
    for is_alone in [true, false] {
        run_test(async move {
            let mut client_log = Arc::default();
            let node = Node::with_workers(1, limits(), |config, channels| {
                client_log = config.client_log.clone();
                spawn_local(run(config, channels));
            });
            subscriber(&node, 0, "phone", "a", CRAWLS).await;
            if !is_alone {
                node.route(OTHER_NODE, "a");
            }
            let early = async {
                sleep(Duration::from_millis(SLOW_SUBSCRIBER_NAMED_MS)).await;
                assert_eq!(client_log.slow_subscriber(), None);
            };
            tokio::join!(publish_steadily(&node, 800), early);
            let named = client_log.slow_subscriber().map(|named| [named.client_id, named.publisher]);
            assert_eq!(named, is_alone.then(|| ["phone", "gateway"].map(String::from)));
            sleep(SLOW_SUBSCRIBER_SHOWN).await;
            assert_eq!(client_log.slow_subscriber(), None);
        });
    }
}

/// Two workers that mark their onlookers.
fn two_workers() -> Node {
    Node::with_limits(2, limits())
}

async fn connect_as(node: &Node, worker: u16, name: &str, is_persistent: bool) -> Client {
    match is_persistent {
        true => node.connect_persistent(worker, Version::V5, name).await,
        false => node.connect(worker, Version::V5, name).await,
    }
}

/// Each of these pairs of a worker and a kind of session.
const PLACES: [(u16, bool); 4] = [(0, false), (0, true), (1, false), (1, true)];

#[test]
fn a_subscriber_at_qos_0_does_not_end_the_protection_of_a_laggard() {
    for ((worker, is_persistent), filter) in
        PLACES.into_iter().flat_map(|place| ["a", "#", GROUP].map(|one| (place, one)))
    {
        run_test(async move {
            let node = two_workers();
            subscriber(&node, 0, "phone", "a", CRAWLS).await;
            let mut dashboard = connect_as(&node, worker, "dashboard", is_persistent).await;
            dashboard.subscribe(filter, QoS::AtMostOnce, 0).await;
            publish_steadily(&node, 300).await.assert_slowed();
            for _ in 0..300 {
                dashboard.expect_payload("").await;
            }
        });
    }
}

#[test]
fn a_subscription_with_no_local_keeps_up_only_with_the_messages_of_others() {
    for ((worker, is_persistent), is_own) in PLACES.into_iter().flat_map(|place| [(place, true), (place, false)]) {
        run_test(async move {
            let node = two_workers();
            subscriber(&node, 0, "phone", "a", CRAWLS).await;
            let mut edge = connect_as(&node, worker, "edge", is_persistent).await;
            edge.subscribe_with("#", SubscriptionOptions { qos: Q1, no_local: true, ..Default::default() }, 1).await;
            if is_own {
                return publish_steadily_as(&mut edge, 300, |_| "a".to_owned()).await.assert_slowed();
            }
            spawn_local(async move {
                while let Some(packet) = edge.try_receive().await {
                    edge.send(puback(u16::from_be_bytes([packet[5], packet[6]]))).await;
                }
            });
            publish_steadily(&node, 300).await.assert_undisturbed();
        });
    }
}

#[test]
fn a_subscriber_that_may_not_read_a_topic_does_not_keep_up_with_it() {
    for (worker, is_persistent) in PLACES {
        run_test(async move {
            let node = two_workers();
            let acl = Acl::parse("pattern write #\npattern read %c/#\n").unwrap();
            node.policy.send_replace(Arc::new(Policy {
                acl: Some(Arc::new(acl)),
                limits: limits(),
                ..Policy::default()
            }));
            node.counters(0).await;
            subscriber(&node, 0, "phone", "phone/a", CRAWLS).await;
            let mut guest = connect_as(&node, worker, "guest", is_persistent).await;
            guest.subscribe("#", Q1, 1).await;
            let mut gateway = node.connect(0, Version::V5, "gateway").await;
            publish_steadily_as(&mut gateway, 300, |_| "phone/a".to_owned()).await.assert_slowed();
        });
    }
}

#[test]
fn k9_with_ever_new_topics_an_onlooker_is_marked_a_receiver_is_not_and_the_marks_end() {
    for is_onlooker in [true, false] {
        run_test(async move {
            let node = two_workers();
            let taken = subscriber(&node, 0, "phone", "#", CRAWLS).await;
            let mut dashboard = node.connect(1, Version::V5, "dashboard").await;
            dashboard.subscribe("+", QoS::AtMostOnce, 0).await;
            if !is_onlooker {
                subscriber(&node, 1, "healthy", "+", QUICK).await;
            }
            let mut gateway = node.connect(0, Version::V5, "gateway").await;
            let published = publish_steadily_as(&mut gateway, 600, |number| number.to_string()).await;
            if is_onlooker {
                published.assert_slowed()
            } else {
                published.assert_undisturbed()
            }
            let marks = |cluster: &mut Cluster| {
                let change = |what: &ToCluster| match what {
                    ToCluster::Route { filter, wanted, .. } if filter.starts_with('\0') => {
                        Some(if *wanted { 1 } else { -1 })
                    }
                    _ => None,
                };
                cluster.told.iter().filter_map(change).sum::<isize>().unsigned_abs()
            };
            // Beside the topics, each worker marks a filter twice.
            assert!(marks(&mut node.cluster.borrow_mut()) <= NAMED_TOPICS_MAX + 4);
            node.until("the phone has all", |_| taken.get() == 600).await;
            node.until("the marks are withdrawn", |cluster| marks(cluster) == 0).await;
        });
    }
}

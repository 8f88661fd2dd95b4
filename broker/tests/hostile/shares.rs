//! One client's filters, messages and searches against the time and memory of all.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use rand::SeedableRng as _;
use rand::distr::{Alphanumeric, SampleString as _};
use rand::rngs::StdRng;

use crate::hostile::client::Client;
use crate::hostile::scene::*;
use crate::hostile::wire::*;

/// Filters of fourteen levels that all match `a/a/…`.
fn overlapping(count: usize) -> Vec<String> {
    let level = |number: usize, level: usize| if number >> level & 1 == 1 { "+" } else { "a" };
    (0..count).map(|number| (0..14).map(|at| level(number, at)).collect::<Vec<_>>().join("/")).collect()
}

/// Subscribes to all of them; how many were granted.
fn subscribe_all(client: &mut Client, filters: &[String], qos: u8) -> usize {
    let mut granted = 0;
    for some in filters.chunks(1000) {
        let some: Vec<(&str, u8)> = some.iter().map(|filter| (filter.as_str(), qos)).collect();
        let id = client.fresh();
        client.send(&subscribe(V5, id, &[], &some));
        let codes = client.suback(id);
        assert!(codes.iter().all(|code| [qos, 0x97].contains(code)), "{codes:02x?}");
        granted += codes.iter().filter(|code| **code == qos).count();
    }
    granted
}

#[test]
#[ignore = "e2e/soak floods"]
fn filters_that_all_match_are_few_and_their_messages_come_once() {
    let brokers = Brokers::one("");
    let address = brokers.addresses[0];
    let topic = ["a"; 14].join("/");
    brokers.serve_others_during(|| {
        for (connect, qos) in [(Connect::clean(V5, "passing"), 0), (Connect::kept(V5, "kept"), 1)] {
            let mut hostile = connected(address, &connect);
            assert_eq!(subscribe_all(&mut hostile, &overlapping(10_000), qos), 64);
            assert_eq!(hostile.subscribe("devices/1", qos), qos, "filters without wildcards match nothing else");
            let shared: Vec<String> = (0..1000).map(|number| format!("$share/{number}/{topic}")).collect();
            assert_eq!(subscribe_all(&mut hostile, &shared, qos), 0);
            let apart: Vec<String> = (0..80).map(|number| format!("$share/{number}/orders/{number}")).collect();
            assert_eq!(subscribe_all(&mut hostile, &apart, qos), 80, "no message is for two of these groups");
            let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
            for round in 0..20 {
                let id = |number: u16| number + 1;
                let flood: Vec<u8> =
                    (0..50).flat_map(|number| publish(V5, 0x30 | qos << 1, &topic, id(number), &[], "")).collect();
                publisher.send(&flood);
                for number in 0..50 {
                    let message = hostile.message();
                    assert_eq!(message.topic, topic, "{number} of round {round}");
                    if qos > 0 {
                        hostile.send(&answer(PUBACK, message.id));
                        assert_eq!(publisher.answered(PUBACK, id(number)), 0);
                    }
                }
            }
            hostile.nothing();
        }
    });
    assert!(metric(&brokers.nodes[0], "refused_total{reason=\"overlapping_max\"}") > 10_000);
}

#[test]
#[ignore = "e2e/soak floods"]
fn messages_that_match_much_in_many_sessions_cost_no_leader_its_shards() {
    let brokers = Brokers::three("");
    let sessions = 20;
    let filters = overlapping(64);
    let mut clients = Vec::new();
    for number in 0..sessions {
        let mut client = connected(brokers.addresses[0], &Connect::kept(V5, &format!("hostile {number}")));
        assert_eq!(subscribe_all(&mut client, &filters, 1), filters.len());
        clients.push(client);
    }
    drop(clients);
    let topic = ["a"; 14].join("/");
    brokers.serve_others_during(|| {
        let mut publishers: Vec<Client> = (0..4)
            .map(|number| connected(brokers.addresses[1], &Connect::clean(V5, &format!("publisher {number}"))))
            .collect();
        for _ in 0..3 {
            let flood: Vec<u8> = (1..=50).flat_map(|id| publish(V5, 0x32, &topic, id, &[], "")).collect();
            publishers.iter_mut().for_each(|publisher| publisher.send(&flood));
            for publisher in &mut publishers {
                (1..=50).for_each(|id| assert_eq!(publisher.answered(PUBACK, id), 0));
            }
        }
    });
}

#[test]
#[ignore = "e2e/soak floods"]
fn properties_for_many_who_do_not_read_are_in_memory_once() {
    let brokers = Brokers::one("");
    let (node, address) = (&brokers.nodes[0], brokers.addresses[0]);
    let deaf: Vec<Client> = (0..200)
        .map(|number| {
            let mut client = connected(address, &Connect::clean(V5, &format!("deaf {number}")));
            let identifier = [SUBSCRIPTION_ID, 1 + number as u8 % 100];
            assert_eq!(
                client.subscribe_with(if number % 2 == 0 { &identifier } else { &[] }, "x/#", number as u8 % 2),
                number as u8 % 2
            );
            client
        })
        .collect();
    let before = memory_bytes(node);
    let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
    let properties = user("k", &"v".repeat(65_000)).repeat(14);
    let topic = format!("x/{}", "t".repeat(60_000));
    brokers.serve_others_during(|| publisher.publishes(2, &topic, &properties, "x"));
    let grown = memory_bytes(node).saturating_sub(before);
    assert!(grown < 24 << 20, "{} MiB more for a packet of 1 MiB", grown >> 20);
    for (number, mut client) in deaf.into_iter().enumerate().take(4) {
        let message = client.gets("x");
        assert_eq!((message.topic.as_str(), message.properties.ends_with(&properties)), (topic.as_str(), true));
        assert_eq!(message.all(SUBSCRIPTION_ID).len(), 1 - number % 2);
    }
}

#[test]
#[ignore = "e2e/soak floods"]
fn queues_that_take_no_more_leave_room_for_those_of_others() {
    for overflow in ["refuse", "drop_newest"] {
        let queues = format!("overflow: {overflow}, bytes_max: 67108864, per_shard: {{ queue_bytes_max: 268435456 }}");
        let brokers = Brokers::one(&format!("replication: {{ shards: 1 }}\nqueues: {{ {queues} }}"));
        let address = brokers.addresses[0];
        for number in 0..5 {
            let mut hostile = connected(address, &Connect::kept(V5, &format!("hostile {number}")));
            assert_eq!(hostile.subscribe("much", 1), 1);
        }
        let large = "x".repeat(1_000_000);
        let had_no_room = brokers
            .serve_others_during(|| (0..70).filter(|_| !brokers.nodes[0].offer("much", &large, false)).count() > 0);
        let dropped = || metric(&brokers.nodes[0], "messages_dropped_total{reason=\"queue_full\"}");
        brokers.nodes[0].until("they are full", || had_no_room || dropped() > 0);
        let mut older = connected(address, &Connect::clean(V3, "older"));
        older.publishes(2, "bystander/not", &[], "x");
    }
}

/// Whether a new client gets a subscription. While memory is scarce it must be disconnected, so that it tries again.
fn is_subscription_granted(address: SocketAddr) -> bool {
    let mut client = connected(address, &Connect::clean(V5, "newcomer"));
    client.send(&subscribe(V5, 1, &[], &[("more", 1)]));
    let got = client.next();
    let is_granted = got.bytes() == [0x90, 4, 0, 1, 0, 1];
    assert!(is_granted || (got.first, got.body[0]) == (0xe0, 0x89), "{got:?}");
    is_granted
}

#[test]
#[ignore = "e2e/soak floods"]
fn scarce_memory_refuses_what_would_be_stored_and_comes_back() {
    // The snapshot of a shard takes as much memory at once as its state: of many shards, none takes much.
    let brokers = Brokers::one("replication: { shards: 16 }\nlimits: { memory_bytes: 400000000 }");
    let (node, address) = (&brokers.nodes[0], brokers.addresses[0]);
    for number in 0..8 {
        // Each message is in memory for itself: there is no data directory.
        let mut more = connected(address, &Connect::kept(V5, &format!("hostile {number}")));
        assert_eq!(more.subscribe(&format!("much/{number}"), 1), 1);
    }
    let mut other = connected(address, &Connect::clean(V5, "other"));
    assert_eq!(other.subscribe("live", 1), 1);
    // Segments would compress a regular payload, and the next snapshot would end the shortage.
    let large = Alphanumeric.sample_string(&mut StdRng::seed_from_u64(1), 500_000);
    let (begun, mut stored, mut last_stored) = (Instant::now(), 0, Instant::now());
    let mut hostile = connected(address, &Connect::kept(V5, "hostile"));
    // The first refusal may be due to freed pages, which the broker then returns.
    while last_stored.elapsed() < Duration::from_secs(3) {
        assert!(begun.elapsed() < Duration::from_secs(60), "the refusals do not last");
        let id = hostile.publish(1, &format!("much/{}", stored % 8), &large);
        let got = hostile.next();
        if got.bytes() == answer(PUBACK, id) {
            (stored, last_stored) = (stored + 1, Instant::now());
        } else {
            assert_eq!((got.first, got.body[0]), (0xe0, 0x89), "{got:?}");
            // A busy machine may look at the memory late; what was on its way is free again soon.
            node.until("clients may connect", || metric(node, "memory_pressure") < 2);
            hostile = connected(address, &Connect::kept(V5, "hostile"));
        }
    }
    println!("refused after {stored} messages, at {} MiB", memory_bytes(node) >> 20);
    node.until("memory is scarce, and no more than that", || metric(node, "memory_pressure") == 1);
    node.until("the refusal is counted", || metric(node, "refused_total{reason=\"memory\"}") > 0);
    assert!(!is_subscription_granted(address));
    // What is for connected clients alone goes on.
    let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
    publisher.publishes(2, "live", &[], "small");
    other.gets("small");
    for number in 0..8 {
        connected(address, &Connect::clean(V5, &format!("hostile {number}"))).disconnect();
    }
    node.until("memory is free again", || metric(node, "memory_pressure") == 0);
    node.until("subscriptions are granted again", || is_subscription_granted(address));
}

#[test]
#[ignore = "e2e/soak floods"]
fn scarce_memory_is_taken_back_from_packets_that_are_never_finished() {
    const LIMIT: u64 = 300_000_000;
    let brokers = Brokers::one(&format!("limits: {{ memory_bytes: {LIMIT} }}"));
    let (node, address) = (&brokers.nodes[0], brokers.addresses[0]);
    let large = publish(V5, 0x30, "unfinished", 0, &[], "x".repeat(4_000_000));
    let mut hostile: Vec<Client> =
        (0..400).map(|number| connected(address, &Connect::clean(V5, &format!("hostile {number}")))).collect();
    for client in &mut hostile {
        client.try_send(&large[..large.len() - 1]);
        assert!(memory_bytes(node) < LIMIT, "{} bytes", memory_bytes(node));
    }
    node.until("connections are closed", || metric(node, "disconnected_memory_total") > 0);
    node.until("memory is no longer scarce", || metric(node, "memory_pressure") == 0);
    node.until("subscriptions are granted again", || is_subscription_granted(address));
}

#[test]
#[ignore = "e2e/soak floods"]
fn searches_for_retained_messages_that_find_nothing_leave_time_for_others() {
    let brokers = Brokers::one("replication: { shards: 2 }");
    let address = brokers.addresses[0];
    let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
    for some in 0..40_u16 {
        let many: Vec<u8> =
            (1..=250_u16).flat_map(|id| publish(V5, 0x33, format!("site/{some}-{id}/value"), id, &[], "x")).collect();
        publisher.send(&many);
        for id in 1..=250 {
            assert!(publisher.answered(PUBACK, id) < 0x80);
        }
    }
    let mut reader = connected(address, &Connect::clean(V5, "reader"));
    // How long half of the reads take at most.
    let mut read_for = |time: Duration| {
        let (begun, mut reads) = (Instant::now(), Vec::new());
        while begun.elapsed() < time {
            let asked = Instant::now();
            assert_eq!(reader.subscribe("site/7-7/value", 0), 0);
            reader.gets("x");
            reads.push(asked.elapsed());
        }
        reads.sort_unstable();
        reads[reads.len() / 2]
    };
    let calm = read_for(Duration::from_millis(500));
    let filters: Vec<String> = (0..2000).map(|number| format!("+/+/{number}")).collect();
    let attacked = brokers.serve_others_during(|| {
        let mut hostile = connected(address, &Connect::clean(V5, "hostile"));
        assert_eq!(subscribe_all(&mut hostile, &filters, 0), filters.len());
        read_for(Duration::from_secs(3))
    });
    println!("reads: {calm:?}, and {attacked:?} during the searches");
    assert!(attacked < Duration::from_millis(200).max(calm * 2), "{attacked:?} instead of {calm:?}");
}

#[test]
#[ignore = "e2e/soak floods"]
fn sessions_that_expire_together_leave_time_for_others() {
    const SESSIONS: usize = 2_000;
    let brokers = Brokers::one("replication: { shards: 1 }");
    let (node, address) = (&brokers.nodes[0], brokers.addresses[0]);
    // One for each try.
    let mut crowds = ["first", "second"].map(|crowd| {
        let clients: Vec<Client> = (0..SESSIONS)
            .map(|number| {
                let name = format!("{crowd} {number}");
                let mut client = Client::dial(address, V5);
                client.send(&Connect::kept(V5, &name).bytes());
                client.send(&subscribe(V5, 1, &[], &[(&name, 1)]));
                client
            })
            .collect();
        (crowd, clients)
    });
    for client in crowds.iter_mut().flat_map(|(_, clients)| clients) {
        client.accepted();
        assert_eq!(client.suback(1), [1]);
    }
    node.until("they are counted", || metric(node, "cluster_sessions") >= 2 * SESSIONS as u64);
    let mut crowds = crowds.into_iter();
    brokers.serve_others_during(|| {
        let (_, clients) = crowds.next().unwrap();
        let left = metric(node, "cluster_sessions") - SESSIONS as u64;
        for mut client in clients {
            // DISCONNECT, and the session expires after a second.
            client.send(&packet(0xe0, &[&[0][..], &properties(V5, &four(SESSION_EXPIRY, 1))].concat()));
        }
        node.until("they have expired", || metric(node, "cluster_sessions") <= left + 1);
    });
}

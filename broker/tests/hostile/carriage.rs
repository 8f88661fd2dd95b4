//! What one node is given must be carried to others, whatever its size, and without holding up what keeps the cluster together.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::hostile::client::Client;
use crate::hostile::scene::*;
use crate::hostile::wire::*;

/// Sends the last byte of each at one moment, as after a failover; the clients then have what was sent.
fn at_one_moment(address: SocketAddr, packets: &[Vec<u8>]) -> Vec<Client> {
    let mut clients: Vec<Client> = packets.iter().map(|_| Client::dial(address, V5)).collect();
    let sent = |packet: &Vec<u8>| packet.len() - 1;
    clients.iter_mut().zip(packets).for_each(|(client, packet)| client.send(&packet[..sent(packet)]));
    clients.iter_mut().zip(packets).for_each(|(client, packet)| client.send(&packet[sent(packet)..]));
    clients
}

#[test]
#[ignore = "e2e/soak floods"]
fn large_wills_that_come_at_one_moment_are_carried() {
    const WILLS: usize = 290;
    let brokers = Brokers::three("");
    let before: Vec<u64> = brokers.nodes.iter().map(memory_bytes).collect();
    let name = |number: usize| format!("will {number}");
    let properties: Vec<u8> = (0..4).flat_map(|_| user("k", &"v".repeat(60_000))).collect();
    let with_will = |number: usize| {
        let mut connect = Connect::kept(V5, &name(number)).will("w", "");
        connect.will.as_mut().unwrap().properties = properties.clone();
        connect
    };
    let connects: Vec<Vec<u8>> = (0..WILLS).map(|number| with_will(number).bytes()).collect();
    // 70 MB take their time: who is not answered soon is refused, and may try again.
    for client in &mut at_one_moment(brokers.addresses[2], &connects) {
        let answer = client.next();
        assert!(answer.first == 0x20 && [0, 0x88, 0x89].contains(&answer.body[1]), "{answer:?}");
    }
    for (number, address) in brokers.addresses.iter().enumerate() {
        connected(*address, &with_will(number)).disconnect();
        connected(*address, &Connect::kept(V5, "other")).publishes(2, "t", &[], "x");
    }
    assert_eq!(brokers.lines(&["replica stopped", "too large"]), 0);
    for number in 0..WILLS {
        connected(brokers.addresses[0], &Connect::clean(V5, &name(number))).disconnect();
    }
    brokers.memory_comes_back(&before, 96 << 20);
}

#[test]
#[ignore = "e2e/soak floods"]
fn large_wills_that_come_at_one_moment_hold_nobody_up() {
    const WILLS: usize = 100;
    let brokers = Brokers::three("");
    let connects: Vec<Vec<u8>> = (0..WILLS)
        .map(|number| {
            let mut connect = Connect::kept(V5, &format!("will {number}")).will("w", "");
            connect.will.as_mut().unwrap().properties = user("k", &"v".repeat(60_000)).repeat(4);
            connect.bytes()
        })
        .collect();
    brokers.serve_others_during(|| {
        for client in &mut at_one_moment(brokers.addresses[2], &connects) {
            let answer = client.next();
            assert!(answer.first == 0x20 && [0, 0x88, 0x89].contains(&answer.body[1]), "{answer:?}");
        }
    });
}

#[test]
#[ignore = "e2e/soak floods"]
fn clients_that_return_together_with_large_filters_hold_nobody_up() {
    const CLIENTS: usize = 16;
    let brokers = Brokers::three("");
    let name = |number: usize| format!("gateway {number}");
    for owner in 0..CLIENTS {
        let mut client = connected(brokers.addresses[0], &Connect::kept(V5, &name(owner)));
        let filters: Vec<String> = (0..100).map(|number| format!("{number}/{owner}/{:0>4040}", "")).collect();
        let filters: Vec<(&str, u8)> = filters.iter().map(|filter| (filter.as_str(), 1)).collect();
        let id = client.fresh();
        client.send(&subscribe(V5, id, &[], &filters));
        assert_eq!(client.suback(id), [1; 100]);
    }
    let connects: Vec<Vec<u8>> = (0..CLIENTS).map(|number| Connect::kept(V5, &name(number)).bytes()).collect();
    brokers.serve_others_during(|| {
        for client in &mut at_one_moment(brokers.addresses[2], &connects) {
            let answer = client.next();
            assert!(answer.first == 0x20 && [0, 0x88, 0x89].contains(&answer.body[1]), "{answer:?}");
        }
    });
}

#[test]
#[ignore = "e2e/soak floods"]
fn more_filters_than_a_frame_can_have_reach_a_node_that_returns() {
    let mut brokers = Brokers::three("");
    let before: Vec<u64> = brokers.nodes.iter().map(memory_bytes).collect();
    // Each has nearly what one session may have; together they have 69 MB.
    let filter = |owner: usize, number: usize| format!("{number}/{owner}/{:0>4040}", "");
    let subscribed = |owner: usize| {
        let mut client = connected(brokers.addresses[0], &Connect::clean(V5, &format!("gateway {owner}")));
        for some in 0..5 {
            let filters: Vec<String> = (some * 200..(some + 1) * 200).map(|number| filter(owner, number)).collect();
            let filters: Vec<(&str, u8)> = filters.iter().map(|filter| (filter.as_str(), 1)).collect();
            let id = client.fresh();
            client.send(&subscribe(V5, id, &[], &filters));
            assert_eq!(client.suback(id), [1; 200]);
        }
        client
    };
    let mut gateways: Vec<Client> = (0..17).map(subscribed).collect();
    brokers.restart(2);
    let mut publisher = connected(brokers.addresses[2], &Connect::clean(V5, "publisher"));
    publisher.publishes(2, &filter(16, 999), &[], "x");
    gateways[16].gets("x");
    assert_eq!(brokers.lines(&["too large"]), 0);
    drop(gateways);
    brokers.memory_comes_back(&before, 96 << 20);
}

#[test]
#[ignore = "e2e/soak floods"]
fn a_burst_for_another_node_breaks_no_link_and_expels_nobody() {
    const PUBLISHERS: usize = 150;
    const BYTES: usize = 1_000_000;
    let brokers = Brokers::three("");
    let [first, second, _] = brokers.addresses[..] else { unreachable!() };
    let before: Vec<u64> = brokers.nodes.iter().map(memory_bytes).collect();
    brokers.serve_others_during(|| {
        let mut subscriber = connected(second, &Connect::clean(V5, "subscriber"));
        assert_eq!(subscriber.subscribe("burst", 1), 1);
        let received = std::thread::spawn(move || {
            let mut received = 0;
            loop {
                let message = subscriber.message();
                subscriber.send(&answer(PUBACK, message.id));
                if message.payload.len() < BYTES {
                    return received;
                }
                received += 1;
            }
        });
        let mut publishers: Vec<Client> = (0..PUBLISHERS)
            .map(|number| connected(first, &Connect::clean(V5, &format!("publisher {number}"))))
            .collect();
        let packet = publish(V5, 0x32, "burst", 1, &[], vec![b'x'; BYTES]);
        let half = packet.len() / 2;
        for part in [&packet[..half], &packet[half..]] {
            publishers.iter_mut().for_each(|publisher| publisher.send(part));
        }
        // A slow machine does not carry all of it as soon as it is to be answered: then the publisher is disconnected.
        let answers: Vec<_> = publishers.iter_mut().map(Client::next).collect();
        let acknowledged = answers.iter().filter(|got| got.bytes() == answer(PUBACK, 1)).count();
        let disconnected = answers.iter().filter(|got| (got.first, got.body[0]) == (0xe0, 0x9c)).count();
        assert_eq!(acknowledged + disconnected, PUBLISHERS, "{answers:?}");
        connected(first, &Connect::clean(V5, "last")).publishes(2, "burst", &[], "the end");
        assert!(received.join().unwrap() >= acknowledged);
    });
    brokers.memory_comes_back(&before, 96 << 20);
}

#[test]
#[ignore = "e2e/soak floods"]
fn one_client_that_publishes_as_fast_as_it_can_costs_no_node_its_lease() {
    let brokers = Brokers::three("");
    let [first, second, _] = brokers.addresses[..] else { unreachable!() };
    let before: Vec<u64> = brokers.nodes.iter().map(memory_bytes).collect();
    let sent = brokers.serve_others_during(|| {
        // They read, and say nothing of it.
        let subscribers: Vec<_> = (0..10)
            .map(|number| {
                let mut client = connected(second, &Connect::clean(V5, &format!("subscriber {number}")));
                assert_eq!(client.subscribe("flood", 0), 0);
                std::thread::spawn(move || client.time_to_end())
            })
            .collect();
        let mut publisher = connected(first, &Connect::clean(V5, "flood"));
        let packets = publish(V5, 0x30, "flood", 0, &[], vec![b'x'; 200]).repeat(1_000);
        let (start, mut sent) = (Instant::now(), 0);
        while start.elapsed() < Duration::from_secs(4) {
            publisher.send(&packets);
            sent += 1_000;
        }
        publisher.disconnect();
        assert!(subscribers.iter().all(|subscriber| !subscriber.is_finished()), "nobody is thrown out");
        sent
    });
    println!("{sent} messages");
    brokers.memory_comes_back(&before, 96 << 20);
}

#[test]
#[ignore = "e2e/soak floods"]
fn large_messages_of_many_connections_for_every_shard_keep_no_other_command_out() {
    let brokers = Brokers::three("queues: { messages_max: 2 }");
    let address = brokers.addresses[0];
    for number in 0..32 {
        let mut absent = connected(address, &Connect::kept(V5, &format!("absent {number}")));
        assert_eq!(absent.subscribe("large", 1), 1);
        absent.disconnect();
    }
    let large = publish(V5, 0x32, "large", 1, &[], "x".repeat(1_000_000));
    let connect = |number| connected(address, &Connect::clean(V5, &format!("hostile {number}")));
    let mut hostile: Vec<Client> = (0..100).map(connect).collect();
    let (most, last) = large.split_at(large.len() - 1);
    hostile.iter_mut().for_each(|client| client.send(most));
    hostile.iter_mut().for_each(|client| client.send(last));
    for (number, mut client) in hostile.into_iter().enumerate() {
        let mut other = connected(address, &Connect::kept(V5, &format!("other {number}")));
        assert_eq!(other.subscribe("small", 1), 1);
        assert_eq!(client.answered(PUBACK, 1), 0, "publisher {number}");
    }
}

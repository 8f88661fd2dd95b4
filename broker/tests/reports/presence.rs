//! Devices without a fixed client id lose their connections, return at once, and retain "online". Their wills must come first (K7).

use std::collections::BTreeMap;
use std::net::SocketAddr;

use mqtt_test_support::cluster::Cluster;

use crate::reports::client::{Client, connected};
use crate::reports::wire::*;

const DEVICES: usize = 12;

/// A device that has sent "online", and waits for the PUBACK.
fn online(address: SocketAddr, number: usize) -> Client {
    let topic = format!("state/{number}");
    let mut connect = Connect::clean(V5, "").will(&topic, "offline");
    let will = connect.will.as_mut().unwrap();
    (will.qos, will.retain) = (1, true);
    let mut device = connected(address, &connect);
    device.send(&publish(V5, 0x33, &topic, 1, &[], "online"));
    device
}

fn subscriber(address: SocketAddr, connect: &Connect) -> Client {
    let mut subscriber = connected(address, connect);
    assert_eq!(subscriber.subscribe("state/+", 1), 1);
    subscriber
}

fn gets_of_each_device(subscriber: &mut Client, expected: &[&str]) {
    let mut states: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for _ in 0..DEVICES * expected.len() {
        let message = subscriber.message();
        subscriber.send(&answer(PUBACK, message.id));
        states.entry(message.topic).or_default().push(String::from_utf8(message.payload).unwrap());
    }
    assert!(states.values().all(|states| states == expected), "{states:?}");
}

/// `signal` goes to the node of the devices.
fn devices_return(signal: Option<libc::c_int>) {
    let cluster = Cluster::start(3, "");
    cluster.until_replicated();
    let [first, second, third] = [0, 1, 2].map(|node| cluster.addresses[node]);
    let mut hosts = [Connect::clean(V5, "live"), Connect::kept(V5, "kept")].map(|connect| subscriber(third, &connect));
    let mut devices: Vec<_> = (0..DEVICES).map(|number| online(first, number)).collect();
    devices.iter_mut().for_each(|device| assert_eq!(device.answered(PUBACK, 1), 0));
    hosts.iter_mut().for_each(|host| gets_of_each_device(host, &["online"]));
    if let Some(signal) = signal {
        cluster.brokers[0].signal(signal);
    }
    let again = |(number, mut device): (usize, Client)| {
        std::thread::spawn(move || {
            while signal.is_some() && device.receive().is_some() {}
            drop(device);
            online(second, number)
        })
    };
    let returning: Vec<_> = devices.into_iter().enumerate().map(again).collect();
    let mut devices: Vec<_> = returning.into_iter().map(|device| device.join().unwrap()).collect();
    devices.iter_mut().for_each(|device| assert_eq!(device.answered(PUBACK, 1), 0));
    hosts.iter_mut().for_each(|host| gets_of_each_device(host, &["offline", "online"]));
    gets_of_each_device(&mut subscriber(third, &Connect::clean(V5, "reader")), &["online"]);
}

#[test]
#[ignore = "e2e/test processes"]
fn k7_online_is_last_after_broken_connections() {
    devices_return(None);
}

#[test]
#[ignore = "e2e/test processes"]
fn k7_online_is_last_after_a_node_was_killed() {
    devices_return(Some(libc::SIGKILL));
}

#[test]
#[ignore = "e2e/test processes"]
fn k7_online_is_last_after_a_node_was_stopped() {
    devices_return(Some(libc::SIGTERM));
}

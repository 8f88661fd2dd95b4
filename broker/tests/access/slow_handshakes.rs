//! TLS handshakes of devices that need long to verify a certificate, and of those who only hold sockets.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::SocketAddr;
use std::time::Instant;

use mqtt_test_support::timing::bound;

use crate::access::broker::{Broker, free_address};
use crate::access::transports::{DEVICE_IP, Device, TLS, certified_folder};
use crate::access::wire::{Connect, V3};

/// A broker with these limits, and the addresses of its `mqtts` listener, which has these further keys, and of its `wss` listener.
fn start(limits: &str, keys: &str) -> (Broker, SocketAddr, SocketAddr) {
    let (secure, web) = (free_address(), free_address());
    let config = format!(
        "node: {{workers: 1}}\nlimits: {{{limits}}}\n\
         listeners: [{{url: 'mqtts://{secure}', {TLS}, {keys}}}, {{url: 'wss://{web}', {TLS}}}]"
    );
    (Broker::start(certified_folder(), &config), secure, web)
}

#[track_caller]
fn until_closed(mut device: Device) {
    let end = device.socket.read_to_end(&mut Vec::new()).map_err(|error| error.kind());
    assert!(matches!(end, Ok(_) | Err(ErrorKind::ConnectionReset)), "{end:?}");
}

/// The sum of the metrics whose lines begin like this.
fn metric(broker: &Broker, name: &str) -> u64 {
    let metrics = broker.ask("GET /metrics");
    let lines = metrics.lines().filter(|line| line.starts_with(name));
    lines.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
}

fn log(broker: &Broker) -> String {
    std::fs::read_to_string(broker.path("log")).unwrap()
}

#[test]
#[ignore = "e2e/test processes"]
fn a_client_hello_earns_more_time_and_nothing_less_does() {
    let (broker, secure, web) = start("connect_ms: 5000", "");
    let mut slow = [Device::dial(&broker, "mqtts", secure), Device::dial(&broker, "wss", web)];
    let begun = Instant::now();
    let [silent, mut trickling] = [(); 2].map(|()| Device::dial(&broker, "mqtt", secure));
    trickling.socket.write_all(b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03").unwrap();
    until_closed(silent);
    until_closed(trickling);
    assert!(begun.elapsed() < bound(6_000, 25_000), "{:?}", begun.elapsed());

    slow.iter_mut().for_each(Device::finish_tls);
    // After so slow a handshake, the CONNECT has twice the time of a silent socket.
    until_closed(Device::dial(&broker, "mqtt", secure));
    for (device, id) in slow.iter_mut().zip(["secure", "web"]) {
        assert_eq!(device.connect("", &Connect::clean(V3, id)), 0);
    }
    assert!(!log(&broker).contains("client refused"));
}

#[test]
#[ignore = "e2e/test processes"]
fn k12_handshakes_that_time_out_are_logged_counted_and_a_finding() {
    let (broker, secure, _) = start("connect_ms: 2000", "");
    let stalled: Vec<_> = (0..20).map(|_| Device::dial(&broker, "mqtts", secure)).collect();
    stalled.into_iter().for_each(until_closed);
    let words = "timed out after 12s, 6 times limits.connect_ms";
    broker.until("they are counted", || metric(&broker, "mqtt_broker_refused_total{reason=\"connect_ms\"}") == 20);
    broker.until("health names the setting", || broker.ask("GET /api/v1/health").contains(words));
    let lines = log(&broker).lines().filter(|line| line.contains(words) && line.contains(DEVICE_IP)).count();
    assert!((1..20).contains(&lines), "{lines} lines");
}

#[test]
#[ignore = "e2e/test processes"]
fn k13_slow_handshakes_hold_no_more_places_than_they_leave() {
    for (limits, keys) in [("connect_ms: 5000", "connections_max: 20"), ("connect_ms: 5000, connections_max: 20", "")] {
        let (broker, secure, _) = start(limits, keys);
        let open = || metric(&broker, "mqtt_broker_listener_connections{");
        let _stalled: Vec<_> = (0..20).map(|_| Device::dial(&broker, "mqtts", secure)).collect();
        broker.until("half are closed", || metric(&broker, "mqtt_broker_listener_handshakes_failed_total") == 10);
        broker.until("their places are free", || open() == 10);
        let connect = |number| Device::connected(&broker, "mqtts", secure, &Connect::clean(V3, &format!("{number}")));
        let _others: Vec<_> = (0..10).map(connect).collect();
        broker.until("they give way to those who came", || open() == 15);
        assert!(log(&broker).contains("connections_max; raise either limit"));
    }
}

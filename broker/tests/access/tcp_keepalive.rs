//! Devices with a Keep Alive of 0 that vanish, and those that are only silent.

use std::collections::BTreeSet;
use std::time::Instant;

use mqtt_test_support::timing::bound;
use socket2::{SockFilter, SockRef};

use crate::access::broker::{Broker, free_address};
use crate::access::client::connected;
use crate::access::transports::{Device, TLS, certified_folder};
use crate::access::wire::{self, Connect, V3};

/// From now on the device's system discards every packet, and so answers none.
fn vanish(device: &Device) {
    let discard = SockFilter::new((libc::BPF_RET | libc::BPF_K) as u16, 0, 0, 0);
    SockRef::from(&device.socket).attach_filter(&[discard]).unwrap();
}

/// Whether the broker's end of the connection has a keepalive timer.
fn is_probed(broker: &Broker, device: &Device) -> bool {
    let ports = [device.socket.peer_addr(), device.socket.local_addr()];
    let [local, remote] = ports.map(|address| format!(":{:04X}", address.unwrap().port()));
    let mut timer = None;
    broker.until("no other timer hides it", || {
        let table = std::fs::read_to_string("/proc/net/tcp").unwrap();
        let mut rows = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
        let row = rows.find(|row| row[1].ends_with(&local) && row[2].ends_with(&remote));
        timer = row.map(|row| row[5][..2].to_owned());
        matches!(timer.as_deref(), Some("00" | "02"))
    });
    timer.as_deref() == Some("02")
}

#[test]
#[ignore = "e2e/test processes"]
fn a_vanished_device_without_a_keep_alive_has_its_will_published_and_a_silent_one_stays() {
    let listeners = ["mqtt", "mqtts", "ws", "wss"].map(|scheme| (scheme, free_address()));
    let written = listeners.map(|(scheme, address)| {
        format!("{{url: '{scheme}://{address}', {}}}", if matches!(scheme, "mqtts" | "wss") { TLS } else { "" })
    });
    let config = format!("limits: {{keep_alive_seconds_max: 2}}\nlisteners: [{}]", written.join(", "));
    let (broker, plain) = (Broker::start(certified_folder(), &config), listeners[0].1);
    let device = |(scheme, address), id: &str| {
        Device::connected(&broker, scheme, address, &Connect::clean(V3, id).will("wills", id))
    };
    let mut watcher = connected(plain, &Connect::clean(V3, "watcher"));
    watcher.subscribe("wills", 0);

    let mut idle = device(listeners[0], "idle");
    let [mut deaf, mut addressed] = ["deaf", "addressed"].map(|id| device(listeners[0], id));
    deaf.ask(&wire::subscribe(V3, 1, &[], &[("flood", 0)]), 5);
    addressed.ask(&wire::subscribe(V3, 1, &[], &[("command", 0)]), 5);
    for _ in 0..20 {
        watcher.publishes(2, "flood", &[], &"x".repeat(50_000));
    }
    let vanished = listeners.map(|listener| device(listener, listener.0));
    vanished.iter().chain([&addressed]).for_each(vanish);
    let begun = Instant::now();
    // The kernel sends no probes while it retransmits.
    watcher.publishes(2, "command", &[], "open");

    let wills: BTreeSet<_> = (0..5).map(|_| String::from_utf8(watcher.message().payload).unwrap()).collect();
    assert_eq!(wills, ["addressed", "mqtt", "mqtts", "ws", "wss"].map(str::to_owned).into());
    assert!(begun.elapsed() < bound(10_000, 60_000), "{:?}", begun.elapsed());
    assert_eq!(idle.ask(&[0xc0, 0], 2), [0xd0, 0]);
    assert!(broker.ask("GET /api/v1/clients").contains("\"deaf\""));
}

#[test]
#[ignore = "e2e/test processes"]
fn only_a_device_without_a_keep_alive_is_probed_and_a_reload_turns_that_off() {
    let address = free_address();
    let broker = Broker::start(tempfile::tempdir().unwrap(), &format!("listeners: [{{url: 'mqtt://{address}'}}]"));
    let gets_probes = |keep_alive| {
        let connect = Connect { keep_alive, ..Connect::clean(V3, "") };
        is_probed(&broker, &Device::connected(&broker, "mqtt", address, &connect))
    };
    assert_eq!([0, 3600].map(gets_probes), [true, false]);

    let config = std::fs::read_to_string(broker.path("broker.yaml")).unwrap();
    std::fs::write(
        broker.path("broker.yaml"),
        config + "limits: { tcp_keepalive_seconds: 0 }\ntrusted_proxies: [10.0.0.5]\n",
    )
    .unwrap();
    let (_, report) = broker.call("POST /api/v1/reload", "");
    assert_eq!(report["restart_needed"], serde_json::json!(["trusted_proxies"]), "{report}");
    broker.until("new connections get no probes", || !gets_probes(0));
}

//! A broker under gVisor or QEMU, whose system calls succeed without telling what Linux tells.

use mqtt_test_support::broker::{Broker, free_address};
use mqtt_test_support::client::connected;
use mqtt_test_support::preload;
use mqtt_test_support::wire::{Connect, V5};

fn start(sandbox: &str) -> (Broker, std::net::SocketAddr) {
    let (folder, address) = (tempfile::tempdir().unwrap(), free_address());
    let library = preload::compile(folder.path(), include_str!("sandbox.c"));
    let config = format!("listeners: [{{ url: \"mqtt://{address}\", allow_anonymous: true }}]");
    let variables = [("LD_PRELOAD", library.to_str().unwrap()), ("SANDBOX", sandbox)];
    (Broker::start_with_variables(folder, &config, &variables), address)
}

/// [MQTT-3.1.2-22]
#[test]
#[ignore = "e2e/test processes"]
fn keep_alive_ends_a_connection_where_the_kernel_has_no_times() {
    for sandbox in ["qemu", "gvisor"] {
        let (_broker, address) = start(sandbox);
        let mut watcher = connected(address, &Connect::clean(V5, "watcher"));
        watcher.subscribe("gone", 0);
        let _silent =
            connected(address, &Connect { keep_alive: 1, ..Connect::clean(V5, "silent").will("gone", sandbox) });
        watcher.gets(sandbox);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn memory_and_descriptors_are_measured_where_proc_tells_less() {
    let (broker, _) = start("gvisor");
    let metric = |name: &str| -> Option<f64> {
        broker.ask("GET /metrics").lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
    };
    broker.until("it knows its memory", || metric("mqtt_broker_memory_bytes") > Some(1e6));
    assert!(metric("process_max_fds") > Some(0.0));
}

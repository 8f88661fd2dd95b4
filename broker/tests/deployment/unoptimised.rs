//! The warning of a broker that was compiled without optimisation.

use std::collections::BTreeSet;

use mqtt_test_support::broker::{Broker, free_address, program};
use mqtt_test_support::ports::free_local_port;

use crate::deployment::shell::Shell;

/// The broker that was compiled with this test.
const DEBUG_BUILD: &str = env!("CARGO_BIN_EXE_mqtt-broker");
const REMEDY: &str = "`cargo build --release`";

#[test]
#[ignore = "e2e/test processes"]
fn only_an_unoptimised_broker_warns_and_it_keeps_the_format_of_the_log() {
    for program in BTreeSet::from([DEBUG_BUILD.into(), program()]) {
        let config = format!("listeners: [{{ url: \"mqtt://{}\" }}]\nlog: {{ format: json }}", free_address());
        let broker = Broker::spawn_program(&program, tempfile::tempdir().unwrap(), &config);
        broker.until_ready();
        let log = std::fs::read_to_string(broker.path("log")).unwrap();
        let is_unoptimised = ["debug/mqtt-broker", "demo/mqtt-broker"].iter().any(|end| program.ends_with(end));
        assert_eq!(log.matches(REMEDY).count(), usize::from(is_unoptimised), "{}: {log}", program.display());
        assert!(log.lines().all(|line| line.starts_with('{')), "{log}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_local_cluster_warns_once_and_a_check_does_not() {
    let mut shell = Shell::new();
    shell.start(&format!("'{DEBUG_BUILD}' local --data-dir cluster --port {}", free_local_port()));
    shell.until("grep -q '^ready' log");
    let log = shell.read("log");
    assert_eq!(log.matches(REMEDY).count(), 1, "{log}");
    assert!(!shell.run(&format!("'{DEBUG_BUILD}' --check-config")).contains(REMEDY));
}

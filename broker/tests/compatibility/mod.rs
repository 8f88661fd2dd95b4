//! Programs and configurations that were written against a release keep working: as they are, or with a setting that
//! a page in `docs/src/upgrading` names.

mod admin;
mod interface;
mod settings;
mod upgrade_steps;

use std::io::Write as _;
use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant};

use mqtt_test_support::broker::{Broker, PATIENCE, free_address, program};
use mqtt_test_support::client::{Client, Received};
use mqtt_test_support::wire::Connect;

/// A broker with one listener, these files in its folder, and these further lines of configuration.
fn start(files: &[(&str, &str)], more: &str) -> (Broker, SocketAddr) {
    let (folder, address) = (tempfile::tempdir().unwrap(), free_address());
    for (name, text) in files {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    let config = format!(
        "node: {{ workers: 1 }}\nreplication: {{ shards: 1 }}\nlisteners: [{{ url: \"mqtt://{address}\" }}]\n{more}"
    );
    (Broker::start(folder, &config), address)
}

/// Sends CONNECT until the broker is available, and returns the CONNACK.
fn connack(address: SocketAddr, connect: &Connect) -> (Client, Received) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let mut client = Client::dial(address, connect.version);
        // The broker refuses a packet that is too large before it has read it.
        client.try_send(&connect.bytes());
        match client.receive() {
            Some(answer) if !matches!(answer.body[1], 0x88 | 0x89) => return (client, answer),
            answer => assert!(Instant::now() < deadline, "{answer:?}"),
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[track_caller]
fn connected(address: SocketAddr, connect: &Connect) -> Client {
    let (client, answer) = connack(address, connect);
    assert_eq!((answer.first, answer.body[1]), (0x20, 0), "{answer:?}");
    client
}

/// Whether a line of the log contains all these words.
fn has_logged(broker: &Broker, words: &[&str]) -> bool {
    let log = std::fs::read_to_string(broker.path("log")).unwrap();
    log.lines().any(|line| words.iter().all(|word| line.contains(word)))
}

#[track_caller]
fn until_logged(broker: &Broker, words: &[&str]) {
    broker.until(&format!("the log has {words:?}"), || has_logged(broker, words));
}

/// Whether `--check-config` accepts a configuration, and what it prints.
fn check_config(config: &str) -> (bool, String) {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(config.as_bytes()).unwrap();
    let output = Command::new(program()).args(["--check-config", "--config"]).arg(file.path()).output().unwrap();
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

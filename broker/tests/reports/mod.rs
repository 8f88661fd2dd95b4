//! Bug reports about other brokers, tested on this one: one test for each report, with its source in a comment. The
//! tests use real `mqtt-broker` processes; where two clients meet, two workers or three nodes.

mod access;
mod connecting;
mod delivery;
mod in_flight;
mod resuming;
mod seeing;
mod slow_readers;
mod sockets;
mod spans;
mod subscriptions;
mod vulnerabilities;

use mqtt_test_support::{broker, changes, client, wire};

/// Writes a file `users` into `folder` with these users and the password `right`.
pub fn passwords(folder: &std::path::Path, users: &[&str]) {
    use std::io::Write as _;
    for user in users {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_mqtt-broker"));
        let command = command.args(["passwd", "--scram"]).arg(folder.join("users")).arg(user);
        let mut child = command.stdin(std::process::Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(b"right\n").unwrap();
        assert!(child.wait().unwrap().success());
    }
}

/// Writes a file `users` into `folder` with `device-0` and so on, the password `right`, and hashes that are fast to
/// check.
pub fn quick_passwords(folder: &std::path::Path, count: usize) {
    // PBKDF2-HMAC-SHA-512 of `right` with the salt `saltsalt1234`, one round, as Mosquitto writes it.
    let line = "$7$1$c2FsdHNhbHQxMjM0$4BiqTx4IQYrrK95HoW+G2G9z8BlivYRr2UGCZ/lduLp8y3L1vz9e5E/Mi1Wzf8FXcdxb2hISD2b4Ba2VNXxmnw==";
    let lines: String = (0..count).map(|number| format!("device-{number}:{line}\n")).collect();
    std::fs::write(folder.join("users"), lines).unwrap();
}

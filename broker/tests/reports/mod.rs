//! Bug reports about other brokers, tested on this one: one test for each report, with its source in a comment. The
//! tests use real `mqtt-broker` processes; where two clients meet, two workers or three nodes.

mod access;
mod connecting;
mod delivery;
mod in_flight;
mod presence;
mod resuming;
mod seeing;
mod slow_readers;
mod sockets;
mod spans;
mod subscriptions;
mod vulnerabilities;

use mqtt_test_support::{broker, changes, client, wire};

/// Writes a file `users` into `folder` with these users and the password `right`.
pub(crate) fn passwords(folder: &std::path::Path, users: &[&str]) {
    for user in users {
        broker::passwd(&folder.join("users"), user, "right", &["--scram"]);
    }
}

/// Writes a file `users` into `folder` with `device-0` and so on, the password `right`, and hashes that are fast to
/// check.
pub(crate) fn quick_passwords(folder: &std::path::Path, count: usize) {
    // PBKDF2-HMAC-SHA-512 of `right` with the salt `saltsalt1234`, one round, as Mosquitto writes it.
    let line = "$7$1$c2FsdHNhbHQxMjM0$4BiqTx4IQYrrK95HoW+G2G9z8BlivYRr2UGCZ/lduLp8y3L1vz9e5E/Mi1Wzf8FXcdxb2hISD2b4Ba2VNXxmnw==";
    let lines: String = (0..count).map(|number| format!("device-{number}:{line}\n")).collect();
    std::fs::write(folder.join("users"), lines).unwrap();
}

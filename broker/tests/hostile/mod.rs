//! Clients that try to take more than their share, against real `mqtt-broker` processes: one node, or three. Each test does what
//! an attacker would do while bystanders use the broker, and asserts that none of them is refused, that no leader changes,
//! and that memory comes back when the attacker has gone. `bench/bystanders` measures how long they wait.
//! `docs/internals/threats.md` names the bound behind each.

mod carriage;
mod floods;
pub(crate) mod scene;
mod shares;
mod strangers;

use mqtt_test_support::{authority, broker, client, wire};

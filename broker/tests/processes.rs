//! The suites that start `mqtt-broker` processes, linked as one program, which `cargo test` leaves out.
//!
//! `e2e/test programs` runs the few tests that need no other software. Each of the others is ignored with the command that runs it.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "these processes live in real time")]

mod access;
mod administration;
mod clients;
mod compatibility;
mod console;
mod deployment;
mod differential;
mod faults;
mod hostile;
mod openapi;
mod order;
mod queues;
mod reports;
mod storage;
mod upgrades;

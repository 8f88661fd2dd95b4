//! A replicated MQTT 3.1.1 and 5.0 broker.
//!
//! This crate starts and configures a node. The rest lies in the crates of `broker/crates`, which `ARCHITECTURE.md`
//! describes; programs use them through the paths below, which stay the same from release to release.

#![cfg_attr(
    not(test),
    warn(clippy::print_stdout, clippy::print_stderr, reason = "they panic on a closed pipe; see `terminal`")
)]

pub mod certificates;
pub mod cli;
pub mod config;
pub mod limits;
pub mod local;
pub mod log_format;
pub mod log_target;
pub mod node;
pub mod reload;

mod allocator;
mod exports;

pub use exports::{
    auth, bounded_file, clock, cluster, cluster_version, faults, identity, latency, listener, memory, message,
    protocol, rate, replication, router, shard, stop_signals, storage, transport, trie, worker,
};

#[doc(hidden)]
pub mod terminal {
    pub use mqtt_runtime::terminal::{note, print};
}

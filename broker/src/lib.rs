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

pub use mqtt_auth as auth;
pub use mqtt_frontend::{listener, router, transport, worker};
pub use mqtt_model::{cluster_version, faults, identity, message, protocol, trie};
pub use mqtt_replication as replication;
pub use mqtt_runtime::{bounded_file, clock, latency, memory, rate, stop_signals};
pub use mqtt_shard as shard;
pub use mqtt_storage as storage;

#[doc(hidden)]
pub mod terminal {
    pub use mqtt_runtime::terminal::{note, print};
}

/// The nodes that together are one broker.
pub mod cluster {
    pub use mqtt_cluster::{control, node};

    /// Bytes between nodes.
    pub mod transport {
        pub use mqtt_cluster::links::{dialer as links, frames, link, net, pace, tasks};
    }
}

//! A replicated MQTT 3.1.1 and 5.0 broker.
//!
//! This library is a facade whose paths and types stay the same from release to release. The broker itself lies in the crates of
//! `broker/crates`, which `ARCHITECTURE.md` describes.

mod exports;
mod released;

pub use exports::{
    auth, bounded_file, certificates, cli, clock, cluster, cluster_version, config, faults, identity, latency, limits,
    listener, local, log_format, log_target, memory, message, node, protocol, rate, reload, replication, router, shard,
    stop_signals, storage, transport, trie, worker,
};

#[doc(hidden)]
pub mod terminal {
    pub use mqtt_runtime::terminal::{note, print};
}

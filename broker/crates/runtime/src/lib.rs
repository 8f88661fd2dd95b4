//! The process and its surroundings: clocks, memory, signals, the log, the terminal, rates, bounded files, certificates and spans.
//!
//! Deliberately absent: sessions, shards, the cluster.

pub mod bounded_file;
pub mod clock;
pub mod credential_variables;
pub mod descriptors;
pub mod event_loop;
pub mod latency;
pub mod limits;
pub mod log_rate;
pub mod memory;
pub mod mutex;
pub mod pacing;
pub mod peer_certificate;
pub mod pem;
pub mod progress;
pub mod rate;
pub mod settings_file;
pub mod spans;
pub mod steps;
pub mod stop_signals;
pub mod terminal;
#[cfg(any(test, feature = "test-util"))]
pub mod testing;
pub mod upgrade_steps;
pub mod x509;
pub mod yaml_limits;
pub mod yaml_lines;

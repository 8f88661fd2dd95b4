//! The vocabulary of the broker: packets, messages, ids, the topic trie, flow control, and the trait of a replicated state machine.
//!
//! Deliberately absent: I/O, clocks, threads.

pub mod cluster_version;
pub mod decoding;
pub mod encoding;
pub mod faults;
pub mod fence;
pub mod filter_set;
pub mod filters;
pub mod flow;
pub mod identity;
pub mod limits;
pub mod loopback;
pub mod message;
pub mod pattern;
pub mod presence;
pub mod protocol;
pub mod queue_segment;
pub mod read_rules;
pub mod shared_subscription;
pub mod sparse;
pub mod spill_buffer;
pub mod state_machine;
pub mod steps;
pub mod text;
pub mod trie;
pub mod users;

//! Rules that only older cluster versions use; `message_queue/legacy.rs` has those of message queues.
//!
//! They must not change: a replica that applies the log of such a cluster has to reach the state that others have in their snapshots.

mod capabilities;
pub(crate) mod disk_budget;
mod equal_share;
pub(crate) mod forgotten;
pub(crate) mod levelling;
pub(crate) mod other_receivers;
pub(crate) mod payers;
pub(crate) mod read_rules;
pub(crate) mod relief;
pub(crate) mod scaled_reserves;
mod shares;
pub(crate) mod short_queues;
pub(crate) mod sweep;
pub(crate) mod withholding;

pub(crate) use self::capabilities::Capabilities;

//! The control plane, pure except for the requests between nodes: members, placement of shards, and changes of voters.
//!
//! Deliberately absent: links, clocks, and the thread that carries out the decisions.

pub(super) mod bootstrap;
mod capabilities;
pub mod fitness;
pub(super) mod leases;
pub(super) mod placement;
pub mod queue_file;
pub(super) mod reconfiguration;
pub mod recovery;
pub(super) mod replica;
pub mod restore;
pub mod route_locks;
pub(super) mod rpc;
pub mod state;
pub mod status;
pub mod survival;
pub mod suspension;
pub(super) mod time;
pub(super) mod view;

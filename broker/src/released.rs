//! The released shapes of the types that have changed inside. They never change: each converts to or from its inner type, and the
//! functions here delegate. No program of this project uses them.

mod convert;
mod forward;
mod inline_task;

pub(crate) mod auth;
pub(crate) mod bus;
pub(crate) mod cli;
pub(crate) mod cluster;
pub(crate) mod cluster_version;
pub(crate) mod config;
pub(crate) mod faults;
pub(crate) mod listener;
pub(crate) mod local;
pub(crate) mod node;
pub(crate) mod reload;
pub(crate) mod shard;
pub(crate) mod worker;

//! The released shapes of the types that have changed inside. They never change: each converts to or from its inner type, and the
//! functions here delegate. No program of this project uses them.

mod convert;
mod forward;

pub(crate) mod bus;
pub(crate) mod cluster;
pub(crate) mod cluster_version;
pub(crate) mod faults;
pub(crate) mod shard;
pub(crate) mod worker;

//! The types of the cluster that name its version or the commands of a shard.

pub(crate) mod bans;
pub(crate) mod control;
pub(crate) mod node;
pub(crate) mod requests;
pub(crate) mod status;

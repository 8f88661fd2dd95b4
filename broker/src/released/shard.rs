//! A shard and its commands. The types here have the derived bytes, so their conversions go through [`mqtt_shard::wire`].

pub(crate) mod backup;
pub(crate) mod command;
pub(crate) mod message_queue;
pub(crate) mod pages;
mod queries;
pub(crate) mod state_machine;

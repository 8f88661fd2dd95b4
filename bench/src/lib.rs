//! A load generator and a benchmark that compares MQTT brokers.
//!
//! [`scenario`] names what is measured and [`side_by_side`] measures it; [`load`], [`latency`], [`idle`] and [`trie`]
//! are the four kinds of measurement. [`broker`] starts the brokers, one node or three; [`running`] reads their CPU time and
//! memory from `/proc`; [`peers`] builds those that Debian does not have, and [`floor`] is the least that a broker can do. [`report`],
//! [`plot`] and [`bars`] show the results. [`scale`] shows how a cluster grows, and [`failover`] how soon it gets over the loss of a node.
//! [`backlog`] lets a queue grow on disk and drains it; [`backup`] backs up a full cluster under load, and restores it.
//! [`broadcast`] measures the memory and the disk space that absent devices take. [`bridges`] compares `mqtt-bridge` with its peers.
//! [`fleet`] measures many devices that each send little, and compares builds; [`storm`] lets a whole fleet connect at once.
//! [`habits`] measures the everyday operations of devices, and [`listings`] shows how the lists of the admin API grow.
//! [`instructions`] counts what a message costs, for CI. [`wire`] has its own encoder: a load generator must cost less than the
//! broker, and must not share its bugs. This project's broker runs with its default settings, except for a single
//! worker on its single core.

#![cfg(target_os = "linux")]

mod access;
pub mod admin_api;
pub mod backlog;
pub mod backup;
pub mod bars;
pub mod bridges;
pub mod broadcast;
pub mod broker;
pub mod client;
mod cluster;
pub mod failover;
pub mod figure;
pub mod fleet;
pub mod floor;
pub mod habits;
pub mod idle;
pub mod instructions;
pub mod latency;
pub mod listings;
pub mod load;
pub mod loopback;
pub mod peers;
pub mod plot;
mod publisher;
mod quota;
pub mod report;
pub mod running;
pub mod scale;
pub mod scenario;
pub mod side_by_side;
pub mod storm;
mod tls;
pub mod trie;
pub mod wire;

//! The nodes that together are one broker: members, links between them, placement of shards, routes, leases, drain.
//!
//! Everything here runs on one thread and reaches the network only through [`transport::net::Net`].
//! Deliberately absent: client connections, MQTT packets, and what a shard's state machine does with a command.
//!
//! Five modules, each of which uses only those above it: `transport` carries frames between nodes, `control` holds the
//! members and the placement of shards, `routing` knows which node wants which topic filter, `shards` hosts the leaders
//! and clients of shards, and `node` is the thread that connects them.

pub mod transport;

pub mod control;

mod routing;

mod shards;

pub mod node;

#[cfg(test)]
mod tests;

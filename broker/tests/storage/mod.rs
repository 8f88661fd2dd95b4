//! Every place where a node can store its state, tested alike: a directory, and databases that are the real servers, started here.
//!
//! - [`engines`]: the log on each of them.
//! - [`brokers`]: brokers without a disk, while they and their database are killed, slow and cut off.
//! - [`budget`]: stores that are small, or full.
//! - [`clusters`]: one of several such brokers is gone, and brokers that move from one place to another.
//! - [`durability`]: servers whose settings change, and that load their data.
//! - [`pooler`]: PostgreSQL behind PgBouncer.
//! - [`queues`]: queue segments in databases.
//! - [`replacements`]: a node's machine dies and leaves its connections open.
//! - [`urls`]: the URLs and certificates that providers hand out.

mod brokers;
mod budget;
mod clusters;
mod durability;
mod engines;
mod pooler;
mod proxy;
mod queues;
mod replacements;
mod urls;

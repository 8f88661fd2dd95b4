//! What several tests of this repository share.
//!
//! - The launcher ([`process`]), the allocator of [`ports`], [`http`] requests and responses, and bounds of elapsed time ([`timing`]).
//! - Against a broker process: [`broker`], [`client`] (sends any bytes, also invalid ones), [`mosquitto`], [`authority`],
//!   [`token`]; a [`cluster`] of them; [`numbered`] messages for a long queue.
//! - Database [`servers`], and a [`pooler`] in front of one.
//! - The [`ledger`] of what clients did and saw, against processes and in the simulation.
//! - The [`golden`] bytes of stored and sent formats, the recorded [`interface`], and the [`memory`] that work takes.
//! - [`seeds`] of simulations, [`changes`] of subscriptions, and the [`rules`] of the resource with their examples.
//! - The Kubernetes [`resources`] of each release.

#![allow(missing_docs, reason = "only tests use it, and most names say enough")]
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "broker processes live in real time")]
#![allow(clippy::should_implement_trait, reason = "`next` waits, or has no end")]

pub mod authority;
pub mod broker;
pub mod changes;
pub mod client;
pub mod cluster;
pub mod golden;
pub mod http;
pub mod interface;
pub mod ledger;
pub mod memory;
pub mod mosquitto;
pub mod numbered;
pub mod pooler;
pub mod ports;
pub mod preload;
pub mod process;
pub mod releases;
pub mod resources;
pub mod rules;
pub mod seeds;
pub mod servers;
pub mod timing;
pub mod token;
pub mod topics;
pub mod wire;

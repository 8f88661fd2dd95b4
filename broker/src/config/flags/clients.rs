//! The arguments of `mqtt-broker ctl` for clients.

use clap::Subcommand;

/// What `mqtt-broker ctl` can do about clients.
#[derive(Clone, Debug, Subcommand)]
pub enum ClientQuestion {}

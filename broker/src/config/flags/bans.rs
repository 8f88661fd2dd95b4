//! The arguments of `mqtt-broker ctl` for bans.

use clap::Subcommand;

/// What `mqtt-broker ctl` can do about bans.
#[derive(Clone, Debug, Subcommand)]
pub enum BanQuestion {}

//! The arguments of `mqtt-broker ctl` for sessions.

use clap::Subcommand;

/// What `mqtt-broker ctl` can do about sessions.
#[derive(Clone, Debug, Subcommand)]
pub enum SessionQuestion {}

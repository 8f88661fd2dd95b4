//! The arguments of `mqtt-broker ctl` for publish.

use clap::Subcommand;

/// What `mqtt-broker ctl` can do about publish.
#[derive(Clone, Debug, Subcommand)]
pub enum PublishQuestion {}

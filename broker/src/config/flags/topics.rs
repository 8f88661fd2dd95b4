//! The arguments of `mqtt-broker ctl` for topics.

use clap::Subcommand;

/// What `mqtt-broker ctl` can do about topics.
#[derive(Clone, Debug, Subcommand)]
pub enum TopicQuestion {}

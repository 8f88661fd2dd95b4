//! The arguments of `mqtt-broker ctl` for monitoring.

use clap::Subcommand;

/// What `mqtt-broker ctl` can do about monitoring.
#[derive(Clone, Debug, Subcommand)]
pub enum MonitoringQuestion {}

//! The arguments of `mqtt-broker ctl` for clients.

use clap::Subcommand;
use mqtt_ctl::flags::{RefusalsArguments, TopArguments};

/// What `mqtt-broker ctl` can do about clients.
#[derive(Clone, Debug, Subcommand)]
pub enum ClientQuestion {
    /// The busiest clients or topics of the last seconds
    Top(TopArguments),
    /// What clients were refused last and why, newest first
    Refusals(RefusalsArguments),
}

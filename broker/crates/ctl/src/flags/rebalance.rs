//! The arguments of `mqtt-broker ctl rebalance`.

use clap::{Args, value_parser};
use mqtt_admin_api::limits::REBALANCE_RATE_DEFAULT;
use mqtt_admin_api::limits::REBALANCE_RATE_MAX;
use mqtt_admin_api::limits::REBALANCE_RETURN_SECONDS_DEFAULT;
use mqtt_admin_api::limits::REBALANCE_RETURN_SECONDS_MAX;

/// The arguments of `mqtt-broker ctl rebalance`.
#[derive(Clone, Debug, Args)]
pub struct RebalanceArguments {
    /// Disconnect at most so many clients per second, in the whole cluster
    #[arg(long, value_name = "N", default_value_t = REBALANCE_RATE_DEFAULT)]
    #[arg(value_parser = value_parser!(u32).range(1..=i64::from(REBALANCE_RATE_MAX)))]
    pub(crate) rate: u32,
    /// Give up if disconnected clients are not back after so long
    #[arg(long, value_name = "N", default_value_t = REBALANCE_RETURN_SECONDS_DEFAULT)]
    #[arg(value_parser = value_parser!(u32).range(1..=i64::from(REBALANCE_RETURN_SECONDS_MAX)))]
    pub(crate) return_seconds: u32,
    /// Move only clients with persistent sessions [default: those first]
    #[arg(long)]
    pub(crate) persistent_only: bool,
    /// Only show the connections, the surplus, and the running or last rebalance
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Stop the rebalance that runs
    #[arg(long, conflicts_with_all = ["rate", "return_seconds", "persistent_only", "dry_run"])]
    pub(crate) stop: bool,
    /// Do not ask first at a terminal
    #[arg(long, short)]
    pub(crate) yes: bool,
}

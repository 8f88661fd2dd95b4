//! The arguments of `mqtt-broker ctl events` and `ctl history`.

use clap::Subcommand;
use mqtt_ctl::flags::{at_least_one, seconds};

/// What `mqtt-broker ctl` can ask about the last hours.
#[derive(Clone, Debug, Subcommand)]
pub enum MonitoringQuestion {
    /// What has happened: lost nodes, reloads, actions of administrators, dropped messages
    Events {
        /// Only those of this last time, such as 90s, 15m or 2h [default: all that are remembered]
        #[arg(long, value_name = "DURATION", value_parser = seconds)]
        since: Option<u32>,
        /// Only those of this kind, such as node_lost, reload_failed, admin_action or messages_dropped
        #[arg(long)]
        kind: Option<String>,
        /// Go on printing new ones; in JSON, one line for each
        #[arg(long, short)]
        follow: bool,
        /// Stop following after so many seconds
        #[arg(long = "for", value_name = "SECONDS", requires = "follow")]
        seconds: Option<u64>,
        /// Show at most so many, the newest
        #[arg(long, value_name = "N", default_value_t = 1000, value_parser = at_least_one)]
        limit: usize,
    },
    /// Clients, message rates and queued messages of the last hours
    History {
        /// How far back, such as 15m; at most 24h
        #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = seconds)]
        since: u32,
    },
}

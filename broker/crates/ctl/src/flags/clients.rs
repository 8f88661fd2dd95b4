//! The arguments of `mqtt-broker ctl` for clients.

use std::net::IpAddr;

use clap::{Args, ValueEnum, value_parser};

use super::at_least_one;

/// The arguments of `mqtt-broker ctl top`.
#[derive(Clone, Debug, Args)]
pub struct TopArguments {
    /// Show topics instead of clients
    #[arg(long)]
    pub topics: bool,
    /// What makes one busy
    #[arg(long, value_enum, value_name = "KEY", default_value_t = TopOrder::Messages)]
    pub sort: TopOrder,
    /// Show at most so many, up to 1000
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = value_parser!(u16).range(1..=1000))]
    pub limit: u16,
    /// Show the list again and again, every 2 seconds or as given
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, default_missing_value = "2")]
    #[arg(value_parser = value_parser!(u64).range(1..=3600))]
    pub watch: Option<u64>,
}

/// The orders of `mqtt-broker ctl top`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum TopOrder {
    /// Published messages per second
    Messages,
    /// Published bytes per second
    Bytes,
    /// Messages per second to the client
    Sent,
    /// Bytes per second to the client
    BytesSent,
    /// Messages that wait for the client
    Waiting,
    /// Subscriptions of the client
    Subscriptions,
}

/// The arguments of `mqtt-broker ctl refusals`.
#[derive(Clone, Debug, Args)]
pub struct RefusalsArguments {
    /// Only those whose client id, user, topic or reason contains this text, or that come from this address
    pub search: Option<String>,
    /// Only those of this client id
    #[arg(long, value_name = "ID")]
    pub client: Option<String>,
    /// Only those of this address
    #[arg(long, value_name = "IP")]
    pub address: Option<IpAddr>,
    /// Show at most so many
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = at_least_one)]
    pub limit: usize,
}

//! The arguments of `mqtt-broker ctl presence`.

use clap::Args;

use super::at_least_one;

/// The arguments of `mqtt-broker ctl presence`.
#[derive(Clone, Debug, Args)]
pub struct PresenceArguments {
    /// Only those whose client id contains this text
    pub(crate) search: Option<String>,
    /// Only those that are offline
    #[arg(long)]
    pub(crate) offline: bool,
    /// Only those that are online
    #[arg(long, conflicts_with = "offline")]
    pub(crate) online: bool,
    /// Only count the clients in each state
    #[arg(long, conflicts_with_all = ["search", "offline", "online", "limit"])]
    pub(crate) count: bool,
    /// Show at most so many
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = at_least_one)]
    pub(crate) limit: usize,
}

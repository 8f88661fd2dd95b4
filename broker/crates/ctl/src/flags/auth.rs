//! The arguments of `mqtt-broker ctl auth`.

use clap::Subcommand;

/// What `mqtt-broker ctl auth` can do.
#[derive(Clone, Debug, Subcommand)]
pub enum AuthAction {
    /// The sources in their order, and whether each answers each broker
    Sources,
    /// Have all brokers forget what the sources have answered about a user, and check its connected clients again
    ClearCache {
        /// The user name
        #[arg(required_unless_present = "all")]
        user: Option<String>,
        /// About all users, so that every connected client causes requests
        #[arg(long, conflicts_with = "user")]
        all: bool,
    },
}

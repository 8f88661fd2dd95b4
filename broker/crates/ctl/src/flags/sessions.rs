//! The arguments of `mqtt-broker ctl` for sessions.

use clap::Subcommand;

use super::{at_least_one, seconds};

/// What `mqtt-broker ctl session` does.
#[derive(Clone, Debug, Subcommand)]
pub enum SessionAction {
    /// Show the oldest messages of its queue; they stay there
    Peek {
        /// The client id
        client_id: String,
        /// Show only this message, with its properties and its whole payload
        #[arg(long, value_name = "MESSAGE")]
        id: Option<String>,
        /// Show at most so many
        #[arg(long, value_name = "N", default_value_t = 20, value_parser = at_least_one)]
        limit: usize,
    },
    /// Drop the first message of its queue, also if it is in flight
    Drop {
        /// The client id
        client_id: String,
        /// Only if the first message is this one, as `peek` names it
        #[arg(long, value_name = "MESSAGE")]
        id: Option<String>,
        /// Do not ask first
        #[arg(long, short)]
        yes: bool,
    },
    /// Drop all messages of its queue; its subscriptions stay
    Purge {
        /// The client id
        client_id: String,
        /// Do not ask first
        #[arg(long, short)]
        yes: bool,
    },
    /// Delete it with its subscriptions and its queue, and disconnect its client
    End {
        /// The client id
        client_id: String,
        /// Do not ask first
        #[arg(long, short)]
        yes: bool,
    },
    /// Count the sessions whose clients have been away for long, and delete them with their subscriptions and queues
    Prune {
        /// Those whose clients have been away for longer than this, such as 12h or 30d
        #[arg(long, value_name = "DURATION", value_parser = seconds)]
        absent_for: u32,
        /// Only those whose client id matches this pattern, in which * stands for any text
        #[arg(long, value_name = "PATTERN", default_value = "*")]
        client_id: String,
        /// Only count them
        #[arg(long, conflicts_with = "yes")]
        dry_run: bool,
        /// Do not ask first
        #[arg(long, short)]
        yes: bool,
    },
}

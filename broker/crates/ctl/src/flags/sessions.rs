//! The arguments of `mqtt-broker ctl` for sessions.

use clap::{Args, Subcommand};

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

/// The arguments of `mqtt-broker ctl suspensions`.
#[derive(Clone, Debug, Args)]
pub struct SuspensionArguments {
    #[command(subcommand)]
    pub(crate) action: Option<SuspensionAction>,
    /// Only those of the session with this client id
    #[arg(long, value_name = "ID", global = true)]
    pub(crate) client_id: Option<String>,
    /// Only those of this user's sessions
    #[arg(long, value_name = "NAME", global = true)]
    pub(crate) user: Option<String>,
    /// Show at most so many
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = at_least_one)]
    pub(crate) limit: usize,
}

/// What it does instead of listing them.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum SuspensionAction {
    /// End those of --client-id or --user at once, and delete their withheld messages, unless other members of a shared subscription get them; the sessions and their other subscriptions stay
    End {
        /// Do not ask first
        #[arg(long, short)]
        yes: bool,
    },
}

//! The arguments of `mqtt-broker ctl` for sessions.

use clap::{Arg, ArgMatches, Subcommand};
use mqtt_ctl::flags::{at_least_one, seconds};

use super::Question;

/// What `mqtt-broker ctl` can do about sessions.
#[derive(Clone, Debug, Subcommand)]
pub enum SessionQuestion {
    /// Look into the queue of a persistent session, drop messages from it, end the session, or prune abandoned ones
    #[command(subcommand)]
    Session(SessionAction),
    /// `sessions` with `--sort` or `--search`.
    #[command(skip)]
    Listing(SessionListing),
}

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
    #[doc(hidden)]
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

/// The sessions that `mqtt-broker ctl sessions` lists.
#[derive(Clone, Debug, Default)]
pub struct SessionListing {
    /// The key to sort them by.
    pub sort: Option<String>,
    /// Only those whose client id contains this text.
    pub search: Option<String>,
    /// Show at most so many.
    pub limit: usize,
}

impl SessionListing {
    /// The flags that [`Question::Sessions`] has no fields for.
    pub(super) fn flags() -> [Arg; 2] {
        let keys = ["client_id", "queued_messages", "queued_bytes", "dropped_messages", "oldest_message_at_ms"];
        let sort = "The largest or the oldest first [default: queued_messages in a table, client_id in JSON]";
        [
            Arg::new("sort").long("sort").value_name("KEY").value_parser(keys).help(sort),
            Arg::new("search").long("search").value_name("TEXT").help("Only those whose client id contains this text"),
        ]
    }

    /// The question that the arguments of `ctl` ask, if they have one of these flags.
    pub(super) fn asked_by(ctl: &ArgMatches) -> Option<Question> {
        let sessions = ctl.subcommand_matches("sessions")?;
        let [sort, search] = ["sort", "search"].map(|flag| sessions.get_one::<String>(flag).cloned());
        let listing = SessionListing { sort, search, limit: *sessions.get_one("limit")? };
        (listing.sort.is_some() || listing.search.is_some())
            .then_some(Question::AboutSessions(SessionQuestion::Listing(listing)))
    }
}

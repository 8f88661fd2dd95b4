//! The arguments of `mqtt-broker ctl queue`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::at_least_one;

/// What `mqtt-broker ctl queue` can do.
#[derive(Clone, Debug, Subcommand)]
pub enum QueueQuestion {
    /// The message queues, with their backlogs
    List,
    /// One queue: its declaration, its figures and its groups
    Show {
        /// Name of the queue
        name: String,
    },
    /// Declare a queue, or replace its declaration; it ends with an error unless the queue is ready within five seconds
    Declare(Box<DeclareArguments>),
    /// Delete a queue
    Delete {
        /// Name of the queue
        name: String,
        /// Also if it holds messages or collects receipts, which are lost
        #[arg(long)]
        discard: bool,
        /// Do not ask first at a terminal
        #[arg(long, short)]
        yes: bool,
    },
    /// Show the oldest messages; they stay in the queue
    Peek(PeekArguments),
    /// Remove all messages of a queue, or the backlog of one group
    Purge {
        /// Name of the queue
        name: String,
        /// Only the backlog of this group
        #[arg(long)]
        group: Option<String>,
        /// Do not ask first at a terminal
        #[arg(long, short)]
        yes: bool,
    },
    /// Move dead letters back to the groups where they have failed; those whose group is gone stay
    Redrive {
        /// Name of the dead-letter queue, such as orders:dead
        name: String,
    },
    /// Set a group back or forward
    Seek {
        /// Name of the queue
        name: String,
        /// The group
        #[arg(long)]
        group: String,
        /// A duration (1h), an RFC 3339 time, the id of a message, earliest, latest, or current: where the group is
        #[arg(long, value_name = "POSITION")]
        to: String,
        /// Give up the unfinished messages before the position. Without it, the group only goes back
        #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        discard: Option<bool>,
    },
    /// Move one message that a group has not finished to its dead-letter queue
    Reject {
        /// Name of the queue
        name: String,
        /// The group
        #[arg(long)]
        group: String,
        /// The id of the message, as `queue peek` and the errors of bridges show it
        #[arg(long)]
        id: String,
    },
}

/// The arguments of `mqtt-broker ctl queue declare`.
#[derive(Clone, Debug, Args)]
pub struct DeclareArguments {
    /// Name of the queue
    pub name: String,
    /// The whole declaration, in JSON or YAML, with the keys of the admin API
    #[arg(long, value_name = "FILE", required_unless_present_any = ["filter", "dead_letters", "receipts_of", "latest_only"], conflicts_with = "DeclarationFlags")]
    pub file: Option<PathBuf>,
    /// Or its most common keys.
    #[command(flatten)]
    pub flags: DeclarationFlags,
    /// Give up the backlogs of groups that are left out, and the outcomes of waiting commands if the receipts are
    #[arg(long)]
    pub discard: bool,
}

/// A declaration on the command line.
#[derive(Clone, Debug, Args)]
pub struct DeclarationFlags {
    /// Store the messages that this topic filter matches; repeat it for others
    #[arg(long, allow_hyphen_values = true)]
    pub filter: Vec<String>,
    /// Store the dead letters of other queues instead
    #[arg(long, conflicts_with = "filter")]
    pub dead_letters: bool,
    /// Collect the receipts of the commands that this topic filter matches; repeat it for others
    #[arg(long, value_name = "FILTER", allow_hyphen_values = true, conflicts_with = "dead_letters")]
    pub receipts_of: Vec<String>,
    /// A command that this filter matches replaces the waiting ones of its topic; repeat it for others
    #[arg(long, value_name = "FILTER", allow_hyphen_values = true, requires = "receipts_of")]
    pub latest_only: Vec<String>,
    /// A group, whose members subscribe to $share/GROUP/FILTER; repeat it for others
    #[arg(long)]
    pub group: Vec<String>,
    /// Where the groups put messages that were rejected or have failed too often [default: QUEUE:dead]
    #[arg(long, value_name = "NAME", requires = "group")]
    pub dead_letter_queue: Option<String>,
    /// Keep no dead letters: discard rejected messages, and retry failed ones forever
    #[arg(long, requires = "group", conflicts_with = "dead_letter_queue")]
    pub discard_rejected: bool,
    /// Give MQTT 5.0 members the id, time, publisher and attempt of each message as user properties
    #[arg(long, requires = "group")]
    pub metadata: bool,
    /// Number of partitions, which cannot change [default: as it is, or 4]
    #[arg(long, value_name = "N")]
    pub partitions: Option<u16>,
    /// Most messages [default: what the disk holds]
    #[arg(long, value_name = "N")]
    pub messages_max: Option<u64>,
    /// Most bytes [default: what the disk holds]
    #[arg(long, value_name = "N")]
    pub bytes_max: Option<u64>,
    /// What happens at those limits; on a full disk, publishers wait [default: refuse]
    #[arg(long, value_parser = ["refuse", "drop_oldest", "drop_newest"])]
    pub overflow: Option<String>,
    /// Keep acknowledged messages for so long, for replay
    #[arg(long, value_name = "SECONDS")]
    pub keep_seconds: Option<u64>,
}

/// The arguments of `mqtt-broker ctl queue peek`.
#[derive(Clone, Debug, Args)]
pub struct PeekArguments {
    /// Name of the queue
    pub name: String,
    /// Only those that this group has not finished
    #[arg(long)]
    pub group: Option<String>,
    /// Begin here: a duration (1h), an RFC 3339 time, or the id of a message
    #[arg(long, value_name = "POSITION")]
    pub since: Option<String>,
    /// Show at most so many
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = at_least_one)]
    pub limit: usize,
    /// Only those whose topic this topic filter matches
    #[arg(long, value_name = "FILTER", display_order = 0)]
    pub topic: Option<String>,
    /// Only those from this client id
    #[arg(long, value_name = "CLIENT_ID", display_order = 1)]
    pub publisher: Option<String>,
}

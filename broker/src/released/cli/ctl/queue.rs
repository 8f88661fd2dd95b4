//! The arguments of `mqtt-broker ctl queue` and `mqtt-broker ctl sub --queue`.

use std::path::PathBuf;

use clap::{Arg, ArgMatches, Args, Subcommand};
use mqtt_ctl::flags::at_least_one;

use super::confirmation;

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
    #[command(arg = confirmation::flag())]
    Delete {
        /// Name of the queue
        name: String,
        /// Also if it holds messages, which are lost
        #[arg(long)]
        discard: bool,
    },
    /// Show the oldest messages; they stay in the queue
    Peek {
        /// Name of the queue
        name: String,
        /// Only those that this group has not finished
        #[arg(long)]
        group: Option<String>,
        /// Begin here: a duration (1h), an RFC 3339 time, or the id of a message
        #[arg(long, value_name = "POSITION")]
        since: Option<String>,
        /// Show at most so many
        #[arg(long, value_name = "N", default_value_t = 20, value_parser = at_least_one)]
        limit: usize,
    },
    /// Remove all messages of a queue, or the backlog of one group
    #[command(arg = confirmation::flag())]
    Purge {
        /// Name of the queue
        name: String,
        /// Only the backlog of this group
        #[arg(long)]
        group: Option<String>,
    },
    /// Move dead letters back to the groups where they have failed; those whose group is gone stay
    Redrive {
        /// Name of the dead-letter queue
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
        /// Give up the unfinished messages before the position [default: false for an id, otherwise true]
        #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        discard: Option<bool>,
    },
}

/// The arguments of `mqtt-broker ctl queue declare`.
#[derive(Clone, Debug, Args)]
pub struct DeclareArguments {
    /// Name of the queue
    pub name: String,
    /// The whole declaration, in JSON or YAML, with the keys of the admin API
    #[arg(long, value_name = "FILE", required_unless_present_any = ["filter", "dead_letters"], conflicts_with = "DeclarationFlags")]
    pub file: Option<PathBuf>,
    /// Or its most common keys.
    #[command(flatten)]
    pub flags: DeclarationFlags,
    /// Give up the backlogs of groups that are left out
    #[arg(long)]
    pub discard: bool,
}

/// A declaration on the command line.
#[derive(Clone, Debug, Args)]
pub struct DeclarationFlags {
    /// Store the messages that this topic filter matches; repeat it for others
    #[arg(long)]
    pub filter: Vec<String>,
    /// Store the dead letters of other queues instead
    #[arg(long, conflicts_with = "filter")]
    pub dead_letters: bool,
    /// A group, whose members subscribe to $share/GROUP/FILTER; repeat it for others
    #[arg(long)]
    pub group: Vec<String>,
    /// Where the groups put messages that have failed too often
    #[arg(long, value_name = "NAME", requires = "group")]
    pub dead_letter_queue: Option<String>,
    /// Give MQTT 5.0 members the id, time, publisher and attempt of each message as user properties
    #[arg(long, requires = "group")]
    #[doc(hidden)]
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
    /// What happens when it is full [default: refuse]
    #[arg(long, value_parser = ["refuse", "drop_oldest", "drop_newest"])]
    pub overflow: Option<String>,
    /// Keep acknowledged messages for so long, for replay
    #[arg(long, value_name = "SECONDS")]
    pub keep_seconds: Option<u64>,
}

/// `mqtt-broker ctl sub --queue`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Replay {
    /// Name of the message queue.
    pub queue: String,
    /// The position of the first message; the next new one if `None`.
    pub since: Option<String>,
    /// End after so many messages.
    pub count: Option<usize>,
    /// End after so many seconds.
    pub seconds: Option<u64>,
}

impl Replay {
    /// The flags that make a `sub` a replay.
    pub(super) fn flags() -> [Arg; 2] {
        let queue =
            "Print what this message queue stores, by the admin API instead of a subscription; the messages stay in it";
        let since =
            "First print its history from here: a duration (1h), an RFC 3339 time, the id of a message, or earliest";
        [
            Arg::new("queue")
                .long("queue")
                .value_name("NAME")
                .conflicts_with_all(["filters", "url", "user"])
                .help(queue),
            Arg::new("since")
                .long("since")
                .value_name("POSITION")
                .requires("queue")
                .conflicts_with("filters")
                .help(since),
        ]
    }

    /// The replay that the arguments of `ctl` ask for, if any.
    pub(super) fn asked_by(ctl: &ArgMatches) -> Option<Replay> {
        let sub = ctl.subcommand_matches("sub")?;
        Some(Replay {
            queue: sub.get_one("queue").cloned()?,
            since: sub.get_one("since").cloned(),
            count: sub.get_one("count").copied(),
            seconds: sub.get_one("seconds").copied(),
        })
    }
}

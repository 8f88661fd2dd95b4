//! The arguments of `mqtt-broker ctl` for topics.

use clap::{Arg, ArgAction, ArgMatches, Args, Subcommand};

use super::at_least_one;

/// What `mqtt-broker ctl` can do about topics.
#[derive(Clone, Debug, Subcommand)]
pub enum TopicQuestion {
    /// The topics as a tree, with their latest values
    Topics(TopicsArguments),
    /// The latest value of one topic, with its properties
    Topic(TopicArguments),
    /// `retained` with `--delete`.
    #[command(skip)]
    DeleteRetained(RetainedDeletion),
}

/// The arguments of `mqtt-broker ctl topics`.
#[derive(Clone, Debug, Args)]
#[non_exhaustive]
pub struct TopicsArguments {
    /// Only the topics below this one, such as plant/hall-a
    pub prefix: Option<String>,
    /// Show at most so many levels [default: all]
    #[arg(long, value_name = "N", value_parser = at_least_one)]
    pub depth: Option<usize>,
    /// Show at most so many lines; upper levels come first
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = at_least_one)]
    pub limit: usize,
}

/// The arguments of `mqtt-broker ctl topic`.
#[derive(Clone, Debug, Args)]
#[non_exhaustive]
pub struct TopicArguments {
    /// The topic
    pub topic: String,
    /// Write exactly the payload, and nothing else
    #[arg(long)]
    pub raw: bool,
    /// Show the retained message, even if another was published later
    #[arg(long)]
    pub retained: bool,
}

/// `mqtt-broker ctl retained FILTER --delete`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RetainedDeletion {
    /// The topic filter.
    pub filter: String,
    /// Do not ask.
    pub yes: bool,
}

impl RetainedDeletion {
    /// The flags that make a `retained` a deletion. The default of the filter does not meet `requires`.
    pub(super) fn flags() -> [Arg; 2] {
        let flag = |name| Arg::new(name).long(name).action(ArgAction::SetTrue);
        let delete = "Delete them, after showing their number; the filter must be given. Subscribers are not told";
        [
            flag("delete").requires("filter").conflicts_with("limit").help(delete),
            flag("yes").short('y').requires("delete").help("Do not ask before deleting"),
        ]
    }

    /// The deletion that the arguments of `ctl` ask for, if any.
    pub(super) fn asked_by(ctl: &ArgMatches) -> Option<super::Question> {
        let retained = ctl.subcommand_matches("retained").filter(|retained| retained.get_flag("delete"))?;
        let deletion = RetainedDeletion { filter: retained.get_one("filter").cloned()?, yes: retained.get_flag("yes") };
        Some(super::Question::AboutTopics(TopicQuestion::DeleteRetained(deletion)))
    }
}

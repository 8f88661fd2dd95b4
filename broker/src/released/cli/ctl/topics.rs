//! The arguments of `mqtt-broker ctl` for topics.

use clap::{Arg, ArgAction, ArgMatches, Subcommand};
use mqtt_ctl::flags::{TopicArguments, TopicsArguments};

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

//! The five commands of release 0.5 for which [`Question`] has no room. They travel in it as the question about a client id that
//! no command line can have.

use clap::{ArgMatches, Args, Command, FromArgMatches as _, Subcommand};
use mqtt_ctl::flags::at_least_one;
use serde::{Deserialize, Serialize};

use super::Question;

const MARK: char = '\0';

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum EncodedQuestion {
    Own(OwnSubcommand),
    Reject(Rejection),
    Peek(PeekArguments),
}

#[derive(Clone, Debug, Serialize, Deserialize, Subcommand)]
pub(super) enum OwnSubcommand {
    /// The bridges, with their states, backlogs and counts
    Bridges,
    /// The quotas, and how far each is used up
    Quotas,
    /// Where the messages of a topic go, and what has become of the newest in each queue and group
    Follow {
        /// A topic, without wildcards
        topic: String,
        /// Only the messages from this client id
        #[arg(long, value_name = "CLIENT_ID")]
        publisher: Option<String>,
        /// Show at most so many messages of each queue
        #[arg(long, value_name = "N", default_value_t = 20, value_parser = at_least_one)]
        limit: usize,
    },
}

/// `mqtt-broker ctl queue reject`.
#[derive(Clone, Debug, Serialize, Deserialize, Args)]
pub(super) struct Rejection {
    /// Name of the queue
    pub name: String,
    /// The group
    #[arg(long)]
    pub group: String,
    /// The id of the message, as `queue peek` and the errors of bridges show it
    #[arg(long)]
    pub id: String,
}

/// `mqtt-broker ctl queue peek` with a [`Selection`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct PeekArguments {
    pub name: String,
    pub group: Option<String>,
    pub since: Option<String>,
    pub limit: usize,
    pub selection: Selection,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, Args)]
pub(super) struct Selection {
    /// Only those whose topic this topic filter matches
    #[arg(long, value_name = "FILTER")]
    pub topic: Option<String>,
    /// Only those from this client id
    #[arg(long, value_name = "CLIENT_ID")]
    pub publisher: Option<String>,
}

impl EncodedQuestion {
    /// Adds them to `ctl`.
    pub(super) fn augment(ctl: Command) -> Command {
        let about = "Move one message that a group has not finished to its dead-letter queue";
        let reject = Rejection::augment_args(Command::new("reject")).about(about).long_about(None);
        let selection = Selection::augment_args(Command::new("peek"));
        let with_selection = |peek: Command| peek.args(selection.get_arguments().cloned());
        let own = OwnSubcommand::augment_subcommands(Command::new("ctl"));
        ctl.mut_subcommand("queue", |queue| queue.mut_subcommand("peek", with_selection).subcommand(reject))
            .subcommands(own.get_subcommands().cloned().map(|command| command.display_order(999)))
    }

    /// The question that the arguments of `ctl` ask, if it is one of these.
    pub(super) fn asked_by(ctl: &ArgMatches) -> Option<Question> {
        let question = match ctl.subcommand()? {
            ("queue", queue) => match queue.subcommand()? {
                ("reject", matches) => EncodedQuestion::Reject(Rejection::from_arg_matches(matches).ok()?),
                ("peek", matches) => EncodedQuestion::Peek(PeekArguments {
                    name: matches.get_one("name").cloned()?,
                    group: matches.get_one("group").cloned(),
                    since: matches.get_one("since").cloned(),
                    limit: *matches.get_one("limit")?,
                    selection: Selection::from_arg_matches(matches).ok().filter(|one| *one != Selection::default())?,
                }),
                _ => return None,
            },
            _ => EncodedQuestion::Own(OwnSubcommand::from_arg_matches(ctl).ok()?),
        };
        Some(Question::Why { client_id: format!("{MARK}{}", serde_json::to_string(&question).ok()?) })
    }

    /// The question that a client id stands for, if it does.
    pub(super) fn in_client_id(client_id: &str) -> Option<EncodedQuestion> {
        serde_json::from_str(client_id.strip_prefix(MARK)?).ok()
    }
}

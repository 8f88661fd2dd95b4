//! `passwd`, and its flags for which `PasswdArguments` has no fields.

use std::path::PathBuf;

use anyhow::Result;
use clap::builder::ArgPredicate;
use clap::{Arg, ArgAction, ArgMatches};
use mqtt_node::cli as inner;

use super::PasswdArguments;

const GENERATE: &str = "generate";
const USERS_FROM: &str = "users-from";
const KEEP_PREVIOUS: &str = "keep-previous";
const END_PREVIOUS: &str = "end-previous";
const SPLIT: &str = "split";
/// The flags that can be applied to a list of users.
const FOR_LISTS: &str = "for-lists";

/// What `passwd` is asked for beside its `PasswdArguments`.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct PasswdOptions {
    /// The passwords are random.
    pub generate: bool,
    /// The file with the names of the users.
    pub users_from: Option<PathBuf>,
    /// For how many seconds replaced passwords stay valid.
    pub keep_previous_seconds: Option<u64>,
    /// Previous passwords are removed.
    pub end_previous: bool,
    /// The file is copied to so many parts.
    pub split: Option<u16>,
}

impl PasswdOptions {
    /// The options among the arguments of the program.
    pub fn asked_by(program: &ArgMatches) -> PasswdOptions {
        let Some(passwd) = program.subcommand_matches("passwd") else { return PasswdOptions::default() };
        PasswdOptions {
            generate: passwd.get_flag(GENERATE),
            users_from: passwd.get_one(USERS_FROM).cloned(),
            keep_previous_seconds: passwd.get_one(KEEP_PREVIOUS).copied(),
            end_previous: passwd.get_flag(END_PREVIOUS),
            split: passwd.get_one(SPLIT).copied(),
        }
    }
}

/// Adds, changes or removes the user. The password comes from standard input; a terminal does not show it.
///
/// # Errors
/// If the file cannot be read or written, or the user to remove does not exist.
pub fn passwd(asked: &PasswdArguments) -> Result<()> {
    passwd_with(asked, &PasswdOptions::default())
}

/// The same with further options.
///
/// # Errors
/// Also if a name is invalid, or generated passwords cannot be printed. The password file is then unchanged.
#[doc(hidden)]
pub fn passwd_with(asked: &PasswdArguments, options: &PasswdOptions) -> Result<()> {
    let PasswdArguments { file, user, delete, scram } = asked.clone();
    let PasswdOptions { generate, users_from, keep_previous_seconds, end_previous, split } = options.clone();
    let user = Some(user).filter(|user| !user.is_empty());
    inner::passwd(&inner::PasswdArguments {
        file,
        user,
        delete,
        scram,
        generate,
        users_from,
        keep_previous_seconds,
        end_previous,
        split,
    })
}

pub(super) fn flags() -> [Arg; 5] {
    [
        Arg::new(GENERATE)
            .long(GENERATE)
            .action(ArgAction::SetTrue)
            .group(FOR_LISTS)
            .help("Make a random password and print it. It needs no slow hash, so logins are fast"),
        Arg::new(USERS_FROM)
            .long(USERS_FROM)
            .value_name("LIST")
            .value_parser(clap::value_parser!(PathBuf))
            .requires(FOR_LISTS)
            .conflicts_with("user")
            .help(
                "With --generate, --delete or --end-previous: a file with one user name per line, or - for standard input. \
                 --generate prints USER:PASSWORD",
            ),
        Arg::new(KEEP_PREVIOUS)
            .long(KEEP_PREVIOUS)
            .value_name("TIME")
            .value_parser(inner::seconds_with_unit)
            .conflicts_with_all(["delete", END_PREVIOUS])
            .help("Keep the replaced password valid for this long, such as 90s, 15m, 12h or 30d"),
        Arg::new(END_PREVIOUS)
            .long(END_PREVIOUS)
            .action(ArgAction::SetTrue)
            .group(FOR_LISTS)
            .conflicts_with("scram")
            .help("End the previous password now; without a user, those of all users"),
        Arg::new(SPLIT)
            .long(SPLIT)
            .value_name("PARTS")
            .value_parser(clap::value_parser!(u16).range(1..=1024))
            .conflicts_with_all(["user", "scram", FOR_LISTS, USERS_FROM, KEEP_PREVIOUS])
            .help("Copy the users to the files FILE.parts/0 to PARTS - 1, for Secrets. A name always gets the same part"),
    ]
}

/// Fits `user` and `--delete` to those flags.
pub(super) fn adapt(argument: Arg) -> Arg {
    match argument.get_id().as_str() {
        "user" => argument
            .required(false)
            .required_unless_present_any([USERS_FROM, END_PREVIOUS, SPLIT])
            .default_value_if(USERS_FROM, ArgPredicate::IsPresent, "")
            .default_value_if(SPLIT, ArgPredicate::IsPresent, "")
            .default_value_if(END_PREVIOUS, "true", ""),
        _ => argument.group(FOR_LISTS),
    }
}

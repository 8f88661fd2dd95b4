//! The flags of `passwd --generate`. Programs may name all fields of `PasswdArguments`, so that cannot get another.

use std::path::PathBuf;

use clap::builder::ArgPredicate;
use clap::{Arg, ArgAction, ArgMatches};

const GENERATE: &str = "generate";
const USERS_FROM: &str = "users-from";

/// Who gets a random password.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub enum GenerateFor {
    /// The user on the command line.
    User,
    /// The users in this file.
    List(PathBuf),
}

impl GenerateFor {
    /// What the arguments of the program ask for, if they are those of `passwd --generate`.
    pub fn asked_by(program: &ArgMatches) -> Option<GenerateFor> {
        let passwd = program.subcommand_matches("passwd").filter(|passwd| passwd.get_flag(GENERATE))?;
        Some(passwd.get_one(USERS_FROM).cloned().map_or(GenerateFor::User, GenerateFor::List))
    }
}

pub(super) fn flags() -> [Arg; 2] {
    [
        Arg::new(GENERATE)
            .long(GENERATE)
            .action(ArgAction::SetTrue)
            .conflicts_with("delete")
            .help("Make a random password and print it. It needs no slow hash, so logins are fast"),
        Arg::new(USERS_FROM)
            .long(USERS_FROM)
            .value_name("LIST")
            .value_parser(clap::value_parser!(PathBuf))
            .requires(GENERATE)
            .conflicts_with_all(["user", "delete"])
            .help("With --generate: a file with one user name per line, or - for standard input. Prints USER:PASSWORD"),
    ]
}

pub(super) fn optional_with_list(user: Arg) -> Arg {
    user.required(false).required_unless_present(USERS_FROM).default_value_if(USERS_FROM, ArgPredicate::IsPresent, "")
}

//! `--yes` for the subcommands whose variants programs may name with all their fields, so that these cannot get another.

use clap::{Arg, ArgAction, ArgMatches};

use super::Question;

/// Not `yes`, which is a field of other subcommands.
const ID: &str = "confirmed";

pub(super) fn flag() -> Arg {
    Arg::new(ID).long("yes").short('y').action(ArgAction::SetTrue).help("Do not ask first at a terminal")
}

/// The question as [`Question::Confirmed`] if the arguments of `ctl` have the flag.
pub(super) fn wrap_if_given(question: Question, ctl: &ArgMatches) -> Question {
    let mut levels = std::iter::successors(Some(ctl), |matches| matches.subcommand().map(|(_, matches)| matches));
    match levels.any(|matches| matches!(matches.try_get_one(ID), Ok(Some(&true)))) {
        true => Question::Confirmed(Box::new(question)),
        false => question,
    }
}

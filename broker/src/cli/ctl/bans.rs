//! `mqtt-broker ctl` for bans.

use anyhow::Result;

use crate::cli::{AdminClient, BanQuestion, CtlArguments};

/// Returns what is to be printed.
pub(super) fn ask(_: &CtlArguments, _: &AdminClient, question: &BanQuestion) -> Result<String> {
    match *question {}
}

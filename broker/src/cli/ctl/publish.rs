//! `mqtt-broker ctl` for publish.

use anyhow::Result;

use crate::cli::{AdminClient, CtlArguments, PublishQuestion};

/// Returns what is to be printed.
pub(super) fn ask(_: &CtlArguments, _: &AdminClient, question: &PublishQuestion) -> Result<String> {
    match *question {}
}

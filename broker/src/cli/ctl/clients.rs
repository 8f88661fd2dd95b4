//! `mqtt-broker ctl` for clients.

use anyhow::Result;

use super::table::Columns;
use crate::cli::{AdminClient, ClientQuestion, CtlArguments};

/// Returns what is to be printed.
pub(super) fn ask(_: &CtlArguments, _: &AdminClient, question: &ClientQuestion) -> Result<String> {
    match *question {}
}

pub(super) const CLIENT: Columns = &[
    ("CLIENT", "client_id"),
    ("USER", "user"),
    ("ADDRESS", "address"),
    ("NODE", "node"),
    ("LISTENER", "listener"),
    ("SUBSCRIPTIONS", "subscriptions"),
    ("WAITING", "waiting"),
];

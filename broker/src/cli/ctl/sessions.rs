//! `mqtt-broker ctl` for sessions.

use anyhow::Result;

use super::table::Columns;
use crate::cli::{AdminClient, CtlArguments, SessionQuestion};

/// Returns what is to be printed.
pub(super) fn ask(_: &CtlArguments, _: &AdminClient, question: &SessionQuestion) -> Result<String> {
    match *question {}
}

pub(super) const SESSION: Columns = &[
    ("CLIENT", "client_id"),
    ("CONNECTED", "connected"),
    ("SUBSCRIPTIONS", "subscriptions"),
    ("QUEUED", "queued_messages"),
    ("BYTES", "queued_bytes"),
    ("OLDEST", "oldest_message_at_ms"),
    ("WAITS FOR", "waits_for"),
    ("DROPPED", "dropped_messages"),
];

//! `mqtt-broker ctl` for topics.

use anyhow::Result;

use super::table::Columns;
use crate::cli::{AdminClient, CtlArguments, TopicQuestion};

/// Returns what is to be printed.
pub(super) fn ask(_: &CtlArguments, _: &AdminClient, question: &TopicQuestion) -> Result<String> {
    match *question {}
}

pub(super) const RETAINED: Columns = &[("TOPIC", "topic"), ("QOS", "qos"), ("BYTES", "payload_bytes")];

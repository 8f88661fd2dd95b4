//! `mqtt-broker ctl` for monitoring.

use anyhow::Result;

use crate::cli::{AdminClient, CtlArguments, MonitoringQuestion};

/// Returns what is to be printed.
pub(super) fn ask(_: &CtlArguments, _: &AdminClient, question: &MonitoringQuestion) -> Result<String> {
    match *question {}
}

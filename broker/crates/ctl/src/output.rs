//! What a command prints: its result on standard output, and what the result lacks on standard error.

use std::io::{ErrorKind, Write as _};

use anyhow::{Context as _, Result};
use mqtt_runtime::note;
use mqtt_runtime::terminal::printable_json;
use serde_json::Value;

use crate::flags::{CtlArguments, Output};

/// Nobody reads the output any more, as after `| head`.
#[derive(Debug, thiserror::Error)]
#[error("standard output is closed")]
pub(crate) struct OutputClosed;

/// A result in the format that was asked for: as JSON, or as the text for people.
pub(crate) fn answer(asked: &CtlArguments, json: &Value, text: impl FnOnce() -> String) -> String {
    match asked.output {
        Output::Json => format!("{json:#}\n"),
        Output::Table => text(),
    }
}

/// Prints one of a series of results, in one line.
pub(crate) fn say_line(output: Output, json: &Value, text: impl FnOnce() -> String) -> Result<()> {
    say(&match output {
        Output::Json => format!("{json}\n"),
        Output::Table => text() + "\n",
    })
}

/// Prints a table or JSON. Hidden characters that are left in it get the escapes of JSON.
pub(crate) fn say(text: &str) -> Result<()> {
    say_unchanged(printable_json(text).as_bytes())
}

pub(crate) fn say_unchanged(bytes: &[u8]) -> Result<()> {
    let mut output = std::io::stdout();
    match output.write_all(bytes).and_then(|()| output.flush()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Err(OutputClosed.into()),
        written => written.context("cannot write to standard output"),
    }
}

/// Names the members and shards that an answer lacks.
pub(crate) fn tell_missing(missing: &[String]) {
    if !missing.is_empty() {
        note!("left out, because there was no answer in time: {}", missing.join(", "));
    }
}

/// `1 message`, `2 messages`.
pub(crate) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

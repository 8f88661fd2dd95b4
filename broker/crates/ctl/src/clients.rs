//! `mqtt-broker ctl top` and `ctl refusals`, and the columns of `ctl clients`.

use std::io::{IsTerminal as _, stdout};
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Result, bail};
use serde_json::Value;

use super::table::{Columns, table};
use super::{answer, encoded, pages, say, tell_missing};
use crate::admin_client::AdminClient;
use crate::flags::{ClientQuestion, CtlArguments, Output, RefusalsArguments, TopArguments, TopOrder};

/// Moves the cursor to the top of an empty screen.
const CLEAR: &str = "\u{1b}[H\u{1b}[2J";

/// Returns what is to be printed.
pub(super) fn ask(asked: &CtlArguments, broker: &AdminClient, question: &ClientQuestion) -> Result<String> {
    match question {
        ClientQuestion::Top(wanted) => top(asked, broker, wanted),
        ClientQuestion::Refusals(wanted) => refusals(asked, broker, wanted),
    }
}

#[expect(clippy::disallowed_methods, reason = "this process has nothing else to do")]
fn top(asked: &CtlArguments, broker: &AdminClient, wanted: &TopArguments) -> Result<String> {
    let (path, what, columns) = match wanted.topics {
        true => ("topics/busiest", "topics", TOP_TOPIC),
        false => ("clients", "clients", TOP_CLIENT),
    };
    let path = format!("/api/v1/{path}?sort={}&limit={}", sort_key(wanted)?, wanted.limit);
    let mut found = broker.ask("GET", &path, &Value::Null)?;
    let Some(seconds) = wanted.watch else {
        tell_missing(&found);
        return Ok(answer(asked, &found, |found| table(columns, &found[what])));
    };
    loop {
        match asked.output {
            Output::Json => say(&format!("{found}\n"))?,
            Output::Table if stdout().is_terminal() => {
                // Not by `say`, which is for text that must not control the terminal.
                let _ = std::io::Write::write_all(&mut stdout(), CLEAR.as_bytes());
                say(&table(columns, &found[what]))?;
            }
            Output::Table => say(&format!("{}\n", table(columns, &found[what])))?,
        }
        tell_missing(&found);
        sleep(Duration::from_secs(seconds));
        found = broker.ask("GET", &path, &Value::Null)?;
    }
}

fn sort_key(wanted: &TopArguments) -> Result<&'static str> {
    Ok(match (wanted.topics, wanted.sort) {
        (true, TopOrder::Messages) => "messages_per_second",
        (true, TopOrder::Bytes) => "bytes_per_second",
        (true, _) => bail!("this order is one of clients; with --topics, give --sort messages or --sort bytes"),
        (false, TopOrder::Messages) => "received_per_second",
        (false, TopOrder::Bytes) => "bytes_received_per_second",
        (false, TopOrder::Sent) => "sent_per_second",
        (false, TopOrder::BytesSent) => "bytes_sent_per_second",
        (false, TopOrder::Waiting) => "waiting",
        (false, TopOrder::Subscriptions) => "subscriptions",
    })
}

fn refusals(asked: &CtlArguments, broker: &AdminClient, wanted: &RefusalsArguments) -> Result<String> {
    let address = wanted.address.map(|address| address.to_string());
    let named = |(key, value): (&str, &Option<String>)| Some(format!("{key}={}", encoded(value.as_ref()?)));
    let query = [("search", &wanted.search), ("client_id", &wanted.client), ("address", &address)];
    let query: Vec<String> = query.into_iter().filter_map(named).collect();
    let found = pages(broker, "refusals", &query.join("&"), wanted.limit)?;
    Ok(answer(asked, &found, |found| refusal_table(REFUSAL, &found["refusals"])))
}

/// A table of refusals, in which `node` names all nodes of each.
pub(super) fn refusal_table(columns: Columns, refusals: &Value) -> String {
    let mut refusals = refusals.clone();
    for refusal in refusals.as_array_mut().into_iter().flatten() {
        if let Some(nodes) = refusal["nodes"].as_array() {
            refusal["node"] = nodes.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(",").into();
        }
    }
    table(columns, &refusals)
}

pub(super) const CLIENT: Columns = &[
    ("CLIENT", "client_id"),
    ("USER", "user"),
    ("ADDRESS", "address"),
    ("NODE", "node"),
    ("LISTENER", "listener"),
    ("SUBSCRIPTIONS", "subscriptions"),
    ("WAITING", "waiting"),
    ("IN/S", "received_per_second"),
    ("OUT/S", "sent_per_second"),
    ("CONNECTED", "connected_at_ms"),
];
const TOP_CLIENT: Columns = &[
    ("CLIENT", "client_id"),
    ("IN/S", "received_per_second"),
    ("BYTES IN/S", "bytes_received_per_second"),
    ("OUT/S", "sent_per_second"),
    ("BYTES OUT/S", "bytes_sent_per_second"),
    ("WAITING", "waiting"),
    ("SUBSCRIPTIONS", "subscriptions"),
    ("USER", "user"),
    ("ADDRESS", "address"),
    ("NODE", "node"),
];
const TOP_TOPIC: Columns =
    &[("TOPIC", "topic"), ("MESSAGES/S", "messages_per_second"), ("BYTES/S", "bytes_per_second")];
const REFUSAL: Columns = &[
    ("AGO", "at_ms"),
    ("TIMES", "times"),
    ("CLIENT", "client_id"),
    ("USER", "user"),
    ("ADDRESS", "address"),
    ("NODE", "node"),
    ("EVENT", "event"),
    ("TOPIC", "topic"),
    ("WHY", "why"),
];

//! `mqtt-broker ctl why`: what is known of one client id.

use serde_json::Value;

use super::table::{Columns, ago, printable, table};

pub(super) fn explain(known: &Value) -> String {
    let client_id = printable(known["client_id"].as_str().unwrap_or_default());
    let client = &known["client"];
    let mut text = match client["node"].as_str() {
        Some(node) => format!(
            "{client_id} is connected to {node} from {}.\n",
            printable(client["address"].as_str().unwrap_or("an unknown address"))
        ),
        None => format!("{client_id} is not connected.\n"),
    };
    let session = &known["session"];
    if let Some(queued) = session["queued_messages"].as_u64() {
        let why = match session["waits_for"].as_str() {
            Some("client") => ", which wait until it connects",
            Some("acknowledgements") => ", which wait until it acknowledges earlier ones",
            _ => "",
        };
        let oldest = session["oldest_message_at_ms"].as_u64();
        let oldest = oldest.map(|at_ms| format!(" (the oldest for {})", ago(at_ms))).unwrap_or_default();
        text.push_str(&format!("Its session has {queued} messages in its queue{oldest}{why}.\n"));
    }
    if known["refusals"].as_array().is_none_or(Vec::is_empty) {
        text.push_str(
            "No refusal is remembered. If it should be here, its packets may not arrive, or it uses another client id: see the last \
             refusals of its address in the log.\n",
        );
        return text;
    }
    format!("{text}\n{}", table(REFUSAL, &known["refusals"]))
}

const REFUSAL: Columns = &[
    ("AGO", "at_ms"),
    ("TIMES", "times"),
    ("EVENT", "event"),
    ("WHY", "why"),
    ("TOPIC", "topic"),
    ("USER", "user"),
    ("ADDRESS", "address"),
    ("NODE", "node"),
    ("LISTENER", "listener"),
];

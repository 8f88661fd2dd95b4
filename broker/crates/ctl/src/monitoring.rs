//! `mqtt-broker ctl events` and `ctl history`: what has happened in the last hours. For people, the newest is at the bottom.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::Duration;

use anyhow::Result;
use jiff::Timestamp;
use mqtt_runtime::progress::size;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::table::{Columns, printable, table};
use super::{PAGE, answer, encoded, pages, say, tell_missing};
use crate::admin_client::AdminClient;
use crate::flags::{CtlArguments, MonitoringQuestion, Output};

/// Pause between two questions of `--follow`.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);

/// Returns what is to be printed.
pub(super) fn ask(asked: &CtlArguments, broker: &AdminClient, question: &MonitoringQuestion) -> Result<String> {
    match question {
        MonitoringQuestion::Events { since, kind, follow: follows, seconds, limit } => {
            let since = since.map(|seconds| format!("seconds={seconds}"));
            let kind = kind.as_ref().map(|kind| format!("kind={}", encoded(kind)));
            let query = since.into_iter().chain(kind).collect::<Vec<_>>().join("&");
            if *follows {
                return follow(asked, broker, &query, *limit, seconds.map(Duration::from_secs)).map(|()| String::new());
            }
            Ok(answer(asked, &pages(broker, "events", &query, *limit)?, |found| {
                table(EVENT, &items(&found["events"]).iter().rev().map(event_row).collect())
            }))
        }
        MonitoringQuestion::History { since } => {
            let history = broker.ask("GET", &format!("/api/v1/history?seconds={since}"), &Value::Null)?;
            tell_missing(&history);
            Ok(answer(asked, &history, |history| match items(&history["points"]) {
                [] => "there is no history yet: the broker has only just started\n".to_owned(),
                points => table(POINT, &points.iter().map(point_row).collect()),
            }))
        }
    }
}

/// Prints each event when it appears, and again when it has been repeated.
#[expect(clippy::disallowed_methods, reason = "this process has nothing else to do")]
fn follow(
    asked: &CtlArguments,
    broker: &AdminClient,
    query: &str,
    limit: usize,
    lasts: Option<Duration>,
) -> Result<()> {
    let (begin, mut shown, mut missing, mut limit) = (Instant::now(), BTreeSet::new(), Value::Null, limit);
    let state = |event: &Value| format!("{} {}", event["id"], event["times"]);
    loop {
        let page = broker.ask("GET", &format!("/api/v1/events?{query}&limit={PAGE}"), &Value::Null)?;
        if std::mem::replace(&mut missing, page["missing"].clone()) != missing {
            tell_missing(&page);
        }
        let events = items(&page["events"]);
        for event in events.iter().take(limit).rev().filter(|event| !shown.contains(&state(event))) {
            match asked.output {
                Output::Json => say(&format!("{event}\n"))?,
                Output::Table => say(&event_line(event))?,
            }
        }
        (shown, limit) = (events.iter().map(state).collect(), PAGE);
        if lasts.is_some_and(|lasts| begin.elapsed() >= lasts) {
            return Ok(());
        }
        sleep(FOLLOW_INTERVAL);
    }
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn time(item: &Value) -> String {
    let at = item["at_ms"].as_i64().and_then(|at_ms| Timestamp::from_millisecond(at_ms).ok());
    at.map(|at| at.strftime("%Y-%m-%d %H:%M:%S").to_string()).unwrap_or_default()
}

fn event_row(event: &Value) -> Value {
    let mut row = event.clone();
    row["time"] = time(event).into();
    row
}

fn event_line(event: &Value) -> String {
    let text = |key: &str| printable(event[key].as_str().unwrap_or_default());
    let times = if event["times"] == 1 { String::new() } else { format!(" ({} times)", event["times"]) };
    format!(
        "{}  {}  {:<8}  {:<16}  {}{times}\n",
        time(event),
        text("node"),
        text("severity"),
        text("kind"),
        text("what")
    )
}

fn point_row(point: &Value) -> Value {
    let rate = |key: &str| point[key].as_f64().map(|rate| format!("{rate:.1}"));
    let bytes = |key: &str| point[key].as_f64().map(|rate| size(rate as u64));
    json!({
        "time": time(point),
        "clients": point["clients"],
        "received": rate("received_per_second"),
        "sent": rate("sent_per_second"),
        "dropped": rate("dropped_per_second"),
        "refused": rate("refused_per_second"),
        "bytes_received": bytes("bytes_received_per_second"),
        "bytes_sent": bytes("bytes_sent_per_second"),
        "queued": point["queued_messages"],
        "nodes": if point["complete"] == true { "all" } else { "not all" },
    })
}

const EVENT: Columns = &[
    ("TIME (UTC)", "time"),
    ("NODE", "node"),
    ("SEVERITY", "severity"),
    ("KIND", "kind"),
    ("TIMES", "times"),
    ("WHAT", "what"),
];
const POINT: Columns = &[
    ("TIME (UTC)", "time"),
    ("CLIENTS", "clients"),
    ("RECEIVED/S", "received"),
    ("SENT/S", "sent"),
    ("DROPPED/S", "dropped"),
    ("REFUSED/S", "refused"),
    ("BYTES IN/S", "bytes_received"),
    ("BYTES OUT/S", "bytes_sent"),
    ("QUEUED", "queued"),
    ("NODES COUNTED", "nodes"),
];

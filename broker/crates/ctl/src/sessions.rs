//! `mqtt-broker ctl sessions` and `mqtt-broker ctl session`.

use anyhow::{Context as _, Result};
use mqtt_runtime::note;
use serde_json::{Value, json};

use super::confirm::confirm;
use super::table::{Columns, printable, table};
use super::{PAGE, answer, encoded, pages};
use crate::admin_client::AdminClient;
use crate::flags::{CtlArguments, Output, SessionAction, SessionListing, SessionQuestion};

/// Characters of a payload in a table.
const PAYLOAD_CHARACTERS_MAX: usize = 60;

const SESSION: Columns = &[
    ("CLIENT", "client_id"),
    ("CONNECTED", "connected"),
    ("SUBSCRIPTIONS", "subscriptions"),
    ("QUEUED", "queued_messages"),
    ("BYTES", "queued_bytes"),
    ("OLDEST", "oldest_message_at_ms"),
    ("WAITS FOR", "waits_for"),
    ("DROPPED", "dropped_messages"),
];
const MESSAGE: Columns = &[
    ("ID", "id"),
    ("AGE", "at_ms"),
    ("IN FLIGHT", "in_flight"),
    ("QOS", "qos"),
    ("PUBLISHER", "publisher"),
    ("TOPIC", "topic"),
    ("BYTES", "payload_bytes"),
    ("PAYLOAD", "payload"),
];

/// Returns what is to be printed.
pub(super) fn ask(asked: &CtlArguments, broker: &AdminClient, question: &SessionQuestion) -> Result<String> {
    let action = match question {
        SessionQuestion::Session(action) => action,
        SessionQuestion::Listing(SessionListing { sort, search, limit }) => {
            return list(asked, broker, sort.as_deref(), search.as_deref(), *limit);
        }
    };
    let (value, text) = match action {
        SessionAction::Peek { client_id, id: None, limit } => Session { broker, client_id }.peek(*limit)?,
        SessionAction::Peek { client_id, id: Some(id), .. } => Session { broker, client_id }.show(id)?,
        SessionAction::Drop { client_id, id, yes } => Session { broker, client_id }.drop_first(id.clone(), *yes)?,
        SessionAction::Purge { client_id, yes } => Session { broker, client_id }.purge(*yes)?,
        SessionAction::End { client_id, yes } => Session { broker, client_id }.end(*yes)?,
        SessionAction::Prune { absent_for, client_id, dry_run, yes } => {
            let path = format!("/api/v1/absent-sessions?absent_seconds={absent_for}&client_id={}", encoded(client_id));
            let found = broker.ask("GET", &path, &Value::Null)?;
            match dry_run {
                true => (found.clone(), format!("would delete {}\n", describe_absent(&found))),
                false => prune(broker, &path, &found, *yes)?,
            }
        }
    };
    Ok(answer(asked, &value, |_| text.clone()))
}

/// People get the fullest queues first, and programs the order of the API.
pub(super) fn list(
    asked: &CtlArguments,
    broker: &AdminClient,
    sort: Option<&str>,
    search: Option<&str>,
    limit: usize,
) -> Result<String> {
    let sort = sort.unwrap_or(if asked.output == Output::Table { "queued_messages" } else { "client_id" });
    let query = format!("sort={}&search={}", encoded(sort), encoded(search.unwrap_or_default()));
    Ok(answer(asked, &pages(broker, "sessions", &query, limit)?, |all| table(SESSION, &all["sessions"])))
}

/// Deletes the absent sessions that were `found`, and none whose absence has become long enough only since.
fn prune(broker: &AdminClient, path: &str, found: &Value, yes: bool) -> Result<(Value, String)> {
    let (path, mut deleted, mut has_more) = (format!("{path}&as_of={}", found["as_of"]), 0, found["count"] != 0);
    if has_more {
        confirm(&format!("delete {}", describe_absent(found)), yes)?;
    }
    while has_more {
        let done = broker.ask("DELETE", &path, &Value::Null);
        let done = done.with_context(|| format!("stopped after {}; run the command again", sessions(deleted)))?;
        deleted += done["deleted"].as_u64().unwrap_or(0);
        has_more = done["more"] == true;
    }
    Ok((json!({ "deleted": deleted }), format!("deleted {}\n", sessions(deleted))))
}

fn describe_absent(found: &Value) -> String {
    let count = found["count"].as_u64().unwrap_or(0);
    let mut names: Vec<&str> = found["examples"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    if count > names.len() as u64 {
        names.push("…");
    }
    match count {
        0 => sessions(0),
        _ => format!(
            "{} with {} ({})",
            sessions(count),
            counted(&found["queued_messages"]),
            printable(&names.join(", "))
        ),
    }
}

fn sessions(count: u64) -> String {
    if count == 1 { "1 session".to_owned() } else { format!("{count} sessions") }
}

/// The session of a command. Each action returns its answer for programs, and for people.
struct Session<'a> {
    broker: &'a AdminClient,
    client_id: &'a str,
}

impl Session<'_> {
    fn peek(&self, limit: usize) -> Result<(Value, String)> {
        let (mut messages, mut after) = (Vec::new(), String::new());
        let mut page = loop {
            let page =
                self.messages(&format!("&after={}&limit={}", encoded(&after), PAGE.min(limit - messages.len())))?;
            messages.extend(page["messages"].as_array().into_iter().flatten().cloned());
            match page["next"].as_str() {
                Some(next) if messages.len() < limit => next.clone_into(&mut after),
                _ => break page,
            }
        };
        if !page["next"].is_null() {
            note!("these are the first {limit} of {} messages; --limit shows more", page["queued_messages"]);
        }
        let text = table(MESSAGE, &messages.iter().map(row).collect());
        page["messages"] = messages.into();
        Ok((page, text))
    }

    fn show(&self, id: &str) -> Result<(Value, String)> {
        let page = self.messages(&format!("&id={}", encoded(id)))?;
        let message = &page["messages"][0];
        let facts = table(&MESSAGE[..MESSAGE.len() - 1], &page["messages"]);
        let properties = printable(&message["properties"].to_string());
        let text = format!("{facts}properties: {properties}\npayload: {}\n", printable(&payload(message)));
        Ok((page, text))
    }

    fn drop_first(&self, mut id: Option<String>, yes: bool) -> Result<(Value, String)> {
        let empty = || (json!({ "dropped": 0 }), format!("the queue of {} is empty\n", self.name()));
        if !yes {
            let page =
                self.messages(&id.as_ref().map_or("&limit=1".to_owned(), |id| format!("&id={}", encoded(id))))?;
            let Some(first) = page["messages"].get(0) else { return Ok(empty()) };
            let (topic, bytes) = (printable(first["topic"].as_str().unwrap_or_default()), &first["payload_bytes"]);
            let what = format!("drop 1 of {} from the queue of {}", counted(&page["queued_messages"]), self.name());
            confirm(&format!("{what}: the first, with {bytes} bytes on the topic {topic}"), yes)?;
            // Another may have become the first while the user was reading.
            id = first["id"].as_str().map(str::to_owned);
        }
        let done = self.change("POST", "/drop", &id.map(|id| format!("&id={}", encoded(&id))).unwrap_or_default())?;
        if done["dropped"] == 0 {
            return Ok(empty());
        }
        Ok((done, format!("dropped the first message from the queue of {}\n", self.name())))
    }

    fn purge(&self, yes: bool) -> Result<(Value, String)> {
        if !yes {
            confirm(&format!("drop {} from the queue of {}", self.queued()?, self.name()), yes)?;
        }
        let done = self.change("POST", "/purge", "")?;
        let text =
            format!("dropped {} from the queue of {}; its subscriptions stay\n", counted(&done["purged"]), self.name());
        Ok((done, text))
    }

    fn end(&self, yes: bool) -> Result<(Value, String)> {
        if !yes {
            confirm(
                &format!("end the session of {}, with its subscriptions and {}", self.name(), self.queued()?),
                yes,
            )?;
        }
        self.change("DELETE", "", "")?;
        Ok((json!({ "ended": true }), format!("the session of {} is ended\n", self.name())))
    }

    fn queued(&self) -> Result<String> {
        Ok(counted(&self.messages("&limit=1")?["queued_messages"]))
    }

    fn messages(&self, query: &str) -> Result<Value> {
        self.broker.read_messages(&format!("/api/v1/session/messages?client_id={}{query}", encoded(self.client_id)))
    }

    fn change(&self, method: &str, path: &str, query: &str) -> Result<Value> {
        let path = format!("/api/v1/session{path}?client_id={}{query}", encoded(self.client_id));
        self.broker.ask(method, &path, &Value::Null)
    }

    fn name(&self) -> String {
        printable(self.client_id)
    }
}

fn counted(messages: &Value) -> String {
    match messages.as_u64() {
        Some(1) => "1 message".to_owned(),
        Some(count) => format!("{count} messages"),
        None => "all messages".to_owned(),
    }
}

fn payload(message: &Value) -> String {
    let in_base64 = || format!("(base64) {}", message["payload_base64"].as_str().unwrap_or_default());
    message["payload"].as_str().map_or_else(in_base64, str::to_owned)
}

/// A message with the beginning of its payload.
fn row(message: &Value) -> Value {
    let (mut row, mut payload) = (message.clone(), payload(message));
    if let Some((end, _)) = payload.char_indices().nth(PAYLOAD_CHARACTERS_MAX) {
        payload.replace_range(end.., "…");
    }
    row["payload"] = payload.into();
    row
}

//! `mqtt-broker ctl topic`: the value of one topic, for people or exactly as it was published.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::Value;

use crate::admin_client::AdminClient;
use crate::flags::{CtlArguments, TopicArguments};
use crate::table::{ago, duration, printable, time_of_day};
use crate::{answer, encoded, say_unchanged, tell_missing};

pub(super) fn show(asked: &CtlArguments, broker: &AdminClient, wanted: &TopicArguments) -> Result<String> {
    let known = broker.read_messages(&format!("/api/v1/topic?topic={}", encoded(&wanted.topic)))?;
    tell_missing(&known);
    let (latest, retained) = (&known["latest"], &known["retained"]);
    // If the latest message is the retained one, it is whole there.
    let message = if wanted.retained || (latest["retain"] == true && !retained.is_null()) { retained } else { latest };
    ensure!(
        !message.is_null(),
        "no {}message of {} is known; `mqtt-broker ctl topics` shows the topics that have one",
        if wanted.retained { "retained " } else { "" },
        printable(&wanted.topic)
    );
    if wanted.raw {
        return write_payload(message).map(|()| String::new());
    }
    Ok(answer(asked, &known, |known| describe(known, message)))
}

fn write_payload(message: &Value) -> Result<()> {
    let payload = match message["payload"].as_str() {
        Some(text) => text.as_bytes().to_vec(),
        None => BASE64_STANDARD.decode(message["payload_base64"].as_str().unwrap_or_default())?,
    };
    ensure!(
        message["truncated"] != true,
        "the payload has {} bytes, of which the broker has kept only {}; subscribe to the topic for the next one",
        message["payload_bytes"],
        payload.len()
    );
    say_unchanged(&payload)
}

fn describe(known: &Value, message: &Value) -> String {
    let text = |value: &Value| match value {
        Value::Null => None,
        Value::String(text) => Some(printable(text)).filter(|text| !text.is_empty()),
        other => Some(other.to_string()),
    };
    let retained = match (known["retained"].is_null(), message["retain"] == true) {
        (true, false) => "no",
        (true, true) => "no longer",
        (false, true) => "yes",
        (false, false) => "another message; --retained shows it",
    };
    let properties = &message["properties"];
    let cut = if message["truncated"] == true { ", of which the first are shown" } else { "" };
    let facts = [
        ("Topic", text(&known["topic"])),
        ("Published", message["at_ms"].as_u64().map(|at_ms| format!("{} UTC, {} ago", time_of_day(at_ms), ago(at_ms)))),
        ("Publisher", text(&message["publisher"])),
        ("QoS", text(&message["qos"])),
        ("Retained", Some(retained.to_owned())),
        ("Rate", known["messages_per_second"].as_f64().map(|rate| format!("{rate:.1} messages a second"))),
        ("Expiry", expiry(message)),
        ("Payload format", (properties["payload_format_indicator"] == 1).then(|| "UTF-8".to_owned())),
        ("Content type", text(&properties["content_type"])),
        ("Response topic", text(&properties["response_topic"])),
        ("Correlation data", text(&properties["correlation_data_base64"]).map(|data| format!("{data} (base64)"))),
    ];
    let users = properties["user_properties"].as_array().into_iter().flatten().map(|pair| {
        let [name, value] = ["name", "value"].map(|key| text(&pair[key]).unwrap_or_default());
        ("User property", Some(format!("{name}: {value}")))
    });
    let (payload, form) = match message["payload"].as_str() {
        Some(payload) => (payload, ""),
        None => (message["payload_base64"].as_str().unwrap_or_default(), ", in base64"),
    };
    let size = ("Payload", Some(format!("{} bytes{cut}{form}", message["payload_bytes"])));
    let facts = facts.into_iter().chain(users).chain([size]);
    let mut lines: Vec<String> = facts.filter_map(|(name, value)| Some(format!("{name:<18}{}", value?))).collect();
    lines.push(String::new());
    lines.extend(payload.split_terminator('\n').map(printable));
    lines.join("\n") + "\n"
}

#[expect(clippy::disallowed_methods, reason = "the time is only shown")]
fn expiry(message: &Value) -> Option<String> {
    let at = UNIX_EPOCH + Duration::from_millis(message["expires_at_ms"].as_u64()?);
    Some(match at.duration_since(SystemTime::now()) {
        Ok(left) => format!("in {}", duration(left.as_secs())),
        Err(_) => "expired".to_owned(),
    })
}

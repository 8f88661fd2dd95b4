//! `mqtt-broker ctl topic`: the value of one topic, for people or exactly as it was published.

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use mqtt_admin_api::message::{Message, Payload};
use mqtt_admin_api::topics::{OfTopic, TopicValue, get_topic};
use mqtt_runtime::terminal::printable;

use crate::admin_client::AdminClient;
use crate::flags::{CtlArguments, TopicArguments};
use crate::output::{answer, say_unchanged, tell_missing};
use crate::table::{ago, duration, now_ms, time_of_day};

pub(crate) fn show(asked: &CtlArguments, broker: &AdminClient, wanted: &TopicArguments) -> Result<String> {
    let known = broker.for_messages().verbatim(get_topic(&OfTopic { topic: wanted.topic.clone() }))?;
    tell_missing(&known.missing);
    // If the latest message is the retained one, it is whole there.
    let is_latest_retained = known.retained.is_some() && known.latest.as_ref().is_some_and(|latest| latest.retain);
    let message = if wanted.retained || is_latest_retained { &known.retained } else { &known.latest };
    let message = message.as_ref().with_context(|| {
        format!(
            "no {}message of {} is known; `mqtt-broker ctl topics` shows the topics that have one",
            if wanted.retained { "retained " } else { "" },
            printable(&wanted.topic)
        )
    })?;
    if wanted.raw {
        return write_payload(message).map(|()| String::new());
    }
    Ok(answer(asked, &known.json, || describe(&known, message)))
}

fn write_payload(message: &Message) -> Result<()> {
    let Payload { payload_bytes, payload, payload_base64 } = &message.payload;
    let payload = match payload {
        Some(text) => text.as_bytes().to_vec(),
        None => BASE64_STANDARD.decode(payload_base64.as_deref().unwrap_or_default())?,
    };
    ensure!(
        !message.truncated,
        "the payload has {payload_bytes} bytes, of which the broker has kept only {}; subscribe to the topic for the next one",
        payload.len()
    );
    say_unchanged(&payload)
}

fn describe(known: &TopicValue, message: &Message) -> String {
    let retained = match (known.retained.is_some(), message.retain) {
        (false, false) => "no",
        (false, true) => "no longer",
        (true, true) => "yes",
        (true, false) => "another message; --retained shows it",
    };
    let properties = &message.properties;
    let correlation_data = properties.correlation_data_base64.as_ref().filter(|data| !data.is_empty());
    let facts = [
        ("Topic", Some(known.topic.clone())),
        ("Published", message.at_ms.map(|at_ms| format!("{} UTC, {} ago", time_of_day(at_ms), ago(at_ms)))),
        ("Publisher", Some(message.publisher.clone())),
        ("QoS", Some(message.qos.to_string())),
        ("Retained", Some(retained.to_owned())),
        ("Rate", Some(format!("{:.1} messages a second", known.messages_per_second))),
        ("Expiry", message.expires_at_ms.map(expiry)),
        ("Payload format", (properties.payload_format_indicator == Some(1)).then(|| "UTF-8".to_owned())),
        ("Content type", properties.content_type.clone()),
        ("Response topic", properties.response_topic.clone()),
        ("Correlation data", correlation_data.map(|data| format!("{data} (base64)"))),
    ];
    let users = properties.user_properties.iter();
    let users = users.map(|pair| ("User property", Some(format!("{}: {}", pair.name, pair.value))));
    let (payload, form) = match &message.payload.payload {
        Some(payload) => (payload.as_str(), ""),
        None => (message.payload.payload_base64.as_deref().unwrap_or_default(), ", in base64"),
    };
    let cut = if message.truncated { ", of which the first are shown" } else { "" };
    let size = ("Payload", Some(format!("{} bytes{cut}{form}", message.payload.payload_bytes)));
    let line = |(name, value): (&str, Option<String>)| {
        Some(format!("{name:<18}{}", printable(&value.filter(|value| !value.is_empty())?)))
    };
    let mut lines: Vec<String> = facts.into_iter().chain(users).chain([size]).filter_map(line).collect();
    lines.push(String::new());
    lines.extend(payload.split_terminator('\n').map(printable));
    lines.join("\n") + "\n"
}

fn expiry(at_ms: u64) -> String {
    at_ms
        .checked_sub(now_ms())
        .map_or_else(|| "expired".to_owned(), |left_ms| format!("in {}", duration(left_ms / 1000)))
}

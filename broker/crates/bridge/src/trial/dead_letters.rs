//! `--dry-run --dead-letters`: tries a corrected mapping on dead letters before they are redriven. They come as the admin API shows them,
//! so this needs no group in their queue and no further right.

use std::io::{Read as _, stdin};
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use mqtt_admin_api::message_queues::QueuedMessage;
use mqtt_model::text::decode_file;
use mqtt_pages::{Entry, Id};
use mqtt_runtime::{bounded_file, note};
use serde::Deserialize;

use super::print_entry;
use crate::config::Config;
use crate::target::Target;

/// Bytes of the input.
const BYTES_MAX: u64 = 32 << 20;

#[derive(Deserialize)]
struct Peeked {
    messages: Vec<QueuedMessage>,
}

/// Prints what those messages in a file would become that have failed in the bridge's group, or in none.
pub(crate) async fn dry_run(config: &Config, target: &impl Target, file: &Path) -> Result<()> {
    let remedy =
        || format!("--dead-letters {}: give the output of `mqtt-broker ctl queue peek QUEUE -o json`", file.display());
    let Peeked { mut messages } = serde_json::from_str(&read(file).with_context(remedy)?).with_context(remedy)?;
    messages.retain(|letter| {
        letter.failed_in.as_ref().is_none_or(|of| (&of.queue, &of.group) == (&config.queue, &config.group))
    });
    let preview = target.preview().await;
    for QueuedMessage { id, stored_at_ms, topic, qos, retain, payload, failed_in, .. } in &messages {
        let bytes = match (&payload.payload, &payload.payload_base64) {
            (Some(text), _) => text.as_bytes().to_vec(),
            (None, encoded) => BASE64_STANDARD.decode(encoded.as_deref().unwrap_or_default()).with_context(remedy)?,
        };
        if bytes.len() < payload.payload_bytes {
            note!("{id}: the input has only the beginning of its payload");
            continue;
        }
        let prefix = failed_in.as_ref().map(|of| format!("$dead/{}/{}/", of.queue, of.group)).unwrap_or_default();
        let (place, topic) = (parse_id(id).with_context(remedy)?, topic.strip_prefix(&prefix).unwrap_or(topic));
        let entry = Entry {
            place,
            stored_at_ms: *stored_at_ms,
            topic,
            qos: *qos,
            retain: *retain,
            payload: &bytes,
            ..Entry::default()
        };
        print_entry(config, &entry, &preview)?;
    }
    note!("{} messages were tried, without their publishers and properties; nothing was written", messages.len());
    Ok(())
}

fn read(file: &Path) -> Result<String> {
    if file != Path::new("-") {
        return Ok(bounded_file::read_to_string(file, BYTES_MAX)?);
    }
    let mut bytes = Vec::new();
    stdin().take(BYTES_MAX + 1).read_to_end(&mut bytes)?;
    ensure!(bytes.len() as u64 <= BYTES_MAX, "it has more than {BYTES_MAX} bytes; lower --limit of `queue peek`");
    Ok(decode_file(&bytes)?)
}

fn parse_id(text: &str) -> Option<Id> {
    let mut parts = text.splitn(3, '-');
    let history = u64::from_str_radix(parts.next()?, 16).ok()?;
    Some(Id { history, partition: parts.next()?.parse().ok()?, offset: parts.next()?.parse().ok()? })
}

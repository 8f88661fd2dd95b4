//! The settings about the whole of Mosquitto that have a field in an `MqttBroker`.

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use super::Translation;
use super::settings::{Section, Setting};

const DAY_SECONDS: i64 = 86_400;
/// `message_size_limit` counts only the payload. A packet also has a topic and properties, and a CONNECT has a password.
const BESIDE_PAYLOAD_BYTES: i64 = 64 << 10;
/// Each key with its section and field, and the range of that field. In Mosquitto, 0 means no limit.
const LIMITS: [(&str, &str, &str, i64, i64); 6] = [
    ("max_inflight_messages", "limits", "inFlightMax", 1, 65_000),
    ("max_keepalive", "limits", "keepAliveSecondsMax", 1, 65_535),
    ("message_size_limit", "limits", "packetBytesMax", 128, 16 << 20),
    ("max_packet_size", "limits", "packetBytesMax", 128, 16 << 20),
    ("max_queued_messages", "queues", "messagesMax", 1, 1_000_000_000_000_000),
    ("max_queued_bytes", "queues", "bytesMax", 1, 1_000_000_000_000_000),
];

/// The beginning of the broker's `spec`.
pub(super) fn translate(global: &mut Section, translation: &mut Translation<'_>) -> Result<Value> {
    // Mosquitto's defaults. That of its queues, 1000, would drop acknowledged messages for which the broker has room.
    let mut spec = json!({ "limits": { "inFlightMax": 20, "packetBytesMax": 16 << 20 } });
    for (key, section, field, min, max) in LIMITS {
        let Some(setting) = global.take(key) else { continue };
        let number = match setting.number()? {
            // The default of this field is a limit, and its maximum comes closest to none.
            ..=0 if field == "packetBytesMax" => i64::MAX,
            ..=0 => {
                spec[section][field] = Value::Null;
                continue;
            }
            number if key == "message_size_limit" => number.saturating_add(BESIDE_PAYLOAD_BYTES),
            number => number,
        };
        if !(min..=max).contains(&number) {
            let what = format!("becomes {}, since {section}.{field} is from {min} to {max}", number.clamp(min, max));
            translation.note(&setting, &what);
        } else if key == "message_size_limit" {
            translation.note(&setting, "becomes limits.packetBytesMax, with 64 KiB more for the topic and the properties, so a payload may be larger than before");
        }
        let earlier = spec[section][field].as_i64().filter(|_| field == "packetBytesMax").unwrap_or(max);
        spec[section][field] = json!(number.clamp(min, earlier));
        if section == "queues" {
            // As Mosquitto does when a queue is full.
            spec["queues"]["overflow"] = json!("DropNewest");
        }
    }
    if let Some(setting) = global.take("persistent_client_expiration") {
        let seconds = seconds(&setting)
            .with_context(|| setting.invalid("write a number and one of s, h, d, w, m and y, such as 14d"))?;
        spec["sessions"]["absenceSecondsMax"] = json!(seconds.clamp(0, u32::MAX.into()));
    }
    if let Some(setting) = global.take("sys_interval") {
        spec["config"]["sys_interval_seconds"] = json!(setting.number()?.clamp(0, DAY_SECONDS));
    }
    if global.take_if("check_retain_source", false)?.is_some() {
        spec["config"]["allow_revoked_publishers"] = json!(true);
    }
    Ok(spec)
}

fn seconds(setting: &Setting) -> Option<i64> {
    let day = DAY_SECONDS;
    let units = [('s', 1), ('h', 3600), ('d', day), ('w', 7 * day), ('m', 30 * day), ('y', 365 * day)];
    let in_unit = |(unit, seconds): (char, i64)| {
        Some(setting.first_word().strip_suffix(unit)?.parse::<i64>().ok()?.saturating_mul(seconds))
    };
    units.into_iter().find_map(in_unit)
}

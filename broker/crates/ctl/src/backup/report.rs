//! What `mqtt-broker ctl backup` has done: for people, as JSON, and in the file of `--summary`.

use std::path::Path;

use anyhow::{Context as _, Result};
use mqtt_backup::Summary;
use mqtt_runtime::progress::size;
use mqtt_runtime::terminal::printable;
use serde_json::{Value, json};

use super::place::Stored;

/// As much as Kubernetes keeps of a termination message.
const SUMMARY_BYTES_MAX: usize = 4096;

pub(super) struct Report {
    pub json: Value,
    pub text: String,
    /// Standard output has the backup.
    pub is_beside_backup: bool,
}

impl Report {
    pub(super) fn of(Stored { summary: Summary { header, counts, .. }, bytes, is_encrypted }: &Stored) -> Report {
        let time = time(header.time_ms);
        let queues: Vec<&str> = header.message_queues.iter().map(|queue| &*queue.name).collect();
        let json = json!({
            "time": time, "release": header.release, "cluster": header.cluster, "shards": header.shards, "bytes": bytes,
            "sessions": counts.sessions, "subscriptions": counts.subscriptions, "queued_messages": counts.queued_messages,
            "retained_messages": counts.retained_messages, "message_queues": queues, "stored_messages": counts.stored_messages,
        });
        let text = format!(
            "a complete backup of {}, taken at {time} from cluster {} of release {}\n\
             sessions {}, subscriptions {}, queued messages {}, retained messages {}\n\
             message queues {}, with {} messages\n",
            size(*bytes),
            printable(header.cluster.as_deref().unwrap_or("unknown")),
            printable(&header.release),
            counts.sessions,
            counts.subscriptions,
            counts.queued_messages,
            counts.retained_messages,
            queues.len(),
            counts.stored_messages,
        );
        let mut report = Report { json, text, is_beside_backup: false };
        if let Some(users) = counts.users {
            report.json["users_and_roles"] = users.into();
            report.text += &format!("stored users and roles {users}\n");
        }
        if *is_encrypted { report.with("encrypted", "it is encrypted") } else { report }
    }

    pub(super) fn of_deletion(place: &str, existed: bool) -> Report {
        let text = format!("{} {}\n", printable(place), if existed { "is deleted" } else { "does not exist" });
        Report { json: json!({ "deleted": existed }), text, is_beside_backup: false }
    }

    /// Adds a fact: a key that is true, and a line.
    pub(super) fn with(mut self, key: &str, line: &str) -> Report {
        self.json[key] = true.into();
        self.text += &format!("{line}\n");
        self
    }
}

/// A time in RFC 3339, to the second.
pub(super) fn time(time_ms: u64) -> String {
    jiff::Timestamp::from_second((time_ms / 1000) as i64).map(|time| time.to_string()).unwrap_or_default()
}

/// Writes the file of `--summary`, in place: it may be a mounted file.
pub(super) fn save(file: &Path, done: &Result<Report>) -> Result<()> {
    std::fs::write(file, summary(done)).with_context(|| format!("--summary: cannot write {}", file.display()))
}

fn summary(done: &Result<Report>) -> String {
    let mut text = match done {
        Ok(report) => fitting(report.json.clone()),
        Err(error) => format!("{error:#}"),
    };
    text.truncate(text.floor_char_boundary(SUMMARY_BYTES_MAX));
    text
}

/// Leaves out what has no bound, as far as necessary, so that the rest stays JSON.
fn fitting(mut json: Value) -> String {
    while json.to_string().len() > SUMMARY_BYTES_MAX
        && let Some(backups) = json.get_mut("backups").and_then(Value::as_array_mut).filter(|all| !all.is_empty())
    {
        backups.truncate(backups.len() * 3 / 4);
    }
    for key in ["message_queues", "cluster", "release"] {
        if json.to_string().len() > SUMMARY_BYTES_MAX
            && let Some(object) = json.as_object_mut()
        {
            object.remove(key);
        }
    }
    json.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_summary_stays_json_and_a_long_error_stays_text() {
        let json = json!({ "sessions": 3, "release": "1", "message_queues": vec!["a name"; 1000] });
        let shortened = summary(&Ok(Report { json, text: String::new(), is_beside_backup: false }));
        assert_eq!(serde_json::from_str::<Value>(&shortened).unwrap(), json!({ "sessions": 3, "release": "1" }));
        assert_eq!(summary(&Err(anyhow::anyhow!("€".repeat(2000)))), "€".repeat(SUMMARY_BYTES_MAX / 3));
    }
}

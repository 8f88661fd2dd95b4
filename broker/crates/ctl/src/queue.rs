//! `mqtt-broker ctl queue`: declares, shows and changes message queues.

use mqtt_runtime::note;
use std::path::Path;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use mqtt_runtime::bounded_file;
use mqtt_runtime::progress::size;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::replay::{OUTAGE_MAX, payload};
use super::table::{Columns, duration, printable, table};
use super::{PAGE, answer, encoded};
use crate::admin_client::AdminClient;
use crate::flags::{CtlArguments, DeclarationFlags, DeclareArguments, QueueQuestion};
use mqtt_admin_api::limits::ADMIN_BODY_BYTES_MAX;
use mqtt_runtime::yaml_limits;

/// Characters of a payload in a table.
const PAYLOAD_SHOWN: usize = 60;

/// Returns what is to be printed.
pub(super) fn ask(asked: &CtlArguments, broker: &AdminClient, question: &QueueQuestion) -> Result<String> {
    let send = |method: &str, path: String| broker.ask(method, &path, &Value::Null);
    Ok(match question {
        QueueQuestion::List => {
            answer(asked, &send("GET", "/api/v1/message-queues".to_owned())?, |all| table(QUEUE, &all["queues"]))
        }
        QueueQuestion::Show { name } => answer(asked, &send("GET", path(name)?)?, show),
        QueueQuestion::Declare(arguments) => answer(asked, &declare(broker, arguments)?, show),
        QueueQuestion::Delete { name, discard } => {
            send("DELETE", format!("{}?discard={discard}", path(name)?))?;
            answer(asked, &json!({ "deleted": name }), |_| format!("queue {name} is deleted\n"))
        }
        QueueQuestion::Peek { name, group, since, limit } => {
            let path = format!("{}/messages?{}&{}", path(name)?, pair("group", group), pair("since", since));
            answer(asked, &peek(broker, &path, *limit)?, |found| messages(&found["messages"]))
        }
        QueueQuestion::Purge { name, group } => {
            let purged = send("POST", format!("{}/purge?{}", path(name)?, pair("group", group)))?;
            answer(asked, &purged, |purged| format!("{} messages are purged\n", purged["purged"]))
        }
        QueueQuestion::Redrive { name } => {
            let redriven = redrive(broker, name)?;
            answer(asked, &json!({ "redriven": redriven }), |_| format!("{redriven} dead letters are redriven\n"))
        }
        QueueQuestion::Seek { name, group, to, discard } => {
            ensure!(!group.is_empty(), "--group is empty; give the name of a group");
            let path = format!("{}/groups/{}/seek", path(name)?, encoded(group));
            // A broker of an earlier release refuses the key.
            let body = discard.map_or_else(|| json!({ "to": to }), |discard| json!({ "to": to, "discard": discard }));
            answer(asked, &broker.ask("POST", &path, &body)?, |queue| table(GROUP, &queue["groups"]))
        }
    })
}

/// The path of a queue in the admin API.
pub(super) fn path(name: &str) -> Result<String> {
    ensure!(!name.is_empty(), "the name of the queue is empty; `mqtt-broker ctl queue list` shows the names");
    Ok(format!("/api/v1/message-queues/{}", encoded(name)))
}

/// A parameter of a query, if it has a value.
fn pair(key: &str, value: &Option<String>) -> String {
    value.as_ref().map(|value| format!("{key}={}", encoded(value))).unwrap_or_default()
}

fn declare(broker: &AdminClient, arguments: &DeclareArguments) -> Result<Value> {
    let DeclareArguments { name, file, flags, discard } = arguments;
    let declaration = match file {
        Some(file) => read_declaration(file).with_context(|| file.display().to_string())?,
        None => declaration(flags),
    };
    let queue = broker.ask("PUT", &format!("{}?discard={discard}", path(name)?), &declaration)?;
    if let Some(reason) = queue["reason"].as_str() {
        bail!(
            "queue {name} is declared and not ready yet: {reason}; `mqtt-broker ctl queue show {name}` says when it is"
        );
    }
    Ok(queue)
}

fn read_declaration(file: &Path) -> Result<Value> {
    let text = bounded_file::read_to_string(file, ADMIN_BODY_BYTES_MAX)?;
    // YAML reads most JSON, but not with tabs or surrogate pairs.
    if let Ok(declaration) = serde_json::from_str(&text) {
        return Ok(declaration);
    }
    yaml_limits::check(&text).map_err(|excess| anyhow!(excess.what))?;
    Ok(serde_yaml::from_str(&text)?)
}

fn declaration(flags: &DeclarationFlags) -> Value {
    let group = |name| {
        let mut group = json!({ "name": name, "dead_letter_queue": flags.dead_letter_queue });
        // An older broker refuses the key.
        if flags.metadata {
            group["metadata"] = true.into();
        }
        group
    };
    json!({
        "filters": flags.filter,
        "dead_letters": flags.dead_letters,
        "partitions": flags.partitions,
        "messages_max": flags.messages_max,
        "bytes_max": flags.bytes_max,
        "overflow": flags.overflow,
        "keep": { "seconds": flags.keep_seconds },
        "groups": flags.group.iter().map(group).collect::<Vec<_>>(),
    })
}

fn peek(broker: &AdminClient, path: &str, limit: usize) -> Result<Value> {
    let (mut messages, mut after) = (Vec::new(), String::new());
    loop {
        let count = PAGE.min(limit - messages.len());
        let page = broker.read_messages(&format!("{path}&limit={count}&after={}", encoded(&after)))?;
        messages.extend(page["messages"].as_array().into_iter().flatten().cloned());
        page["next"].as_str().unwrap_or_default().clone_into(&mut after);
        let more = page["more"] == true;
        if !more || messages.len() >= limit {
            if more {
                note!("there may be more than {limit}; --limit shows more");
            }
            return Ok(json!({ "messages": messages, "next": after, "more": more }));
        }
    }
}

/// Asks until no dead letter remains of those that were there at first.
fn redrive(broker: &AdminClient, name: &str) -> Result<u64> {
    let (mut redriven, mut until, mut moved_at) = (0, None, Instant::now());
    loop {
        let done = broker.ask("POST", &format!("{}/redrive?{}", path(name)?, pair("until", &until)), &Value::Null);
        let done = match redriven {
            0 => done?,
            _ => done.with_context(|| format!("after {redriven} dead letters were redriven"))?,
        };
        let [moved, remaining] = ["redriven", "remaining"].map(|key| done[key].as_u64().unwrap_or_default());
        redriven += moved;
        if remaining == 0 {
            return Ok(redriven);
        }
        if moved > 0 {
            moved_at = Instant::now();
        }
        ensure!(
            moved_at.elapsed() < OUTAGE_MAX,
            "{remaining} dead letters have not moved for {} s; see whether their queues are ready and have room",
            OUTAGE_MAX.as_secs()
        );
        note!("{redriven} are redriven, {remaining} remain");
        until = done["until"].as_str().map(str::to_owned);
    }
}

fn show(queue: &Value) -> String {
    let declared = &queue["declaration"];
    let text = |value: &Value| printable(value.as_str().unwrap_or_default());
    let limits = |key: &str, show: fn(u64) -> String, bytes: &Value, none: &str| {
        let set = [
            declared.pointer(key).and_then(Value::as_u64).map(show),
            bytes.as_u64().map(|bytes| format!("{bytes} bytes")),
        ];
        set.into_iter().flatten().reduce(|one, other| format!("{one} or {other}")).unwrap_or_else(|| none.to_owned())
    };
    let stores = match declared["filters"].as_array().filter(|filters| !filters.is_empty()) {
        Some(filters) => filters.iter().map(text).collect::<Vec<_>>().join(", "),
        None => "dead letters".to_owned(),
    };
    let limit = limits("/messages_max", |count| format!("{count} messages"), &declared["bytes_max"], "the disk");
    let holds = queue["bytes"].as_u64().map(|bytes| {
        let (messages, refused, dropped) = (&queue["messages"], &queue["refused"], &queue["dropped"]);
        format!("{messages} messages, {}; {refused} were refused, {dropped} dropped", size(bytes))
    });
    let lines = [
        ("not ready", text(&queue["reason"])),
        ("owner", text(&declared["owner"])),
        ("stores", format!("{stores}{}", if declared["store_qos0"] == false { " (not QoS 0)" } else { "" })),
        ("partitions", declared["partitions"].to_string()),
        ("limit", format!("{limit}, then {}", text(&declared["overflow"]))),
        ("keeps for replay", limits("/keep/seconds", duration, &declared["keep"]["bytes"], "nothing")),
        ("holds", holds.unwrap_or_default()),
    ];
    let lines = lines.into_iter().filter(|(_, value)| !value.is_empty());
    let lines: String = lines.map(|(key, value)| format!("{key}: {value}\n")).collect();
    let groups = match queue["groups"].as_array().is_none_or(Vec::is_empty) {
        true => String::new(),
        false => format!("\n{}\n{}", table(GROUP, &queue["groups"]), group_declarations(&declared["groups"])),
    };
    format!("{}\n{lines}{groups}", table(QUEUE, &json!([queue])))
}

fn group_declarations(groups: &Value) -> String {
    let row = |group: &Value| {
        let mut row = group.clone();
        if group["adaptive_prefetch"] == true {
            row["prefetch"] = "adaptive".into();
        }
        row
    };
    table(GROUP_DECLARATION, &groups.as_array().into_iter().flatten().map(row).collect())
}

fn messages(messages: &Value) -> String {
    let row = |message: &Value| {
        let whole = payload(message);
        let mut shown: String = whole.chars().take(PAYLOAD_SHOWN).collect();
        if shown.len() < whole.len() {
            shown.push('…');
        }
        let failed_in = &message["failed_in"];
        let failed_in = failed_in["queue"].as_str().zip(failed_in["group"].as_str());
        json!({
            "id": message["id"],
            "stored_at_ms": message["stored_at_ms"],
            "topic": message["topic"],
            "failed_in": failed_in.map(|(queue, group)| format!("{queue}/{group}")),
            "payload": shown,
        })
    };
    table(MESSAGE, &messages.as_array().into_iter().flatten().map(row).collect())
}

const QUEUE: Columns = &[
    ("QUEUE", "name"),
    ("READY", "ready"),
    ("BACKLOG", "backlog"),
    ("OLDEST", "oldest_age_seconds"),
    ("MEMBERS", "members"),
    ("FULL IN", "seconds_until_full"),
];
const GROUP: Columns = &[
    ("GROUP", "name"),
    ("WAITING", "waiting"),
    ("IN FLIGHT", "in_flight"),
    ("OLDEST", "oldest_age_seconds"),
    ("MEMBERS", "members"),
    ("ACKNOWLEDGED", "acknowledged"),
    ("FAILED", "failed"),
    ("DEAD LETTERS", "dead_lettered"),
    ("DISCARDED", "discarded"),
];
const GROUP_DECLARATION: Columns = &[
    ("GROUP", "name"),
    ("ORDER", "order"),
    ("TIMEOUT (S)", "ack_timeout_seconds"),
    ("PREFETCH", "prefetch"),
    ("DELIVERIES", "deliveries_max"),
    ("DEAD-LETTER QUEUE", "dead_letter_queue"),
    ("METADATA", "metadata"),
];
const MESSAGE: Columns =
    &[("ID", "id"), ("AGO", "stored_at_ms"), ("TOPIC", "topic"), ("FAILED IN", "failed_in"), ("PAYLOAD", "payload")];

#[cfg(test)]
mod tests {
    use clap::{Args as _, FromArgMatches as _};

    use super::*;
    use crate::flags::Question;

    fn parse(line: &str) -> Option<Question> {
        let command = CtlArguments::augment_args(clap::Command::new("ctl").no_binary_name(true));
        let matches = command.try_get_matches_from(line.split(' ')).ok()?;
        Some(CtlArguments::from_arg_matches(&matches).ok()?.question)
    }

    #[test]
    fn flags_make_a_declaration_and_exclude_a_file() {
        let line = "queue declare orders --filter a/# --filter b --group g --dead-letter-queue d --keep-seconds 9";
        let Some(Question::Queue(QueueQuestion::Declare(arguments))) = parse(line) else { panic!("{line}") };
        let declared = declaration(&arguments.flags);
        assert_eq!((&declared["filters"], &declared["keep"]["seconds"]), (&json!(["a/#", "b"]), &json!(9)));
        assert_eq!(declared["groups"], json!([{ "name": "g", "dead_letter_queue": "d" }]));
        for (line, is_valid) in [
            ("queue declare q --file f --discard", true),
            ("queue declare q --dead-letters", true),
            ("queue declare q", false),
            ("queue declare q --file f --group g", false),
            ("sub a/#", true),
            ("sub --queue q --since 1h --count 1", true),
            ("sub", false),
            ("sub a/# --queue q", false),
            ("sub a/# --since 1h", false),
        ] {
            assert_eq!(parse(line).is_some(), is_valid, "{line}");
        }
    }

    #[test]
    fn a_file_is_json_or_yaml_within_limits() {
        let read = |text: &str| {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), text).unwrap();
            read_declaration(file.path()).map_err(|error| error.to_string())
        };
        for text in ["{\n\t\"filters\": [\"a/#\"]\n}", "filters:\n- a/#\n"] {
            assert_eq!(read(text), Ok(json!({ "filters": ["a/#"] })));
        }
        assert!(read(&"[".repeat(50_000)).unwrap_err().contains("limit"));
    }

    #[test]
    fn a_queue_without_limits_is_limited_by_the_disk_and_its_text_is_harmless() {
        let declaration =
            json!({ "filters": ["a"], "owner": "\u{1b}[2J", "overflow": "refuse", "keep": { "seconds": 7200 } });
        let shown = show(&json!({ "name": "q", "declaration": declaration, "seconds_until_full": 600 }));
        for words in ["limit: the disk, then refuse", "keeps for replay: 2 h", "10 min", "owner: \\u{1b}[2J"] {
            assert!(shown.contains(words), "{shown}");
        }
    }
}

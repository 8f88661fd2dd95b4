//! `mqtt-broker ctl topics`: walks the topic tree, upper levels first, and prints it.

use mqtt_runtime::note;
use std::collections::{BTreeSet, VecDeque};

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::admin_client::AdminClient;
use crate::flags::{CtlArguments, TopicsArguments};
use crate::table::{Columns, printable, table};
use crate::{PAGE, answer, encoded, tell_missing};

/// Characters of a value in a line.
const VALUE_WIDTH: usize = 60;

const COLUMNS: Columns =
    &[("TOPIC", "name"), ("RETAINED", "retained"), ("MSG/S", "rate"), ("AGE", "at_ms"), ("VALUE", "value")];

pub(super) fn show(asked: &CtlArguments, broker: &AdminClient, wanted: &TopicsArguments) -> Result<String> {
    let root = prefix_of(wanted.prefix.as_deref().unwrap_or_default())?;
    let (mut topics, mut missing, mut complete) = (Vec::new(), BTreeSet::new(), true);
    // The pages to read: prefix, `after` and depth.
    let mut left = VecDeque::from([(root.clone(), String::new(), 1)]);
    while topics.len() < wanted.limit
        && let Some((prefix, after, depth)) = left.pop_front()
    {
        let count = PAGE.min(wanted.limit - topics.len());
        let path = format!("/api/v1/topics?prefix={}&after={}&limit={count}", encoded(&prefix), encoded(&after));
        let page = broker.ask("GET", &path, &Value::Null)?;
        for level in page["topics"].as_array().into_iter().flatten() {
            if level["has_children"] == true && wanted.depth.is_none_or(|deepest| depth < deepest) {
                left.push_back((format!("{}/", topic(level)), String::new(), depth + 1));
            }
            topics.push(level.clone());
        }
        if let Some(next) = page["next"].as_str() {
            left.push_front((prefix, next.to_owned(), depth));
        }
        missing.extend(page["missing"].as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned));
        complete &= page["complete"] == true;
    }
    topics.sort_by(|left, right| topic(left).split('/').cmp(topic(right).split('/')));
    let tree = json!({ "topics": topics, "more": !left.is_empty(), "missing": missing, "complete": complete });
    tell_missing(&tree);
    if !left.is_empty() {
        note!("there are more than {}; give a prefix, or a higher --limit", wanted.limit);
    }
    if !complete && missing.is_empty() {
        note!("topics without a retained message may be lacking: there were more than the brokers keep");
    }
    Ok(answer(asked, &tree, |_| match root.strip_suffix('/').map(printable) {
        Some(parent) if topics.is_empty() => {
            format!("no topic is known below {parent}; `mqtt-broker ctl topic` shows its own value\n")
        }
        None if topics.is_empty() => "no topic is known\n".to_owned(),
        _ => table(COLUMNS, &topics.iter().map(|level| line(level, &root)).collect()),
    }))
}

/// The prefix that somebody means by `a`, `a/` or `a/#`.
fn prefix_of(typed: &str) -> Result<String> {
    let prefix = match typed.strip_suffix('#').filter(|rest| rest.is_empty() || rest.ends_with('/')) {
        Some(prefix) => prefix.to_owned(),
        None if typed.is_empty() || typed.ends_with('/') => typed.to_owned(),
        None => format!("{typed}/"),
    };
    ensure!(!prefix.contains(['+', '#']), "{} has a wildcard; give the first levels of a topic", printable(typed));
    Ok(prefix)
}

fn topic(level: &Value) -> &str {
    level["topic"].as_str().unwrap_or_default()
}

/// The cells of a level, with the keys of [`COLUMNS`].
fn line(level: &Value, root: &str) -> Value {
    let indent = "  ".repeat(topic(level).strip_prefix(root).unwrap_or_default().matches('/').count());
    let name = level["name"].as_str().filter(|name| !name.is_empty()).unwrap_or("(empty)");
    let message = &level["message"];
    let value = match (message["payload"].as_str(), message["payload_bytes"].as_u64()) {
        (Some(""), _) => Some("(empty)".to_owned()),
        (Some(text), _) => {
            let is_cut = message["truncated"] == true || text.chars().count() > VALUE_WIDTH;
            Some(text.chars().take(VALUE_WIDTH).chain(is_cut.then_some('…')).collect())
        }
        (None, bytes) => bytes.map(|bytes| format!("({bytes} bytes, binary)")),
    };
    json!({
        "name": format!("{indent}{name}{}", if level["has_children"] == true { "/" } else { "" }),
        "retained": (level["retained"] == true).then_some("yes"),
        "rate": value.as_ref().map(|_| format!("{:.1}", level["messages_per_second"].as_f64().unwrap_or_default())),
        "at_ms": message["at_ms"],
        "value": value,
    })
}

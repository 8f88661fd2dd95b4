//! `mqtt-broker ctl topics`: walks the topic tree, upper levels first, and prints it.

use std::collections::{BTreeSet, VecDeque};

use anyhow::{Result, ensure};
use mqtt_admin_api::message::Message;
use mqtt_admin_api::topics::{TopicLevel, TreeQuery, list_topics};
use mqtt_runtime::note;
use mqtt_runtime::terminal::printable;
use serde_json::json;

use crate::admin_client::{AdminClient, page_limit};
use crate::flags::{CtlArguments, TopicsArguments};
use crate::output::{answer, tell_missing};
use crate::table::{ago, beginning};

pub(crate) fn show(asked: &CtlArguments, broker: &AdminClient, wanted: &TopicsArguments) -> Result<String> {
    let root = prefix_of(wanted.prefix.as_deref().unwrap_or_default())?;
    let (mut topics, mut missing, mut complete) = (Vec::new(), BTreeSet::new(), true);
    // The pages to read: prefix, `after` and depth.
    let mut left = VecDeque::from([(root.clone(), String::new(), 1)]);
    while topics.len() < wanted.limit
        && let Some((prefix, after, depth)) = left.pop_front()
    {
        let query = TreeQuery { prefix, after, limit: page_limit(wanted.limit - topics.len()) };
        let page = broker.verbatim(list_topics(&query))?;
        for (level, json) in page.topics.iter().zip(page.json_items("topics")) {
            if level.has_children && wanted.depth.is_none_or(|deepest| depth < deepest) {
                left.push_back((format!("{}/", level.topic), String::new(), depth + 1));
            }
            topics.push((level.clone(), json.clone()));
        }
        if let Some(next) = page.answer.next {
            left.push_front((query.prefix, next, depth));
        }
        missing.extend(page.answer.missing);
        complete &= page.answer.complete;
    }
    topics.sort_by(|(left, _), (right, _)| left.topic.split('/').cmp(right.topic.split('/')));
    let (topics, json_topics): (Vec<_>, Vec<_>) = topics.into_iter().unzip();
    let missing = Vec::from_iter(missing);
    let tree = json!({ "topics": json_topics, "more": !left.is_empty(), "missing": missing, "complete": complete });
    tell_missing(&missing);
    if !left.is_empty() {
        note!("there are more than {}; give a prefix, or a higher --limit", wanted.limit);
    }
    if !complete && missing.is_empty() {
        note!(
            "topics without a retained message may be missing: there were more than the brokers keep, \
             or they were used only once (`limits.single_use_topic_seconds`)"
        );
    }
    Ok(answer(asked, &tree, || match root.strip_suffix('/').map(printable) {
        Some(parent) if topics.is_empty() => {
            format!("no topic is known below {parent}; `mqtt-broker ctl topic` shows its own value\n")
        }
        None if topics.is_empty() => "no topic is known\n".to_owned(),
        _ => table!(&topics, |level| [
            ("TOPIC", indented(level, &root)),
            ("RETAINED", level.retained.then_some("yes")),
            ("MSG/S", level.message.as_ref().map(|_| format!("{:.1}", level.messages_per_second))),
            ("AGE", level.message.as_ref().and_then(|message| message.at_ms).map(ago)),
            ("VALUE", level.message.as_ref().map(value)),
        ]),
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

fn indented(level: &TopicLevel, root: &str) -> String {
    let indent = "  ".repeat(level.topic.strip_prefix(root).unwrap_or_default().matches('/').count());
    let name = if level.name.is_empty() { "(empty)" } else { &level.name };
    format!("{indent}{name}{}", if level.has_children { "/" } else { "" })
}

fn value(message: &Message) -> String {
    match message.payload.payload.as_deref() {
        Some("") => "(empty)".to_owned(),
        Some(text) => beginning(text, message.truncated),
        None => format!("({} bytes, binary)", message.payload.payload_bytes),
    }
}

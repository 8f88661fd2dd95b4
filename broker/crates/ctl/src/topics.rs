//! `mqtt-broker ctl` for topics: the [`tree`], the [`value`] of one, and the deletion of retained messages.

mod tree;
mod value;

use anyhow::{Context as _, Result, bail};
use mqtt_runtime::note;
use serde_json::{Value, json};

use super::confirm::confirm;
use super::table::{Columns, printable};
use super::{answer, encoded};
use crate::admin_client::AdminClient;
use crate::flags::{CtlArguments, RetainedDeletion, TopicQuestion};

/// Returns what is to be printed.
pub(super) fn ask(asked: &CtlArguments, broker: &AdminClient, question: &TopicQuestion) -> Result<String> {
    match question {
        TopicQuestion::Topics(wanted) => tree::show(asked, broker, wanted),
        TopicQuestion::Topic(wanted) => value::show(asked, broker, wanted),
        TopicQuestion::DeleteRetained(wanted) => delete(asked, broker, wanted),
    }
}

pub(super) const RETAINED: Columns = &[("TOPIC", "topic"), ("QOS", "qos"), ("BYTES", "payload_bytes")];

fn delete(asked: &CtlArguments, broker: &AdminClient, wanted: &RetainedDeletion) -> Result<String> {
    let (query, filter) = (format!("filter={}", encoded(&wanted.filter)), printable(&wanted.filter));
    let counted = broker.ask("GET", &format!("/api/v1/retained-count?{query}"), &Value::Null)?;
    let count = counted["count"].as_u64().context("the broker's answer has no count")?;
    if count == 0 {
        return Ok(answer(asked, &json!({ "deleted": 0 }), |_| format!("no retained message matches {filter}\n")));
    }
    confirm(&format!("delete {} matching {filter}", messages(count)), wanted.yes)?;
    note!("deleting {} matching {filter}", messages(count));
    let mut deleted = 0;
    loop {
        let done = broker.ask("DELETE", &format!("/api/v1/retained?{query}"), &Value::Null);
        let done = match deleted {
            0 => done?,
            _ => done.with_context(|| format!("{deleted} of {count} were deleted before the last request"))?,
        };
        deleted += done["deleted"].as_u64().unwrap_or_default();
        if done["more"] != true {
            return Ok(answer(asked, &json!({ "deleted": deleted }), |_| format!("deleted {}\n", messages(deleted))));
        }
        // Clients that go on publishing would keep this going for ever.
        if deleted > 2 * count {
            bail!("deleted {}, but new ones keep coming; stop their publishers, and repeat this", messages(deleted));
        }
        note!("{deleted} of {count} are deleted");
    }
}

fn messages(count: u64) -> String {
    format!("{count} retained message{}", if count == 1 { "" } else { "s" })
}

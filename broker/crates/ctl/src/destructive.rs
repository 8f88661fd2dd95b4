//! The question before `disconnect`, `queue purge` and `queue delete --discard`. Scripts run them without `--yes`, so it is asked only
//! at a terminal.

use std::io::{IsTerminal as _, stdin};

use anyhow::Result;
use serde_json::Value;

use super::confirm::confirm;
use super::queue;
use super::table::printable;
use crate::admin_client::AdminClient;
use crate::flags::{Question, QueueQuestion};

/// Returns once the command may run.
pub(super) fn ask_first(question: &Question, broker: &AdminClient) -> Result<()> {
    if !stdin().is_terminal() {
        return Ok(());
    }
    let describe = |name| broker.ask("GET", &queue::path(name)?, &Value::Null);
    let action = match question {
        Question::Disconnect { client_id } => format!("disconnect {client_id}"),
        Question::Queue(QueueQuestion::Delete { name, discard: true }) => {
            format!("delete queue {name} with {}", messages(&describe(name)?["messages"]))
        }
        Question::Queue(QueueQuestion::Purge { name, group: None }) => {
            format!("remove {} from queue {name}", messages(&describe(name)?["messages"]))
        }
        Question::Queue(QueueQuestion::Purge { name, group: Some(group) }) => {
            let queue = describe(name)?;
            let found = queue["groups"].as_array().into_iter().flatten().find(|found| found["name"] == **group);
            let backlog = found.map_or(&Value::Null, |found| &found["backlog"]);
            format!("remove {} from group {group} of queue {name}", messages(backlog))
        }
        _ => return Ok(()),
    };
    confirm(&printable(&action), false)
}

fn messages(count: &Value) -> String {
    match count.as_u64() {
        Some(1) => "1 message".to_owned(),
        Some(count) => format!("{count} messages"),
        None => "an unknown number of messages".to_owned(),
    }
}

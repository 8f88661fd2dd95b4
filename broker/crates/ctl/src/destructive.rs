//! The question before `disconnect`, `queue purge`, `queue delete --discard`, `user delete` and `role delete`. Scripts run them without
//! `--yes`, so it is asked only at a terminal.

use std::io::{IsTerminal as _, stdin};

use anyhow::Result;
use mqtt_admin_api::message_queues::get_message_queue;
use mqtt_admin_api::stored_users::{CountQuery, UserCount, count_stored_users};
use mqtt_model::users::DEFAULT_ROLE;
use mqtt_runtime::terminal::printable;

use crate::admin_client::AdminClient;
use crate::confirm::confirm;
use crate::flags::{Question, QueueQuestion, RoleAction, UserAction};
use crate::output::counted;
use crate::queue;

/// Returns once the command may run.
pub(super) fn ask_first(question: &Question, broker: &AdminClient) -> Result<()> {
    if !stdin().is_terminal() {
        return Ok(());
    }
    let describe = |name| broker.ask(get_message_queue(queue::checked(name)?));
    let action = match question {
        Question::Disconnect { client_id, yes: false } => format!("disconnect {client_id}"),
        Question::Queue(QueueQuestion::Delete { name, discard: true, yes: false }) => {
            format!("delete queue {name} with {}", messages(describe(name)?.messages))
        }
        Question::Queue(QueueQuestion::Purge { name, group: None, yes: false }) => {
            format!("remove {} from queue {name}", messages(describe(name)?.messages))
        }
        Question::Queue(QueueQuestion::Purge { name, group: Some(group), yes: false }) => {
            let found = describe(name)?.groups.into_iter().find(|found| found.name == *group);
            let backlog = found.and_then(|found| found.backlog);
            format!("remove {} from group {group} of queue {name}", messages(backlog))
        }
        Question::User(UserAction::Delete { name, yes: false }) => format!("delete the user {name} with its sessions"),
        Question::Role(RoleAction::Delete { name, yes: false }) => {
            // All users have the default role.
            let count = broker
                .ask(count_stored_users(&CountQuery { role: Some(name.clone()).filter(|name| name != DEFAULT_ROLE) }));
            let users = match count {
                Ok(UserCount { users, complete: true }) => counted(users, "user"),
                Ok(UserCount { users, complete: false }) => format!("{users} or more users"),
                Err(_) => "its users".to_owned(),
            };
            format!("delete the role {name}, and take its rules from {users}")
        }
        _ => return Ok(()),
    };
    confirm(&printable(&action), false)
}

fn messages(count: Option<u64>) -> String {
    count.map_or_else(|| "an unknown number of messages".to_owned(), |count| counted(count, "message"))
}

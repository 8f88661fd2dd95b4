//! The message queues of the simulated brokers, and their part of the admin API.

use std::collections::BTreeMap;

use axum::{
    Json, Router,
    extract::{Path, RawQuery, State},
    http::StatusCode,
    routing::{get, put},
};
use mqtt_admin_api::message_queues::{Declaration, MessageQueue, MessageQueueList};

use super::brokers::Shared;

#[derive(Debug, Default)]
pub(super) struct Catalog {
    pub(super) queues: BTreeMap<String, Queue>,
    /// The queues that were deleted with messages, until the invariants have seen them.
    pub(super) discarded: Vec<String>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Queue {
    declaration: Declaration,
    pub(super) messages: u64,
}

impl Queue {
    pub(super) fn stores(&self) -> bool {
        self.declaration.filters != Some(vec!["$suspended".to_owned()])
    }

    fn view(&self, name: &str) -> MessageQueue {
        let (name, declaration) = (name.to_owned(), self.declaration.clone());
        MessageQueue { name, declaration, ready: true, backlog: Some(self.messages), ..MessageQueue::default() }
    }
}

pub(super) fn admin_api() -> Router<Shared> {
    Router::new()
        .route("/api/v1/message-queues", get(list))
        .route("/api/v1/message-queues/{name}", put(declare).delete(delete))
}

async fn list(State(brokers): State<Shared>) -> Json<MessageQueueList> {
    let queues = &brokers.lock().unwrap().catalog.queues;
    Json(MessageQueueList { queues: queues.iter().map(|(name, queue)| queue.view(name)).collect() })
}

async fn declare(State(brokers): State<Shared>, Path(name): Path<String>, body: String) -> Json<MessageQueue> {
    let catalog = &mut brokers.lock().unwrap().catalog;
    let queue = catalog.queues.entry(name.clone()).or_default();
    queue.declaration = serde_json::from_str(&body).unwrap();
    Json(queue.view(&name))
}

async fn delete(State(brokers): State<Shared>, Path(name): Path<String>, RawQuery(query): RawQuery) -> StatusCode {
    let catalog = &mut brokers.lock().unwrap().catalog;
    match catalog.queues.get(&name) {
        None => return StatusCode::NOT_FOUND,
        Some(queue) if queue.messages == 0 => {}
        Some(_) if query.as_deref() == Some("discard=true") => catalog.discarded.push(name.clone()),
        Some(_) => return StatusCode::CONFLICT,
    }
    catalog.queues.remove(&name);
    StatusCode::NO_CONTENT
}

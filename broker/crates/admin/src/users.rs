//! `GET /api/v1/users`: how many connections each user has to all nodes together.

use std::sync::Arc;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::response::Response;
use serde_json::Value;

use super::Shared;
use super::clients::Page;
use super::members::{List, Question, gather, text};

pub(super) async fn list(State(shared): State<Arc<Shared>>, page: Result<Query<Page>, QueryRejection>) -> Response {
    let (Page { after, .. }, limit) = match Page::bounded(page) {
        Ok(bounded) => bounded,
        Err(refusal) => return refusal,
    };
    let list = List { key: |item| text(item, "user"), join: Some(add) };
    match gather(&shared, Question::Users { after, limit }, limit, list).await {
        Ok(found) => found.respond("users"),
        Err(refusal) => refusal,
    }
}

/// The clients of a user are connected to several nodes.
fn add(known: &mut Value, other: &Value) {
    let [here, there] = [&*known, other].map(|item| item["connections"].as_u64().unwrap_or_default());
    known["connections"] = here.saturating_add(there).into();
}

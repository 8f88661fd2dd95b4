//! `/api/v1/sessions`: lists the persistent sessions of the whole cluster, and deletes them.

use std::sync::Arc;

use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{delete, get};
use axum::{Json, Router};
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_shard::SessionList;
use serde_json::json;

use super::clients::{Page, not_utf8};
use super::members::ask_cluster;
use super::{Shared, refuse};

pub(super) fn routes() -> Router<Arc<Shared>> {
    Router::new().route("/sessions", get(list)).route("/sessions/{client_id}", delete(end))
}

async fn list(State(shared): State<Arc<Shared>>, page: Result<Query<Page>, QueryRejection>) -> Response {
    let (Page { after, .. }, limit) = match Page::bounded(page) {
        Ok(bounded) => bounded,
        Err(refusal) => return refusal,
    };
    let ask = |answer| ClusterRequest::Sessions { after, count: limit + 1, answer };
    let SessionList { mut sessions, missing } = match ask_cluster(&shared, ask).await {
        Ok(found) => found,
        Err(refusal) => return refusal,
    };
    let more = sessions.len() > limit;
    sessions.truncate(limit);
    let next = sessions.last().filter(|_| more).map(|last| last.client_id.clone());
    let missing: Vec<String> = missing.iter().map(|shard| format!("shard {}", shard.0)).collect();
    Json(json!({ "sessions": sessions, "next": next, "missing": missing })).into_response()
}

pub(super) async fn end(State(shared): State<Arc<Shared>>, client_id: Result<Path<String>, PathRejection>) -> Response {
    let Ok(Path(client_id)) = client_id else { return not_utf8() };
    match ask_cluster(&shared, |answer| ClusterRequest::EndSession { client_id, answer }).await {
        Ok(true) => StatusCode::NO_CONTENT.into_response(),
        Ok(false) => refuse(StatusCode::NOT_FOUND, "there is no such session; GET /api/v1/sessions lists them"),
        Err(refusal) => refusal,
    }
}

/// A question that every node answers about itself.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum MemberQuestion {}

/// What this node knows.
pub(super) async fn answer(
    _: &Arc<Shared>,
    question: MemberQuestion,
) -> Result<super::members::Part, axum::response::Response> {
    match question {}
}

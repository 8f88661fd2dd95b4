//! `/api/v1/clients`: the clients that are connected to any node, and what is known of one of them.

use std::sync::Arc;

use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use mqtt_frontend::worker::ClientsWanted;
use serde::Deserialize;
use serde_json::json;

use super::members::{Gathered, List, Question, Scope, gather, gather_within, text};
use super::refusals::NEWEST_FIRST;
use super::{Shared, refusals, refuse};
use crate::limits::ADMIN_PAGE_MAX;

pub(super) fn routes() -> Router<Arc<Shared>> {
    Router::new()
        .route("/clients", get(list))
        .route("/clients/{client_id}", get(describe).delete(disconnect))
        .route("/refusals", get(refusals::list))
}

/// The query `?after=ID&limit=N`, for lists that are ordered by a text.
#[derive(Deserialize)]
pub(super) struct Page {
    #[serde(default)]
    pub after: String,
    pub limit: Option<usize>,
    #[serde(default)]
    pub search: String,
}

impl Page {
    /// The page and its size, within the limit.
    #[expect(clippy::result_large_err, reason = "the error is the answer")]
    pub(super) fn bounded(page: Result<Query<Page>, QueryRejection>) -> Result<(Page, usize), Response> {
        let page = page.ok().map(|Query(page)| page);
        let page = page.and_then(|page| Some((size(page.limit)?, page))).map(|(size, page)| (page, size));
        page.ok_or_else(|| {
            let what = format!("write ?after=LAST&limit=N, with a limit from 1 to {ADMIN_PAGE_MAX}");
            refuse(StatusCode::BAD_REQUEST, &what)
        })
    }
}

/// The size of a page; `None` if it is beyond the limit.
pub(super) fn size(limit: Option<usize>) -> Option<usize> {
    Some(limit.unwrap_or(ADMIN_PAGE_MAX)).filter(|limit| (1..=ADMIN_PAGE_MAX).contains(limit))
}

pub(super) type ClientId = Result<Path<String>, PathRejection>;

/// The query `?scope=node` or `?scope=cluster`.
#[derive(Deserialize)]
pub(super) struct Scoped {
    #[serde(default)]
    pub scope: Scope,
}

pub(super) type ScopeQuery = Result<Query<Scoped>, QueryRejection>;

pub(super) fn unknown_scope() -> Response {
    refuse(StatusCode::BAD_REQUEST, "write ?scope=node for this node's clients, or ?scope=cluster for all")
}

pub(super) const BY_CLIENT: List = List::by(|item| text(item, "client_id"));

pub(super) async fn list(
    State(shared): State<Arc<Shared>>,
    scope: ScopeQuery,
    page: Result<Query<Page>, QueryRejection>,
) -> Response {
    let Ok(Query(Scoped { scope })) = scope else { return unknown_scope() };
    let (Page { after, search, .. }, limit) = match Page::bounded(page) {
        Ok(bounded) => bounded,
        Err(refusal) => return refusal,
    };
    let wanted = ClientsWanted { after, search, client_id: None, limit };
    match gather_within(scope, &shared, Question::Clients(wanted), limit, BY_CLIENT).await {
        Ok(clients) => clients.respond("clients"),
        Err(refusal) => refusal,
    }
}

/// Everything that is known of one client id: where it is connected, its stored session, and what it was refused last.
pub(super) async fn describe(State(shared): State<Arc<Shared>>, client_id: ClientId) -> Response {
    let Ok(Path(client_id)) = client_id else { return not_utf8() };
    let wanted = ClientsWanted { client_id: Some(client_id.clone()), limit: 1, ..ClientsWanted::default() };
    let of_client = Question::Refusals { client_id: Some(client_id.clone()), address: None, limit: REFUSALS_SHOWN };
    let (clients, sessions, refusals) = tokio::join!(
        gather(&shared, Question::Clients(wanted), 1, BY_CLIENT),
        gather(&shared, Question::Session(client_id.clone()), 1, BY_CLIENT),
        gather(&shared, of_client, REFUSALS_SHOWN, NEWEST_FIRST),
    );
    match (clients, sessions, refusals) {
        (Ok(clients), Ok(sessions), Ok(refusals)) => {
            let mut missing = [clients.missing, sessions.missing, refusals.missing].concat();
            missing.sort();
            missing.dedup();
            Json(json!({
                "client_id": client_id,
                "client": clients.items.first(),
                "session": sessions.items.first(),
                "refusals": refusals.items,
                "missing": missing,
            }))
            .into_response()
        }
        (Err(refusal), ..) | (_, Err(refusal), _) | (.., Err(refusal)) => refusal,
    }
}

/// Refusals of one client, each at another address.
const REFUSALS_SHOWN: usize = 20;

pub(super) async fn disconnect(State(shared): State<Arc<Shared>>, client_id: ClientId, scope: ScopeQuery) -> Response {
    let Ok(Path(client_id)) = client_id else { return not_utf8() };
    let Ok(Query(Scoped { scope })) = scope else { return unknown_scope() };
    match gather_within(scope, &shared, Question::Disconnect(client_id), 1, BY_CLIENT).await {
        Ok(Gathered { items, .. }) if !items.is_empty() => StatusCode::NO_CONTENT.into_response(),
        Ok(Gathered { missing, .. }) if !missing.is_empty() => {
            let what = format!(
                "no such client is connected to the nodes that answer; it may be connected to {}, which did not: try again",
                missing.join(", ")
            );
            refuse(StatusCode::SERVICE_UNAVAILABLE, &what)
        }
        Ok(_) => not_connected(scope, &[]),
        Err(refusal) => refusal,
    }
}

/// The answer about a client that none of the nodes of `scope` has, as far as they are not `missing`.
pub(super) fn not_connected(scope: Scope, missing: &[String]) -> Response {
    let place = match (scope, missing) {
        (Scope::Node, _) => " to this node".to_owned(),
        (Scope::Cluster, []) => String::new(),
        (Scope::Cluster, _) => format!(", unless to {}, which did not answer", missing.join(", ")),
    };
    refuse(StatusCode::NOT_FOUND, &format!("no such client is connected{place}; GET /api/v1/clients lists them"))
}

pub(super) fn not_utf8() -> Response {
    refuse(StatusCode::BAD_REQUEST, "the client id is not UTF-8; GET /api/v1/clients lists them")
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

//! `GET /api/v1/subscriptions`, `/clients/ID/subscriptions` and `/groups`: who gets what, and what waits for the members of shared
//! subscriptions.

use std::sync::Arc;

use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use mqtt_frontend::worker::ClientsWanted;
use mqtt_model::protocol::{parse_filter, valid_topic_name};
use mqtt_shard::{SharedGroup, Subscriptions, SubscriptionsOf};
use serde::Deserialize;
use serde_json::{Value, json};

use super::clients::{BY_CLIENT, ClientId, Page, ScopeQuery, Scoped, not_connected, not_utf8, size, unknown_scope};
use super::members::{List, Question, Scope, gather, gather_within, text};
use super::{Shared, refuse};
use crate::limits::ADMIN_PAGE_MAX;

const BY_FILTER: List = List::by(|item| text(item, "filter"));

/// The query: exactly one of the first three.
#[derive(Deserialize)]
pub(super) struct Asked {
    client_id: Option<String>,
    filter: Option<String>,
    topic: Option<String>,
    #[serde(default)]
    after: String,
    limit: Option<usize>,
}

impl Asked {
    fn of(self) -> Option<(Subscriptions, List)> {
        let Asked { client_id, filter, topic, after, limit } = self;
        let (of, list) = match (client_id, filter, topic) {
            (Some(client_id), None, None) => (SubscriptionsOf::Client(client_id.into()), BY_FILTER),
            (None, Some(filter), None) if parse_filter(&filter).is_some() => {
                (SubscriptionsOf::Filter(filter.into()), BY_CLIENT)
            }
            (None, None, Some(topic)) if valid_topic_name(&topic) => (SubscriptionsOf::Topic(topic.into()), BY_CLIENT),
            _ => return None,
        };
        Some((Subscriptions { of, after, count: size(limit)? }, list))
    }
}

pub(super) async fn list(State(shared): State<Arc<Shared>>, asked: Result<Query<Asked>, QueryRejection>) -> Response {
    let Some((wanted, list)) = asked.ok().and_then(|Query(asked)| asked.of()) else {
        let what = format!(
            "write one of ?client_id=ID, ?filter=FILTER (exactly this one) and ?topic=TOPIC (all that match it), and if there are \
             many, &after=LAST&limit=N with a limit from 1 to {ADMIN_PAGE_MAX}"
        );
        return refuse(StatusCode::BAD_REQUEST, &what);
    };
    let limit = wanted.count;
    match gather(&shared, Question::Subscriptions(wanted), limit, list).await {
        Ok(found) => found.respond("subscriptions"),
        Err(refusal) => refusal,
    }
}

/// All subscriptions of a connected client, without pages.
pub(super) async fn of_client(State(shared): State<Arc<Shared>>, client_id: ClientId, scope: ScopeQuery) -> Response {
    let Ok(Path(client_id)) = client_id else { return not_utf8() };
    let Ok(Query(Scoped { scope })) = scope else { return unknown_scope() };
    match all_of_client(&shared, &client_id, scope).await {
        Ok(subscriptions) => Json(json!({ "subscriptions": subscriptions })).into_response(),
        Err(refusal) => refusal,
    }
}

async fn all_of_client(shared: &Arc<Shared>, client_id: &str, scope: Scope) -> Result<Vec<Value>, Response> {
    let find = |scope| {
        let wanted = ClientsWanted { client_id: Some(client_id.to_owned()), limit: 1, ..ClientsWanted::default() };
        gather_within(scope, shared, Question::Clients(wanted), 1, BY_CLIENT)
    };
    // This node first, so that the answer about its own clients never waits for a member that is down.
    let (mut asked, mut found) = (Scope::Node, find(Scope::Node).await?);
    if found.items.is_empty() && scope == Scope::Cluster {
        (asked, found) = (scope, find(scope).await?);
    }
    let node = text(found.items.first().ok_or_else(|| not_connected(scope, &found.missing))?, "node");
    let (mut all, mut next) = (Vec::new(), Some(String::new()));
    while let Some(after) = next {
        let of = SubscriptionsOf::Client(client_id.into());
        let question = Question::Subscriptions(Subscriptions { of, after, count: ADMIN_PAGE_MAX });
        let page = gather_within(asked, shared, question, ADMIN_PAGE_MAX, BY_FILTER).await?;
        if page.missing.contains(&node) {
            let what = format!("the client is connected to {node}, which did not answer; try again");
            return Err(refuse(StatusCode::SERVICE_UNAVAILABLE, &what));
        }
        let of_connection = page.items.iter().filter(|item| item["connected"] == true && item["node"] == node);
        all.extend(of_connection.map(|item| json!({ "filter": item["filter"], "qos": item["qos"] })));
        next = page.next;
    }
    Ok(all)
}

pub(super) async fn groups(State(shared): State<Arc<Shared>>, page: Result<Query<Page>, QueryRejection>) -> Response {
    let (Page { after, .. }, limit) = match Page::bounded(page) {
        Ok(bounded) => bounded,
        Err(refusal) => return refusal,
    };
    let list = List { key: |item| text(item, "group"), join: Some(join) };
    match gather(&shared, Question::SharedGroups { after, limit }, limit, list).await {
        Ok(found) => found.respond("groups"),
        Err(refusal) => refusal,
    }
}

/// The members of a group are connected to several nodes, and their sessions are in several shards.
fn join(known: &mut Value, other: &Value) {
    if let (Ok(mut group), Ok(other)) = (SharedGroup::deserialize(&*known), SharedGroup::deserialize(other)) {
        group.merge(other);
        // Plain data can always be JSON.
        *known = serde_json::to_value(group).unwrap_or_default();
    }
}

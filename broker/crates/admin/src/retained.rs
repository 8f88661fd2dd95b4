//! `/api/v1/retained`: lists the retained messages of the whole cluster, returns the payload of one, and deletes it.

mod matching;
pub(super) mod store;

use std::sync::Arc;

use axum::extract::{Path, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use mqtt_admin_api::retained::{Retained, RetainedPage, RetainedQuery};
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_model::message::Message;
use mqtt_model::protocol::{parse_filter, valid_topic_name};

pub(super) use self::matching::Search;
use super::members::ask_cluster;
use super::pages::size;
use super::{Answer, Name, Parameters, Shared, SharedState, bad_request, large_bodies, refuse, unavailable};
use crate::limits::{ADMIN_PAGE_MAX, RETAINED_BODY_BYTES_MAX};

pub(super) fn routes() -> Router<Arc<Shared>> {
    Router::new()
        .route(
            "/retained",
            large_bodies::allow(
                get(list).post(store::replace).patch(store::add).delete(matching::end),
                RETAINED_BODY_BYTES_MAX,
            ),
        )
        .route("/retained-count", get(matching::count))
        .route("/retained/{topic}", get(payload).delete(end))
}

fn everything() -> String {
    "#".to_owned()
}

/// Lists the messages that a subscriber with this filter would get: `#` does not match `$`-topics ([MQTT-4.7.2-1]).
pub(super) async fn list(State(shared): SharedState, query: Parameters<RetainedQuery>) -> Answer<RetainedPage> {
    let query = query
        .ok()
        .and_then(|Query(query)| Some((query.filter.unwrap_or_else(everything), query.after, size(query.limit)?)));
    let Some((filter, after, limit)) = query.filter(|(filter, ..)| plain(filter)) else {
        let what = format!(
            "write ?filter=FILTER&after=TOPIC&limit=N, with a topic filter and a limit from 1 to {ADMIN_PAGE_MAX}"
        );
        return Err(bad_request(&what));
    };
    let mqtt_shard::Page { messages, next } =
        read(&shared, filter, Some(after).filter(|after| !after.is_empty()), limit).await?;
    let retained = messages.into_iter().map(|message| Retained {
        topic: message.topic.to_string(),
        qos: message.qos as u8,
        payload_bytes: message.payload.len(),
        expires_at_ms: message.expires_at_ms.map(|at_ms| shared.node.clock.wall_at_ms(at_ms)),
    });
    Ok(Json(RetainedPage { retained: retained.collect(), next: next.as_deref().map(str::to_owned) }))
}

/// Whether this is a topic filter, but not one of a shared subscription, which gets no retained messages.
fn plain(filter: &str) -> bool {
    parse_filter(filter).is_some_and(|filter| filter.share.is_none())
}

/// Returns the payload as it was published.
pub(super) async fn payload(State(shared): SharedState, topic: Name) -> Result<Response, Response> {
    let payload = find(&shared, topic).await?.payload.clone();
    let headers = [(header::CONTENT_TYPE, "application/octet-stream"), (header::X_CONTENT_TYPE_OPTIONS, "nosniff")];
    Ok((headers, payload).into_response())
}

pub(super) async fn end(State(shared): SharedState, topic: Name) -> Result<StatusCode, Response> {
    let topic = find(&shared, topic).await?.topic.to_string();
    ask_cluster(&shared, |answer| ClusterRequest::DeleteRetained { topic, answer }).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// The retained message of a topic.
async fn find(shared: &Shared, topic: Name) -> Result<Message, Response> {
    let topic = topic.ok().map(|Path(topic)| topic).filter(|topic| valid_topic_name(topic));
    let Some(topic) = topic else {
        let what = "this is not a topic name; write it percent-encoded, a/b as a%2Fb, without wildcards";
        return Err(bad_request(what));
    };
    let found = read(shared, topic, None, 1).await?.messages.pop();
    found.ok_or_else(|| {
        refuse(StatusCode::NOT_FOUND, "this topic has no retained message; GET /api/v1/retained lists them")
    })
}

pub(super) async fn read(
    shared: &Shared,
    filter: String,
    after: Option<String>,
    count: usize,
) -> Result<mqtt_shard::Page, Response> {
    let what = "the retained messages are unknown: a shard has not answered in time; see `mqtt-broker ctl status`, and try again";
    let page = ask_cluster(shared, |answer| ClusterRequest::Retained { filter, after, count, answer }).await;
    page.map_err(|_| unavailable(what))
}

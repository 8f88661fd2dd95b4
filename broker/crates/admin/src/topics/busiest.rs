//! `GET /api/v1/topics/busiest`. Each worker and node names only its own busiest, so a rate lacks the shares that are small where
//! they were published.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use mqtt_frontend::worker::{AdminRequest, TopicOrder, TopicRate, TopicsRequest};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{MemberQuestion, ask_nodes, rounded};
use crate::limits::{ADMIN_PAGE_MAX, MEMBER_ANSWER_BYTES_MAX};
use crate::members::ask_workers;
use crate::retained::page_max;
use crate::{Shared, refuse};

type Rates = Vec<(Arc<str>, TopicRate)>;

#[derive(Deserialize)]
pub(super) struct Wanted {
    #[serde(default)]
    sort: TopicOrder,
    #[serde(default = "page_max")]
    limit: usize,
}

pub(super) async fn list(
    State(shared): State<Arc<Shared>>,
    wanted: Result<Query<Wanted>, QueryRejection>,
) -> Result<Response, Response> {
    let wanted = wanted.ok().map(|Query(wanted)| wanted).filter(|wanted| (1..=ADMIN_PAGE_MAX).contains(&wanted.limit));
    let Some(Wanted { sort, limit }) = wanted else {
        let what = format!(
            "write ?sort=messages_per_second or ?sort=bytes_per_second, and &limit=N with a limit from 1 to {ADMIN_PAGE_MAX}"
        );
        return Err(refuse(StatusCode::BAD_REQUEST, &what));
    };
    let (lists, missing) = ask_nodes::<Rates>(&shared, MemberQuestion::Busiest(sort)).await?;
    let shown = |(topic, rate): (Arc<str>, TopicRate)| {
        let [messages, bytes] = [rate.messages_per_second, rate.bytes_per_second].map(rounded);
        json!({ "topic": topic, "messages_per_second": messages, "bytes_per_second": bytes })
    };
    let topics: Vec<Value> = first(lists, sort, limit).into_iter().map(shown).collect();
    Ok(Json(json!({ "topics": topics, "missing": missing })).into_response())
}

pub(super) async fn of_node(shared: &Shared, order: TopicOrder) -> Result<Rates, Response> {
    let ask = |answer| AdminRequest::Topics(TopicsRequest::Busiest { order, count: ADMIN_PAGE_MAX, answer });
    Ok(first(ask_workers(shared, ask).await?, order, ADMIN_PAGE_MAX))
}

/// Adds up the rates of each topic, and returns the highest.
fn first(lists: Vec<Rates>, order: TopicOrder, count: usize) -> Rates {
    let mut sums = BTreeMap::<Arc<str>, TopicRate>::new();
    for (topic, rate) in lists.into_iter().flatten() {
        sums.entry(topic).or_default().add(rate);
    }
    let mut rates: Rates = sums.into_iter().collect();
    rates.sort_by(|left, right| order.compare(&left.1, &right.1));
    let mut bytes = 0;
    let fits = |(topic, _): &(Arc<str>, TopicRate)| {
        bytes += topic.len();
        bytes <= MEMBER_ANSWER_BYTES_MAX
    };
    rates.into_iter().take(count).take_while(fits).collect()
}

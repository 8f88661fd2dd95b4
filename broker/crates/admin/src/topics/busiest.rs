//! `GET /api/v1/topics/busiest`. Each worker and node names only its own busiest, so a rate lacks the shares that are small where
//! they were published.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use axum::response::Response;
use mqtt_admin_api::topics::{BusiestQuery, BusiestTopics, BusyTopic, TopicSort};
use mqtt_frontend::worker::{AdminRequest, TopicOrder, TopicRate, TopicsRequest};

use super::{MemberQuestion, ask_nodes, rounded};
use crate::limits::{ADMIN_PAGE_MAX, MEMBER_ANSWER_BYTES_MAX};
use crate::members::ask_workers;
use crate::pages::size;
use crate::{Answer, Parameters, Shared, SharedState, bad_request};

type Rates = Vec<(Arc<str>, TopicRate)>;

pub(super) async fn list(State(shared): SharedState, wanted: Parameters<BusiestQuery>) -> Answer<BusiestTopics> {
    let Some((sort, limit)) = wanted.ok().and_then(|Query(wanted)| Some((wanted.sort, size(wanted.limit)?))) else {
        let what = format!(
            "write ?sort=messages_per_second or ?sort=bytes_per_second, and &limit=N with a limit from 1 to {ADMIN_PAGE_MAX}"
        );
        return Err(bad_request(&what));
    };
    let sort = match sort {
        None | Some(TopicSort::MessagesPerSecond) => TopicOrder::MessagesPerSecond,
        Some(TopicSort::BytesPerSecond) => TopicOrder::BytesPerSecond,
    };
    let (lists, missing) = ask_nodes::<Rates>(&shared, MemberQuestion::Busiest(sort)).await?;
    let shown = |(topic, rate): (Arc<str>, TopicRate)| BusyTopic {
        topic: topic.to_string(),
        messages_per_second: rounded(rate.messages_per_second),
        bytes_per_second: rounded(rate.bytes_per_second),
    };
    Ok(Json(BusiestTopics { topics: first(lists, sort, limit).into_iter().map(shown).collect(), missing }))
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

//! `GET /api/v1/trace`: what becomes of the packets of a client, or of the messages of some topics, on all nodes.
//!
//! Each request begins the trace or keeps it going, and gets what has happened since the one before.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use mqtt_admin_api::subscriptions::{Trace, TraceQuery, Traced};
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_frontend::client_log::TraceWanted;
use mqtt_frontend::worker::AdminRequest;
use mqtt_model::protocol::parse_filter;
use mqtt_shard::{Subscriptions, SubscriptionsOf};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::members::{List, Part, Question, ask_cluster, gather};
use super::message_queues::traced::{self, Selection};
use super::{Answer, Parameters, Shared, SharedState, bad_request, ending, refuse};
use crate::limits::{TRACE_EVENTS_MAX, TRACES_MAX};

/// Topics of unwanted messages whose absent subscribers one request finds.
const UNWANTED_TOPICS_MAX: usize = 8;
/// Absent subscribers that an event names.
const ABSENT_NAMED_MAX: usize = 3;

/// Asks what has happened to traced packets since these numbers, by node. The trace goes on while it is asked for.
#[derive(Serialize, Deserialize)]
pub(super) struct NewEvents {
    wanted: TraceWanted,
    after: BTreeMap<String, u64>,
}

impl Question for NewEvents {
    const NAME: &str = "trace";

    async fn answer(self, shared: &Arc<Shared>) -> Result<Part, Response> {
        let Some(trace) = shared.node.client_log.trace(&self.wanted) else {
            let what = format!("this node follows {TRACES_MAX} traces; one ends when nobody has read it for a while");
            return Err(refuse(StatusCode::CONFLICT, &what));
        };
        for worker in &shared.node.workers {
            worker.admin_requests.send(AdminRequest::Trace(trace.clone())).await.map_err(|_| ending())?;
        }
        let name = shared.node.cluster.status.borrow().name.clone();
        Ok(Part::of(trace.read(self.after.get(&name).copied().unwrap_or_default()), TRACE_EVENTS_MAX))
    }
}

/// Asks for the first absent subscribers of these topics in the shards that a node leads. An item is a topic and a client id.
#[derive(Serialize, Deserialize)]
pub(super) struct AbsentSubscribers(Vec<String>);

impl Question for AbsentSubscribers {
    const NAME: &str = "absent_subscribers";

    async fn answer(self, shared: &Arc<Shared>) -> Result<Part, Response> {
        let mut found = Vec::new();
        for topic in self.0 {
            let of = SubscriptionsOf::Topic(topic.as_str().into());
            let wanted = Subscriptions { of, after: String::new(), count: ABSENT_NAMED_MAX + 1 };
            let absent = ask_cluster(shared, |answer| ClusterRequest::AbsentSubscribers { wanted, answer }).await?;
            found.extend(absent.into_iter().map(|one| (topic.clone(), one.client_id.to_string())));
        }
        Ok(Part::of(found, usize::MAX))
    }
}

pub(super) async fn read(State(shared): SharedState, asked: Parameters<TraceQuery>) -> Answer<Trace> {
    let asked = asked.ok().and_then(|Query(TraceQuery { client_id, filter, after })| {
        let plain = |filter: &String| parse_filter(filter).is_some_and(|parsed| parsed.share.is_none());
        let named = client_id.is_some() || filter.is_some();
        // The cursor is JSON with the last number of each node, and the next offset of each partition that it reads.
        let after = serde_json::from_str::<BTreeMap<String, u64>>(after.as_deref().unwrap_or("{}")).ok()?;
        (named && filter.as_ref().is_none_or(plain)).then_some((TraceWanted { client_id, filter }, after))
    });
    let Some((wanted, mut after)) = asked else {
        let what = "write ?client_id=ID or ?filter=FILTER, or both, and &after= with the `next` of the answer before";
        return Err(bad_request(what));
    };
    let by_time = List::by(|event: &Traced| format!("{:020}", event.at_ms));
    let selection = Selection::new(wanted.filter.clone(), wanted.client_id.clone());
    let question = NewEvents { wanted, after: after.clone() };
    let found = gather(&shared, question, usize::MAX, by_time).await?;
    let names = shared.node.cluster.status.borrow().members.clone();
    let (mut events, mut left_out) = (found.items, 0);
    for event in &mut events {
        let last = after.entry(event.node.clone()).or_default();
        left_out += event.number.saturating_sub(last.saturating_add(1));
        *last = event.number.max(*last);
        // Workers know other nodes by their numbers only.
        for member in &names {
            event.what = event.what.replace(&format!("node {}", member.origin.node), &member.name);
        }
    }
    // A silent member would delay each further question.
    if found.missing.is_empty() {
        name_absent(&shared, &mut events).await;
    }
    if let Ok(selection) = selection {
        traced::complete(&shared, &selection, &mut events, &mut after).await;
    }
    Ok(Json(Trace { events, next: json!(after).to_string(), left_out, missing: found.missing }))
}

/// A worker knows no session that gets nothing: one that is away, unless both the message and its subscription are above QoS 0.
async fn name_absent(shared: &Arc<Shared>, events: &mut [Traced]) {
    let topics = BTreeSet::from_iter(events.iter().filter(|event| event.unwanted).map(|event| event.topic.clone()));
    if topics.is_empty() {
        return;
    }
    let question = AbsentSubscribers(topics.into_iter().take(UNWANTED_TOPICS_MAX).collect());
    let by_client = List::by(|(_, client_id): &(String, String)| client_id.clone());
    let Ok(found) = gather(shared, question, usize::MAX, by_client).await else { return };
    for event in events.iter_mut().filter(|event| event.unwanted) {
        let of_topic = found.items.iter().filter(|(topic, _)| *topic == event.topic);
        let absent = Vec::from_iter(of_topic.map(|(_, client_id)| client_id.as_str()));
        if !absent.is_empty() {
            let names = absent[..absent.len().min(ABSENT_NAMED_MAX)].join(", ");
            let more = if absent.len() > ABSENT_NAMED_MAX { " and others" } else { "" };
            event.what += &format!("; not kept for {names}{more}: nothing waits at QoS 0 for a client that is away");
        }
    }
}

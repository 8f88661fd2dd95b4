//! `GET /api/v1/trace`: what becomes of the packets of a client, or of the messages of some topics, on all nodes.
//!
//! Each request begins the trace or keeps it going, and gets what has happened since the one before.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use mqtt_admin_api::subscriptions::{Trace, TraceQuery, Traced};
use mqtt_frontend::client_log::TraceWanted;
use mqtt_frontend::worker::AdminRequest;
use mqtt_model::protocol::parse_filter;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::members::{List, Part, Question, gather};
use super::message_queues::traced::{self, Selection};
use super::{Shared, ending, refuse};
use crate::limits::{TRACE_EVENTS_MAX, TRACES_MAX};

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

pub(super) async fn read(
    State(shared): State<Arc<Shared>>,
    asked: Result<Query<TraceQuery>, QueryRejection>,
) -> Response {
    let asked = asked.ok().and_then(|Query(TraceQuery { client_id, filter, after })| {
        let plain = |filter: &String| parse_filter(filter).is_some_and(|parsed| parsed.share.is_none());
        let named = client_id.is_some() || filter.is_some();
        // The cursor is JSON with the last number of each node, and the next offset of each partition that it reads.
        let after = serde_json::from_str::<BTreeMap<String, u64>>(after.as_deref().unwrap_or("{}")).ok()?;
        (named && filter.as_ref().is_none_or(plain)).then_some((TraceWanted { client_id, filter }, after))
    });
    let Some((wanted, mut after)) = asked else {
        let what = "write ?client_id=ID or ?filter=FILTER, or both, and &after= with the `next` of the answer before";
        return refuse(StatusCode::BAD_REQUEST, what);
    };
    let by_time = List::by(|event: &Traced| format!("{:020}", event.at_ms));
    let selection = Selection::new(wanted.filter.clone(), wanted.client_id.clone());
    let question = NewEvents { wanted, after: after.clone() };
    let found = match gather(&shared, question, usize::MAX, by_time).await {
        Ok(found) => found,
        Err(refusal) => return refusal,
    };
    let names = shared.node.cluster.status.borrow().members.clone();
    let mut events = found.items;
    for event in &mut events {
        let last = after.entry(event.node.clone()).or_default();
        *last = event.number.max(*last);
        // Workers know other nodes by their numbers only.
        for member in &names {
            event.what = event.what.replace(&format!("node {}", member.origin.node), &member.name);
        }
    }
    if let Ok(selection) = selection {
        traced::complete(&shared, &selection, &mut events, &mut after).await;
    }
    Json(Trace { events, next: json!(after).to_string(), missing: found.missing }).into_response()
}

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
use mqtt_frontend::client_log::TraceWanted;
use mqtt_model::protocol::parse_filter;
use serde::Deserialize;
use serde_json::json;

use super::members::{List, Question, gather};
use super::{Shared, refuse};

/// The query: one of the first two, or both.
#[derive(Deserialize)]
pub(super) struct Asked {
    client_id: Option<String>,
    filter: Option<String>,
    /// The `next` of the last answer: JSON with the last number of each node.
    #[serde(default = "nothing_read")]
    after: String,
}

fn nothing_read() -> String {
    "{}".to_owned()
}

pub(super) async fn read(State(shared): State<Arc<Shared>>, asked: Result<Query<Asked>, QueryRejection>) -> Response {
    let asked = asked.ok().and_then(|Query(Asked { client_id, filter, after })| {
        let plain = |filter: &String| parse_filter(filter).is_some_and(|parsed| parsed.share.is_none());
        let named = client_id.is_some() || filter.is_some();
        let after = serde_json::from_str::<BTreeMap<String, u64>>(&after).ok()?;
        (named && filter.as_ref().is_none_or(plain)).then_some((TraceWanted { client_id, filter }, after))
    });
    let Some((wanted, mut after)) = asked else {
        let what = "write ?client_id=ID or ?filter=FILTER, or both, and &after= with the `next` of the answer before";
        return refuse(StatusCode::BAD_REQUEST, what);
    };
    let by_time = List::by(|item| format!("{:020}", item["at_ms"].as_u64().unwrap_or_default()));
    let question = Question::Trace { wanted, after: after.clone() };
    let found = match gather(&shared, question, usize::MAX, by_time).await {
        Ok(found) => found,
        Err(refusal) => return refusal,
    };
    let names = shared.node.cluster.status.borrow().members.clone();
    let mut events = found.items;
    for event in &mut events {
        if let (Some(node), Some(number)) = (event["node"].as_str(), event["number"].as_u64()) {
            let last = after.entry(node.to_owned()).or_default();
            *last = number.max(*last);
        }
        // Workers know other nodes by their numbers only.
        let mut what = event["what"].as_str().unwrap_or_default().to_owned();
        for member in &names {
            what = what.replace(&format!("node {}", member.origin.node), &member.name);
        }
        event["what"] = what.into();
    }
    Json(json!({ "events": events, "next": json!(after).to_string(), "missing": found.missing })).into_response()
}

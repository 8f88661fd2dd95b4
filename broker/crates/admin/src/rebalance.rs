//! `/api/v1/rebalance`: evens out the connections of the nodes.
//!
//! A broker cannot send a client to a certain node. It can only disconnect it, and see where the load balancer puts it. The node that is
//! asked does that in rounds: `rounds` decides, `run` acts, and `nodes` asks the members. Deliberately absent: refusing clients at full
//! nodes, which would lock them out behind a sticky load balancer; and stored state, so a rebalance ends with its node.

mod nodes;
mod rounds;
mod run;

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use mqtt_admin_api::rebalance::{Balance, NodeShare, RebalanceSettings};
use mqtt_admin_api::strict;
use serde_json::{Map, Value};

pub(super) use self::nodes::MemberQuestion;
use self::nodes::Nodes;
pub(super) use self::run::OwnRun;
use super::{Answer, Shared, SharedState, bad_request, refuse};
use crate::limits::{REBALANCE_RATE_MAX, REBALANCE_RETURN_SECONDS_MAX};

pub(super) fn routes() -> Router<Arc<Shared>> {
    Router::new().route("/rebalance", get(show).post(begin).delete(stop))
}

fn read_settings(body: &[u8]) -> Result<RebalanceSettings, String> {
    if body.is_empty() {
        return Ok(RebalanceSettings::default());
    }
    // By way of an object, since serde would also take an array for a struct.
    let keys = serde_json::from_slice::<Map<String, Value>>(body);
    let settings: RebalanceSettings = keys
        .and_then(|keys| strict(Value::Object(keys).to_string().as_bytes()))
        .map_err(|error| format!("the body must be empty, or an object such as {{\"rate\": 100}}: {error}"))?;
    for (key, value, max) in [
        ("rate", settings.rate, REBALANCE_RATE_MAX),
        ("return_seconds", settings.return_seconds, REBALANCE_RETURN_SECONDS_MAX),
    ] {
        if !(1..=max).contains(&value) {
            return Err(format!("{key}: {value}: give a number from 1 to {max}"));
        }
    }
    Ok(settings)
}

async fn show(State(shared): SharedState) -> Answer<Balance> {
    Ok(describe(&Nodes::ask(&shared, MemberQuestion::Count).await?))
}

async fn begin(State(shared): SharedState, body: Bytes) -> Result<Response, Response> {
    let settings = read_settings(&body).map_err(|what| bad_request(&what))?;
    let mut nodes = Nodes::ask(&shared, MemberQuestion::Count).await?;
    nodes.run = Some(run::begin(&shared, settings, &nodes).map_err(|what| refuse(StatusCode::CONFLICT, &what))?);
    Ok((StatusCode::ACCEPTED, describe(&nodes)).into_response())
}

async fn stop(State(shared): SharedState) -> Answer<Balance> {
    Ok(describe(&Nodes::ask(&shared, MemberQuestion::Stop).await?))
}

fn describe(nodes: &Nodes) -> Json<Balance> {
    let Nodes { names, counts, missing, obstacle, run, .. } = nodes;
    let rows = names.iter().zip(counts).zip(rounds::shares(counts));
    Json(Balance {
        nodes: rows
            .map(|((node, count), share)| NodeShare { node: node.clone(), connections: *count, share })
            .collect(),
        balanced: missing.is_empty() && rounds::is_balanced(counts),
        surplus: rounds::surplus(counts),
        obstacle: obstacle.clone(),
        run: run.clone(),
        missing: missing.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_have_defaults_and_limits() {
        assert_eq!(read_settings(b""), Ok(RebalanceSettings::default()));
        assert_eq!(
            read_settings(br#"{"rate": 10000}"#),
            Ok(RebalanceSettings { rate: 10_000, ..RebalanceSettings::default() })
        );
        for (body, words) in [
            (r#"{"rate": 0}"#, "rate: 0: give a number from 1 to 10000"),
            (r#"{"rate": 10001}"#, "rate: 10001"),
            (r#"{"return_seconds": 3601}"#, "return_seconds: 3601"),
            (r#"{"speed": 1}"#, "unknown field `speed`"),
            ("[]", "an object"),
        ] {
            let error = read_settings(body.as_bytes()).unwrap_err();
            assert!(error.contains(words), "{body}: {error}");
        }
    }
}

//! `/api/v1/bans`: the client ids, users and addresses that may not connect to any node.

pub(super) mod count;

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Extension, Json, Router};
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_cluster::node::bans::{BanFailure, BanRequest};
use mqtt_shard::ban::{Ban, BanError, BanKind};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tokio::sync::oneshot;

use super::members::ask_cluster;
use super::message_queues::position::Times;
use super::{Audited, Shared, refuse};
use crate::limits::ADMIN_PAGE_MAX;

pub(super) fn routes() -> Router<Arc<Shared>> {
    Router::new().route("/bans", get(list).post(add).delete(remove)).route("/ban-count", get(count::of_cluster))
}

/// The query of `GET`.
#[derive(Deserialize)]
struct Page {
    /// `KIND:VALUE`.
    #[serde(default)]
    after: String,
    limit: Option<usize>,
}

/// The body of `POST`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewBan {
    kind: String,
    value: String,
    reason: Option<String>,
    seconds: Option<u32>,
}

/// The query that names a ban.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Named {
    kind: BanKind,
    value: String,
}

async fn list(
    State(shared): State<Arc<Shared>>,
    page: Result<Query<Page>, QueryRejection>,
) -> Result<Response, Response> {
    let page = page.ok().map(|Query(Page { after, limit })| (after, limit.unwrap_or(ADMIN_PAGE_MAX)));
    let Some((after, limit @ 1..=ADMIN_PAGE_MAX)) = page else {
        let what = format!("write ?after=NEXT&limit=N, with a limit from 1 to {ADMIN_PAGE_MAX}");
        return Err(refuse(StatusCode::BAD_REQUEST, &what));
    };
    let (all, after) = (ask(&shared, BanRequest::List).await?, after.split_once(':').unwrap_or((after.as_str(), "")));
    let rest = &all[all.partition_point(|ban| (ban.kind.name(), &*ban.value) <= after)..];
    let next = (rest.len() > limit).then(|| format!("{}:{}", rest[limit - 1].kind.name(), rest[limit - 1].value));
    let times = Times::of(&shared.node.clock);
    let bans: Vec<Ban> = rest.iter().take(limit).map(|ban| in_wall_time(ban.clone(), times)).collect();
    // A majority has confirmed the list, so nothing is ever missing.
    Ok(Json(json!({ "bans": bans, "next": next, "missing": [] })).into_response())
}

async fn add(State(shared): State<Arc<Shared>>, body: Bytes) -> Response {
    let (ban, seconds) = match read(&body) {
        Ok(new) => new,
        Err(error) => return refusal(error.into()),
    };
    let action = Audited(seconds.map_or_else(|| ban.to_string(), |seconds| format!("{ban}, for {seconds} s")));
    let added = ask(&shared, |answer| BanRequest::Add(ban, seconds, answer)).await;
    (Extension(action), added.map(|ban| Json(in_wall_time(ban, Times::of(&shared.node.clock))))).into_response()
}

async fn remove(State(shared): State<Arc<Shared>>, named: Result<Query<Named>, QueryRejection>) -> Response {
    let Ok(Query(Named { kind, value })) = named else { return unnamed() };
    // What cannot be banned is not banned.
    let Ok(value) = kind.canonical(&value) else { return refusal(BanError::Unknown.into()) };
    let removed = ask(&shared, |answer| BanRequest::Remove(kind, value, answer)).await;
    removed.map(|()| StatusCode::NO_CONTENT).into_response()
}

fn unnamed() -> Response {
    refuse(StatusCode::BAD_REQUEST, "write ?kind=KIND&value=VALUE, with the kind client_id, user or address")
}

/// The ban that a body asks for, without its times, and for how many seconds.
fn read(body: &[u8]) -> Result<(Ban, Option<u32>), BanError> {
    // By way of an object, since serde would also take an array for a struct.
    let new = serde_json::from_slice::<Map<String, Value>>(body).and_then(|keys| serde_json::from_value(keys.into()));
    let NewBan { kind, value, reason, seconds } = new.map_err(|error| {
        BanError::Invalid(format!(
            "the body must have \"kind\" and \"value\", and may have \"reason\" and \"seconds\": {error}"
        ))
    })?;
    let unknown = || BanError::Invalid(format!("kind: {kind:?}: choose client_id, user or address"));
    let kind = BanKind::named(&kind).ok_or_else(unknown)?;
    if seconds == Some(0) {
        return Err(BanError::Invalid(
            "seconds: 0: give at least 1, or leave it out for a ban without an end".to_owned(),
        ));
    }
    let reason = reason.unwrap_or_default().into();
    Ok((Ban { kind, value: value.into(), reason, created_at_ms: 0, expires_at_ms: None }.checked()?, seconds))
}

fn in_wall_time(ban: Ban, times: Times) -> Ban {
    let expires_at_ms = ban.expires_at_ms.map(|at_ms| times.wall_at_ms(at_ms));
    Ban { created_at_ms: times.wall_at_ms(ban.created_at_ms), expires_at_ms, ..ban }
}

async fn ask<T>(
    shared: &Shared,
    request: impl FnOnce(oneshot::Sender<Result<T, BanFailure>>) -> BanRequest,
) -> Result<T, Response> {
    ask_cluster(shared, |answer| ClusterRequest::Bans(request(answer))).await?.map_err(refusal)
}

fn refusal(failure: BanFailure) -> Response {
    let status = match failure {
        BanFailure::Refused(BanError::Invalid(_)) => StatusCode::BAD_REQUEST,
        BanFailure::Refused(BanError::Unknown) => StatusCode::NOT_FOUND,
        BanFailure::Refused(BanError::Full) | BanFailure::Version(_) => StatusCode::CONFLICT,
        BanFailure::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
    };
    refuse(status, &failure.to_string())
}

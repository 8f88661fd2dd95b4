//! `/api/v1/bans`: the client ids, users and addresses that may not connect to any node.

pub(super) mod count;

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Extension, Json, Router};
use jiff::SignedDuration;
use mqtt_admin_api::bans::{self, BanPage, Banned, NewBan};
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_cluster::node::bans::{BanFailure, BanRequest};
use mqtt_model::identity::keyed_hash;
use mqtt_shard::ban::{Ban, BanError, BanKind};
use serde::Deserialize as _;
use serde_json::{Map, Value};
use tokio::sync::{Mutex, oneshot};

use super::members::ask_cluster;
use super::message_queues::position::Times;
use super::pages::{PagingQuery, bounded};
use super::{Answer, Parameters, Shared, SharedState, bad_request, pitfalls, refuse};
use crate::audit_notes::Audited;
use crate::limits::ADMIN_PAGE_MAX;
use crate::walks::{IN_STEPS, Stretch, Wanted};

/// A node adds the bans of one value in turn, so that none comes between the check of another and its write. Few other values wait.
pub(super) type Turns = [Mutex<()>; 32];

pub(super) fn routes() -> Router<Arc<Shared>> {
    Router::new().route("/bans", get(list).post(add).delete(remove)).route("/ban-count", get(count::of_cluster))
}

async fn list(State(shared): SharedState, paging: PagingQuery) -> Answer<BanPage> {
    let Ok((after, limit)) = bounded(paging) else {
        let what = format!("write ?after=NEXT&limit=N, with a limit from 1 to {ADMIN_PAGE_MAX}");
        return Err(bad_request(&what));
    };
    let place = |ban: &Ban| format!("{}:{}", ban.kind.name(), ban.value);
    let (shared, after) = (&shared, &after);
    let read = |count| async move {
        let all = ask(shared, BanRequest::List).await?;
        let rest = &all[all.partition_point(|ban| place(ban) <= *after)..];
        Ok(Stretch { items: rest.iter().take(count).cloned().collect(), has_more: rest.len() > count, about: () })
    };
    let page = Wanted { list: String::new(), place: &place, after, count: limit };
    let Stretch { items, has_more, .. } = page.read_ahead(shared, IN_STEPS, read).await?;
    let (next, times) = (items.back().filter(|_| has_more).map(place), Times::of(&shared.node.clock));
    let bans = items.into_iter().map(|ban| shown(ban, times)).collect();
    // A majority has confirmed the list, so nothing is ever missing.
    Ok(Json(BanPage { bans, next, missing: Vec::new() }))
}

async fn add(State(shared): SharedState, body: Bytes) -> Result<Response, Response> {
    let (ban, NewBan { seconds, shorten, .. }) = read(&body).map_err(|error| refusal(error.into()))?;
    let _turn = shared.bans[keyed_hash(ban.value.as_bytes()) as usize % shared.bans.len()].lock().await;
    if let Some(seconds) = seconds.filter(|_| !shorten) {
        keep_longer(&shared, &ban, seconds).await?;
    }
    let action = Audited(seconds.map_or_else(|| ban.to_string(), |seconds| format!("{ban}, for {seconds} s")));
    let added = ask(&shared, |answer| BanRequest::Add(ban, seconds, answer)).await;
    Ok((Extension(action), added.map(|ban| Json(shown(ban, Times::of(&shared.node.clock))))).into_response())
}

/// Fails if the ban in force would end sooner with the new one.
async fn keep_longer(shared: &Shared, new: &Ban, seconds: u32) -> Result<(), Response> {
    let old =
        ask(shared, BanRequest::List).await?.into_iter().find(|old| (old.kind, &old.value) == (new.kind, &new.value));
    let now_ms = shared.node.clock.cluster_ms();
    let Some(old) = old.filter(|old| old.holds(now_ms + (u64::from(seconds) + 1) * 1000)) else { return Ok(()) };
    let left = old.expires_at_ms.map(|at_ms| SignedDuration::from_secs(((at_ms - now_ms) / 1000) as i64));
    let time = left.map_or_else(|| "until it is lifted".to_owned(), |left| format!("for another {left:#}"));
    Err(refuse(
        StatusCode::CONFLICT,
        &format!("the {old} lasts {time}; set `shorten` (--shorten) to replace it with a shorter one"),
    ))
}

async fn remove(State(shared): SharedState, banned: BannedQuery) -> Response {
    let Some((kind, Banned { value, .. })) = read_query(banned) else { return unnamed() };
    // What cannot be banned is not banned.
    let Ok(value) = kind.canonical(&value) else { return refusal(BanError::Unknown.into()) };
    let removed = ask(&shared, |answer| BanRequest::Remove(kind, value, answer)).await;
    removed.map(|()| StatusCode::NO_CONTENT).into_response()
}

type BannedQuery = Parameters<Banned>;

/// The query, if this release has its kind.
fn read_query(query: BannedQuery) -> Option<(BanKind, Banned)> {
    query.ok().and_then(|Query(banned)| Some((BanKind::named(banned.kind.name())?, banned)))
}

fn unnamed() -> Response {
    bad_request("write ?kind=KIND&value=VALUE, with the kind client_id, user or address")
}

/// The ban that a body asks for, without its times, and the body.
fn read(body: &[u8]) -> Result<(Ban, NewBan), BanError> {
    // By way of an object, since serde would also take an array for a struct.
    let keys = serde_json::from_slice::<Map<String, Value>>(body).map(Value::Object);
    let new = keys.and_then(|mut keys| Ok((NewBan::deserialize(&keys)?, keys["kind"].take())));
    let (new, kind) = new.map_err(|error| {
        BanError::Invalid(format!(
            "the body must have \"kind\" and \"value\", and may have \"reason\", \"seconds\", \"shorten\" and \"literal\": {error}"
        ))
    })?;
    // The type does not keep the text of an unknown kind.
    let unknown = || BanError::Invalid(format!("kind: {kind}: choose client_id, user or address"));
    let kind = kind.as_str().and_then(BanKind::named).ok_or_else(unknown)?;
    if new.seconds == Some(0) {
        return Err(BanError::Invalid(
            "seconds: 0: give at least 1, or leave it out for a ban without an end".to_owned(),
        ));
    }
    let (value, reason) = (new.value.as_str().into(), new.reason.as_deref().unwrap_or_default().into());
    let ban = Ban { kind, value, reason, created_at_ms: 0, expires_at_ms: None }.checked()?;
    pitfalls::check_ban(kind, &ban.value, new.literal).map_err(BanError::Invalid)?;
    Ok((ban, new))
}

fn shown(Ban { kind, value, reason, created_at_ms, expires_at_ms }: Ban, times: Times) -> bans::Ban {
    bans::Ban {
        kind: match kind {
            BanKind::ClientId => bans::BanKind::ClientId,
            BanKind::User => bans::BanKind::User,
            BanKind::Address => bans::BanKind::Address,
        },
        value: value.to_string(),
        reason: reason.to_string(),
        created_at_ms: times.wall_at_ms(created_at_ms),
        expires_at_ms: expires_at_ms.map(|at_ms| times.wall_at_ms(at_ms)),
    }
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
        BanFailure::Refused(BanError::Full) => StatusCode::CONFLICT,
        BanFailure::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
    };
    refuse(status, &failure.to_string())
}

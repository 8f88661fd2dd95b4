//! `POST /api/v1/backup` and `/api/v1/backup/parts`: the requests of `mqtt-broker ctl backup`, in postcard.

use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_model::encoding::encoded;
use mqtt_shard::backup::{BackupRequest, Failure};
use serde::Serialize;

use super::members::ask_cluster;
use super::{Shared, SharedState, bad_request, refuse, unavailable};

/// The path of the requests for the parts of a backup. They are too many for the log, and follow one that is in it.
pub(super) const PARTS: &str = "/backup/parts";

pub(super) async fn cut(State(shared): SharedState, body: Bytes) -> Response {
    let request = postcard::from_bytes(&body).ok();
    let is_cut = request == Some(BackupRequest::Cut);
    let response = answer(&shared, request).await;
    if is_cut && response.status().is_success() {
        shared.node.monitor.backup_began();
    }
    response
}

pub(super) async fn part(State(shared): SharedState, body: Bytes) -> Response {
    let request = postcard::from_bytes(&body).ok();
    answer(&shared, request.filter(|request| matches!(request, BackupRequest::Capture { .. }))).await
}

async fn answer(shared: &Shared, request: Option<BackupRequest>) -> Response {
    let Some(request) = request else {
        return bad_request("the body is not a request of a backup; take one with `mqtt-broker ctl backup FILE`");
    };
    respond(ask_cluster(shared, |answer| ClusterRequest::Backup(request, answer)).await)
}

/// The response for an answer of the cluster thread. Its status tells whether the request may succeed later.
pub(super) fn respond(answer: Result<Result<impl Serialize, Failure>, Response>) -> Response {
    match answer {
        Ok(Ok(answer)) => encoded(&answer).into_response(),
        Ok(Err(Failure::Temporary(why))) => unavailable(&why),
        Ok(Err(Failure::Final(why))) => refuse(StatusCode::CONFLICT, &why),
        Err(refusal) => refusal,
    }
}

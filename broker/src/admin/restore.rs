//! `POST /api/v1/restore`: the requests of `mqtt-broker ctl backup restore`, in postcard. Their records go into the logs of shards, so
//! they are checked here like those of a file.

use std::sync::Arc;

use anyhow::{Result, ensure};
use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_shard::backup::RestoreRequest;
use mqtt_shard::ban::Ban;
use mqtt_shard::limits::RESTORED_BANS_MAX;

use super::backup::respond;
use super::members::ask_cluster;
use super::{Shared, refuse};

/// Marks a response whose request is left out of the log: a restore has very many, and the one that begins it stands for all.
#[derive(Clone, Copy)]
pub(super) struct Unlogged;

pub(super) async fn receive(State(shared): State<Arc<Shared>>, body: Bytes) -> Response {
    let request = match checked(&body) {
        Ok(request) => request,
        Err(error) => {
            let what = format!("the body is no request of a restore ({error:#}); use `mqtt-broker ctl backup restore`");
            return refuse(StatusCode::BAD_REQUEST, &what);
        }
    };
    let begins = matches!(request, RestoreRequest::Begin { .. });
    let mut response = respond(ask_cluster(&shared, |answer| ClusterRequest::SentRestore(request, answer)).await);
    if !begins && !response.status().is_client_error() {
        response.extensions_mut().insert(Unlogged);
    }
    response
}

fn checked(body: &[u8]) -> Result<RestoreRequest> {
    let mut request = postcard::from_bytes(body)?;
    match &mut request {
        RestoreRequest::Begin { queues: Some(queues), .. } => queues.check()?,
        RestoreRequest::Store(_, batch) => {
            batch.records = batch.records.drain(..).map(mqtt_backup::checked).collect::<Result<_>>()?;
        }
        RestoreRequest::Bans(bans) => {
            ensure!(bans.len() <= RESTORED_BANS_MAX, "it has more than {RESTORED_BANS_MAX} bans");
            *bans = bans.drain(..).map(Ban::checked).collect::<Result<_, _>>()?;
        }
        _ => {}
    }
    Ok(request)
}

//! `POST /api/v1/restore`: the requests of `mqtt-broker ctl backup restore`, in postcard.

use axum::body::Bytes;
use axum::extract::{FromRequest as _, Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_shard::backup::{RestoreAnswer, RestoreRequest};

use super::backup::respond;
use super::members::ask_cluster;
use super::{Shared, SharedState, bad_request, large_bodies, refuse};

/// Marks a response whose request is left out of the log: a restore has very many, and the one that begins it stands for all.
#[derive(Clone, Copy)]
pub(super) struct Unlogged;

pub(super) async fn receive(State(shared): SharedState, request: Request) -> Response {
    let request = read(&shared, request).await;
    let begins = matches!(request, Ok(RestoreRequest::Begin { .. }));
    let mut response = match request {
        Ok(request) => respond(ask_cluster(&shared, |answer| ClusterRequest::SentRestore(request, answer)).await),
        Err(refusal) => refusal,
    };
    if !begins && !response.status().is_client_error() {
        response.extensions_mut().insert(Unlogged);
    }
    response
}

/// Reads a large body only while a restore is open. A small one may ask about a restore that is complete.
async fn read(shared: &Shared, request: Request) -> Result<RestoreRequest, Response> {
    let is_large = large_bodies::is_large(request.body());
    if is_large && let Some(refusal) = refusal_of_records(shared).await {
        large_bodies::discard(request.into_body()).await;
        return Err(refusal);
    }
    let body = Bytes::from_request(request, &()).await.map_err(IntoResponse::into_response)?;
    mqtt_backup::decode_request(&body).map_err(|error| {
        let what = format!("the body is not a request of a restore ({error:#}); use `mqtt-broker ctl backup restore`");
        bad_request(&what)
    })
}

async fn refusal_of_records(shared: &Shared) -> Option<Response> {
    match ask_cluster(shared, |answer| ClusterRequest::SentRestore(RestoreRequest::Restored, answer)).await {
        Ok(Ok(RestoreAnswer::Restored(None))) => None,
        Ok(Ok(_)) => {
            let what = "the restore of this cluster is complete; only a new one takes another backup";
            Some(refuse(StatusCode::CONFLICT, what))
        }
        failure => Some(respond(failure)),
    }
}

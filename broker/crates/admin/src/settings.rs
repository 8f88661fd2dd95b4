//! `/api/v1/limits`, `/reload` and `/config/check`: the settings of this node.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use mqtt_auth::limits::ClientLimits;
use mqtt_model::text::decode_file;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::{ReloadRequest, Shared, ending, limits, no_answer, refuse};

/// Returns the limits of clients that are in force on this node. The API has them as a map, by their names in the configuration.
pub(super) async fn client_limits(State(shared): State<Arc<Shared>>) -> Json<ClientLimits> {
    Json((shared.node.limits)())
}

/// Reloads all settings and returns the result: what is in force, what needs a restart, and what could not be read.
pub(super) async fn reload(State(shared): State<Arc<Shared>>) -> Response {
    match ask_reloader(&shared, ReloadRequest::Reload).await {
        Ok(report) if report.failed.is_empty() => Json(report).into_response(),
        Ok(report) => (StatusCode::UNPROCESSABLE_ENTITY, Json(report)).into_response(),
        Err(refusal) => refusal,
    }
}

/// Returns the result of the last reload.
pub(super) async fn last_reload(State(shared): State<Arc<Shared>>) -> Response {
    match ask_reloader(&shared, ReloadRequest::Last).await {
        Ok(report) => Json(report).into_response(),
        Err(refusal) => refusal,
    }
}

/// Checks whether the body is a valid configuration file for this node.
pub(super) async fn check_config(State(shared): State<Arc<Shared>>, body: Bytes) -> Response {
    let text = match decode_file(&body) {
        Ok(text) => text,
        Err(error) => return refuse(StatusCode::UNPROCESSABLE_ENTITY, &format!("the body: {error}")),
    };
    match ask_reloader(&shared, |answer| ReloadRequest::Check(text, answer)).await {
        Ok(Ok(())) => StatusCode::NO_CONTENT.into_response(),
        Ok(Err(why)) => refuse(StatusCode::UNPROCESSABLE_ENTITY, &why),
        Err(refusal) => refusal,
    }
}

async fn ask_reloader<T>(
    shared: &Shared,
    request: impl FnOnce(oneshot::Sender<T>) -> ReloadRequest,
) -> Result<T, Response> {
    let (answer, wait) = oneshot::channel();
    let answered = async {
        shared.node.reload.send(request(answer)).await.ok()?;
        wait.await.ok()
    };
    match timeout(limits::ADMIN_REQUEST_WAIT, answered).await {
        Ok(Some(answer)) => Ok(answer),
        Ok(None) => Err(ending()),
        Err(_) => Err(no_answer()),
    }
}

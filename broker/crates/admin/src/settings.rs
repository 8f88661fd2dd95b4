//! `/api/v1/limits`, `/reload` and `/config/check`: the settings of this node.

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use mqtt_admin_api::settings::Report;
use mqtt_auth::limits::ClientLimits;
use mqtt_model::text::decode_file;

use super::{Answer, ReloadRequest, SharedState, ending, exchange, refuse};

/// Returns the limits of clients that are in force on this node. The API has them as a map, by their names in the configuration.
pub(super) async fn client_limits(State(shared): SharedState) -> Json<ClientLimits> {
    Json((shared.node.limits)())
}

/// Reloads all settings and returns the result: what is in force, what needs a restart, and what could not be read.
pub(super) async fn reload(State(shared): SharedState) -> Result<(StatusCode, Json<Report>), Response> {
    let report = exchange(&shared.node.reload, ReloadRequest::Reload, ending).await?;
    let status = if report.failed.is_empty() { StatusCode::OK } else { StatusCode::UNPROCESSABLE_ENTITY };
    Ok((status, Json(report)))
}

/// Returns the result of the last reload.
pub(super) async fn last_reload(State(shared): SharedState) -> Answer<Report> {
    exchange(&shared.node.reload, ReloadRequest::Last, ending).await.map(Json)
}

/// Checks whether the body is a valid configuration file for this node.
pub(super) async fn check_config(State(shared): SharedState, body: Bytes) -> Result<StatusCode, Response> {
    let invalid = |why: String| refuse(StatusCode::UNPROCESSABLE_ENTITY, &why);
    let text = decode_file(&body).map_err(|error| invalid(format!("the body: {error}")))?;
    let checked = exchange(&shared.node.reload, |answer| ReloadRequest::Check(text, answer), ending).await?;
    checked.map(|()| StatusCode::NO_CONTENT).map_err(invalid)
}

//! The log of the requests that change something, or are not allowed.

use axum::extract::{Request, State};
use axum::http::{Method, StatusCode};
use axum::middleware::Next;
use axum::response::Response;
use mqtt_runtime::mutex::lock;
use tokio::time::Instant;

use super::audit_notes::{Audited, Unproven};
use super::server::RequestAddress;
use super::{SharedState, backup, console, monitoring, restore};

/// Logs each request that was to change something, and each that was not allowed, with the address that sent it. Anybody can send
/// the latter, and those that end [`Unproven`], so they are limited.
pub(super) async fn audit(State(shared): SharedState, request: Request, next: Next) -> Response {
    let reads = matches!(*request.method(), Method::GET | Method::HEAD) || request.uri().path() == backup::PARTS;
    let address = request.extensions().get::<RequestAddress>().map(|from| from.0);
    // The router has removed the beginning.
    let (method, path) = (request.method().clone(), format!("/api/v1{}", request.uri().path()));
    // It says how much a change destroys: `discard`, `group`.
    let query = request.uri().query().filter(|query| !reads && !query.is_empty()).map(str::to_owned);
    let precedes_sign_in = reads && console::precedes_sign_in(request.headers());
    let response = next.run(request).await;
    let status = response.status();
    let is_denied = matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN);
    if !is_denied && (reads || response.extensions().get::<restore::Unlogged>().is_some()) {
        return response;
    }
    let query = query.as_deref().filter(|_| !is_denied);
    let action = response.extensions().get::<Audited>().map(|action| action.0.as_str());
    let request = monitoring::AdminRequest { address, method: &method, path: &path, query, action, status };
    if !(precedes_sign_in && status == StatusCode::UNAUTHORIZED) {
        shared.node.monitor.audited(&request);
    }
    let is_limited = is_denied || response.extensions().get::<Unproven>().is_some();
    if let Some(left_out) = if is_limited { lock(&shared.denied).admit(Instant::now()) } else { Some(0) } {
        let (address, status) = (address.map(tracing::field::display), status.as_u16());
        let left_out = Some(left_out).filter(|left_out| *left_out > 0);
        tracing::info!(address, %method, path, status, query, action, left_out, "admin request");
    }
    response
}

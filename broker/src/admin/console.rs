//! The console: a page for people at `/`, made of files inside the program.
//!
//! The files hold no secrets, so they need no token; what they show comes from `/api/v1`, which asks for one.

use std::sync::Arc;

use axum::Router;
use axum::http::{HeaderMap, HeaderName, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;

use super::Shared;

const PAGE: (&str, &str) = ("text/html; charset=utf-8", include_str!("console/index.html"));
const STYLE: (&str, &str) = ("text/css; charset=utf-8", include_str!("console/console.css"));
const SCRIPT: (&str, &str) = ("text/javascript; charset=utf-8", include_str!("console/console.js"));
const MESSAGE_QUEUES: (&str, &str) = ("text/javascript; charset=utf-8", include_str!("console/message_queues.js"));
const MQTT: (&str, &str) = ("text/javascript; charset=utf-8", include_str!("console/mqtt.js"));

pub(super) fn routes() -> Router<Arc<Shared>> {
    let file = |(kind, text): (&'static str, &'static str)| get(async move |headers| respond(&headers, kind, text));
    Router::new()
        .route("/", file(PAGE))
        .route("/console.css", file(STYLE))
        .route("/console.js", file(SCRIPT))
        .route("/message_queues.js", file(MESSAGE_QUEUES))
        .route("/mqtt.js", file(MQTT))
}

fn respond(headers: &HeaderMap, kind: &'static str, text: &'static str) -> Response {
    let answer: [(HeaderName, String); 5] = [
        (header::CONTENT_TYPE, kind.to_owned()),
        (header::CONTENT_SECURITY_POLICY, policy(headers)),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff".to_owned()),
        (header::REFERRER_POLICY, "no-referrer".to_owned()),
        // An upgrade of the broker brings other files.
        (header::CACHE_CONTROL, "no-cache".to_owned()),
    ];
    (answer, text).into_response()
}

/// Nothing but these files, the API, and the MQTT listeners at the same host.
fn policy(headers: &HeaderMap) -> String {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
    let plain = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(&byte));
    let listeners = if plain { format!(" ws://{name}:* wss://{name}:*") } else { String::new() };
    format!(
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; connect-src 'self'{listeners}; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    )
}

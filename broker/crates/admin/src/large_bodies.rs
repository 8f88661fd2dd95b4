//! The bodies that may hold the largest message. Few are in memory at a time, and they are decoded within a bound.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::middleware::{self, Next};
use axum::response::Response;
use axum::routing::MethodRouter;
use futures_util::StreamExt as _;
use mqtt_model::decoding::Bounds;
use serde::Deserialize;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::{Shared, unavailable};
use crate::limits::ADMIN_BODY_BYTES_MAX;

/// Requests with a large body that one route serves at a time. Others wait unread, and are then refused (503).
const IN_FLIGHT_MAX: usize = 3;
/// How long they wait. It leaves their connection the time to wait for the cluster too.
const TURN_WAIT: Duration = Duration::from_secs(3);
/// It holds the largest message, or as many user properties as fit into a packet of the default size.
const BOUNDS: Bounds = Bounds { memory_bytes: 64 << 20, text_bytes: usize::MAX };
/// How long the body of a refused request is discarded.
const DISCARD_TIME: Duration = Duration::from_secs(1);

/// Lets a route take bodies of up to so many bytes.
pub(super) fn allow(route: MethodRouter<Arc<Shared>>, bytes_max: u64) -> MethodRouter<Arc<Shared>> {
    let turns = middleware::from_fn_with_state(Arc::new(Semaphore::new(IN_FLIGHT_MAX)), take_turn);
    route.route_layer(DefaultBodyLimit::max(bytes_max as usize)).route_layer(turns)
}

/// Whether a body may be larger than those of other routes. A chunked one has no length.
pub(super) fn is_large(body: &Body) -> bool {
    body.size_hint().upper().is_none_or(|bytes| bytes > ADMIN_BODY_BYTES_MAX)
}

/// Decodes a body in JSON.
pub(super) fn json<'b, T: Deserialize<'b>>(body: &'b [u8]) -> anyhow::Result<T> {
    let mut format = serde_json::Deserializer::from_slice(body);
    let value = BOUNDS.decode(&mut format)?;
    format.end()?;
    Ok(value)
}

/// Lets a body pass without keeping it: most clients read no refusal before they have sent everything.
pub(super) async fn discard(body: Body) {
    let mut chunks = body.into_data_stream();
    let _ = timeout(DISCARD_TIME, async { while let Some(Ok(_)) = chunks.next().await {} }).await;
}

async fn take_turn(State(turns): State<Arc<Semaphore>>, request: Request, next: Next) -> Response {
    let waits = is_large(request.body());
    if !waits {
        return next.run(request).await;
    }
    let Ok(Ok(_turn)) = timeout(TURN_WAIT, turns.acquire()).await else {
        discard(request.into_body()).await;
        let what = format!("this node is busy with {IN_FLIGHT_MAX} other large requests; send fewer at a time");
        return unavailable(&what);
    };
    next.run(request).await
}

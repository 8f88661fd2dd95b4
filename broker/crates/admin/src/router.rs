//! Which handler gets which request, and what every request passes first.

use std::sync::{Arc, LazyLock};

use axum::body::HttpBody as _;
use axum::extract::{DefaultBodyLimit, Request};
use axum::http::{Method, StatusCode};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{delete, get, post, put};
use axum::{Json, Router};
use serde_json::Value;

use super::audit::audit;
use super::authorization::{authorize, authorize_console, authorize_metrics, token_file};
use super::{
    Shared, auth_sources, backup, bans, clients, cluster, console, figures, health, large_bodies, limits,
    message_queues, metrics, monitoring, node, parameters, presence, publish, queue_limits, quotas, rebalance,
    recovery, refuse, restore, retained, sessions, settings, stored_users, subscriptions, topics, traces, users,
};

pub(super) fn for_probes(shared: Arc<Shared>) -> Router {
    Router::new()
        .route("/healthz", get(health::alive))
        .route("/readyz", get(health::ready))
        .method_not_allowed_fallback(wrong_method)
        .fallback(not_found)
        .layer(middleware::from_fn(bound_body))
        .with_state(shared)
}

pub(super) fn for_all(shared: Arc<Shared>) -> Router {
    let api = Router::new()
        .route("/cluster", get(cluster::describe))
        .route("/shards", get(cluster::shards))
        .route("/node", get(node::describe))
        .route("/nodes", get(figures::all))
        .route("/limits", get(settings::client_limits))
        .route("/openapi.json", get(describe_api))
        .route("/cluster/bootstrap", post(cluster::bootstrap))
        .route("/cluster/finalize", post(cluster::finalize))
        .route("/cluster/members/{name}/leave", post(cluster::leave).delete(cluster::stay))
        .route("/queues", get(queue_limits::get).put(queue_limits::set))
        .route("/message-queues", get(message_queues::list))
        .route(
            "/message-queues/{name}",
            get(message_queues::describe).put(message_queues::declare).delete(message_queues::end),
        )
        .route("/message-queues/{name}/backlog", get(message_queues::backlog))
        .route("/message-queues/{name}/messages", get(message_queues::replay::read))
        .route("/message-queues/{name}/purge", post(message_queues::changes::purge))
        .route("/message-queues/{name}/redrive", post(message_queues::changes::redrive))
        .route("/message-queues/{name}/groups/{group}/seek", post(message_queues::changes::seek))
        .route("/message-queues/{name}/groups/{group}/reject", post(message_queues::changes::reject))
        .route("/flow", get(message_queues::flow::of_topic))
        .route("/dead-letters", get(message_queues::flow::dead_letters))
        .route("/receipts", get(message_queues::receipts::find))
        .route("/bridges", get(message_queues::bridges::list))
        .route("/bridges/{name}", get(message_queues::bridges::describe))
        .route("/quotas", get(quotas::list))
        .route("/auth/sources", get(auth_sources::list))
        .route("/auth/probe", post(auth_sources::probe))
        .route("/auth/cache", delete(auth_sources::clear_cache))
        .route("/auth/decisions", get(auth_sources::decisions))
        .route("/replication", put(cluster::set_factor))
        .route("/recovery", get(recovery::plan).post(recovery::begin))
        .route("/backup", post(backup::cut))
        .route("/backup/parts", post(backup::part))
        .route("/restore", large_bodies::allow(post(restore::receive), limits::RESTORE_BODY_BYTES_MAX))
        .route("/drain", post(cluster::drain))
        .route("/reload", post(settings::reload).get(settings::last_reload))
        .route("/config/check", post(settings::check_config))
        .route("/clients/{client_id}/subscriptions", get(subscriptions::of_client))
        .route("/users", get(users::list))
        .route("/subscriptions", get(subscriptions::list))
        .route("/groups", get(subscriptions::groups))
        .route("/trace", get(traces::read))
        .merge(bans::routes())
        .merge(clients::routes())
        .merge(monitoring::routes())
        .merge(presence::routes())
        .merge(publish::routes())
        .merge(rebalance::routes())
        .merge(retained::routes())
        .merge(sessions::routes())
        .merge(stored_users::routes())
        .merge(topics::routes())
        .method_not_allowed_fallback(wrong_method)
        .fallback(not_found)
        .layer(middleware::from_fn(parameters::refuse_unknown))
        .layer(middleware::from_fn_with_state(shared.clone(), authorize))
        .layer(middleware::from_fn_with_state(shared.clone(), audit));
    Router::new()
        .route("/healthz", get(health::alive))
        .route("/readyz", get(health::ready))
        .route(
            "/metrics",
            get(metrics::scrape).layer(middleware::from_fn_with_state(shared.clone(), authorize_metrics)),
        )
        .route(mqtt_admin_api::auth::TOKEN_FILE_PATH, get(token_file))
        .nest("/api/v1", api)
        .merge(console::routes().route_layer(middleware::from_fn_with_state(shared.clone(), authorize_console)))
        .method_not_allowed_fallback(wrong_method)
        .fallback(not_found)
        .layer(DefaultBodyLimit::max(limits::ADMIN_BODY_BYTES_MAX as usize))
        .layer(middleware::from_fn(bound_body))
        .with_state(shared)
}

async fn describe_api() -> Response {
    static DOCUMENT: LazyLock<Value> = LazyLock::new(mqtt_admin_api::openapi::document);
    Json(&*DOCUMENT).into_response()
}

async fn not_found() -> Response {
    refuse(StatusCode::NOT_FOUND, "there is nothing here; see /healthz, /readyz, /metrics, /api/v1/cluster")
}

async fn wrong_method() -> Response {
    refuse(
        StatusCode::METHOD_NOT_ALLOWED,
        "this path takes another method; GET /api/v1/openapi.json lists the requests",
    )
}

/// Refuses a request whose body is too large before doing anything. A chunked one is found out when it is read.
async fn bound_body(request: Request, next: Next) -> Response {
    let (bytes_max, remedy) = match (request.method(), request.uri().path()) {
        // Its limit follows that of packets, and it reads no body before it knows the caller.
        (&Method::POST, "/api/v1/publish") => return next.run(request).await,
        (&Method::POST | &Method::PATCH, "/api/v1/retained") => {
            (limits::RETAINED_BODY_BYTES_MAX, "send fewer messages at a time")
        }
        (&Method::POST, "/api/v1/restore") => (limits::RESTORE_BODY_BYTES_MAX, "use `mqtt-broker ctl backup restore`"),
        (&Method::POST, "/api/v1/stored-user-file") => {
            (limits::USER_FILE_BODY_BYTES_MAX, "use `mqtt-broker ctl user import`")
        }
        (&Method::POST, "/api/v1/stored-users" | "/api/v1/roles") => {
            (limits::USER_BATCH_BYTES_MAX, "send fewer at a time")
        }
        _ => (
            limits::ADMIN_BODY_BYTES_MAX,
            "send less, or check a larger configuration with `mqtt-broker --check-config`",
        ),
    };
    let too_large = |size: &str| {
        let what = format!("the body is too large: it has {size} than the limit of {bytes_max} bytes; {remedy}");
        refuse(StatusCode::PAYLOAD_TOO_LARGE, &what)
    };
    let bytes = request.body().size_hint().lower();
    if bytes > bytes_max {
        return too_large(&format!("{bytes} bytes, more"));
    }
    let response = next.run(request).await;
    if response.status() == StatusCode::PAYLOAD_TOO_LARGE { too_large("more") } else { response }
}

//! The HTTP server for administrators and monitoring: health, metrics, and a small JSON API that needs a token.
//!
//! It runs on the main thread, and clients' messages never wait for it. It uses the node's status, counters and
//! heartbeat, and sends a few requests to the other threads.

mod authorization;
mod backup;
mod bans;
mod clients;
mod cluster;
mod console;
mod health;
mod large_bodies;
pub mod limits;
mod members;
mod message;
mod message_queues;
mod metrics;
mod monitoring;
mod node;
mod openapi;
mod probe;
mod proofs;
mod publish;
mod rebalance;
mod recovery;
mod refusals;
mod restore;
mod retained;
mod server;
mod sessions;
mod subscriptions;
mod topics;
mod traces;
mod users;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};

use anyhow::{Context as _, Result};
use axum::Router;
use axum::body::HttpBody as _;
use axum::extract::rejection::PathRejection;
use axum::extract::{DefaultBodyLimit, Path, Request, State};
use axum::http::{Method, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post, put};
use mqtt_admin_api::settings::Report;
use mqtt_auth::AuthHandle;
use mqtt_auth::limits::ClientLimits;
use mqtt_cluster::links::net::tls::TlsFiles;
use mqtt_cluster::node::api::{ClusterHandle, ClusterRequest, FactorError, LeaveError};
use mqtt_frontend::client_log::ClientLog;
use mqtt_frontend::listener::ListenerState;
use mqtt_frontend::worker::WorkerHandle;
use mqtt_runtime::clock::Clock;
use mqtt_runtime::log_rate::LogRate;
use mqtt_runtime::memory::MemoryUse;
use mqtt_runtime::mutex::lock;
use mqtt_runtime::spans::SpanCounts;
use mqtt_shard::QueuePolicy;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};

use self::authorization::{authorize, authorize_console, authorize_metrics};
use self::health::Pulse;
use self::members::ask_cluster;
pub use self::monitoring::Monitor;
pub use self::probe::{Probe, probe_shards};
use self::server::RequestAddress;

/// The data that the server shows.
pub struct AdminState {
    /// Converts cluster time to wall time.
    pub clock: Clock,
    /// Access to the cluster thread.
    pub cluster: ClusterHandle,
    /// The counters of the workers, and access to them.
    pub workers: Vec<WorkerHandle>,
    /// Where the node stores its state.
    pub engine: &'static str,
    /// What the process uses of its memory.
    pub memory: Arc<MemoryUse>,
    /// What happens to clients.
    pub client_log: Arc<ClientLog>,
    /// How many spans were sent to OpenTelemetry.
    pub spans: Arc<SpanCounts>,
    /// The counters of the listeners.
    pub listener_states: Vec<Arc<ListenerState>>,
    /// The certificates for links to other nodes; `None` for a single node.
    pub peer_files: Option<TlsFiles>,
    /// The tokens for `/api`, which may change.
    pub tokens: Box<dyn Fn() -> Tokens + Send + Sync>,
    /// The users and their rules.
    pub auth: AuthHandle,
    /// `/metrics` needs no token.
    pub open_metrics: bool,
    /// `/api` needs no token, from any address and by any host name.
    pub allow_anonymous: bool,
    /// Access to the task that reloads settings.
    pub reload: mpsc::Sender<ReloadRequest>,
    /// What the probe has found out.
    pub probe: Arc<Probe>,
    /// The events and rates that this node remembers.
    pub monitor: Arc<Monitor>,
    /// The `sessions.absence_seconds_max` that is in force.
    pub absence_seconds_max: Arc<AtomicU32>,
    /// The limits of clients that are in force.
    pub limits: Box<dyn Fn() -> ClientLimits + Send + Sync>,
}

/// The tokens in force; `None` where none is required.
pub struct Tokens {
    /// For all requests.
    pub write: Option<Arc<String>>,
    /// For requests that only read.
    pub read: Option<Arc<String>>,
}

/// A request of an administrator.
#[derive(Debug)]
pub enum ReloadRequest {
    /// Read everything again.
    Reload(oneshot::Sender<Report>),
    /// Return the result of the last reload.
    Last(oneshot::Sender<Report>),
    /// Check whether this text is a valid configuration file.
    Check(String, oneshot::Sender<Result<(), String>>),
}

struct Shared {
    node: AdminState,
    pulse: Pulse,
    /// Limits the lines about requests that were not allowed.
    denied: Mutex<LogRate>,
    rebalance: rebalance::OwnRun,
}

impl Shared {
    /// The clients that wait to connect to this node.
    fn clients_waiting(&self) -> u64 {
        let for_admission =
            self.node.workers.iter().map(|worker| worker.counters.clients_waiting.load(Ordering::Relaxed));
        for_admission.sum::<u64>() + self.node.auth.checker().waiting()
    }
}

/// The sockets of the server.
pub struct AdminListeners {
    /// For all requests.
    pub all: TcpListener,
    /// Only for health checks.
    pub probes: Option<TcpListener>,
}

/// Opens the addresses for [`serve`].
///
/// # Errors
/// If an address cannot be used.
pub async fn bind(listen: SocketAddr, probe_listen: Option<SocketAddr>) -> Result<AdminListeners> {
    let bind = async |key: &str, address| {
        let bound = TcpListener::bind(address).await;
        bound.with_context(|| format!("{key}: {address}: cannot listen on this address; choose another"))
    };
    let all = bind("admin.listen", listen).await?;
    let probes = match probe_listen {
        None => None,
        Some(address) => Some(bind("admin.probe_listen", address).await?),
    };
    Ok(AdminListeners { all, probes })
}

/// Serves until the process ends. Without listeners, it only answers what other members ask.
pub async fn serve(listeners: Option<AdminListeners>, node: AdminState) {
    let pulse = Pulse::new(node.cluster.heartbeat.clone());
    let shared = Arc::new(Shared { node, pulse, denied: Mutex::default(), rebalance: rebalance::OwnRun::default() });
    tokio::spawn(monitoring::watch(shared.clone()));
    tokio::spawn(sessions::end_abandoned(shared.clone()));
    tokio::spawn(proofs::exchange(shared.clone()));
    let members = members::answer_members(shared.clone());
    let Some(listeners) = listeners else { return members.await };
    let probes = async {
        match listeners.probes {
            Some(listener) => server::run(listener, probe_router(shared.clone())).await,
            None => std::future::pending().await,
        }
    };
    tokio::join!(server::run(listeners.all, router(shared.clone())), probes, members);
}

fn probe_router(shared: Arc<Shared>) -> Router {
    Router::new()
        .route("/healthz", get(health::alive))
        .route("/readyz", get(health::ready))
        .method_not_allowed_fallback(wrong_method)
        .fallback(not_found)
        .layer(middleware::from_fn(bound_body))
        .with_state(shared)
}

fn router(shared: Arc<Shared>) -> Router {
    let api = Router::new()
        .route("/cluster", get(cluster::describe))
        .route("/shards", get(cluster::shards))
        .route("/node", get(node::describe))
        .route("/nodes", get(node::all))
        .route("/limits", get(client_limits))
        .route("/openapi.json", get(openapi::document))
        .route("/cluster/bootstrap", post(bootstrap))
        .route("/cluster/finalize", post(cluster::finalize))
        .route("/cluster/members/{name}/leave", post(leave).delete(stay))
        .route("/queues", get(queues).put(set_queues))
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
        .route("/replication", put(set_factor))
        .route("/recovery", get(recovery::plan).post(recovery::begin))
        .route("/backup", post(backup::cut))
        .route("/backup/parts", post(backup::part))
        .route("/restore", large_bodies::allow(post(restore::receive), limits::RESTORE_BODY_BYTES_MAX))
        .route("/drain", post(drain))
        .route("/reload", post(reload).get(last_reload))
        .route("/config/check", post(check_config))
        .route("/clients/{client_id}/subscriptions", get(subscriptions::of_client))
        .route("/users", get(users::list))
        .route("/subscriptions", get(subscriptions::list))
        .route("/groups", get(subscriptions::groups))
        .route("/trace", get(traces::read))
        .merge(bans::routes())
        .merge(clients::routes())
        .merge(monitoring::routes())
        .merge(publish::routes())
        .merge(rebalance::routes())
        .merge(retained::routes())
        .merge(sessions::routes())
        .merge(topics::routes())
        .method_not_allowed_fallback(wrong_method)
        .fallback(not_found)
        .layer(middleware::from_fn_with_state(shared.clone(), authorize))
        .layer(middleware::from_fn_with_state(shared.clone(), audit));
    Router::new()
        .route("/healthz", get(health::alive))
        .route("/readyz", get(health::ready))
        .route(
            "/metrics",
            get(metrics::scrape).layer(middleware::from_fn_with_state(shared.clone(), authorize_metrics)),
        )
        .nest("/api/v1", api)
        .merge(console::routes().route_layer(middleware::from_fn_with_state(shared.clone(), authorize_console)))
        .method_not_allowed_fallback(wrong_method)
        .fallback(not_found)
        .layer(DefaultBodyLimit::max(limits::ADMIN_BODY_BYTES_MAX as usize))
        .layer(middleware::from_fn(bound_body))
        .with_state(shared)
}

/// An error response of the API, with the cause and the remedy.
fn refuse(status: StatusCode, what: &str) -> Response {
    let body = serde_json::json!({ "error": what }).to_string();
    (status, [(header::CONTENT_TYPE, "application/json")], body).into_response()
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
        (&Method::POST, "/api/v1/retained") => (limits::RETAINED_BODY_BYTES_MAX, "send fewer messages at a time"),
        (&Method::POST, "/api/v1/restore") => (limits::RESTORE_BODY_BYTES_MAX, "use `mqtt-broker ctl backup restore`"),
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

/// An extension of a response: what the request was to do, where its path and query do not say it.
#[derive(Clone)]
struct Audited(String);

/// An extension of a response: the request has failed before its caller had proven who it is.
#[derive(Clone, Copy)]
struct Unproven;

/// Logs each request that was to change something, and each that was not allowed, with the address that sent it. Anybody can send
/// the latter, and those that end [`Unproven`], so they are limited.
async fn audit(State(shared): State<Arc<Shared>>, request: Request, next: Next) -> Response {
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

/// Returns the limits of clients that are in force on this node.
async fn client_limits(State(shared): State<Arc<Shared>>) -> Response {
    axum::Json((shared.node.limits)()).into_response()
}

type Name = Result<Path<String>, PathRejection>;

/// Returns the limits of the session queues.
async fn queues(State(shared): State<Arc<Shared>>) -> Response {
    match ask_cluster(&shared, |answer| ClusterRequest::Queues { set: None, answer }).await {
        Ok(Ok(queues)) => axum::Json(queues).into_response(),
        Ok(Err(error)) => refuse(StatusCode::SERVICE_UNAVAILABLE, &error.to_string()),
        Err(refusal) => refusal,
    }
}

/// Sets the limits of the session queues for the whole cluster. Missing keys get their defaults.
async fn set_queues(State(shared): State<Arc<Shared>>, body: axum::body::Bytes) -> Response {
    match serde_json::from_slice::<QueuePolicy>(&body) {
        Ok(queues) => match queues.check() {
            Ok(()) => set_queue_policy(&shared, queues).await,
            Err(error) => refuse(StatusCode::UNPROCESSABLE_ENTITY, &error.to_string()),
        },
        Err(error) => {
            let what = format!(
                "the body is not what queues hold: {error}; send {{\"overflow\": \"drop_oldest\", \"messages_max\": 100000, \"bytes_max\": 67108864}}, where overflow is drop_oldest, drop_newest or refuse"
            );
            refuse(StatusCode::UNPROCESSABLE_ENTITY, &what)
        }
    }
}

async fn set_queue_policy(shared: &Shared, policy: QueuePolicy) -> Response {
    match ask_cluster(shared, |answer| ClusterRequest::SetQueues { policy, answer }).await {
        Ok(Ok(queues)) => axum::Json(queues).into_response(),
        Ok(Err(error)) => message_queues::Failure::from(error).into_response(),
        Err(refusal) => refusal,
    }
}

async fn leave(shared: State<Arc<Shared>>, name: Name) -> Response {
    set_leaving(shared, name, true).await
}

async fn stay(shared: State<Arc<Shared>>, name: Name) -> Response {
    set_leaving(shared, name, false).await
}

async fn set_leaving(State(shared): State<Arc<Shared>>, name: Name, leaving: bool) -> Response {
    let Ok(Path(name)) = name else {
        return refuse(
            StatusCode::BAD_REQUEST,
            "the member's name is not UTF-8; GET /api/v1/cluster lists the members",
        );
    };
    let (answer, wait) = oneshot::channel();
    let answered = async {
        if let Err(refusal) = ask(&shared, ClusterRequest::Leave { name, leaving, answer }).await {
            return refusal;
        }
        match wait.await {
            Ok(Ok(())) => StatusCode::ACCEPTED.into_response(),
            Ok(Err(error @ LeaveError::Unknown)) => {
                refuse(StatusCode::NOT_FOUND, &format!("{error}; GET /api/v1/cluster lists the members"))
            }
            Ok(Err(error @ LeaveError::Unavailable)) => refuse(StatusCode::SERVICE_UNAVAILABLE, &error.to_string()),
            Err(_) => ending(),
        }
    };
    timeout(limits::ADMIN_REQUEST_WAIT, answered).await.unwrap_or_else(|_| no_answer())
}

/// Has this node bootstrap a cluster. The caller must know that the cluster has never existed.
async fn bootstrap(State(shared): State<Arc<Shared>>) -> Response {
    let (answer, wait) = oneshot::channel();
    let answered = async {
        if let Err(refusal) = ask(&shared, ClusterRequest::Bootstrap { answer }).await {
            return refusal;
        }
        match wait.await {
            Ok(Ok(())) => StatusCode::ACCEPTED.into_response(),
            Ok(Err(error)) => refuse(StatusCode::CONFLICT, &error.to_string()),
            Err(_) => ending(),
        }
    };
    timeout(limits::ADMIN_REQUEST_WAIT, answered).await.unwrap_or_else(|_| no_answer())
}

/// The body of `PUT /api/v1/replication`.
#[derive(serde::Deserialize)]
#[serde(deny_unknown_fields)]
struct ReplicationWish {
    /// The number of replicas: 1, 3 or 5; `null` for automatic.
    factor: Option<u8>,
}

/// Sets the number of replicas of each shard. The change takes a while; `GET /api/v1/cluster` reports its progress.
async fn set_factor(State(shared): State<Arc<Shared>>, body: axum::body::Bytes) -> Response {
    let wish = serde_json::from_slice::<ReplicationWish>(&body);
    let factor = match wish {
        Ok(ReplicationWish { factor: factor @ (None | Some(1 | 3 | 5)) }) => factor,
        Ok(ReplicationWish { factor: Some(factor) }) => {
            let what = format!("factor {factor} can't be: choose 1, 3 or 5, or null for automatic");
            return refuse(StatusCode::BAD_REQUEST, &what);
        }
        Err(error) => {
            let what = format!("the body must be {{\"factor\": 1, 3, 5 or null}}: {error}");
            return refuse(StatusCode::BAD_REQUEST, &what);
        }
    };
    let (answer, wait) = oneshot::channel();
    let answered = async {
        if let Err(refusal) = ask(&shared, ClusterRequest::SetFactor { factor, answer }).await {
            return refusal;
        }
        match wait.await {
            Ok(Ok(())) => StatusCode::ACCEPTED.into_response(),
            Ok(Err(error @ FactorError::TooFewMembers { .. })) => refuse(StatusCode::CONFLICT, &error.to_string()),
            Ok(Err(error @ FactorError::Unavailable)) => refuse(StatusCode::SERVICE_UNAVAILABLE, &error.to_string()),
            Err(_) => ending(),
        }
    };
    timeout(limits::ADMIN_REQUEST_WAIT, answered).await.unwrap_or_else(|_| no_answer())
}

/// Reloads all settings and returns the result: what is in force, what needs a restart, and what could not be read.
async fn reload(State(shared): State<Arc<Shared>>) -> Response {
    match ask_reloader(&shared, ReloadRequest::Reload).await {
        Ok(report) if report.failed.is_empty() => axum::Json(report).into_response(),
        Ok(report) => (StatusCode::UNPROCESSABLE_ENTITY, axum::Json(report)).into_response(),
        Err(refusal) => refusal,
    }
}

/// Returns the result of the last reload.
async fn last_reload(State(shared): State<Arc<Shared>>) -> Response {
    match ask_reloader(&shared, ReloadRequest::Last).await {
        Ok(report) => axum::Json(report).into_response(),
        Err(refusal) => refusal,
    }
}

/// Checks whether the body is a valid configuration file for this node.
async fn check_config(State(shared): State<Arc<Shared>>, body: axum::body::Bytes) -> Response {
    let Ok(text) = String::from_utf8(body.into()) else {
        return refuse(StatusCode::UNPROCESSABLE_ENTITY, "the body is not UTF-8; send a configuration file in YAML");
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

async fn drain(State(shared): State<Arc<Shared>>) -> Response {
    let (done, _) = oneshot::channel();
    let request = ClusterRequest::Drain { rate: limits::DRAIN_RATE, patience: limits::DRAIN_TIMEOUT, done };
    match timeout(limits::ADMIN_REQUEST_WAIT, ask(&shared, request)).await {
        Ok(Ok(())) => StatusCode::ACCEPTED.into_response(),
        Ok(Err(refusal)) => refusal,
        Err(_) => no_answer(),
    }
}

/// Sends a request to the cluster thread.
async fn ask(shared: &Shared, request: ClusterRequest) -> Result<(), Response> {
    shared.node.cluster.requests.send(request).await.map_err(|_| ending())
}

fn ending() -> Response {
    refuse(StatusCode::SERVICE_UNAVAILABLE, "this node is ending; ask another")
}

fn no_answer() -> Response {
    let within = limits::ADMIN_REQUEST_WAIT.as_secs();
    let what =
        format!("the cluster gave no answer within {within} s; the request may yet be done: look, then try again");
    refuse(StatusCode::SERVICE_UNAVAILABLE, &what)
}

#[cfg(test)]
mod tests;

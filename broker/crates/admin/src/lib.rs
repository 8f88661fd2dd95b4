//! The HTTP server for administrators and monitoring: health, metrics, and a small JSON API that needs a token.
//!
//! It runs on the main thread, and clients' messages never wait for it. It uses the node's status, counters and
//! heartbeat, and sends a few requests to the other threads.

mod audit;
mod audit_notes;
mod auth_sources;
mod authorization;
mod backup;
mod bans;
mod clients;
mod cluster;
mod console;
mod dynamic_security;
mod figures;
mod health;
mod inquiries;
mod large_bodies;
pub mod limits;
mod members;
mod message;
mod message_queues;
mod metrics;
mod monitoring;
mod node;
mod pages;
mod parameters;
mod pitfalls;
mod presence;
mod probe;
mod proofs;
mod publish;
mod queue_limits;
mod quotas;
mod rebalance;
mod recovery;
mod refusals;
mod restore;
mod retained;
mod router;
mod server;
mod sessions;
mod settings;
mod stored_users;
mod subscriptions;
mod topics;
mod traces;
mod users;
mod walks;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};

use anyhow::{Context as _, Result};
use axum::Json;
use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use futures_util::future::BoxFuture;
use mqtt_admin_api::Refusal;
use mqtt_admin_api::settings::Report;
use mqtt_auth::AuthHandle;
use mqtt_auth::limits::ClientLimits;
use mqtt_cluster::links::net::tls::TlsFiles;
use mqtt_cluster::node::api::{ClusterHandle, ClusterRequest};
use mqtt_frontend::client_log::ClientLog;
use mqtt_frontend::listener::ListenerState;
use mqtt_frontend::listener::tls::Loaded;
use mqtt_frontend::worker::{Counters, WorkerHandle};
use mqtt_runtime::clock::Clock;
use mqtt_runtime::log_rate::LogRate;
use mqtt_runtime::memory::MemoryUse;
use mqtt_runtime::spans::SpanCounts;
use mqtt_shard::space::quota::Quotas;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;

use self::health::Pulse;
pub use self::monitoring::Monitor;
pub use self::probe::{Probe, probe_shards};
use self::server::Site;
pub use self::stored_users::provisioner::Provisioner;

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
    /// The certificate of `admin.tls`, which may change.
    pub certificate: Box<dyn Fn() -> Option<Arc<Loaded>> + Send + Sync>,
    /// With `--admin-cluster-tls`, this node's certificate, which may change.
    pub cluster_certificate: Box<dyn Fn() -> Option<Arc<Loaded>> + Send + Sync>,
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
    /// Whether the node has offered the section `queues` of its file to the cluster. It accepts no client before.
    pub queues_tried: watch::Receiver<bool>,
    /// The quotas of this node's configuration.
    pub quotas: watch::Receiver<Quotas>,
    /// The limits of clients that are in force.
    pub limits: Box<dyn Fn() -> ClientLimits + Send + Sync>,
}

/// The tokens in force.
pub struct Tokens {
    /// For all requests; empty if none is required.
    pub write: Vec<Arc<String>>,
    /// The file with one of them, if the broker has made it.
    pub generated_file: Option<Arc<std::path::PathBuf>>,
    /// For requests that only read.
    pub read: Option<Arc<String>>,
    /// For requests about the stored users of some roles.
    pub provisioners: Arc<Vec<Arc<Provisioner>>>,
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
    /// A permit is held while a chosen password is hashed.
    hashing: Arc<tokio::sync::Semaphore>,
    bans: bans::Turns,
    imports: stored_users::file::Imports,
    walks: walks::Walks,
}

impl Shared {
    /// The clients that wait to connect to this node.
    fn clients_waiting(&self) -> u64 {
        let for_admission =
            self.node.workers.iter().map(|worker| worker.counters.clients_waiting.load(Ordering::Relaxed));
        for_admission.sum::<u64>() + self.node.auth.checker().waiting()
    }

    /// What all workers have counted together.
    fn of_workers(&self, count: fn(&Counters) -> u64) -> u64 {
        self.node.workers.iter().map(|worker| count(&worker.counters.read())).sum()
    }
}

/// The sockets of the server.
pub struct AdminListeners {
    /// For all requests.
    pub all: TcpListener,
    /// Only for health checks.
    pub probes: Option<TcpListener>,
    /// For all requests, with TLS.
    pub tls: Option<TcpListener>,
}

/// Opens the addresses for [`serve`].
///
/// # Errors
/// If an address cannot be used.
pub async fn bind(
    listen: SocketAddr,
    probe_listen: Option<SocketAddr>,
    tls_listen: Option<SocketAddr>,
) -> Result<AdminListeners> {
    let bind = async |key: &str, address| {
        let bound = TcpListener::bind(address).await;
        bound.with_context(|| format!("{key}: {address}: cannot listen on this address; choose another"))
    };
    let all = bind("admin.listen", listen).await?;
    let probes = match probe_listen {
        None => None,
        Some(address) => Some(bind("admin.probe_listen", address).await?),
    };
    let tls = match tls_listen {
        None => None,
        Some(address) => Some(bind("admin.tls.listen", address).await?),
    };
    Ok(AdminListeners { all, probes, tls })
}

/// Serves until the process ends. Without listeners, it only answers what other members ask.
#[inline(never)]
pub fn serve(listeners: Option<AdminListeners>, node: AdminState) -> BoxFuture<'static, ()> {
    // Boxed, so that it is compiled in this crate, which is optimised for size.
    Box::pin(run(listeners, node))
}

async fn run(listeners: Option<AdminListeners>, node: AdminState) {
    let pulse = Pulse::new(node.cluster.heartbeat.clone());
    let shared = Arc::new(Shared {
        node,
        pulse,
        denied: Mutex::default(),
        rebalance: rebalance::OwnRun::default(),
        hashing: Arc::new(tokio::sync::Semaphore::new(limits::PASSWORD_HASHES_MAX)),
        bans: Default::default(),
        imports: Default::default(),
        walks: Default::default(),
    });
    tokio::spawn(monitoring::watch(shared.clone()));
    tokio::spawn(sessions::end_abandoned(shared.clone()));
    tokio::spawn(walks::forget_paused(shared.clone()));
    tokio::spawn(proofs::exchange(shared.clone()));
    tokio::spawn(dynamic_security::serve(shared.clone()));
    let members = inquiries::answer_members(shared.clone());
    let Some(listeners) = listeners else { return members.await };
    let (for_probes, for_all) = (router::for_probes(shared.clone()), router::for_all(shared.clone()));
    let for_monitoring = for_all.clone().layer(axum::middleware::from_fn(authorization::only_monitoring));
    let with_tls = |certificate: Option<Arc<Loaded>>| certificate.map(|certificate| (certificate, for_all.clone()));
    let all = || {
        let tls = with_tls((shared.node.cluster_certificate)());
        Site { plain: Some(if tls.is_some() { &for_monitoring } else { &for_all }.clone()), tls }
    };
    let probes = async {
        if let Some(listener) = listeners.probes {
            server::run(listener, &|| Site { plain: Some(for_probes.clone()), tls: None }).await;
        }
    };
    let tls = async {
        if let Some(listener) = listeners.tls {
            server::run(listener, &|| Site { plain: None, tls: with_tls((shared.node.certificate)()) }).await;
        }
    };
    tokio::join!(server::run(listeners.all, &all), tls, probes, members);
}

type SharedState = State<Arc<Shared>>;

/// The name in the path of a request, if it is UTF-8.
type Name = Result<Path<String>, PathRejection>;

/// The query of a request, if it is a `T`. Each handler has its own words for one that is not.
type Parameters<T> = Result<Query<T>, QueryRejection>;

/// The JSON that a request gets, or its refusal.
type Answer<T> = Result<Json<T>, Response>;

/// An error response of the API, with the cause and the remedy.
fn refuse(status: StatusCode, what: &str) -> Response {
    (status, Json(Refusal { error: what.to_owned() })).into_response()
}

fn bad_request(what: &str) -> Response {
    refuse(StatusCode::BAD_REQUEST, what)
}

fn unavailable(what: &str) -> Response {
    refuse(StatusCode::SERVICE_UNAVAILABLE, what)
}

/// Sends a request to another thread or task, and waits for the answer. `dropped` is the error if the request is taken and never answered.
async fn exchange<R, T>(
    to: &mpsc::Sender<R>,
    request: impl FnOnce(oneshot::Sender<T>) -> R,
    dropped: fn() -> Response,
) -> Result<T, Response> {
    let (answer, wait) = oneshot::channel();
    let answered = async {
        to.send(request(answer)).await.map_err(|_| ending())?;
        wait.await.map_err(|_| dropped())
    };
    timeout(limits::ADMIN_REQUEST_WAIT, answered).await.map_err(|_| no_answer())?
}

/// Sends a request that the cluster thread answers unless it ends, and waits for the answer.
async fn command<T>(
    shared: &Shared,
    request: impl FnOnce(oneshot::Sender<T>) -> ClusterRequest,
) -> Result<T, Response> {
    exchange(&shared.node.cluster.requests, request, ending).await
}

fn not_utf8() -> Response {
    bad_request("the client id is not UTF-8; GET /api/v1/clients lists them")
}

fn ending() -> Response {
    unavailable("this node is ending; ask another")
}

fn no_answer() -> Response {
    let within = limits::ADMIN_REQUEST_WAIT.as_secs();
    let what =
        format!("the cluster gave no answer within {within} s; the request may yet be done: look, then try again");
    unavailable(&what)
}

#[cfg(test)]
mod tests;

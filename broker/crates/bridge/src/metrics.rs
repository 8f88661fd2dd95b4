//! The HTTP server for `/metrics` and `/healthz`.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow};
use http_body_util::Full;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Response, StatusCode};
use hyper_util::rt::TokioIo;
use mqtt_admin_api::bridges::State;
use mqtt_runtime::limits::ACCEPT_RETRY_MS;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::Semaphore;
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

use crate::health::{Counts, Health};
use crate::limits::{METRICS_CONNECTIONS_MAX, METRICS_TIMEOUT};

pub(crate) async fn listen(address: SocketAddr) -> Result<TcpListener> {
    TcpListener::bind(address).await.map_err(|error| explain(address, &error))
}

/// Fails if this machine would never let the bridge listen there. An address in use may be that of the bridge that runs.
pub(crate) fn check(address: SocketAddr) -> Result<()> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() };
    // A socket that shares its address and does not listen keeps no bridge from starting.
    match socket.and_then(|socket| socket.set_reuseaddr(true).and_then(|()| socket.bind(address))) {
        Err(error) if error.kind() != io::ErrorKind::AddrInUse => Err(explain(address, &error)),
        _ => Ok(()),
    }
}

fn explain(address: SocketAddr, error: &io::Error) -> anyhow::Error {
    anyhow!("metrics.listen: cannot listen on {address}: {error}; choose another address")
}

/// Serves until the process ends.
pub(crate) async fn serve(listener: TcpListener, health: Rc<Health>) {
    let room = Arc::new(Semaphore::new(METRICS_CONNECTIONS_MAX));
    while let Ok(seat) = room.clone().acquire_owned().await {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(Duration::from_millis(ACCEPT_RETRY_MS)).await;
            continue;
        };
        let health = health.clone();
        let service =
            service_fn(move |request| std::future::ready(Ok::<_, Infallible>(answer(request.uri().path(), &health))));
        spawn_local(async move {
            let connection = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
            // A client that fails concerns nobody else.
            let _ = timeout(METRICS_TIMEOUT, connection).await;
            drop(seat);
        });
    }
}

fn answer(path: &str, health: &Health) -> Response<Full<bytes::Bytes>> {
    let (status, text) = match path {
        "/healthz" => (StatusCode::OK, "ok\n".to_owned()),
        "/metrics" => (StatusCode::OK, text(health)),
        _ => (StatusCode::NOT_FOUND, "there are /metrics and /healthz\n".to_owned()),
    };
    let mut response = Response::new(text.into());
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8"));
    response
}

fn text(health: &Health) -> String {
    let Counts { written, filtered, skipped, rejected, failures, is_target_up } = *health.counts.borrow();
    let state = health.status.borrow().state;
    let metrics = [
        ("written_total", written, "Messages that the target has committed."),
        (
            "filtered_total",
            filtered,
            "Messages for which the condition was false, that had nothing to write, or that would have made a loop.",
        ),
        ("rejected_total", rejected, "Messages that could not be mapped, or whose content the target has refused."),
        ("skipped_total", skipped, "Messages that came again and that the target already had."),
        (
            "failures_total",
            failures,
            "Failures of the target or the broker, after each of which a partition begins again.",
        ),
        ("target_up", is_target_up.into(), "Whether the last request to the target has succeeded."),
        ("running", (state == State::Running).into(), "Whether all partitions are subscribed and the target answers."),
        ("gap", (state == State::Gap).into(), "Whether the target lacks messages that the queue no longer has."),
    ];
    let lines = metrics.map(|(name, value, help)| {
        let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
        format!("# HELP mqtt_bridge_{name} {help}\n# TYPE mqtt_bridge_{name} {kind}\nmqtt_bridge_{name} {value}\n")
    });
    lines.concat()
}

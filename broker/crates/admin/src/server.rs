//! Accepts connections of administrators, with limits on their number (in total and per address) and duration.
//!
//! A new connection replaces one of the address that has most, so that those who send or read slowly never block a health
//! check. A connection ends with its first answer, unless that has [`KeepAlive`]. One deadline each for the head and for the rest limits
//! every kind of slow client.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use axum::Router;
use axum::http::{HeaderValue, Request, header};
use futures_util::TryFutureExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use mqtt_admin_api::Connection;
use mqtt_frontend::listener::StepScheduler;
use mqtt_frontend::listener::tls::Loaded;
use mqtt_runtime::descriptors::within_reserve;
use mqtt_runtime::log_rate::LogRate;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsAcceptor;

use crate::limits::{
    ACCEPT_RETRY_MS, ADMIN_CONNECTIONS_MAX, ADMIN_CONNECTIONS_PER_ADDRESS_MAX, ADMIN_EXCHANGE, ADMIN_HEAD, ADMIN_IDLE,
    ADMIN_KEPT_ALIVE,
};

/// The address of a request's sender, stored in its extensions.
#[derive(Clone, Copy, Debug)]
pub(super) struct RequestAddress(pub IpAddr);

/// In the extensions of a response: the connection may carry another request.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeepAlive;

/// The first byte of a TLS handshake, with which no HTTP request begins.
const TLS_HANDSHAKE: u8 = 0x16;

/// What an address serves.
pub(super) struct Site {
    /// For connections without TLS, if it takes those.
    pub plain: Option<Router>,
    /// For connections with TLS, if it takes those.
    pub tls: Option<(Arc<Loaded>, Router)>,
}

impl Site {
    /// Ends the handshake of TLS, if there is one.
    async fn enter(self, stream: TcpStream) -> anyhow::Result<(Box<dyn Connection>, Router)> {
        let mut first = [0];
        stream.peek(&mut first).await?;
        match self.tls.filter(|_| first == [TLS_HANDSHAKE]) {
            Some((certificate, router)) => {
                Ok((Box::new(TlsAcceptor::from(certificate.config.clone()).accept(stream).await?), router))
            }
            None => Ok((Box::new(stream), self.plain.context("this address needs TLS")?)),
        }
    }
}

/// Accepts connections until it is dropped. A failed accept does not stop it. Each gets the `site` as it is then.
pub(super) async fn run(listener: TcpListener, site: &(dyn Fn() -> Site + Sync)) {
    let (mut places, scheduler) = (Places::default(), StepScheduler::default());
    let mut log_rate = LogRate::default();
    loop {
        let (stream, peer) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                if let Some(left_out) = log_rate.admit(Instant::now()) {
                    tracing::warn!(%error, left_out, "cannot accept an admin connection");
                }
                sleep(Duration::from_millis(ACCEPT_RETRY_MS)).await;
                continue;
            }
        };
        let address = peer.ip().to_canonical();
        places.make_room(address);
        let heard = Arc::new(AtomicBool::new(false));
        let task = tokio::spawn(exchange(stream, site(), address, heard.clone(), scheduler.clone()));
        places.taken.push_back(Place { address, since: Instant::now(), heard, task: task.abort_handle() });
    }
}

/// The open connections, oldest first.
struct Places {
    taken: VecDeque<Place>,
    total_max: usize,
}

impl Default for Places {
    fn default() -> Self {
        Places { taken: VecDeque::new(), total_max: within_reserve(ADMIN_CONNECTIONS_MAX) }
    }
}

struct Place {
    address: IpAddr,
    since: Instant,
    /// The head of a request has arrived, and the connection does not wait for another.
    heard: Arc<AtomicBool>,
    task: AbortHandle,
}

impl Place {
    /// Nothing was asked, although there was time. Who has just come is not idle: otherwise those who ask and then do not read
    /// would keep out everyone else.
    fn is_idle(&self) -> bool {
        !self.heard.load(Ordering::Relaxed) && self.since.elapsed() >= ADMIN_IDLE
    }
}

impl Places {
    /// Closes a connection if there is no room for a new one from this address.
    fn make_room(&mut self, address: IpAddr) {
        self.taken.retain(|place| !place.task.is_finished());
        if self.taken.iter().filter(|place| place.address == address).count() >= ADMIN_CONNECTIONS_PER_ADDRESS_MAX {
            self.end_one(address);
        } else if self.taken.len() >= self.total_max {
            let mut of: BTreeMap<IpAddr, usize> = BTreeMap::new();
            self.taken.iter().for_each(|place| *of.entry(place.address).or_default() += 1);
            if let Some((most, _)) = of.into_iter().max_by_key(|(_, count)| *count) {
                self.end_one(most);
            }
        }
    }

    fn end_one(&mut self, of: IpAddr) {
        let idle = self.taken.iter().position(|place| place.address == of && place.is_idle());
        let chosen = idle.or_else(|| self.taken.iter().position(|place| place.address == of));
        if let Some(place) = chosen.and_then(|chosen| self.taken.remove(chosen)) {
            place.task.abort();
        }
    }
}

impl Drop for Places {
    fn drop(&mut self) {
        for place in &self.taken {
            place.task.abort();
        }
    }
}

async fn exchange(stream: TcpStream, site: Site, address: IpAddr, heard: Arc<AtomicBool>, scheduler: StepScheduler) {
    // A response is a single write, so delaying it has no use. If this fails, so will the write.
    let _ = stream.set_nodelay(true);
    let ((head, mut has_head), kept_until) = (watch::channel(()), Instant::now() + ADMIN_KEPT_ALIVE);
    let connection = async move {
        let (stream, router) = site.enter(stream).await?;
        let service = service_fn(move |mut request: Request<Incoming>| {
            heard.store(true, Ordering::Relaxed);
            head.send_replace(());
            request.extensions_mut().insert(RequestAddress(address));
            let heard = heard.clone();
            TowerToHyperService::new(router.clone()).call(request).map_ok(move |mut response| {
                if response.extensions().get::<KeepAlive>().is_some() && Instant::now() < kept_until {
                    heard.store(false, Ordering::Relaxed);
                    // Well before the deadline, so that no request meets the end of its connection.
                    response.headers_mut().insert("keep-alive", HeaderValue::from_static("timeout=5"));
                } else {
                    response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
                }
                response
            })
        });
        Ok(http1::Builder::new().serve_connection(TokioIo::new(stream), service).await?)
    };
    let deadline = async {
        let mut wait = ADMIN_HEAD;
        while let Ok(Ok(())) = timeout(wait, has_head.changed()).await {
            wait = ADMIN_EXCHANGE;
        }
    };
    tokio::select! {
        biased;
        done = scheduler.step_by_step(Some(address), connection) => note(done),
        () = deadline => tracing::debug!("an admin connection timed out"),
    }
}

fn note(done: anyhow::Result<()>) {
    if let Err(error) = done {
        tracing::debug!(%error, "an admin connection failed");
    }
}

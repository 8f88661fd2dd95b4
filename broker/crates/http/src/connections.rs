//! The way of a request to its server: directly, through a proxy's tunnel (HTTPS), or forwarded by a proxy (HTTP).

use std::error::Error as _;
use std::io::ErrorKind;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{HOST, HeaderMap, HeaderValue, PROXY_AUTHORIZATION, USER_AGENT};
use hyper::rt::{Read, Write};
use hyper::service::Service as _;
use hyper::{Request, Response, Uri};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::connect::Connect;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::legacy::{self, Client};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use super::proxy::{PROXIES, Proxy};
use super::socket::{TcpConnector, is_older_than};
use super::{single, tls};

/// Connections to one server that are kept without a request.
pub(super) const IDLE_MAX: usize = 8;
/// How long a proxy may take to accept a connection.
const PROXY_CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a probe waits for the server to close its side.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// Firewalls refuse requests without one.
const AGENT: &str = concat!("mqtt-broker/", env!("CARGO_PKG_VERSION"));

type Body = Full<Bytes>;
type Connector = HttpsConnector<TcpConnector>;
type TunnelClient = Client<HttpsConnector<Tunnel<Connector>>, Body>;

pub(super) struct Connections {
    config: ClientConfig,
    /// For a proxy without TLS.
    trusting_nobody: ClientConfig,
    idle_max: usize,
    direct: Client<Connector, Body>,
    /// A process has one proxy for each scheme, so the first request through it sets these for all.
    tunnelled: OnceLock<TunnelClient>,
    forwarded: OnceLock<Connector>,
}

impl Connections {
    /// Connections to servers that `config` trusts.
    pub(super) fn new(config: &ClientConfig, idle_max: usize) -> Result<Connections> {
        Ok(Connections {
            config: config.clone(),
            trusting_nobody: tls::trusting(Some(RootCertStore::empty()))?,
            idle_max,
            direct: client(secured(config.clone(), TcpConnector::new(None)), idle_max),
            tunnelled: OnceLock::new(),
            forwarded: OnceLock::new(),
        })
    }

    /// Sends a request, and waits without a limit for the head of the answer.
    pub(super) async fn request(&self, mut request: Request<Body>) -> Result<Response<Incoming>> {
        request.headers_mut().entry(USER_AGENT).or_insert(HeaderValue::from_static(AGENT));
        let Some(proxy) = PROXIES.find(request.uri())? else { return Ok(self.direct.request(request).await?) };
        let answer = if request.uri().scheme_str() == Some("https") {
            let tunnelled = self.tunnelled.get_or_init(|| client(self.tunnel(&proxy), self.idle_max));
            tunnelled.request(request).await.map_err(anyhow::Error::new)
        } else {
            forward(&proxy, self.forwarded.get_or_init(|| self.connector_to(&proxy)), request).await
        };
        answer.with_context(|| proxy.failure())
    }

    /// The same for a request that may arrive twice. A server may close an idle connection at the moment at which a request is sent
    /// on it. That request is repeated once, on a new connection, since the other idle ones may be just as old.
    #[expect(clippy::disallowed_methods, reason = "it orders events of real sockets")]
    pub(super) async fn request_repeatable(&self, request: Request<Body>) -> Result<Response<Incoming>> {
        let began = Instant::now();
        match self.request(request.clone()).await {
            Err(error) if is_close_of_kept_connection(&error, began) => {
                Box::pin(Connections::new(&self.config, 0)?.request(request)).await
            }
            answer => answer,
        }
    }

    /// Opens the connection that a request would take, and closes it. Of a proxy that forwards, that says nothing about the server.
    pub(super) async fn probe(&self, uri: &Uri) -> Result<()> {
        let Some(proxy) = PROXIES.find(uri)? else {
            let connector = TowerToHyperService::new(secured(self.config.clone(), TcpConnector::new(None)));
            return close(connector.call(uri.clone()).await).await;
        };
        let probed = if uri.scheme_str() == Some("https") {
            close(TowerToHyperService::new(self.tunnel(&proxy)).call(uri.clone()).await).await
        } else {
            close(TowerToHyperService::new(self.connector_to(&proxy)).call(proxy.intercept.uri().clone()).await).await
        };
        probed.with_context(|| proxy.failure())
    }

    fn tunnel(&self, proxy: &Proxy) -> HttpsConnector<Tunnel<Connector>> {
        let mut headers = HeaderMap::from_iter([(USER_AGENT, HeaderValue::from_static(AGENT))]);
        headers.extend(proxy.intercept.basic_auth().map(|value| (PROXY_AUTHORIZATION, value.clone())));
        let tunnel = Tunnel::new(proxy.intercept.uri().clone(), self.connector_to(proxy)).with_headers(headers);
        secured(self.config.clone(), tunnel)
    }

    /// A proxy with TLS needs a certificate that the system trusts.
    fn connector_to(&self, proxy: &Proxy) -> Connector {
        let has_tls = proxy.intercept.uri().scheme_str() == Some("https");
        let trusted = has_tls.then(|| tls::trusting(None)).and_then(Result::ok);
        secured(trusted.unwrap_or_else(|| self.trusting_nobody.clone()), TcpConnector::new(Some(PROXY_CONNECT_TIMEOUT)))
    }
}

fn is_close_of_kept_connection(error: &anyhow::Error, request_began: Instant) -> bool {
    let Some(error) = error.downcast_ref::<legacy::Error>() else { return false };
    let is_bad_answer = error.source().and_then(|cause| cause.downcast_ref()).is_some_and(hyper::Error::is_parse);
    !is_bad_answer && error.connect_info().is_some_and(|connection| is_older_than(connection, request_began))
}

/// In TLS 1.3, a server refuses the client's certificate after the handshake, so only a read finds that out.
async fn close(opened: Result<impl Read + Write + Unpin, Box<dyn std::error::Error + Send + Sync>>) -> Result<()> {
    let mut stream = TokioIo::new(opened.map_err(anyhow::Error::from_boxed)?);
    let closing = async {
        let _ = stream.shutdown().await;
        stream.read_u8().await
    };
    match timeout(CLOSE_TIMEOUT, closing).await {
        Ok(Err(alert)) if alert.kind() == ErrorKind::InvalidData => Err(alert.into()),
        _ => Ok(()),
    }
}

/// Has a proxy forward a request, on a connection of its own: the pool of the library cannot send absolute addresses.
async fn forward(proxy: &Proxy, connector: &Connector, mut request: Request<Body>) -> Result<Response<Incoming>> {
    let host = HeaderValue::try_from(request.uri().authority().context("the address has no host")?.as_str())?;
    request.headers_mut().insert(HOST, host);
    request.headers_mut().extend(proxy.intercept.basic_auth().map(|value| (PROXY_AUTHORIZATION, value.clone())));
    let connecting = TowerToHyperService::new(connector.clone()).call(proxy.intercept.uri().clone());
    let stream = connecting.await.map_err(|error| anyhow!(error))?;
    let answer = single::request(stream, request).await?;
    // How proxies say that they want a password or cannot reach a server. A 403 may be the server's own refusal, which is no outage.
    let status = answer.status();
    ensure!(!matches!(status.as_u16(), 407 | 500..=504), "the answer is {status}");
    Ok(answer)
}

fn secured<C>(config: ClientConfig, connector: C) -> HttpsConnector<C> {
    HttpsConnectorBuilder::new().with_tls_config(config).https_or_http().enable_http1().wrap_connector(connector)
}

fn client<C: Connect + Clone>(connector: C, idle_max: usize) -> Client<C, Body> {
    Client::builder(TokioExecutor::new())
        .pool_timer(TokioTimer::new())
        .pool_max_idle_per_host(idle_max)
        .build(connector)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;
    use crate::proxy::Proxies;

    #[tokio::test]
    async fn a_refusal_that_a_proxy_forwards_is_an_answer_and_no_outage() {
        for (status, is_answer) in [(403, true), (401, true), (407, false), (502, false)] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap().to_string();
            let request = Request::get("http://login.example/").body(Body::default()).unwrap();
            let proxies = Proxies::of(|name| (name == "HTTP_PROXY").then(|| address.clone()));
            let proxy = proxies.find(request.uri()).unwrap().unwrap();
            tokio::spawn(async move {
                let (mut stream, _) = listener.accept().await.unwrap();
                stream.read_u8().await.unwrap();
                stream.write_all(format!("HTTP/1.1 {status} X\r\ncontent-length: 0\r\n\r\n").as_bytes()).await.unwrap();
                let _ = stream.read_to_end(&mut Vec::new()).await;
            });
            let trusted = tls::trusting(Some(RootCertStore::empty())).unwrap();
            let answer = forward(&proxy, &secured(trusted, TcpConnector::new(None)), request).await;
            assert_eq!(answer.ok().map(|answer| answer.status().as_u16()), is_answer.then_some(status));
        }
    }
}

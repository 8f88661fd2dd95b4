//! The HTTP client of all programs: hyper, with a limit for the time and for the size of each answer.
//!
//! [`HttpClient`] asks servers outside of the cluster, over pooled connections and through the proxies that the environment names.
//! [`send_over`] sends one request on a connection that the caller has opened.

mod connections;
mod proxy;
mod single;
mod socket;
pub mod tls;

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper::header::{ACCEPT, LOCATION};
use hyper::{Request, Response, StatusCode, Uri};
use rustls::{ClientConfig, RootCertStore};
use tokio::time::{Instant, timeout_at};
use url::Url;

use self::connections::Connections;
pub use self::single::send_over;
pub use self::socket::RequestSocket;

/// Redirects that one request follows.
const REDIRECTS_MAX: usize = 5;

/// How long the beginning of a body may take after the status.
const BEGINNING_TIMEOUT: Duration = Duration::from_secs(1);

/// What is wrong with the proxies that the environment names.
pub fn proxy_warnings() -> Vec<String> {
    proxy::PROXIES.warnings()
}

/// A client for one server.
pub struct HttpClient(Connections);

/// Like [`HttpClient::with_tls`], for so many requests at a time, whose connections are all kept for the next ones.
///
/// # Errors
/// If TLS cannot be set up for a proxy.
pub fn pooled_client(config: &ClientConfig, requests_max: usize) -> Result<HttpClient> {
    Connections::new(config, requests_max).map(HttpClient)
}

impl HttpClient {
    /// A client that trusts these certificate authorities; without any, those that the system trusts.
    ///
    /// # Errors
    /// If the system's authorities cannot be read.
    pub fn new(authorities: Option<RootCertStore>) -> Result<HttpClient> {
        HttpClient::with_tls(&tls::trusting(authorities)?)
    }

    /// A client with these settings, which may have a certificate of its own.
    ///
    /// # Errors
    /// If TLS cannot be set up for a proxy.
    pub fn with_tls(config: &ClientConfig) -> Result<HttpClient> {
        pooled_client(config, connections::IDLE_MAX)
    }

    /// A client for addresses without TLS: it needs no certificate authority, and trusts none.
    ///
    /// # Errors
    /// If TLS cannot be set up for a proxy.
    pub fn without_tls() -> Result<HttpClient> {
        HttpClient::new(Some(RootCertStore::empty()))
    }

    /// Sends a request and returns the status and the body of the answer. The body is an error if it is late, or has more than
    /// `bytes_max` bytes. It follows no redirect, since the request may have credentials. If the server closes a kept connection
    /// instead of answering, the request is repeated once, so it must be one that may arrive twice.
    ///
    /// # Errors
    /// If no status arrives within `timeout`.
    pub async fn exchange(
        &self,
        request: Request<Full<Bytes>>,
        bytes_max: usize,
        timeout: Duration,
    ) -> Result<(StatusCode, Result<Bytes>)> {
        let (deadline, late) = (Instant::now() + timeout, || format!("no answer within {timeout:?}"));
        let answer = timeout_at(deadline, self.0.request_repeatable(request)).await.with_context(late)?;
        let answer = answer.map_err(tls::explain)?;
        let (status, content) = (answer.status(), answer.into_body());
        Ok((status, timeout_at(deadline, body(content, bytes_max)).await.with_context(late).and_then(|body| body)))
    }

    /// The same with the headers of the answer.
    ///
    /// # Errors
    /// If there is no complete answer within `timeout` and `bytes_max`.
    pub async fn send(&self, request: Request<Bytes>, bytes_max: usize, timeout: Duration) -> Result<Response<Bytes>> {
        self.send_long(request, bytes_max, timeout, timeout).await
    }

    /// The same for an answer that may take long while bytes of it arrive.
    ///
    /// # Errors
    /// Also if nothing arrives for `silence_max`.
    pub async fn send_long(
        &self,
        request: Request<Bytes>,
        bytes_max: usize,
        silence_max: Duration,
        timeout: Duration,
    ) -> Result<Response<Bytes>> {
        let (soon, silent) = (|| Instant::now() + silence_max, || format!("no answer within {silence_max:?}"));
        let sent = async {
            let answer = timeout_at(soon(), self.0.request(request.map(Full::new))).await.with_context(silent)?;
            let (head, body) = answer.map_err(tls::explain)?.into_parts();
            let (mut body, mut bytes) = (Limited::new(body, bytes_max), Vec::new());
            while let Some(frame) = timeout_at(soon(), body.frame()).await.with_context(silent)? {
                let frame = frame.map_err(|error| incomplete(&*error, bytes_max))?;
                bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
            }
            Ok(Response::from_parts(head, Bytes::from(bytes)))
        };
        timeout_at(Instant::now() + timeout, sent).await.with_context(|| format!("no answer within {timeout:?}"))?
    }

    /// Sends a request of whose answer the status counts. Of the body, it returns what arrives soon, up to `bytes_max` bytes.
    ///
    /// # Errors
    /// If `timeout` ends before the status arrives. Its result is the time to name in the error.
    pub async fn submit(
        &self,
        request: Request<Bytes>,
        bytes_max: usize,
        timeout: impl Future<Output = Duration>,
    ) -> Result<Response<Bytes>> {
        let answer = tokio::select! {
            biased;
            answer = self.0.request(request.map(Full::new)) => answer,
            waited = timeout => bail!("no answer within {waited:?}"),
        };
        let (head, mut body) = answer.map_err(tls::explain)?.into_parts();
        let (deadline, mut bytes) = (Instant::now() + BEGINNING_TIMEOUT, Vec::new());
        while bytes.len() < bytes_max
            && let Ok(Some(Ok(frame))) = timeout_at(deadline, body.frame()).await
        {
            bytes.extend(frame.into_data().unwrap_or_default().iter().take(bytes_max - bytes.len()));
        }
        Ok(Response::from_parts(head, Bytes::from(bytes)))
    }

    /// Opens a connection to the server of this address, with TLS if it has that, and closes it without a request.
    ///
    /// # Errors
    /// If that fails, or takes longer than `timeout`.
    pub async fn probe(&self, uri: &Uri, timeout: Duration) -> Result<()> {
        let probed = timeout_at(Instant::now() + timeout, self.0.probe(uri)).await;
        probed.map_err(|_| anyhow!("no connection within {timeout:?}"))?.map_err(tls::explain)
    }

    /// Fetches a public JSON document, without credentials, and follows redirects.
    ///
    /// # Errors
    /// If there is no complete answer within `timeout` and `bytes_max`, the last status is no success, or a redirect is unsafe.
    pub async fn fetch_json(&self, url: &str, bytes_max: usize, timeout: Duration) -> Result<Bytes> {
        let fetch = async {
            let mut url = url.to_owned();
            for _ in 0..=REDIRECTS_MAX {
                let request = Request::get(&url).header(ACCEPT, "application/json").body(Full::default())?;
                let answer = self.0.request(request).await.map_err(tls::explain)?;
                let status = answer.status();
                match (status.as_u16(), answer.headers().get(LOCATION)) {
                    (200..=299, _) => return body(answer.into_body(), bytes_max).await,
                    (301..=303 | 307 | 308, Some(location)) => url = redirected(&url, location.to_str()?)?,
                    _ => bail!("the server answers {status}"),
                }
            }
            bail!("the server redirects more than {REDIRECTS_MAX} times; configure the final address")
        };
        timeout_at(Instant::now() + timeout, fetch).await.with_context(|| format!("no answer within {timeout:?}"))?
    }
}

async fn body(content: Incoming, bytes_max: usize) -> Result<Bytes> {
    let collected = Limited::new(content, bytes_max).collect().await;
    Ok(collected.map_err(|error| incomplete(&*error, bytes_max))?.to_bytes())
}

fn incomplete(error: &(dyn std::error::Error + Send + Sync + 'static), bytes_max: usize) -> anyhow::Error {
    if error.is::<LengthLimitError>() {
        anyhow!("the answer is larger than the limit of {bytes_max} bytes; check the address, or make it smaller")
    } else {
        anyhow!("the answer is cut short: {error}")
    }
}

/// The target of a redirect. Plain HTTP is followed only from plain HTTP, and only within this machine.
fn redirected(from: &str, location: &str) -> Result<String> {
    let from = Url::parse(from)?;
    let to = from.join(location).context("the address of a redirect")?;
    ensure!(to.username().is_empty() && to.password().is_none(), "a redirect has credentials, and is not followed");
    let is_local = matches!(to.host_str(), Some("127.0.0.1" | "[::1]" | "localhost"));
    let is_safe = to.scheme() == "https" || (to.scheme() == "http" && from.scheme() == "http" && is_local);
    ensure!(is_safe, "the redirect to {to} is not followed, because it does not begin with https://");
    Ok(to.into())
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;
    use tokio::sync::mpsc;

    use super::*;

    /// The results of two requests, and how many requests the server got. It answers `answers` on each connection, and closes the
    /// connection at the next one.
    async fn ask_twice(answers: usize) -> ([bool; 2], usize) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        let (arrived, arrivals) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                for number in 0..=answers {
                    let mut request = Vec::new();
                    while !request.ends_with(b"\r\n\r\n") {
                        request.push(stream.read_u8().await.unwrap());
                    }
                    arrived.send(()).unwrap();
                    if number < answers {
                        stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.unwrap();
                    }
                }
            }
        });
        let client = HttpClient::without_tls().unwrap();
        let ask = async || {
            let request = Request::post(&url).body(Full::default()).unwrap();
            client.exchange(request, 100, Duration::from_secs(30)).await.is_ok()
        };
        ([ask().await, ask().await], arrivals.len())
    }

    #[tokio::test]
    async fn a_request_is_repeated_if_the_server_closes_a_kept_connection_but_not_a_new_one() {
        assert_eq!(ask_twice(1).await, ([true, true], 3));
        assert_eq!(ask_twice(0).await, ([false, false], 2));
    }

    #[test]
    fn a_redirect_is_followed_unless_it_leaves_tls_or_has_credentials() {
        for (from, location, expected) in [
            ("https://a.example/x/keys", "/new?v=2", Some("https://a.example/new?v=2")),
            ("https://a.example/x/keys", "../new", Some("https://a.example/new")),
            ("https://a.example/keys", "//b.example/new", Some("https://b.example/new")),
            ("http://127.0.0.1:1/keys", "http://localhost:2/new", Some("http://localhost:2/new")),
            ("http://127.0.0.1:1/keys", "https://a.example/", Some("https://a.example/")),
            ("http://127.0.0.1:1/keys", "http://a.example/", None),
            ("https://a.example/keys", "http://a.example/keys", None),
            ("https://localhost/keys", "HTTP://localhost/keys", None),
            ("https://a.example/keys", "https://ann:secret@b.example/", None),
            ("https://a.example/keys", "file:///keys", None),
        ] {
            assert_eq!(redirected(from, location).ok().as_deref(), expected, "{from} {location}");
        }
    }
}

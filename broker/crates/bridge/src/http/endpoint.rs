//! The way to the server, with what its files said at one time. Every secret of the target is here, and none leaves in a text.

use std::os::fd::AsFd as _;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::FutureExt as _;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue, USER_AGENT};
use hyper::{Method, Request, Response, Uri};
use mqtt_http::{HttpClient, RequestSocket};
use mqtt_runtime::bounded_file;
use mqtt_runtime::limits::VALUE_FILE_BYTES_MAX;
use mqtt_settings::bridge::exposure::request_exposes_credential;
use percent_encoding::percent_decode_str;
use tokio::time::sleep;
use url::{Position, Url};

use super::format::{Content, Format};
use super::influxdb;
use crate::broker::TlsFiles;
use crate::config::Credential;
use crate::limits::HTTP_ANSWER_BYTES_MAX;
use crate::mapping::json;
use crate::send_queue::until_stalled;

const AGENT: &str = concat!("mqtt-bridge/", env!("CARGO_PKG_VERSION"));
/// Parameters of InfluxDB and ClickHouse that are no secret, and that their errors quote.
const PLAIN_PARAMETERS: [&str; 7] = ["db", "rp", "org", "bucket", "precision", "database", "query"];
/// A shorter value of a header or a parameter is no token, and would be found in any answer.
const TOKEN_BYTES_MIN: usize = 4;
/// A segment of the path with so many bytes may be a token, as in the URLs of webhooks.
const PATH_TOKEN_BYTES_MIN: usize = 16;

/// The keys of `to.http` that say where the server is and who the bridge is.
pub(crate) struct Login {
    pub url: Credential,
    pub user: Option<String>,
    pub password: Option<Credential>,
    pub headers: Vec<(HeaderName, String)>,
    pub header_files: Vec<(HeaderName, PathBuf)>,
    pub tls: TlsFiles,
    pub allows_plain_http: bool,
}

pub(super) struct Endpoint {
    client: HttpClient,
    /// Without a user and a password.
    pub url: Url,
    headers: HeaderMap,
    /// The longest first.
    secrets: Vec<String>,
}

impl Login {
    /// The URL as it is now. No error quotes it.
    pub(crate) fn url(&self, format: &Format) -> Result<Url> {
        let form = "to.http.url: write http://HOST:PORT/PATH or https://HOST:PORT/PATH";
        let mut url = Url::parse(&self.url.read()?).map_err(|error| anyhow!("{form}: {error}"))?;
        ensure!(matches!(url.scheme(), "http" | "https"), form);
        ensure!(url.fragment().is_none(), "to.http.url has a #, and nothing after that would be sent: write %23");
        let has_files = self.tls.ca_file.is_some() || self.tls.client.is_some();
        ensure!(
            url.scheme() == "https" || !has_files,
            "to.http.caFile and to.http.certFile need TLS: write https:// in to.http.url"
        );
        if matches!(format, Format::LineProtocol(_)) {
            influxdb::set_precision(&mut url)?;
        }
        if let Some(exposure) = self.exposure(&url) {
            bail!("to.http.url: {exposure}");
        }
        Ok(url)
    }

    /// Why this URL is refused, if a password or a token would go to another machine in readable form.
    pub(crate) fn exposure(&self, url: &Url) -> Option<&'static str> {
        let has_login = self.user.is_some() || self.password.is_some() || !self.header_files.is_empty();
        let headers = self.headers.iter().map(|(name, _)| name.as_str());
        (request_exposes_credential(url, headers, has_login) && !self.allows_plain_http).then_some(
            "a password or a token would cross the network in readable form; write https://, or on a network that you trust write \
             `allowPlainHttp: true` in to.http",
        )
    }

    /// The scheme, the host and the port. The path may be a secret.
    pub(super) fn origin(&self) -> Option<String> {
        let origin = Url::parse(&self.url.read().ok()?).ok()?.origin();
        origin.is_tuple().then(|| origin.ascii_serialization())
    }

    /// The value of Authorization, and the password in it. `user` and `password` replace those of the URL.
    fn basic(&self, url: &Url) -> Result<Option<(String, String)>> {
        let in_url = |part: &str| Some(decoded(part)).filter(|part| !part.is_empty());
        let user = self.user.clone().or_else(|| in_url(url.username()));
        let password = self.password.as_ref().map(Credential::read).transpose()?.or_else(|| in_url(url.password()?));
        // A user without a password is a token.
        let Some(secret) = password.clone().or_else(|| user.clone()) else { return Ok(None) };
        let pair = format!("{}:{}", user.unwrap_or_default(), password.unwrap_or_default());
        Ok(Some((format!("Basic {}", STANDARD.encode(pair)), secret)))
    }
}

impl Endpoint {
    pub(super) fn read(login: &Login, format: &Format) -> Result<Endpoint> {
        let mut url = login.url(format)?;
        let (mut texts, mut secrets) = (Vec::new(), secrets_in(&url));
        if let Some((value, password)) = login.basic(&url)? {
            texts.push((AUTHORIZATION, value));
            secrets.push(password);
        }
        texts.extend(login.headers.iter().cloned());
        for (name, path) in &login.header_files {
            // The path is not quoted: it may be the secret itself, under the wrong key.
            let text = bounded_file::read_to_string(path, VALUE_FILE_BYTES_MAX);
            let text =
                text.map_err(|error| anyhow!("cannot read the file that to.http.headerFiles.{name} names: {error}"))?;
            texts.push((name.clone(), text));
        }
        let mut headers = HeaderMap::new();
        for (name, text) in texts {
            let value = HeaderValue::try_from(text.trim());
            let value =
                value.map_err(|_| anyhow!("to.http: the header {name} has a line break or a control character"))?;
            if ![CONTENT_TYPE, ACCEPT, USER_AGENT].contains(&name) {
                // The first word of Authorization is its scheme.
                let words =
                    text.split_whitespace().skip(usize::from(name == AUTHORIZATION && text.trim().contains(' ')));
                secrets.extend(words.filter(|word| word.len() >= TOKEN_BYTES_MIN).map(str::to_owned));
            }
            headers.insert(name, value);
        }
        let escaped = secrets.iter().map(|secret| json::string(secret)).map(|json| json[1..json.len() - 1].to_owned());
        secrets.extend(escaped.collect::<Vec<_>>());
        secrets.retain(|secret| !secret.is_empty());
        secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        // Both only fail for a URL without a host.
        let _ = (url.set_username(""), url.set_password(None));
        let client = match url.scheme() {
            "https" => HttpClient::with_tls(&*login.tls.config("to.http")?)?,
            _ => HttpClient::without_tls()?,
        };
        Ok(Endpoint { client, url, headers, secrets })
    }

    pub(super) async fn probe(&self, timeout: Duration) -> Result<(), String> {
        let probed = async { self.client.probe(&self.uri("", "")?, timeout).await };
        probed.await.map_err(|error| self.explain(&error))
    }

    /// The error says why there is no answer.
    pub(super) async fn send(
        &self,
        method: &Method,
        content: Content<'_>,
        timeout: Duration,
    ) -> Result<Response<Bytes>, String> {
        let sent = async {
            let mut request = Request::new(content.body);
            (*request.method_mut(), *request.uri_mut()) = (method.clone(), self.uri(content.path, content.query)?);
            let headers = request.headers_mut();
            headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
            headers.extend(content.headers);
            headers.extend(self.headers.clone());
            let socket = RequestSocket::of(&mut request);
            let timeout =
                until_stalled(timeout, || mqtt_platform::send_queue_bytes(socket.duplicate()?.as_fd()), || {});
            self.client.submit(request, HTTP_ANSWER_BYTES_MAX.0, timeout).await
        };
        sent.await.map_err(|error| self.explain(&error))
    }

    /// Asks for another address of the same server.
    pub(super) async fn get(&self, url: &Url, timeout: Duration) -> Result<Response<Bytes>, String> {
        let asked = async {
            let mut request = Request::get(url.as_str()).header(USER_AGENT, AGENT).body(Bytes::new())?;
            request.headers_mut().extend(self.headers.clone());
            self.client.submit(request, HTTP_ANSWER_BYTES_MAX.0, sleep(timeout).map(|()| timeout)).await
        };
        asked.await.map_err(|error| self.explain(&error))
    }

    /// A server may quote the request in its answer.
    pub(super) fn without_secrets(&self, text: &str) -> String {
        self.secrets.iter().fold(text.to_owned(), |text, secret| text.replace(secret, "*"))
    }

    fn explain(&self, error: &anyhow::Error) -> String {
        let words =
            format!("{error:#}").replace("client error (Connect): ", "").replace("client error (SendRequest): ", "");
        let remedy = match () {
            () if words.contains("UnknownIssuer") => "; name the server's certificate authority in to.http.caFile",
            () if words.contains("received fatal alert") => "; check to.http.certFile and to.http.keyFile",
            () => "",
        };
        words + remedy
    }

    /// The URL with a further path and further parameters, which are encoded.
    fn uri(&self, path: &str, query: &str) -> Result<Uri> {
        let base = &self.url[..Position::AfterPath];
        let base = if path.is_empty() { base } else { base.trim_end_matches('/') };
        let parts = [self.url.query().unwrap_or_default(), query];
        let query = parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("&");
        let mark = if query.is_empty() { "" } else { "?" };
        format!("{base}{path}{mark}{query}").parse().context("to.http.url: write its special characters as %XX")
    }
}

/// What may be a token in the path and the query, as it is sent and as it is meant.
fn secrets_in(url: &Url) -> Vec<String> {
    let in_query = url.query().unwrap_or_default().split('&').map(|pair| pair.split_once('=').unwrap_or(("", pair)));
    let in_query = in_query.filter(|(name, value)| !PLAIN_PARAMETERS.contains(name) && value.len() >= TOKEN_BYTES_MIN);
    let in_path = url.path().split('/').filter(|segment| segment.len() >= PATH_TOKEN_BYTES_MIN);
    let spellings = |token: &str| [token.to_owned(), decoded(token), decoded(&token.replace('+', " "))];
    in_query.map(|(_, value)| value).chain(in_path).flat_map(spellings).collect()
}

fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

//! Who may ask what: the tokens, this machine, and MQTT users, who may only publish.

use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::digest::{SHA256, digest};
use axum::extract::{Request, State};
use axum::http::{HeaderName, HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::Response;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use super::server::RequestAddress;
use super::{Provisioner, Shared, SharedState, console, publish, refuse, stored_users};

/// Asks for the name and password of an MQTT user.
pub(super) const BASIC_CHALLENGE: HeaderValue =
    HeaderValue::from_static("Basic realm=\"mqtt-broker\", charset=\"UTF-8\"");

/// Who has sent a request to `/api`; stored in its extensions.
#[derive(Clone)]
pub(super) enum Caller {
    /// Has the writing token, or needs none.
    Administrator,
    /// Has the reading token.
    Reader,
    /// Has a token that manages some stored users.
    Provisioner(Arc<Provisioner>),
    /// Claims to be an MQTT user, which a worker has yet to check.
    Password { user: String, password: Vec<u8> },
    /// The same with a signed token.
    Token(String),
}

/// Checks whether a request may use `/api`. With a token file, every request needs a token. Without one, only this machine
/// may, and not by a host name that could belong to another site, unless `admin.allow_anonymous` is set. Requests of other web
/// pages are always refused.
pub(super) async fn authorize(State(shared): SharedState, mut request: Request, next: Next) -> Response {
    if let Some(refusal) = refuse_page(&request) {
        return refusal;
    }
    match caller(&shared, &request) {
        Ok(caller) => {
            request.extensions_mut().insert(caller);
            next.run(request).await
        }
        Err(refusal) => refusal,
    }
}

fn caller(shared: &Shared, request: &Request) -> Result<Caller, Response> {
    let tokens = (shared.node.tokens)();
    let reads = matches!(*request.method(), Method::GET | Method::HEAD);
    let publishes = request.method() == Method::POST && publish::PATHS.contains(&request.uri().path());
    let forbidden = |what| Err(refuse(StatusCode::FORBIDDEN, what));
    match (&tokens.write[..], tokens.read.as_deref()) {
        (write, _) if write.iter().any(|token| bears(request, token)) => Ok(Caller::Administrator),
        (_, Some(token)) if bears(request, token) && reads => Ok(Caller::Reader),
        (_, Some(token)) if bears(request, token) => {
            forbidden("this token may read and change nothing; admin.token_file has the other")
        }
        _ if let Some(provisioner) = tokens.provisioners.iter().find(|one| bears(request, &one.token.0)) => {
            match request.uri().path().starts_with(stored_users::PATH) {
                true => Ok(Caller::Provisioner(provisioner.clone())),
                false => forbidden("this token of admin.provisioners may only manage stored users"),
            }
        }
        // Who names a user must get that user's rules, also where no token is needed.
        _ if publishes && request.headers().contains_key(header::AUTHORIZATION) => {
            let takes_tokens = shared.node.auth.sources().has_issuers();
            mqtt_user(request, takes_tokens).ok_or_else(no_publisher)
        }
        ([], _) if shared.node.allow_anonymous => Ok(Caller::Administrator),
        ([], _) if !is_local(request) => forbidden(
            "there is no admin.token_file, so /api answers to this machine alone; give one, or set admin.allow_anonymous",
        ),
        ([], _) if !names_this_machine(host(request)) => forbidden(
            "without a token, ask by an address or a plain name of this machine: another name may be somebody else's; \
             or set admin.token_file or admin.allow_anonymous",
        ),
        ([], _) if may_be_rebound(request) => forbidden(
            "without a token, a page on plain http may change something only if its Origin is an address or a plain name: \
             another name may be somebody else's; set admin.token_file or MQTT_BROKER_ADMIN_TOKEN, or serve the page by https",
        ),
        ([], _) => Ok(Caller::Administrator),
        _ if publishes => Err(no_publisher()),
        _ if let Some(file) = &tokens.generated_file => {
            Err(unauthorized(&format!("send `Authorization: Bearer TOKEN` with the token in {}", file.display())))
        }
        _ => Err(unauthorized("send `Authorization: Bearer TOKEN` with the token of admin.token_file")),
    }
}

/// The credentials of a request, if a CONNECT can hold them.
fn mqtt_user(request: &Request, takes_tokens: bool) -> Option<Caller> {
    let fits = |part: &[u8]| part.len() <= usize::from(u16::MAX);
    if let Some(token) = credentials(request, "bearer") {
        return (takes_tokens && fits(token.as_bytes())).then(|| Caller::Token(token.to_owned()));
    }
    let pair = BASE64_STANDARD.decode(credentials(request, "basic")?).ok().filter(|pair| fits(pair))?;
    let colon = pair.iter().position(|byte| *byte == b':')?;
    let user = str::from_utf8(&pair[..colon]).ok().filter(|user| !user.contains('\0'))?;
    Some(Caller::Password { user: user.to_owned(), password: pair[colon + 1..].to_vec() })
}

fn no_publisher() -> Response {
    let mut response = unauthorized(
        "send `Authorization: Bearer TOKEN` with the token of admin.token_file, or the name and password of an MQTT user by HTTP Basic",
    );
    response.headers_mut().append(header::WWW_AUTHENTICATE, BASIC_CHALLENGE);
    response
}

/// Checks whether a request may read `/metrics`. It has a [`Caller`] if it may also read the API, and so the names of clients.
pub(super) async fn authorize_metrics(State(shared): SharedState, mut request: Request, next: Next) -> Response {
    let may_read = caller(&shared, &request).is_ok();
    if may_read {
        request.extensions_mut().insert(Caller::Reader);
    }
    if shared.node.open_metrics || may_read {
        return next.run(request).await;
    }
    unauthorized(
        "admin.open_metrics is false: send `Authorization: Bearer TOKEN` with the token of admin.read_token_file",
    )
}

/// Guards the plain connections of an address that also has TLS. A token counts for nothing there, so that nobody gets used to sending
/// one. Loopback is no exception, since the proxy of a service mesh passes the requests of others on from there.
pub(super) async fn only_monitoring(mut request: Request, next: Next) -> Response {
    if !["/healthz", "/readyz", "/metrics"].contains(&request.uri().path()) {
        return refuse(
            StatusCode::FORBIDDEN,
            "without TLS, this address serves only /healthz, /readyz and /metrics; ask it with https://, and trust the authority of the \
             cluster, which on Kubernetes is ca.crt of the Secret NAME-peer-tls",
        );
    }
    request.headers_mut().remove(header::AUTHORIZATION);
    next.run(request).await
}

/// Lets `ctl` on this machine find a generated token. Only the broker's own user can read that file.
pub(super) async fn token_file(State(shared): SharedState) -> Result<String, Response> {
    let file = (shared.node.tokens)().generated_file.map(|file| file.display().to_string());
    file.ok_or_else(|| refuse(StatusCode::NOT_FOUND, "this broker has generated no token"))
}

/// Serves the console only where its requests can succeed.
pub(super) async fn authorize_console(State(shared): SharedState, request: Request, next: Next) -> Response {
    let tokens = (shared.node.tokens)();
    let has_token = !tokens.write.is_empty() || tokens.read.is_some();
    if is_local(&request) || has_token || shared.node.allow_anonymous {
        return next.run(request).await;
    }
    refuse(
        StatusCode::FORBIDDEN,
        "there is no admin.token_file, so the console answers to this machine alone; give one, or set admin.allow_anonymous",
    )
}

fn unauthorized(remedy: &str) -> Response {
    let mut response = refuse(StatusCode::UNAUTHORIZED, &format!("the token is missing or wrong; {remedy}"));
    response.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    response
}

/// Refuses requests that a browser sends for a page of another site, even with a token.
///
/// A proxy may replace Host, so two other signs count as well. Browsers say where a page is from, but only to `https` and to this
/// machine. And they let a page of another origin add the console's header only after a preflight, which nothing here allows.
fn refuse_page(request: &Request) -> Option<Response> {
    request.headers().get(header::ORIGIN)?;
    let is_own = page_host(request).is_some_and(|page| {
        page.eq_ignore_ascii_case(host(request))
            || is_same_origin(request).unwrap_or_else(|| console::is_sender(request.headers()))
    });
    (!is_own).then(|| {
        let what = format!(
            "web pages of another origin may not ask: Origin is {:?}, and Host is {:?}; have a proxy pass the Host header on \
             unchanged, in nginx with `proxy_set_header Host $http_host;`",
            header_text(request, header::ORIGIN),
            host(request),
        );
        refuse(StatusCode::FORBIDDEN, &what)
    })
}

/// Whether the page may be that of a site which has pointed its name at a proxy that hides the name. With `https`, the certificate
/// rules that out.
fn may_be_rebound(request: &Request) -> bool {
    page_host(request).is_some_and(|page| !names_this_machine(page)) && is_same_origin(request) != Some(true)
}

/// What the browser says of the page that asks, if anything.
fn is_same_origin(request: &Request) -> Option<bool> {
    request.headers().get("sec-fetch-site").map(|site| site == "same-origin")
}

/// The host and port in the Origin header.
fn page_host(request: &Request) -> Option<&str> {
    ["http://", "https://"].into_iter().find_map(|scheme| header_text(request, header::ORIGIN).strip_prefix(scheme))
}

fn host(request: &Request) -> &str {
    header_text(request, header::HOST)
}

fn header_text(request: &Request, name: HeaderName) -> &str {
    request.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// Whether a request comes from this machine.
fn is_local(request: &Request) -> bool {
    request.extensions().get::<RequestAddress>().is_some_and(|from| from.0.is_loopback())
}

/// Whether a host is an address or a name without a domain. Another site can make its own domain point to this
/// machine (DNS rebinding), but not an address or `localhost`.
fn names_this_machine(host: &str) -> bool {
    let name = match host.strip_prefix('[') {
        Some(address) => {
            return address.split_once(']').is_some_and(|(address, _)| address.parse::<Ipv6Addr>().is_ok());
        }
        None => host.split(':').next().unwrap_or_default(),
    };
    name.parse::<Ipv4Addr>().is_ok() || !name.contains('.') || name.to_ascii_lowercase().ends_with(".localhost")
}

/// Whether a request has this token. The comparison takes the same time for all wrong tokens.
fn bears(request: &Request, token: &str) -> bool {
    credentials(request, "bearer").is_some_and(|given| {
        let (given, token) = (digest(&SHA256, given.as_bytes()), digest(&SHA256, token.as_bytes()));
        verify_slices_are_equal(given.as_ref(), token.as_ref()).is_ok()
    })
}

/// What follows this scheme in the Authorization header.
fn credentials<'r>(request: &'r Request, scheme: &str) -> Option<&'r str> {
    let (given, credentials) = request.headers().get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    given.eq_ignore_ascii_case(scheme).then(|| credentials.trim())
}

//! Who may ask what: the tokens, this machine, and MQTT users, who may only publish.

use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::digest::{SHA256, digest};
use axum::extract::{Request, State};
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::Response;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use super::server::RequestAddress;
use super::{Provisioner, Shared, publish, refuse, stored_users};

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
pub(super) async fn authorize(State(shared): State<Arc<Shared>>, mut request: Request, next: Next) -> Response {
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

#[expect(clippy::result_large_err, reason = "the error is the answer")]
fn caller(shared: &Shared, request: &Request) -> Result<Caller, Response> {
    let tokens = (shared.node.tokens)();
    let reads = matches!(*request.method(), Method::GET | Method::HEAD);
    let publishes = request.method() == Method::POST && request.uri().path() == publish::PATH;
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
        ([], _) if !names_this_machine(request) => forbidden(
            "without a token, ask by an address or a plain name of this machine: another name may be somebody else's; \
             or set admin.token_file or admin.allow_anonymous",
        ),
        ([], _) => Ok(Caller::Administrator),
        _ if publishes => Err(no_publisher()),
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

/// Checks whether a request may read `/metrics`.
pub(super) async fn authorize_metrics(State(shared): State<Arc<Shared>>, request: Request, next: Next) -> Response {
    let tokens = (shared.node.tokens)();
    let bears_one = tokens.write.iter().chain(&tokens.read).any(|token| bears(&request, token));
    if shared.node.open_metrics
        || bears_one
        || (tokens.write.is_empty() && is_local(&request) && names_this_machine(&request))
    {
        return next.run(request).await;
    }
    unauthorized(
        "admin.open_metrics is false: send `Authorization: Bearer TOKEN` with the token of admin.read_token_file",
    )
}

/// Serves the console only where its requests can succeed.
pub(super) async fn authorize_console(State(shared): State<Arc<Shared>>, request: Request, next: Next) -> Response {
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
fn refuse_page(request: &Request) -> Option<Response> {
    let headers = request.headers();
    let origin = headers.get(header::ORIGIN)?.as_bytes();
    let host = headers.get(header::HOST).map(HeaderValue::as_bytes).unwrap_or_default();
    let page = [&b"http://"[..], b"https://"].into_iter().find_map(|scheme| origin.strip_prefix(scheme));
    if page.is_some_and(|page| page.eq_ignore_ascii_case(host)) {
        return None;
    }
    Some(refuse(StatusCode::FORBIDDEN, "web pages of another origin may not ask"))
}

/// Whether a request comes from this machine.
fn is_local(request: &Request) -> bool {
    request.extensions().get::<RequestAddress>().is_some_and(|from| from.0.is_loopback())
}

/// Whether the Host header is an address or a name without a domain. Another site can make its own domain point to this
/// machine (DNS rebinding), but not an address or `localhost`.
fn names_this_machine(request: &Request) -> bool {
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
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

//! What sources are told about a client.

use std::borrow::Cow;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;
use tokio::time::Instant;

use super::{Entry, Kind};
use crate::limits::TOKEN_USER_BYTES_MAX;
use crate::rules::Requester;
use crate::{Client, Login, Policy};

/// The client of one connection.
#[derive(Clone, derive_more::Debug)]
#[debug("Subject({client_id:?})")]
pub struct Subject {
    /// The user as the broker knows it; `None` before the login, and for an anonymous client.
    pub user: Option<Arc<str>>,
    /// The value of `${username}`. It may be a token, so it is for sources alone.
    pub username: Option<Arc<str>>,
    /// The client id.
    pub client_id: Arc<str>,
    /// The broker has chosen the client id.
    pub is_assigned: bool,
    /// The client's address; `None` for this process.
    pub address: Option<SocketAddr>,
    /// The names in its verified certificate.
    pub certificate: Option<Box<CertificateNames>>,
    /// The protocol level of its CONNECT.
    pub protocol_level: u8,
    /// When its CONNECT came. Earlier answers about topics do not count for it.
    pub since: Instant,
    /// Its login, unless the user is all that rules need of it.
    pub login: Option<Arc<Login>>,
}

/// The names in a client's certificate.
#[derive(Clone, Debug, Default)]
pub struct CertificateNames {
    /// The common name.
    pub common_name: String,
    /// The distinguished name, as in RFC 4514.
    pub subject: String,
}

impl Subject {
    /// A client of which nothing else is known.
    pub fn new(username: Option<&str>, client_id: &str, address: Option<IpAddr>) -> Subject {
        Subject {
            user: None,
            username: username.map(Arc::from),
            client_id: client_id.into(),
            is_assigned: false,
            address: address.map(|address| SocketAddr::new(address, 0)),
            certificate: None,
            protocol_level: 5,
            since: Instant::now(),
            login: None,
        }
    }

    /// The IP address.
    pub fn ip(&self) -> Option<IpAddr> {
        self.address.map(|address| address.ip().to_canonical())
    }

    /// The value of `${username}`; empty if there is none.
    pub fn username(&self) -> &str {
        self.username.as_deref().unwrap_or_default()
    }

    /// The client, for the access control list.
    pub fn client(&self) -> Client<'_> {
        let granted = self.login.as_ref().and_then(|login| login.granted.as_deref());
        Client { user: self.user.as_deref(), client_id: &self.client_id, granted }
    }

    /// The user that the client is once a source has accepted its CONNECT. A token is a secret and changes at each renewal, and
    /// clients without a name must not be one user, who could take over each other's sessions.
    pub(crate) fn claimed_user(&self) -> Arc<str> {
        match self.username.as_ref().map(|name| (name, token_in(name))) {
            Some((name, None)) if !name.is_empty() => name.clone(),
            Some((_, Some(token))) if let Some(subject) = claim_sub(token) => format!("token:{subject}").into(),
            _ => self.nameless_user(),
        }
    }

    pub(super) fn nameless_user(&self) -> Arc<str> {
        format!("client:{}", self.client_id).into()
    }

    /// The user name in rules, which is never a token or a name that the client has not proven.
    pub(crate) fn name_in_rules(&self) -> Option<&str> {
        self.username
            .as_deref()
            .filter(|_| !self.hides_name())
            .and_then(|name| if token_in(name).is_some() { self.user.as_deref() } else { Some(name) })
    }

    fn hides_name(&self) -> bool {
        self.client().granted.is_some_and(|granted| granted.hides_name)
    }

    pub(crate) fn attribute(&self, name: &str) -> Option<&str> {
        self.client().granted?.attributes.get(name).map(String::as_str)
    }

    /// The client, for the rules of its login and of sources.
    pub(crate) fn requester(&self) -> Requester<'_> {
        Requester {
            user: self.user.as_deref().filter(|_| !self.hides_name()),
            client_id: &self.client_id,
            subject: Some(self),
        }
    }

    /// The client as a source sees it; `None` stands for the access control list. A name that the client has not proven is sent
    /// only to the server or database that has accepted it.
    pub(crate) fn seen_by(&self, source: Option<&Arc<str>>) -> Cow<'_, Subject> {
        match self.hides_name() && self.login.as_ref().is_some_and(|login| login.source.as_ref() != source) {
            true => Cow::Owned(Subject { username: None, ..self.clone() }),
            false => Cow::Borrowed(self),
        }
    }
}

const HIDDEN: &str = "(a token)";

impl Policy {
    /// The user name of a CONNECT, as logs and listings may show it. A token for a server may look like any name.
    pub fn shown_username<'a>(&self, username: &'a str) -> &'a str {
        let takes_tokens =
            |entry: &Arc<Entry>| matches!(&entry.settings.kind, Kind::Http(server) if server.has_token_in_username());
        let is_public = || username.is_empty() || self.has_password(username);
        if self.sources.entries.iter().any(takes_tokens) && !is_public() { HIDDEN } else { without_token(username) }
    }
}

/// A user name, unless it is a JSON Web Token.
pub fn without_token(username: &str) -> &str {
    if token_in(username).is_some() { HIDDEN } else { username }
}

/// The JSON Web Token at the end of a text, also behind a word such as `Bearer`.
fn token_in(text: &str) -> Option<&str> {
    let (header, _) = text.rsplit_once('.')?.0.rsplit_once('.')?;
    let at = header.trim_end_matches(|c: char| c.is_ascii_alphanumeric() || "-_=".contains(c)).len();
    // That is how `{"` begins in Base64.
    let at = header[at..].find("eyJ").map_or(at, |offset| at + offset);
    decode_part(&header[at..])?.get("alg").map(|_| &text[at..])
}

fn claim_sub(token: &str) -> Option<String> {
    let claims = decode_part(token.split('.').nth(1)?)?;
    let subject = claims["sub"].as_str().map(str::to_owned).or(claims["sub"].as_u64().map(|id| id.to_string()))?;
    ((1..=TOKEN_USER_BYTES_MAX).contains(&subject.len()) && !subject.contains(char::is_control)).then_some(subject)
}

fn decode_part(part: &str) -> Option<Value> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part.trim_end_matches('=')).ok()?).ok()
}

/// The user that a client with this id is, if its user name is a JSON Web Token. Release 0.5 stored that name as the owner of its session.
pub fn user_of_token(owner: &str, client_id: &str) -> Option<Arc<str>> {
    token_in(owner).map(|_| Subject::new(Some(owner), client_id, None).claimed_user())
}

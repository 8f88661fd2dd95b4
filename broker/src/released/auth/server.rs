//! The login server.

use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use mqtt_auth as inner;

use super::checking::Verdict;
use crate::released::convert::fields;

/// How to ask the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoginServerSettings {
    /// Its address.
    pub url: String,
    /// Its certificate authority; `None`: those that the system trusts.
    pub ca_file: Option<PathBuf>,
    /// File with a token by which the server recognizes the broker.
    pub token_file: Option<PathBuf>,
    /// How long an answer may take.
    pub patience: Duration,
    /// How long an answer is valid for the same client with the same password and address.
    pub remembered: Duration,
    /// While the server does not answer, accept clients that it has accepted before.
    pub allows_known: bool,
    /// For how long after the server has last accepted it a client counts as known.
    pub known_age_max: Duration,
    /// The server was written for EMQX.
    #[doc(hidden)]
    pub is_for_emqx: bool,
}

/// A login to decide about.
#[derive(Clone)]
pub struct Question {
    /// The claimed user name.
    pub user: Box<str>,
    /// The client id; empty if the broker is to choose one.
    pub client_id: Box<str>,
    /// Address of the client.
    pub address: Option<IpAddr>,
    /// The password.
    pub password: Vec<u8>,
}

impl fmt::Debug for Question {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Question({:?})", self.user)
    }
}

/// Receives the decision.
pub type Answer = Box<dyn FnOnce(Verdict) + Send>;

/// Asks the server. An implementation must not block, because the threads that check passwords call it.
pub trait AskLogin: Send + Sync {
    /// Gives the decision to `answer`, once, soon, and from any thread.
    fn ask(&self, question: Question, answer: Answer);

    /// Reads the authorities of the server's certificate again.
    ///
    /// # Errors
    /// If they cannot be read; the previous ones stay in use.
    fn reload(&self) -> anyhow::Result<()>;
}

/// The server with its settings.
pub struct LoginServer {
    /// Its configuration.
    pub settings: LoginServerSettings,
    /// Asks it.
    pub asker: Box<dyn AskLogin>,
}

impl fmt::Debug for LoginServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "LoginServer({})", self.settings.url)
    }
}

/// Makes it possible to ask the server. Within a runtime, on which the requests run; without one, no login is accepted.
///
/// # Errors
/// If a certificate or the token cannot be read.
pub fn connect(settings: LoginServerSettings) -> Result<Arc<LoginServer>> {
    inner::login_server::connect(settings.over(inner::LoginServerSettings::default())).map(LoginServer::of)
}

impl LoginServerSettings {
    /// The inner value, with what this type cannot express from `base`.
    pub(crate) fn over(self, base: inner::LoginServerSettings) -> inner::LoginServerSettings {
        fields!(self => inner::LoginServerSettings {
            url, ca_file, token_file, patience, remembered, allows_known, known_age_max, is_for_emqx;
            ..base
        })
    }
}

impl LoginServer {
    pub(super) fn of(inner: Arc<inner::LoginServer>) -> Arc<LoginServer> {
        Arc::new(LoginServer { settings: inner.settings.clone().into(), asker: Box::new(Adapter(inner)) })
    }

    pub(super) fn inner(self: Arc<Self>) -> Arc<inner::LoginServer> {
        let settings = self.settings.clone().over(inner::LoginServerSettings::default());
        Arc::new(inner::LoginServer { settings, asker: Box::new(Adapter(self)) })
    }
}

/// Asks a released server through the inner trait, or an inner one through the released trait.
struct Adapter<S>(Arc<S>);

impl inner::AskLogin for Adapter<LoginServer> {
    fn ask(&self, question: inner::Question, answer: inner::Answer) {
        self.0.asker.ask(question.into(), Box::new(|verdict| answer(verdict.into())));
    }

    fn reload(&self) -> Result<()> {
        self.0.asker.reload()
    }
}

impl AskLogin for Adapter<inner::LoginServer> {
    fn ask(&self, question: Question, answer: Answer) {
        self.0.asker.ask(question.into(), Box::new(|verdict| answer(verdict.into())));
    }

    fn reload(&self) -> Result<()> {
        self.0.asker.reload()
    }
}

impl From<inner::LoginServerSettings> for LoginServerSettings {
    fn from(settings: inner::LoginServerSettings) -> Self {
        fields!(settings => Self {
            url, ca_file, token_file, patience, remembered, allows_known, known_age_max, is_for_emqx,
        })
    }
}

impl From<inner::Question> for Question {
    fn from(question: inner::Question) -> Self {
        fields!(question => Self { user, client_id, address, password })
    }
}

impl From<Question> for inner::Question {
    fn from(question: Question) -> Self {
        fields!(question => Self { user, client_id, address, password; ..Self::default() })
    }
}

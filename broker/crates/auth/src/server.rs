//! A server that decides about logins that no password file and no token decides. Deliberately absent: how it is asked
//! (`login_server`).

use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use super::checking::Verdict;

/// How to ask the server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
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
    /// Fields of the rules in such a server's answers that are no conditions.
    pub ignored_rule_fields: Vec<String>,
}

/// A login to decide about.
#[derive(Clone, Default)]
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

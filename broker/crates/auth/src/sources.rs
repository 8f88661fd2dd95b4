//! The sources of logins and of rights: one trait, and one ordered list.
//!
//! `login` takes a CONNECT through the list, and `topics` a topic or filter. A source that asks a server does so through its [`Gate`],
//! which has the cache, the bound on requests and the rule for outages. A further source implements [`Source`] in a file of its own,
//! and gets a variant of [`Kind`].

mod credential;
mod executor;
mod gate;
pub mod http;
mod jwt;
mod login;
pub mod login_server;
mod password_file;
pub mod postgres;
pub mod rules;
mod settings;
pub mod stored;
mod subject;
mod topics;
mod values;

use std::any::Any;
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, Once};

use anyhow::Result;
use futures_util::future::LocalBoxFuture;
pub(crate) use mqtt_settings::template::{Placeholder, Scope, Template};

pub use self::executor::ask_on_this_thread;
pub use self::gate::{Gate, Outage, SourceStatus, Unavailable};
use self::login::Repetition;
pub use self::login::{Attempt, LoginReply, Purpose};
pub use self::settings::{AccessSettings, Kind, Options, SourceSettings, check_web_address, read_secret};
pub use self::subject::{CertificateNames, Subject, user_of_token, without_token};
pub(crate) use self::topics::Remote;
pub use self::topics::{Answers, Check, Decisions};
pub(crate) use self::values::Values;
use crate::{Issuer, Rules, Ruling};

/// Decides about logins, about topics, or about both.
///
/// All sources share one thread, so an implementation must never block. It must never turn a failure into an answer either.
pub trait Source: Any + Send + Sync {
    /// The questions that it is asked.
    fn role(&self) -> Role;

    /// Decides about a login.
    fn log_in<'a>(&'a self, _attempt: &'a Attempt, _gate: &'a Gate) -> LocalBoxFuture<'a, LoginReply> {
        Box::pin(async { LoginReply::Unknown("") })
    }

    /// Decides about a topic or a filter. Unless the source [is remote](Role::is_remote), the future must be ready at once.
    fn authorize<'a>(&'a self, _check: Check<'a>, _gate: &'a Gate) -> LocalBoxFuture<'a, Result<Ruling, Unavailable>> {
        Box::pin(async { Ok(Ruling::NO_MATCH) })
    }

    /// Its rules, if they are all that it decides by.
    fn rules(&self) -> Option<&Rules> {
        None
    }

    /// Finds out whether its server can be reached, while no client causes a request.
    fn probe(&self) -> LocalBoxFuture<'_, Result<()>> {
        Box::pin(async { Ok(()) })
    }

    /// Whether its server has answered only 401, for several users. That may be about the broker's credential, or about one stranger.
    fn refuses_all(&self) -> bool {
        false
    }

    /// Reads its files again.
    ///
    /// # Errors
    /// If one cannot be read; the previous contents stay in use.
    fn reload(&self) -> Result<()> {
        Ok(())
    }
}

/// What a source decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Role {
    /// It decides about logins.
    pub logins: bool,
    /// It decides about topics and filters.
    pub topics: bool,
    /// It depends on a server.
    pub is_remote: bool,
}

/// A source in the list. It outlives a reload that leaves its settings unchanged.
#[derive(derive_more::Debug)]
#[debug("Source({})", settings.name)]
pub struct Entry {
    /// Its configuration.
    pub settings: SourceSettings,
    source: Box<dyn Source>,
    gate: Gate,
    /// The logins in a row that have timed out.
    timeouts: AtomicU32,
    probing: Once,
    repetition: Repetition,
}

/// The list, with the settings that apply to all of it.
#[derive(Clone, Debug, Default)]
pub struct Sources {
    /// In the order in which they are asked.
    pub entries: Arc<[Arc<Entry>]>,
    /// The settings.
    pub access: AccessSettings,
}

impl Entry {
    /// Makes the source. It decides nothing before [`Entry::reload`] has read its files.
    ///
    /// # Errors
    /// If the settings are invalid.
    pub fn open(settings: SourceSettings) -> Result<Arc<Entry>> {
        let options = &settings.options;
        let source: Box<dyn Source> = match &settings.kind {
            Kind::PasswordFile(_) => Box::new(password_file::PasswordFile),
            Kind::StoredUsers => Box::new(stored::StoredUsers::new()),
            Kind::Jwt(issuer) => Box::new(jwt::Jwt(Arc::new(Issuer::new((**issuer).clone())))),
            Kind::LoginServer(server) => Box::new(login_server::LoginServer::new(server.clone())),
            Kind::Http(server) => Box::new(http::Http::new((**server).clone(), options.clone())),
            Kind::Postgres(database) => Box::new(postgres::Postgres::new((**database).clone(), options.clone())?),
            Kind::Rules(rules) => Box::new(Rules::of_settings(rules)?),
        };
        Ok(Entry::new(settings, source))
    }

    /// An entry for any source.
    pub fn new(settings: SourceSettings, source: Box<dyn Source>) -> Arc<Entry> {
        let gate = Gate::new(settings.name.clone(), settings.options.clone());
        let (timeouts, repetition) = Default::default();
        Arc::new(Entry { settings, source, gate, timeouts, probing: Once::new(), repetition })
    }

    /// The entry of an element of `auth.jwt`.
    pub fn of_issuer(issuer: Arc<Issuer>) -> Arc<Entry> {
        Entry::new(SourceSettings::of_issuer(issuer.settings.clone()), Box::new(jwt::Jwt(issuer)))
    }

    /// The entry of a password file whose denials pass to the next source.
    pub fn of_password_file() -> Arc<Entry> {
        Entry::new(SourceSettings::of_password_file(false), Box::new(password_file::PasswordFile))
    }

    /// See [`Source::reload`].
    ///
    /// # Errors
    /// If a file cannot be read.
    pub fn reload(&self) -> Result<()> {
        self.source.reload()
    }

    /// See [`Source::role`].
    pub fn role(&self) -> Role {
        self.source.role()
    }

    /// The issuer, if this is a source of tokens.
    pub fn issuer(&self) -> Option<&Arc<Issuer>> {
        (&*self.source as &dyn Any).downcast_ref::<jwt::Jwt>().map(|jwt| &jwt.0)
    }

    /// Its health and its counters.
    pub fn status(&self) -> SourceStatus {
        self.gate.status()
    }

    fn start_probing(self: &Arc<Entry>) {
        let entry = Arc::downgrade(self);
        let probing = async move || {
            while let Some(entry) = entry.upgrade() {
                entry.repeat_failed_login().await;
                let pause = entry.gate.probe(entry.source.probe()).await;
                drop(entry);
                tokio::time::sleep(pause).await;
            }
        };
        self.probing.call_once(|| executor::spawn(probing));
    }
}

impl Sources {
    /// The issuers of tokens.
    pub fn issuers(&self) -> impl Iterator<Item = &Arc<Issuer>> {
        self.entries.iter().filter_map(|entry| entry.issuer())
    }

    /// Whether signed tokens are accepted.
    pub fn has_issuers(&self) -> bool {
        self.issuers().next().is_some()
    }

    /// The entry of `auth.http`.
    pub fn login_server(&self) -> Option<&Arc<Entry>> {
        self.entries.iter().find(|entry| matches!(entry.settings.kind, Kind::LoginServer(_)))
    }

    /// Whether a login may bring rules that are valid beside those of the access control list.
    pub(crate) fn gives_rules_beside_acl(&self) -> bool {
        self.login_server().is_some() || self.issuers().any(|issuer| issuer.settings.rules_claim.is_some())
    }

    /// Whether a source other than the password file decides about logins.
    pub fn has_other_users(&self) -> bool {
        self.of_logins().any(|entry| !matches!(entry.settings.kind, Kind::PasswordFile(_)))
    }

    /// See [`Source::refuses_all`].
    pub fn one_refuses_all(&self) -> bool {
        self.entries.iter().any(|entry| entry.source.refuses_all())
    }

    /// Starts to probe the servers of those sources that are not probed yet.
    pub fn start_probing(&self) {
        self.entries.iter().filter(|entry| entry.role().is_remote).for_each(Entry::start_probing);
    }

    pub(crate) fn of_logins(&self) -> impl Iterator<Item = &Arc<Entry>> {
        self.entries.iter().filter(|entry| entry.role().logins)
    }

    /// Whether no source can deny a user of the password file.
    pub(crate) fn begins_with_password_file(&self) -> bool {
        let is_file = |entry: &Arc<Entry>| matches!(entry.settings.kind, Kind::PasswordFile(_));
        self.of_logins().find(|entry| is_file(entry) || entry.settings.options.stops_at_denial).is_some_and(is_file)
    }

    /// The source that makes this user of the password file a superuser.
    fn with_superuser(&self, user: &str) -> Option<&Arc<str>> {
        let names = |entry: &&Arc<Entry>| matches!(&entry.settings.kind, Kind::PasswordFile(all) if all.iter().any(|one| one == user));
        self.entries.iter().find(names).map(|entry| &entry.settings.name)
    }

    pub(crate) fn clear_caches(&self, user: Option<&str>) -> usize {
        self.entries.iter().map(|entry| entry.gate.clear(user)).sum()
    }
}

#[cfg(test)]
mod tests;

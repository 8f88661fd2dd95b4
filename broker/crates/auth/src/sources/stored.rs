//! Stored users as a source: `docs/internals/users.md`. Each login has the cluster thread read its user; roles are read only for a client
//! that has proven who it is, and only if no other client of this node has them.
//!
//! Deliberately absent: shards, and changes of records.

mod login;
#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex};

use futures_util::future::{LocalBoxFuture, try_join_all};
use mqtt_model::users::cache::{Cached, HashSamples, UserCache, Watched};
use mqtt_model::users::{Key, NAME_BYTES_MAX, PasswordHash, State, User};
use mqtt_runtime::mutex::lock;
use tokio::sync::{mpsc, oneshot};

pub use self::login::StoredLogin;
use super::{Attempt, Gate, LoginReply, Purpose, Role, Source, Sources};
use crate::checking::Task;
use crate::passwords::{Previous, why_unreadable};
use crate::{Login, Policy, Proofs, Review, ScramVerifier, Verifier, is_open_acl, wall_time};

/// The name of the source.
pub const NAME: &str = "auth.stored_users";

/// Why an administrator learns nothing of a user's login.
pub(crate) const UNREAD: &str = "the shard of its user or of a role does not answer";

/// Why the client of a certificate is refused.
pub(crate) const NOT_ENROLLED: &str =
    "the name in the certificate is no stored user; create it with `ctl user create --certificate`";

/// A record to be read. The sender is dropped if its shard does not answer.
type Lookup = (Arc<Watched>, oneshot::Sender<HashSamples>);

/// The source.
pub struct StoredUsers {
    cache: Arc<UserCache>,
    /// Each login has a reservation, which bounds them.
    lookups: mpsc::UnboundedSender<Lookup>,
    receiver: Mutex<Option<mpsc::UnboundedReceiver<Lookup>>>,
}

impl Policy {
    /// `None` unless `auth.stored_users` is set.
    pub fn stored_users(&self) -> Option<&StoredUsers> {
        self.sources.stored_users()
    }

    /// Whether the password file or the access control list names a user. No stored user can have that name.
    pub fn has_file_user(&self, name: &str) -> bool {
        self.has_password(name)
            || self.acl.as_ref().is_some_and(|acl| acl.knows(name) || acl.confinement_of(Some(name)).is_some())
    }

    /// Whether the user of a certificate may be connected without a record. It may not while roles are the only rules, because it would
    /// then have every topic.
    pub fn covers_certificate(&self, user: &str) -> bool {
        !self.acl.as_deref().is_some_and(is_open_acl) || self.has_file_user(user)
    }

    /// Whether clients can send the commands of dynamic security.
    pub fn takes_commands(&self) -> bool {
        self.stored_users().is_some()
    }
}

impl Sources {
    /// `None` unless `auth.stored_users` is set.
    pub fn stored_users(&self) -> Option<&StoredUsers> {
        self.entries.iter().find_map(|entry| (&*entry.source as &dyn std::any::Any).downcast_ref())
    }
}

impl StoredUsers {
    pub(super) fn new() -> StoredUsers {
        let (lookups, receiver) = mpsc::unbounded_channel();
        StoredUsers { cache: Arc::default(), lookups, receiver: Mutex::new(Some(receiver)) }
    }

    /// What the cluster thread needs to serve it; `None` after the first call.
    pub fn connect(&self) -> Option<(Arc<UserCache>, mpsc::UnboundedReceiver<Lookup>)> {
        Some((self.cache.clone(), lock(&self.receiver).take()?))
    }

    async fn read(&self, record: Arc<Watched>) -> Result<HashSamples, LoginReply> {
        let (answer, answered) = oneshot::channel();
        self.lookups.send((record, answer)).map_err(|_| LoginReply::Unavailable)?;
        answered.await.map_err(|_| LoginReply::Unavailable)
    }

    /// The login that a user would get now, for administrators; `None` if it is not stored. The error says why it would get none.
    pub(crate) async fn login_of(&self, name: &str, client_id: &str) -> Result<Option<Login>, &'static str> {
        if !may_be_name(name) {
            return Ok(None);
        }
        let record = self.cache.watch(Key::user(Arc::<str>::from(name)));
        self.read(record.clone()).await.map_err(|_| UNREAD)?;
        let login = StoredLogin::new(record.clone(), client_id.into(), None);
        match self.settle(&login, &record).await {
            Ok(Ok(login)) => Ok(login.role_names().is_some().then_some(*login)),
            Ok(Err(why)) => Err(why),
            Err(_) => Err(UNREAD),
        }
    }

    /// Sets [`Login::has_stored_namesake`].
    pub(super) async fn note_namesake(&self, login: &mut Login, attempt: &Attempt) -> Result<(), LoginReply> {
        // With `known_users`, the access control list has the name. The user name of CONNECT was looked up before any server was asked.
        let is_unasked = match login.issuer() {
            Some(issuer) => !issuer.settings.known_users,
            None => !login.is_of_certificate() && *login.user != *attempt.subject.username(),
        };
        if is_unasked && may_be_name(&login.user) {
            let record = self.cache.watch(Key::user(login.user.clone()));
            self.read(record.clone()).await?;
            let Cached::Read(version) = record.get() else { return Err(LoginReply::Unavailable) };
            login.has_stored_namesake = matches!(version.state, Some(State::Present(_) | State::Deleting { .. }));
        }
        Ok(())
    }

    /// Reads the roles of a new login. The inner error says why the user may not connect.
    async fn settle(
        &self,
        login: &StoredLogin,
        record: &Watched,
    ) -> Result<Result<Box<Login>, &'static str>, LoginReply> {
        loop {
            match login.review() {
                Review::Changed(login) => return Ok(Ok(login)),
                Review::Revoked(why) => return Ok(Err(why)),
                Review::Invalid => return Err(LoginReply::Unavailable),
                Review::Same => try_join_all(record.unread_roles().into_iter().map(|role| self.read(role))).await?,
            };
        }
    }

    async fn decide(&self, attempt: &Attempt) -> Result<LoginReply, LoginReply> {
        let name = match &attempt.purpose {
            Purpose::Certificate(name) => name.clone(),
            Purpose::Password(Proofs { own: None, .. }) if may_be_name(attempt.subject.username()) => {
                attempt.subject.username().into()
            }
            Purpose::Password(_) | Purpose::Token => return Ok(LoginReply::Unknown("")),
        };
        let record = self.cache.watch(Key::user(name));
        let samples = self.read(record.clone()).await?;
        let Cached::Read(version) = record.get() else { return Err(LoginReply::Unavailable) };
        let proof = match &attempt.purpose {
            Purpose::Password(of_file) => {
                let decoys = of_file.with_decoys_like(samples.iter().filter_map(|hash| parse(&hash.0)));
                Some(check_password(attempt, version.state.as_ref().and_then(State::user), decoys).await?)
            }
            _ => None,
        };
        let login = StoredLogin::new(record.clone(), attempt.subject.client_id.clone(), proof);
        Ok(self.settle(&login, &record).await?.map_or_else(LoginReply::Denied, LoginReply::Accepted))
    }
}

impl Source for StoredUsers {
    /// The rights come with the login. The health of the shards is the cluster's own, so nothing is probed.
    fn role(&self) -> Role {
        Role { logins: true, topics: false, is_remote: false }
    }

    fn log_in<'a>(&'a self, attempt: &'a Attempt, _: &'a Gate) -> LocalBoxFuture<'a, LoginReply> {
        Box::pin(async { self.decide(attempt).await.unwrap_or_else(|reply| reply) })
    }
}

/// The hash that the password matches. A refusal computes one hash for each of the `decoys`, whether or not the user exists.
async fn check_password(attempt: &Attempt, user: Option<&User>, decoys: Proofs) -> Result<PasswordHash, LoginReply> {
    let Some(user) = user else {
        attempt.decoys.replace(Some(decoys));
        return Err(LoginReply::Unknown("there is no such stored user"));
    };
    attempt.decoys.replace(Some(Proofs::default()));
    let own = user.password.as_ref().and_then(|hash| parse(&hash.0)).map(Arc::new);
    let previous = user
        .previous
        .as_ref()
        .filter(|previous| previous.until_ms.is_none_or(|until_ms| wall_time().as_millis() < u128::from(until_ms)));
    let before = previous.and_then(|previous| parse(&previous.hash.0)).map(|hash| Arc::new(Previous::of(hash)));
    let verify = async |proofs| attempt.verify(proofs, Task::ForeignHash).await.ok_or(LoginReply::Busy);
    let is_right = verify(decoys.in_favour_of(own.clone(), before.clone())).await?;
    let is_previous = is_right
        && match (own, before) {
            (_, None) => false,
            (Some(own), _) if own.is_fast() => !own.verify(&attempt.password),
            (own, _) => !verify(Proofs { own, ..Proofs::default() }).await?,
        };
    if is_previous {
        let (user, client_id) = (attempt.subject.username(), &*attempt.subject.client_id);
        tracing::info!(user, client_id, "a client has logged in with the previous password");
    }
    let hash = if is_previous { previous.map(|previous| &previous.hash) } else { user.password.as_ref() };
    hash.filter(|_| is_right).cloned().ok_or(LoginReply::Denied("wrong password for a stored user"))
}

/// Checks a hash before it is stored.
///
/// # Errors
/// Why no password could match it.
pub fn check_hash(text: &str) -> Result<(), &'static str> {
    parse(text).map(drop).ok_or_else(|| why_unreadable(text))
}

/// Whether a password matches a hash. It may take milliseconds.
pub fn verify(hash: &str, password: &[u8]) -> bool {
    parse(hash).is_some_and(|hash| hash.verify(password))
}

/// Whether a name is worth a read.
pub(crate) fn may_be_name(name: &str) -> bool {
    (1..=NAME_BYTES_MAX).contains(&name.len())
}

fn parse(hash: &str) -> Option<Verifier> {
    Verifier::parse(hash).or_else(|| ScramVerifier::parse(hash).map(Verifier::Scram))
}

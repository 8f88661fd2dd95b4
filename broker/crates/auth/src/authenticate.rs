//! Authenticates a CONNECT. What neither a certificate nor the password file decides at once goes through the sources.

use std::net::IpAddr;
use std::sync::Arc;

use mqtt_model::protocol::{Explained, ReasonCode};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::checking::{Checked, Verdict};
use super::scram::{Exchange, METHOD, ScramError, ScramVerifier};
use super::sources::{Entry, Kind, Purpose, Sources, Subject};
use super::{AuthHandle, HashId, Login, Policy, stored, tokens};

/// The credentials of a CONNECT.
#[derive(Clone, Copy, Debug, Default)]
pub struct Claim<'a> {
    /// The user name from a client certificate.
    pub certified: Option<&'a Arc<str>>,
    /// The listener accepts anonymous clients.
    pub anonymous: bool,
    /// Address of the client; `None` for this process.
    pub address: Option<IpAddr>,
    /// Authentication method and data (5.0).
    pub method: Option<(&'a str, Option<&'a [u8]>)>,
    /// The client id in CONNECT.
    pub client_id: &'a str,
    /// User name in CONNECT.
    pub user: Option<&'a str>,
    /// Password in CONNECT.
    pub password: &'a [u8],
    /// Bytes of the CONNECT that are stored while it waits.
    pub bytes: usize,
    /// What sources are told, if more is known than the above.
    pub subject: Option<&'a Arc<Subject>>,
}

impl Claim<'_> {
    fn subject(&self) -> Arc<Subject> {
        self.subject.cloned().unwrap_or_else(|| Arc::new(Subject::new(self.user, self.client_id, self.address)))
    }
}

/// The result of a CONNECT's authentication so far.
#[derive(Debug)]
pub enum AuthResult {
    /// The client has this login, if the policy [confirms](Policy::confirm) it.
    Accepted(Login),
    /// The client is refused with this reason code.
    Refused(Explained),
    /// A password is being checked.
    Pending {
        /// The claimed user name.
        user: Arc<str>,
        /// Receives whether the password is correct. An error means no.
        answer: oneshot::Receiver<Verdict>,
    },
    /// An exchange of AUTH packets starts; CONNECT had no authentication data.
    Method,
    /// An exchange of AUTH packets has started with the data in CONNECT.
    Challenge(Box<Exchange>),
}

impl AuthHandle {
    /// Starts the authentication of a CONNECT.
    pub fn begin(&self, policy: &Policy, claim: Claim<'_>, now: Instant) -> AuthResult {
        // As in Mosquitto, a certificate is enough, and the password is ignored.
        if let Some(user) = claim.certified {
            return self.check_certified(policy, user, &claim);
        }
        if let Some((method, data)) = claim.method {
            let words = match (method, &policy.passwords, !policy.sources.has_issuers()) {
                (METHOD, Some(_), _) => {
                    return match data.map(|first| exchange(policy, first)) {
                        None => AuthResult::Method,
                        Some(Ok(exchange)) => AuthResult::Challenge(Box::new(exchange)),
                        Some(Err(error)) => AuthResult::Refused(error.explained()),
                    };
                }
                (tokens::METHOD, _, false) => {
                    return match data {
                        Some(token) => self.check_token(policy, token, claim.subject(), claim.bytes),
                        None => {
                            let words = "send the token as the Authentication Data of CONNECT";
                            AuthResult::Refused(ReasonCode::NOT_AUTHORIZED.with_reason(words))
                        }
                    };
                }
                (_, None, true) => "no authentication method is known here",
                (_, Some(_), true) => "the only supported authentication method is SCRAM-SHA-256",
                (_, None, false) => "the only supported authentication method is OAUTH2-JWT",
                (_, Some(_), false) => "the supported authentication methods are SCRAM-SHA-256 and OAUTH2-JWT",
            };
            return AuthResult::Refused(ReasonCode::BAD_AUTHENTICATION_METHOD.with_reason(words));
        }
        match name_to_check(policy, &claim) {
            Some(user) if policy.has_users() => match self.check_password(policy, user, &claim, now) {
                Checked::Right(hash) => AuthResult::Accepted(Login::of_password(user.into(), Some(hash))),
                Checked::Wait(answer) => AuthResult::Pending { user: user.into(), answer },
                Checked::Busy => AuthResult::Refused(busy()),
            },
            _ if claim.anonymous => AuthResult::Accepted(Login::anonymous()),
            None => {
                let why = "the broker accepts no anonymous clients: send a user name and a password";
                AuthResult::Refused(ReasonCode::NOT_AUTHORIZED.with_reason(why))
            }
            Some(_) => AuthResult::Refused(ReasonCode::BAD_USER_NAME_OR_PASSWORD.into()),
        }
    }

    /// The user of a certificate needs no record if other rules can cover it, but one that it has applies.
    fn check_certified(&self, policy: &Policy, user: &Arc<str>, claim: &Claim<'_>) -> AuthResult {
        if policy.stored_users().is_none() || policy.has_file_user(user) || !stored::may_be_name(user) {
            return AuthResult::Accepted(Login::of_certificate(user.clone()));
        }
        // Refusals count for this user, and not for all that send no name from the same address.
        let subject = Arc::new(Subject { username: Some(user.clone()), ..Subject::clone(&claim.subject()) });
        let bytes = claim.bytes + claim.user.map_or(0, str::len) + claim.password.len();
        match policy.sources.log_in(&self.checker, subject, &[], Purpose::Certificate(user.clone()), bytes) {
            Checked::Wait(answer) => AuthResult::Pending { user: user.clone(), answer },
            Checked::Right(_) | Checked::Busy => AuthResult::Refused(busy()),
        }
    }

    fn check_password(&self, policy: &Policy, user: &str, claim: &Claim<'_>, now: Instant) -> Checked {
        let proofs = policy.passwords.as_ref().map(|passwords| passwords.proofs_of(user)).unwrap_or_default();
        if !policy.sources.has_other_users() {
            return self.checker.check(claim.address, user, proofs, claim.password, claim.bytes, now);
        }
        let is_of_file = proofs.own.is_some() && policy.sources.begins_with_password_file();
        if is_of_file
            && let Some(hash) = self.checker.recognizes((claim.address, user), proofs.clone(), claim.password, now)
        {
            return Checked::Right(hash);
        }
        policy.sources.log_in(&self.checker, claim.subject(), claim.password, Purpose::Password(proofs), claim.bytes)
    }

    /// Has a signed token checked that came as Authentication Data.
    pub fn check_token(&self, policy: &Policy, token: &[u8], subject: Arc<Subject>, bytes: usize) -> AuthResult {
        match policy.sources.log_in(&self.checker, subject, token, Purpose::Token, bytes) {
            Checked::Wait(answer) => AuthResult::Pending { user: "".into(), answer },
            Checked::Right(_) | Checked::Busy => AuthResult::Refused(busy()),
        }
    }

    /// Takes a login through the sources again, up to its own; `None` if no server has a say in it. An attempt that `is_repeated` asks
    /// nobody while an earlier source is known to be out.
    pub fn prove_again(&self, policy: &Policy, login: &Login, client: Subject, is_repeated: bool) -> Option<Checked> {
        let (credentials, entries) = (login.credentials.as_ref()?, &policy.sources.entries);
        let own = entries.iter().position(|entry| login.source.as_ref() == Some(&entry.settings.name))?;
        if is_repeated && entries[..own].iter().any(|entry| entry.can_block() && entry.status().outage.is_some()) {
            return Some(Checked::Busy);
        }
        let sources = Sources { entries: entries[..=own].into(), ..policy.sources.clone() };
        let subject = Arc::new(Subject { username: credentials.username.clone(), ..client });
        let proofs = policy.passwords.as_ref().map(|file| file.proofs_of(subject.username())).unwrap_or_default();
        Some(sources.log_in(&self.checker, subject, &credentials.password, Purpose::Password(proofs), 0))
    }

    /// Like [`Exchange::finish`], with the login. Counts one with the previous password.
    ///
    /// # Errors
    /// If the message is invalid or the proof is wrong.
    pub fn finish(&self, exchange: &Exchange, last: &[u8]) -> Result<(String, Login), ScramError> {
        let (last, previous) = exchange.judge(last)?;
        if let Some(previous) = previous {
            self.checker.note_previous(&exchange.user, previous);
        }
        let verifier = previous.and_then(|previous| previous.scram.as_ref()).unwrap_or(&exchange.verifier);
        Ok((last, Login::of_password((*exchange.user).into(), Some(HashId::of_scram(verifier)))))
    }

    /// Asks when the proof of an exchange may be judged, which is later after wrong ones. `None` means now. `bytes` is the memory that
    /// the client uses while it waits.
    ///
    /// # Errors
    /// If too many clients wait.
    pub fn turn_of_proof(
        &self,
        exchange: &Exchange,
        address: Option<IpAddr>,
        bytes: usize,
        now: Instant,
    ) -> Result<Option<oneshot::Receiver<Verdict>>, Explained> {
        match self.checker.turn(address, &exchange.user, bytes, now) {
            Checked::Right(_) => Ok(None),
            Checked::Wait(delay) => Ok(Some(delay)),
            Checked::Busy => Err(busy()),
        }
    }
}

/// The user name under which a CONNECT is checked; `None` if it is an anonymous one.
fn name_to_check<'a>(policy: &Policy, claim: &Claim<'a>) -> Option<&'a str> {
    let wants_login = !(claim.anonymous && claim.password.is_empty());
    let may_know_it = |entry: &Arc<Entry>| match entry.settings.kind {
        Kind::PasswordFile(_) | Kind::StoredUsers => false,
        // A token names its user itself, so MQTT 5.0 needs no user name.
        Kind::Jwt(_) => !claim.password.is_empty(),
        Kind::LoginServer(_) => wants_login && claim.user.is_some(),
        // A server may know the client by its id or its certificate.
        _ => wants_login,
    };
    // Some firmware always sends the field, so an empty name is none.
    claim.user.filter(|user| !user.is_empty()).or_else(|| policy.sources.of_logins().any(may_know_it).then_some(""))
}

/// Starts an exchange with the client's first message.
///
/// # Errors
/// If `first` is not a valid first message.
pub fn exchange(policy: &Policy, first: &[u8]) -> Result<Exchange, ScramError> {
    let passwords = policy.passwords.as_ref();
    let find = |user: &str| passwords.and_then(|users| users.scram_of(user)).map(|found| ScramVerifier::clone(found));
    let decoy = |user: &str| passwords.map(|users| users.scram_decoy(user)).unwrap_or_default();
    let mut exchange = Exchange::begin(first, find, decoy)?;
    exchange.previous = passwords.and_then(|users| users.previous_of(&exchange.user)).cloned();
    Ok(exchange)
}

impl Policy {
    /// Whether a source is that of the stored users, whose outage is one of the cluster.
    pub fn is_in_cluster(&self, source: &str) -> bool {
        source == stored::NAME
    }
}

impl ScramError {
    /// The reason code for the client. It does not tell whether the user name or the proof is wrong.
    pub fn explained(self) -> Explained {
        ReasonCode::NOT_AUTHORIZED.with_reason(match self {
            ScramError::Malformed => {
                "the Authentication Data is not a valid SCRAM-SHA-256 message without channel binding"
            }
            ScramError::Refused => "the user or the password is wrong",
        })
    }
}

/// The refusal of a client whose password cannot wait.
pub fn busy() -> Explained {
    ReasonCode::SERVER_BUSY.with_reason("too many passwords are waiting to be checked; try again in a moment")
}

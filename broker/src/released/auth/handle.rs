//! A worker's access to the policy, and the authentication of a CONNECT.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use mqtt_auth::{self as inner, Exchange, ScramError};
use mqtt_model::protocol::{Explained, ReasonCode};
use mqtt_runtime::rate::LimitedUsers;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use super::checking::{PasswordChecker, Verdict, forward_verdict};
use super::limits::ClientLimits;
use super::policy::Policy;
use crate::released::convert::{fields, variants};
use crate::released::forward::unless;
use crate::released::inline_task;

/// The credentials of a CONNECT.
#[derive(Clone, Copy, Debug)]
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
}

/// The result of a CONNECT's authentication so far.
#[derive(Debug)]
pub enum AuthResult {
    /// The client is authenticated; `None`: anonymous.
    Accepted(Option<Arc<str>>),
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

/// A worker's access to the policy.
#[derive(Clone)]
pub struct AuthHandle {
    policy: watch::Receiver<Arc<Policy>>,
    checker: Arc<PasswordChecker>,
    inner: inner::AuthHandle,
}

impl AuthHandle {
    /// Follows the changes of `policy`.
    pub fn new(policy: watch::Receiver<Arc<Policy>>, checker: Arc<PasswordChecker>) -> AuthHandle {
        let mut from = policy.clone();
        let (to, followed) = watch::channel(Arc::new(from.borrow_and_update().inner()));
        inline_task::spawn(async move {
            while let Some(Ok(())) = unless(to.closed(), from.changed()).await {
                let policy = from.borrow_and_update().inner();
                to.send_replace(Arc::new(policy));
            }
        });
        AuthHandle { inner: inner::AuthHandle::new(followed, checker.inner.clone()), policy, checker }
    }

    /// Accepts every client.
    pub fn open(limits: ClientLimits) -> AuthHandle {
        let (_, policy) = watch::channel(Arc::new(Policy { limits, ..Policy::default() }));
        AuthHandle::new(policy, Arc::new(PasswordChecker::idle()))
    }

    /// The policy in force.
    pub fn policy(&mut self) -> Arc<Policy> {
        self.policy.borrow_and_update().clone()
    }

    /// The bounds on clients that are in force.
    pub fn limits(&self) -> ClientLimits {
        self.policy.borrow().limits.clone()
    }

    /// Whether the password file is the only source of users, and does not have this one.
    pub fn is_removed(&self, user: &str) -> bool {
        self.inner.is_removed(user)
    }

    /// Whether the policy has changed since the last [`AuthHandle::policy`].
    pub fn has_changed(&self) -> bool {
        self.policy.has_changed().unwrap_or(false)
    }

    /// The connected users that have limits.
    pub fn limited_users(&self) -> &LimitedUsers {
        self.inner.limited_users()
    }

    /// Checks passwords.
    pub fn checker(&self) -> &PasswordChecker {
        &self.checker
    }

    /// Starts the authentication of a CONNECT.
    pub fn begin(&self, policy: &Policy, claim: Claim<'_>, now: Instant) -> AuthResult {
        self.inner.begin(&policy.inner(), claim.into(), now).into()
    }

    /// Has a signed token checked that came as Authentication Data.
    pub fn check_token(
        &self,
        policy: &Policy,
        token: &[u8],
        address: Option<IpAddr>,
        bytes: usize,
        _now: Instant,
    ) -> AuthResult {
        self.inner
            .check_token(&policy.inner(), token, inner::sources::Subject::new(None, "", address).into(), bytes)
            .into()
    }

    /// Like [`Exchange::finish`], and counts a login with the previous password.
    ///
    /// # Errors
    /// If the message is invalid or the proof is wrong.
    #[doc(hidden)]
    pub fn finish(&self, exchange: &Exchange, last: &[u8]) -> Result<String, ScramError> {
        self.inner.finish(exchange, last)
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
        Ok(self.inner.turn_of_proof(exchange, address, bytes, now)?.map(forward_verdict))
    }
}

impl fmt::Debug for AuthHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

impl From<AuthHandle> for inner::AuthHandle {
    fn from(handle: AuthHandle) -> Self {
        handle.inner
    }
}

impl<'a> From<Claim<'a>> for inner::Claim<'a> {
    fn from(claim: Claim<'a>) -> Self {
        fields!(claim => Self {
            certified, anonymous, address, method, client_id, user, password, bytes;
            ..Self::default()
        })
    }
}

impl From<inner::AuthResult> for AuthResult {
    fn from(result: inner::AuthResult) -> Self {
        variants!(result: inner::AuthResult => AuthResult {
            Accepted(user), Refused(why), Method, Challenge(exchange);
            inner::AuthResult::Pending { user, answer, .. } => AuthResult::Pending { user, answer: forward_verdict(answer) },
            _ => AuthResult::Refused(ReasonCode::NOT_AUTHORIZED.into()),
        })
    }
}

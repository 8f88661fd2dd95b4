//! The users of a password file.

use std::fmt;
use std::sync::Arc;

use mqtt_auth::{self as inner, PasswordError, ScramVerifier, Verifier, Warning};

use super::server::{LoginServer, Question};
use super::tokens::Issuer;

/// The users of a file.
#[derive(Clone, Default)]
pub struct Passwords {
    pub(super) inner: Arc<inner::Passwords>,
    devices: Option<Arc<Passwords>>,
}

/// The hashes and issuers that a password is checked against. A refusal takes equally long for all user names, whether or not
/// the user exists, even if the file has different kinds of hashes.
#[derive(Clone, Debug, Default)]
pub struct Proofs {
    /// The issuers whose signed tokens are accepted in place of a password.
    pub issuers: Arc<[Arc<Issuer>]>,
    /// The server that decides if nothing else does, and the question without the password.
    pub server: Option<(Arc<LoginServer>, Question)>,
    /// The user's hash; `None` if there is no such user.
    pub own: Option<Arc<Verifier>>,
    inner: inner::Proofs,
}

impl Passwords {
    /// Parses a password file.
    ///
    /// # Errors
    /// The first invalid line.
    pub fn parse(text: &str) -> Result<Passwords, PasswordError> {
        Ok(Passwords { inner: Arc::new(inner::Passwords::parse(text)?), devices: None })
    }

    /// This file's users, and for all other names those of `devices`.
    #[doc(hidden)]
    pub fn with_devices(&self, devices: Option<Arc<Passwords>>) -> Passwords {
        let inner = self.inner.with_devices(devices.as_ref().map(|devices| devices.inner.clone()));
        Passwords { inner: Arc::new(inner), devices }
    }

    /// The file that [`Passwords::with_devices`] has added.
    #[doc(hidden)]
    pub fn devices(&self) -> Option<&Arc<Passwords>> {
        self.devices.as_ref()
    }

    /// Checks that this file, which is to replace `previous`, was not read while it was being written.
    ///
    /// # Errors
    /// If it ends, without a line break, in a short hash of a user who had a longer one.
    pub fn check_complete(&self, previous: &Passwords) -> Result<(), PasswordError> {
        self.inner.check_complete(&previous.inner)
    }

    /// Lines of the file that probably do not do what their author expects.
    pub fn warnings(&self) -> &[Warning] {
        self.inner.warnings()
    }

    /// The user's password hash.
    pub fn password_of(&self, user: &str) -> Option<&Arc<Verifier>> {
        self.inner.password_of(user)
    }

    /// The hashes for a check of this user name.
    pub fn proofs_of(&self, user: &str) -> Proofs {
        let inner = self.inner.proofs_of(user);
        Proofs { own: inner.own.clone(), inner, ..Proofs::default() }
    }

    /// The SCRAM verifier for an unknown user: always the same on every node with this file.
    pub fn scram_decoy(&self, user: &str) -> ScramVerifier {
        self.inner.scram_decoy(user)
    }

    /// The user's SCRAM verifier.
    pub fn scram_of(&self, user: &str) -> Option<&Arc<ScramVerifier>> {
        self.inner.scram_of(user)
    }

    /// Whether the file has no users.
    pub fn is_empty(&self) -> bool {
        self.inner.is_empty()
    }

    /// Whether the user exists.
    pub fn contains(&self, user: &str) -> bool {
        self.inner.contains(user)
    }

    pub(crate) fn of(inner: Arc<inner::Passwords>) -> Arc<Passwords> {
        Arc::new(Passwords { devices: inner.devices().cloned().map(Passwords::of), inner })
    }
}

impl fmt::Debug for Passwords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

impl Proofs {
    /// Whether the password is correct. Takes milliseconds.
    pub fn verify(&self, password: &[u8]) -> bool {
        inner::Proofs::from(self.clone()).verify(password)
    }
}

impl From<Proofs> for inner::Proofs {
    fn from(proofs: Proofs) -> Self {
        let mut inner = proofs.inner;
        inner.own = proofs.own;
        inner
    }
}

//! What a connection knows of its stored user, and what follows when that has changed.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use mqtt_model::users::cache::{Cached, Version, Watched};
use mqtt_model::users::{PasswordHash, Record, Role, State};

use super::{NAME, roles};
use crate::sources::{Ruling, Subject, TopicRequest};
use crate::{Granted, Login, wall_time};

static RESTRICTED: LazyLock<Arc<Granted>> = LazyLock::new(|| Arc::new(Granted::restricted()));
static SOURCE: LazyLock<Arc<str>> = LazyLock::new(|| NAME.into());

/// The login of a stored user, or of a certificate that may get a record later.
#[derive(Clone, Debug)]
pub struct StoredLogin {
    record: Arc<Watched>,
    client_id: Arc<str>,
    /// The hash that its password has matched; `None` for a certificate.
    proof: Option<PasswordHash>,
    /// The user and its roles as they are in force for the connection.
    user: Option<Arc<Version>>,
    roles: Box<[Arc<Version>]>,
}

/// How a login compares with what the node knows now.
#[derive(Debug)]
pub enum Review {
    /// Nothing has changed, or a new role has yet to be read.
    Same,
    /// This login takes its place.
    Changed(Box<Login>),
    /// The client may not be connected, for this reason.
    Revoked(&'static str),
    /// The node may have missed a revocation.
    Invalid,
}

impl StoredLogin {
    /// One without rights, which it gets from its first review.
    pub(super) fn new(record: Arc<Watched>, client_id: Arc<str>, proof: Option<PasswordHash>) -> StoredLogin {
        StoredLogin { record, client_id, proof, user: None, roles: Box::default() }
    }

    /// Compares it with the records.
    pub fn review(&self) -> Review {
        let Cached::Read(user) = self.record.get() else { return Review::Invalid };
        if let Some(why) = self.revocation(user.state.as_ref()) {
            return Review::Revoked(why);
        }
        let mut roles = Vec::with_capacity(user.roles.len());
        for role in &user.roles {
            match role.get() {
                Cached::Read(role) => roles.push(role),
                Cached::Unread => return Review::Same,
                Cached::Invalid => return Review::Invalid,
            }
        }
        let in_force = self.user.iter().chain(&self.roles).map(Arc::as_ptr);
        if in_force.eq([&user].into_iter().chain(&roles).map(Arc::as_ptr)) {
            return Review::Same;
        }
        let valid_for = self.time_left(user.state.as_ref()).unwrap_or(Duration::MAX);
        let stored = StoredLogin { user: Some(user), roles: roles.into(), ..self.clone() };
        Review::Changed(Box::new(Login {
            user: self.record.key.name.clone(),
            valid_for,
            granted: stored.has_record().then(|| RESTRICTED.clone()),
            source: Some(SOURCE.clone()),
            stored: Some(Arc::new(stored)),
            ..Login::default()
        }))
    }

    /// False for a certificate whose user is not stored.
    pub(crate) fn has_record(&self) -> bool {
        self.user.as_ref().is_some_and(|user| user.state.is_some())
    }

    /// What its roles say of a topic or a filter.
    pub(in crate::sources) fn decide(&self, subject: &Subject, request: TopicRequest<'_>) -> Ruling {
        let names = self.user.iter().flat_map(|user| &user.roles).map(|role| &*role.key.name);
        let roles = names.zip(&self.roles).filter_map(|(name, version)| Some((name, role_of(version)?)));
        roles::decide(roles, (&self.record.key.name, &subject.client_id), request)
    }

    /// For how long its password is still valid, if that is the previous one and has an end.
    fn time_left(&self, state: Option<&State>) -> Option<Duration> {
        let user = state?.user().filter(|user| self.proof.is_some() && user.password != self.proof)?;
        Some(Duration::from_millis(user.previous.as_ref()?.until_ms?).saturating_sub(wall_time()))
    }

    fn revocation(&self, state: Option<&State>) -> Option<&'static str> {
        let Some(user) = state.and_then(State::user) else {
            return (state.is_some() || self.proof.is_some() || self.has_record()).then_some("the user is deleted");
        };
        if user.disabled {
            Some("the user is disabled")
        } else if user.client_id.as_ref().is_some_and(|id| *id != self.client_id) {
            Some("the user is tied to another client id")
        } else {
            let is_replaced = self.proof.as_ref().is_some_and(|proof| user.hashes().all(|hash| hash != proof));
            is_replaced.then_some("the user has another password now")
        }
    }
}

fn role_of(version: &Version) -> Option<&Role> {
    if let Some(State::Present(Record::Role(role))) = &version.state { Some(role) } else { None }
}

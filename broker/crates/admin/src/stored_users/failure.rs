//! Why a user or a role is not read or changed.

use std::fmt;

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use mqtt_cluster::node::users::UserFailure;
use mqtt_shard::users::{Key, Kind};

use crate::refuse;

#[derive(Clone, Debug)]
pub(crate) enum Failure {
    Invalid(String),
    Forbidden(String),
    NotFound(Key),
    UnknownRole(String),
    Conflict(String),
    /// It was only to be created.
    Exists(Key),
    /// An import has met a deleted user.
    Deleted(Key),
    /// It is not at the revision that was named.
    Stale(Key),
    Full,
    Unavailable(String),
}

pub(super) fn noun(kind: Kind) -> &'static str {
    match kind {
        Kind::User => "stored user",
        Kind::Role => "role",
    }
}

impl Failure {
    pub(crate) fn invalid(what: impl fmt::Display) -> Failure {
        Failure::Invalid(what.to_string())
    }

    pub(super) fn unavailable(what: impl fmt::Display) -> Failure {
        Failure::Unavailable(what.to_string())
    }
}

impl From<UserFailure> for Failure {
    fn from(failure: UserFailure) -> Failure {
        match failure {
            UserFailure::Invalid { why, .. } => Failure::Invalid(why),
            UserFailure::Unavailable => Failure::unavailable(failure),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Invalid(what)
            | Failure::Forbidden(what)
            | Failure::Conflict(what)
            | Failure::Unavailable(what) => f.write_str(what),
            Failure::NotFound(Key { kind, name }) => write!(f, "there is no {} {name:?}", noun(*kind)),
            Failure::UnknownRole(name) => write!(f, "there is no role {name:?}; create it first"),
            Failure::Exists(Key { kind, name }) => {
                write!(f, "the {} {name:?} exists with other settings; change it, or choose another name", noun(*kind))
            }
            Failure::Deleted(key) => write!(f, "the stored user {:?} was deleted; set restore_deleted", key.name),
            Failure::Stale(Key { kind, name }) => {
                write!(f, "the {} {name:?} has changed meanwhile; read it again", noun(*kind))
            }
            Failure::Full => f.write_str("the cluster has no space or memory for it; see `mqtt-broker ctl status`"),
        }
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let status = match self {
            Failure::Invalid(_) => StatusCode::BAD_REQUEST,
            Failure::Forbidden(_) => StatusCode::FORBIDDEN,
            Failure::NotFound(_) => StatusCode::NOT_FOUND,
            Failure::UnknownRole(_) | Failure::Conflict(_) | Failure::Deleted(_) => StatusCode::CONFLICT,
            Failure::Exists(_) | Failure::Stale(_) => StatusCode::PRECONDITION_FAILED,
            Failure::Full => StatusCode::INSUFFICIENT_STORAGE,
            Failure::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        refuse(status, &self.to_string())
    }
}

//! Why a database has not done what it was asked, and whether to ask again.

use std::error::Error as _;
use std::io;
use std::time::Duration;

use tokio_postgres::error::SqlState;

/// Why a connection was not made, or a request was not carried out.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Nobody knows whether it was carried out, or the database refuses everything at the moment.
    #[error("{0}")]
    Away(String),
    /// The database has no space.
    #[error("{0}")]
    Full(String),
    /// The server or a file has a setting that is not safe or does not work.
    #[error("{0}")]
    Misconfigured(String),
    /// The server has refused it, and will do so again.
    #[error("{0}")]
    Refused(String),
}

/// An error with its causes.
pub fn words(error: &tokio_postgres::Error) -> String {
    let causes = std::iter::successors(error.source(), |&cause| cause.source());
    causes.fold(error.to_string(), |words, cause| format!("{words}: {cause}"))
}

impl Error {
    /// The server has not answered in time.
    pub fn late(limit: Duration) -> Error {
        Error::Away(format!("no answer within {} seconds", limit.as_secs()))
    }

    /// The proxies of providers report an internal error while their server starts or their pool is full.
    pub fn of_login(error: tokio_postgres::Error) -> Error {
        match error.code() == Some(&SqlState::INTERNAL_ERROR) {
            true => Error::Away(words(&error)),
            false => error.into(),
        }
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Error {
        Error::Away(error.to_string())
    }
}

impl From<tokio_postgres::Error> for Error {
    fn from(error: tokio_postgres::Error) -> Error {
        let reason = words(&error);
        let Some(state) = error.code() else { return Error::Away(reason) };
        match (state.code(), state.code().get(..2)) {
            ("53100", _) => Error::Full(reason),
            // The connection, a standby or a transaction's timeout, a conflict, resources, locks, an administrator, the server's system.
            (_, Some("08" | "25" | "40" | "53" | "55" | "57" | "58")) => Error::Away(reason),
            _ => Error::Refused(reason),
        }
    }
}

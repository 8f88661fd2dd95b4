//! The way to a PostgreSQL server: a [`Url`] with the meaning that libpq gives it, and a [`Connector`] that finds the host which takes
//! writes, and logs in. The broker's client of Redis uses [`socket`] and [`tls`] too, so that both databases are verified alike.
//!
//! Deliberately absent: tables, transactions, and when to try again.

mod connector;
mod error;
mod guard;
pub mod limits;
pub mod socket;
pub mod tls;
mod url;

pub use connector::{Connector, Login, commit_durably};
pub use error::{Error, words};
pub use url::{Host, Url};

/// The names that a program's configuration has for the settings which errors mention.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keys {
    /// The URL.
    pub url: &'static str,
    /// The file with the server's certificate authority.
    pub ca_file: &'static str,
    /// The setting that chooses the schema.
    pub schema: &'static str,
}

//! The types of `auth` that contain limits, an issuer or a login server.

#![allow(clippy::needless_update, unreachable_patterns, reason = "the inner types may grow")]

pub(crate) mod checking;
pub(crate) mod handle;
pub(crate) mod limits;
pub(crate) mod passwords;
pub(crate) mod policy;
pub(crate) mod server;
pub(crate) mod tokens;

//! Settings that change without a restart.

pub use mqtt_node::reload::{LOG_FILTER_DEFAULT, ReloadRequest, Report, SetLogFilter, read_acl};

pub use crate::released::reload::{AdminTokens, Reloader, read_passwords};

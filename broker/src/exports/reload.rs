//! Settings that change without a restart.

pub use mqtt_node::reload::{
    AdminTokens, LOG_FILTER_DEFAULT, ReloadRequest, Reloader, Report, SetLogFilter, read_acl, read_passwords,
};

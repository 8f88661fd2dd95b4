//! Environment variables that stand in for the files with credentials, as in a container without mounted files. In the configuration,
//! such a variable is a path: its name behind a `$`.

use std::env;
use std::io;
use std::path::{Path, PathBuf};

use crate::bounded_file;
use crate::limits::VALUE_FILE_BYTES_MAX;

/// The name of the only user.
pub const USER: &str = "MQTT_BROKER_USER";
/// The password of that user.
pub const PASSWORD: &str = "MQTT_BROKER_PASSWORD";
/// The token of the admin API.
pub const ADMIN_TOKEN: &str = "MQTT_BROKER_ADMIN_TOKEN";

/// The path that stands for a variable, if that is set.
pub fn path(name: &str) -> Option<PathBuf> {
    env::var_os(name).map(|_| format!("${name}").into())
}

/// Whether a path stands for this variable.
pub fn is_path_of(name: &str, path: &Path) -> bool {
    path.to_str().and_then(|path| path.strip_prefix('$')) == Some(name)
}

/// The value of a variable. An error never shows it.
pub fn value(name: &str) -> io::Result<String> {
    env::var(name).map_err(|_| io::Error::other(format!("{name} is not set, or is not UTF-8")))
}

/// The admin token in a file, or in its variable.
pub fn read_admin_token(path: &Path) -> io::Result<String> {
    match is_path_of(ADMIN_TOKEN, path) {
        true => value(ADMIN_TOKEN),
        false => bounded_file::read_to_string(path, VALUE_FILE_BYTES_MAX),
    }
}

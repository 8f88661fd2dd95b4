//! The user and the admin token of environment variables, in place of the files for them.

use std::path::PathBuf;

use mqtt_runtime::credential_variables::{self as variables, ADMIN_TOKEN, PASSWORD, USER};

use super::{Config, ConfigError};

/// The password file, or what stands for the user of the variables.
pub(super) fn password_file(file: Option<PathBuf>) -> Result<Option<PathBuf>, ConfigError> {
    match (variables::path(USER), variables::path(PASSWORD), file) {
        (None, None, file) => Ok(file),
        (Some(user), Some(_), None) => Ok(Some(user)),
        (Some(_), Some(_), Some(file)) => {
            let remedy = format!("it contradicts {USER}; add that user to the file, and unset the variables");
            Err(ConfigError::value("auth.password_file", file.display(), &remedy))
        }
        _ => Err(ConfigError::value(USER, format!("and {PASSWORD}"), "set both, or neither")),
    }
}

pub(super) fn warning(config: &Config) -> Option<String> {
    variables::path(ADMIN_TOKEN).filter(|_| config.admin.is_none()).map(|_| {
        format!("{ADMIN_TOKEN} is set, but there is no admin server; set MQTT_BROKER_ADMIN too, to 0.0.0.0:8080 in a container")
    })
}

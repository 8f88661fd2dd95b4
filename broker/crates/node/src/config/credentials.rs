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
        (user, ..) => {
            let missing = if user.is_none() { USER } else { PASSWORD };
            Err(ConfigError::value(
                missing,
                "is empty or not set",
                &format!("set both {USER} and {PASSWORD}, or neither"),
            ))
        }
    }
}

/// What stands for the token of the variable, or else the file.
pub(super) fn token_file(file: Option<PathBuf>) -> Result<Option<PathBuf>, ConfigError> {
    if variables::value(ADMIN_TOKEN).is_ok_and(|token| !token.is_ascii()) {
        return Err(ConfigError::value(ADMIN_TOKEN, "is not ASCII", "choose a token that fits into an HTTP header"));
    }
    Ok(variables::path(ADMIN_TOKEN).or(file))
}

pub(super) fn warning(config: &Config) -> Option<String> {
    variables::path(ADMIN_TOKEN).filter(|_| config.admin.is_none()).map(|_| {
        format!("{ADMIN_TOKEN} is set, but there is no admin server; set MQTT_BROKER_ADMIN too, to 0.0.0.0:8080 in a container")
    })
}

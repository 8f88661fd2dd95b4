//! The user and the admin token of environment variables.

use std::env;
use std::ffi::OsString;
use std::path::Path;

use mqtt_runtime::credential_variables::{ADMIN_TOKEN, PASSWORD, Secret, USER};

use super::{Config, ConfigError};

/// The only user of a broker without a password file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// `MQTT_BROKER_USER`.
    pub name: String,
    /// `MQTT_BROKER_PASSWORD`.
    pub password: Secret,
}

/// The variables with credentials that are set and not empty.
#[derive(Default)]
pub struct Credentials {
    user: Option<OsString>,
    password: Option<OsString>,
    admin_token: Option<OsString>,
}

impl Credentials {
    /// Reads the environment.
    pub fn of_process() -> Credentials {
        let [user, password, admin_token] =
            [USER, PASSWORD, ADMIN_TOKEN].map(|name| env::var_os(name).filter(|value| !value.is_empty()));
        Credentials { user, password, admin_token }
    }

    /// The user, if both name and password are set.
    ///
    /// # Errors
    /// If there is a password file too, or a value is not UTF-8.
    pub fn user(&self, password_file: Option<&Path>) -> Result<Option<User>, ConfigError> {
        let (Some(name), Some(password)) = (&self.user, &self.password) else { return Ok(None) };
        if let Some(file) = password_file {
            let remedy = format!("it contradicts {USER}; add that user to the file, and unset the variables");
            return Err(ConfigError::value("auth.password_file", file.display(), &remedy));
        }
        let text = |variable, value: &OsString| {
            value
                .clone()
                .into_string()
                .map_err(|_| ConfigError::value(variable, "is not UTF-8", "choose another value"))
        };
        Ok(Some(User { name: text(USER, name)?, password: Secret(text(PASSWORD, password)?) }))
    }

    /// The admin token, if it is set.
    ///
    /// # Errors
    /// If no request could bear it.
    pub fn admin_token(&self) -> Result<Option<Secret>, ConfigError> {
        let Some(token) = &self.admin_token else { return Ok(None) };
        match token.to_str().filter(|token| token.is_ascii()).map(str::trim) {
            None => {
                Err(ConfigError::value(ADMIN_TOKEN, "is not ASCII", "choose a token that fits into an HTTP header"))
            }
            Some("") => Err(ConfigError::value(ADMIN_TOKEN, "is blank", "set it to a token, or unset it")),
            Some(token) => Ok(Some(Secret(token.to_owned()))),
        }
    }

    /// Warnings about variables that have no effect.
    pub(super) fn warnings(&self, config: &Config) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.user.is_some() != self.password.is_some() {
            let (set, missing) = if self.user.is_some() { (USER, PASSWORD) } else { (PASSWORD, USER) };
            warnings.push(format!("{set} is ignored, because {missing} is empty or not set; set both, or neither"));
        }
        if self.admin_token.is_some() && config.admin.is_none() {
            warnings.push(format!(
                "{ADMIN_TOKEN} is set, but there is no admin server; set MQTT_BROKER_ADMIN too, to 0.0.0.0:8080 in a container"
            ));
        }
        warnings
    }
}

//! The user and the admin token of environment variables.

use std::path::{Path, PathBuf};

use mqtt_runtime::credential_variables::{
    ADMIN_TOKEN, ADMIN_TOKEN_FILE, PASSWORD, Secret, USER, USER_FILE, USER_PASSWORD_FILE, Variable,
};

use super::{Config, ConfigError};

/// With `true`, a final line break in `MQTT_BROKER_PASSWORD` is part of the password.
pub const PASSWORD_VERBATIM: &str = "MQTT_BROKER_PASSWORD_VERBATIM";

/// The only user of a broker without a password file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// `MQTT_BROKER_USER`.
    pub name: String,
    /// `MQTT_BROKER_PASSWORD`.
    pub password: Secret,
}

/// The variables with credentials that are set and not empty.
pub struct Credentials {
    user: Option<Variable>,
    password: Option<Variable>,
    admin_token: Option<Variable>,
    /// The password as it is in its variable, with [`PASSWORD_VERBATIM`].
    exact_password: Option<Secret>,
}

impl Credentials {
    /// Reads the environment.
    pub fn of_process() -> Credentials {
        let keeps_line_break = std::env::var(PASSWORD_VERBATIM).is_ok_and(|value| value == "true");
        let exact_password = std::env::var(PASSWORD).ok().filter(|text| keeps_line_break && !text.is_empty());
        Credentials {
            user: Variable::find(USER, USER_FILE),
            password: Variable::find(PASSWORD, USER_PASSWORD_FILE),
            admin_token: Variable::find(ADMIN_TOKEN, ADMIN_TOKEN_FILE),
            exact_password: exact_password.map(Secret),
        }
    }

    /// The user, if both name and password are set.
    ///
    /// # Errors
    /// If there is a password file too, or a value cannot be read.
    pub fn user(&self, password_file: Option<&Path>) -> Result<Option<User>, ConfigError> {
        let (Some(name), Some(password)) = (&self.user, &self.password) else { return Ok(None) };
        if let Some(file) = password_file {
            let remedy = format!("it contradicts {}; add that user to the file, and unset the variables", name.name);
            return Err(ConfigError::value("auth.password_file", file.display(), &remedy));
        }
        let name = read(name)?.0;
        Ok(Some(User { name, password: self.exact_password.clone().map_or_else(|| read(password), Ok)? }))
    }

    /// Whether a user is named without a password.
    pub(crate) fn lacks_password(&self) -> bool {
        self.user.is_some() && self.password.is_none()
    }

    /// The admin token, if it is set.
    ///
    /// # Errors
    /// If it cannot be read, or no request could bear it.
    pub fn admin_token(&self) -> Result<Option<Secret>, ConfigError> {
        let Some(variable) = &self.admin_token else { return Ok(None) };
        let refuse = |what, remedy| Err(ConfigError::value(variable.name, what, remedy));
        match read(variable)?.0.trim() {
            "" => refuse("is blank", "set it to a token, or unset it"),
            token if !token.is_ascii() => refuse("is not ASCII", "choose a token that fits into an HTTP header"),
            token if token.contains(['\r', '\n']) => refuse("has several lines", "write the token as one line"),
            token => Ok(Some(Secret(token.to_owned()))),
        }
    }

    /// The file of the admin token, if it comes from one.
    pub(super) fn admin_token_file(&self) -> Option<PathBuf> {
        self.admin_token.as_ref()?.file()
    }

    /// Warnings about variables that have no effect.
    pub(super) fn warnings(&self, config: &Config) -> Vec<String> {
        let mut warnings = Vec::new();
        if let (Some(set), None) | (None, Some(set)) = (&self.user, &self.password) {
            let (set, missing) = (set.name, if self.user.is_some() { PASSWORD } else { USER });
            warnings.push(format!("{set} is ignored, because {missing} is empty or not set; set both, or neither"));
        }
        for Variable { name, overridden, .. } in [&self.user, &self.password, &self.admin_token].into_iter().flatten() {
            warnings
                .extend(overridden.map(|file| format!("{file} is ignored, because {name} is set; unset one of them")));
        }
        if let (Some(Variable { name, .. }), None) = (&self.admin_token, &config.admin) {
            warnings.push(format!(
                "{name} is set, but there is no admin server; set MQTT_BROKER_ADMIN too, to 0.0.0.0:8080 in a container"
            ));
        }
        warnings
    }
}

fn read(variable: &Variable) -> Result<Secret, ConfigError> {
    variable.read().map_err(|error| ConfigError::of_secret(variable.name, &error))
}

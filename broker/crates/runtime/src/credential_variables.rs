//! The environment variables with credentials. Each has a second variable that names a file with the value, as Docker's secrets need it.

use std::env;
use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow, ensure};

use crate::limits::VALUE_FILE_BYTES_MAX;
use crate::settings_file;

/// The name of the only user.
pub const USER: &str = "MQTT_BROKER_USER";
/// The file with that name.
pub const USER_FILE: &str = "MQTT_BROKER_USER_FILE";
/// The password of that user.
pub const PASSWORD: &str = "MQTT_BROKER_PASSWORD";
/// The file with that password. The usual name is taken by the file of users and hashes.
pub const USER_PASSWORD_FILE: &str = "MQTT_BROKER_USER_PASSWORD_FILE";
/// A token of the admin API.
pub const ADMIN_TOKEN: &str = "MQTT_BROKER_ADMIN_TOKEN";
/// The file with that token.
pub const ADMIN_TOKEN_FILE: &str = "MQTT_BROKER_ADMIN_TOKEN_FILE";

/// A password or a token, which `Debug` does not show.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("Secret")]
pub struct Secret(pub String);

/// A credential that the environment has.
pub struct Variable {
    /// The variable that gives it.
    pub name: &'static str,
    /// The variable of the file, if both are set. Scripts that fill one from the other have that.
    pub overridden: Option<&'static str>,
    is_file: bool,
}

impl Variable {
    /// The variable `name`, or else `file`; `None` if both are empty or not set.
    pub fn find(name: &'static str, file: &'static str) -> Option<Variable> {
        let [name, file] = [name, file].map(|one| env::var_os(one).filter(|value| !value.is_empty()).map(|_| one));
        Some(Variable { name: name.or(file)?, overridden: name.and(file), is_file: name.is_none() })
    }

    /// The file with the value, if it comes from one.
    pub fn file(&self) -> Option<PathBuf> {
        env::var_os(self.name).filter(|_| self.is_file).map(PathBuf::from)
    }

    /// The value, without a final line break.
    ///
    /// # Errors
    /// If nothing else is left, or it cannot be read. The error does not name the variable.
    pub fn read(&self) -> Result<Secret> {
        if let Some(file) = self.file() {
            return read_file(&file);
        }
        let value = env::var_os(self.name).unwrap_or_default();
        let text = without_line_end(value.to_str().ok_or_else(|| anyhow!("is not UTF-8; choose another value"))?);
        ensure!(!text.is_empty(), "is blank; set it to a value, or unset it");
        Ok(Secret(text.to_owned()))
    }
}

/// Reads a file with one value, without a final line break.
///
/// # Errors
/// If it is empty or cannot be read.
pub fn read_file(path: &Path) -> Result<Secret> {
    // What looks like no path may be the secret itself, in the wrong variable.
    let shown = if path.is_absolute() || path.exists() { path.display().to_string() } else { "its file".to_owned() };
    let text = settings_file::read_to_string(path, VALUE_FILE_BYTES_MAX)
        .map_err(|error| anyhow!("cannot read {shown}: {error}; name a readable file that holds the value"))?;
    let text = without_line_end(&text);
    ensure!(!text.is_empty(), "{shown} is empty; write the value into it");
    Ok(Secret(text.to_owned()))
}

/// A value without the line break that `echo` and editors add.
pub fn without_line_end(text: &str) -> &str {
    text.trim_end_matches(['\r', '\n'])
}

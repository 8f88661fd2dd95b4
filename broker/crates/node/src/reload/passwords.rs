//! Reads the two password files. Different people may write them, so each is reloaded although the other is invalid.

use std::path::Path;
use std::sync::{Arc, OnceLock};

use anyhow::{Context as _, Result, anyhow, ensure};
use mqtt_auth::{PasswordError, Passwords, hash_password};
use mqtt_runtime::credential_variables::{self as variables, PASSWORD, USER};

use super::{Report, log_warnings, note, text};
use crate::config::Config;

const OF_USERS: &str = "auth.password_file";
const OF_DEVICES: &str = "auth.devices.password_file";

/// The passwords of a node that starts.
pub(crate) fn at_start(config: &Config) -> Result<Option<Arc<Passwords>>> {
    let users = config.password_file.as_ref().map(|path| read(path, None)).transpose().context(OF_USERS)?;
    let devices = config.device_password_file().map(|path| read(path, None)).transpose().context(OF_DEVICES)?;
    Ok(users.map(|users| combine(users, devices)))
}

/// The passwords after a reload.
pub(super) fn reload(config: &Config, before: Option<&Arc<Passwords>>, report: &mut Report) -> Option<Arc<Passwords>> {
    let mut read_or_keep = |key: &str, path: &Path, before: Option<&Arc<Passwords>>| {
        let result = read(path, before.map(Arc::as_ref)).and_then(|new| {
            let remedy =
                if key == OF_USERS { "all clients, remove the listeners" } else { "all devices, remove the setting" };
            let is_emptied = new.is_empty() && before.is_some_and(|before| !before.is_empty());
            ensure!(!is_emptied, "{}: has no users any more; to refuse {remedy}", path.display());
            Ok(new)
        });
        let in_force = result.as_ref().ok().or(before).cloned();
        note(report, key.to_owned(), result);
        in_force
    };
    let users = read_or_keep(OF_USERS, config.password_file.as_ref()?, before)?;
    let devices_before = before.and_then(|before| before.devices());
    let devices = config.device_password_file().and_then(|path| read_or_keep(OF_DEVICES, path, devices_before));
    Some(combine(users, devices))
}

/// Reads a file or a folder, which is to replace `before`.
pub(super) fn read(path: &Path, before: Option<&Passwords>) -> Result<Arc<Passwords>> {
    if variables::is_path_of(USER, path) {
        return of_variables();
    }
    let text = text::read_parts(path)?;
    let in_its_file = |error: PasswordError| {
        anyhow!("{}: {}; write it with `mqtt-broker passwd`", text.place(error.line), error.what)
    };
    let passwords = Passwords::parse(&text.whole).map_err(in_its_file)?;
    log_warnings(path, &text, passwords.warnings());
    if let Some(before) = before {
        passwords.check_complete(before).map_err(in_its_file)?;
    }
    Ok(Arc::new(passwords))
}

/// The user of the environment variables. They never change, and a new salt would look like a new password.
fn of_variables() -> Result<Arc<Passwords>> {
    static HASHED: OnceLock<Arc<Passwords>> = OnceLock::new();
    if let Some(passwords) = HASHED.get() {
        return Ok(passwords.clone());
    }
    let lines = hash_password(&variables::value(USER)?, variables::value(PASSWORD)?.as_bytes(), false).context(USER)?;
    let passwords = Passwords::parse(&lines).map_err(|error| anyhow!("{USER}: {}", error.what))?;
    Ok(HASHED.get_or_init(|| Arc::new(passwords)).clone())
}

fn combine(users: Arc<Passwords>, devices: Option<Arc<Passwords>>) -> Arc<Passwords> {
    if devices.is_none() && users.devices().is_none() { users } else { Arc::new(users.with_devices(devices)) }
}

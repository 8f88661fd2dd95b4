//! Reads the two password files. Different people may write them, so each is reloaded although the other is invalid.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow, ensure};
use mqtt_auth::{PasswordError, Passwords, hash_password};
use mqtt_runtime::credential_variables::{PASSWORD, USER, USER_PASSWORD_FILE};

use super::{Report, log_warnings, note, text};
use crate::config::{Config, Credentials, User};

/// Tells a file without users from one that is being written.
pub(crate) const NO_USERS: &str = "# There are no users.";

const OF_USERS: &str = "auth.password_file";
const OF_DEVICES: &str = "auth.devices.password_file";

/// The passwords of a node that starts.
pub(crate) fn at_start(config: &Config) -> Result<Option<Arc<Passwords>>> {
    let users = match &config.user {
        Some(user) => Some(of_user(user)?),
        None => config.password_file.as_deref().map(read_users).transpose().context(OF_USERS)?,
    };
    let devices = config.device_password_file().map(|path| read(path, None)).transpose().context(OF_DEVICES)?;
    Ok(users.map(|users| combine(users, devices)))
}

/// Reads the file of users. By Docker's convention, its variable looks like the one for a file with a single password.
fn read_users(path: &Path) -> Result<Arc<Passwords>> {
    let lacks_password = Credentials::of_process().lacks_password();
    let advice = format!(
        "this setting and MQTT_BROKER_PASSWORD_FILE name a file of users and hashes. For a single user, set {USER} and either \
         {PASSWORD} or {USER_PASSWORD_FILE}, a file with only the password"
    );
    // The path may be the password itself.
    ensure!(!lacks_password || path.exists(), "there is no such file; {advice}");
    let is_one_line = || text::read(path).is_ok_and(|text| text.trim().lines().count() == 1);
    match read(path, None) {
        Err(error) if is_one_line() || !path.exists() => Err(anyhow!("{error:#}; {advice}")),
        // A password may look like a comment.
        Ok(users) if lacks_password && users.is_empty() && is_one_line() => {
            Err(anyhow!("{}: has no users; {advice}", path.display()))
        }
        read => read,
    }
}

/// The passwords after a reload.
pub(super) fn reload(config: &Config, before: Option<&Arc<Passwords>>, report: &mut Report) -> Option<Arc<Passwords>> {
    let mut read_or_keep = |key: &str, path: &Path, before: Option<&Arc<Passwords>>| {
        let result = read(path, before.map(Arc::as_ref));
        let in_force = result.as_ref().ok().or(before).cloned();
        note(report, key.to_owned(), result);
        in_force
    };
    let users = match &config.user {
        // The variables never change, and a new salt would look like a new password.
        Some(user) => before.cloned().unwrap_or_else(|| of_user(user).unwrap_or_default()),
        None => read_or_keep(OF_USERS, config.password_file.as_ref()?, before)?,
    };
    let devices_before = before.and_then(|before| before.devices());
    let devices = config.device_password_file().and_then(|path| read_or_keep(OF_DEVICES, path, devices_before));
    Some(combine(users, devices))
}

/// Reads a file or a folder, which is to replace `before`.
pub(super) fn read(path: &Path, before: Option<&Passwords>) -> Result<Arc<Passwords>> {
    let text = text::read_parts(path)?;
    let in_its_file = |error: PasswordError| {
        anyhow!("{}: {}; write it with `mqtt-broker passwd`", text.place(error.line), error.what)
    };
    let passwords = Passwords::parse(&text.whole).map_err(in_its_file)?;
    log_warnings(path, &text, passwords.warnings());
    if let Some(before) = before {
        let is_emptied = passwords.is_empty() && !before.is_empty() && !text.whole.contains(NO_USERS);
        ensure!(
            !is_emptied,
            "{}: has no users any more; if that is meant, write the line `{NO_USERS}`",
            path.display()
        );
        passwords.check_complete(before).map_err(in_its_file)?;
    }
    Ok(Arc::new(passwords))
}

/// Hashes the password of the only user.
///
/// # Errors
/// If a password file could not have that name.
fn of_user(user: &User) -> Result<Arc<Passwords>> {
    let lines = hash_password(&user.name, user.password.0.as_bytes(), false).context(USER)?;
    Passwords::parse(&lines).map(Arc::new).map_err(|error| anyhow!("{USER}: {}", error.what))
}

fn combine(users: Arc<Passwords>, devices: Option<Arc<Passwords>>) -> Arc<Passwords> {
    if devices.is_none() && users.devices().is_none() { users } else { Arc::new(users.with_devices(devices)) }
}

//! Reads the file with the secret keys of backups, for `ctl backup` and for a node with `restore_from`.

use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use mqtt_runtime::bounded_file;
use mqtt_runtime::limits::VALUE_FILE_BYTES_MAX;

use crate::Keys;

/// The variable that names the file.
pub const IDENTITY_VARIABLE: &str = "MQTT_BACKUP_IDENTITY_FILE";

/// The keys in this file; none without one.
pub fn read(file: Option<&Path>) -> Result<Keys> {
    let mut keys = Keys::default();
    let Some(file) = file else { return Ok(keys) };
    ensure!(
        !Keys::is_secret(&file.to_string_lossy()),
        "--identity and {IDENTITY_VARIABLE} take the name of a file, not the key; write the key into a file"
    );
    let name = || format!("the identity file {}", file.display());
    let text = bounded_file::read_to_string(file, VALUE_FILE_BYTES_MAX).with_context(name)?;
    keys.add_identities(&text).with_context(name)?;
    Ok(keys)
}

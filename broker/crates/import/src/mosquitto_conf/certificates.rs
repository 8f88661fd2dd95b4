//! The certificates of listeners and bridges, as OpenSSL finds them for Mosquitto.

use anyhow::{Context as _, Result, ensure};
use mqtt_runtime::{bounded_file, pem};
use regex::Regex;

use super::settings::{Section, Setting};
use super::{FILE_BYTES_MAX, Translation};

/// Files in a `capath`, with those that OpenSSL does not read.
const FOLDER_FILES_MAX: usize = 10_000;

/// Takes `cafile` and `capath` with this prefix, and returns all that they hold. That is empty without them.
pub(super) fn authorities(prefix: &str, section: &mut Section, translation: &mut Translation<'_>) -> Result<String> {
    let file = section.take(&format!("{prefix}cafile"));
    let mut text = file.map(|file| translation.read(&file)).transpose()?.unwrap_or_default();
    let Some(setting) = section.take(&format!("{prefix}capath")) else { return Ok(text) };
    let folder = translation.path(&setting);
    let mut files = bounded_file::parts(&folder, FOLDER_FILES_MAX).with_context(|| setting.unreadable(&folder))?;
    // OpenSSL looks a file up by the hash of a name, so removing a link ends the trust. A revocation list has `r` before its number.
    let hashed = Regex::new(if section.has("crlfile") { r"/[0-9a-f]{8}\.r?\d+$" } else { r"/[0-9a-f]{8}\.\d+$" })?;
    files.retain(|file| hashed.is_match(&file.to_string_lossy()));
    if files.is_empty() {
        let why = format!(
            "{} has no certificate with a name from `openssl rehash`; copy it with its links",
            folder.display()
        );
        translation.leave_out(&setting, &why);
    }
    for file in files {
        text.push('\n');
        text += &bounded_file::read_to_string(&file, FILE_BYTES_MAX).with_context(|| setting.unreadable(&file))?;
        ensure!(
            text.len() as u64 <= FILE_BYTES_MAX,
            setting.invalid("it exceeds the 1 MiB of a Secret; remove some certificates")
        );
    }
    Ok(text)
}

/// Adds a Secret with the certificate and the key that two settings name, and the chain that Mosquitto sends.
pub(super) fn add_own(
    name: &str,
    (certfile, keyfile): &(Setting, Setting),
    authorities: &str,
    translation: &mut Translation<'_>,
) -> Result<()> {
    let (certificate, key) = (translation.read(certfile)?, translation.read(keyfile)?);
    pem::certified_key(&translation.path(certfile), &translation.path(keyfile))
        .with_context(|| keyfile.invalid("it cannot be used"))?;
    let chain = pem::chains::with_issuers(&certificate, authorities);
    translation.manifest.add_secret(name, &[("tls.crt", &chain), ("tls.key", &key)]);
    Ok(())
}

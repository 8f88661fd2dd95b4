//! The certificates of listeners and bridges, as OpenSSL finds them for Mosquitto.

use std::net::IpAddr;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use mqtt_runtime::x509::ca_flag;
use mqtt_runtime::{bounded_file, pem};
use regex::Regex;

use super::settings::{Section, Setting};
use super::{FILE_BYTES_MAX, Translation};

/// Files in a `capath`, with those that OpenSSL does not read.
const FOLDER_FILES_MAX: usize = 10_000;
/// The tags of a host's name in DER: as an alternative name, and as the two kinds of text of a common name.
const NAME_TAGS: [u8; 3] = [0x82, 0x0c, 0x13];
const ADDRESS_TAG: u8 = 0x87;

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

/// Whether a certificate with CA:TRUE names a host, as the server's own does if `openssl req -x509` has made it.
pub(super) fn has_authority_named(authorities: &str, host: &str) -> bool {
    let encoded = |tag: u8, bytes: &[u8]| [&[tag, bytes.len() as u8][..], bytes].concat();
    let mut names = Vec::from(NAME_TAGS.map(|tag| encoded(tag, host.as_bytes())));
    names.extend(host.parse().ok().map(|address| match address {
        IpAddr::V4(address) => encoded(ADDRESS_TAG, &address.octets()),
        IpAddr::V6(address) => encoded(ADDRESS_TAG, &address.octets()),
    }));
    let blocks = authorities.split("-----").map(|block| String::from_iter(block.split_whitespace()));
    let mut of_authorities = blocks.filter_map(|block| ca_flag::cleared(&STANDARD.decode(block).ok()?));
    of_authorities.any(|der| names.iter().any(|name| der.windows(name.len()).any(|bytes| bytes == name)))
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

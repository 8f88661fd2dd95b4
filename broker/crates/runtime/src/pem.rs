//! Certificates, keys and revocation lists in files, in PEM or DER. Every error names its file, and none quotes it.

mod blocks;
pub mod chains;
mod encrypted_key;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use rustls::RootCertStore;
use rustls::sign::CertifiedKey;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::prelude::{FromDer as _, X509Certificate, X509Version};

use self::blocks::Block;
use crate::limits::CERTIFICATE_FILE_BYTES_MAX;
use crate::mutex::lock;
use crate::settings_file;
use crate::x509::der::{self, Element};
use crate::x509::{Certificate, RSA_BITS_MIN, version_1};

/// The content of a file.
pub struct File<'a> {
    path: &'a Path,
    blocks: Vec<Block>,
}

/// The side whose certificates a CA is trusted for.
#[derive(Clone, Copy)]
pub enum Purpose {
    /// Servers that this process connects to.
    Servers,
    /// Clients that connect to this process.
    Clients,
}

/// Reads the certificates of a server or of its authorities, at least one.
pub fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    // Some files are read again every few seconds.
    static WARNED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
    let file = File::read(path)?;
    if file.blocks.iter().any(|block| block.label == blocks::REVOCATION_LIST) && lock(&WARNED).insert(path.to_owned()) {
        tracing::warn!(
            "{}: revocation lists apply only to clients of listeners, not to nodes or servers",
            path.display()
        );
    }
    file.certificates(Some(Purpose::Servers))
}

/// Reads the certificate authorities of servers, at least one.
pub fn authorities(path: &Path) -> Result<RootCertStore> {
    roots(&certificates(path)?, path)
}

/// The trust anchors of the certificates that were read from `path`.
pub fn roots(certificates: &[CertificateDer<'_>], path: &Path) -> Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates {
        roots.add(certificate.clone()).with_context(|| format!("{} is not a CA certificate", path.display()))?;
    }
    Ok(roots)
}

/// Reads a certificate chain and its private key, and checks that they belong together.
pub fn certified_key(cert_file: &Path, key_file: &Path) -> Result<CertifiedKey> {
    pair(cert_file, key_file, |key| {
        bail!("key {key} is encrypted: decrypt it with `openssl pkey -in {key} -out NEW.key`, and name that file")
    })
}

/// The same for a key that may be encrypted with the password in `password_file`.
pub fn certified_key_with_password(
    cert_file: &Path,
    key_file: &Path,
    password_file: Option<&Path>,
) -> Result<CertifiedKey> {
    pair(cert_file, key_file, |key| encrypted_key::decrypt(key, password_file))
}

/// Fails unless the first certificate of a file has the version that rustls demands of the other side.
pub fn require_version_3(cert_file: &Path) -> Result<()> {
    match certificates(cert_file)?.first().and_then(|own| Some(X509Certificate::from_der(own).ok()?.1.version())) {
        Some(X509Version(version @ (0 | 1))) => bail!(
            "certificate {} is X.509 version {}, and version 3 is needed: issue it with a subjectAltName \
             (`openssl x509 -req` needs -extfile for that)",
            cert_file.display(),
            version + 1
        ),
        _ => Ok(()),
    }
}

fn pair(
    cert_file: &Path,
    key_file: &Path,
    decrypt: impl FnOnce(encrypted_key::EncryptedKey<'_>) -> Result<PrivateKeyDer<'static>>,
) -> Result<CertifiedKey> {
    let chain = File::read(cert_file)?.certificates(None)?;
    let own = chain.first().context("there is no certificate")?;
    let key = File::read(key_file)?.private_key(decrypt)?;
    // rustls compares the key only with a certificate of version 3, but sends any.
    let comparable = version_1::as_version_3(own).unwrap_or_else(|| own.clone());
    let error = match CertifiedKey::from_der(vec![comparable], key, &rustls::crypto::aws_lc_rs::default_provider()) {
        Ok(compared) => return Ok(CertifiedKey::new(chain, compared.key)),
        Err(error) => error,
    };
    let (certificate, key) = (cert_file.display(), key_file.display());
    Err(match (error, Certificate::parse(own).and_then(|own| own.short_rsa_key_bits())) {
        (rustls::Error::InconsistentKeys(_), _) => anyhow!(
            "certificate {certificate} and key {key} do not belong together: name the key that it was issued for, and put it \
             before the certificates of authorities"
        ),
        (error @ rustls::Error::InvalidCertificate(_), _) => {
            anyhow!("certificate {certificate} cannot be used ({error}): issue a new one")
        }
        (_, Some(bits)) => anyhow!(
            "key {key} cannot be used: certificate {certificate} is for RSA of {bits} bits; issue one for ECDSA, Ed25519, or RSA of \
             {RSA_BITS_MIN} bits or more"
        ),
        (error, None) => anyhow!(
            "key {key} cannot be used ({error}): use ECDSA with P-256, P-384 or P-521, Ed25519, or RSA of {RSA_BITS_MIN} to 8192 bits"
        ),
    })
}

impl File<'_> {
    /// Reads and splits a file; the error names it.
    pub fn read(path: &Path) -> Result<File<'_>> {
        let bytes = settings_file::read(path, CERTIFICATE_FILE_BYTES_MAX).map_err(anyhow::Error::from);
        let blocks = bytes.and_then(|bytes| blocks::parse(&bytes));
        Ok(File { path, blocks: blocks.with_context(|| format!("cannot read {}", path.display()))? })
    }

    /// Its certificates, at least one; without those whose trust settings exclude `purpose`.
    pub fn certificates(&self, purpose: Option<Purpose>) -> Result<Vec<CertificateDer<'static>>> {
        let mut found = Vec::new();
        for block in &self.blocks {
            match block.label.as_str() {
                blocks::CERTIFICATE | "X509 CERTIFICATE" => found.push(self.content(block)?.to_vec().into()),
                blocks::TRUSTED_CERTIFICATE => {
                    let content = self.content(block)?;
                    let certificate = Element::first(content).map_or(content, |certificate| certificate.encoded);
                    if purpose.is_none_or(|purpose| purpose.is_allowed_by(&content[certificate.len()..])) {
                        found.push(certificate.to_vec().into());
                    }
                }
                _ => {}
            }
        }
        ensure!(!found.is_empty(), self.lacks("certificate"));
        Ok(found)
    }

    /// Its revocation lists, possibly none.
    pub fn revocation_lists(&self) -> Result<Vec<&[u8]>> {
        let lists = self.blocks.iter().filter(|block| block.label == blocks::REVOCATION_LIST);
        lists.map(|block| self.content(block)).collect()
    }

    /// The label and the content of each block that is not damaged.
    pub fn blocks(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.blocks.iter().filter_map(|block| Some((block.label.as_str(), block.content.as_deref()?)))
    }

    /// The error for a file without the `wanted` content: what it has instead.
    pub fn lacks(&self, wanted: &str) -> String {
        let path = self.path.display();
        let instead = match self.blocks.first().map(|block| block.label.as_str()) {
            None => "it has none in PEM or DER format".to_owned(),
            Some(blocks::PKCS_12) => {
                format!("it is a PKCS#12 file; convert it with `openssl pkcs12 -in {path} -nodes -out NEW.pem`")
            }
            Some(blocks::PKCS_7) => format!(
                "it is a PKCS#7 file; convert it with `openssl pkcs7 -in {path} -print_certs -out NEW.pem` (and `-inform DER` if it \
                 is binary)"
            ),
            Some(blocks::TRUSTED_CERTIFICATE) if wanted == "certificate" => {
                format!("its trust settings exclude this use; remove them with `openssl x509 -in {path} -out NEW.pem`")
            }
            Some(label) => format!("it has a block {label} instead; check that it is the right file"),
        };
        format!("no {wanted} in {path}: {instead}")
    }

    /// Its first private key. A plain one takes precedence over an encrypted one.
    fn private_key(
        &self,
        decrypt: impl FnOnce(encrypted_key::EncryptedKey<'_>) -> Result<PrivateKeyDer<'static>>,
    ) -> Result<PrivateKeyDer<'static>> {
        for block in self.blocks.iter().filter(|block| !block.is_encrypted) {
            match block.label.as_str() {
                blocks::PKCS_8_KEY => return Ok(PrivateKeyDer::Pkcs8(self.content(block)?.to_vec().into())),
                blocks::RSA_KEY => return Ok(PrivateKeyDer::Pkcs1(self.content(block)?.to_vec().into())),
                blocks::EC_KEY => return Ok(PrivateKeyDer::Sec1(self.content(block)?.to_vec().into())),
                _ => {}
            }
        }
        let block = self.blocks.iter().find(|block| block.is_encrypted).with_context(|| self.lacks("private key"))?;
        let pkcs8 = (block.label == blocks::ENCRYPTED_KEY).then(|| self.content(block)).transpose()?;
        decrypt(encrypted_key::EncryptedKey { path: self.path, pkcs8 })
    }

    fn content<'b>(&self, block: &'b Block) -> Result<&'b [u8]> {
        block.content.as_deref().with_context(|| format!("cannot read {}: {}", self.path.display(), blocks::DAMAGED))
    }
}

impl Purpose {
    /// `settings` follow a TRUSTED CERTIFICATE: OpenSSL's lists of the uses for which it is trusted, and for which it is rejected.
    fn is_allowed_by(self, settings: &[u8]) -> bool {
        const REJECTED: u8 = 0xa0;
        const ANY_USAGE: &[u8] = b"\x55\x1d\x25\x00";
        let usage: &[u8] = match self {
            Purpose::Servers => b"\x2b\x06\x01\x05\x05\x07\x03\x01",
            Purpose::Clients => b"\x2b\x06\x01\x05\x05\x07\x03\x02",
        };
        Element::first(settings).into_iter().flat_map(Element::children).all(|list| {
            let is_listed = list.children().any(|id| id.value == usage || id.value == ANY_USAGE);
            match list.tag {
                der::SEQUENCE => is_listed,
                REJECTED => !is_listed,
                _ => true,
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_key_is_not_quoted() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key.pem");
        for text in [
            r"-----BEGIN PRIVATE KEY-----\nc2VjcmV0\n-----END PRIVATE KEY-----\n",
            "-----BEGIN PRIVATE KEY c2VjcmV0 -----END PRIVATE KEY-----\n",
            "-----BEGIN PRIVATE KEY----- c2VjcmV0",
        ] {
            std::fs::write(&path, text).unwrap();
            let error = File::read(&path).and_then(|file| file.private_key(|_| bail!("encrypted"))).unwrap_err();
            let error = format!("{error:#}");
            assert!(error.ends_with("with Base64 between them") && !error.contains("c2VjcmV0"), "{error}");
        }
    }
}

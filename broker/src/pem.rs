//! Certificates and keys in PEM files. Every error names its file, and none quotes it.

use std::path::Path;

use anyhow::{Context as _, Result, anyhow, ensure};
use rustls::RootCertStore;
use rustls::sign::CertifiedKey;
use rustls_pki_types::pem::{self, PemObject as _};
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::prelude::{FromDer as _, X509Certificate, X509Version};

/// Reads the certificates of a file, at least one.
pub(crate) fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let read = || format!("cannot read certificates from {}", path.display());
    let found: Result<Vec<_>, _> = CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
    let found = found.map_err(unquoted).with_context(read)?;
    ensure!(!found.is_empty(), "no certificate in {}", path.display());
    Ok(found)
}

/// Reads certificate authorities, at least one.
pub(crate) fn authorities(path: &Path) -> Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(path)? {
        roots.add(certificate).with_context(|| format!("{} is no CA certificate", path.display()))?;
    }
    Ok(roots)
}

/// Reads a certificate chain and its private key, and checks that they belong together.
pub(crate) fn certified_key(cert_file: &Path, key_file: &Path) -> Result<CertifiedKey> {
    let chain = certificates(cert_file)?;
    let key = PrivateKeyDer::from_pem_file(key_file)
        .map_err(unquoted)
        .with_context(|| format!("cannot read a private key from {}", key_file.display()))?;
    let version = chain.first().and_then(|own| Some(X509Certificate::from_der(own).ok()?.1.version()));
    CertifiedKey::from_der(chain, key, &rustls::crypto::aws_lc_rs::default_provider()).map_err(|error| {
        let (certificate, key) = (cert_file.display(), key_file.display());
        match (error, version) {
            (_, Some(X509Version(version @ (0 | 1)))) => anyhow!(
                "certificate {certificate} is X.509 version {}, and version 3 is needed: issue it with a subjectAltName \
                 (`openssl x509 -req` needs -extfile for that)",
                version + 1
            ),
            (rustls::Error::InconsistentKeys(_), _) => anyhow!(
                "certificate {certificate} and key {key} do not belong together: name the key that it was issued for, and put it \
                 before the certificates of authorities"
            ),
            (error @ rustls::Error::InvalidCertificate(_), _) => {
                anyhow!("certificate {certificate} cannot be used ({error}): issue a new one")
            }
            (error, _) => anyhow!("key {key} cannot be used ({error}): use ECDSA, Ed25519, or RSA of 2048 bits or more"),
        }
    })
}

/// The library's errors contain the damaged line, which may be a whole key.
fn unquoted(error: pem::Error) -> anyhow::Error {
    match error {
        pem::Error::Io(error) => error.into(),
        pem::Error::NoItemsFound => anyhow!("it has none in PEM format"),
        _ => anyhow!(
            "its PEM format is damaged: each BEGIN and END marker needs a line of its own, with Base64 between them"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_whose_line_breaks_are_lost_is_not_quoted() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key.pem");
        for end in [" -----END PRIVATE KEY----- ", " -----END PRIVATE KEY-----\n"] {
            std::fs::write(&path, format!("-----BEGIN PRIVATE KEY----- c2VjcmV0{end}")).unwrap();
            let error = format!("{:#}", certificates(&path).unwrap_err());
            assert!(error.ends_with("with Base64 between them") && !error.contains("c2VjcmV0"), "{error}");
        }
    }
}

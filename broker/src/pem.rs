//! Certificates and keys in PEM files. Every error names its file.

use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use rustls::RootCertStore;
use rustls::sign::CertifiedKey;
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

/// Reads the certificates of a file, at least one.
fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let read = || format!("cannot read certificates from {}", path.display());
    let found =
        CertificateDer::pem_file_iter(path).with_context(read)?.collect::<Result<Vec<_>, _>>().with_context(read)?;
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
        .with_context(|| format!("cannot read a private key from {}", key_file.display()))?;
    CertifiedKey::from_der(chain, key, &rustls::crypto::aws_lc_rs::default_provider()).with_context(|| {
        format!("certificate {} and key {} do not belong together", cert_file.display(), key_file.display())
    })
}

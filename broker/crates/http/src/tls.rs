//! The TLS settings of a client, and why rustls refuses a server's certificate.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use hyper_rustls::ConfigBuilderExt as _;
use rustls::{ClientConfig, RootCertStore};

/// Parts of the errors about a server's certificate, and their causes.
const CAUSES: [(&str, &str); 5] = [
    (
        "UnsupportedCertVersion",
        "the server's certificate, or one of its chain, is X.509 version 1, which has no subjectAltName to verify: issue it with one \
         (`openssl x509 -req` needs -extfile for that)",
    ),
    (
        "is not valid for any names",
        "the server's certificate has no subjectAltName, and the common name does not count: issue it with one",
    ),
    (
        "CaUsedAsEndEntity",
        "the server's certificate is that of a CA (CA:TRUE), as `openssl req -x509` makes them: issue one with CA:FALSE",
    ),
    (
        "UnsupportedSignatureAlgorithm",
        "the server's certificate is signed with an unsupported algorithm, such as SHA-1: issue it with SHA-256",
    ),
    (
        "invalid peer certificate: BadSignature",
        "the server's certificate is signed by another CA of the same name, or it or its CA has an RSA key of fewer than 2048 bits",
    ),
];

/// Settings that trust these certificate authorities; without any, those that the system trusts.
///
/// # Errors
/// If the system's authorities cannot be read.
pub fn trusting(authorities: Option<RootCertStore>) -> Result<ClientConfig> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let config = match authorities {
        Some(authorities) => config.with_root_certificates(authorities),
        None => config.with_native_roots().context("the system's certificate authorities")?,
    };
    Ok(config.with_no_client_auth())
}

/// Adds the cause to the error of a connection to a server, if that is the server's certificate. Libraries wrap the error of rustls
/// in ways that hide its type, but not its text.
pub fn explain(error: impl Into<anyhow::Error>) -> anyhow::Error {
    let error = error.into();
    let text = format!("{error:#}");
    match CAUSES.iter().find(|(part, _)| text.contains(part)) {
        Some((_, cause)) => error.context(*cause),
        None => error,
    }
}

//! TLS for clients: the choice of a certificate by name, the CAs for client certificates, and the user name in them.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use rustls::ServerConfig;
use rustls::client::verify_server_name;
use rustls::server::{ClientHello, ParsedCertificate, ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls_pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::config::{ClientCertificates, ListenTls, TlsVersion, UserFrom};
use crate::pem;

/// TLS settings with certificates that were just read.
pub struct Loaded {
    /// The settings.
    pub config: Arc<ServerConfig>,
    /// When the first of the certificates expires, in seconds since 1970.
    pub expires_at: i64,
}

/// Reads and checks the files.
///
/// # Errors
/// If a file cannot be read or used; the error names it.
pub fn load(tls: &ListenTls) -> Result<Loaded> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let versions: &[_] = match tls.min_version {
        TlsVersion::V1_2 => &[&rustls::version::TLS13, &rustls::version::TLS12],
        TlsVersion::V1_3 => &[&rustls::version::TLS13],
    };
    let builder = ServerConfig::builder_with_provider(provider.clone()).with_protocol_versions(versions)?;
    let builder = match &tls.client_ca_file {
        None => builder.with_no_client_auth(),
        Some(path) => {
            let roots = pem::authorities(path)?;
            let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone());
            let verifier = match tls.client_certificates {
                ClientCertificates::Required => verifier,
                ClientCertificates::Optional => verifier.allow_unauthenticated(),
            };
            let verifier = verifier.build().with_context(|| format!("no usable CA in {}", path.display()))?;
            builder.with_client_cert_verifier(verifier)
        }
    };
    let mut keys = Vec::new();
    for files in &tls.certificates {
        let key = pem::certified_key(&files.cert_file, &files.key_file)?;
        keys.push(Arc::new(key));
    }
    ensure!(!keys.is_empty(), "no certificate is given");
    let expires_at = keys.iter().filter_map(|key| expires_at(key.cert.first()?)).min().unwrap_or_default();
    Ok(Loaded { config: Arc::new(builder.with_cert_resolver(Arc::new(ByName { keys }))), expires_at })
}

fn expires_at(certificate: &[u8]) -> Option<i64> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    Some(certificate.validity().not_after.timestamp())
}

/// Chooses the certificate that is valid for the requested server name, otherwise the first.
#[derive(Debug)]
struct ByName {
    keys: Vec<Arc<CertifiedKey>>,
}

impl ResolvesServerCert for ByName {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let named = || {
            let name = ServerName::try_from(hello.server_name()?).ok()?;
            self.keys.iter().find(|key| {
                let certificate = key.cert.first().and_then(|cert| ParsedCertificate::try_from(cert).ok());
                certificate.is_some_and(|certificate| verify_server_name(&certificate, &name).is_ok())
            })
        };
        // With a single certificate there is no need to parse its names for each client.
        let only = self.keys.len() == 1;
        (if only { None } else { named() }).or(self.keys.first()).cloned()
    }
}

/// The user name in a client's certificate, which was already verified.
pub(super) fn user(stream: &TlsStream<TcpStream>, from: UserFrom) -> Option<Arc<str>> {
    let certificate = stream.get_ref().1.peer_certificates()?.first()?;
    user_of(certificate, from)
}

fn user_of(certificate: &[u8], from: UserFrom) -> Option<Arc<str>> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    let name = match from {
        UserFrom::Nothing => None,
        UserFrom::CommonName => {
            certificate.subject().iter_common_name().next().and_then(|name| name.as_str().ok()).map(str::to_owned)
        }
        UserFrom::AlternativeName => {
            let names = certificate.subject_alternative_name().ok()??;
            names.value.general_names.iter().find_map(|name| match name {
                GeneralName::DNSName(name) | GeneralName::RFC822Name(name) | GeneralName::URI(name) => {
                    Some((*name).to_owned())
                }
                _ => None,
            })
        }
    };
    name.filter(|name| !name.is_empty()).map(Arc::from)
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair};

    use super::*;

    #[test]
    fn a_certificate_names_its_user() {
        let mut params = CertificateParams::new(vec!["sensor.example".to_owned()]).unwrap();
        params.distinguished_name.push(DnType::CommonName, "sensor-7");
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        let of = |from| user_of(certificate.der(), from);
        assert_eq!(of(UserFrom::CommonName).as_deref(), Some("sensor-7"));
        assert_eq!(of(UserFrom::AlternativeName).as_deref(), Some("sensor.example"));
        assert_eq!(of(UserFrom::Nothing), None);
        assert_eq!(user_of(b"no certificate", UserFrom::CommonName), None);
    }
}

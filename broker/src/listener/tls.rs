//! TLS for clients: the choice of a certificate by name, the CAs for client certificates, and the user name in them.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use rustls::ServerConfig;
use rustls::client::verify_server_name;
use rustls::server::danger::ClientCertVerifier;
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
    verifier: Arc<dyn ClientCertVerifier>,
    keys: Vec<Arc<CertifiedKey>>,
}

/// Reads and checks the files.
///
/// # Errors
/// If a file cannot be read or used; the error names it.
pub fn load(tls: &ListenTls) -> Result<Loaded> {
    assemble(tls, verifier(tls)?, keys(tls).collect::<Result<_>>()?)
}

/// Reads the files again. The authorities of clients and each certificate are independent: one that cannot be used stays as in `last`,
/// and its error is added to `errors`.
pub(super) fn reload(tls: &ListenTls, last: &Loaded, errors: &mut Vec<anyhow::Error>) -> Result<Loaded> {
    let verifier = verifier(tls).map_err(|error| errors.push(error)).unwrap_or_else(|()| last.verifier.clone());
    let keys = keys(tls).enumerate().filter_map(|(index, key)| {
        key.map_err(|error| errors.push(error)).ok().or_else(|| last.keys.get(index).cloned())
    });
    assemble(tls, verifier, keys.collect())
}

fn verifier(tls: &ListenTls) -> Result<Arc<dyn ClientCertVerifier>> {
    let Some(path) = &tls.client_ca_file else { return Ok(WebPkiClientVerifier::no_client_auth()) };
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(pem::authorities(path)?), provider);
    let verifier = match tls.client_certificates {
        ClientCertificates::Required => verifier,
        ClientCertificates::Optional => verifier.allow_unauthenticated(),
    };
    verifier.build().with_context(|| format!("no usable CA in {}", path.display()))
}

fn keys(tls: &ListenTls) -> impl Iterator<Item = Result<Arc<CertifiedKey>>> {
    tls.certificates.iter().map(|files| pem::certified_key(&files.cert_file, &files.key_file).map(Arc::new))
}

fn assemble(tls: &ListenTls, verifier: Arc<dyn ClientCertVerifier>, keys: Vec<Arc<CertifiedKey>>) -> Result<Loaded> {
    ensure!(!keys.is_empty(), "no certificate is given");
    let versions: &[_] = match tls.min_version {
        TlsVersion::V1_2 => &[&rustls::version::TLS13, &rustls::version::TLS12],
        TlsVersion::V1_3 => &[&rustls::version::TLS13],
    };
    let config = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
        .with_protocol_versions(versions)?
        .with_client_cert_verifier(verifier.clone())
        .with_cert_resolver(Arc::new(ByName { keys: keys.clone() }));
    let expires_at = keys.iter().filter_map(|key| expires_at(key.cert.first()?)).min().unwrap_or_default();
    Ok(Loaded { config: Arc::new(config), expires_at, verifier, keys })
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
    use mqtt_test_support::authority::Authority;
    use rcgen::{CertificateParams, DnType, KeyPair};

    use super::*;
    use crate::config::CertificateFiles;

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

    #[test]
    fn a_broken_file_keeps_no_other_from_being_renewed() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let renew = |name: &str| {
            let authority = Authority::new(folder.path(), "ca");
            authority.sign(name, &["localhost"]);
        };
        ["a", "b"].into_iter().for_each(renew);
        let files =
            |name| CertificateFiles { cert_file: path(&format!("{name}.crt")), key_file: path(&format!("{name}.key")) };
        let tls = ListenTls {
            certificates: vec![files("a"), files("b")],
            min_version: TlsVersion::V1_2,
            client_ca_file: Some(path("ca.crt")),
            client_certificates: ClientCertificates::Required,
            user_from: UserFrom::Nothing,
        };
        let before = load(&tls).unwrap();
        renew("b");
        std::fs::write(path("a.key"), "no key").unwrap();
        let mut errors = Vec::new();
        let after = reload(&tls, &before, &mut errors).unwrap();
        assert!(matches!(&errors[..], [error] if error.to_string().contains("a.key")), "{errors:?}");
        assert_eq!([0, 1].map(|index| after.keys[index].cert == before.keys[index].cert), [true, false]);
        assert!(!Arc::ptr_eq(&after.verifier, &before.verifier));
    }
}

//! TLS for clients: the settings that a listener's files give, and the user name in a client's certificate.

mod clients;
pub(super) mod failure;
mod proof;
mod selection;
mod sessions;

use std::sync::Arc;

use anyhow::{Result, ensure};
use mqtt_auth::sources::CertificateNames;
use mqtt_runtime::pem;
use mqtt_runtime::x509::common_name;
use mqtt_runtime::x509::validity::{Role, Validity};
use rustls::ServerConfig;
use rustls::sign::CertifiedKey;
use rustls_pki_types::{CertificateDer, UnixTime};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use self::clients::{Authorities, ClientVerifier};
pub use self::proof::{CertificateFault, CertificateProof};
use self::selection::Selection;
use self::sessions::Sessions;
use crate::listener::settings::{CertificateFiles, ListenTls, TlsVersion, UserFrom};

/// TLS settings with certificates that were just read.
pub struct Loaded {
    /// The settings. Each has its own cache of TLS sessions, so no session is resumed that older CAs or lists have admitted.
    pub config: Arc<ServerConfig>,
    /// When the first of the certificates expires, in seconds since 1970.
    pub expires_at: i64,
    pub(super) validities: Vec<Validity>,
    verifier: Option<Arc<ClientVerifier>>,
    keys: Vec<Arc<CertifiedKey>>,
    sessions: Arc<Sessions>,
}

impl Loaded {
    /// The proof of the chain with which a client has just ended a handshake. Its TLS session is resumed only until that expires.
    pub(super) fn admit(&self, chain: &[CertificateDer<'_>]) -> Option<CertificateProof> {
        let proof = CertificateProof::new(self.verifier.as_ref()?, chain, UnixTime::now())?;
        self.sessions.end_by(proof.expires_at);
        Some(proof)
    }

    /// Why these settings would now refuse a chain that they, or earlier ones, have admitted.
    pub(super) fn fault(&self, proof: CertificateProof, chain: &[CertificateDer<'_>]) -> Option<CertificateFault> {
        proof.fault(self.verifier.as_deref(), chain, UnixTime::now())
    }
}

/// The dates of all that was read.
pub fn validities(loaded: &Loaded) -> &[Validity] {
    &loaded.validities
}

/// Reads and checks the files.
///
/// # Errors
/// If a file cannot be read or used; the error names it.
pub fn load(tls: &ListenTls) -> Result<Loaded> {
    let mut errors = Vec::new();
    let verifier = verifier(tls, None, &mut errors);
    match errors.into_iter().next() {
        Some(error) => Err(error),
        None => assemble(tls, verifier, keys(tls).collect::<Result<_>>()?),
    }
}

/// Reads the files again. The authorities of clients, the revocation lists and each certificate are independent: one that cannot be used
/// stays as in `last`, and its error is added to `errors`.
pub(super) fn reload(tls: &ListenTls, last: &Loaded, errors: &mut Vec<anyhow::Error>) -> Result<Loaded> {
    let verifier = verifier(tls, last.verifier.as_deref(), errors);
    let keys = keys(tls).enumerate().filter_map(|(index, key)| {
        key.map_err(|error| errors.push(error)).ok().or_else(|| last.keys.get(index).cloned())
    });
    assemble(tls, verifier, keys.collect())
}

fn verifier(
    tls: &ListenTls,
    last: Option<&ClientVerifier>,
    errors: &mut Vec<anyhow::Error>,
) -> Option<Arc<ClientVerifier>> {
    let read = Authorities::read(tls.client_ca_file.as_ref()?).map_err(|error| errors.push(error));
    let authorities = read.ok().map(Arc::new).or_else(|| Some(last?.authorities.clone()))?;
    let lists = tls.crl_file.as_ref().and_then(|path| {
        let read = authorities.read_lists(path).map_err(|error| errors.push(error));
        read.ok().or_else(|| Some(last?.lists.clone()))
    });
    Some(Arc::new(ClientVerifier::new(authorities, lists.unwrap_or_default(), tls.client_certificates)))
}

fn keys(tls: &ListenTls) -> impl Iterator<Item = Result<Arc<CertifiedKey>>> {
    tls.certificates.iter().map(|CertificateFiles { cert_file, key_file, key_password_file }| {
        pem::certified_key_with_password(cert_file, key_file, key_password_file.as_deref()).map(Arc::new)
    })
}

fn assemble(tls: &ListenTls, verifier: Option<Arc<ClientVerifier>>, keys: Vec<Arc<CertifiedKey>>) -> Result<Loaded> {
    ensure!(!keys.is_empty(), "no certificate is given");
    let versions: &[_] = match tls.min_version {
        TlsVersion::V1_2 => &[&rustls::version::TLS13, &rustls::version::TLS12],
        TlsVersion::V1_3 => &[&rustls::version::TLS13],
    };
    let config = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
        .with_protocol_versions(versions)?;
    let config = match verifier.clone() {
        Some(verifier) => config.with_client_cert_verifier(verifier),
        None => config.with_no_client_auth(),
    };
    let mut config = config.with_cert_resolver(Arc::new(Selection::new(&keys)));
    let sessions = Arc::new(Sessions::default());
    config.session_storage = sessions.clone();
    let mut validities: Vec<_> = keys.iter().flat_map(|key| Validity::of_chain(&key.cert)).collect();
    validities.extend(verifier.iter().flat_map(|verifier| verifier.validities()));
    let leaves = validities.iter().filter(|validity| validity.role == Role::Leaf);
    let expires_at = leaves.map(|leaf| leaf.not_after).min().unwrap_or_default();
    Ok(Loaded { config: Arc::new(config), expires_at, validities, verifier, keys, sessions })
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
        UserFrom::CommonName => common_name(&certificate),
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

/// The names of a certificate, for the sources of logins and rights.
pub(crate) fn certificate_names(certificate: &[u8]) -> Option<CertificateNames> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    let attribute = |attribute: &x509_parser::x509::AttributeTypeAndValue<'_>| {
        let name = x509_parser::objects::oid2abbrev(attribute.attr_type(), x509_parser::objects::oid_registry());
        let mut text = name.map_or_else(|_| attribute.attr_type().to_id_string(), str::to_owned) + "=";
        for character in attribute.as_str().unwrap_or_default().chars() {
            text.extend(",+\"\\<>;".contains(character).then_some('\\').into_iter().chain([character]));
        }
        text
    };
    let mut parts =
        Vec::from_iter(certificate.subject().iter().map(|part| Vec::from_iter(part.iter().map(attribute)).join("+")));
    parts.reverse();
    Some(CertificateNames { common_name: common_name(&certificate).unwrap_or_default(), subject: parts.join(",") })
}

#[cfg(test)]
mod tests {
    use mqtt_test_support::authority::Authority;
    use rcgen::{CertificateParams, DnType, KeyPair};

    use super::*;
    use crate::listener::settings::ClientCertificates;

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
        let files = |name| CertificateFiles {
            cert_file: path(&format!("{name}.crt")),
            key_file: path(&format!("{name}.key")),
            key_password_file: None,
        };
        let tls = ListenTls {
            certificates: vec![files("a"), files("b")],
            min_version: TlsVersion::V1_2,
            client_ca_file: Some(path("ca.crt")),
            crl_file: None,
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
        assert!(!Arc::ptr_eq(&after.verifier.unwrap().authorities, &before.verifier.unwrap().authorities));
    }
}

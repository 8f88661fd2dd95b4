//! TLS to a database, with as much verification as the URL demands.
//!
//! The certificate is always verified in full. Where the URL demands less, a failure is logged, and tolerated only from a server that
//! has not passed before: nobody can step in between later.
//!
//! Like libpq and unlike browsers, it accepts from an authority of the user's own what `openssl` issues by default: a certificate that
//! is its own authority, one of X.509 version 1, and a name in the common name.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Mutex};

use anyhow::Context as _;
use mqtt_runtime::mutex::lock;
use mqtt_runtime::pem;
use mqtt_runtime::x509::{matches_host, version_1};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::server::ParsedCertificate;
use rustls::sign::SingleCertAndKey;
use rustls::version::{TLS12, TLS13};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::Keys;

/// Where the system has none, every certificate fails.
static SYSTEM_AUTHORITIES: LazyLock<RootCertStore> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
});

/// The part of the verification that a server must pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verification {
    /// Nothing.
    None,
    /// The authority.
    Chain,
    /// The authority and the host's name.
    Full,
}

/// What a URL says about TLS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsSettings {
    pub(crate) verification: Verification,
    /// Without it, the system's authorities count.
    pub(crate) ca_file: Option<PathBuf>,
    /// The files of the client's own certificate and key.
    pub(crate) client: Option<(PathBuf, PathBuf)>,
    /// The permitted `N` of TLS 1.N.
    pub(crate) minor_versions: RangeInclusive<u8>,
    pub(crate) sends_name: bool,
    keys: Keys,
}

impl TlsSettings {
    /// TLS 1.2 or 1.3, without a certificate of the client.
    pub fn new(verification: Verification, ca_file: Option<PathBuf>, keys: Keys) -> TlsSettings {
        TlsSettings { verification, ca_file, client: None, minor_versions: 2..=3, sends_name: true, keys }
    }
}

/// The TLS of one process to its database.
pub struct Tls {
    settings: TlsSettings,
    verdicts: Verdicts,
}

/// For each server that was seen, whether it has passed the full verification.
type Verdicts = Arc<Mutex<BTreeMap<String, bool>>>;

impl Tls {
    /// It has seen no server yet.
    pub fn new(settings: TlsSettings) -> Tls {
        Tls { settings, verdicts: Verdicts::default() }
    }

    /// The configuration for one connection to `server`. The files are read each time, since certificates are renewed.
    /// `is_verified` is set if the server passes the full verification, or has a certificate of the user's own authority.
    pub fn config(&self, server: String, is_verified: Arc<AtomicBool>) -> Result<ClientConfig, crate::Error> {
        self.read_config(server, is_verified).map_err(|error| crate::Error::Misconfigured(format!("{error:#}")))
    }

    /// Adds the remedy to an error of a handshake, if that is about the server's certificate.
    pub fn with_remedy(&self, error: crate::Error) -> crate::Error {
        match error {
            crate::Error::Away(reason) => crate::Error::Away(with_remedy(reason, self.settings.keys)),
            other => other,
        }
    }

    fn read_config(&self, server: String, is_verified: Arc<AtomicBool>) -> anyhow::Result<ClientConfig> {
        let TlsSettings { verification, ca_file, client, minor_versions, sends_name, keys } = &self.settings;
        let authorities = ca_file.as_deref().map(pem::certificates).transpose();
        let provider = Arc::new(crypto::aws_lc_rs::default_provider());
        let verifier = Verifier {
            server,
            verification: *verification,
            authorities: authorities.with_context(|| format!("{} or sslrootcert", keys.ca_file))?,
            keys: *keys,
            algorithms: provider.signature_verification_algorithms,
            verdicts: self.verdicts.clone(),
            is_verified,
        };
        let versions = [(3, &TLS13), (2, &TLS12)].into_iter().filter(|(minor, _)| minor_versions.contains(minor));
        let builder = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&versions.map(|(_, version)| version).collect::<Vec<_>>())?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = match client {
            Some((cert_file, key_file)) => {
                let key = pem::certified_key(cert_file, key_file).context("sslcert and sslkey")?;
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key)))
            }
            None => builder.with_no_client_auth(),
        };
        config.enable_sni = *sends_name;
        Ok(config)
    }
}

fn with_remedy(error: String, Keys { ca_file, .. }: Keys) -> String {
    let remedy = match error.split_once("invalid peer certificate") {
        None => return error,
        Some((_, cause)) if cause.to_lowercase().contains("expired") => "renew the server's certificate",
        Some((_, cause)) if cause.to_lowercase().contains("name") => {
            &format!("connect by a name in the certificate or, for PostgreSQL, with sslmode=verify-ca and {ca_file}")
        }
        Some(_) => &format!("{ca_file} names the authority of the server's certificate, or that certificate itself"),
    };
    format!("{error}; {remedy}")
}

#[derive(Debug)]
struct Verifier {
    server: String,
    verification: Verification,
    /// The user's own authorities.
    authorities: Option<Vec<CertificateDer<'static>>>,
    keys: Keys,
    algorithms: WebPkiSupportedAlgorithms,
    verdicts: Verdicts,
    is_verified: Arc<AtomicBool>,
}

impl Verifier {
    fn verify_chain(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let by = |roots: &RootCertStore, leaf: &CertificateDer<'_>, chain, algorithms: WebPkiSupportedAlgorithms| {
            let leaf = ParsedCertificate::try_from(leaf)?;
            verify_server_cert_signed_by_trust_anchor(&leaf, roots, chain, now, algorithms.all)
        };
        let Some(authorities) = &self.authorities else { return by(&SYSTEM_AUTHORITIES, leaf, chain, self.algorithms) };
        if authorities.iter().any(|authority| authority[..] == leaf[..]) {
            return verify_dates(&parse(leaf)?, now);
        }
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities.iter().cloned());
        match version_1::as_version_3(leaf) {
            Some(copy) => by(&roots, &copy, &[], version_1::provider().signature_verification_algorithms),
            None => by(&roots, leaf, chain, self.algorithms),
        }
    }

    fn verify_name(&self, leaf: &CertificateDer<'_>, host: &ServerName<'_>) -> Result<(), Error> {
        match parse(leaf) {
            Ok(leaf) if self.authorities.is_some() && matches!(leaf.subject_alternative_name(), Ok(None)) => {
                let common_name = leaf.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
                let is_its_name = common_name.is_some_and(|pattern| matches_host(pattern, &host.to_str()));
                if is_its_name { Ok(()) } else { Err(CertificateError::NotValidForName.into()) }
            }
            _ => verify_server_name(&ParsedCertificate::try_from(leaf)?, host),
        }
    }

    /// Decides about a server that has passed as much as the URL demands.
    fn tolerate(&self, full: Result<(), Error>) -> Result<(), Error> {
        let mut verdicts = lock(&self.verdicts);
        match (&full, verdicts.get(&self.server)) {
            (Err(error), Some(true)) => {
                return Err(Error::General(format!(
                    "the server had a verified certificate when this process started (a restart accepts the new one), and now: {error}"
                )));
            }
            (Err(error), None) => tracing::warn!(
                server = self.server,
                reason = with_remedy(error.to_string(), self.keys),
                "the connection to the database is encrypted, but the server is not verified, and {} does not demand that",
                self.keys.url
            ),
            (Ok(()), _) | (Err(_), Some(false)) => {}
        }
        verdicts.insert(self.server.clone(), full.is_ok());
        Ok(())
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let chain = self.verify_chain(leaf, intermediates, now);
        let full = chain.clone().and_then(|()| self.verify_name(leaf, host));
        match self.verification {
            Verification::None => {}
            Verification::Chain => chain?,
            Verification::Full => full.clone()?,
        }
        self.is_verified.fetch_or(full.is_ok() || self.verification == Verification::Chain, Ordering::Relaxed);
        self.tolerate(full).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let copy = version_1::as_version_3(leaf);
        crypto::verify_tls12_signature(message, copy.as_ref().unwrap_or(leaf), signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let copy = version_1::as_version_3(leaf);
        crypto::verify_tls13_signature(message, copy.as_ref().unwrap_or(leaf), signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn parse<'a>(certificate: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, Error> {
    X509Certificate::from_der(certificate).map(|(_, parsed)| parsed).map_err(|_| CertificateError::BadEncoding.into())
}

fn verify_dates(certificate: &X509Certificate<'_>, now: UnixTime) -> Result<(), Error> {
    let validity = certificate.validity();
    match now.as_secs() as i64 {
        now if now < validity.not_before.timestamp() => Err(CertificateError::NotValidYet.into()),
        now if now > validity.not_after.timestamp() => Err(CertificateError::Expired.into()),
        _ => Ok(()),
    }
}

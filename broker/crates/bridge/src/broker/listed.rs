//! Accepts a server whose own certificate is in `caFile`. rustls refuses one with CA:TRUE, as `openssl req -x509` makes them.

use std::path::Path;
use std::sync::Arc;

use mqtt_runtime::pem;
use mqtt_runtime::x509::{ca_flag, version_1};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, SignatureScheme};

#[derive(Debug)]
pub(super) struct ListedServers {
    certificates: Vec<CertificateDer<'static>>,
    plain: Arc<WebPkiServerVerifier>,
    /// Verifies a copy with CA:FALSE.
    of_copies: Arc<WebPkiServerVerifier>,
}

impl ListedServers {
    pub(super) fn read(ca_file: &Path) -> anyhow::Result<ListedServers> {
        let certificates = pem::certificates(ca_file)?;
        let roots = Arc::new(pem::roots(&certificates, ca_file)?);
        let with = |provider| WebPkiServerVerifier::builder_with_provider(roots.clone(), Arc::new(provider)).build();
        Ok(ListedServers { certificates, plain: with(default_provider())?, of_copies: with(version_1::provider())? })
    }
}

impl ServerCertVerifier for ListedServers {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        sent: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let is_listed = self.certificates.iter().any(|listed| listed[..] == own[..]);
        let verdict = match ca_flag::cleared(own).filter(|_| is_listed) {
            Some(copy) => self.of_copies.verify_server_cert(&copy, sent, name, ocsp, now),
            None => self.plain.verify_server_cert(own, sent, name, ocsp, now),
        };
        match verdict {
            // rustls looks for the issuer after it has checked the dates and the usages, and before the name.
            Err(Error::InvalidCertificate(CertificateError::UnknownIssuer)) if is_listed => {
                verify_server_name(&ParsedCertificate::try_from(own)?, name).map(|()| ServerCertVerified::assertion())
            }
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.plain.verify_tls12_signature(message, own, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.plain.verify_tls13_signature(message, own, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.plain.supported_verify_schemes()
    }
}

//! Why other nodes would refuse a certificate, with the remedy. A failed TLS handshake says too little, and says it on the wrong node.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, Error};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use x509_parser::prelude::{FromDer as _, GeneralName, X509Certificate};

use crate::pem;

/// The certificate of a node, and the intermediate ones that it presents.
pub struct PeerCertificate {
    own: CertificateDer<'static>,
    intermediates: Vec<CertificateDer<'static>>,
}

impl PeerCertificate {
    /// From a chain that begins with the node's own certificate; an empty one is an error.
    pub fn new(mut chain: Vec<CertificateDer<'static>>) -> Result<PeerCertificate> {
        anyhow::ensure!(!chain.is_empty(), "there is no certificate");
        Ok(PeerCertificate { own: chain.remove(0), intermediates: chain })
    }

    /// Whether the certificate has this DNS name or IP address.
    pub fn is_valid_for(&self, name: &str) -> bool {
        let parsed = ParsedCertificate::try_from(&self.own).ok().zip(ServerName::try_from(name).ok());
        parsed.is_some_and(|(certificate, name)| verify_server_name(&certificate, &name).is_ok())
    }

    /// Its subject alternative names, for people.
    pub fn names(&self) -> String {
        let parsed = X509Certificate::from_der(&self.own).ok();
        let extension = parsed.as_ref().and_then(|(_, parsed)| parsed.subject_alternative_name().ok()?);
        let names = extension.iter().flat_map(|extension| &extension.value.general_names);
        let names = names.filter_map(|name| match name {
            GeneralName::DNSName(name) => Some(format!("DNS:{}", name.escape_debug())),
            GeneralName::IPAddress(bytes) => {
                let v4 = <[u8; 4]>::try_from(*bytes).map(std::net::IpAddr::from);
                let address = v4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(std::net::IpAddr::from));
                address.ok().map(|address| format!("IP:{address}"))
            }
            _ => None,
        });
        match names.collect::<Vec<_>>().join(", ") {
            names if names.is_empty() => "no subjectAltName (the common name does not count)".to_owned(),
            names => format!("the subjectAltName {names}"),
        }
    }

    /// Everything but its names for which nodes that trust `ca_file` refuse it.
    pub fn faults(&self, ca_file: &Path, now: UnixTime) -> Result<Vec<String>> {
        let (_, parsed) = X509Certificate::from_der(&self.own).ok().context("the certificate is damaged")?;
        let mut faults = Vec::new();

        let validity = parsed.validity();
        let [begin, end] = [validity.not_before, validity.not_after].map(|at| at.timestamp().max(0).unsigned_abs());
        if now.as_secs() > end {
            faults.push(format!("it expired on {}: issue a new one", validity.not_after));
        } else if now.as_secs() < begin {
            faults
                .push(format!("it is not valid before {}: check the clocks, or issue a new one", validity.not_before));
        }

        // Without the extension, a certificate may be used for everything.
        if let Ok(Some(usages)) = parsed.extended_key_usage() {
            let usages = [("serverAuth", usages.value.server_auth), ("clientAuth", usages.value.client_auth)];
            faults.extend(usages.iter().filter(|(_, has)| !has).map(|(usage, _)| {
                format!(
                    "it lacks the usage {usage}, and a node is both server and client of its peers: issue it with \
                     extendedKeyUsage=serverAuth,clientAuth"
                )
            }));
        }

        if parsed.is_ca() {
            faults.push(
                "it is the certificate of an authority (CA:TRUE): issue one for the node, and put it first in the file"
                    .to_owned(),
            );
            return Ok(faults);
        }
        // At a time at which it is valid, so that its expiry does not hide a fault of the chain.
        let valid = UnixTime::since_unix_epoch(Duration::from_secs(now.as_secs().max(begin).min(end)));
        let is_unexplained = faults.is_empty();
        let ca = ca_file.display();
        faults.extend(self.refusals(ca_file, valid)?.into_iter().find_map(|error| match error {
            Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => Some(format!(
                "its issuer {:?} is not an authority of {ca}, or has another key: have that authority sign it, add the issuer to {ca}, \
                 or append the intermediate certificates to the node's",
                parsed.issuer().to_string()
            )),
            error if is_unexplained => Some(format!("its chain to {ca} is refused ({error}): issue the chain anew")),
            _ => None,
        }));
        Ok(faults)
    }

    /// The errors of the two checks that peers make: of a server, and of a client.
    fn refusals(&self, ca_file: &Path, now: UnixTime) -> Result<Vec<Error>> {
        let roots = Arc::new(pem::authorities(ca_file)?);
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let algorithms = provider.signature_verification_algorithms.all;
        let as_server = ParsedCertificate::try_from(&self.own).and_then(|parsed| {
            verify_server_cert_signed_by_trust_anchor(&parsed, &roots, &self.intermediates, now, algorithms)
        });
        let clients = WebPkiClientVerifier::builder_with_provider(roots, provider).build()?;
        let as_client = clients.verify_client_cert(&self.own, &self.intermediates, now);
        Ok(as_server.err().into_iter().chain(as_client.err()).collect())
    }
}

//! Verifies the certificates of clients: their chains by rustls, also for X.509 version 1 and for CA:TRUE, and then the revocation
//! lists. A self-signed certificate that is itself in `client_ca_file` needs no chain.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::iter::once;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow, ensure};
use mqtt_runtime::bounded_file;
use mqtt_runtime::limits::REVOCATION_FILES_MAX;
use mqtt_runtime::pem::{self, Purpose};
use mqtt_runtime::x509::revocation::RevocationList;
use mqtt_runtime::x509::validity::Validity;
use mqtt_runtime::x509::{Certificate, RSA_BITS_MIN, Signed, ca_flag, usage, version_1};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, SignatureScheme};
use rustls_pki_types::{CertificateDer, UnixTime};

use crate::limits::NAMED_AUTHORITIES_MAX;
use crate::listener::settings::ClientCertificates;

/// The content of `client_ca_file`.
#[derive(Debug)]
pub(super) struct Authorities {
    certificates: Vec<CertificateDer<'static>>,
    /// For each subject, a hash of its certificates.
    subjects: HashMap<Vec<u8>, DefaultHasher>,
    lists: Vec<RevocationList>,
    /// Verify the chains of certificates as they are, and those of copies. `None` if the file has only the certificates of devices.
    chains: Option<(Arc<dyn ClientCertVerifier>, Arc<dyn ClientCertVerifier>)>,
    /// Help a client to choose among its certificates. Without any, it sends the one that it has.
    names: Vec<DistinguishedName>,
    algorithms: WebPkiSupportedAlgorithms,
}

/// Decides about the certificates of a listener's clients.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    pub(super) authorities: Arc<Authorities>,
    /// The content of `crl_file`.
    pub(super) lists: Arc<[RevocationList]>,
    /// The revoked CAs in `client_ca_file`. A chain ends at such a CA, so clients need not present it.
    revoked_authorities: Vec<CertificateDer<'static>>,
    demand: ClientCertificates,
}

impl Authorities {
    pub(super) fn read(path: &Path) -> Result<Authorities> {
        let file = pem::File::read(path)?;
        let certificates = file.certificates(Some(Purpose::Clients))?;
        let issuers = Vec::from_iter(certificates.iter().filter(|der| usage::may_issue(der)).cloned());
        let roots = Arc::new(pem::roots(&issuers, path)?);
        let verifier = |provider| {
            let built = WebPkiClientVerifier::builder_with_provider(roots.clone(), Arc::new(provider)).build();
            built.with_context(|| format!("no usable CA in {}", path.display()))
        };
        let named = if certificates.len() <= NAMED_AUTHORITIES_MAX { &certificates[..] } else { &[] };
        let names = parsed(named).map(|certificate| certificate.subject.to_vec().into()).collect();
        let mut subjects = HashMap::<_, DefaultHasher>::new();
        for (der, certificate) in certificates.iter().filter_map(|der| Some((der, Certificate::parse(der)?))) {
            der[..].hash(subjects.entry(certificate.subject.to_vec()).or_default());
        }
        Ok(Authorities {
            subjects,
            lists: lists_in(&file, path, &certificates)?,
            chains: match roots.is_empty() {
                true => None,
                false => Some((verifier(default_provider())?, verifier(version_1::provider())?)),
            },
            names,
            algorithms: default_provider().signature_verification_algorithms,
            certificates,
        })
    }

    /// Checks all but revocation and the client's signature of the handshake.
    pub(super) fn verify(
        &self,
        own: &CertificateDer<'_>,
        sent: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let is_listed = Certificate::parse(own).is_some_and(|own| own.subject == own.issuer) && self.has(own);
        let without_flag = ca_flag::cleared(own);
        if is_listed || without_flag.is_some() {
            usage::check_client(own, now)?;
        }
        match (&self.chains, without_flag.or_else(|| version_1::as_version_3(own))) {
            _ if is_listed => Ok(()),
            (None, _) => Err(CertificateError::UnknownIssuer.into()),
            (Some((plain, _)), None) => plain.verify_client_cert(own, sent, now).map(drop),
            (Some((_, of_copies)), Some(copy)) => of_copies.verify_client_cert(&copy, sent, now).map(drop),
        }
    }

    /// A hash of the certificates that have the name of an issuer in the chain. No others matter for its verification.
    pub(super) fn fingerprint(&self, chain: &[CertificateDer<'_>]) -> u64 {
        let hashes = parsed(chain).filter_map(|certificate| self.subjects.get(certificate.issuer));
        hashes.map(DefaultHasher::finish).fold(0, u64::wrapping_add)
    }

    fn has(&self, certificate: &[u8]) -> bool {
        self.certificates.iter().any(|known| known[..] == *certificate)
    }

    /// Reads a file with revocation lists, or a folder of such files. Each needs a list: an emptied one must not admit the revoked clients.
    pub(super) fn read_lists(&self, path: &Path) -> Result<Arc<[RevocationList]>> {
        let mut lists = Vec::new();
        for part in bounded_file::parts(path, REVOCATION_FILES_MAX).with_context(|| path.display().to_string())? {
            let file = pem::File::read(&part)?;
            let found = lists_in(&file, &part, &self.certificates)?;
            ensure!(!found.is_empty(), file.lacks("revocation list"));
            lists.extend(found);
        }
        ensure!(!lists.is_empty(), "{}: the folder has no revocation list; add one", path.display());
        Ok(lists.into())
    }
}

fn parsed<'a>(all: &'a [CertificateDer<'_>]) -> impl Iterator<Item = Certificate<'a>> {
    all.iter().filter_map(|der| Certificate::parse(der))
}

fn lists_in(file: &pem::File<'_>, path: &Path, authorities: &[CertificateDer<'static>]) -> Result<Vec<RevocationList>> {
    let now = UnixTime::now().as_secs().cast_signed();
    let parse = |der| {
        let (list, warnings) =
            RevocationList::parse(der, authorities, now).with_context(|| path.display().to_string())?;
        for warning in warnings {
            tracing::warn!("{}: {warning}", path.display());
        }
        Ok(list)
    };
    file.revocation_lists()?.into_iter().map(parse).collect()
}

impl ClientVerifier {
    pub(super) fn new(authorities: Arc<Authorities>, lists: Arc<[RevocationList]>, demand: ClientCertificates) -> Self {
        let mut verifier =
            ClientVerifier { authorities: authorities.clone(), lists, revoked_authorities: Vec::new(), demand };
        let mut valid =
            Vec::from_iter(authorities.certificates.iter().filter_map(|der| Some((der, Certificate::parse(der)?))));
        // A root is not subject to its own list: its serial number may well be that of the first certificate that it issued.
        valid.retain(|(_, authority)| authority.subject != authority.issuer);
        // A revoked CA takes those below it along.
        while let Some(index) = valid.iter().position(|(_, authority)| verifier.revokes(authority, &[])) {
            verifier.revoked_authorities.push(valid.swap_remove(index).0.clone());
        }
        verifier
    }

    /// Whether a client's certificate, or one of those that it has sent with it, is revoked. Verifies a signature only if a serial
    /// number is listed or a CA has the name of a revoked one, so that it can be asked for all connections.
    pub(super) fn has_revoked(&self, own: &CertificateDer<'_>, intermediates: &[CertificateDer<'_>]) -> bool {
        let is_revoked =
            |der: &CertificateDer<'_>| Certificate::parse(der).map(|one| self.revokes(&one, intermediates));
        // Those of `client_ca_file` are judged in `revoked_authorities`.
        self.all_lists().next().is_some()
            && (is_revoked(own).unwrap_or(true)
                || intermediates.iter().any(|der| is_revoked(der) == Some(true) && !self.authorities.has(der)))
    }

    /// The dates of the authorities and of the revocation lists.
    pub(super) fn validities(&self) -> impl Iterator<Item = Validity> {
        let lists = self.all_lists().map(|list| list.validity.clone());
        Validity::of_authorities(&self.authorities.certificates).into_iter().chain(lists)
    }

    fn revokes(&self, certificate: &Certificate<'_>, sent: &[CertificateDer<'_>]) -> bool {
        let issuers = || parsed(sent).chain(parsed(&self.authorities.certificates));
        parsed(&self.revoked_authorities).any(|ca| ca.subject == certificate.issuer && ca.has_issued(certificate))
            || self.all_lists().any(|list| list.revokes(certificate, issuers()))
    }

    fn all_lists(&self) -> impl Iterator<Item = &RevocationList> {
        self.authorities.lists.iter().chain(self.lists.iter())
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.demand == ClientCertificates::Required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.authorities.names
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.authorities.verify(own, intermediates, now).map_err(|error| {
            let bits = once(own).chain(intermediates).find_map(|der| Signed::parse(der)?.short_rsa_signature_bits());
            blame_short_key(error, "its CA", bits)
        })?;
        if self.has_revoked(own, intermediates) {
            return Err(CertificateError::Revoked.into());
        }
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        prove_key(own, |own| verify_tls12_signature(message, own, signature, &self.authorities.algorithms))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        prove_key(own, |own| verify_tls13_signature(message, own, signature, &self.authorities.algorithms))
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.authorities.algorithms.supported_schemes()
    }
}

/// Has `verify` check the client's signature of the handshake, with the certificate in a form that rustls reads.
fn prove_key(
    own: &CertificateDer<'_>,
    verify: impl FnOnce(&CertificateDer<'_>) -> Result<HandshakeSignatureValid, Error>,
) -> Result<HandshakeSignatureValid, Error> {
    verify(version_1::as_version_3(own).as_ref().unwrap_or(own))
        .map_err(|error| blame_short_key(error, "it", Certificate::parse(own).and_then(|own| own.short_rsa_key_bits())))
}

/// rustls takes the signature of a short RSA key for a wrong one.
fn blame_short_key(error: Error, owner: &str, bits: Option<usize>) -> Error {
    match (error, bits) {
        (Error::InvalidCertificate(CertificateError::BadSignature), Some(bits)) => {
            let cause = anyhow!("{owner} has an RSA key of {bits} bits: issue one with {RSA_BITS_MIN} bits or more");
            CertificateError::Other(OtherError(cause.into_boxed_dyn_error().into())).into()
        }
        (error, _) => error,
    }
}

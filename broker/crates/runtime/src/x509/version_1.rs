//! Certificates of X.509 version 1, as `openssl x509 -req` makes them before OpenSSL 3.2.
//!
//! Such a certificate means the same as one of version 3 without extensions, which rustls accepts, and differs from it only by the
//! missing field `version`. So rustls validates a copy with that field, and [`provider`] takes the field out again where the issuer's
//! signature is verified. Without extensions a certificate is no CA's, so the copy cannot issue others.

use std::sync::LazyLock;

use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls_pki_types::{AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm};

use super::ca_flag;
use super::der::{self, Element};

/// The field `version` of version 3.
const VERSION_3: &[u8] = &[super::VERSION, 3, der::INTEGER, 1, 2];
/// Serial number, signature algorithm, issuer, validity, subject and public key.
const FIELDS: usize = 6;

/// A copy of the certificate that says version 3; `None` unless it is of version 1.
pub fn as_version_3(certificate: &[u8]) -> Option<CertificateDer<'static>> {
    let certificate = Element::whole(certificate)?;
    let [content] = certificate.fields()?;
    let [serial] = content.fields()?;
    let is_version_1 =
        content.tag == der::SEQUENCE && serial.tag == der::INTEGER && content.children().count() == FIELDS;
    is_version_1.then(|| {
        let signature = &certificate.value[content.encoded.len()..];
        der::sequence(&[&der::sequence(&[VERSION_3, content.value]), signature]).into()
    })
}

/// Verifies chains that begin with a result of [`as_version_3`] or of [`ca_flag::cleared`], and no others.
pub fn provider() -> CryptoProvider {
    static WRAPPED: LazyLock<Vec<AsOriginal>> = LazyLock::new(|| {
        default_provider().signature_verification_algorithms.all.iter().copied().map(AsOriginal).collect()
    });
    static ALGORITHMS: LazyLock<Vec<&dyn SignatureVerificationAlgorithm>> =
        LazyLock::new(|| WRAPPED.iter().map(|algorithm| algorithm as &dyn SignatureVerificationAlgorithm).collect());
    let mut provider = default_provider();
    provider.signature_verification_algorithms.all = ALGORITHMS.as_slice();
    provider
}

/// Verifies the signature of a copy as that of its original.
#[derive(Debug)]
struct AsOriginal(&'static dyn SignatureVerificationAlgorithm);

impl SignatureVerificationAlgorithm for AsOriginal {
    fn verify_signature(&self, public_key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let copy = Element::whole(message).filter(|content| content.children().count() == FIELDS + 1);
        let original = copy.and_then(|copy| copy.value.strip_prefix(VERSION_3)).map(|fields| der::sequence(&[fields]));
        let original = original.or_else(|| ca_flag::restored(message));
        self.0.verify_signature(public_key, original.as_deref().unwrap_or(message), signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.0.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.0.signature_alg_id()
    }
}

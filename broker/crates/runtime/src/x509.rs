//! The parts of X.509 that rustls lacks: clients of version 1 or with CA:TRUE, the usages of trusted certificates, revocation lists of any
//! version, and errors that name their cause. Deliberately absent: files, and the validation of chains, which stays with rustls.

pub mod ca_flag;
pub(crate) mod der;
pub mod refusals;
pub mod revocation;
pub mod usage;
pub mod validity;
pub mod version_1;

use encoding_rs::UTF_16BE;
use rustls_pki_types::SignatureVerificationAlgorithm;
use x509_parser::asn1_rs::{Tag, oid};
use x509_parser::prelude::{ASN1Time, AttributeTypeAndValue, FromDer as _, X509Certificate, X509Name};

use self::der::Element;

/// rustls refuses smaller RSA keys.
pub const RSA_BITS_MIN: usize = 2048;

/// The tag of a certificate's version, which certificates of version 1 leave out.
const VERSION: u8 = 0xa0;
/// The beginning of the object identifiers of RSA keys and of their signatures (PKCS #1).
const PKCS_1: &[u8] = &oid!(raw 1.2.840.113549.1.1);

/// Some fields of a certificate of any version. Finding them allocates nothing, so it can be done for every connection.
#[derive(Clone, Copy)]
pub struct Certificate<'a> {
    signed: Signed<'a>,
    validity: Element<'a>,
    pub(crate) serial: &'a [u8],
    /// The issuer's distinguished name, in DER.
    pub issuer: &'a [u8],
    /// The subject's distinguished name, in DER.
    pub subject: &'a [u8],
    public_key: Element<'a>,
}

impl<'a> Certificate<'a> {
    /// `None` if this is no certificate in DER.
    pub fn parse(der: &'a [u8]) -> Option<Certificate<'a>> {
        let signed = Signed::parse(der)?;
        let fields = signed.content.children().skip_while(|field| field.tag == VERSION);
        let [serial, _algorithm, issuer, validity, subject, public_key] = der::leading(fields)?;
        let (serial, issuer, subject) = (serial.unsigned(), issuer.encoded, subject.encoded);
        Some(Certificate { signed, validity, serial, issuer, subject, public_key })
    }

    /// The last second in which it is valid, since 1970.
    pub fn not_after(&self) -> Option<u64> {
        let [_not_before, not_after] = self.validity.fields()?;
        ASN1Time::from_der(not_after.encoded).ok()?.1.timestamp().try_into().ok()
    }

    /// Whether this CA has issued `other`. The names alone decide if the signature is of a kind that cannot be verified.
    pub fn has_issued(&self, other: &Certificate<'_>) -> bool {
        is_same_name(self.subject, other.issuer) && (self.has_signed(&other.signed) || !other.signed.is_verifiable())
    }

    pub(crate) fn has_signed(&self, signed: &Signed<'_>) -> bool {
        let Some([kind, key]) = self.public_key.fields() else { return false };
        let Some((key, signature)) = key.bits().zip(signed.signature.bits()) else { return false };
        signed.algorithms().any(|algorithm| {
            algorithm.public_key_alg_id().as_ref() == kind.value
                && algorithm.verify_signature(key, signed.content.encoded, signature).is_ok()
        })
    }

    /// The size of its key, if that is an RSA key that rustls refuses.
    pub fn short_rsa_key_bits(&self) -> Option<usize> {
        let [algorithm, key] = self.public_key.fields()?;
        let [modulus] = Element::first(key.bits()?).filter(|_| is_rsa(algorithm))?.fields()?;
        let modulus = modulus.unsigned();
        Some(modulus.len() * 8 - modulus.first()?.leading_zeros() as usize).filter(|bits| *bits < RSA_BITS_MIN)
    }
}

/// The outer structure of a certificate or a revocation list.
#[derive(Clone, Copy)]
pub struct Signed<'a> {
    content: Element<'a>,
    algorithm: Element<'a>,
    signature: Element<'a>,
}

impl<'a> Signed<'a> {
    /// `None` if this is no signed structure in DER.
    pub fn parse(der: &'a [u8]) -> Option<Signed<'a>> {
        let [content, algorithm, signature] = Element::whole(der)?.fields()?;
        Some(Signed { content, algorithm, signature })
    }

    /// The size of the issuer's key, if that is an RSA key that rustls refuses.
    pub fn short_rsa_signature_bits(&self) -> Option<usize> {
        Some(self.signature.bits()?.len() * 8).filter(|bits| is_rsa(self.algorithm) && *bits < RSA_BITS_MIN)
    }

    fn is_verifiable(&self) -> bool {
        self.algorithms().next().is_some() && self.short_rsa_signature_bits().is_none()
    }

    /// The algorithms of rustls for this kind of signature, one for each kind of key.
    fn algorithms(&self) -> impl Iterator<Item = &'static dyn SignatureVerificationAlgorithm> {
        let all = rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms.all;
        all.iter().copied().filter(|algorithm| algorithm.signature_alg_id().as_ref() == self.algorithm.value)
    }
}

fn is_rsa(algorithm: Element<'_>) -> bool {
    algorithm.fields().is_some_and(|[id]| id.value.starts_with(PKCS_1))
}

/// Whether a name in a certificate is valid for a host. A leading `*` stands for one label.
pub fn matches_host(pattern: &str, host: &str) -> bool {
    match pattern.strip_prefix("*.") {
        Some(domain) => host.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain)),
        None => pattern.eq_ignore_ascii_case(host),
    }
}

/// The first common name of the subject.
pub fn common_name(certificate: &X509Certificate<'_>) -> Option<String> {
    text(certificate.subject().iter_common_name().next()?)
}

/// Whether two distinguished names in DER differ at most in the types of their strings, in case and in spaces (RFC 5280, section 7.1).
fn is_same_name(one: &[u8], other: &[u8]) -> bool {
    let plain = |der| -> Option<Vec<_>> {
        let words = |text: String| Vec::from_iter(text.split_whitespace().map(str::to_lowercase));
        let (_, name) = X509Name::from_der(der).ok()?;
        name.iter_attributes().map(|part| Some((part.attr_type().to_owned(), words(text(part)?)))).collect()
    };
    one == other || plain(one).is_some_and(|one| Some(one) == plain(other))
}

fn text(name: &AttributeTypeAndValue<'_>) -> Option<String> {
    // Old versions of OpenSSL chose these two types for names with an underscore or a letter beyond ASCII.
    match name.attr_value().tag() {
        Tag::T61String => Some(name.as_slice().iter().copied().map(char::from).collect()),
        Tag::BmpString => {
            UTF_16BE.decode_without_bom_handling_and_without_replacement(name.as_slice()).map(String::from)
        }
        _ => name.as_str().ok().map(str::to_owned),
    }
}

//! Clients whose certificates have CA:TRUE, as `openssl req -x509` makes them unless it is told otherwise.
//!
//! OpenSSL accepts such a client, which could issue itself another certificate anyway, and rustls refuses it. So rustls validates a copy
//! with CA:FALSE, and [`provider`](super::version_1::provider) sets the flag again where the issuer's signature is verified.

use rustls_pki_types::CertificateDer;
use x509_parser::asn1_rs::oid;

use super::Signed;
use super::der::Element;

/// The tag of a certificate's extensions.
const EXTENSIONS: u8 = 0xa3;
const BASIC_CONSTRAINTS: &[u8] = &oid!(raw 2.5.29.19);
const BOOLEAN: u8 = 0x01;

/// A copy of the certificate that says CA:FALSE; `None` unless it has CA:TRUE.
pub fn cleared(certificate: &[u8]) -> Option<CertificateDer<'static>> {
    flipped(certificate, Signed::parse(certificate)?.content, 0xff).map(Into::into)
}

/// The signed part of such a copy, as its issuer has signed it.
pub(super) fn restored(content: &[u8]) -> Option<Vec<u8>> {
    flipped(content, Element::whole(content)?, 0)
}

/// `bytes` with the opposite flag, if the `content` in them has this one.
fn flipped(bytes: &[u8], content: Element<'_>, present: u8) -> Option<Vec<u8>> {
    let [extensions] = content.children().find(|field| field.tag == EXTENSIONS)?.fields()?;
    let found = extensions.children().find(|one| one.fields().is_some_and(|[id]| id.value == BASIC_CONSTRAINTS))?;
    let [flag] = Element::first(found.children().last()?.value)?.fields()?;
    let at = bytes.element_offset(flag.value.first()?).filter(|_| flag.encoded == [BOOLEAN, 1, present])?;
    Some([&bytes[..at], &[!present], &bytes[at + 1..]].concat())
}

//! Certificate revocation lists (RFC 5280, section 5). rustls reads none of version 1, obeys only the first list of an issuer, and
//! verifies the whole list in every handshake.

use std::collections::HashSet;

use anyhow::{Context as _, Result, ensure};
use x509_parser::asn1_rs::oid;
use x509_parser::prelude::{ASN1Time, FromDer as _, X509Name};

use super::der::{self, Element};
use super::validity::{Role, Validity};
use super::{Certificate, Signed};

/// The extension of an entry that names another issuer.
const CERTIFICATE_ISSUER: &[u8] = &oid!(raw 2.5.29.29);
/// The content of the extension of an entry that is no longer on hold: the reason code removeFromCRL.
const REMOVE_FROM_CRL: &[u8] = b"\x06\x03\x55\x1d\x15\x04\x03\x0a\x01\x08";

/// The certificates that one list revokes.
#[derive(Debug)]
pub struct RevocationList {
    issuer: Vec<u8>,
    serials: HashSet<Box<[u8]>>,
    /// It ends when the next list is due.
    pub validity: Validity,
}

impl RevocationList {
    /// Reads a list, and verifies its signature if its issuer is among `authorities`. Also returns warnings about it.
    ///
    /// # Errors
    /// If it is damaged, or the authority that it names has not signed it.
    pub fn parse(der: &[u8], authorities: &[Certificate<'_>], now: i64) -> Result<(RevocationList, Vec<String>)> {
        const DAMAGED: &str = "a revocation list is damaged: copy it again";
        let signed = Signed::parse(der).filter(|signed| signed.content.is_intact()).context(DAMAGED)?;
        let mut fields = signed.content.children().skip_while(|version| version.tag == der::INTEGER).peekable();
        let [_algorithm, issuer, _this_update] = der::leading(&mut fields).context(DAMAGED)?;
        let next_update = fields.next_if(Element::is_time);
        let entries = fields.next_if(|field| field.tag == der::SEQUENCE).unwrap_or_default();
        ensure!(entries.is_intact(), DAMAGED);
        let (_, name) = X509Name::from_der(issuer.encoded).ok().context(DAMAGED)?;
        let list = format!("the revocation list of {:?}", name.to_string());

        let mut serials = HashSet::new();
        for entry in entries.children() {
            let [serial] = entry.fields().context(DAMAGED)?;
            let extensions = || entry.children().skip(2).flat_map(Element::children);
            ensure!(
                !extensions().filter_map(Element::fields).any(|[id]| id.value == CERTIFICATE_ISSUER),
                "{list} is an indirect one, which is not supported: give the lists that the CAs sign themselves"
            );
            if !extensions().any(|extension| extension.value == REMOVE_FROM_CRL) {
                serials.insert(serial.unsigned().into());
            }
        }

        let mut warnings = Vec::new();
        let mut named = authorities.iter().filter(|authority| authority.subject == issuer.encoded).peekable();
        if named.peek().is_none() {
            warnings.push(format!(
                "{list} is obeyed, but client_ca_file has no such CA to verify it: check that it is the right list, and add its CA"
            ));
        } else if !is_verifiable(&signed) {
            warnings.push(format!(
                "{list} is obeyed, but its signature cannot be verified: sign it with SHA-256 (openssl ca -gencrl -md sha256), and \
                 with no RSA key below 2048 bits"
            ));
        } else {
            ensure!(
                named.any(|authority| is_signed_by(&signed, authority)),
                "{list} is not signed by the CA of that name in client_ca_file: replace it with a list of that CA"
            );
        }
        let next_update = next_update.and_then(|time| Some(ASN1Time::from_der(time.encoded).ok()?.1));
        if let Some(expiry) = next_update.filter(|time| time.timestamp() < now) {
            warnings
                .push(format!("{list} expired on {expiry}; it is obeyed, but may lack newer revocations: renew it"));
        }
        let not_after = next_update.map_or(i64::MAX, |time| time.timestamp());
        let validity = Validity { role: Role::RevocationList, name: name.to_string(), not_before: 0, not_after };
        Ok((RevocationList { issuer: issuer.encoded.to_vec(), serials, validity }, warnings))
    }

    /// The name of its issuer and its serial number identify a certificate (section 4.1.2.2).
    pub fn revokes(&self, certificate: &Certificate<'_>) -> bool {
        self.issuer == certificate.issuer && self.serials.contains(certificate.serial)
    }
}

/// The algorithms of rustls for this kind of signature, one for each kind of key.
fn algorithms(signed: &Signed<'_>) -> Vec<&'static dyn rustls_pki_types::SignatureVerificationAlgorithm> {
    let all = rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms.all;
    all.iter().copied().filter(|algorithm| algorithm.signature_alg_id().as_ref() == signed.algorithm.value).collect()
}

fn is_verifiable(signed: &Signed<'_>) -> bool {
    !algorithms(signed).is_empty() && signed.short_rsa_signature_bits().is_none()
}

pub(crate) fn is_signed_by(signed: &Signed<'_>, authority: &Certificate<'_>) -> bool {
    let Some([kind, key]) = authority.public_key.fields() else { return false };
    let Some((key, signature)) = key.bits().zip(signed.signature.bits()) else { return false };
    algorithms(signed).iter().any(|algorithm| {
        algorithm.public_key_alg_id().as_ref() == kind.value
            && algorithm.verify_signature(key, signed.content.encoded, signature).is_ok()
    })
}

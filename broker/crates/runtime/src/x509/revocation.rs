//! Certificate revocation lists (RFC 5280, section 5). rustls reads none of version 1, obeys only the first list of an issuer, and
//! verifies the whole list in every handshake.

use std::collections::HashSet;

use anyhow::{Context as _, Result, ensure};
use rustls_pki_types::CertificateDer;
use x509_parser::asn1_rs::oid;
use x509_parser::prelude::{ASN1Time, FromDer as _, X509Name};

use super::der::{self, Element};
use super::validity::{Role, Validity};
use super::{Certificate, Signed, is_same_name, usage};

/// The extension of an entry that names another issuer.
const CERTIFICATE_ISSUER: &[u8] = &oid!(raw 2.5.29.29);
/// The content of the extension of an entry that is no longer on hold: the reason code removeFromCRL.
const REMOVE_FROM_CRL: &[u8] = b"\x06\x03\x55\x1d\x15\x04\x03\x0a\x01\x08";

/// The certificates that one list revokes.
#[derive(Debug)]
pub struct RevocationList {
    issuer: Issuer,
    serials: HashSet<Box<[u8]>>,
    /// It ends when the next list is due.
    pub validity: Validity,
}

/// The CA whose certificates a list revokes. Its name does not identify it: a list may spell the name differently, and a successor
/// may have the same one.
#[derive(Debug)]
enum Issuer {
    /// The trusted certificates whose key has signed the list.
    Trusted(Vec<CertificateDer<'static>>),
    /// A CA of this name, such as an intermediate one that clients present. It must have signed the `list`, if that can be verified.
    Named { name: Vec<u8>, list: Option<Vec<u8>> },
}

impl RevocationList {
    /// Reads a list, and finds its CA among `authorities` by its signature. Also returns warnings about it.
    ///
    /// # Errors
    /// If it is damaged, or the authority that it names has not signed it.
    pub fn parse(
        der: &[u8],
        authorities: &[CertificateDer<'static>],
        now: i64,
    ) -> Result<(RevocationList, Vec<String>)> {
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
        let (named, others): (Vec<_>, Vec<_>) = authorities
            .iter()
            .partition(|der| Certificate::parse(der).is_some_and(|ca| is_same_name(ca.subject, issuer.encoded)));
        let has_signed = |der: &&CertificateDer<'_>| Certificate::parse(der).is_some_and(|ca| ca.has_signed(&signed));
        let mut signers = Vec::from_iter(named.iter().copied().filter(has_signed).cloned());
        if signers.is_empty() {
            signers.extend(others.into_iter().filter(|der| usage::may_issue(der)).filter(has_signed).cloned());
        }
        let issuer = if !signers.is_empty() {
            Issuer::Trusted(signers)
        } else if signed.is_verifiable() {
            ensure!(
                named.is_empty(),
                "{list} is not signed by the CA of that name in client_ca_file: replace it with a list of that CA"
            );
            warnings.push(format!(
                "{list} counts only for clients that present its CA, since client_ca_file has no such CA: check that it is the right list"
            ));
            Issuer::Named { name: issuer.encoded.to_vec(), list: Some(der.to_vec()) }
        } else {
            warnings.push(format!(
                "{list} is obeyed, but its signature cannot be verified: sign it with SHA-256 (openssl ca -gencrl -md sha256), and \
                 with no RSA key below 2048 bits"
            ));
            Issuer::Named { name: issuer.encoded.to_vec(), list: None }
        };
        let next_update = next_update.and_then(|time| Some(ASN1Time::from_der(time.encoded).ok()?.1));
        if let Some(expiry) = next_update.filter(|time| time.timestamp() < now) {
            warnings
                .push(format!("{list} expired on {expiry}; it is obeyed, but may lack newer revocations: renew it"));
        }
        let not_after = next_update.map_or(i64::MAX, |time| time.timestamp());
        let validity = Validity { role: Role::RevocationList, name: name.to_string(), not_before: 0, not_after };
        Ok((RevocationList { issuer, serials, validity }, warnings))
    }

    /// Whether it lists the certificate, and is of the CA that has issued it. That CA is among `issuers`. Signatures are verified only
    /// for a listed serial number.
    pub fn revokes<'a>(&self, certificate: &Certificate<'_>, issuers: impl Iterator<Item = Certificate<'a>>) -> bool {
        if !self.serials.contains(certificate.serial) {
            return false;
        }
        match &self.issuer {
            Issuer::Trusted(signers) => {
                signers.iter().filter_map(|der| Certificate::parse(der)).any(|ca| ca.has_issued(certificate))
            }
            Issuer::Named { name, list } => {
                let mut issuers = issuers.filter(|ca| ca.subject == certificate.issuer && ca.has_issued(certificate));
                let list = list.as_deref().and_then(Signed::parse);
                is_same_name(name, certificate.issuer) && list.is_none_or(|list| issuers.any(|ca| ca.has_signed(&list)))
            }
        }
    }
}

//! Whether the certificate of a connected client still holds. Deliberately absent: ending its connection.

use std::time::Duration;

use mqtt_runtime::x509::Certificate;
use rustls_pki_types::{CertificateDer, UnixTime};

use super::clients::ClientVerifier;

/// What a connection keeps of the check of its client's certificate.
#[derive(Clone, Copy, Debug)]
pub struct CertificateProof {
    /// The first second, since 1970, in which the certificate or an intermediate one that it needs has expired.
    pub expires_at: u64,
    /// Changes with the trusted CAs at which its chain may end.
    issuers: u64,
}

/// Why a certificate that was accepted would now be refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateFault {
    /// It has expired, or an intermediate one that it needs.
    Expired,
    /// Its CA is no longer in `client_ca_file`.
    Untrusted,
    /// It or its CA is on a revocation list.
    Revoked,
}

impl CertificateProof {
    /// Of a chain that `verifier` has accepted, in this handshake or in the one that began its TLS session.
    pub(super) fn new(verifier: &ClientVerifier, chain: &[CertificateDer<'_>], now: UnixTime) -> Option<Self> {
        let (own, sent) = chain.split_first()?;
        let end = |der: &CertificateDer<'_>| Certificate::parse(der)?.not_after().map(|last| last + 1);
        let own_end = end(own).unwrap_or(u64::MAX);
        // A client may send certificates that its chain does not need, such as an old copy of its CA.
        let mut ends = Vec::from_iter(sent.iter().filter_map(end).filter(|end| *end < own_end));
        ends.sort_unstable();
        let outlived = ends.partition_point(|end| {
            let then = UnixTime::since_unix_epoch(Duration::from_secs(now.as_secs().max(*end)));
            verifier.authorities.verify(own, sent, then).is_ok()
        });
        let expires_at = ends.get(outlived).copied().unwrap_or(own_end);
        Some(CertificateProof { expires_at, issuers: verifier.authorities.fingerprint(chain) })
    }

    /// The chain is verified again only if a CA with the name of one of its issuers has come or gone.
    pub(super) fn fault(
        self,
        verifier: Option<&ClientVerifier>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Option<CertificateFault> {
        let Some((verifier, (own, sent))) = verifier.zip(chain.split_first()) else {
            return Some(CertificateFault::Untrusted);
        };
        let authorities = &verifier.authorities;
        if now.as_secs() >= self.expires_at {
            Some(CertificateFault::Expired)
        } else if authorities.fingerprint(chain) != self.issuers && authorities.verify(own, sent, now).is_err() {
            Some(CertificateFault::Untrusted)
        } else {
            verifier.has_revoked(own, sent).then_some(CertificateFault::Revoked)
        }
    }
}

#[cfg(test)]
mod tests;

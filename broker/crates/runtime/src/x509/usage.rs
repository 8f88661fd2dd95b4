//! What a certificate may be used for, by the rules of OpenSSL. rustls asks nothing of a certificate that it is told to trust.

use std::time::Duration;

use rustls::CertificateError;
use rustls_pki_types::UnixTime;
use x509_parser::prelude::{FromDer as _, X509Certificate, X509Version};

/// False for the certificate of a device, which must not vouch for other names. A damaged one is left for rustls to refuse.
pub fn may_issue(der: &[u8]) -> bool {
    let Ok((_, certificate)) = X509Certificate::from_der(der) else { return true };
    let signs_certificates = certificate.key_usage().ok().flatten().map(|usage| usage.value.key_cert_sign());
    match certificate.basic_constraints() {
        Ok(Some(constraints)) => constraints.value.ca && signs_certificates != Some(false),
        _ => signs_certificates.unwrap_or(certificate.version() == X509Version::V1),
    }
}

/// Checks the dates and the usages of a client's certificate, but not who has signed it.
pub fn check_client(der: &[u8], time: UnixTime) -> Result<(), CertificateError> {
    let (_, certificate) = X509Certificate::from_der(der).map_err(|_| CertificateError::BadEncoding)?;
    let [not_before, not_after] = [certificate.validity().not_before, certificate.validity().not_after]
        .map(|date| UnixTime::since_unix_epoch(Duration::from_secs(date.timestamp().max(0).unsigned_abs())));
    let signs = certificate.key_usage().is_ok_and(|usage| usage.is_none_or(|usage| usage.value.digital_signature()));
    let is_client = certificate.extended_key_usage().is_ok_and(|usage| usage.is_none_or(|one| one.value.client_auth));
    if time < not_before {
        Err(CertificateError::NotValidYetContext { time, not_before })
    } else if time > not_after {
        Err(CertificateError::ExpiredContext { time, not_after })
    } else {
        (signs && is_client).then_some(()).ok_or(CertificateError::InvalidPurpose)
    }
}

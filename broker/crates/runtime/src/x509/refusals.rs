//! Why rustls refuses a client's certificate, with the remedy. It has no public types for some causes, so they are recognized by name.

use rustls::CertificateError;

const OLD_VERSION: &str = "UnsupportedCertVersion";

/// Signature algorithms with a broken hash.
const BROKEN_SIGNATURES: [(&[u8], &str); 3] = [
    (b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x05", "SHA-1"),
    (b"\x06\x07\x2a\x86\x48\xce\x3d\x04\x01", "SHA-1"),
    (b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x04", "MD5"),
];

/// Why the certificate of a client is refused.
pub fn of_client(error: &CertificateError) -> String {
    let cause = match error {
        CertificateError::Revoked => "it or its CA is on a revocation list".to_owned(),
        CertificateError::UnknownIssuer => {
            "its issuer is not in client_ca_file, or lacks CA:TRUE: add that CA, or have the client send its intermediate certificates".to_owned()
        }
        CertificateError::InvalidPurpose => "its usages lack digitalSignature or clientAuth: issue one with them".to_owned(),
        CertificateError::BadSignature => {
            "it is signed by another CA of the same name, or the client does not have its key".to_owned()
        }
        CertificateError::UnsupportedSignatureAlgorithmContext { signature_algorithm_id, .. } => {
            let broken = BROKEN_SIGNATURES.iter().find(|(id, _)| signature_algorithm_id.starts_with(id));
            let algorithm = broken.map_or("an algorithm", |(_, name)| name);
            format!("it or its chain is signed with {algorithm}, which is not supported: issue it with SHA-256")
        }
        CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "it or its CA has an unsupported kind of key: use RSA, Ed25519, or ECDSA with P-256, P-384 or P-521".to_owned()
        }
        CertificateError::Other(other) => match other.to_string().as_str() {
            OLD_VERSION => {
                "its chain has a CA of X.509 version 1, which counts only if it is in client_ca_file; or it is of version 2".to_owned()
            }
            cause => cause.to_owned(),
        },
        error => error.to_string(),
    };
    format!("the client's certificate is refused: {cause}")
}

//! Why a TLS handshake has failed, in words that name the client's real shortcoming and the remedy.

use std::io;

use mqtt_runtime::x509::refusals;
use rustls::crypto::aws_lc_rs::DEFAULT_CIPHER_SUITES;
use rustls::server::ClientHello;
use rustls::{AlertDescription, Error, PeerIncompatible};

/// Bytes of a ClientHello up to the end of its version.
pub(in crate::listener) const PREFIX_BYTES: usize = 11;

/// The first byte of a record of the handshake.
const HANDSHAKE: u8 = 0x16;
/// The first byte of a signature scheme of TLS 1.2 is its hash: SHA-224 and below are not supported.
const SHA_224: u8 = 3;

/// Common cipher suites that rustls lacks, by their numbers.
const UNSUPPORTED_SUITES: [(&str, &[u16]); 5] = [
    (
        "CBC",
        &[
            0x2f, 0x33, 0x35, 0x39, 0x3c, 0x3d, 0x67, 0x6b, 0xc009, 0xc00a, 0xc013, 0xc014, 0xc023, 0xc024, 0xc027,
            0xc028,
        ],
    ),
    ("CCM", &[0x1304, 0x1305, 0xc09c, 0xc09d, 0xc0a0, 0xc0a1, 0xc0ac, 0xc0ad, 0xc0ae, 0xc0af]),
    ("RSA key exchange", &[0x04, 0x05, 0x0a, 0x2f, 0x35, 0x3c, 0x3d, 0x9c, 0x9d, 0xc09c, 0xc09d, 0xc0a0, 0xc0a1]),
    ("DHE", &[0x33, 0x39, 0x67, 0x6b, 0x9e, 0x9f, 0xccaa]),
    ("pre-shared keys", &[0x8c, 0x8d, 0xa8, 0xa9, 0xae, 0xaf, 0xc0a4, 0xc0a5, 0xc0a8, 0xc0a9, 0xccab]),
];

/// The cause that the first bytes of a connection show, which may be fewer than [`PREFIX_BYTES`].
pub(in crate::listener) fn in_prefix(prefix: &[u8]) -> Option<String> {
    let too_old =
        |version| format!("the client offers at most {version}, and TLS 1.2 or 1.3 is needed: update the client");
    match prefix {
        [HANDSHAKE, 3, _, _, _, 1, _, _, _, 3, 0] => Some(too_old("SSL 3.0")),
        [HANDSHAKE, 3, _, _, _, 1, _, _, _, 3, 1] => Some(too_old("TLS 1.0")),
        [HANDSHAKE, 3, _, _, _, 1, _, _, _, 3, 2] => Some(too_old("TLS 1.1")),
        [0x80..=0xff, _, 1, 0 | 3, ..] => {
            Some("the client sends its hello in the format of SSL 2.0: update the client".to_owned())
        }
        [] | [0x14..=0x17, ..] => None,
        _ if prefix.starts_with(b"PROXY ") || prefix.starts_with(b"\r\n\r\n\0") => {
            Some("a PROXY header where TLS is expected: set proxy_protocol of the listener".to_owned())
        }
        _ => Some("this is not TLS; a client that speaks plain MQTT or HTTP needs the mqtt or ws listener".to_owned()),
    }
}

/// The cause that a ClientHello shows, whatever the certificates are.
pub(in crate::listener) fn in_hello(hello: &ClientHello<'_>) -> Option<String> {
    let offered = hello.cipher_suites();
    if !DEFAULT_CIPHER_SUITES.iter().any(|suite| offered.contains(&suite.suite())) {
        let is_offered = |numbers: &[u16]| offered.iter().any(|suite| numbers.contains(&u16::from(*suite)));
        let kinds = UNSUPPORTED_SUITES.iter().filter(|(_, numbers)| is_offered(numbers)).map(|(kind, _)| *kind);
        let kinds = Some(kinds.collect::<Vec<_>>().join(", ")).filter(|kinds| !kinds.is_empty());
        return Some(format!(
            "the client offers only unsupported cipher suites ({}): enable ECDHE with AES-GCM or ChaCha20-Poly1305 in it",
            kinds.as_deref().unwrap_or("uncommon ones")
        ));
    }
    let has_old_hashes = hello.signature_schemes().iter().all(|scheme| u16::from(*scheme).to_be_bytes()[0] <= SHA_224);
    has_old_hashes.then(|| OLD_HASHES.to_owned())
}

const OLD_HASHES: &str =
    "the client accepts only signatures with SHA-1 or another unsupported hash: enable SHA-256 in it";

/// Replaces an error of rustls with its cause. `known` is what [`in_prefix`] or [`in_hello`] has found.
pub(in crate::listener) fn explain(error: io::Error, known: Option<String>) -> io::Error {
    let Some(of_rustls) = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) else { return error };
    io::Error::new(io::ErrorKind::InvalidData, known.unwrap_or_else(|| cause(of_rustls)))
}

fn cause(error: &Error) -> String {
    use AlertDescription::{BadCertificate, CertificateExpired, CertificateUnknown, UnknownCA, UnsupportedCertificate};
    use PeerIncompatible::*;

    let cause = match error {
        Error::InvalidCertificate(error) => return refusals::of_client(error),
        Error::AlertReceived(
            alert @ (UnknownCA | BadCertificate | CertificateExpired | CertificateUnknown | UnsupportedCertificate),
        ) => {
            return format!(
                "the client refuses the listener's certificate ({alert:?}): check the client's CA, host name and clock"
            );
        }
        Error::NoCertificatesPresented => {
            "the client sent no certificate: give it one with a supported key, or set client_certificates: optional"
        }
        Error::PeerIncompatible(Tls12NotOffered | Tls12NotOfferedOrEnabled | SupportedVersionsExtensionRequired) => {
            "the client offers no version that the listener accepts: TLS 1.3, and 1.2 unless min_version is \"1.3\""
        }
        // Without the extension, TLS 1.2 means SHA-1.
        Error::PeerIncompatible(SignatureAlgorithmsExtensionRequired) => OLD_HASHES,
        Error::PeerIncompatible(NoKxGroupsInCommon) => {
            "the client offers no supported curve for the key exchange: enable X25519, P-256 or P-384 in it"
        }
        Error::PeerIncompatible(NoCipherSuitesInCommon | NoSignatureSchemesInCommon) => {
            "the client's cipher suites and signature schemes suit no certificate of the listener: add one with the other kind of \
             key, RSA or ECDSA"
        }
        error => return error.to_string(),
    };
    cause.to_owned()
}

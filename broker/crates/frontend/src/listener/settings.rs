//! The settings of a listener, checked by the configuration.

use std::net::SocketAddr;
use std::path::PathBuf;

use mqtt_runtime::rate::SendRate;
pub use mqtt_shard::ban::Network;
use serde::Deserialize;

/// Among [`Listen::origins`], the pages that come from a loopback address or from `localhost`.
pub const LOCAL_ORIGINS: &str = "localhost";
/// Among [`Listen::origins`], all pages.
pub const ALL_ORIGINS: &str = "*";

/// A listener for clients.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listen {
    /// As written.
    pub url: String,
    /// All addresses of the host, at least one.
    pub addresses: Vec<SocketAddr>,
    /// Clients may connect without credentials. As in Mosquitto, their user names and passwords are ignored while there
    /// is no password file.
    pub anonymous: bool,
    /// Each connection starts with a PROXY header.
    pub proxy_protocol: bool,
    /// The addresses whose PROXY headers are accepted; `None`: none.
    pub proxy_protocol_from: Option<Vec<Network>>,
    /// The addresses whose `X-Forwarded-For` headers are accepted.
    pub trusted_proxies: Vec<Network>,
    /// Web origins that may connect; `None`: all.
    pub origins: Option<Vec<String>>,
    /// Greatest number of connections.
    pub connections_max: Option<u64>,
    /// Connections that are accepted per second.
    pub connections_per_second: Option<u32>,
    /// What all clients may send in a second.
    pub rate: SendRate,
    /// TLS settings of `mqtts` and `wss`.
    pub tls: Option<ListenTls>,
    /// The path of `ws` and `wss`; empty for every path.
    pub web_path: Option<String>,
}

impl Listen {
    /// Whether a client's certificate names its user.
    pub fn has_certified_users(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.user_from != UserFrom::Nothing)
    }
}

/// An element of `listeners[].tls.certificates`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CertificateFiles {
    /// The certificate and its intermediates (PEM or DER, at most 16 MiB).
    /// Default: required.
    /// Reload: yes.
    pub cert_file: PathBuf,
    /// Its private key (PEM or DER, at most 16 MiB).
    /// Default: required.
    /// Reload: yes.
    pub key_file: PathBuf,
    /// File of at most 4 KiB whose first line is the password of an encrypted key: PKCS#8 with AES, as `openssl pkey -aes256` writes it.
    /// Default: none.
    /// Reload: yes.
    pub key_password_file: Option<PathBuf>,
}

/// TLS for clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenTls {
    /// The certificates, at least one.
    pub certificates: Vec<CertificateFiles>,
    /// The oldest accepted version.
    pub min_version: TlsVersion,
    /// CA certificates of clients; `None`: clients are not asked for certificates.
    pub client_ca_file: Option<PathBuf>,
    /// Revocation lists, beside those in `client_ca_file`.
    pub crl_file: Option<PathBuf>,
    /// Whether clients need a certificate.
    pub client_certificates: ClientCertificates,
    /// The part of a client's certificate that is its user name.
    pub user_from: UserFrom,
}

/// A version of TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsVersion {
    /// TLS 1.2.
    V1_2,
    /// TLS 1.3.
    V1_3,
}

/// Whether clients need a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientCertificates {
    /// Every client needs a certificate.
    Required,
    /// A client may have no certificate, but not an invalid one.
    Optional,
}

/// The part of a client's certificate that is its user name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum UserFrom {
    /// No part: the user name comes from CONNECT.
    #[default]
    Nothing,
    /// The common name of its subject.
    CommonName,
    /// The first alternative name that is a host, a mail address or a URI.
    AlternativeName,
}

//! A certificate and passwords for one cluster, and the client's side of both.

use std::fs;
use std::num::NonZeroU32;
use std::path::Path;
use std::sync::Arc;

use anyhow::Result;
use aws_lc_rs::pbkdf2;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore};

/// The certificate, its key, and the passwords in Mosquitto's format.
pub(super) const FILES: [&str; 3] = ["server.crt", "server.key", "passwords"];
const HOST: &str = "localhost";
/// Of PBKDF2, as in `mosquitto_passwd`.
const ITERATIONS: NonZeroU32 = NonZeroU32::MIN.saturating_add(100);

/// What a device needs to get in.
#[derive(Clone)]
pub(super) struct Access {
    /// The devices share so many users.
    pub(super) users: u32,
    secret: u64,
    connector: TlsConnector,
}

impl Access {
    /// Writes [`FILES`] into `folder`.
    pub(super) fn create(folder: &Path, users: u32) -> Result<Access> {
        let certified = rcgen::generate_simple_self_signed([HOST.to_owned()])?;
        let mut roots = RootCertStore::empty();
        roots.add(certified.cert.der().clone())?;
        let mut config = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        config.resumption = Resumption::disabled();
        let access = Access { users, secret: rand::random(), connector: Arc::new(config).into() };
        let passwords = (0..users).map(|number| access.password_line(number)).collect();
        for (file, text) in
            FILES.into_iter().zip([certified.cert.pem(), certified.signing_key.serialize_pem(), passwords])
        {
            fs::write(folder.join(file), text)?;
        }
        Ok(access)
    }

    /// User name and password of a device.
    pub(super) fn credentials(&self, device: u32) -> (String, String) {
        let user = device % self.users;
        (format!("user-{user}"), format!("p{:x}-{user}", self.secret))
    }

    pub(super) async fn handshake(&self, stream: TcpStream) -> Result<TlsStream<TcpStream>> {
        Ok(self.connector.connect(HOST.try_into()?, stream).await?)
    }

    fn password_line(&self, device: u32) -> String {
        let ((user, password), salt, mut hash) = (self.credentials(device), rand::random::<[u8; 12]>(), [0; 64]);
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA512, ITERATIONS, &salt, password.as_bytes(), &mut hash);
        format!("{user}:$7${ITERATIONS}${}${}\n", STANDARD.encode(salt), STANDARD.encode(hash))
    }
}

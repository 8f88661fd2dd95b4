//! A certificate for the listeners of one cluster, and the client's side of it.

use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use anyhow::Result;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore};

pub(crate) const CERTIFICATE_FILE: &str = "server.crt";
pub(crate) const KEY_FILE: &str = "server.key";
const HOST: &str = "localhost";

/// With or without TLS.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// Makes full handshakes: it resumes no session.
#[derive(Clone)]
pub(crate) struct Connector(TlsConnector);

/// Writes [`CERTIFICATE_FILE`] and [`KEY_FILE`] into `folder`.
pub(crate) fn create_certificate(folder: &Path) -> Result<()> {
    let certified = rcgen::generate_simple_self_signed([HOST.to_owned()])?;
    fs::write(folder.join(CERTIFICATE_FILE), certified.cert.pem())?;
    Ok(fs::write(folder.join(KEY_FILE), certified.signing_key.serialize_pem())?)
}

impl Connector {
    pub(crate) fn trusting(certificate: &Path) -> Result<Connector> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(certificate)?)?;
        let mut config = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        config.resumption = Resumption::disabled();
        Ok(Connector(Arc::new(config).into()))
    }

    pub(crate) async fn handshake(&self, stream: TcpStream) -> io::Result<Box<dyn Stream>> {
        // Boxed, so that the task of a client without TLS has no room for its state.
        let handshake = Box::pin(self.0.connect(HOST.try_into().map_err(io::Error::other)?, stream));
        Ok(Box::new(handshake.await?))
    }
}

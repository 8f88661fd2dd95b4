//! TCP with mutual TLS between peers.
//!
//! Both ends must present a certificate of the cluster's own CA that is valid for the name of their node. It is not compared with
//! addresses, which change with each pod.
//!
//! Strangers can reach the port of the peers. Therefore sockets are accepted, files read and certificates checked on a thread of
//! their own ([`handshakes`]); the cluster thread sees a stream when the peer is known.

use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use anyhow::Context as _;
use mqtt_replication::LocalFuture;
use mqtt_runtime::pem;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, ServerConfig, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::TlsStream;

use self::handshakes::{Handshakes, Incoming};
use self::socket::Socket;
use crate::limits::ANY_PEER_NAME;
use crate::links::net::{Accept, BoxStream, Listener, Net, Stream};

mod handshakes;
mod socket;

/// The PEM files of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The CA of the cluster.
    pub ca_file: PathBuf,
    /// The certificate chain of this node.
    pub cert_file: PathBuf,
    /// The private key of this node.
    pub key_file: PathBuf,
}

impl TlsFiles {
    /// Reads and checks the files; an error names the file.
    pub fn load(&self) -> anyhow::Result<Tls> {
        self.assemble(self.authorities()?, self.own()?)
    }

    /// Reads the files again. The authorities and this node's certificate are independent: if one of them cannot be used, it stays
    /// as in `last`, and the other is renewed. A node whose key is being replaced has a certificate that does not fit until it
    /// restarts, and has to accept the peers of a new authority before that.
    fn reload(&self, last: &Tls) -> anyhow::Result<Tls> {
        let authorities = self.authorities().unwrap_or_else(|error| {
            tracing::warn!("the previous authorities of peers stay in use: {error:#}");
            last.authorities.clone()
        });
        let own = self.own().unwrap_or_else(|error| {
            tracing::warn!("the previous certificate of this node stays in use: {error:#}");
            last.own.clone()
        });
        self.assemble(authorities, own)
    }

    fn authorities(&self) -> anyhow::Result<Arc<RootCertStore>> {
        pem::authorities(&self.ca_file).map(Arc::new)
    }

    fn own(&self) -> anyhow::Result<Arc<CertifiedKey>> {
        pem::require_version_3(&self.cert_file)?;
        pem::certified_key(&self.cert_file, &self.key_file).map(Arc::new)
    }

    fn assemble(&self, authorities: Arc<RootCertStore>, own: Arc<CertifiedKey>) -> anyhow::Result<Tls> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let peers = WebPkiClientVerifier::builder_with_provider(authorities.clone(), provider.clone())
            .build()
            .with_context(|| format!("no usable CA in {}", self.ca_file.display()))?;
        let certificate = Arc::new(SingleCertAndKey::from(own.clone()));
        let mut server = ServerConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(peers)
            .with_cert_resolver(certificate.clone());
        // A resumed session would check no certificate, and so outlast an expired one.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        let client = ClientConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(OfTheCluster { roots: authorities.clone(), provider }))
            .with_client_cert_resolver(certificate);
        Ok(Tls { authorities, own, server: Arc::new(server), client: Arc::new(client) })
    }
}

/// The loaded certificates and keys.
#[derive(Clone)]
pub struct Tls {
    authorities: Arc<RootCertStore>,
    own: Arc<CertifiedKey>,
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
}

/// Accepts a server whose chain ends in the cluster's CA, whatever its name.
#[derive(Debug)]
struct OfTheCluster {
    roots: Arc<RootCertStore>,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for OfTheCluster {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let certificate = ParsedCertificate::try_from(end_entity)?;
        verify_server_cert_signed_by_trust_anchor(
            &certificate,
            &self.roots,
            intermediates,
            now,
            self.provider.signature_verification_algorithms.all,
        )?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

/// The real network.
pub struct TlsNet {
    handshakes: Arc<Handshakes>,
    names: Arc<[String]>,
}

impl TlsNet {
    /// A network with the certificates of `files`, which must be valid now. A peer's certificate must be valid for one of `names`,
    /// in which `%n` stands for the name of its node.
    pub fn new(files: TlsFiles, names: &[String]) -> anyhow::Result<TlsNet> {
        Ok(TlsNet { handshakes: Arc::new(Handshakes::start(files)?), names: names.into() })
    }
}

impl Net for TlsNet {
    fn listen(&self, address: &str) -> LocalFuture<io::Result<Box<dyn Listener>>> {
        let (handshakes, names, address) = (self.handshakes.clone(), self.names.clone(), address.to_string());
        Box::pin(async move {
            let incoming = handshakes.listen(address).await?;
            Ok(Box::new(TlsListener { incoming, names, _handshakes: handshakes }) as Box<dyn Listener>)
        })
    }

    fn connect(&self, address: &str) -> LocalFuture<io::Result<BoxStream>> {
        let (handshakes, names, address) = (self.handshakes.clone(), self.names.clone(), address.to_string());
        Box::pin(async move { TlsPeer::arrive(handshakes.connect(address).await?, names) })
    }

    fn resolve(&self, peer: &str) -> LocalFuture<io::Result<Vec<String>>> {
        let peer = peer.to_string();
        Box::pin(async move {
            let Some(name) = peer.strip_prefix("dns://") else {
                return Ok(vec![peer]);
            };
            let mut found: Vec<_> = tokio::net::lookup_host(name).await?.collect();
            found.sort();
            found.dedup();
            Ok(found.iter().map(ToString::to_string).collect())
        })
    }
}

struct TlsListener {
    incoming: Incoming,
    names: Arc<[String]>,
    /// Its thread ends with the last who needs it.
    _handshakes: Arc<Handshakes>,
}

impl Listener for TlsListener {
    fn accept(&mut self) -> Accept<'_> {
        Box::pin(async move {
            let peer = self.incoming.recv().await.ok_or(io::ErrorKind::BrokenPipe)?;
            let names = self.names.clone();
            Ok(Box::pin(async move { TlsPeer::arrive(peer, names) }) as LocalFuture<_>)
        })
    }
}

/// A peer with a certificate of the cluster.
struct TlsPeer {
    stream: TlsStream<Socket>,
    names: Arc<[String]>,
}

impl TlsPeer {
    /// Takes a stream from the thread of the handshakes to this one.
    fn arrive(mut stream: TlsStream<Socket>, names: Arc<[String]>) -> io::Result<BoxStream> {
        stream.get_mut().0.arrive()?;
        Ok(Box::new(TlsPeer { stream, names }))
    }
}

impl Stream for TlsPeer {
    fn prove(&self, node: &str) -> Result<(), String> {
        let certificates = self.stream.get_ref().1.peer_certificates().unwrap_or_default();
        let certificate = certificates.first().and_then(|certificate| ParsedCertificate::try_from(certificate).ok());
        prove(certificate.as_ref(), &self.names, node)
    }
}

/// Whether a certificate is valid for one of the names that the node may have.
fn prove(certificate: Option<&ParsedCertificate<'_>>, names: &[String], node: &str) -> Result<(), String> {
    let names: Vec<String> = names.iter().map(|name| name.replace("%n", node)).collect();
    let is_for = |name: &String| {
        if name == ANY_PEER_NAME {
            return true;
        }
        let name = ServerName::try_from(name.as_str());
        name.is_ok_and(|name| certificate.is_some_and(|certificate| verify_server_name(certificate, &name).is_ok()))
    };
    if names.iter().any(is_for) { Ok(()) } else { Err(names.join(" or ")) }
}

impl AsyncRead for TlsPeer {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for TlsPeer {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests;

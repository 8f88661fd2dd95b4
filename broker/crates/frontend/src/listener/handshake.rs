//! The steps between accept and the first byte of MQTT: PROXY header, TLS, WebSocket upgrade.

use std::io;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

use mqtt_runtime::log_rate::LogRate;
use mqtt_runtime::mutex::lock;
use tokio::io::AsyncReadExt as _;
use tokio::time::Instant;
use tokio_rustls::rustls::server::{self, Acceptor};
use tokio_rustls::{LazyConfigAcceptor, StartHandshake};

use super::tls::failure;
use super::{PendingConnection, forwarded, proxy, tls, upgrade};
use crate::limits::TLS_HELLO_BYTES_MAX;
use crate::transport::{ClientAddress, Encrypted, Stream, WebSocket};

/// Why a connection ended before MQTT started.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// The stream ended or failed.
    #[error("{0}")]
    Stream(#[from] io::Error),
    /// The steps took longer than `connect_ms`.
    #[error("the handshake timed out")]
    TooLong,
    /// The PROXY header is missing or invalid.
    #[error("PROXY header: {0}")]
    Proxy(&'static str),
    /// The TLS handshake has failed, or has timed out after the ClientHello.
    #[error("TLS: {0}")]
    Tls(#[source] io::Error),
    /// The first bytes are no valid WebSocket request for MQTT.
    #[error("WebSocket: {0}")]
    Upgrade(&'static str),
}

impl HandshakeError {
    /// Whether the client has disconnected or sent too little to blame it: a port scan, a health check, a slow network.
    pub fn is_silence(&self) -> bool {
        matches!(self, HandshakeError::Stream(_) | HandshakeError::TooLong)
    }
}

impl PendingConnection {
    /// Reads the PROXY header, if the listener expects one.
    pub async fn read_proxy_header(&mut self) -> Result<(), HandshakeError> {
        let listener_state = &self.origin.listener_state;
        if let Stream::Tcp(socket) = &mut self.stream
            && listener_state.proxy_protocol
            && let Some(source) = proxy::read(socket).await?
        {
            let sender = self.origin.peer.map(|peer| peer.ip());
            if listener_state.believes(sender) {
                self.origin.peer = Some(source.into());
            } else {
                log_ignored_header(&listener_state.url, sender);
            }
        }
        Ok(())
    }

    /// Reads the first message of a TLS client; `None` if the listener has no TLS.
    pub async fn read_client_hello(&mut self) -> Result<Option<Box<ClientHello>>, HandshakeError> {
        let (Stream::Tcp(socket), Some(_)) = (&mut self.stream, &self.origin.listener_state.tls) else {
            return Ok(None);
        };
        // The errors of rustls tell neither the version that a client offers nor which protocol it speaks instead.
        let mut prefix = [0; failure::PREFIX_BYTES];
        let count = socket.peek(&mut prefix).await?;
        // What it has sent so far is in memory, and nobody knows who it is.
        let (reader, writer) = socket.split();
        let first_bytes = tokio::io::join(reader.take(TLS_HELLO_BYTES_MAX), writer);
        let hello = LazyConfigAcceptor::new(Acceptor::default(), first_bytes).await;
        let StartHandshake { accepted, .. } =
            hello.map_err(|error| tls_error(failure::explain(error, failure::in_prefix(&prefix[..count]))))?;
        let known = failure::in_prefix(&prefix[..count]).or_else(|| failure::in_hello(&accepted.client_hello()));
        Ok(Some(Box::new(ClientHello { accepted, known })))
    }

    /// Performs the rest of the TLS handshake.
    pub async fn finish_tls(&mut self, hello: Box<ClientHello>) -> Result<(), HandshakeError> {
        let listener_state = &self.origin.listener_state;
        let (Stream::Tcp(socket), Some(certificates)) =
            (std::mem::replace(&mut self.stream, Stream::Closed), &listener_state.tls)
        else {
            return Err(io::Error::from(io::ErrorKind::Unsupported).into());
        };
        let (known, loaded) = (hello.known, certificates.loaded.load_full());
        let handshake = StartHandshake::from_parts(hello.accepted, socket).into_stream(loaded.config.clone());
        let encrypted = handshake.await.map_err(|error| tls_error(failure::explain(error, known)))?;
        self.origin.user = tls::user(&encrypted, listener_state.user_from);
        let proof = encrypted.get_ref().1.peer_certificates().and_then(|chain| loaded.admit(chain));
        self.stream = Stream::Tls(Box::new(Encrypted { tls: encrypted, proof }));
        Ok(())
    }

    /// Answers the WebSocket request, if the listener expects one. A trusted proxy may name the client's address in it.
    pub async fn upgrade(&mut self) -> Result<(), HandshakeError> {
        let listener_state = &self.origin.listener_state;
        let Some(path) = &listener_state.web_path else { return Ok(()) };
        let trusted_proxies = &listener_state.trusted_proxies[..];
        let is_trusted = self.origin.peer.is_some_and(|peer| forwarded::is_trusted(trusted_proxies, peer.ip()));
        let (origins, proxies) = (listener_state.origins.as_deref(), is_trusted.then_some(trusted_proxies));
        let (early, client) = upgrade::answer(&mut self.stream, path, origins, proxies).await?;
        self.origin.peer = client.map(ClientAddress::from).or(self.origin.peer);
        let below = std::mem::replace(&mut self.stream, Stream::Closed);
        self.stream = Stream::Web(Box::new(WebSocket::new(below, early)));
        Ok(())
    }
}

/// The complete first message of a TLS client.
pub struct ClientHello {
    accepted: server::Accepted,
    /// What the client lacks, should the handshake fail.
    known: Option<String>,
}

fn tls_error(error: io::Error) -> HandshakeError {
    match error.kind() {
        io::ErrorKind::InvalidData => HandshakeError::Tls(error),
        _ => HandshakeError::Stream(error),
    }
}

fn log_ignored_header(listener: &str, sender: Option<IpAddr>) {
    // An unlisted load balancer causes this with every connection.
    static RATE: Mutex<LogRate> = Mutex::new(LogRate::new(3, Duration::from_secs(60)));
    let admitted = lock(&RATE).admit(Instant::now());
    if let Some(left_out) = admitted {
        tracing::warn!(
            listener,
            sender = sender.map(tracing::field::display),
            left_out,
            "ignored the address in a PROXY header; if the sender is a load balancer, add it to proxy_protocol_from"
        );
    }
}

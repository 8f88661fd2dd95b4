//! The address of a broker, and the stream to it: TCP, with or without TLS.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

/// A stream that can carry MQTT.
pub trait Transport: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> Transport for S {}

/// Where a broker listens.
#[derive(Clone, Debug)]
pub struct Address {
    /// `HOST:PORT`.
    authority: String,
    /// For `mqtts`: the name that the broker's certificate must have, and how it is verified.
    tls: Option<(ServerName<'static>, Arc<ClientConfig>)>,
}

/// Why a URL is no [`Address`].
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidAddress {
    /// The scheme, the host or the port is missing or invalid.
    #[error("write mqtt://HOST:PORT")]
    Form,
    /// The scheme is unknown.
    #[error("{0}: choose mqtt or mqtts")]
    Scheme(String),
}

impl Address {
    /// Reads `mqtt://HOST:PORT` or `mqtts://HOST:PORT`. Only the second calls `tls`.
    pub fn parse<E: From<InvalidAddress>>(
        url: &str,
        tls: impl FnOnce() -> Result<Arc<ClientConfig>, E>,
    ) -> Result<Address, E> {
        let (scheme, authority) = url.split_once("://").ok_or(InvalidAddress::Form)?;
        let with_port = authority.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
        let (host, _) = with_port.ok_or(InvalidAddress::Form)?;
        let tls = match scheme {
            "mqtt" => None,
            "mqtts" => {
                let name = ServerName::try_from(host.trim_matches(['[', ']'])).map_err(|_| InvalidAddress::Form)?;
                Some((name.to_owned(), tls()?))
            }
            other => return Err(InvalidAddress::Scheme(other.to_owned()).into()),
        };
        Ok(Address { authority: authority.to_owned(), tls })
    }

    /// Opens a stream to the first IP address of the host that takes one. Each `round` begins with another of them, so that a broker
    /// that takes streams and then fails does not get every attempt. Resolving, TCP and TLS may each take `patience`.
    pub async fn dial(&self, round: usize, patience: Duration) -> io::Result<Box<dyn Transport>> {
        self.dial_and_inspect(round, patience, |_| ()).await
    }

    /// The same, and shows the socket to `inspect` before TLS hides it.
    pub async fn dial_and_inspect(
        &self,
        round: usize,
        patience: Duration,
        inspect: impl FnOnce(&TcpStream),
    ) -> io::Result<Box<dyn Transport>> {
        let resolved = within(patience, "resolving the host", lookup_host(&self.authority)).await?;
        let stream = connect(resolved.collect(), round, patience).await?;
        stream.set_nodelay(true)?;
        inspect(&stream);
        let Some((name, config)) = self.tls.clone() else { return Ok(Box::new(stream)) };
        Ok(Box::new(within(patience, "the TLS handshake", TlsConnector::from(config).connect(name, stream)).await?))
    }
}

async fn connect(addresses: Vec<SocketAddr>, round: usize, patience: Duration) -> io::Result<TcpStream> {
    let mut failure = io::Error::new(ErrorKind::NotFound, "no such host");
    for turn in 0..addresses.len() {
        let address = addresses[(round + turn) % addresses.len()];
        // An address that never answers leaves time for the others.
        let share = patience / (addresses.len() - turn).min(2) as u32;
        match within(share, "connecting", TcpStream::connect(address)).await {
            Ok(stream) => return Ok(stream),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

async fn within<T>(patience: Duration, what: &str, step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let late = |_| io::Error::new(ErrorKind::TimedOut, format!("{what} has timed out after {patience:?}"));
    timeout(patience, step).await.map_err(late)?
}

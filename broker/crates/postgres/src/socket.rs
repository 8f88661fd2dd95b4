//! The byte stream to a database, and the task that drives its protocol.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd as _;

use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, lookup_host};
use tokio::task::{AbortHandle, spawn_local};

use crate::error::Error;
use crate::limits;

/// TCP, TLS or a Unix socket.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// The addresses of a host, at least one.
pub async fn resolve(host: &str, port: u16) -> Result<Vec<SocketAddr>, Error> {
    let addresses: Vec<SocketAddr> = lookup_host((host, port)).await?.collect();
    match addresses.is_empty() {
        true => Err(Error::Away("the name has no address".to_owned())),
        false => Ok(addresses),
    }
}

/// A connection that ends soon if the server's machine is gone.
pub async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let socket = SockRef::from(&stream);
    let keepalive = TcpKeepalive::new().with_time(limits::KEEPALIVE_IDLE);
    let probes = socket.set_tcp_keepalive(&keepalive.with_interval(limits::KEEPALIVE_INTERVAL));
    let timeout = mqtt_platform::set_unacknowledged_timeout(stream.as_fd(), limits::UNACKNOWLEDGED_TIMEOUT);
    // A sandbox may lack these options. The timeouts of the requests remain.
    if let Err(error) = probes.and(timeout) {
        tracing::debug!(%error, "the system does not watch the connection to the database");
    }
    Ok(stream)
}

/// The task that owns a stream. Dropping this closes the stream, even if the other end does not answer.
pub struct Driver(AbortHandle);

impl Driver {
    /// The result of `task` is dropped: whoever waits for an answer gets the error.
    pub fn spawn(task: impl Future + 'static) -> Driver {
        Driver(spawn_local(task).abort_handle())
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.0.abort();
    }
}

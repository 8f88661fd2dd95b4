//! The byte stream under a connection.

use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use rustls_pki_types::CertificateDer;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;

use crate::listener::tls::CertificateProof;
use crate::transport::activity::{Quiet, quiet};
use crate::transport::send_buffer::SendBuffer;
use crate::transport::websocket::WebSocket;

/// The encrypted bytes that rustls buffers by default.
const TLS_UNSENT_BYTES: usize = 64 << 10;

/// Any other byte stream, such as one of a simulated network.
pub trait Duplex: AsyncRead + AsyncWrite + Send {}

impl<S: AsyncRead + AsyncWrite + Send> Duplex for S {}

/// The byte stream under a connection. Plain TCP is the fast path, without dynamic calls or unneeded readiness.
pub enum Stream {
    /// Plain TCP.
    Tcp(TcpStream),
    /// TLS over TCP.
    Tls(Box<Encrypted>),
    /// WebSocket over either.
    Web(Box<WebSocket>),
    /// Any other stream.
    Other(Pin<Box<dyn Duplex>>),
    /// No stream: the connection has ended.
    Closed,
}

/// A stream after its TLS handshake.
pub struct Encrypted {
    pub(crate) tls: TlsStream<TcpStream>,
    /// `None` if the client has presented no certificate.
    pub(crate) proof: Option<CertificateProof>,
}

impl Stream {
    /// Wraps any other stream.
    pub fn other(stream: impl Duplex + 'static) -> Stream {
        Stream::Other(Box::pin(stream))
    }

    /// Reads available data; 0 is the end of the stream.
    pub fn poll_read(&mut self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let mut buffer = ReadBuf::new(buffer);
        ready!(match self {
            Stream::Tcp(stream) => Pin::new(stream).poll_read(context, &mut buffer),
            Stream::Tls(stream) => Pin::new(&mut stream.tls).poll_read(context, &mut buffer),
            Stream::Web(stream) => return stream.poll_read(context, buffer.initialize_unfilled()),
            Stream::Other(stream) => stream.as_mut().poll_read(context, &mut buffer),
            Stream::Closed => Poll::Ready(Ok(())),
        })?;
        Poll::Ready(Ok(buffer.filled().len()))
    }

    /// Writes as much as the stream accepts. If it accepts nothing, `context` is woken when it does.
    pub fn poll_write(&mut self, context: &mut Context<'_>, slices: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
        match self {
            Stream::Tcp(stream) => loop {
                let written = match slices {
                    // A single buffer is the common case, and this system call is faster.
                    [slice] => stream.try_write(slice),
                    slices => stream.try_write_vectored(slices),
                };
                match written {
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                        ready!(stream.poll_write_ready(context))?;
                    }
                    done => return Poll::Ready(done),
                }
            },
            Stream::Tls(stream) => Pin::new(&mut stream.tls).poll_write_vectored(context, slices),
            Stream::Web(stream) => stream.poll_write(context, slices),
            Stream::Other(stream) => stream.as_mut().poll_write_vectored(context, slices),
            Stream::Closed => Poll::Ready(Err(io::ErrorKind::BrokenPipe.into())),
        }
    }

    /// Flushes data that [`Stream::poll_write`] has accepted. Ready at once except for TLS, which may have encrypted
    /// more than the socket accepts.
    pub fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            Stream::Tls(stream) => Pin::new(&mut stream.tls).poll_flush(context),
            Stream::Web(stream) => stream.below_mut().poll_flush(context),
            Stream::Tcp(_) | Stream::Other(_) | Stream::Closed => Poll::Ready(Ok(())),
        }
    }

    /// Whether accepted data is not flushed yet.
    pub fn unflushed(&self) -> bool {
        match self {
            Stream::Tls(stream) => stream.tls.get_ref().1.wants_write(),
            Stream::Web(stream) => stream.below().unflushed(),
            Stream::Tcp(_) | Stream::Other(_) | Stream::Closed => false,
        }
    }

    /// For how long no data has moved on the socket; `None` if that is not known. Costs a system call.
    pub fn quiet(&self) -> Option<Quiet> {
        match self {
            Stream::Web(stream) => stream.quiet(),
            _ => quiet(self.socket()?),
        }
    }

    /// Whether the kernel has received data that is not read yet. Costs a system call.
    pub(crate) fn has_unread(&self) -> bool {
        let peek = |socket| SockRef::from(socket).peek(&mut [MaybeUninit::uninit()]);
        self.socket().is_some_and(|socket| matches!(peek(socket), Ok(1..)))
    }

    /// The kernel's send buffer, if the stream has a socket.
    pub fn send_buffer(&self) -> Option<SendBuffer<'_>> {
        self.socket().map(SendBuffer)
    }

    /// Limits the unsent bytes in the kernel, and those in TLS; 0 restores the defaults.
    pub(crate) fn limit_unsent(&mut self, bytes: u32) {
        match self {
            Stream::Tcp(socket) => SendBuffer(socket).limit_unsent(bytes),
            Stream::Tls(stream) => {
                let (socket, tls) = stream.tls.get_mut();
                SendBuffer(socket).limit_unsent(bytes);
                tls.set_buffer_limit(Some(if bytes == 0 { TLS_UNSENT_BYTES } else { bytes as usize }));
            }
            Stream::Web(stream) => stream.below_mut().limit_unsent(bytes),
            Stream::Other(_) | Stream::Closed => {}
        }
    }

    /// The socket below TLS and WebSocket, if there is one.
    pub(crate) fn socket(&self) -> Option<&TcpStream> {
        match self {
            Stream::Tcp(socket) => Some(socket),
            Stream::Tls(stream) => Some(stream.tls.get_ref().0),
            Stream::Web(stream) => stream.below().socket(),
            Stream::Other(_) | Stream::Closed => None,
        }
    }

    /// The certificates that the client has presented, its own first.
    pub fn peer_certificates(&self) -> Option<&[CertificateDer<'static>]> {
        match self {
            Stream::Tls(stream) => stream.tls.get_ref().1.peer_certificates(),
            Stream::Web(stream) => stream.below().peer_certificates(),
            Stream::Tcp(_) | Stream::Other(_) | Stream::Closed => None,
        }
    }

    /// The proof of those certificates. [`ListenerState::certificate_fault`](crate::listener::ListenerState::certificate_fault) tells
    /// whether it still holds.
    pub fn certificate_proof(&self) -> Option<CertificateProof> {
        match self {
            Stream::Tls(stream) => stream.proof,
            Stream::Web(stream) => stream.below().certificate_proof(),
            Stream::Tcp(_) | Stream::Other(_) | Stream::Closed => None,
        }
    }

    /// Closes the stream for writing; reading continues.
    pub fn poll_shutdown(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            Stream::Tcp(stream) => Pin::new(stream).poll_shutdown(context),
            Stream::Tls(stream) => Pin::new(&mut stream.tls).poll_shutdown(context),
            Stream::Web(stream) => stream.poll_shutdown(context),
            Stream::Other(stream) => stream.as_mut().poll_shutdown(context),
            Stream::Closed => Poll::Ready(Ok(())),
        }
    }
}

/// Polls this task again after all others, and after the sockets were asked what has arrived. A task that only wakes itself
/// can be polled sixty times before that.
pub fn poll_after_others(context: &mut Context<'_>) {
    let _ = pin!(tokio::task::yield_now()).poll(context);
}

//! Keeps the password from a server that anybody on the way could pretend to be.
//!
//! The server chooses how the client logs in, and `tokio-postgres` obeys. So the streams below it, with and without TLS, refuse to
//! write the password or its MD5 hash, which is as good as the password. They let SCRAM pass.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::tls::{ChannelBinding, TlsConnect, TlsStream};

pub(crate) const REMEDY: &str = "write sslmode=verify-full in the URL and name the server's certificate authority, or on a \
                                 network that you trust write sslmode=disable";

/// A stream to a server, or what makes one with TLS.
pub(crate) struct Guarded<S> {
    inner: S,
    /// Anything may be written.
    is_open: Arc<AtomicBool>,
    has_begun_scram: bool,
}

impl<S> Guarded<S> {
    pub(crate) fn new(inner: S, is_open: &Arc<AtomicBool>) -> Guarded<S> {
        Guarded { inner, is_open: is_open.clone(), has_begun_scram: false }
    }

    /// During a login, each write begins with a message. Only the answer to the server's demand begins with `p`.
    fn check(&mut self, bytes: &[u8]) -> io::Result<()> {
        let [b'p', _, _, _, _, answer @ ..] = bytes else { return Ok(()) };
        self.has_begun_scram |= answer.starts_with(b"SCRAM-SHA-256\0") || answer.starts_with(b"SCRAM-SHA-256-PLUS\0");
        if self.has_begun_scram || self.is_open.load(Ordering::Relaxed) {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "the server is not verified, and asks for the password in readable form or as MD5, so it was not sent; have the server \
             use scram-sha-256, or {REMEDY}"
        )))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Guarded<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.check(bytes)?;
        Pin::new(&mut self.inner).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(context)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Guarded<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_read(context, into)
    }
}

impl<S: TlsStream + Unpin> TlsStream for Guarded<S> {
    fn channel_binding(&self) -> ChannelBinding {
        self.inner.channel_binding()
    }
}

/// The records of TLS go straight to the socket.
impl<S, T: TlsConnect<S, Future: 'static>> TlsConnect<Guarded<S>> for Guarded<T> {
    type Stream = Guarded<T::Stream>;
    type Error = T::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Stream, T::Error>>>>;

    fn connect(self, socket: Guarded<S>) -> Self::Future {
        let (handshake, is_open) = (self.inner.connect(socket.inner), self.is_open);
        Box::pin(async move { Ok(Guarded::new(handshake.await?, &is_open)) })
    }
}

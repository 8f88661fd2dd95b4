//! A socket that can move to the runtime of another thread.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, BufReader, ReadBuf};
use tokio::net::TcpStream;

/// TLS asks for 4 KiB at a time, and each read would be a system call.
const READ_BYTES: usize = 64 << 10;

pub(super) enum Socket {
    /// Registered with the runtime of its thread.
    Present(BufReader<TcpStream>),
    /// On its way to another thread.
    Moving(std::net::TcpStream),
    /// No runtime has taken it.
    Lost,
}

impl Socket {
    /// A socket for a handshake. It reads nothing ahead, which would be lost when it leaves.
    pub(super) fn new(stream: TcpStream) -> Socket {
        Socket::Present(BufReader::with_capacity(1, stream))
    }

    /// Leaves the runtime of this thread.
    pub(super) fn leave(&mut self) -> io::Result<()> {
        if let Socket::Present(stream) = std::mem::replace(self, Socket::Lost) {
            *self = Socket::Moving(stream.into_inner().into_std()?);
        }
        Ok(())
    }

    /// Registers with the runtime of this thread.
    pub(super) fn arrive(&mut self) -> io::Result<()> {
        if let Socket::Moving(stream) = std::mem::replace(self, Socket::Lost) {
            *self = Socket::Present(BufReader::with_capacity(READ_BYTES, TcpStream::from_std(stream)?));
        }
        Ok(())
    }

    fn stream(self: Pin<&mut Self>) -> io::Result<Pin<&mut BufReader<TcpStream>>> {
        match self.get_mut() {
            Socket::Present(stream) => Ok(Pin::new(stream)),
            Socket::Moving(_) | Socket::Lost => Err(io::ErrorKind::NotConnected.into()),
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_read(cx, buf)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.stream()?.poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.stream()?.poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_shutdown(cx)
    }
}

//! Bounds the memory of pages by not reading from the socket. Receive Maximum only counts pages, and one may have 16 MiB.
//!
//! A reader stops reading at [`READER_BYTES_MAX`]. If that is not even one page, it goes on with a right that all readers share.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use mqtt_runtime::mutex::lock;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};

use crate::limits::READER_BYTES_MAX;

/// The reader's end. Releasing wakes nobody: the task that does it also polls the stream.
pub(super) struct Intake(Arc<Mutex<Account>>);

/// The stream's end.
pub(super) struct Throttled<S> {
    stream: S,
    account: Arc<Mutex<Account>>,
}

struct Account {
    /// Of whole pages.
    held_bytes: usize,
    /// Read since the last whole packet.
    partial_bytes: usize,
    large_page: Arc<Semaphore>,
    right: Right,
}

/// The right to read a large page.
enum Right {
    None,
    Awaited(BoxFuture<'static, Result<OwnedSemaphorePermit, AcquireError>>),
    Held { _permit: OwnedSemaphorePermit },
}

impl Intake {
    pub(super) fn new(large_page: Arc<Semaphore>) -> Intake {
        Intake(Arc::new(Mutex::new(Account { held_bytes: 0, partial_bytes: 0, large_page, right: Right::None })))
    }

    pub(super) fn throttle<S>(&self, stream: S) -> Throttled<S> {
        Throttled { stream, account: self.0.clone() }
    }

    /// A whole packet has arrived, of which the reader keeps so many bytes.
    pub(super) fn hold(&self, bytes: usize) {
        let mut account = lock(&self.0);
        (account.held_bytes, account.partial_bytes) = (account.held_bytes + bytes, 0);
    }

    pub(super) fn release(&self, bytes: usize) {
        let mut account = lock(&self.0);
        account.held_bytes = account.held_bytes.saturating_sub(bytes);
        if account.held_bytes == 0 {
            account.right = Right::None;
        }
    }
}

impl Account {
    fn poll_room(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.held_bytes + self.partial_bytes >= READER_BYTES_MAX {
            self.right = match &mut self.right {
                _ if self.held_bytes > 0 => return Poll::Pending,
                Right::None => Right::Awaited(self.large_page.clone().acquire_owned().boxed()),
                Right::Awaited(turn) => {
                    Right::Held { _permit: ready!(turn.poll_unpin(context)).map_err(io::Error::other)? }
                }
                Right::Held { .. } => break,
            };
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Throttled<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(lock(&self.account).poll_room(context))?;
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        lock(&self.account).partial_bytes += buffer.filled().len() - before;
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Throttled<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, Repeat, repeat};

    use super::*;

    /// The bytes that can be read without waiting, up to twice a reader's share.
    fn readable(stream: &mut Throttled<Repeat>) -> usize {
        let mut buffer = vec![0; READER_BYTES_MAX / 2];
        (0..4).map_while(|_| stream.read(&mut buffer).now_or_never()).map(Result::unwrap).sum()
    }

    #[test]
    fn only_one_reader_at_a_time_goes_beyond_its_share_and_only_for_one_page() {
        let large_page = Arc::new(Semaphore::new(1));
        let [first, second] = [(); 2].map(|()| Intake::new(large_page.clone()));
        let [mut one, mut other] = [&first, &second].map(|intake| intake.throttle(repeat(0)));
        assert_eq!((readable(&mut one), readable(&mut other)), (2 * READER_BYTES_MAX, READER_BYTES_MAX));
        first.hold(2 * READER_BYTES_MAX);
        assert_eq!((readable(&mut one), readable(&mut other)), (0, 0));
        first.release(2 * READER_BYTES_MAX);
        assert_eq!((readable(&mut one), readable(&mut other)), (READER_BYTES_MAX, 2 * READER_BYTES_MAX));
    }
}

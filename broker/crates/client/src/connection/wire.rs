//! A stream with a buffer for each direction. All progress is kept in the buffers, so a future that polls it may be dropped at any time.

use std::io::{self, ErrorKind};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf as _, BytesMut};
use tokio::io::{AsyncReadExt as _, AsyncWrite as _, AsyncWriteExt as _};
use tokio::time::timeout;

use crate::address::Transport;
use crate::error::Error;
use crate::limits::{BATCH_BYTES, KEPT_INPUT_BYTES_MAX};

pub(super) struct Wire {
    stream: Box<dyn Transport>,
    /// Bytes that have arrived and are not decoded.
    pub input: BytesMut,
    /// Bytes that have yet to arrive of a packet that is skipped.
    skipping: usize,
    /// The batch that is being written; empty when all of it is written and flushed.
    pub output: Vec<u8>,
    /// How much of `output` the stream has taken.
    written: usize,
    /// The stream took no more at the last attempt.
    was_full: bool,
    /// A failed write does not end the connection: what the broker has sent before may say why, and is read first.
    write_failure: Option<io::Error>,
}

/// What a write has achieved.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Written {
    Nothing,
    Bytes,
    /// The stream was full and has taken bytes again, so the broker reads.
    BytesAfterWaiting,
}

impl Wire {
    pub(super) fn new(stream: Box<dyn Transport>) -> Wire {
        let (input, output) = (BytesMut::new(), Vec::new());
        Wire { stream, input, skipping: 0, output, written: 0, was_full: false, write_failure: None }
    }

    /// Reads once.
    pub(super) fn poll_read(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Error>> {
        if self.input.capacity() - self.input.len() < BATCH_BYTES / 4 {
            self.input.reserve(BATCH_BYTES);
        }
        match ready!(pin!(self.stream.read_buf(&mut self.input)).poll(context)) {
            Ok(0) => return Poll::Ready(Err(Error::Closed)),
            // Many brokers close a stream without the close_notify of TLS.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Poll::Ready(Err(Error::Closed)),
            Err(error) => return Poll::Ready(Err(error.into())),
            Ok(_) => self.skip(self.skipping),
        }
        Poll::Ready(Ok(()))
    }

    /// Discards a packet that is decoded, and the room that a large one has needed.
    pub(super) fn consume(&mut self, bytes: usize) {
        self.input.advance(bytes);
        if bytes > KEPT_INPUT_BYTES_MAX {
            self.input = BytesMut::from(&self.input[..]);
        }
    }

    /// Discards so many bytes, also those that have not arrived yet.
    pub(super) fn skip(&mut self, bytes: usize) {
        let arrived = bytes.min(self.input.len());
        self.input.advance(arrived);
        self.skipping = bytes - arrived;
    }

    pub(super) fn is_skipping(&self) -> bool {
        self.skipping > 0
    }

    /// Writes as much as the stream takes without waiting. If that is not all, the task is woken when it takes more.
    pub(super) fn write(&mut self, context: &mut Context<'_>) -> Written {
        if self.output.is_empty() || self.write_failure.is_some() {
            return Written::Nothing;
        }
        let (before, was_full) = (self.written, self.was_full);
        let result = self.poll_write_all(context);
        let has_advanced = self.written > before || matches!(result, Poll::Ready(Ok(())));
        self.was_full = result.is_pending();
        match result {
            Poll::Ready(Ok(())) => {
                self.output.clear();
                self.written = 0;
            }
            Poll::Ready(Err(error)) => self.write_failure = Some(error),
            Poll::Pending => {}
        }
        match (has_advanced, was_full) {
            (false, _) => Written::Nothing,
            (true, false) => Written::Bytes,
            (true, true) => Written::BytesAfterWaiting,
        }
    }

    /// Writes the rest, and reads until the broker closes the stream: closing a socket with unread bytes resets it, and the broker
    /// might then never read the rest.
    pub(super) async fn close(self, patience: Duration) -> io::Result<()> {
        if let Some(error) = self.write_failure {
            return Err(error);
        }
        let (mut reader, mut writer) = tokio::io::split(self.stream);
        let write = async {
            writer.write_all(&self.output[self.written..]).await?;
            writer.flush().await?;
            // The broker may have closed the stream already.
            let _ = writer.shutdown().await;
            Ok(())
        };
        let read = async { tokio::io::copy(&mut reader, &mut tokio::io::sink()).await };
        let (written, _) = tokio::join!(timeout(patience, write), timeout(patience, read));
        written.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()))
    }

    fn poll_write_all(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.written < self.output.len() {
            match ready!(Pin::new(&mut self.stream).poll_write(context, &self.output[self.written..]))? {
                0 => return Poll::Ready(Err(ErrorKind::WriteZero.into())),
                count => self.written += count,
            }
        }
        Pin::new(&mut self.stream).poll_flush(context)
    }
}

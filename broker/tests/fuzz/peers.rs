//! What another node, or the disk, gives to the cluster: the frames of a link, and snapshots of shards.

use std::cell::Cell;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::{io, pin::Pin};

use bytes::Bytes;
use mqtt_cluster::links::frames::Frame;
use mqtt_cluster::links::link::{LinkUser, Outbound, carry};
use mqtt_cluster::links::net;
use mqtt_replication::StateMachine as _;
use mqtt_shard::Shard;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::files::lived;
use crate::mutation::fuzz;

/// A peer that says some bytes and then closes the stream.
struct Said(Bytes);

impl AsyncRead for Said {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let count = buffer.remaining().min(self.0.len());
        buffer.put_slice(&self.0.split_to(count));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Said {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

impl net::Stream for Said {
    fn prove(&self, _: &str) -> Result<(), String> {
        Ok(())
    }
}

struct Count(Rc<Cell<usize>>);

impl LinkUser for Count {
    fn frame(&self, frame: Frame) {
        assert!(!format!("{frame:?}").is_empty());
        self.0.set(self.0.get() + 1);
    }

    fn has_room(&self) {}
}

#[test]
fn frames_of_a_link() {
    // A control chunk with a ping; a usual frame of two chunks; bytes that were processed.
    let grown = vec![
        vec![0, 0, 0, 1, 0],
        vec![0x60, 0, 0, 1, 4, 0x40, 0, 0, 2, 1, 7],
        vec![0xc0, 1, 0, 0],
        [&[0, 0, 0, 12][..], &[1, 1, 1, 8], b"whatever"].concat(),
    ];
    fuzz("frames", grown, |bytes| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        let frames = Rc::new(Cell::new(0));
        let stream = Box::new(Said(Bytes::copy_from_slice(bytes)));
        let why = runtime.block_on(carry(stream, Rc::new(Outbound::default()), Count(frames.clone())));
        assert!(!why.to_string().is_empty());
        assert!(frames.get() * 5 <= bytes.len(), "each has a header and a kind");
    });
}

/// Whatever is taken for a snapshot can be written again, and is then the same.
#[test]
fn snapshots_of_shards() {
    let mut used = Shard::default();
    used.apply_entry(lived(), &mut Vec::new());
    let grown = [Shard::default(), used].map(|shard| shard.snapshot().to_bytes().to_vec());
    fuzz("snapshots", grown.to_vec(), |bytes| {
        let mut shard = Shard::default();
        if shard.restore(&Bytes::copy_from_slice(bytes)).is_ok() {
            let written = shard.snapshot().to_bytes();
            let mut again = Shard::default();
            again.restore(&written).expect("it was written by a shard");
            assert_eq!(again.snapshot().to_bytes(), written);
        }
    });
}

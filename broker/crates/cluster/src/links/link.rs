//! One stream to one peer: hello, frames, signs of life, batched writes.
//!
//! Frames are written in chunks, and each chunk belongs to a lane. What keeps the cluster together (heartbeats, votes, renewals
//! of leases, answers) has a lane of its own and goes before everything else, so that no amount of messages delays it by more
//! than a window: beyond that, data waits at the sender until the peer has processed what came before, instead of in the buffers
//! of sockets.
//!
//! Whether a stream is wanted, and what a frame means, is decided elsewhere (`links`).

mod transit;

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::{Buf, BufMut, BytesMut};
use mqtt_model::flow::{Budget, Window};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout, timeout_at};

pub(crate) use self::transit::Transit;
use crate::limits::{FRAME_BYTES_MAX, LINK_BACKLOG_BYTES_MIN, LINK_QUEUE_BYTES_MAX, LINK_WINDOW_BYTES};
use crate::links::frames::{Frame, Hello};
use crate::links::net::BoxStream;

/// An idle sender sends a ping after this time.
pub const PING_MS: u64 = 250;

/// A peer that has sent nothing for this time counts as silent: groups that it leads elect others.
pub const PEER_SUSPECT_MS: u64 = 700;

/// A link is closed when the peer has sent nothing for this time, unless longer pauses are allowed.
pub const LINK_TIMEOUT_MS: u64 = 2_500;

/// Silence is counted in steps, so that a pause of this node itself, however long, is one step. The first is longer than [`PING_MS`].
const FIRST_SILENCE_STEP_MS: u64 = 300;
const SILENCE_STEP_MS: u64 = 200;

/// How long to wait for a peer's hello.
pub const HELLO_MS: u64 = 1_000;

/// Bytes in front of each chunk: two bits for the lane, one that says that the frame continues, and the length.
const HEADER_BYTES: usize = 4;
const LANE_SHIFT: u32 = 30;
const CONTINUES: u32 = 1 << 29;
/// In place of a lane: no chunk, but so many bytes that the peer has processed.
const PROCESSED: u32 = 3;

/// Bytes of one chunk.
const CHUNK_BYTES_MAX: usize = 64 << 10;
/// Room that a queued frame begins with: enough for an answer, a heartbeat, or an entry with one small message.
const SMALL_FRAME_BYTES: usize = 512;
/// Bytes that are processed before the sender is told at once. Of fewer, it is told at intervals of [`PING_MS`].
const PROCESSED_BYTES: usize = 64 << 10;
/// Bytes of frames that are processed before the reader yields.
const READ_BUDGET_BYTES: usize = 256 << 10;
/// Writes of usual frames after which a chunk of a bulk frame has its turn.
const USUAL_WRITES_MAX: u32 = 8;

/// What a frame waits for on its way to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// For nothing but others of this lane.
    Control = 0,
    /// For control, and until the peer keeps up.
    Usual = 1,
    /// Also for usual frames, but for a chunk now and then.
    Bulk = 2,
}

impl Lane {
    const ALL: [Lane; 3] = [Lane::Control, Lane::Usual, Lane::Bulk];
}

/// Why a stream to a peer ended.
#[derive(Debug, thiserror::Error)]
pub enum LinkError {
    /// The stream failed.
    #[error("stream broke: {0}")]
    Broken(#[from] io::Error),
    /// The peer closed it.
    #[error("closed by the peer")]
    Closed,
    /// The peer has sent nothing for [`LINK_TIMEOUT_MS`].
    #[error("the peer has sent nothing for too long")]
    Silent,
    /// A frame cannot be decoded.
    #[error("malformed frame: {0}")]
    Malformed(#[from] postcard::Error),
    /// A frame is larger than [`FRAME_BYTES_MAX`].
    #[error("a frame has {0} bytes; the limit is {FRAME_BYTES_MAX}")]
    TooLarge(usize),
    /// This end closed it.
    #[error("{0}")]
    Dropped(&'static str),
}

/// Data that waits to be written to a peer.
#[derive(Default)]
pub struct Outbound {
    /// Encoded frames, by lane.
    queues: [RefCell<VecDeque<Queued>>; 3],
    /// Bytes of those that are not control.
    waiting_bytes: Cell<usize>,
    /// Bytes that were written, and that the peer has not processed.
    window: RefCell<Window<LINK_WINDOW_BYTES>>,
    /// What was processed of the peer's, and it has not been told.
    processed_bytes: Cell<usize>,
    /// The peer is told that with the next control frame, however little it is.
    is_report_due: Cell<bool>,
    /// The stream has not taken all of the last write.
    is_writing: Cell<bool>,
    traffic: Cell<Traffic>,
    /// Writes of usual frames since the last of a bulk frame.
    usual_writes: Cell<u32>,
    /// Somebody was told that there is no room.
    is_awaited: Cell<bool>,
    wake: Notify,
    closed: Cell<Option<&'static str>>,
    /// `None` until the stream is read.
    silence: Cell<Option<Silence>>,
    /// Replaces [`LINK_TIMEOUT_MS`].
    timeout_ms: Option<u64>,
}

/// What a link has carried.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Traffic {
    pub sent_bytes: u64,
    pub received_bytes: u64,
    /// The part of `sent_bytes` that counts towards the window.
    data_bytes: u64,
    /// Reads that have brought a part of a bulk frame.
    bulk_reads: u64,
}

/// The time since a peer last sent something.
#[derive(Clone, Copy)]
pub(crate) struct Silence {
    pub since: Instant,
    /// For how much of it this node has been listening.
    pub observed_ms: u64,
}

/// One frame of a call, or several others.
#[derive(Default)]
struct Queued {
    /// Chunks, one after the other.
    bytes: BytesMut,
    /// Its caller may give it up while nothing of it is written.
    call: Option<u64>,
    is_begun: bool,
}

impl Outbound {
    pub(crate) fn with_timeout_ms(timeout_ms: u64) -> Outbound {
        Outbound { timeout_ms: Some(timeout_ms), ..Outbound::default() }
    }

    /// Queues a frame; it is written with all others of this turn. A `call` can be [given up](Outbound::give_up).
    pub fn send(&self, frame: &Frame, lane: Lane, call: Option<u64>) {
        self.queue(frame, lane, call);
        self.flush();
    }

    /// Has all queued frames written in this turn.
    pub(crate) fn flush(&self) {
        self.wake.notify_one();
    }

    /// Queues a frame that goes with the next write: at the latest after [`PING_MS`], or when [`PROCESSED_BYTES`] have come.
    pub(crate) fn queue(&self, frame: &Frame, lane: Lane, call: Option<u64>) {
        let mut queue = self.queues[lane as usize].borrow_mut();
        if call.is_some() || queue.back().is_none_or(|last| last.call.is_some()) {
            queue.push_back(Queued { bytes: BytesMut::with_capacity(SMALL_FRAME_BYTES), call, is_begun: false });
        }
        let Some(last) = queue.back_mut() else { return };
        let before = last.bytes.len();
        encode(frame, lane, &mut last.bytes);
        if lane != Lane::Control {
            self.waiting_bytes.set(self.waiting_bytes.get() + last.bytes.len() - before);
        }
    }

    /// Nobody waits for the answer to a call any more: it need not be written, if it was not begun.
    pub fn give_up(&self, call: u64) {
        for lane in Lane::ALL {
            let mut queue = self.queues[lane as usize].borrow_mut();
            let Some(at) = queue.iter().position(|queued| queued.call == Some(call) && !queued.is_begun) else {
                continue;
            };
            let Some(given_up) = queue.remove(at) else { continue };
            if lane != Lane::Control {
                self.waiting_bytes.set(self.waiting_bytes.get() - given_up.bytes.len());
            }
        }
    }

    /// Whether so much waits that nothing should be sent that can wait elsewhere. Once this was said, [`carry`] calls `has_room`
    /// when it is no longer so.
    pub fn is_crowded(&self) -> bool {
        let crowded = self.waiting_bytes.get() >= LINK_QUEUE_BYTES_MAX;
        self.is_awaited.set(self.is_awaited.get() || crowded);
        crowded
    }

    /// Whether frames wait because the network or the peer takes no more, and not just for the end of this turn.
    pub(crate) fn has_backlog(&self) -> bool {
        let is_blocked = self.is_writing.get() || self.window.borrow().is_full();
        self.waiting_bytes.get() >= if is_blocked { LINK_BACKLOG_BYTES_MIN } else { LINK_WINDOW_BYTES }
    }

    pub(crate) fn traffic(&self) -> Traffic {
        self.traffic.get()
    }

    fn count(&self, add: impl FnOnce(&mut Traffic)) {
        let mut traffic = self.traffic.get();
        add(&mut traffic);
        self.traffic.set(traffic);
    }

    /// Closes the link; waiting frames are not written.
    pub fn close(&self, why: &'static str) {
        self.closed.set(Some(why));
        self.wake.notify_one();
    }

    /// Whether the peer has sent something in the last [`PEER_SUSPECT_MS`].
    pub fn hears(&self) -> bool {
        self.silence().is_some_and(|silence| silence.observed_ms < PEER_SUSPECT_MS)
    }

    pub(crate) fn silence(&self) -> Option<Silence> {
        self.silence.get()
    }

    /// What is to be written next; empty if nothing may be now.
    fn next(&self) -> BytesMut {
        let mut bytes = self.take(Lane::Control, usize::MAX);
        let processed = self.processed_bytes.get().min(CONTINUES as usize - 1);
        if processed >= PROCESSED_BYTES || (processed > 0 && !bytes.is_empty() && self.is_report_due.take()) {
            self.processed_bytes.set(self.processed_bytes.get() - processed);
            bytes.put_u32(PROCESSED << LANE_SHIFT | processed as u32);
        }
        let room = self.window.borrow().room().min(CHUNK_BYTES_MAX);
        if room == 0 {
            return bytes;
        }
        let bulk_first = self.usual_writes.get() >= USUAL_WRITES_MAX;
        let (first, second) = if bulk_first { (Lane::Bulk, Lane::Usual) } else { (Lane::Usual, Lane::Bulk) };
        let (mut lane, mut data) = (first, self.take(first, room));
        if data.is_empty() {
            (lane, data) = (second, self.take(second, room));
        }
        self.usual_writes.set(if lane == Lane::Usual { self.usual_writes.get() + 1 } else { 0 });
        self.waiting_bytes.set(self.waiting_bytes.get() - data.len());
        self.window.borrow_mut().acquire(data.len());
        self.count(|traffic| traffic.data_bytes += data.len() as u64);
        if bytes.is_empty() {
            return data;
        }
        bytes.extend_from_slice(&data);
        bytes
    }

    /// Whole chunks of a lane, of about `most` bytes.
    fn take(&self, lane: Lane, most: usize) -> BytesMut {
        let mut queue = self.queues[lane as usize].borrow_mut();
        let mut taken = BytesMut::new();
        while taken.len() < most
            && let Some(first) = queue.front_mut()
        {
            let mut end = 0;
            while let Some(header) = first.bytes[end..].first_chunk::<HEADER_BYTES>()
                && taken.len() + end < most
            {
                end += HEADER_BYTES + length_of(u32::from_be_bytes(*header));
            }
            let chunks = first.bytes.split_to(end);
            if first.bytes.is_empty() {
                queue.pop_front();
            } else {
                // Its beginning is on its way: it must be written to its end.
                first.is_begun = true;
            }
            if taken.is_empty() { taken = chunks } else { taken.extend_from_slice(&chunks) }
        }
        taken
    }

    /// The peer has processed so much more.
    fn peer_processed(&self, bytes: usize) {
        self.window.borrow_mut().release(bytes);
        self.wake.notify_one();
    }

    /// So much of the peer's was processed.
    fn processed(&self, bytes: usize) {
        self.processed_bytes.set(self.processed_bytes.get() + bytes);
        if self.processed_bytes.get() >= PROCESSED_BYTES {
            self.wake.notify_one();
        }
    }

    /// Whether somebody waits for room, and there is some again.
    fn takes_more(&self) -> bool {
        let takes_more = self.is_awaited.get() && self.waiting_bytes.get() < LINK_QUEUE_BYTES_MAX / 2;
        if takes_more {
            self.is_awaited.set(false);
        }
        takes_more
    }
}

fn length_of(header: u32) -> usize {
    (header & (CONTINUES - 1)) as usize
}

fn encode(frame: &Frame, lane: Lane, out: &mut BytesMut) {
    let start = out.len();
    let mut chunks = Chunks { out: &mut *out, lane: (lane as u32) << LANE_SHIFT, header_at: start };
    chunks.begin();
    // Postcard fails only on sequences of unknown length, and no frame has one.
    let encoded = postcard::serialize_with_flavor(frame, chunks);
    debug_assert!(encoded.is_ok(), "frames are always encodable");
    let bytes = out.len() - start;
    if bytes > FRAME_BYTES_MAX || encoded.is_err() {
        // The peer would end the link, and be sent the same again over the next.
        tracing::error!(frame = frame.kind(), bytes, most = FRAME_BYTES_MAX, "dropped a frame that is too large");
        out.truncate(start);
    }
}

/// Postcard straight into the queue of a link, in chunks.
struct Chunks<'a> {
    out: &'a mut BytesMut,
    lane: u32,
    /// Where the header of the present chunk is.
    header_at: usize,
}

impl Chunks<'_> {
    fn begin(&mut self) {
        self.header_at = self.out.len();
        self.out.put_u32(0);
    }

    fn length(&self) -> usize {
        self.out.len() - self.header_at - HEADER_BYTES
    }

    #[cold]
    fn extend_across_chunks(&mut self, bytes: &[u8]) {
        self.out.reserve(bytes.len() + CHUNK_BYTES_MAX);
        let (now, later) = bytes.split_at(CHUNK_BYTES_MAX - self.length());
        self.out.extend_from_slice(now);
        for chunk in later.chunks(CHUNK_BYTES_MAX) {
            self.end(CONTINUES);
            self.begin();
            self.out.extend_from_slice(chunk);
        }
    }

    fn end(&mut self, continues: u32) {
        let header = self.lane | continues | self.length() as u32;
        self.out[self.header_at..self.header_at + HEADER_BYTES].copy_from_slice(&header.to_be_bytes());
    }
}

impl postcard::ser_flavors::Flavor for Chunks<'_> {
    type Output = ();

    #[inline]
    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.try_extend(&[byte])
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        match bytes {
            [] => {}
            _ if self.length() + bytes.len() > CHUNK_BYTES_MAX => self.extend_across_chunks(bytes),
            // Most numbers take one byte, which is not worth a call of `memcpy`.
            [byte] => self.out.extend_from_slice(&[*byte]),
            _ => self.out.extend_from_slice(bytes),
        }
        Ok(())
    }

    fn finalize(mut self) -> postcard::Result<()> {
        self.end(0);
        Ok(())
    }
}

/// Exchanges hellos on a new stream.
pub async fn greet(stream: &mut BoxStream, mine: &Hello) -> Result<Hello, LinkError> {
    let exchange = async {
        let body = postcard::to_stdvec(mine)?;
        let mut bytes = (body.len() as u32).to_be_bytes().to_vec();
        bytes.extend_from_slice(&body);
        stream.write_all(&bytes).await?;
        stream.flush().await?;
        let length = stream.read_u32().await? as usize;
        // A hello holds a name, an address and a version.
        if length > 4_096 {
            return Err(LinkError::TooLarge(length));
        }
        let mut body = vec![0; length];
        stream.read_exact(&mut body).await?;
        Ok(postcard::from_bytes(&body)?)
    };
    timeout(Duration::from_millis(HELLO_MS), exchange).await.unwrap_or(Err(LinkError::Silent))
}

/// Waits for the first frame, with which the node with the lower id chooses this stream as the link.
pub async fn taken(stream: &mut BoxStream) -> Result<(), LinkError> {
    let read = async {
        let length = stream.read_u32().await? as usize;
        let mut body = [0; 1];
        if length != body.len() {
            return Err(LinkError::TooLarge(length));
        }
        stream.read_exact(&mut body).await?;
        Ok(())
    };
    timeout(Duration::from_millis(HELLO_MS), read).await.unwrap_or(Err(LinkError::Silent))
}

/// What the user of a stream does while it carries frames.
pub trait LinkUser {
    /// A frame has come. Called in the order of its lane.
    fn frame(&self, frame: Frame);
    /// What waits for the peer is less again than [`Outbound::is_crowded`] has complained of.
    fn has_room(&self);
}

/// Carries frames until the link ends; says why it ended.
pub async fn carry(stream: BoxStream, outbound: Rc<Outbound>, user: impl LinkUser) -> LinkError {
    let (reader, writer) = tokio::io::split(stream);
    tokio::select! {
        error = read(reader, &outbound, &user) => error,
        error = write(writer, &outbound, &user) => error,
    }
}

async fn read(mut reader: impl AsyncRead + Unpin, outbound: &Outbound, user: &impl LinkUser) -> LinkError {
    let mut buffer = BytesMut::with_capacity(64 << 10);
    let mut begun = Begun::default();
    let mut budget = Budget::<READ_BUDGET_BYTES>::default();
    loop {
        loop {
            let before = buffer.len();
            match begun.decode(&mut buffer, outbound) {
                Ok(Decoded::Frame(frame)) => user.frame(frame),
                Ok(Decoded::Nothing) => {}
                Ok(Decoded::TooShort) => break,
                Err(error) => return error,
            }
            budget.spend(before - buffer.len());
            if budget.is_exhausted() {
                budget.renew();
                tokio::task::yield_now().await;
            }
        }
        buffer.reserve(16 << 10);
        match listen(outbound, reader.read_buf(&mut buffer)).await {
            None => return LinkError::Silent,
            Some(Err(error)) => return error.into(),
            Some(Ok(0)) => return LinkError::Closed,
            Some(Ok(bytes)) => outbound.count(|traffic| traffic.received_bytes += bytes as u64),
        }
    }
}

/// Waits for a read, and counts the peer's silence meanwhile. `None` when the link times out.
async fn listen<T>(outbound: &Outbound, read: impl Future<Output = T>) -> Option<T> {
    let (mut read, since) = (std::pin::pin!(read), Instant::now());
    let (mut observed_ms, mut step_ms) = (0, FIRST_SILENCE_STEP_MS);
    let timeout_ms = outbound.timeout_ms.unwrap_or(LINK_TIMEOUT_MS);
    while observed_ms < timeout_ms {
        outbound.silence.set(Some(Silence { since, observed_ms }));
        if let Ok(result) = timeout(Duration::from_millis(step_ms), read.as_mut()).await {
            outbound.silence.set(Some(Silence { since, observed_ms: 0 }));
            return Some(result);
        }
        observed_ms += step_ms;
        step_ms = SILENCE_STEP_MS.min(timeout_ms.saturating_sub(observed_ms));
    }
    None
}

/// Frames of which not all chunks have come, by lane.
#[derive(Default)]
struct Begun([BytesMut; 3]);

enum Decoded {
    Frame(Frame),
    /// A chunk, and more of its frame is to come.
    Nothing,
    /// There is no whole chunk.
    TooShort,
}

impl Begun {
    fn decode(&mut self, buffer: &mut BytesMut, outbound: &Outbound) -> Result<Decoded, LinkError> {
        let Some(header) = buffer.first_chunk::<HEADER_BYTES>() else {
            return Ok(Decoded::TooShort);
        };
        let header = u32::from_be_bytes(*header);
        let length = length_of(header);
        let Some(begun) = self.0.get_mut((header >> LANE_SHIFT) as usize) else {
            buffer.advance(HEADER_BYTES);
            outbound.peer_processed(length);
            return Ok(Decoded::Nothing);
        };
        if length > CHUNK_BYTES_MAX || begun.len() + length > FRAME_BYTES_MAX {
            return Err(LinkError::TooLarge(begun.len() + length));
        }
        if header >> LANE_SHIFT == Lane::Bulk as u32 {
            outbound.count(|traffic| traffic.bulk_reads += 1);
        }
        if buffer.len() < HEADER_BYTES + length {
            return Ok(Decoded::TooShort);
        }
        if header >> LANE_SHIFT != Lane::Control as u32 {
            outbound.processed(HEADER_BYTES + length);
        }
        buffer.advance(HEADER_BYTES);
        let decoded = if header & CONTINUES != 0 {
            begun.extend_from_slice(&buffer[..length]);
            Decoded::Nothing
        } else if begun.is_empty() {
            Decoded::Frame(postcard::from_bytes(&buffer[..length])?)
        } else {
            begun.extend_from_slice(&buffer[..length]);
            Decoded::Frame(postcard::from_bytes(&std::mem::take(begun))?)
        };
        buffer.advance(length);
        Ok(decoded)
    }
}

async fn write(mut writer: impl AsyncWrite + Unpin, outbound: &Outbound, user: &impl LinkUser) -> LinkError {
    let (mut next_ping, mut next_report) = (Instant::now(), Instant::now());
    loop {
        if let Some(why) = outbound.closed.get() {
            return LinkError::Dropped(why);
        }
        let bytes = outbound.next();
        if outbound.takes_more() {
            user.has_room();
        }
        if bytes.is_empty() {
            if timeout_at(next_ping, outbound.wake.notified()).await.is_err() {
                outbound.send(&Frame::Ping, Lane::Control, None);
            }
            continue;
        }
        let written = async {
            writer.write_all(&bytes).await?;
            writer.flush().await
        };
        outbound.is_writing.set(true);
        tokio::select! {
            written = written => if let Err(error) = written { return error.into() },
            () = until_closed(outbound) => {}
        }
        outbound.is_writing.set(false);
        outbound.count(|traffic| traffic.sent_bytes += bytes.len() as u64);
        let now = Instant::now();
        next_ping = now + Duration::from_millis(PING_MS);
        if now >= next_report {
            next_report = next_ping;
            outbound.is_report_due.set(true);
        }
    }
}

async fn until_closed(outbound: &Outbound) {
    while outbound.closed.get().is_none() {
        outbound.wake.notified().await;
    }
}

#[cfg(test)]
mod tests;

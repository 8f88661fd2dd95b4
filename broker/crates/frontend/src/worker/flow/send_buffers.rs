//! Counts what the kernel holds in the send buffers of a worker's clients, and limits it once it takes much of the broker's memory.
//!
//! Measuring after every write would cost too much. So a socket is measured after every 128 KiB that it takes, and from then on at every
//! tick until its buffer is small again. All output goes through [`Connections::write_output`], so no socket takes more unnoticed.
//!
//! That is too late when a fleet returns to its queues: the first write to each socket is a *burst*, of which the kernel keeps a copy.
//! So these sockets are limited before it, and the messages wait in the outputs, which share them.
//!
//! On a slow path, a socket is also limited by time: it gets its output in [steps](crate::connection::WriteStep), and answers overtake the rest.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::task::{Context, Waker};

use mqtt_runtime::memory::MemoryUse;

use crate::connection::{BufferPool, Connection, ConnectionKey};
use crate::limits::{
    BURST_BYTES, BURSTS_UNLIMITED_MAX, HELD_BYTES_MIN, HELD_MEMORY_PERCENT, SEND_BUFFERS_PER_TICK_MAX, UNSENT_BYTES_MAX,
};
use crate::transport::{Path, poll_little_unsent};
use crate::worker::Connections;

/// Bytes that a socket takes between two measurements.
const SAMPLE_INTERVAL_BYTES: u64 = 128 << 10;

/// The large send buffers of a worker.
#[derive(Debug)]
pub(crate) struct SendBuffers {
    /// Has the sum over all workers.
    memory: Arc<MemoryUse>,
    large: BTreeMap<ConnectionKey, LargeBuffer>,
    /// Where the next tick continues.
    cursor: ConnectionKey,
}

#[derive(Clone, Copy, Debug, Default)]
struct LargeBuffer {
    bytes: usize,
    /// The limit that saves memory; 0 for none.
    unsent_bytes_max: u32,
}

impl SendBuffers {
    pub(crate) fn new(memory: Arc<MemoryUse>) -> SendBuffers {
        SendBuffers { memory, large: BTreeMap::new(), cursor: ConnectionKey::default() }
    }

    /// Size of a connection's buffer when it was last measured; 0 if it is small.
    pub(crate) fn bytes(&self, key: ConnectionKey) -> usize {
        self.large.get(&key).map_or(0, |buffer| buffer.bytes)
    }

    fn is_over_budget(&self) -> bool {
        self.memory.send_buffers_exceed(HELD_MEMORY_PERCENT)
    }

    /// Limits a socket that has no limit yet, until a measurement lifts it.
    #[cold]
    fn limit(&mut self, key: ConnectionKey, connection: &mut Connection) {
        let buffer = self.large.entry(key).or_default();
        if buffer.unsent_bytes_max == 0 {
            buffer.unsent_bytes_max = UNSENT_BYTES_MAX;
            limit_unsent(connection, UNSENT_BYTES_MAX);
        }
    }

    /// Adapts the write step of a connection to its path.
    fn measure_path(&self, key: ConnectionKey, connection: &mut Connection) {
        let step = connection.write_step.next(connection.stream.socket().and_then(Path::of));
        if std::mem::replace(&mut connection.write_step, step) != step {
            limit_unsent(connection, self.large.get(&key).map_or(0, |buffer| buffer.unsent_bytes_max));
        }
    }

    /// Writes one step after the other, for as long as the socket sends them at once.
    #[cold]
    fn write_in_steps(
        &self,
        key: ConnectionKey,
        connection: &mut Connection,
        buffer_pool: &mut BufferPool,
    ) -> io::Result<usize> {
        let waker = connection.waker.clone().unwrap_or_else(|| Waker::noop().clone());
        let (mut context, mut total) = (Context::from_waker(&waker), 0);
        loop {
            if let Some(socket) = connection.stream.socket()
                && poll_little_unsent(socket, &mut context)?.is_pending()
            {
                return Ok(total);
            }
            if total == 0 {
                self.measure_path(key, connection);
            }
            let bytes_max = connection.write_step.bytes().unwrap_or(usize::MAX);
            let count = connection.output.write_to(&mut connection.stream, &mut context, buffer_pool, bytes_max)?;
            total += count;
            if count < bytes_max || connection.output.is_empty() {
                return Ok(total);
            }
        }
    }
}

/// Limits the unsent bytes of a socket to its write step or to `bytes_max`, whichever is less; 0 stands for no limit.
fn limit_unsent(connection: &mut Connection, bytes_max: u32) {
    let step = connection.write_step.bytes().map(|bytes| bytes as u32);
    connection.stream.limit_unsent(step.into_iter().chain((bytes_max > 0).then_some(bytes_max)).min().unwrap_or(0));
}

/// Whether a write of `count` bytes, which has brought a connection to `bytes_sent`, has completed a sample interval. The intervals begin
/// at another offset for each slot, so that the receivers of the same messages are not all measured in the same turn.
fn is_sample_due(slot: u32, bytes_sent: u64, count: usize) -> bool {
    let offset = u64::from(slot) * (SAMPLE_INTERVAL_BYTES * 618 / 1000);
    (bytes_sent + offset) % SAMPLE_INTERVAL_BYTES < count as u64
}

impl Connections {
    /// Writes as much of the output of the connection at `slot` as its socket takes, and returns the number of bytes.
    #[inline]
    pub(crate) fn write_output(&mut self, slot: u32) -> io::Result<usize> {
        let Some(connection) = self.slab.get_mut(slot as usize) else { return Ok(0) };
        let key = ConnectionKey { slot, generation: connection.generation };
        // A socket takes megabytes in one write.
        if connection.output.len() > UNSENT_BYTES_MAX as usize && self.send_buffers.is_over_budget() {
            self.send_buffers.limit(key, connection);
        }
        let count = if connection.write_step.is_completed_by(connection.traffic.bytes_sent(), connection.output.len()) {
            self.send_buffers.write_in_steps(key, connection, &mut self.buffer_pool)?
        } else {
            let mut context = Context::from_waker(connection.waker.as_ref().unwrap_or(Waker::noop()));
            connection.output.write_to(&mut connection.stream, &mut context, &mut self.buffer_pool, usize::MAX)?
        };
        self.counters.bytes_sent += count as u64;
        connection.traffic.wrote(count);
        if is_sample_due(slot, connection.traffic.bytes_sent(), count) {
            self.send_buffers.measure_path(key, connection);
            self.measure_send_buffer(key);
        }
        Ok(count)
    }

    /// A connection is about to be sent much of its persistent queue.
    pub(crate) fn begin_burst(&mut self, key: ConnectionKey) {
        let is_crowded = self.send_buffers.large.len() > BURSTS_UNLIMITED_MAX;
        let (buffer, limit) = (self.send_buffers.large.entry(key).or_default(), BURST_BYTES as u32);
        if is_crowded
            && std::mem::replace(&mut buffer.unsent_bytes_max, limit) != limit
            && let Some(connection) = self.get(key)
        {
            limit_unsent(connection, limit);
        }
    }

    /// Called at every tick: measures the large buffers again, in rotation if they are many.
    pub(crate) fn follow_send_buffers(&mut self) {
        let SendBuffers { large, cursor, .. } = &mut self.send_buffers;
        let mut keys = large.range(*cursor..).map(|(key, _)| *key);
        let measured: Vec<ConnectionKey> = keys.by_ref().take(SEND_BUFFERS_PER_TICK_MAX).collect();
        *cursor = keys.next().unwrap_or_default();
        for key in measured {
            self.measure_send_buffer(key);
        }
    }

    #[cold]
    fn measure_send_buffer(&mut self, key: ConnectionKey) {
        let before = self.send_buffers.large.remove(&key).unwrap_or_default();
        let (mut bytes, is_crowded) = (0, self.send_buffers.large.len() >= BURSTS_UNLIMITED_MAX);
        let is_over_budget = self.send_buffers.is_over_budget();
        if let Some(connection) = self.get(key)
            && let Some(buffer) = connection.stream.send_buffer()
        {
            bytes = Some(buffer.bytes()).filter(|bytes| *bytes >= HELD_BYTES_MIN).unwrap_or(0);
            let is_large = bytes > 0 || connection.output.len() > BURST_BYTES;
            let unsent_bytes_max = match before.unsent_bytes_max {
                limit if limit == BURST_BYTES as u32 && is_large && is_crowded => limit,
                // While there is memory for it, a large buffer lets a client pause without losing messages of QoS 0.
                _ if bytes > 0 && is_over_budget => UNSENT_BYTES_MAX,
                _ => 0,
            };
            if unsent_bytes_max != before.unsent_bytes_max {
                limit_unsent(connection, unsent_bytes_max);
            }
            self.send_buffers.large.extend(is_large.then_some((key, LargeBuffer { bytes, unsent_bytes_max })));
        }
        self.send_buffers.memory.count_send_buffer(before.bytes, bytes);
    }
}

//! Counts what the kernel holds in the send buffers of a worker's clients, and limits it once it takes much of the broker's memory.
//!
//! Asking about every socket would cost too much. So a worker asks after about every 128 KiB that it writes, about the socket at hand,
//! and then follows that socket until its buffer is small again. The more a socket is sent, the sooner it is found.
//!
//! That is too late when a fleet returns to its queues: the first write to each socket is a *burst*, of which the kernel keeps a copy.
//! So these sockets are limited before it, and the messages wait in the outputs, which share them.

use std::collections::BTreeMap;

use mqtt_runtime::memory::MemoryUse;

use crate::connection::ConnectionKey;
use crate::limits::{
    BURST_BYTES, BURSTS_UNLIMITED_MAX, HELD_BYTES_MIN, HELD_MEMORY_PERCENT, SEND_BUFFERS_PER_TICK_MAX, UNSENT_BYTES_MAX,
};
use crate::worker::Connections;

/// After a large write, the following flushes make up for the samples of so many bytes at most.
const SAMPLE_LAG_BYTES_MAX: u64 = 16 << 20;

/// The large send buffers of a worker.
#[derive(Debug, Default)]
pub(crate) struct SendBuffers {
    /// The number of bytes sent by this worker at which the next socket is asked.
    next_sample: u64,
    large: BTreeMap<ConnectionKey, LargeBuffer>,
    /// Where the next tick continues.
    cursor: ConnectionKey,
}

#[derive(Clone, Copy, Debug, Default)]
struct LargeBuffer {
    bytes: usize,
    /// The limit that is set on the socket; 0 for none.
    unsent_bytes_max: u32,
}

impl SendBuffers {
    /// Whether the next socket should be measured, now that the worker has sent this many bytes.
    pub(crate) fn is_sample_due(&self, bytes_sent: u64) -> bool {
        bytes_sent >= self.next_sample
    }

    /// Size of a connection's buffer when it was last measured; 0 if it is small.
    pub(crate) fn bytes(&self, key: ConnectionKey) -> usize {
        self.large.get(&key).map_or(0, |buffer| buffer.bytes)
    }
}

impl Connections {
    /// A connection is about to be sent much of its persistent queue.
    pub(crate) fn begin_burst(&mut self, key: ConnectionKey) {
        let is_crowded = self.send_buffers.large.len() > BURSTS_UNLIMITED_MAX;
        let (buffer, limit) = (self.send_buffers.large.entry(key).or_default(), BURST_BYTES as u32);
        if is_crowded
            && std::mem::replace(&mut buffer.unsent_bytes_max, limit) != limit
            && let Some(connection) = self.get(key)
        {
            connection.stream.limit_unsent(limit);
        }
    }

    /// Measures the buffer of the connection at `slot`, which was just written to.
    #[cold]
    pub(crate) fn sample_send_buffer(&mut self, slot: u32, memory: &MemoryUse) {
        let oldest = self.counters.bytes_sent.saturating_sub(SAMPLE_LAG_BYTES_MAX);
        let last = self.send_buffers.next_sample.max(oldest);
        // From 64 to 192 KiB. With equal steps, receivers of the same messages would always have the same one of them asked.
        self.send_buffers.next_sample = last + (64 << 10) + (last.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 47);
        let generation = self.at(slot).map_or(0, |connection| connection.generation);
        self.measure_send_buffer(ConnectionKey { slot, generation }, memory);
    }

    /// Called at every tick: measures the large buffers again, in rotation if they are many.
    pub(crate) fn follow_send_buffers(&mut self, memory: &MemoryUse) {
        let SendBuffers { large, cursor, .. } = &mut self.send_buffers;
        let mut keys = large.range(*cursor..).map(|(key, _)| *key);
        let measured: Vec<ConnectionKey> = keys.by_ref().take(SEND_BUFFERS_PER_TICK_MAX).collect();
        *cursor = keys.next().unwrap_or_default();
        for key in measured {
            self.measure_send_buffer(key, memory);
        }
    }

    fn measure_send_buffer(&mut self, key: ConnectionKey, memory: &MemoryUse) {
        let before = self.send_buffers.large.remove(&key).unwrap_or_default();
        let (mut bytes, is_crowded) = (0, self.send_buffers.large.len() >= BURSTS_UNLIMITED_MAX);
        if let Some(connection) = self.get(key)
            && let Some(buffer) = connection.stream.send_buffer()
        {
            bytes = Some(buffer.bytes()).filter(|bytes| *bytes >= HELD_BYTES_MIN).unwrap_or(0);
            let is_large = bytes > 0 || connection.output.len() > BURST_BYTES;
            let unsent_bytes_max = match before.unsent_bytes_max {
                limit if limit == BURST_BYTES as u32 && is_large && is_crowded => limit,
                // While there is memory for it, a large buffer lets a client pause without losing messages of QoS 0.
                _ if bytes > 0 && memory.send_buffers_exceed(HELD_MEMORY_PERCENT) => UNSENT_BYTES_MAX,
                _ => 0,
            };
            if unsent_bytes_max != before.unsent_bytes_max {
                connection.stream.limit_unsent(unsent_bytes_max);
            }
            self.send_buffers.large.extend(is_large.then_some((key, LargeBuffer { bytes, unsent_bytes_max })));
        }
        memory.count_send_buffer(before.bytes, bytes);
    }
}

//! The table of a worker's connections, and the buffers, timer and counters that they share.

use std::sync::Arc;

use mqtt_auth::Policy;
use mqtt_auth::limits::ClientLimits;
use mqtt_runtime::memory::MemoryUse;
use slab::Slab;

use super::Counters;
use super::flow::congestion::SlowReceivers;
use super::flow::promises::Promises;
use super::flow::send_buffers::SendBuffers;
use super::flush::EndOfTurn;
use super::members::Members;
use super::timeouts::Wheel;
use crate::connection::{BufferPool, Connection, ConnectionKey, Layouts, Meter, Pause};
use crate::limits::{RATE_READINGS_PER_TICK_MAX, SCRATCH_BYTES};
use crate::router::Subscriber;
use crate::session::Session;

/// The connections of one worker, and everything needed to read and write them.
pub(crate) struct Connections {
    pub slab: Slab<Box<Connection>>,
    /// Number of further connections that have not started MQTT.
    pub handshakes: usize,
    pub limits: ClientLimits,
    /// [`Policy::copy_per_subscription_identifier`].
    pub copy_per_identifier: bool,
    /// Decides whether output to clients may be sent.
    pub promises: Promises,
    pub counters: Counters,
    pub meter: Meter,
    pub wheel: Wheel,
    /// The buffer into which all connections read. Removed while its bytes are processed.
    pub scratch: Vec<u8>,
    /// Bytes of the read that is being processed.
    pub read_bytes: usize,
    /// Buffer for combining several matching subscriptions of one client. Removed while it is used.
    pub merge_buffer: Vec<Subscriber>,
    pub layouts: Layouts,
    pub buffer_pool: BufferPool,
    pub send_buffers: SendBuffers,
    pub slow: SlowReceivers,
    pub members: Members,
    /// The work for the end of this turn.
    pub turn: EndOfTurn,
    /// This worker's cost of routing so far: it grows with each topic and each matching subscription, even one that gets no message.
    pub work: u64,
}

impl Connections {
    pub(crate) fn new(policy: &Policy, promises: Promises, memory: Arc<MemoryUse>) -> Connections {
        Connections {
            slab: Slab::new(),
            handshakes: 0,
            limits: policy.limits.clone(),
            copy_per_identifier: policy.copy_per_subscription_identifier,
            meter: Meter::new(promises.clock().wall_ms(), promises.clock().steady_ms()),
            promises,
            counters: Counters::default(),
            wheel: Wheel::default(),
            scratch: vec![0; SCRATCH_BYTES],
            read_bytes: 0,
            merge_buffer: Vec::new(),
            layouts: Layouts::default(),
            buffer_pool: BufferPool::default(),
            send_buffers: SendBuffers::new(memory),
            slow: SlowReceivers::new(),
            members: Members::default(),
            turn: EndOfTurn::default(),
            work: 0,
        }
    }

    /// The connection of `key`, unless it has ended.
    #[inline]
    pub(crate) fn get(&mut self, key: ConnectionKey) -> Option<&mut Connection> {
        self.at_mut(key.slot).filter(|connection| connection.generation == key.generation)
    }

    /// The session of the connection of `key`.
    #[inline]
    pub(crate) fn session(&mut self, key: ConnectionKey) -> Option<&mut Session> {
        self.get(key)?.session_mut()
    }

    /// The same for a connection that has sent a PUBLISH, which is counted whatever becomes of it.
    #[inline]
    pub(crate) fn count_publish(&mut self, key: ConnectionKey) -> Option<&mut Session> {
        self.counters.messages_received += 1;
        let connection = self.slab.get_mut(key.slot as usize).filter(|found| found.generation == key.generation)?;
        self.meter.received(key.slot, &mut connection.traffic);
        connection.session_mut()
    }

    /// Called each tick: keeps the rates of busy connections recent.
    pub(crate) fn renew_rates(&mut self) {
        self.meter.advance(self.promises.clock().steady_ms());
        for _ in 0..RATE_READINGS_PER_TICK_MAX {
            let Some(slot) = self.meter.due() else { return };
            self.meter.renew(self.slab.get_mut(slot as usize).map(|connection| &mut connection.traffic));
        }
    }

    pub(crate) fn at(&self, slot: u32) -> Option<&Connection> {
        self.slab.get(slot as usize).map(|connection| &**connection)
    }

    #[inline]
    pub(crate) fn at_mut(&mut self, slot: u32) -> Option<&mut Connection> {
        self.slab.get_mut(slot as usize).map(|connection| &mut **connection)
    }

    pub(crate) fn session_at(&self, slot: u32) -> Option<&Session> {
        self.at(slot)?.session()
    }

    /// All connections with a session, and their slots.
    pub(crate) fn sessions(&self) -> impl Iterator<Item = (u32, &Connection, &Session)> {
        self.slab.iter().filter_map(|(slot, connection)| Some((slot as u32, &**connection, connection.session()?)))
    }

    /// The buffer for packets to the client at `slot`. The caller schedules the flush.
    pub(crate) fn output(&mut self, slot: u32) -> Option<&mut Vec<u8>> {
        Some(self.slab.get_mut(slot as usize)?.output.buffer(&mut self.buffer_pool))
    }

    /// Schedules a flush of the connection at `slot`.
    pub(crate) fn mark_dirty(&mut self, slot: u32) {
        if let Some(connection) = self.slab.get_mut(slot as usize) {
            self.turn.mark(slot, connection);
        }
    }

    /// Checks a connection's timeouts at this tick, and not before.
    pub(crate) fn check_at(&mut self, key: ConnectionKey, tick: u32) {
        let due = self.wheel.schedule(key, tick);
        if let Some(connection) = self.get(key) {
            connection.due = due;
        }
    }

    /// Like [`Connections::check_at`], unless the connection is checked between `now` and then anyway.
    pub(crate) fn check_by(&mut self, key: ConnectionKey, now: u32, tick: u32) {
        if self.get(key).is_some_and(|connection| !(now + 1..=tick).contains(&connection.due)) {
            self.check_at(key, tick);
        }
    }

    /// Pauses a publisher whose messages cannot be passed on fast enough.
    #[cold]
    pub(crate) fn pause_publisher(&mut self, key: ConnectionKey, reason: Pause) {
        let Some(connection) = self.get(key) else { return };
        let was_read = connection.pauses.none();
        connection.pauses.set(reason);
        self.counters.publishers_slowed += u64::from(was_read);
    }

    /// Ends one reason for a pause; wakes the connection if it was the last one.
    pub(crate) fn resume(&mut self, key: ConnectionKey, reason: Pause) {
        if let Some(connection) = self.get(key)
            && connection.pauses.lift(reason)
        {
            connection.wake();
        }
    }

    /// The same for several connections.
    pub(crate) fn resume_all(&mut self, keys: Vec<ConnectionKey>, reason: Pause) {
        keys.into_iter().for_each(|key| self.resume(key, reason));
    }
}

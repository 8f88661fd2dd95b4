//! Frees what connections hold while memory is scarce: unfinished packets and logins, topic aliases, unread output, send
//! buffers and waiting messages.
//!
//! Refusing new work is not enough, since clients can keep all of this for as long as they like, and with it the refusals
//! for everybody else.

use std::cmp::Reverse;

use mqtt_model::identity::Map;
use mqtt_model::protocol::ReasonCode;
use mqtt_runtime::memory::Pressure;

use crate::connection::{Connection, ConnectionKey, State};
use crate::limits::{HELD_BYTES_MIN, HELD_MEMORY_PERCENT, SHEDDING_INTERVAL_MS, UNFINISHED_GROWTH_BYTES_MAX};
use crate::worker::{Core, ticks};

/// The time and growth since memory became scarce, or since the connections were last checked.
#[derive(Debug, Default)]
pub(crate) struct Shedding {
    ticks: u32,
    /// By how much unfinished packets have grown.
    unfinished_bytes: usize,
}

impl Shedding {
    /// A large packet is complete.
    pub(crate) fn large_packet_ended(&mut self, bytes: usize) {
        self.unfinished_bytes = self.unfinished_bytes.saturating_sub(bytes);
    }
}

impl Core {
    /// A large packet has grown and is still unfinished. Closes its connection if there is no memory for that.
    pub(crate) fn large_packet_grew(&mut self, key: ConnectionKey, bytes: usize) {
        if self.memory.pressure() > Pressure::None {
            self.shedding.unfinished_bytes += bytes;
            if self.shedding.unfinished_bytes > UNFINISHED_GROWTH_BYTES_MAX {
                self.shed(key.slot);
            }
        }
    }

    /// Called at every tick. If memory stays scarce, closes the connections that hold most, until the rest holds no more than
    /// this worker's share.
    pub(crate) fn shed_connections(&mut self) {
        if self.memory.pressure() == Pressure::None {
            self.shedding = Shedding::default();
            return;
        }
        self.shedding.ticks += 1;
        if self.shedding.ticks < ticks(SHEDDING_INTERVAL_MS) {
            return;
        }
        self.shedding = Shedding::default();
        let mut seen = Map::default();
        let all = self.connections.slab.iter();
        let all = all.map(|(slot, connection)| {
            let buffered_bytes = self
                .connections
                .send_buffers
                .bytes(ConnectionKey { slot: slot as u32, generation: connection.generation });
            (slot as u32, held_bytes(connection, &mut seen) + buffered_bytes)
        });
        let mut holders: Vec<(u32, usize)> = all.filter(|(_, bytes)| *bytes >= HELD_BYTES_MIN).collect();
        holders.sort_unstable_by_key(|(slot, bytes)| (Reverse(*bytes), *slot));
        let share = (self.memory.limit_bytes() / 100 * HELD_MEMORY_PERCENT) as usize / self.peers.workers();
        let mut held: usize = holders.iter().map(|(_, bytes)| bytes).sum();
        for (slot, bytes) in holders {
            if held <= share {
                break;
            }
            held -= bytes;
            self.shed(slot);
        }
    }

    fn shed(&mut self, slot: u32) {
        if let Some(connection) = self.connections.at(slot)
            && let Some(buffer) = connection.stream.send_buffer().filter(|buffer| buffer.bytes() >= HELD_BYTES_MIN)
        {
            buffer.discard_at_close();
        }
        match self.connections.at(slot).map(|shed| &shed.state) {
            Some(State::Open(session)) => {
                self.connections.counters.dropped_memory += session.backlog().acknowledged() as u64
            }
            Some(State::Closing { .. }) => return self.remove(slot),
            _ => {}
        }
        self.connections.counters.disconnected_memory += 1;
        let words = "the broker's memory is scarce, and this client holds much of it in unfinished packets, topic aliases or unread messages";
        self.disconnect(slot, ReasonCode::QUOTA_EXCEEDED.with_reason(words));
    }
}

/// The memory that a connection holds. What it shares with others counts for the first of them; `seen` has the addresses of that.
fn held_bytes(connection: &Connection, seen: &mut Map<usize, ()>) -> usize {
    let session = match &connection.state {
        State::Open(session) => Some(session),
        State::Connecting => return connection.input.len(),
        State::Authenticating(proof) => return connection.input.len() + proof.connect.len(),
        State::Closing { .. } => None,
        State::Opening(_) | State::Orphan(_) => return 0,
    };
    let payloads = connection.output.shared().chain(session.into_iter().flat_map(|session| session.displaced()));
    let payloads = payloads.map(|payload| (payload.as_ptr().addr(), payload.len()));
    let messages = session.into_iter().flat_map(|session| session.held_messages().chain(session.leased_messages()));
    let messages = messages.map(|message| (std::ptr::from_ref(&**message).addr(), message.size()));
    let unseen = payloads.chain(messages).filter(|(address, _)| seen.insert(*address, ()).is_none());
    let own =
        connection.input.len() + session.map_or(0, |session| session.alias_bytes()) + connection.output.copied_len();
    own + unseen.map(|(_, bytes)| bytes).sum::<usize>()
}

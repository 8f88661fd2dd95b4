//! The end of a turn: sends everything that was appended.

use std::task::{Context, Poll, Waker};

use mqtt_model::flow::Budget;
use mqtt_model::identity::ConnectionId;
use mqtt_model::protocol::{PacketType, ReasonCode};
use mqtt_model::shared_subscription::MessageLease;
use mqtt_shard::bus::LeaseEnd;

use super::Core;
use super::flow::order::has_waiting_packets;
use super::publish::queued::take_acknowledgements;
use crate::connection::{Connection, Pause, State};
use crate::limits::{
    FLUSH_BYTES_MAX, FLUSH_CONNECTIONS_MAX, PUMPS_PER_TURN_MAX, SHARED_PAYLOAD_BYTES_MIN, SMALL_OUTPUT_BYTES,
    UNREAD_BYTES_MAX,
};
use crate::transport::poll_after_others;

/// The work of the flush at the end of this turn. Adding work also schedules the flush, so that nothing waits for other
/// traffic.
#[derive(Default)]
pub(crate) struct EndOfTurn {
    /// Connections with output or acknowledgements.
    dirty: Vec<u32>,
    /// Ended message leases.
    leases: Vec<(MessageLease, LeaseEnd)>,
    /// The flush is running or scheduled.
    asked: bool,
    /// Wakes the flush's task; known after its first run.
    flusher: Option<Waker>,
}

impl EndOfTurn {
    /// Adds a connection that has output or acknowledgements.
    #[inline]
    pub(crate) fn mark(&mut self, slot: u32, connection: &mut Connection) {
        if !connection.dirty {
            connection.dirty = true;
            self.dirty.push(slot);
            self.ask();
        }
    }

    /// Adds an ended message lease.
    pub(crate) fn end_lease(&mut self, lease: MessageLease, end: LeaseEnd) {
        self.leases.push((lease, end));
        self.ask();
    }

    /// Schedules the flush for work that is stored elsewhere.
    pub(crate) fn ask(&mut self) {
        if !self.asked {
            self.asked = true;
            if let Some(flusher) = &self.flusher {
                flusher.wake_by_ref();
            }
        }
    }

    /// Removes and returns the ended message leases.
    pub(crate) fn take_leases(&mut self) -> Vec<(MessageLease, LeaseEnd)> {
        std::mem::take(&mut self.leases)
    }

    /// Starts the flush, which also covers work that is added while it runs.
    fn begin(&mut self, waker: &Waker) -> Vec<u32> {
        match &mut self.flusher {
            Some(flusher) => flusher.clone_from(waker),
            none => *none = Some(waker.clone()),
        }
        self.asked = true;
        std::mem::take(&mut self.dirty)
    }

    /// Ends the flush. `done` is the emptied list from [`EndOfTurn::begin`]. Work that was added too late is left for
    /// the next flush.
    fn end(&mut self, done: Vec<u32>, more: bool, context: &mut Context<'_>) {
        self.asked = false;
        if self.dirty.is_empty() {
            // Reuse the allocation.
            self.dirty = done;
        }
        if more || !self.dirty.is_empty() || !self.leases.is_empty() {
            self.asked = true;
            poll_after_others(context);
        }
    }
}

impl Core {
    /// Runs the flush when [`EndOfTurn::ask`] was called; never ready.
    pub(crate) fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.disconnect_overflowed();
        let banning = self.continue_bans();
        let reviewing = self.continue_user_reviews();
        let mut dirty = self.connections.turn.begin(context.waker());
        // This check comes after all reading and before all writing: everything that is acknowledged was read under a
        // lease that was still valid.
        if (!dirty.is_empty() || self.scheduler.has_outputs()) && !self.connections.promises.may_leave() {
            dirty.extend(std::iter::from_fn(|| self.scheduler.next_output()));
            self.withhold(&mut dirty);
        }
        self.write_outputs(&mut dirty);
        self.report_taken();
        self.peers.flush(self.index, &mut self.connections);
        let leaving = self.remove_some_routes();
        let admits = self.admit_large();
        self.admit_waiting();
        self.report_members();
        // Send the messages first, then the notifications about them.
        self.cluster.send(&mut self.connections.turn);
        // This includes the client that is resumed now: the sockets of others are polled before it gets another time slice.
        let is_scheduling = self.scheduler.has_work();
        if let Some(next) = self.scheduler.end_turn() {
            self.resume_scheduled(next);
        }
        self.observers.end_turn();
        let has_reports = self.connections.slow.has_taken() || self.connections.members.has_reports();
        let more = banning || reviewing || leaving || admits || is_scheduling || has_reports;
        self.connections.turn.end(dirty, more, context);
        Poll::Pending
    }

    /// Writes the outputs that earlier flushes have deferred, then those in `dirty`. Beyond the bounds of one flush, large outputs and
    /// messages are deferred, and answers are not.
    fn write_outputs(&mut self, dirty: &mut Vec<u32>) {
        let enough = self.connections.counters.bytes_sent + FLUSH_BYTES_MAX;
        let mut written = Budget::<FLUSH_CONNECTIONS_MAX>::default();
        while self.connections.counters.bytes_sent < enough
            && !written.is_exhausted()
            && let Some(slot) = self.scheduler.next_output()
        {
            written.spend(1);
            self.flush_connection(slot);
        }
        for (before, slot) in dirty.drain(..).enumerate() {
            let has = |test: fn(&Connection) -> bool| {
                self.connections.at(slot).is_some_and(|connection| !connection.blocked && test(connection))
            };
            let is_too_much = self.connections.counters.bytes_sent >= enough && has(has_large_output);
            if is_too_much || (before >= FLUSH_CONNECTIONS_MAX && has(has_message_next)) {
                self.scheduler.defer_output(slot);
            } else {
                self.flush_connection(slot);
            }
        }
    }

    /// Writes the output of a connection, then messages that waited for it, and reports its acknowledgements.
    fn flush_connection(&mut self, slot: u32) {
        for _ in 0..PUMPS_PER_TURN_MAX {
            match self.connections.session_at(slot) {
                Some(session) if session.has_had_leases() => self.send_with_leases(slot),
                Some(session) if !session.nothing_waits() => self.connections.send_backlog(slot, self.now_ms()),
                _ => {}
            }
            let Some(connection) = self.connections.slab.get_mut(slot as usize) else {
                return;
            };
            connection.dirty = false;
            if connection.pauses.has(Pause::Close) {
                return;
            }
            if !connection.has_unsent() || connection.blocked {
                break;
            }
            let written = self.connections.write_output(slot);
            let connection = &mut self.connections.slab[slot as usize];
            // The next read fails as well, and ends the connection.
            if written.is_err() && has_waiting_packets(connection) {
                connection.output.clear(&mut self.connections.buffer_pool);
                break;
            }
            let is_full = connection.has_unsent();
            connection.blocked = is_full;
            let Ok(count) = written else { return self.lost(slot) };
            // A socket that takes everything shows nothing: the client may be sent mere answers.
            if count > 0
                && let Some(congestion) = connection.congestion()
                && (std::mem::replace(&mut congestion.socket_was_full, is_full) || is_full)
            {
                congestion.progress = self.connections.wheel.now();
            }
            if is_full {
                break;
            }
        }
        if self.leaves_too_much_unread(slot) {
            let words = "the client goes on sending, and does not read the answers";
            self.connections.counters.disconnected_slow_client += 1;
            return self.disconnect(slot, ReasonCode::QUOTA_EXCEEDED.with_reason(words));
        }
        self.after_flush(slot);
    }

    /// Whether the output of the open connection at `slot` is over [`UNREAD_BYTES_MAX`].
    fn leaves_too_much_unread(&self, slot: u32) -> bool {
        let blocked = self.connections.at(slot).filter(|connection| connection.blocked);
        let Some(Connection { state: State::Open(session), output, .. }) = blocked else {
            return false;
        };
        let limits = &self.connections.limits;
        let page_bytes = session.extras.reader.as_ref().map_or(0, |reader| reader.bytes_in_flight());
        let copies = if self.connections.copy_per_identifier { session.subscriptions.len() } else { 1 };
        let messages = (session.in_flight() + 1) * copies.clamp(1, limits.overlapping_max.max(1));
        let most =
            |message_bytes: usize| UNREAD_BYTES_MAX + limits.output_bytes_max + page_bytes + messages * message_bytes;
        // Topic, properties and payload are each copied if they are small.
        output.copied_len() > most(3 * SHARED_PAYLOAD_BYTES_MIN)
            || (output.len() > most(limits.packet_bytes_max as usize)
                // The message of an edge, or one that was stored under a higher limit, is larger.
                && output.len() > most(output.shared().map(|payload| payload.len()).max().unwrap_or(0)))
    }

    fn after_flush(&mut self, slot: u32) {
        let Some(connection) = self.connections.slab.get_mut(slot as usize) else {
            return;
        };
        let id = ConnectionId { worker: self.index, slot, generation: connection.generation };
        let is_sent = !connection.has_unsent();
        match &mut connection.state {
            State::Open(session) => {
                let (turn, is_drained) = (&mut self.connections.turn, session.nothing_waits());
                if let Some(acknowledgements) = take_acknowledgements(id, session) {
                    self.cluster.tell(acknowledgements, turn);
                }
                if session.has_returned_leases() {
                    session.take_returned_leases().into_iter().for_each(|lease| turn.end_lease(lease, LeaseEnd::Done));
                }
                let may_send = (!is_drained && session.may_send_waiting())
                    || (session.has_had_leases() && (session.may_send_lease() || session.may_send_displaced()));
                let reads_retained = session.retained_reads.is_some();
                if is_sent && may_send {
                    // The client takes more than one turn may send: continue in the next.
                    turn.mark(slot, connection);
                }
                if is_drained {
                    if connection.congestion().is_some() {
                        self.connections.end_congestion(slot);
                    }
                    if reads_retained {
                        self.read_retained(id.into());
                    }
                } else if connection.pauses.has(Pause::Retained) {
                    self.read_retained(id.into());
                }
            }
            State::Closing { shut } if is_sent && !*shut => {
                *shut = true;
                let waker = connection.waker.as_ref().unwrap_or(Waker::noop());
                // The next read shows whether this succeeds.
                let _ = connection.stream.poll_shutdown(&mut Context::from_waker(waker));
                connection.wake();
            }
            _ => {}
        }
    }
}

/// Whether a connection can be sent so much that others go first.
fn has_large_output(connection: &Connection) -> bool {
    connection.output.len() > SMALL_OUTPUT_BYTES
        || connection.session().is_some_and(|session| !session.nothing_waits() || session.may_send_lease())
}

/// Whether the output of an open connection begins with a PUBLISH, and not with an answer that its client waits for.
fn has_message_next(connection: &Connection) -> bool {
    let is_publish = |first: u8| first >> 4 == PacketType::Publish as u8;
    connection.session().is_some() && connection.output.next_byte().is_some_and(is_publish)
}

//! The task of a connection: reads and decodes data when there is some, and sleeps otherwise.

use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use mqtt_auth::Verdict;
use mqtt_model::protocol::{Packet, ReasonCode, Version, decode, frame};
use tokio::task::spawn_local;
use tokio::time::Instant;

use super::flow::fences::level_bit;
use super::flow::order::must_wait;
use super::{Core, Ending, Worker, handshake_task, ticks};
use crate::connection::{Chunk, Connection, ConnectionKey, Pause, Renewal, State};
use crate::limits::{
    AUTH_BYTES_MAX, EARLY_BYTES_MAX, LARGE_PACKET_BYTES_MIN, LARGE_PUBLISH_BYTES_MIN, PACKET_WORK, SCRATCH_BYTES,
    TICK_MS,
};
use crate::listener::{Accepted, ConnectionInfo, PendingConnection};
use crate::transport::poll_after_others;

/// The first byte of a CONNECT.
const CONNECT: u8 = 0x10;

/// Accepts a connection. Its handshakes before MQTT, if it needs any, run in a separate task.
pub(crate) fn accept(worker: &Rc<Worker>, accepted: Accepted) {
    let Ok(pending) = accepted.arrive() else { return };
    if pending.origin.listener_state.is_plain() {
        return begin(worker, pending);
    }
    let mut core = worker.core.borrow_mut();
    if core.has_room(&pending.origin) {
        core.connections.handshakes += 1;
        let connect_timeout = Duration::from_millis(core.connections.limits.connect_ms);
        spawn_local(handshake_task::run(worker.clone(), pending, connect_timeout));
    }
}

/// Starts MQTT on a connection. Its task has no buffer of its own: it reads into the worker's.
pub(super) fn begin(worker: &Rc<Worker>, pending: PendingConnection) {
    let Some(key) = worker.core.borrow_mut().add(pending) else { return };
    let worker = worker.clone();
    spawn_local(poll_fn(move |context| worker.core.borrow_mut().poll_connection(key, context)));
}

impl Core {
    /// Whether this worker takes another connection.
    pub(crate) fn has_room(&mut self, origin: &ConnectionInfo) -> bool {
        let connections_max = self.connections.limits.connections_max;
        if self.connections.slab.len() + self.connections.handshakes < connections_max {
            return true;
        }
        self.connections.counters.connections_refused += 1;
        let why = format_args!("this worker has {connections_max} connections, limits.connections_max");
        self.observers.log_stranger(&origin.listener_state, origin.peer, ReasonCode::QUOTA_EXCEEDED, why);
        false
    }

    /// Adds a connection; `None` if there are too many.
    pub(crate) fn add(&mut self, pending: PendingConnection) -> Option<ConnectionKey> {
        if !self.has_room(&pending.origin) {
            return None;
        }
        let generation = self.ids.generation();
        let tick = self.now();
        // The handshakes before MQTT have used up a part of the time limit, or have extended it.
        let now = Instant::now();
        let [used, extra] =
            [now.saturating_duration_since(pending.since), pending.since.saturating_duration_since(now)]
                .map(|span| (span.as_millis() as u64 / TICK_MS) as u32);
        let begun = (tick + extra).saturating_sub(used);
        let connection = Connection::new(generation, pending.stream, pending.origin, begun);
        let slot = self.connections.slab.insert(Box::new(connection)) as u32;
        self.connections.counters.connections_accepted += 1;
        self.connections.counters.connections += 1;
        let key = ConnectionKey { slot, generation };
        let deadline = (begun + ticks(self.connections.limits.connect_ms)).max(tick + 1);
        self.connections.check_at(key, deadline);
        Some(key)
    }

    /// Reads and processes all available data. Ready when the connection has ended.
    fn poll_connection(&mut self, key: ConnectionKey, context: &mut Context<'_>) -> Poll<()> {
        // At the level `debug`, so that without it this costs one comparison.
        let _span =
            tracing::debug_span!("connection", worker = self.index, slot = key.slot, generation = key.generation)
                .entered();
        self.scheduler.begin_slice(self.work());
        loop {
            let Some(connection) = self.connections.get(key) else {
                return Poll::Ready(());
            };
            match &mut connection.waker {
                Some(waker) => waker.clone_from(context.waker()),
                none => *none = Some(context.waker().clone()),
            }
            if connection.blocked {
                connection.blocked = false;
                self.connections.mark_dirty(key.slot);
                continue;
            }
            match connection.state {
                State::Orphan(_) => return Poll::Ready(()),
                State::Closing { .. } => return self.poll_end(key, context),
                State::Opening(_) if self.admission.has_connect(key) => return self.poll_gone(key, context),
                _ => {}
            }
            if matches!(connection.state, State::Authenticating(_)) && connection.pauses.has(Pause::Authentication) {
                match self.poll_connect(key, context) {
                    Poll::Ready(()) => continue,
                    Poll::Pending => return self.poll_gone(key, context),
                }
            }
            if !connection.pauses.none() {
                if connection.pauses.has(Pause::Source) {
                    let is_connecting = connection.session().is_none_or(|session| session.is_held());
                    match self.poll_sources(key, context) {
                        Poll::Ready(()) => continue,
                        Poll::Pending if is_connecting => return self.poll_gone(key, context),
                        Poll::Pending => return Poll::Pending,
                    }
                }
                let authentication = connection.extras.if_any().and_then(|extras| extras.authentication.as_mut());
                if let Some(Renewal::Token(answer)) = authentication.and_then(|known| known.renewal.as_mut())
                    && let Poll::Ready(verdict) = Pin::new(answer).poll(context)
                {
                    self.token_checked(key, verdict.unwrap_or(Verdict::Busy));
                    continue;
                }
                return Poll::Pending;
            }
            if self.resume_request(key) {
                self.check_slice(key);
                continue;
            }
            let Some(connection) = self.connections.get(key) else {
                return Poll::Ready(());
            };
            if let Some(bytes) = connection.input.take_unprocessed() {
                self.process(key, &bytes, None);
                continue;
            }
            match self.poll_read(key, context) {
                Poll::Ready(true) => {}
                Poll::Ready(false) => return Poll::Ready(()),
                Poll::Pending => return Poll::Pending,
            }
        }
    }

    /// Reads once. False if the stream has ended.
    fn poll_read(&mut self, key: ConnectionKey, context: &mut Context<'_>) -> Poll<bool> {
        let is_crowded = self.scheduler.is_crowded();
        if is_crowded && self.connections.get(key).is_some_and(|connection| connection.input.is_large()) {
            self.end_slice(key);
            return Poll::Pending;
        }
        // Only a read shows whether a client has sent much.
        let most = if is_crowded { LARGE_PACKET_BYTES_MIN } else { SCRATCH_BYTES };
        let (now, mut received) = (self.now(), 0);
        let mut scratch = std::mem::take(&mut self.connections.scratch);
        let connection = self.connections.slab.get_mut(key.slot as usize);
        let chunk = match connection.filter(|connection| connection.generation == key.generation) {
            Some(connection) => {
                let chunk =
                    connection.input.poll_read(&mut connection.stream, context, &mut scratch[..most], &mut received);
                // A slow packet keeps the client alive ([MQTT-3.1.2-22]); but until CONNACK the time limit counts from
                // accept.
                if received > 0 && matches!(connection.state, State::Open(_)) {
                    connection.heard = now;
                    self.connections.meter.notice_read(key.slot, &mut connection.traffic, received);
                }
                connection.traffic.read(received);
                self.connections.counters.bytes_received += received as u64;
                chunk
            }
            None => Poll::Ready(Ok(Chunk::End)),
        };
        let result = match chunk {
            Poll::Pending => {
                if !self.takeovers.is_empty() {
                    self.end_takeover_if_read(key);
                }
                Poll::Pending
            }
            Poll::Ready(Ok(Chunk::Scratch(count))) => {
                self.process(key, &scratch[..count], None);
                if count >= LARGE_PACKET_BYTES_MIN {
                    self.count_large_input(key, count);
                }
                if self.scheduler.count_read() {
                    // There may be more data: of TLS and WebSocket, one read returns less than there is.
                    self.end_slice(key);
                    Poll::Ready(true)
                } else if count == most {
                    // There is more data, but other connections come first.
                    poll_after_others(context);
                    Poll::Pending
                } else {
                    Poll::Ready(true)
                }
            }
            Poll::Ready(Ok(Chunk::Part)) => {
                self.count_large_input(key, received);
                self.large_packet_grew(key, received);
                Poll::Ready(true)
            }
            Poll::Ready(Ok(Chunk::Packet(packet))) => {
                self.shedding.large_packet_ended(packet.len());
                self.process(key, &packet, Some(&packet));
                self.count_large_input(key, packet.len());
                poll_after_others(context);
                Poll::Pending
            }
            Poll::Ready(Ok(Chunk::End) | Err(_)) if self.end_waits_for_retained(key, Ending::WithWill) => {
                self.fail_oldest_lease(key.slot);
                Poll::Ready(true)
            }
            Poll::Ready(Ok(Chunk::End) | Err(_)) => {
                self.lost(key.slot);
                Poll::Ready(false)
            }
        };
        self.connections.scratch = scratch;
        result
    }

    /// Processes the packets in `bytes` and stores the rest. If `bytes` is a single packet with its own buffer, `whole`
    /// owns it.
    fn process(&mut self, key: ConnectionKey, bytes: &[u8], whole: Option<&Bytes>) {
        self.process_packets(key, bytes, whole);
        self.observers.topics.end_read(bytes, self.connections.promises.clock());
    }

    fn process_packets(&mut self, key: ConnectionKey, bytes: &[u8], whole: Option<&Bytes>) {
        let limits = &self.connections.limits;
        let connect_bytes_max = limits.packet_bytes_max.min(limits.connect_bytes_max) as usize;
        let is_limited = self.connections.get(key).is_some_and(|connection| {
            connection.extras.limited.is_some() || !connection.listener_state.rate.is_unlimited()
        });
        self.connections.read_bytes = bytes.len();
        // After the read: these packets were sent before any SUBACK that has not waited for this node.
        let may_route = self.may_route();
        let mut at = 0;
        loop {
            let rest = &bytes[at..];
            let Some(connection) = self.connections.get(key) else {
                return;
            };
            let (version, packet_bytes_max) = match &connection.state {
                State::Open(session) => {
                    (session.params.version, self.policy.packet_bytes_max(session.params.is_edge) as usize)
                }
                // [MQTT-3.1.0-1]: any other packet is refused as soon as its first byte arrives.
                State::Connecting if rest.first().is_some_and(|first| *first != CONNECT) => {
                    return self.refuse_foreign(key, rest);
                }
                // CONNECT itself contains the version.
                State::Connecting => (Version::V5, connect_bytes_max),
                State::Authenticating(_) | State::Opening(_) => (Version::V5, AUTH_BYTES_MAX),
                State::Closing { .. } | State::Orphan(_) => return,
            };
            if !connection.pauses.none() {
                connection.input.keep_unprocessed(rest);
                return;
            }
            if let State::Open(session) = &connection.state
                && let Some(reason) = must_wait(session, rest)
            {
                connection.pauses.set(reason);
                continue;
            }
            let qos_levels = connection.qos_levels;
            let (reads_retained, awaits_room) = connection
                .session()
                .map_or((false, false), |session| (session.retained_reads.is_some(), session.receipts.awaits_room()));
            if (awaits_room && self.waits_behind_held(key, rest))
                || (reads_retained && self.waits_for_retained(key, rest))
            {
                continue;
            }
            // The second byte says whether the packet has more than 127 bytes.
            if rest.len() >= LARGE_PUBLISH_BYTES_MIN
                && rest[1] >= 0x80
                && self.waits_for_room(key, rest, packet_bytes_max)
            {
                continue;
            }
            match decode(rest, version, packet_bytes_max) {
                Ok(Some((Packet::Publish(publish), _))) if !may_route && self.connections.session(key).is_some() => {
                    self.postpone_publish(key, publish.qos);
                }
                Ok(Some((Packet::Publish(ref publish), _)))
                    if qos_levels != level_bit(publish.qos) && self.waits_for_fence(key, publish) => {}
                Ok(Some((Packet::Subscribe(ref subscribe), _)))
                    if self.policy.has_rules() && self.subscribe_waits_for_source(key, subscribe) => {}
                Ok(Some((Packet::Subscribe(_) | Packet::Unsubscribe(_), _))) if !self.try_admit_change(key) => {}
                Ok(Some((ref packet, length))) => {
                    let is_allowed = match packet {
                        Packet::Publish(publish) => self.may_publish(key, publish),
                        _ => Some(true),
                    };
                    let Some(is_allowed) = is_allowed else { continue };
                    self.observers.topics.begin_packet(at);
                    at += length;
                    self.connections.work += PACKET_WORK;
                    let messages = u64::from(is_limited && matches!(packet, Packet::Publish(_)));
                    self.packet(key, packet, whole, is_allowed);
                    if is_limited {
                        self.count_sent(key, messages, length as u64);
                    }
                    self.check_slice(key);
                }
                Ok(None) => {
                    let frame = frame(rest, packet_bytes_max).ok().flatten();
                    let Some(connection) = self.connections.get(key) else { return };
                    connection.input.keep_partial(rest, frame.map(|frame| frame.total));
                    if connection.input.is_large() {
                        self.large_packet_grew(key, rest.len());
                    }
                    return;
                }
                Err(error) => {
                    self.malformed(key, rest, error);
                    return;
                }
            }
        }
    }

    /// Notices when a client disconnects while its password or its CONNECT waits, which makes that work unnecessary.
    /// Data that arrives meanwhile is stored up to a limit.
    fn poll_gone(&mut self, key: ConnectionKey, context: &mut Context<'_>) -> Poll<()> {
        let mut scratch = std::mem::take(&mut self.connections.scratch);
        let gone = match self.connections.get(key).filter(|connection| !connection.input.is_kept()) {
            None => false,
            Some(connection) => match connection.stream.poll_read(context, &mut scratch[..EARLY_BYTES_MAX]) {
                Poll::Pending => false,
                Poll::Ready(Ok(count)) if count > 0 => {
                    connection.input.keep_unprocessed(&scratch[..count]);
                    connection.traffic.read(count);
                    self.connections.counters.bytes_received += count as u64;
                    false
                }
                Poll::Ready(_) => true,
            },
        };
        self.connections.scratch = scratch;
        if gone {
            self.lost(key.slot);
            return Poll::Ready(());
        }
        Poll::Pending
    }

    /// Waits until the client closes the connection too, and ignores further data.
    fn poll_end(&mut self, key: ConnectionKey, context: &mut Context<'_>) -> Poll<()> {
        let mut scratch = std::mem::take(&mut self.connections.scratch);
        let read = self
            .connections
            .get(key)
            .map(|connection| (connection.stream.poll_read(context, &mut scratch), connection.output.is_empty()));
        let result = match read {
            None => Poll::Ready(()),
            Some((Poll::Pending, _)) => Poll::Pending,
            Some((Poll::Ready(Ok(1..)), _)) => {
                // The client may keep sending for as long as the broker waits.
                poll_after_others(context);
                Poll::Pending
            }
            // The last packet was not sent completely.
            Some((Poll::Ready(Ok(0)), false)) => Poll::Pending,
            Some((Poll::Ready(_), _)) => {
                self.remove(key.slot);
                Poll::Ready(())
            }
        };
        self.connections.scratch = scratch;
        result
    }
}

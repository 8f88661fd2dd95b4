//! Moves packets between a stream and a session. Reading never waits for writing, so a broker that writes without reading causes no
//! deadlock.

use std::convert::Infallible;
use std::future::poll_fn;
use std::task::{Context, Poll};
use std::time::Duration;

use mqtt_model::message::QoS;
use mqtt_model::protocol::{
    Acknowledgement, Packet, PacketType, Properties, ProtocolError, ReasonCode, Version, decode, frame,
};
use tokio::time::{Instant, timeout};

use super::handshake::{self, Accepted};
use super::keep_alive::KeepAlive;
use super::wire::{Wire, Written};
use crate::address::Transport;
use crate::error::Error;
use crate::event::{Event, Unreadable};
use crate::limits::BATCH_DELAY;
use crate::options::{Credentials, Options};
use crate::session::Session;

/// The RETAIN flag in the first byte of a PUBLISH.
const RETAIN: u8 = 1;

/// An accepted connection without its session.
pub(crate) struct Driver {
    pub accepted: Accepted,
    wire: Wire,
    keep_alive: KeepAlive,
    /// When the session was last asked what it has to send.
    batched_at: Instant,
    version: Version,
    packet_bytes_max: usize,
    reports_unreadable: bool,
    timeout: Duration,
}

impl Driver {
    pub(crate) async fn open(
        stream: Box<dyn Transport>,
        options: &Options,
        credentials: &Credentials,
    ) -> Result<Driver, Error> {
        let mut wire = Wire::new(stream);
        let accepted = timeout(options.timeout, handshake::shake(&mut wire, options, credentials)).await;
        let accepted = accepted.map_err(|_| Error::Late("CONNACK", options.timeout))??;
        Ok(Driver {
            keep_alive: KeepAlive::new(accepted.keep_alive_seconds, options.silence_max),
            accepted,
            wire,
            batched_at: Instant::now(),
            version: options.version,
            packet_bytes_max: options.packet_bytes_max as usize,
            reports_unreadable: options.reports_unreadable,
            timeout: options.timeout,
        })
    }

    pub(crate) async fn next<T>(&mut self, session: &mut Session<T>) -> Result<Event<T>, Error> {
        poll_fn(|context| {
            let polled = self.poll_next(context, session);
            if let Poll::Ready(Err(Error::Protocol(error))) = &polled {
                // Section 4.13.1: the broker is told why, if the stream has room for it.
                session.send_last(error.reason, &mut self.wire.output);
                self.wire.write(context);
            }
            polled
        })
        .await
    }

    pub(crate) async fn stay_alive<T>(&mut self, session: &mut Session<T>) -> Infallible {
        poll_fn(|context| {
            loop {
                let now = Instant::now();
                // The broker's answers are not read, so its silence says nothing.
                self.keep_alive.heard(now);
                let has_written = self.write(context, session, now);
                if self.keep_alive.poll_ping(context, now).is_ready() {
                    session.ping();
                } else if !has_written {
                    return Poll::Pending;
                }
            }
        })
        .await
    }

    pub(crate) async fn disconnect<T>(mut self, session: &mut Session<T>) -> Result<(), Error> {
        session.send_last(ReasonCode::SUCCESS, &mut self.wire.output);
        Ok(self.wire.close(self.timeout).await?)
    }

    pub(crate) fn note_progress(&mut self) {
        self.keep_alive.heard(Instant::now());
    }

    pub(crate) fn is_within_retained_message(&self) -> bool {
        let is_retained = |first: &u8| first >> 4 == PacketType::Publish as u8 && first & RETAIN != 0;
        self.wire.is_skipping() || self.wire.input.first().is_some_and(is_retained)
    }

    fn poll_next<T>(&mut self, context: &mut Context<'_>, session: &mut Session<T>) -> Poll<Result<Event<T>, Error>> {
        loop {
            if let Some(event) = session.next_event() {
                return Poll::Ready(Ok(event));
            }
            let (now, may_receive) = (Instant::now(), !session.is_congested());
            let has_taken = may_receive && self.take_packet(session)?;
            // The answers to the packets of one read go into one write, unless the caller takes long over them.
            if has_taken && now < self.batched_at + BATCH_DELAY {
                continue;
            }
            let has_written = self.write(context, session, now);
            // An event comes before the error that a read may bring.
            let may_read = may_receive && !has_taken && !session.has_event();
            let has_read = may_read && self.wire.poll_read(context)?.is_ready();
            if has_taken || has_read {
                self.keep_alive.heard(now);
            }
            if self.keep_alive.poll_ping(context, now)?.is_ready() {
                session.ping();
            } else if !(has_taken || has_written || has_read || session.has_event()) {
                return Poll::Pending;
            }
        }
    }

    /// Begins a new batch if the last is written, and writes. Returns whether the stream has taken anything.
    fn write<T>(&mut self, context: &mut Context<'_>, session: &mut Session<T>, now: Instant) -> bool {
        self.batched_at = now;
        if self.wire.output.is_empty() {
            session.send(&self.accepted, &mut self.wire.output);
        }
        let written = self.wire.write(context);
        if written >= Written::Bytes {
            self.keep_alive.sent(now);
        }
        // Behind a large message on a slow network, a PINGREQ may wait for longer than the broker may be silent.
        if written == Written::BytesAfterWaiting {
            self.keep_alive.heard(now);
        }
        written >= Written::Bytes
    }

    /// Hands the next packet to the session; false if it has not arrived yet.
    fn take_packet<T>(&mut self, session: &mut Session<T>) -> Result<bool, Error> {
        match decode(&self.wire.input, self.version, self.packet_bytes_max) {
            Ok(None) => Ok(false),
            Ok(Some((packet, length))) => {
                session.receive(packet)?;
                self.wire.consume(length);
                Ok(true)
            }
            // Mosquitto refuses a large message with a code that no PUBACK may have.
            Err(_) if let [0x40, length @ 3..=0x7f, high, low, code @ 0x80..=0xff, ..] = self.wire.input[..] => {
                let (packet_id, reason) = (u16::from_be_bytes([high, low]), ReasonCode(code));
                let answer = Acknowledgement { packet_id, reason, properties: Properties::default() };
                session.receive(Packet::PubAck(answer))?;
                self.wire.skip(2 + usize::from(length));
                Ok(true)
            }
            Err(error) if self.reports_unreadable => self.skip_message(session, error),
            Err(error) => Err(Error::Protocol(error)),
        }
    }

    /// Skips a PUBLISH that cannot be decoded; false if its topic and its packet id have not arrived yet.
    fn skip_message<T>(&mut self, session: &mut Session<T>, error: ProtocolError) -> Result<bool, Error> {
        let input = &self.wire.input[..];
        let head = frame(input, usize::MAX).ok().flatten().filter(|head| head.packet_type == PacketType::Publish);
        let head = head.ok_or(Error::Protocol(error))?;
        let qos = QoS::from_bits(input[0] >> 1 & 3).unwrap_or_default();
        let Some((topic, packet_id)) = topic_and_packet_id(&input[head.header..head.total.min(input.len())], qos)
        else {
            return if input.len() < head.total { Ok(false) } else { Err(Error::Protocol(error)) };
        };
        let topic = str::from_utf8(topic).map_err(|_| Error::Protocol(error))?.to_owned();
        let message = Unreadable { topic, retain: input[0] & RETAIN != 0, packet_bytes: head.total, error };
        session.receive_unreadable(message, qos, packet_id)?;
        self.wire.skip(head.total);
        Ok(true)
    }
}

/// The first fields in the body of a PUBLISH.
fn topic_and_packet_id(body: &[u8], qos: QoS) -> Option<(&[u8], u16)> {
    let (length, rest) = body.split_first_chunk()?;
    let (topic, rest) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
    let packet_id = if qos == QoS::AtMostOnce { 0 } else { u16::from_be_bytes(*rest.first_chunk()?) };
    Some((topic, packet_id))
}

//! What a worker tells people: the log of clients, traces, spans, counters, and answers to administrators.
//!
//! Deliberately absent: decisions about messages. The hot path reports events to [`Observers`], and pays one comparison for each
//! observer that nobody has asked for.

pub(super) mod admin_requests;
pub(super) mod clients;
pub(super) mod counters;
pub(super) mod decisions;
mod denials;
pub(super) mod events;
pub(super) mod reading;
pub(super) mod spans;
mod stalls;
pub(super) mod topics;
mod traces;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use mqtt_model::flow::{Amount, FairShare};
use mqtt_model::message::Message;
use mqtt_model::protocol::ReasonCode;
use mqtt_runtime::latency::Latencies;
use mqtt_runtime::spans::{Parent, Spans};
use tokio::time::Instant;

use self::denials::Denials;
use self::spans::MessageSpans;
use self::stalls::Stalls;
use self::topics::TopicRecorder;
use super::{Counters, PublishedCounters};
use crate::client_log::{ClientLog, Trace};
use crate::connection::ConnectionKey;

/// The receivers of a worker's events.
pub(crate) struct Observers {
    pub(super) client_log: Arc<ClientLog>,
    /// The traces that administrators are reading.
    traces: Vec<Arc<Trace>>,
    /// Set if spans are sent to OpenTelemetry.
    spans: Option<Box<MessageSpans>>,
    /// The connections of each user, counted so that a request need not visit every client. Anonymous ones are not counted.
    users: FairShare<Arc<str>>,
    /// The latest message and the rate of each topic.
    pub topics: TopicRecorder,
    /// The topics of wills by slot, of connections that do not store theirs.
    will_topics: BTreeMap<u32, Box<str>>,
    pub stalls: Stalls,
    denials: Denials,
    /// The latest `$SYS` messages.
    pub last_report: Vec<Message>,
    /// How long clients have waited for PUBACK and PUBREC.
    receipt_times: Latencies,
    start: Instant,
    /// The time of this turn in microseconds since `start`, once it was needed.
    turn_us: Option<u32>,
    published: Arc<PublishedCounters>,
}

impl Observers {
    pub(crate) fn new(
        client_log: Arc<ClientLog>,
        spans: Option<Spans>,
        published: Arc<PublishedCounters>,
    ) -> Observers {
        Observers {
            client_log,
            traces: Vec::new(),
            spans: spans.map(|spans| Box::new(MessageSpans::new(spans))),
            users: FairShare::default(),
            topics: TopicRecorder::new(),
            will_topics: BTreeMap::new(),
            stalls: Stalls::default(),
            denials: Denials::default(),
            last_report: Vec::new(),
            receipt_times: Latencies::default(),
            start: Instant::now(),
            turn_us: None,
            published,
        }
    }

    pub(crate) fn is_tracing(&self) -> bool {
        !self.traces.is_empty()
    }

    pub(crate) fn has_spans(&self) -> bool {
        self.spans.is_some()
    }

    pub(crate) fn user_connected(&mut self, user: &Arc<str>) {
        self.users.add(user.clone(), Amount::item(0));
    }

    pub(crate) fn user_left(&mut self, user: &Arc<str>) {
        self.users.subtract(user, Amount::item(0));
    }

    /// The time of this turn in microseconds. It wraps after 71 minutes, far longer than an acknowledgement takes. The clock is read
    /// at most once in a turn, and only if an acknowledgement has to wait.
    pub(crate) fn turn_us(&mut self) -> u32 {
        *self.turn_us.get_or_insert_with(|| self.start.elapsed().as_micros() as u32)
    }

    /// A message with these properties is handed to a number of subscribers.
    #[inline]
    pub(crate) fn delivered(&mut self, properties: &[u8], topic: &str, serial: u64, receivers: impl FnOnce() -> u64) {
        if let Some(spans) = &mut self.spans
            && !properties.is_empty()
            && let Some(parent) = Parent::of(properties)
        {
            spans.deliver(parent, topic, serial, receivers());
        }
    }

    /// A PUBACK or PUBREC leaves with this turn. `read_us` is the time of its PUBLISH; `None` if that came in the same turn.
    #[inline]
    pub(crate) fn acknowledged(
        &mut self,
        key: ConnectionKey,
        packet_id: u16,
        reason: ReasonCode,
        read_us: Option<u32>,
    ) {
        match read_us.map(|read_us| self.turn_us().wrapping_sub(read_us)) {
            None => self.receipt_times.note_shortest(),
            Some(took_us) => self.receipt_times.note(Duration::from_micros(took_us.into())),
        }
        if let Some(spans) = &mut self.spans {
            spans.acknowledge(key, packet_id, reason);
        }
    }

    /// Everything of this turn was read and written.
    pub(crate) fn end_turn(&mut self) {
        self.turn_us = None;
        if let Some(spans) = &mut self.spans {
            spans.end_turn();
        }
    }

    /// Publishes the worker's numbers to other threads.
    pub(crate) fn publish(&self, counters: &Counters) {
        self.published.publish(counters);
        self.published.acknowledged.publish(&self.receipt_times);
    }

    pub(crate) fn publish_waiting(&self, clients: usize) {
        self.published.clients_waiting.store(clients as u64, Ordering::Relaxed);
    }
}

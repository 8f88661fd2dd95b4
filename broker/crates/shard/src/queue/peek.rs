//! An administrator's look into the queue of a session, and the ids of the messages there. It changes nothing.

use std::ops::RangeInclusive;

use bytes::Bytes;
use mqtt_model::encoding::encoded;
use mqtt_model::identity::stable_hash;
use mqtt_model::message::{EncodedMessage, Message};
use mqtt_model::queue_segment::SegmentRead;
use serde::{Deserialize, Serialize};

use crate::backlog::Backlog;
use crate::backlog::run::{Item, Run};
use crate::limits;
use crate::message_queue::Start;
use crate::queue::{Lane, Queued, SessionQueues};
use crate::session::Session;
use crate::steps::Step;

/// Bytes of a payload that count for its message's fingerprint.
const FINGERPRINT_PAYLOAD_BYTES: usize = 256;

/// Where a message is in a session's queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
pub enum QueuePlace {
    /// In the head, under this queue number.
    #[display("h{_0}")]
    Head(u64),
    /// In the backlog at this offset, or set aside at this place.
    #[display("b{_0}")]
    Backlog(u64),
}

impl QueuePlace {
    /// The place before all messages.
    pub const FRONT: QueuePlace = QueuePlace::Head(0);

    /// The place after this one.
    pub fn next(self) -> QueuePlace {
        match self {
            QueuePlace::Head(number) => QueuePlace::Head(number.saturating_add(1)),
            QueuePlace::Backlog(offset) => QueuePlace::Backlog(offset.saturating_add(1)),
        }
    }
}

/// The id of a message in a session's queue. A place alone is none: a new session or backlog uses the same places again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[display("{place}-{fingerprint:016x}")]
pub struct QueuedId {
    /// Where the message was seen.
    pub place: QueuePlace,
    fingerprint: u64,
}

impl QueuedId {
    /// Replicas compare fingerprints, so their formula changes only with the cluster version.
    fn of(place: QueuePlace, message: &EncodedMessage) -> QueuedId {
        let view = message.view();
        let payload = &view.payload[..view.payload.len().min(FINGERPRINT_PAYLOAD_BYTES)];
        let fingerprint =
            stable_hash(&encoded(&(view.serial, view.publisher, view.topic, view.payload.len(), payload)));
        QueuedId { place, fingerprint }
    }

    /// Reads an id as it is displayed.
    pub fn parse(text: &str) -> Option<QueuedId> {
        let (kind, rest) = text.split_at_checked(1)?;
        let (number, fingerprint) = rest.split_once('-')?;
        let is_number = number.len() < 20 && number.bytes().all(|digit| digit.is_ascii_digit());
        let is_fingerprint =
            fingerprint.len() == 16 && fingerprint.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
        let number = number.parse().ok().filter(|_| is_number && is_fingerprint)?;
        let place = match kind {
            "h" => QueuePlace::Head(number),
            "b" => QueuePlace::Backlog(number),
            _ => return None,
        };
        Some(QueuedId { place, fingerprint: u64::from_str_radix(fingerprint, 16).ok()? })
    }

    /// Whether this is the id of a message, which may have moved from the backlog into the head since.
    pub(crate) fn names(self, place: QueuePlace, message: &EncodedMessage) -> bool {
        let may_have_moved = matches!((self.place, place), (QueuePlace::Backlog(_), QueuePlace::Head(_)));
        (self.place == place || may_have_moved) && self.fingerprint == QueuedId::of(place, message).fingerprint
    }
}

/// A message in a session's queue.
#[derive(Clone, Debug, PartialEq)]
pub struct PeekedMessage {
    /// Its id.
    pub id: QueuedId,
    /// The message, with the QoS and the RETAIN flag that it is sent with.
    pub message: Message,
    /// When it was stored, by the shard's clock, to two seconds.
    pub stored_at_ms: u64,
    /// It may have been sent, and is not acknowledged.
    pub in_flight: bool,
}

impl PeekedMessage {
    fn of(place: QueuePlace, item: &Item, in_flight: bool) -> PeekedMessage {
        let mut message = item.message.decode();
        let fields = message.fields_mut();
        (fields.qos, fields.retain) = (item.qos, item.retain);
        PeekedMessage { id: QueuedId::of(place, &item.message), message, stored_at_ms: item.at_ms, in_flight }
    }
}

/// Consecutive messages of a queue as they were at one moment, which may still need the bytes of a queue segment.
#[derive(Default)]
pub struct QueueRead {
    found: Vec<PeekedMessage>,
    /// The run with the messages, and their offsets.
    run: Option<(Run, SegmentRead, RangeInclusive<u64>)>,
}

impl QueueRead {
    /// Up to `count` of these messages, and about as many as a run has. Each comes with whether it is in flight.
    fn of<'q>(messages: impl Iterator<Item = (QueuePlace, &'q Queued, bool)>, count: usize) -> QueueRead {
        let (mut found, mut bytes) = (Vec::new(), 0);
        for (place, queued, in_flight) in messages.filter(|(_, queued, _)| !queued.is_stub()).take(count) {
            found.push(PeekedMessage::of(place, &Item::of(0, queued, queued.message.stored_at_ms()), in_flight));
            bytes += queued.size();
            if bytes >= limits::RUN_BYTES_MAX {
                break;
            }
        }
        QueueRead { found, run: None }
    }

    fn is_empty(&self) -> bool {
        self.found.is_empty() && self.run.is_none()
    }

    /// The read whose result [`QueueRead::finish`] needs, if any.
    pub fn needs(&self) -> Option<&SegmentRead> {
        self.run.as_ref().map(|(_, read, _)| read)
    }

    /// The messages; none at the end of the queue. `None` if `parts` are not what it needs.
    pub fn finish(self, parts: &[Bytes]) -> Option<Vec<PeekedMessage>> {
        let Some((run, _, offsets)) = self.run else { return Some(self.found) };
        Some(run.items_within(parts, offsets)?.iter().map(of_backlog).collect())
    }
}

fn of_backlog(item: &Item) -> PeekedMessage {
    PeekedMessage::of(QueuePlace::Backlog(item.offset), item, false)
}

impl SessionQueues {
    /// See [`Shard::read_queue`](crate::Shard::read_queue).
    pub(crate) fn read(
        &self,
        session: &Session,
        from: QueuePlace,
        count: usize,
        sent_to: u64,
        step: &Step,
    ) -> Option<QueueRead> {
        let (queue, surely_sent_to) = (&session.durable.queue, sent_to.max(session.surely_sent_to(step.version)));
        let (number, offset) = match from {
            QueuePlace::Head(number) => (number, 0),
            QueuePlace::Backlog(offset) => (u64::MAX, offset),
        };
        let head = queue.numbered(number).map(|(number, queued)| {
            let may_be_sent =
                number <= session.durable.sent_to && (queued.received || queued.message.expires_at_ms() > step.now_ms);
            (QueuePlace::Head(number), queued, number <= surely_sent_to || may_be_sent)
        });
        let read = QueueRead::of(head, count);
        if !read.is_empty() {
            return Some(read);
        }
        let read = self.read_backlog(queue.lane(Lane::Main), offset, count)?;
        if !read.is_empty() {
            return Some(read);
        }
        let commands = queue.backlog.commands(offset).map(|(place, queued)| (place, queued, false));
        let front = queue.aside().front(offset).map(|(place, held)| (place, &held.queued, held.packet_id.is_some()));
        let others = commands.chain(front).map(|(at, one, is_sent)| (QueuePlace::Backlog(at), one, is_sent));
        let read = QueueRead::of(others, count);
        if read.is_empty() { self.read_backlog(queue.lane(Lane::Aside), offset, count) } else { Some(read) }
    }

    fn read_backlog(&self, backlog: &Backlog, offset: u64, count: usize) -> Option<QueueRead> {
        let start = Start::Offset(offset);
        let Some(run) = backlog.run_from(start) else {
            let tail = backlog.tail_from(start).take(count);
            let found = tail.map(|(offset, queued, at_ms)| of_backlog(&Item::of(offset, queued, at_ms))).collect();
            return Some(QueueRead { found, run: None });
        };
        let last = run.offsets().filter(|one| *one >= offset).take(count).last().unwrap_or(offset);
        let read = self.totals.segments().read_of(run)?;
        Some(QueueRead { found: Vec::new(), run: Some((run.clone(), read, offset..=last)) })
    }
}

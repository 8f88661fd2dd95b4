//! Turns the messages of sessions into the sessions of messages, within a window. Every session keeps its order.
//!
//! A restore that resumes must find the same records again. So the result depends on the input alone, and changes only with the cluster
//! version.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::BuildHasher as _;

use mqtt_model::identity::{ClientId, KeyedHash, Map};
use mqtt_model::message::{Message, MessageFields};
use mqtt_shard::backup::{BroadcastRecord, QueuedRecord, Receiver};

/// At this size the window gives up its older half. A message of that half that comes again is a second copy.
const WINDOW_BYTES: usize = 32 << 20;
/// The [`receiver_bytes`] of one record. With the largest message, it fits into a line and into a request.
pub(crate) const RECEIVERS_BYTES_MAX: usize = 6 << 20;
/// The memory of a message beside its content.
const MESSAGE_BYTES: usize = 400;
/// The memory of a receiver beside its texts and lists.
const RECEIVER_BYTES: usize = 112;

/// Sessions are numbered as they enter the window.
type SessionNumber = u64;
/// The hash of a message, or the next free number after it.
type MessageKey = u64;

#[derive(Default)]
pub(crate) struct Grouping {
    numbers: Map<ClientId, SessionNumber>,
    last_number: SessionNumber,
    /// None is empty.
    queues: Map<SessionNumber, VecDeque<(MessageKey, Receiver)>>,
    /// The queues by the time of their first message.
    oldest: BTreeSet<(u64, SessionNumber)>,
    messages: Map<MessageKey, Waiting>,
    /// Messages that are due, each waiting for the one after it; with the session from which on their holders are still to be checked.
    due: Vec<(MessageKey, SessionNumber)>,
    bytes: usize,
    is_shrinking: bool,
}

struct Waiting {
    message: Message,
    /// The sessions that have it, and how often.
    holders: BTreeMap<SessionNumber, u32>,
    is_due: bool,
}

impl Grouping {
    pub(crate) fn push(&mut self, record: QueuedRecord) {
        let (message, receiver) = record.split();
        let session = *self.numbers.entry(receiver.client_id.clone()).or_insert_with(|| {
            self.last_number += 1;
            self.oldest.insert((receiver.stored_at_ms, self.last_number));
            self.last_number
        });
        let mut key = hash_of(&message);
        while self.messages.get(&key).is_some_and(|known| known.message != message) {
            key = key.wrapping_add(1);
        }
        let waiting = self.messages.entry(key).or_insert_with(|| {
            self.bytes += message_bytes(&message);
            Waiting { message, holders: BTreeMap::new(), is_due: false }
        });
        *waiting.holders.entry(session).or_default() += 1;
        self.bytes += receiver_bytes(&receiver);
        self.queues.entry(session).or_insert_with(|| VecDeque::with_capacity(1)).push_back((key, receiver));
    }

    /// The next record, if the window has no room for it.
    pub(crate) fn pop_excess(&mut self) -> Option<BroadcastRecord> {
        self.is_shrinking = self.bytes > if self.is_shrinking { WINDOW_BYTES / 2 } else { WINDOW_BYTES };
        self.is_shrinking.then(|| self.pop())?
    }

    /// The oldest message, or one that a session has before it. Where sessions disagree about the order, a message comes several times.
    pub(crate) fn pop(&mut self) -> Option<BroadcastRecord> {
        loop {
            let earlier = match self.due.pop() {
                None => self.first_of(self.oldest.first()?.1),
                Some((key, from)) => {
                    let mut holders = self.messages[&key].holders.range(from..).map(|(session, _)| *session);
                    let behind = holders.find(|session| !self.messages[&self.first_of(*session)].is_due);
                    let Some(session) = behind else { return self.take(key) };
                    self.due.push((key, session));
                    self.first_of(session)
                }
            };
            self.messages.get_mut(&earlier)?.is_due = true;
            self.due.push((earlier, 0));
        }
    }

    fn first_of(&self, session: SessionNumber) -> MessageKey {
        self.queues[&session][0].0
    }

    /// Takes a message from the queues that begin with it.
    fn take(&mut self, key: MessageKey) -> Option<BroadcastRecord> {
        let Waiting { message, mut holders, .. } = self.messages.remove(&key)?;
        let (mut receivers, mut bytes) = (Vec::new(), 0);
        holders.retain(|session, count| {
            if bytes < RECEIVERS_BYTES_MAX
                && let Some(receiver) = self.take_first(*session, key)
            {
                bytes += receiver_bytes(&receiver);
                receivers.push(receiver);
                *count -= 1;
            }
            *count > 0
        });
        self.bytes -= bytes;
        if holders.is_empty() {
            self.bytes -= message_bytes(&message);
        } else {
            self.messages.insert(key, Waiting { message: message.clone(), holders, is_due: false });
        }
        Some(BroadcastRecord { message, receivers })
    }

    fn take_first(&mut self, session: SessionNumber, key: MessageKey) -> Option<Receiver> {
        let queue = self.queues.get_mut(&session)?;
        let (_, receiver) = queue.pop_front_if(|(first, _)| *first == key)?;
        if queue.len() < queue.capacity() / 4 {
            queue.shrink_to_fit();
        }
        self.oldest.remove(&(receiver.stored_at_ms, session));
        if let Some((_, next)) = queue.front() {
            self.oldest.insert((next.stored_at_ms, session));
        } else {
            self.queues.remove(&session);
            self.numbers.remove(&receiver.client_id);
        }
        Some(receiver)
    }
}

pub(crate) fn hash_of(message: &Message) -> u64 {
    let MessageFields { topic, payload, properties, expires_at_ms, publisher, author, serial, .. } = &**message;
    let (qos, retain) = (message.qos, message.retain);
    KeyedHash.hash_one((topic, payload, properties, expires_at_ms, publisher, author, serial, qos, retain))
}

/// About the memory of a message.
pub(crate) fn message_bytes(message: &Message) -> usize {
    MESSAGE_BYTES + message.size()
}

/// About the size of a receiver, in memory or in a line.
pub(crate) fn receiver_bytes(receiver: &Receiver) -> usize {
    let shared = receiver.shared.as_deref().map_or(0, str::len);
    RECEIVER_BYTES + receiver.client_id.len() + shared + 10 * receiver.identifiers.len()
}

//! The queues that have messages in common, gathered from several shards. In the order of time, the copies of a broadcast are near each
//! other, whichever shards have them.

use mqtt_model::identity::{Map, ShardId};
use mqtt_model::message::{EncodedMessage, Message};
use mqtt_shard::backup::{Piece, QueuedRecord, Record};

use crate::grouping::{hash_of, message_bytes};

/// At this size, the queues are written before the next shard is loaded.
const GATHERED_BYTES_MAX: usize = 128 << 20;
/// About the memory of a run beside its [`Part`].
const RUN_BYTES: usize = 192;

/// Some messages of one queue.
pub(crate) enum Part {
    Message(QueuedRecord),
    Run(ShardId, Piece<'static>),
}

#[derive(Default)]
pub(crate) struct SharedQueues {
    /// Each with a time, which never goes back within a queue.
    parts: Vec<(u64, Part)>,
    /// The messages of the parts, by their hash.
    messages: Map<u64, Message>,
    bytes: usize,
}

impl SharedQueues {
    pub(crate) fn add(&mut self, shard: ShardId, queue: Vec<(u64, Piece<'static>)>) {
        let mut last_ms = 0;
        for (at_ms, piece) in queue {
            if piece.needs().is_some() {
                last_ms = at_ms.max(last_ms);
                self.bytes += RUN_BYTES;
                self.parts.push((last_ms, Part::Run(shard, piece)));
                continue;
            }
            for record in piece.finish(&[]).into_iter().flatten() {
                let Record::Queued(queued) = record else { continue };
                last_ms = queued.stored_at_ms.max(last_ms);
                let message = self.copy_of(&queued.message);
                self.parts.push((last_ms, Part::Message(QueuedRecord { message, ..queued })));
            }
        }
    }

    /// One copy for all queues. The message itself would keep the file of its shard's snapshot.
    fn copy_of(&mut self, message: &Message) -> Message {
        let copy = self.messages.entry(hash_of(message)).or_insert_with(|| {
            self.bytes += message_bytes(message);
            EncodedMessage::from(message).decode()
        });
        if copy == message { copy.clone() } else { message.clone() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.bytes + size_of_val(&self.parts[..]) >= GATHERED_BYTES_MAX
    }

    /// All parts, the oldest first.
    pub(crate) fn into_parts(mut self) -> impl Iterator<Item = Part> {
        self.parts.sort_by_key(|(at_ms, _)| *at_ms);
        self.parts.into_iter().map(|(_, part)| part)
    }
}

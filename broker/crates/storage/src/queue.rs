//! The records that wait to be written, and how they are combined into one write.

use std::collections::VecDeque;
use std::io;

use bytes::{Bytes, BytesMut};

use super::index::{Group, Place, Slot};
use super::record::{ChecksumSeed, Header};

/// Called once, when everything queued before it is durable or refused.
pub(super) type Done = Box<dyn FnOnce(io::Result<()>)>;

/// Callbacks to call now, with their results.
pub(super) type Verdicts = Vec<(Done, io::Result<()>)>;

/// Larger payloads are written directly; smaller ones are combined first.
const GATHER_BYTES_MAX: usize = 16 << 10;

/// The queue, in the order of the writes. A record stays queued until it is durable.
#[derive(Default)]
pub(super) struct Queue {
    items: VecDeque<Item>,
    bytes: usize,
    /// Number of items ever accepted, which is the number of the newest.
    accepted: u64,
    /// Their bytes.
    accepted_bytes: u64,
    /// Number of items ever written or refused.
    dealt_with: u64,
    /// Where the durable part of the log ends.
    durable_end: (u64, u32),
}

pub(super) enum Item {
    Segment { number: u64, header: Bytes },
    Record { header: Header, place: Place, payload: Bytes, undo: Undo },
    Done(Done, io::Result<()>),
}

/// How to undo a record.
pub(super) enum Undo {
    Append,
    Rewrite(Place),
    Truncate(VecDeque<Slot>),
    Purge(u64, VecDeque<Slot>),
    Value(Option<Bytes>),
    Erase(Box<Group>),
    Mark,
}

/// One write, followed by one sync.
pub(super) struct Batch {
    pub segment: u64,
    pub offset: u32,
    pub begins_segment: bool,
    pub buffers: Vec<Bytes>,
    /// Up to where the segment was durable when this was begun.
    durable_before: u32,
    /// Number of queue items that it completes.
    items: usize,
    /// Where its records end.
    pub end: u32,
}

impl Batch {
    fn at(segment: u64, offset: u32, durable_end: (u64, u32)) -> Batch {
        // Less than the offset where a mark stands between that was never synced.
        let durable_before = if durable_end.0 == segment { durable_end.1.min(offset) } else { 0 };
        Batch { segment, offset, begins_segment: false, buffers: Vec::new(), durable_before, items: 0, end: offset }
    }
}

impl Item {
    fn bytes(&self) -> usize {
        match self {
            Item::Segment { header, .. } => header.len(),
            Item::Record { place, .. } => place.bytes() as usize,
            Item::Done(..) => 0,
        }
    }
}

impl Queue {
    /// An empty queue of a log that ends at `end`.
    pub(super) fn after(end: (u64, u32)) -> Queue {
        Queue { durable_end: end, ..Queue::default() }
    }

    pub(super) fn push(&mut self, item: Item) {
        self.accepted += 1;
        self.accepted_bytes += item.bytes() as u64;
        self.bytes += item.bytes();
        self.items.push_back(item);
    }

    /// The number of the next item.
    pub(super) fn next(&self) -> u64 {
        self.accepted + 1
    }

    /// The number of the newest durable item.
    pub(super) fn durable(&self) -> u64 {
        self.dealt_with
    }

    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn accepted_bytes(&self) -> u64 {
        self.accepted_bytes
    }

    pub(super) fn is_durable(&self, place: Place) -> bool {
        (place.segment, place.offset) < self.durable_end
    }

    /// The next write: everything queued, up to the limit and the end of the segment.
    pub(super) fn batch(&self, seal: ChecksumSeed, bytes_max: usize) -> Option<Batch> {
        let mut batch: Option<Batch> = None;
        let mut gathered = BytesMut::new();
        let mut items = 0;
        let mut bytes = 0;
        for item in &self.items {
            match item {
                Item::Done(..) => {}
                Item::Segment { .. } if batch.is_some() => break,
                Item::Segment { number, header } => {
                    gathered.extend_from_slice(header);
                    let begun = batch.insert(Batch::at(*number, 0, self.durable_end));
                    begun.begins_segment = true;
                    begun.end = header.len() as u32;
                }
                Item::Record { place, .. } if bytes > 0 && bytes + place.bytes() as usize > bytes_max => break,
                Item::Record { header, place, payload, .. } => {
                    let batch = batch.get_or_insert_with(|| Batch::at(place.segment, place.offset, self.durable_end));
                    let header = Header { durable_before: batch.durable_before, ..*header };
                    seal.encode(&header, place.segment, place.offset, &mut gathered);
                    if payload.len() < GATHER_BYTES_MAX {
                        gathered.extend_from_slice(payload);
                    } else {
                        batch.buffers.push(gathered.split().freeze());
                        batch.buffers.push(payload.clone());
                    }
                    batch.end = place.offset + place.bytes() as u32;
                    bytes += place.bytes() as usize;
                }
            }
            items += 1;
        }
        let mut batch = batch?;
        batch.items = items;
        if !gathered.is_empty() {
            batch.buffers.push(gathered.freeze());
        }
        Some(batch)
    }

    /// The batch is written, and durable if it was synced.
    pub(super) fn complete(&mut self, batch: &Batch, synced: bool) -> Verdicts {
        if synced {
            self.durable_end = (batch.segment, batch.end);
        }
        self.pop(batch.items)
    }

    /// Returns the callbacks for which everything is durable.
    pub(super) fn complete_callbacks(&mut self) -> Verdicts {
        let ready = self.items.iter().take_while(|item| matches!(item, Item::Done(..))).count();
        self.pop(ready)
    }

    fn pop(&mut self, items: usize) -> Verdicts {
        let mut verdicts = Vec::new();
        for item in self.items.drain(..items) {
            self.dealt_with += 1;
            self.bytes -= item.bytes();
            if let Item::Done(done, verdict) = item {
                verdicts.push((done, verdict));
            }
        }
        verdicts
    }

    /// Removes the newest item to undo it. It counts as handled, so that the counts are equal when the queue is empty.
    pub(super) fn pop_newest(&mut self) -> Option<Item> {
        let item = self.items.pop_back()?;
        self.dealt_with += 1;
        self.bytes -= item.bytes();
        Some(item)
    }
}

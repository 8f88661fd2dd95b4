//! The publishes above QoS 0 that are in flight to shards and nodes. Each of these is one part of a publish.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use mqtt_model::identity::ConnectionId;
use mqtt_model::message::Message;
use mqtt_runtime::spans::{Parent, Span, What, now};
use mqtt_shard::bus::Patience;
use mqtt_shard::limits::ANSWER_WITHIN;
use mqtt_shard::{Outcome, Refusal};

use super::Refusals;
use super::sequence_map::SequenceMap;
use crate::host::ticks_of;

/// The connection that waits for the answer to a publish, and its token for the publish.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Publisher {
    pub connection: ConnectionId,
    pub token: u64,
}

/// All that the answer to a publish needs.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Receipt {
    pub publisher: Publisher,
    pub topic: Arc<str>,
    /// It cannot fail: the message for which it stands has an answer of its own.
    pub is_placeholder: bool,
    pub patience: Patience,
}

impl Receipt {
    pub(super) fn new(publisher: Publisher, patience: Patience, message: &Message) -> Receipt {
        Receipt { publisher, topic: message.topic.clone(), is_placeholder: message.is_placeholder(), patience }
    }
}

/// The pending publishes by their keys, which grow with time.
#[derive(Default)]
pub(super) struct Publishes {
    pending: SequenceMap<Pending>,
    /// Number of calls of [`Publishes::tick`].
    ticks: u32,
}

struct Pending {
    receipt: Receipt,
    /// Number of parts that are not complete.
    outstanding: u32,
    /// How many of those have arrived at a node but wait for a slow subscriber.
    held: u32,
    /// The number of stored copies, or the first refusal.
    result: Result<u32, Refusal>,
    /// [`Publishes::ticks`] when the publish arrived.
    since: u32,
    /// The parent and the start of its spans for OpenTelemetry, if its publisher traces it.
    trace: Option<Box<(Parent, SystemTime)>>,
}

impl Publishes {
    /// Adds a publish. `traced` is its message, if spans are wanted.
    pub(super) fn begin(&mut self, key: u64, receipt: Receipt, outstanding: u32, traced: Option<&Message>) {
        let properties = traced.map(|message| &message.properties).filter(|properties| !properties.is_empty());
        let trace = properties.and_then(|properties| Some(Box::new((Parent::of(properties)?, now()))));
        self.pending.push(key, Pending { receipt, outstanding, held: 0, result: Ok(0), since: self.ticks, trace });
    }

    /// The span of a part that ends now.
    pub(super) fn span(&self, key: u64, what: What) -> Option<Span> {
        let (parent, start) = **self.pending.get(key)?.trace.as_ref()?;
        Some(Span { parent, start, end: now(), what })
    }

    pub(super) fn receipt(&self, key: u64) -> Option<&Receipt> {
        Some(&self.pending.get(key)?.receipt)
    }

    /// The receipt of a publish, unless one of its parts was refused.
    pub(super) fn unrefused(&self, key: u64) -> Option<&Receipt> {
        self.pending.get(key).filter(|pending| pending.result.is_ok()).map(|pending| &pending.receipt)
    }

    pub(super) fn set_held(&mut self, key: u64, is_held: bool) {
        if let Some(Pending { held, .. }) = self.pending.get_mut(key) {
            *held = if is_held { *held + 1 } else { held.saturating_sub(1) };
        }
    }

    /// Records the result of one part; after the last one, returns the answer. A refusal is in `refusals` at once (K5).
    pub(super) fn end_part(
        &mut self,
        key: u64,
        result: Result<u32, Refusal>,
        refusals: &mut Refusals,
    ) -> Option<(Receipt, Outcome)> {
        let pending = self.pending.get_mut(key)?;
        if let Ok(stored) = pending.result {
            pending.result = result.map(|more| stored + more).inspect_err(|why| refusals.add(&pending.receipt, *why));
        }
        pending.outstanding -= 1;
        if pending.outstanding > 0 {
            return None;
        }
        let Pending { receipt, result, .. } = self.pending.remove(key)?;
        Some((receipt, result.map_or_else(Outcome::Refused, Outcome::Stored)))
    }

    /// The key of the oldest publish that has not arrived everywhere; the largest number if there is none.
    pub(super) fn oldest_in_flight(&self) -> u64 {
        self.in_flight().next().map_or(u64::MAX, |(key, _)| key)
    }

    /// Called at intervals.
    pub(super) fn tick(&mut self) {
        self.ticks = self.ticks.wrapping_add(1);
        self.pending.shrink();
    }

    /// Removes the publishes that have waited too long, and returns them in order. `in_line` has a key for each part that waits at a
    /// shard which makes progress.
    pub(super) fn take_overdue(&mut self, in_line: impl Iterator<Item = u64>) -> Vec<(u64, Receipt)> {
        // Publishers wait for subscribers that take what they are sent, however slowly.
        let is_overdue = |pending: &Pending| self.ticks.wrapping_sub(pending.since) >= ticks_of(ANSWER_WITHIN);
        let old = self.in_flight().take_while(|(_, pending)| is_overdue(pending));
        let old = old.filter(|(_, pending)| pending.receipt.patience != Patience::Drain);
        let mut late_parts: BTreeMap<u64, u32> =
            old.map(|(key, pending)| (key, pending.outstanding - pending.held)).collect();
        for key in in_line {
            late_parts.entry(key).and_modify(|parts| *parts = parts.saturating_sub(1));
        }
        late_parts.retain(|_, parts| *parts > 0);
        late_parts.into_keys().filter_map(|key| Some((key, self.pending.remove(key)?.receipt))).collect()
    }

    /// The publishes that have not arrived everywhere, oldest first.
    fn in_flight(&self) -> impl Iterator<Item = (u64, &Pending)> {
        self.pending.iter().filter(|(_, pending)| pending.outstanding > pending.held)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_drain_passes_on_waits_for_a_slow_node() {
        let (mut publishes, message) = (Publishes::default(), Message::new(Default::default()));
        for (token, patience) in [(1, Patience::Drain), (2, Patience::Always)] {
            let publisher = Publisher { connection: ConnectionId { worker: 0, slot: 0, generation: 0 }, token };
            publishes.begin(token, Receipt::new(publisher, patience, &message), 1, None);
        }
        (0..ticks_of(ANSWER_WITHIN)).for_each(|_| publishes.tick());
        let overdue = Vec::from_iter(publishes.take_overdue(std::iter::empty()).into_iter().map(|(key, _)| key));
        assert_eq!((overdue, publishes.oldest_in_flight()), (vec![2], 1));
    }
}

//! Searches a partition for some of its messages, from the newest back. It reads one page at a time, so a leader serves its clients
//! in between.

use std::ops::Range;

use futures_util::{StreamExt as _, stream};
use mqtt_admin_api::flow::Searched;
use mqtt_model::protocol::parse_filter;
use mqtt_model::trie::levels::matches;
use mqtt_shard::message_queue::{PartitionId, Query, QueuedMessage, Start};

use super::Failure;
use super::access::{Access, Unanswered};
use crate::limits::{QUEUE_WORK_TIME, SEARCH_CONCURRENCY, SEARCH_STEP_BYTES};

pub(super) const ALL_OFFSETS: Range<u64> = 0..u64::MAX;

/// Which messages are wanted.
pub(crate) struct Selection {
    filter: Option<String>,
    publisher: Option<String>,
}

/// How much of a partition may be searched and returned.
#[derive(Clone, Copy)]
pub(super) struct Budget {
    pub searched_bytes: u64,
    pub found: usize,
}

#[derive(Default)]
pub(super) struct Found {
    /// The newest first.
    pub messages: Vec<QueuedMessage>,
    pub searched: Searched,
    /// Unless the search is complete: the time and the offset of the message back to which none is left out.
    pub back_to: Option<(u64, u64)>,
}

impl Selection {
    pub(crate) fn new(filter: Option<String>, publisher: Option<String>) -> Result<Selection, Failure> {
        match filter {
            Some(filter) if parse_filter(&filter).is_none_or(|parsed| parsed.share.is_some()) => {
                Err(Failure::wrong(format!("topic: {filter:?}: write a topic, or a topic filter such as plant/+/temp")))
            }
            filter => Ok(Selection { filter, publisher }),
        }
    }

    pub(super) fn has(&self, QueuedMessage { message, .. }: &QueuedMessage) -> bool {
        self.has_topic(&message.topic)
            && self.publisher.as_ref().is_none_or(|publisher| **publisher == *message.publisher)
    }

    pub(super) fn has_topic(&self, topic: &str) -> bool {
        self.filter.as_ref().is_none_or(|filter| matches(filter.as_bytes(), topic.as_bytes()))
    }
}

/// Runs a few of these searches at a time.
pub(super) async fn in_turns<F: Future>(searches: Vec<F>) -> Vec<F::Output> {
    stream::iter(searches).buffered(SEARCH_CONCURRENCY).collect().await
}

/// The newest wanted messages among some offsets of a partition. That is only read forwards, so the search goes back in steps.
pub(super) async fn newest(
    access: &Access<'_>,
    partition: PartitionId,
    offsets: Range<u64>,
    budget: Budget,
    is_wanted: impl Fn(&QueuedMessage) -> bool,
) -> Result<Found, Unanswered> {
    let status = access.status(partition).await?;
    let usual_step = (SEARCH_STEP_BYTES / (status.bytes / status.messages().max(1)).max(1)).max(1);
    // Whoever goes on with a list may want every message, and the first step then fills the page.
    let mut step = if offsets.end < u64::MAX { usual_step.min(budget.found as u64 + 1) } else { usual_step };
    let (first, mut end) = (status.first.max(offsets.start), status.end.min(offsets.end));
    let (mut found, mut bytes) = (Found::default(), 0);
    while end > first && found.messages.len() < budget.found {
        if found.back_to.is_some() && (bytes >= budget.searched_bytes || access.elapsed() >= QUEUE_WORK_TIME) {
            break;
        }
        let from = end.saturating_sub(step).max(first);
        let (mut next, mut of_step, mut oldest_ms) = (from, Vec::new(), None);
        while next < end {
            let count = u32::try_from(end - next).unwrap_or(u32::MAX);
            let page = access.read(partition, Query::Read { from: Start::Offset(next), group: None, count }).await?;
            next = if page.next > next { page.next } else { end };
            for message in page.messages.into_iter().filter(|message| message.id.offset < end) {
                (found.searched.messages, bytes) = (found.searched.messages + 1, bytes + message.message.size() as u64);
                oldest_ms.get_or_insert(message.stored_at_ms);
                of_step.extend(is_wanted(&message).then_some(message));
            }
            of_step.drain(..of_step.len().saturating_sub(budget.found - found.messages.len() + 1));
        }
        found.messages.extend(of_step.into_iter().rev());
        found.back_to = oldest_ms.map(|at_ms| (at_ms, from)).or(found.back_to);
        // Finished messages may have left long gaps.
        (end, step) = (from, usual_step.max(if oldest_ms.is_some() { step } else { step.saturating_mul(2) }));
    }
    found.searched.complete = end <= first && found.messages.len() <= budget.found;
    if let Some(left_out) = found.messages.get(budget.found) {
        found.back_to = Some((left_out.stored_at_ms, left_out.id.offset + 1));
    }
    found.back_to.take_if(|_| found.searched.complete);
    found.searched.back_to_ms = found.back_to.map(|(at_ms, _)| at_ms);
    found.messages.truncate(budget.found);
    Ok(found)
}

impl Found {
    /// Whether the search has seen every message that was stored at this time or later.
    pub(super) fn covers(&self, stored_at_ms: u64) -> bool {
        self.searched.complete || self.searched.back_to_ms.is_some_and(|back_to_ms| back_to_ms < stored_at_ms)
    }
}

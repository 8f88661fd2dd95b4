//! The answers of one source, under keyed hashes of their questions. Beyond the limit, the oldest are forgotten. A hit renews nothing.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::Answer;
use crate::checking::Tag;
use crate::limits::LOGIN_ANSWERS_BYTES_MAX;

/// The memory of an entry beside its answer.
const ENTRY_BYTES: usize = 256;

#[derive(Default)]
pub(super) struct Cache {
    entries: BTreeMap<Tag, Cached>,
    /// The tags by the numbers of their entries, which is by age.
    order: BTreeMap<u64, Tag>,
    bytes: usize,
    clears: u64,
}

struct Cached {
    number: u64,
    user: Arc<str>,
    answer: Box<dyn Any + Send>,
    since: Instant,
    kept_for: Duration,
    bytes: usize,
}

impl Cache {
    /// The answer and its age, if that is less than `age_max`.
    pub(super) fn get<A: Answer>(&self, tag: &Tag, age_max: Duration) -> Option<(A, Duration)> {
        let cached = self.entries.get(tag)?;
        let age = cached.since.elapsed();
        cached
            .answer
            .downcast_ref::<A>()
            .filter(|_| age < age_max.min(cached.kept_for))
            .map(|answer| (answer.clone(), age))
    }

    /// Replaces the previous answer, also if this one is not kept.
    pub(super) fn put<A: Answer>(&mut self, tag: Tag, user: Arc<str>, answer: &A, kept_for: Duration) {
        self.remove(&tag);
        let kept_for = kept_for.min(answer.valid_for());
        if kept_for.is_zero() {
            return;
        }
        let number = self.order.last_key_value().map_or(0, |(number, _)| number + 1);
        let (bytes, answer) = (ENTRY_BYTES + user.len() + answer.bytes(), Box::new(answer.clone()));
        self.bytes += bytes;
        self.order.insert(number, tag);
        self.entries.insert(tag, Cached { number, user, answer, since: Instant::now(), kept_for, bytes });
        while let Some((_, &oldest)) = self.order.first_key_value()
            && let Some(cached) = self.entries.get(&oldest)
            && (self.bytes > LOGIN_ANSWERS_BYTES_MAX || cached.since.elapsed() >= cached.kept_for)
        {
            self.remove(&oldest);
        }
    }

    pub(super) fn remove(&mut self, tag: &Tag) {
        if let Some(removed) = self.entries.remove(tag) {
            self.order.remove(&removed.number);
            self.bytes -= removed.bytes;
        }
    }

    /// Removes the answers about a user, or all. Returns their number.
    pub(super) fn clear(&mut self, user: Option<&str>) -> usize {
        self.clears += 1;
        let of_user = self.entries.iter().filter(|(_, cached)| user.is_none_or(|user| *cached.user == *user));
        let tags: Vec<Tag> = of_user.map(|(tag, _)| *tag).collect();
        tags.iter().for_each(|tag| self.remove(tag));
        tags.len()
    }

    /// How often it was cleared.
    pub(super) fn clears(&self) -> u64 {
        self.clears
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }
}

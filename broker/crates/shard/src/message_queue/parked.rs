//! The *parked* messages of a group: it has read past them, because their topic is busy or has no member, and will read them again.
//! Only their offsets are in memory.
//!
//! While a topic has parked messages, its later ones are parked too. So its messages enter the window in order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mqtt_model::filters::overlaps;
use serde::{Deserialize, Serialize};

use super::number_map::NumberMap;
use super::offsets::Offsets;
use crate::limits;

/// The memory of a topic, beside its name and its offsets.
const TOPIC_MEMORY_BYTES: usize = 384;

/// The memory for the deliveries of one message.
const DELIVERIES_MEMORY_BYTES: usize = 24;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Parked {
    offsets: Offsets,
    topics: BTreeMap<Arc<str>, Topic>,
    topics_memory_bytes: usize,
    /// The topics by their oldest offset.
    oldest: BTreeMap<u64, Arc<str>>,
    /// Only of messages that were leased before.
    deliveries: BTreeMap<u64, Deliveries>,
    /// The filters of the members when they were last compared.
    #[serde(skip)]
    filters: BTreeSet<Arc<str>>,
    /// The keys of `oldest` whose topics match one of those.
    #[serde(skip)]
    matched: BTreeSet<u64>,
}

/// The earlier deliveries of a message to a group.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Deliveries {
    pub failures: u16,
    pub attempts: u16,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Topic {
    offsets: Offsets,
    /// Its newest message in the window. While that waits, the window needs no more of the topic.
    last_read: Option<u64>,
}

impl Parked {
    pub(super) fn offsets(&self) -> &Offsets {
        &self.offsets
    }

    pub(super) fn has_topic(&self, topic: &str) -> bool {
        self.topics.contains_key(topic)
    }

    pub(super) fn is_full(&self) -> bool {
        let of_messages = self.offsets.memory_bytes() + self.deliveries.len() * DELIVERIES_MEMORY_BYTES;
        self.topics_memory_bytes + of_messages >= limits::GROUP_PARKED_MEMORY_BYTES_MAX
    }

    /// `None` if the message is not parked.
    pub(super) fn deliveries(&self, offset: u64) -> Option<Deliveries> {
        self.offsets.contains(offset).then(|| self.deliveries.get(&offset).copied().unwrap_or_default())
    }

    pub(super) fn add(&mut self, name: &Arc<str>, offset: u64, bytes: usize, deliveries: Deliveries) {
        self.offsets.insert(offset, bytes);
        self.deliveries.extend((deliveries != Deliveries::default()).then_some((offset, deliveries)));
        self.change(name, |offsets| offsets.insert(offset, 0));
    }

    pub(super) fn remove(&mut self, name: &Arc<str>, offset: u64) -> Deliveries {
        self.offsets.remove(offset..offset + 1);
        self.change(name, |offsets| offsets.remove(offset..offset + 1));
        self.deliveries.remove(&offset).unwrap_or_default()
    }

    pub(super) fn remove_below(&mut self, offset: u64) {
        if self.offsets.is_empty() {
            return;
        }
        while let Some((_, name)) = self.oldest.range(..offset).next() {
            self.change(&name.clone(), |offsets| offsets.remove(0..offset));
        }
        self.offsets.remove(0..offset);
        self.deliveries.extract_if(..offset, |_, _| true).for_each(drop);
    }

    /// This is the newest message of a topic in the window.
    pub(super) fn set_last_read(&mut self, name: &str, offset: u64) {
        if let Some(topic) = self.topics.get_mut(name) {
            topic.last_read = Some(offset);
        }
    }

    /// Follows the filters of the members.
    pub(super) fn match_filters<'f>(&mut self, filters: impl Iterator<Item = &'f Arc<str>>) {
        if self.topics.is_empty() {
            return;
        }
        let filters = filters.cloned().collect();
        if self.filters != filters {
            self.filters = filters;
            self.matched =
                self.oldest.iter().filter(|(_, name)| self.matches(name)).map(|(offset, _)| *offset).collect();
        }
    }

    /// The topics that have a member and no message among the `waiting` ones, in the order of their oldest offsets, and with those.
    pub(super) fn wanted(&self, waiting: &NumberMap<()>) -> impl Iterator<Item = (u64, &Arc<str>)> {
        self.matched.iter().filter_map(move |offset| {
            let name = self.oldest.get(offset)?;
            self.topics.get(name)?.last_read.is_none_or(|last| !waiting.contains(last)).then_some((*offset, name))
        })
    }

    fn matches(&self, name: &str) -> bool {
        self.filters.iter().any(|filter| overlaps(filter, name))
    }

    /// Changes the offsets of a topic, and what is derived from them.
    fn change(&mut self, name: &Arc<str>, change: impl FnOnce(&mut Offsets)) {
        let memory = |offsets: &Offsets| match offsets.is_empty() {
            true => 0,
            false => TOPIC_MEMORY_BYTES + 2 * name.len() + offsets.memory_bytes(),
        };
        let offsets = &mut self.topics.entry(name.clone()).or_default().offsets;
        let before = offsets.first();
        self.topics_memory_bytes -= memory(offsets);
        change(offsets);
        self.topics_memory_bytes += memory(offsets);
        let after = offsets.first();
        if let Some(before) = before.filter(|_| before != after) {
            self.oldest.remove(&before);
            self.matched.remove(&before);
        }
        match after {
            None => _ = self.topics.remove(name),
            Some(first) if before != after => {
                self.oldest.insert(first, name.clone());
                self.matched.extend(self.matches(name).then_some(first));
            }
            Some(_) => {}
        }
    }
}

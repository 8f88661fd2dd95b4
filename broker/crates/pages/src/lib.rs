//! The protocol by which a *reader* gets a partition of a message queue in pages, over MQTT 5.0. `docs/internals/pages.md` explains it.
//!
//! The reader subscribes to a [`Partition`], and says in a [`Resume`] how far its target is. Each PUBLISH is a [`Page`]. Its PUBACK
//! commits the page, with a [`Rejection`] for each message that is to become a dead letter. A reader that only [peeks](PEEK_PROPERTY)
//! commits nothing.
//!
//! Deliberately absent: connections, and the position in the target, which only the reader knows.

mod page;
mod properties;

use std::fmt;

pub use page::{Entry, Id, Page, PageError};
pub use properties::{
    BRIDGE_ID_PREFIX, CHECK_PROPERTY, DEAD_LETTERS_PROPERTY, DISCARDS_PROPERTY, FILTER_PROPERTY, HISTORIES_MAX,
    PARTITIONS_PROPERTY, PEEK_PROPERTY, REASON_BYTES_MAX, Rejection, Resume, STRICT_PROPERTY, WAITS_WHEN_FULL,
};

/// What the topic of every partition begins with.
pub const TOPIC_PREFIX: &str = "$pages/";

/// A partition as one group reads it. Displayed, it is the topic filter of the subscription, and the topic of its pages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Partition<'a> {
    /// The name of the queue.
    pub queue: &'a str,
    /// The name of the group.
    pub group: &'a str,
    /// From 0.
    pub index: u16,
}

impl<'a> Partition<'a> {
    /// Reads `$pages/QUEUE/GROUP/INDEX`.
    pub fn parse(topic: &'a str) -> Option<Partition<'a>> {
        let mut levels = topic.strip_prefix(TOPIC_PREFIX)?.splitn(3, '/');
        let partition = Partition { queue: levels.next()?, group: levels.next()?, index: levels.next()?.parse().ok()? };
        // One partition has one topic, so `+1` and `01` are no indexes.
        (partition.to_string() == topic).then_some(partition)
    }
}

impl fmt::Display for Partition<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{TOPIC_PREFIX}{}/{}/{}", self.queue, self.group, self.index)
    }
}

#[cfg(test)]
mod tests;

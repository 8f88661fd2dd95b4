//! The user properties of CONNACK, SUBSCRIBE, SUBACK and PUBACK. The logs of shards hold these types, so their fields never change.

use serde::{Deserialize, Serialize};

/// In CONNACK, if CONNECT had a Request Problem Information of 1: the broker answers each PUBLISH, if only when its store has room.
pub const WAITS_WHEN_FULL: (&str, &str) = ("when-full", "wait");
/// In SUBACK: the number of the queue's partitions.
pub const PARTITIONS_PROPERTY: &str = "partitions";
/// In SUBSCRIBE, with the value `true`: the reader gets the messages that the group has not finished, and changes nothing.
pub const PEEK_PROPERTY: &str = "peek";
/// In SUBSCRIBE, beside [`PEEK_PROPERTY`]: the reader is refused as it would be if it opened the group. The value is a [`Resume`], or
/// `group` for a reader without one. A broker that does not know it only lets the reader peek.
pub const CHECK_PROPERTY: &str = "check";
/// In SUBSCRIBE: a [`Resume`] that is refused unless it shares a history with the partition, or is empty while the group has no commits.
/// A broker that knows it ignores [`Resume::PROPERTY`] beside it, and repeats it in SUBACK with the value `true`.
pub const STRICT_PROPERTY: &str = "strict";
/// In SUBACK, `true` or `false`: whether the group has a dead-letter queue.
pub const DEAD_LETTERS_PROPERTY: &str = "dead-letters";
/// In SUBACK, with the value `true`: the group has declared that rejected messages are discarded.
pub const DISCARDS_PROPERTY: &str = "discards";
/// In SUBACK, once for each: the topic filters of the queue's messages.
pub const FILTER_PROPERTY: &str = "filter";
/// What the client id of a bridge begins with. Its name, a hyphen and the index of the partition follow.
pub const BRIDGE_ID_PREFIX: &str = "bridge-";
/// Histories in a [`Resume`].
pub const HISTORIES_MAX: usize = 8;
/// Bytes of the reason of a dead letter. A longer one is cut.
pub const REASON_BYTES_MAX: usize = 256;

/// In SUBSCRIBE: how far the target is. Without it, the reader begins at the group's position.
///
/// If the group has committed more than the target has, it goes back. If those messages are gone, the subscription is refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Resume {
    /// The target has nothing of this partition.
    Empty,
    /// The target has some pages.
    After {
        /// [`Page::sought_at_ms`](crate::Page::sought_at_ms) of the last.
        sought_at_ms: u64,
        /// Histories, each with the offset after the last one that the target has passed in it. The latest is last.
        histories: Vec<(u64, u64)>,
    },
}

/// In PUBACK: messages of the page that become dead letters for one reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejection {
    /// The offsets of their places.
    pub offsets: Vec<u64>,
    /// For people.
    pub reason: String,
}

impl Resume {
    /// The name of its property.
    pub const PROPERTY: &str = "resume";

    /// The value of its property: `empty`, or `SOUGHT_AT_MS HISTORY-NEXT HISTORY-NEXT` with histories in hexadecimal digits.
    pub fn value(&self) -> String {
        let Resume::After { sought_at_ms, histories } = self else { return "empty".to_owned() };
        let histories = histories.iter().map(|(history, next)| format!(" {history:016x}-{next}"));
        std::iter::once(sought_at_ms.to_string()).chain(histories).collect()
    }

    /// Reads that value.
    pub fn parse(value: &str) -> Option<Resume> {
        if value == "empty" {
            return Some(Resume::Empty);
        }
        let history = |word: &str| {
            let (history, next) = word.split_once('-')?;
            Some((u64::from_str_radix(history, 16).ok()?, next.parse().ok()?))
        };
        let mut words = value.split(' ');
        let sought_at_ms = words.next()?.parse().ok()?;
        let histories = words.by_ref().take(HISTORIES_MAX).map(history).collect::<Option<_>>()?;
        words.next().is_none().then_some(Resume::After { sought_at_ms, histories })
    }
}

impl Rejection {
    /// The name of its property, which a PUBACK may have several times.
    pub const PROPERTY: &str = "rejected";

    /// The value of its property: `OFFSET,OFFSET REASON`.
    pub fn value(&self) -> String {
        let offsets: Vec<String> = self.offsets.iter().map(u64::to_string).collect();
        format!("{} {}", offsets.join(","), shortened(&self.reason))
    }

    /// Reads that value.
    pub fn parse(value: &str) -> Option<Rejection> {
        let (offsets, reason) = value.split_once(' ')?;
        let offsets = offsets.split(',').map(|offset| offset.parse().ok()).collect::<Option<_>>()?;
        Some(Rejection { offsets, reason: shortened(reason) })
    }
}

/// A reason may quote a payload, so control characters, which MQTT forbids or discourages, become spaces.
fn shortened(reason: &str) -> String {
    reason[..reason.floor_char_boundary(REASON_BYTES_MAX)].replace(char::is_control, " ")
}

//! The user properties of SUBSCRIBE, SUBACK and PUBACK. The logs of shards hold these types, so their fields never change.

use serde::{Deserialize, Serialize};

/// In SUBACK: the number of the queue's partitions.
pub const PARTITIONS_PROPERTY: &str = "partitions";
/// Bytes of the reason of a dead letter. A longer one is cut.
pub const REASON_BYTES_MAX: usize = 256;

/// In SUBSCRIBE: how far the target is. Without it, the reader begins at the group's position.
///
/// If the group has committed more than the target has, it goes back. If those messages are gone, the subscription is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Resume {
    /// The target has nothing of this partition.
    Empty,
    /// The target has the pages up to one with these fields.
    After {
        /// [`Page::sought_at_ms`](crate::Page::sought_at_ms).
        sought_at_ms: u64,
        /// [`Page::next`](crate::Page::next).
        next: u64,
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

    /// The value of its property: `empty`, or `SOUGHT_AT_MS-NEXT`.
    pub fn value(self) -> String {
        match self {
            Resume::Empty => "empty".to_owned(),
            Resume::After { sought_at_ms, next } => format!("{sought_at_ms}-{next}"),
        }
    }

    /// Reads that value.
    pub fn parse(value: &str) -> Option<Resume> {
        let Some((sought_at_ms, next)) = value.split_once('-') else {
            return (value == "empty").then_some(Resume::Empty);
        };
        Some(Resume::After { sought_at_ms: sought_at_ms.parse().ok()?, next: next.parse().ok()? })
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

//! The payload of a page: a byte with the number of its format, then postcard. The bytes of a released format never change.
//!
//! The time at which the page was made may follow. Earlier releases neither send it nor read beyond the page.

use std::fmt;

use serde::{Deserialize, Serialize};

const FORMAT: u8 = 1;

/// Consecutive messages of a partition. It may have none, if all that it covers have expired or are for another group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page<'a> {
    /// When an administrator has last set the group's position, by a seek or a purge; 0 for never. Each time it is greater.
    pub sought_at_ms: u64,
    /// The pages below this offset are committed on a majority, with their dead letters.
    pub committed: u64,
    /// The offset at which the next page begins.
    pub next: u64,
    /// The history of the offset before `next`, which may have no entry.
    pub history: u64,
    /// The offset that the partition's next new message gets.
    pub end: u64,
    /// In the order of their offsets.
    #[serde(borrow)]
    pub entries: Vec<Entry<'a>>,
}

/// A message in a page.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry<'a> {
    /// Its place in this partition. No other message ever has it.
    pub place: Id,
    /// Its id, if that is not its place: a dead letter keeps its id, also when it is redriven.
    pub origin: Option<Id>,
    /// When its first queue stored it, in milliseconds since the Unix epoch.
    pub stored_at_ms: u64,
    /// The topic under which a member would get it.
    pub topic: &'a str,
    /// The client id of its publisher.
    pub client_id: &'a str,
    /// The user name of its publisher.
    pub user: Option<&'a str>,
    /// The QoS of the PUBLISH.
    pub qos: u8,
    /// The RETAIN flag of the PUBLISH.
    pub retain: bool,
    /// Its Message Expiry Interval as a time, in milliseconds since the Unix epoch.
    pub expires_at_ms: Option<u64>,
    /// The properties that a subscriber gets unaltered, encoded as in MQTT 5.0 without the length.
    #[serde(serialize_with = "as_bytes")]
    pub properties: &'a [u8],
    /// The payload.
    #[serde(serialize_with = "as_bytes")]
    pub payload: &'a [u8],
}

/// The id of a message, displayed as in the admin API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Id {
    /// Differs between queues, and changes whenever offsets may have gone back.
    pub history: u64,
    /// The index of the partition.
    pub partition: u16,
    /// The position in the partition.
    pub offset: u64,
}

/// Why a payload is no page.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PageError {
    /// The broker is newer than the reader.
    #[error("the page has format {0}, and this program reads format {FORMAT}; use the program of the brokers' release")]
    Format(u8),
    /// The bytes are not those of their format.
    #[error("the page is damaged")]
    Damaged,
}

impl<'a> Page<'a> {
    /// The payload of its PUBLISH.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_extend(self, vec![FORMAT]).expect("a vector takes everything")
    }

    /// The same, followed by the present time on the clock of its entries.
    pub fn encode_at(&self, now_ms: u64) -> Vec<u8> {
        postcard::to_extend(&now_ms, self.encode()).expect("a vector takes everything")
    }

    /// Reads the payload of a PUBLISH, and copies no message.
    ///
    /// # Errors
    /// If it is no page of a known format.
    pub fn decode(payload: &'a [u8]) -> Result<Page<'a>, PageError> {
        Page::decode_with_time(payload).map(|(page, _)| page)
    }

    /// The same, with the time that [`Page::encode_at`] has given it.
    ///
    /// # Errors
    /// If it is no page of a known format.
    pub fn decode_with_time(payload: &'a [u8]) -> Result<(Page<'a>, Option<u64>), PageError> {
        match payload {
            [FORMAT, page @ ..] => {
                let (page, rest) = postcard::take_from_bytes(page).map_err(|_| PageError::Damaged)?;
                Ok((page, postcard::from_bytes(rest).ok()))
            }
            [format, ..] => Err(PageError::Format(*format)),
            [] => Err(PageError::Damaged),
        }
    }
}

impl Entry<'_> {
    /// The id that members and the admin API show.
    pub fn id(&self) -> Id {
        self.origin.unwrap_or(self.place)
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{}-{}", self.history, self.partition, self.offset)
    }
}

/// serde would write a slice one byte at a time.
fn as_bytes<S: serde::Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

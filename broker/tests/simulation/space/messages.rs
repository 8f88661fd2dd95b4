//! The messages of a run. A number decides the topic, the payload and the packet identifier of each.

use std::sync::LazyLock;
use std::time::Duration;

use mqtt_model::message::QoS;
use rand::rngs::StdRng;
use rand::{RngCore as _, SeedableRng as _};

use super::Shape;
use super::queues::{FLEET, Queue};

/// The life of a message that expires.
pub(super) const EXPIRY: Duration = Duration::from_secs(15);
/// The topics of one queue. They are enough for all partitions.
const TOPICS: u64 = 8;
/// A payload begins with its number in so many decimal digits, since that of a will is text.
const DIGITS: usize = 8;

/// Payloads are cut from this, so that segments do not compress.
static NOISE: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let mut noise = vec![0; 2 << 20];
    StdRng::seed_from_u64(0).fill_bytes(&mut noise);
    noise
});

#[derive(Clone, Copy, Debug)]
pub(super) struct Message {
    pub number: u64,
    pub publisher: u64,
    /// `None`: all devices.
    pub to: Option<Queue>,
    pub qos: QoS,
    pub kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Lasting,
    Expiring,
    /// Its payload is only its number.
    Will,
}

impl Message {
    pub(super) fn topic(self) -> String {
        self.to.map_or(FLEET.to_owned(), |queue| format!("{}/{}", queue.name(), self.last_level()))
    }

    /// Each retained message has a topic of its own.
    pub(super) fn last_level(self) -> u64 {
        match self.to {
            None => 0,
            Some(Queue::Retained) => self.number,
            Some(_) if self.kind == Kind::Will => TOPICS,
            Some(_) => self.number % TOPICS,
        }
    }

    /// Whether both have the same publisher and topic.
    pub(super) fn has_way_of(self, other: Message) -> bool {
        (self.publisher, self.to, self.last_level()) == (other.publisher, other.to, other.last_level())
    }

    /// No other message of the run has it, so a client may abandon an exchange of QoS 2.
    pub(super) fn packet_id(self) -> u16 {
        u16::try_from(self.number + 1).expect("a run has fewer messages than there are packet identifiers")
    }

    pub(super) fn payload(self, shape: Shape) -> Vec<u8> {
        payload(self.number, if self.kind == Kind::Will { DIGITS } else { shape.payload_bytes })
    }
}

pub(super) fn payload(number: u64, bytes: usize) -> Vec<u8> {
    let start = number as usize * bytes % (NOISE.len() - bytes);
    [format!("{number:0DIGITS$}").as_bytes(), &NOISE[start + DIGITS..start + bytes]].concat()
}

pub(super) fn number_of(payload: &[u8]) -> Option<u64> {
    str::from_utf8(payload.get(..DIGITS)?).ok()?.parse().ok()
}

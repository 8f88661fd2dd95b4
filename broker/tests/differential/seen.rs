//! What a client sees of a broker, without what MQTT leaves open: the broker's packet ids, and the order of unrelated packets.

use std::fmt;

/// The kinds of things that a run counts.
pub(super) const COUNTED: [&str; 7] = [
    "messages sent again",
    "wills",
    "messages with RETAIN",
    "other messages",
    "PUBRELs sent again",
    "resumed sessions",
    "other packets and closes",
];

pub(super) type Properties = Vec<(u8, Vec<u8>)>;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Seen {
    Connack {
        flags: u8,
        code: u8,
        properties: Properties,
    },
    Answer {
        kind: Kind,
        id: u16,
        codes: Vec<u8>,
        properties: Properties,
    },
    Delivery(Delivery),
    /// A new connection has brought the PUBREL for this payload again.
    PubrelAgain(String),
    /// The PUBREC for this payload is unanswered.
    NoPubrel(String),
    ReceiveMaximumExceeded,
    /// This payload is sent again before one that had come earlier.
    ResentEarly(String),
    /// A packet that MQTT does not allow at this point.
    Violation(String),
    Disconnect {
        code: u8,
        properties: Properties,
    },
    Closed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Suback,
    Unsuback,
    Puback,
    Pubrec,
    Pubcomp,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Delivery {
    pub topic: String,
    pub payload: String,
    pub qos: u8,
    pub retain: bool,
    pub dup: bool,
    /// An earlier connection has brought it under the same packet id.
    pub is_known: bool,
    pub has_alias: bool,
    pub identifiers: Vec<u8>,
    pub properties: Properties,
}

impl Seen {
    /// Its kind in [`COUNTED`].
    pub(super) fn counted_as(&self) -> &'static str {
        COUNTED[match self {
            Seen::Delivery(delivery) if delivery.is_known => 0,
            Seen::Delivery(delivery) if delivery.payload.starts_with("will") => 1,
            Seen::Delivery(delivery) if delivery.retain => 2,
            Seen::Delivery(_) => 3,
            Seen::PubrelAgain(_) => 4,
            Seen::Connack { flags: 1, .. } => 5,
            _ => 6,
        }]
    }
}

/// Sorts all but PUBACKs, PUBRECs, and the messages of one source, topic and subscription, whose order MQTT promises (section 4.6).
pub(super) fn in_promised_order(seen: Vec<Seen>) -> Vec<Seen> {
    let stream = |(place, one): (usize, &Seen)| match one.clone() {
        Seen::Answer { kind: kind @ (Kind::Puback | Kind::Pubrec), .. } => {
            (Seen::Answer { kind, id: 0, codes: Vec::new(), properties: Vec::new() }, 0)
        }
        // An empty payload does not name its source.
        Seen::Delivery(delivery) if !delivery.payload.is_empty() => {
            let payload = delivery.payload.split('-').next().unwrap().to_owned();
            let stream = Delivery { payload, dup: false, is_known: false, properties: Vec::new(), ..delivery };
            // Equal copies of a message are of different subscriptions.
            (Seen::Delivery(stream), seen[..place].iter().filter(|earlier| *earlier == one).count())
        }
        other => (other, 0),
    };
    let mut streams: Vec<_> = seen.iter().enumerate().map(stream).zip(&seen).collect();
    streams.sort_by(|(left, _), (right, _)| left.cmp(right));
    streams.into_iter().map(|(_, one)| one.clone()).collect()
}

impl fmt::Debug for Delivery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {:?} QoS {}", self.topic, self.payload.trim_end(), self.qos)?;
        let flags = [(self.retain, "retained"), (self.dup, "DUP"), (self.is_known, "known"), (self.has_alias, "alias")];
        flags.iter().filter(|(is_set, _)| *is_set).try_for_each(|(_, name)| write!(f, " {name}"))?;
        write!(f, ", identifiers {:?}, properties {:02x?}", self.identifiers, self.properties)
    }
}

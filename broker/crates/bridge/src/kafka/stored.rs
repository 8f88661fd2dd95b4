//! A position as the key and the value of a record in the topic of positions. Pure.

use std::collections::BTreeMap;
use std::rc::Rc;

use serde::{Deserialize, Serialize};

use crate::position::Position;

/// The names under which Kafka knows a bridge.
#[derive(Clone)]
pub(super) struct Names {
    pub topic: String,
    /// `bridge-NAME`.
    pub bridge: String,
    pub name: String,
    /// `QUEUE/GROUP/`.
    of_group: String,
}

/// Unlike a [`Position`], it can go to another thread. Histories are hexadecimal, as in the ids of messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stored {
    sought_at_ms: u64,
    next: u64,
    histories: Vec<(String, u64)>,
    /// Offsets by reason and history.
    rejected: BTreeMap<String, BTreeMap<String, Vec<u64>>>,
}

/// Kafka's ids of two topics. A topic that is deleted and created again gets another. Empty: unknown, or no single topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TopicIds {
    pub records: String,
    pub positions: String,
}

/// The whole value, as JSON.
#[derive(Serialize, Deserialize)]
struct Value<P, I> {
    position: P,
    topic_ids: I,
}

impl Names {
    pub(super) fn new(topic: String, name: &str, queue: &str, group: &str) -> Names {
        Names { topic, bridge: format!("bridge-{name}"), name: name.to_owned(), of_group: format!("{queue}/{group}/") }
    }

    pub(super) fn key(&self, partition: u16) -> String {
        format!("{}/{}{partition}", self.name, self.of_group)
    }

    /// The name of the bridge and the partition in a key, if that is for the same queue and group.
    pub(super) fn parse_key<'k>(&self, key: &'k [u8]) -> Option<(&'k str, u16)> {
        let (name, rest) = str::from_utf8(key).ok()?.split_once('/')?;
        Some((name, rest.strip_prefix(&self.of_group)?.parse().ok()?))
    }

    /// Those of another bridge of the same queue and group.
    pub(super) fn of_bridge(&self, name: &str) -> Names {
        Names { bridge: format!("bridge-{name}"), name: name.to_owned(), ..self.clone() }
    }

    pub(super) fn transactional_id(&self, partition: u16) -> String {
        format!("{}-{partition}", self.bridge)
    }
}

impl Stored {
    pub(super) fn of(position: &Position) -> Stored {
        let mut rejected = BTreeMap::<String, BTreeMap<String, Vec<u64>>>::new();
        for ((offset, history), reason) in &position.rejected {
            rejected.entry(reason.to_string()).or_default().entry(format!("{history:016x}")).or_default().push(*offset);
        }
        let histories = position.histories.iter().map(|(history, offset)| (format!("{history:016x}"), *offset));
        Stored { sought_at_ms: position.sought_at_ms, next: position.next, histories: histories.collect(), rejected }
    }

    /// `None` if a history is no number.
    pub(super) fn position(&self) -> Option<Position> {
        let number = |history: &str| u64::from_str_radix(history, 16).ok();
        let mut rejected = BTreeMap::new();
        for (reason, by_history) in &self.rejected {
            let reason = Rc::<str>::from(reason.as_str());
            for (history, offsets) in by_history {
                let history = number(history)?;
                rejected.extend(offsets.iter().map(|offset| ((*offset, history), reason.clone())));
            }
        }
        let histories = self.histories.iter().map(|(history, offset)| Some((number(history)?, *offset)));
        let histories = histories.collect::<Option<_>>()?;
        Some(Position { sought_at_ms: self.sought_at_ms, next: self.next, histories, rejected })
    }

    pub(super) fn encode(&self, topic_ids: &TopicIds) -> Vec<u8> {
        serde_json::to_vec(&Value { position: self, topic_ids }).expect("texts and numbers can be written")
    }

    /// `None` if the position is that of another topic than the present one, which therefore has nothing yet.
    ///
    /// If the topic of the positions has another id too, both were copied into another cluster, and the position holds.
    pub(super) fn decode(value: &[u8], now: &TopicIds) -> serde_json::Result<Option<Stored>> {
        let Value::<Stored, TopicIds> { position, topic_ids: then } = serde_json::from_slice(value)?;
        let is_another = !then.records.is_empty() && !now.records.is_empty() && then.records != now.records;
        Ok((!is_another || then.positions != now.positions).then_some(position))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As release 0.4 has stored it.
    const VALUE: &str = r#"{"position":{"sought_at_ms":3,"next":9,"histories":[["00000000000000ab",8]],"rejected":{"key: no":{"00000000000000ab":[4,7]}}},"topic_ids":{"records":"r","positions":"p"}}"#;

    fn ids(records: &str, positions: &str) -> TopicIds {
        TopicIds { records: records.to_owned(), positions: positions.to_owned() }
    }

    #[test]
    fn a_position_keeps_its_format() {
        let rejected = [4, 7].map(|offset| ((offset, 0xab), "key: no".into())).into();
        let position = Position { sought_at_ms: 3, next: 9, histories: vec![(0xab, 8)], rejected };
        assert_eq!(Stored::of(&position).encode(&ids("r", "p")), VALUE.as_bytes());
        assert_eq!(Stored::decode(VALUE.as_bytes(), &ids("r", "p")).unwrap().unwrap().position(), Some(position));
    }

    /// An empty reason marks a dead letter that the target has got through a redrive.
    #[test]
    fn a_position_of_release_0_5_keeps_its_redriven_messages() {
        const VALUE: &str = r#"{"position":{"sought_at_ms":3,"next":9,"histories":[["00000000000000ab",8]],"rejected":{"":{"00000000000000ab":[4]},"key: no":{"00000000000000ab":[7]}}},"topic_ids":{"records":"r","positions":"p"}}"#;
        let position = Stored::decode(VALUE.as_bytes(), &ids("r", "p")).unwrap().unwrap().position().unwrap();
        let reasons = [4, 7].map(|offset| position.rejection(mqtt_pages::Id { history: 0xab, partition: 0, offset }));
        assert_eq!(reasons, [None, Some("key: no")]);
        assert_eq!(Stored::of(&position).encode(&ids("r", "p")), VALUE.as_bytes());
    }

    /// With another key a bridge would find no position, and with another id it would not fence its predecessor.
    #[test]
    fn key_and_transactional_id_are_those_of_releases_0_4_to_0_8() {
        let names = Names::new("positions".to_owned(), "plant", "readings", "sql");
        assert_eq!([names.key(3), names.transactional_id(3)], ["plant/readings/sql/3", "bridge-plant-3"]);
        let keys = [names.of_bridge("other").key(3), "plant/readings/web/3".to_owned()];
        assert_eq!(keys.each_ref().map(|key| names.parse_key(key.as_bytes())), [Some(("other", 3)), None]);
    }

    #[test]
    fn a_position_is_void_only_if_the_topic_alone_is_another() {
        let holds = |records, positions| Stored::decode(VALUE.as_bytes(), &ids(records, positions)).unwrap().is_some();
        assert_eq!([holds("new", "p"), holds("new", "new"), holds("", "p")], [false, true, true]);
    }
}

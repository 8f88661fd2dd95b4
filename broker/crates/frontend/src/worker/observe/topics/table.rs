//! The topics of a worker with their latest messages and counts, bounded in number and bytes. It holds only copies, never a read buffer.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use foldhash::HashMap;
use mqtt_model::identity::ClientId;
use mqtt_model::message::{Message, MessageFields, QoS};
use mqtt_model::protocol::{Packet, PropertyId, Version, decode, frame};
use mqtt_runtime::clock::Clock;
use tokio::time::Instant;

use super::questions::{SeenTopic, TopicRate};
use super::recurrence::Recurrence;
use crate::connection::{Content, Piece};
use crate::limits::{
    SEEN_PAYLOAD_BYTES_MAX, SEEN_RATE_WINDOW, SEEN_TOPICS_BYTES_MAX, SEEN_TOPICS_MAX, SEEN_TOPICS_SCARCE_BYTES_MAX,
};

/// What a topic takes beside its text and message: its record, and its places in the map and the queue.
const RECORD_BYTES: usize = size_of::<Record>() + 80;
/// Topics that are looked at to make room at one time.
const FORGET_STEPS_MAX: usize = 1024;
/// Up to so many topics, those with a single message stay.
const SINGLE_USE_TOPICS_KEPT: usize = 1_000;

pub(super) struct TopicTable {
    records: HashMap<Arc<str>, Box<Record>>,
    /// The topics in the order in which they are forgotten. One that has had a message since it was queued goes to the back instead,
    /// which spares each message the upkeep of an exact order. Each has the window in which it was queued.
    queue: VecDeque<(Arc<str>, u32)>,
    bytes: usize,
    bytes_max: usize,
    has_forgotten: bool,
    recurrence: Recurrence,
    /// The number of the current window of the rates.
    window: u32,
    /// When the window before it began, and when it did.
    windows_since: [Instant; 2],
}

pub(super) struct Record {
    latest: Latest,
    arrival: Arrival,
    /// The window of the latest message.
    window: u32,
    /// The counts of the window before that one, and of that one.
    counts: [Counts; 2],
    /// It has had a message since a full table last looked at it.
    is_renewed: bool,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Counts {
    pub messages: u64,
    /// Of the payloads.
    pub bytes: u64,
}

#[derive(Clone, Copy)]
pub(super) struct Arrival {
    wall_ms: u64,
    instant: Instant,
}

/// The latest message of a topic.
pub(super) enum Latest {
    None,
    /// A PUBLISH as it was read. It is decoded when somebody asks.
    Packet {
        bytes: Vec<u8>,
        version: Version,
        publisher: ClientId,
    },
    Excerpt(Excerpt),
}

/// A copy of a message, cut to [`SEEN_PAYLOAD_BYTES_MAX`].
#[derive(Clone)]
pub(super) struct Excerpt {
    message: Message,
    /// Of the whole payload.
    pub payload_bytes: usize,
    expiry_seconds: Option<u32>,
}

impl TopicTable {
    pub(super) fn new() -> TopicTable {
        TopicTable {
            records: HashMap::default(),
            queue: VecDeque::new(),
            bytes: 0,
            bytes_max: SEEN_TOPICS_BYTES_MAX,
            has_forgotten: false,
            recurrence: Recurrence::new(),
            window: 0,
            windows_since: [Instant::now(); 2],
        }
    }

    /// Counts messages of a topic; `keep` stores the last of them.
    pub(super) fn record(
        &mut self,
        topic: &Arc<str>,
        counts: Counts,
        arrival: Arrival,
        keep: impl FnOnce(&mut Latest),
    ) {
        if self.bytes > self.bytes_max {
            self.forget(SEEN_TOPICS_MAX);
        }
        let window = self.window;
        let record = match self.records.get_mut(&**topic) {
            Some(record) => {
                if !std::mem::replace(&mut record.is_renewed, true) {
                    self.recurrence.note_second_message(topic);
                }
                record
            }
            None => self.add(topic, counts, arrival),
        };
        if record.window != window {
            (record.counts, record.window) = (record.counts_in(window), window);
        }
        record.counts[1].messages += counts.messages;
        record.counts[1].bytes += counts.bytes;
        record.arrival = arrival;
        let before = record.latest.bytes();
        keep(&mut record.latest);
        let after = record.latest.bytes();
        self.bytes = self.bytes + after - before;
    }

    pub(super) fn tick(&mut self, is_memory_scarce: bool) {
        let now = Instant::now();
        if now - self.windows_since[1] >= SEEN_RATE_WINDOW {
            (self.window, self.windows_since) = (self.window.wrapping_add(1), [self.windows_since[1], now]);
        }
        self.bytes_max = if is_memory_scarce { SEEN_TOPICS_SCARCE_BYTES_MAX } else { SEEN_TOPICS_BYTES_MAX };
        self.forget(SEEN_TOPICS_MAX);
    }

    /// Forgets some topics that do not recur, like those of replies, once they are so many seconds old. With 0 it forgets none.
    pub(super) fn forget_single_use(&mut self, seconds: u32) {
        let (window, windows) = (self.window, seconds.div_ceil(SEEN_RATE_WINDOW.as_secs() as u32));
        let is_due = |(_, queued): &mut (Arc<str>, u32)| seconds > 0 && window.wrapping_sub(*queued) > windows;
        for _ in 0..FORGET_STEPS_MAX.min(self.records.len().saturating_sub(SINGLE_USE_TOPICS_KEPT)) {
            let Some((topic, _)) = self.queue.pop_front_if(is_due) else { return };
            if self.recurrence.is_recurring(&topic) {
                self.queue.push_back((topic, window));
            } else {
                self.recurrence.note_forgotten(&topic);
                self.remove(&topic);
            }
        }
    }

    /// Whether a topic was ever forgotten.
    pub(super) fn has_forgotten(&self) -> bool {
        self.has_forgotten
    }

    pub(super) fn get(&self, topic: &str) -> Option<(&Arc<str>, &Record)> {
        self.records.get_key_value(topic).map(|(topic, record)| (topic, &**record))
    }

    /// In no order.
    pub(super) fn records(&self) -> impl Iterator<Item = (&Arc<str>, &Record)> {
        self.records.iter().map(|(topic, record)| (topic, &**record))
    }

    pub(super) fn rate(&self, record: &Record, now: Instant) -> TopicRate {
        let seconds = (now - self.windows_since[0]).max(Duration::from_secs(1)).as_secs_f64();
        let [before, current] = record.counts_in(self.window);
        TopicRate {
            messages_per_second: (before.messages + current.messages) as f64 / seconds,
            bytes_per_second: (before.bytes + current.bytes) as f64 / seconds,
        }
    }

    pub(super) fn describe(&self, topic: &Arc<str>, record: &Record, now: Instant) -> Option<SeenTopic> {
        let Excerpt { message, payload_bytes, expiry_seconds } = match &record.latest {
            Latest::None => return None,
            Latest::Packet { bytes, version, publisher } => Excerpt::of_packet(bytes, *version, topic, publisher)?,
            Latest::Excerpt(excerpt) => excerpt.clone(),
        };
        let Arrival { wall_ms: at_ms, instant: at } = record.arrival;
        Some(SeenTopic { message, payload_bytes, expiry_seconds, at_ms, at, rate: self.rate(record, now) })
    }

    #[inline(never)]
    fn add(&mut self, topic: &Arc<str>, first: Counts, arrival: Arrival) -> &mut Box<Record> {
        if first.messages > 1 || self.recurrence.was_forgotten(topic) {
            self.recurrence.note_second_message(topic);
        }
        self.forget(SEEN_TOPICS_MAX - 1);
        self.queue.push_back((topic.clone(), self.window));
        self.bytes += RECORD_BYTES + topic.len();
        let (window, counts) = (self.window, Default::default());
        let record = Record { latest: Latest::None, arrival, window, counts, is_renewed: false };
        self.records.entry(topic.clone()).or_insert(Box::new(record))
    }

    /// Forgets topics until at most so many are left and their bytes are within the limit, or it has taken all its steps.
    fn forget(&mut self, topics_max: usize) {
        for step in 0..FORGET_STEPS_MAX {
            if self.records.len() <= topics_max && self.bytes <= self.bytes_max {
                return;
            }
            let Some((topic, _)) = self.queue.pop_front() else { return };
            let is_renewed = self.records.get_mut(&*topic).is_some_and(|record| std::mem::take(&mut record.is_renewed));
            // The remaining steps must make room, however recent the topics are.
            if is_renewed && step < FORGET_STEPS_MAX / 2 {
                self.queue.push_back((topic, self.window));
            } else {
                self.remove(&topic);
            }
        }
    }

    fn remove(&mut self, topic: &str) {
        if let Some(record) = self.records.remove(topic) {
            self.bytes -= RECORD_BYTES + topic.len() + record.latest.bytes();
            self.has_forgotten = true;
        }
    }
}

impl Record {
    /// Whether the latest message had the RETAIN flag.
    pub(super) fn is_retained(&self) -> bool {
        match &self.latest {
            Latest::None => false,
            Latest::Packet { bytes, .. } => bytes.first().is_some_and(|first| first & 1 != 0),
            Latest::Excerpt(excerpt) => excerpt.message.retain,
        }
    }

    /// The counts of the window before this one, and of this one.
    fn counts_in(&self, window: u32) -> [Counts; 2] {
        match window.wrapping_sub(self.window) {
            0 => self.counts,
            1 => [self.counts[1], Counts::default()],
            _ => Default::default(),
        }
    }
}

impl Counts {
    pub(super) fn times(self, weight: u32) -> Counts {
        Counts { messages: self.messages * u64::from(weight), bytes: self.bytes * u64::from(weight) }
    }
}

impl Arrival {
    pub(super) fn now(clock: &Clock) -> Arrival {
        Arrival { wall_ms: clock.wall_ms(), instant: Instant::now() }
    }
}

impl Latest {
    /// Copies the PUBLISH with which `read` begins.
    pub(super) fn keep_packet(&mut self, read: &[u8], version: Version, topic: &Arc<str>, publisher: &ClientId) {
        let Some(packet) = frame(read, read.len()).ok().flatten().and_then(|frame| read.get(..frame.total)) else {
            return;
        };
        match self {
            _ if packet.len() > SEEN_PAYLOAD_BYTES_MAX => {
                *self = Excerpt::of_packet(packet, version, topic, publisher).map_or(Latest::None, Latest::Excerpt);
            }
            Latest::Packet { bytes, version: kept_version, publisher: kept_publisher }
                if (packet.len()..=2 * packet.len()).contains(&bytes.capacity()) =>
            {
                bytes.clear();
                bytes.extend_from_slice(packet);
                *kept_version = version;
                if !Arc::ptr_eq(kept_publisher, publisher) {
                    *kept_publisher = publisher.clone();
                }
            }
            _ => *self = Latest::Packet { bytes: packet.to_vec(), version, publisher: publisher.clone() },
        }
    }

    fn bytes(&self) -> usize {
        match self {
            Latest::None => 0,
            Latest::Packet { bytes, publisher, .. } => bytes.capacity() + publisher.len(),
            Latest::Excerpt(excerpt) => size_of::<MessageFields>() + excerpt.message.size(),
        }
    }
}

impl Excerpt {
    pub(super) fn of(topic: &Arc<str>, publisher: &ClientId, qos: QoS, retain: bool, content: Content<'_>) -> Excerpt {
        let (payload, properties) = (content.payload.bytes(), content.properties.bytes());
        let message = Message::new(MessageFields {
            topic: topic.clone(),
            payload: Bytes::copy_from_slice(&payload[..payload.len().min(SEEN_PAYLOAD_BYTES_MAX)]),
            qos,
            retain,
            properties: Bytes::copy_from_slice(if properties.len() > SEEN_PAYLOAD_BYTES_MAX {
                &[]
            } else {
                properties
            }),
            publisher: publisher.clone(),
            ..MessageFields::default()
        });
        Excerpt { message, payload_bytes: payload.len(), expiry_seconds: content.expiry_seconds }
    }

    /// The packet may have an alias instead of `topic`.
    fn of_packet(packet: &[u8], version: Version, topic: &Arc<str>, publisher: &ClientId) -> Option<Excerpt> {
        let (Packet::Publish(publish), _) = decode(packet, version, packet.len()).ok()?? else { return None };
        let mut properties = Vec::new();
        publish.properties.forwarded_into(&mut properties);
        let content = Content {
            topic,
            properties: Piece::Copied(&properties),
            expiry_seconds: publish.properties.int(PropertyId::MessageExpiryInterval),
            payload: Piece::Copied(publish.payload),
        };
        Some(Excerpt::of(topic, publisher, publish.qos, publish.retain, content))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn publish(table: &mut TopicTable, topic: &str, payload: &[u8]) {
        let content =
            Content { topic, properties: Piece::Copied(&[]), expiry_seconds: None, payload: Piece::Copied(payload) };
        let (topic, arrival) = (topic.into(), Arrival { wall_ms: 0, instant: Instant::now() });
        let excerpt = Excerpt::of(&topic, &"client".into(), QoS::AtMostOnce, false, content);
        let counts = Counts { messages: 1, bytes: payload.len() as u64 };
        table.record(&topic, counts, arrival, |latest| *latest = Latest::Excerpt(excerpt));
    }

    #[test]
    fn a_full_table_forgets_the_topic_that_has_been_quiet_for_longest() {
        let mut table = TopicTable::new();
        table.bytes_max = usize::MAX;
        (0..SEEN_TOPICS_MAX).for_each(|number| publish(&mut table, &number.to_string(), b""));
        publish(&mut table, "0", b"again");
        assert!(!table.has_forgotten());
        publish(&mut table, "new", b"");
        assert_eq!(["0", "1", "2", "new"].map(|topic| table.get(topic).is_some()), [true, false, true, true]);
        assert!(table.has_forgotten() && table.records().count() == SEEN_TOPICS_MAX);
    }

    /// Lets minutes pass, and returns the number of topics.
    async fn pass(table: &mut TopicTable, minutes: u32, single_use_seconds: u32) -> usize {
        for _ in 0..minutes * 12 {
            tokio::time::advance(SEEN_RATE_WINDOW).await;
            table.tick(false);
            table.forget_single_use(single_use_seconds);
        }
        table.records().count()
    }

    #[tokio::test(start_paused = true)]
    async fn a_large_table_forgets_old_topics_that_have_had_only_one_message() {
        let mut table = TopicTable::new();
        for topic in ["plant/sensor", "plant/sensor", "plant/valve"] {
            publish(&mut table, topic, b"");
        }
        (0..3_000).for_each(|number| publish(&mut table, &format!("reply/{number}"), b""));
        assert_eq!(pass(&mut table, 10, 600).await, 3_002);
        assert_eq!(pass(&mut table, 20, 0).await, 3_002);
        assert_eq!(pass(&mut table, 30, 600).await, SINGLE_USE_TOPICS_KEPT);
        let is_kept = ["plant/sensor", "plant/valve", "reply/0", "reply/2999"].map(|topic| table.get(topic).is_some());
        assert_eq!(is_kept, [true, true, false, true]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_fleet_that_publishes_every_quarter_of_an_hour_stays_listed() {
        let mut table = TopicTable::new();
        let mut listed = Vec::new();
        for round in 0..3 {
            (0..5_000).for_each(|number| publish(&mut table, &format!("meter/{number}"), b""));
            // These take the places that are always kept, so the second round finds no meter in the table.
            (0..SINGLE_USE_TOPICS_KEPT).for_each(|number| publish(&mut table, &format!("reply/{round}/{number}"), b""));
            pass(&mut table, 15, 600).await;
            listed.push(table.records().filter(|(topic, _)| topic.starts_with("meter/")).count());
        }
        assert_eq!(listed, [0, 5_000, 5_000]);
    }

    #[test]
    fn large_messages_are_cut_and_their_memory_is_bounded() {
        let (mut table, payload) = (TopicTable::new(), vec![0; 4 * SEEN_PAYLOAD_BYTES_MAX]);
        let fitting = SEEN_TOPICS_BYTES_MAX / SEEN_PAYLOAD_BYTES_MAX;
        (0..2 * fitting).for_each(|number| publish(&mut table, &number.to_string(), &payload));
        assert!((fitting * 9 / 10..=fitting).contains(&table.records().count()));
        table.tick(true);
        assert!(table.records().count() <= SEEN_TOPICS_SCARCE_BYTES_MAX / SEEN_PAYLOAD_BYTES_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn a_rate_is_that_of_the_last_five_to_ten_seconds() {
        let mut table = TopicTable::new();
        let rate = |table: &TopicTable| table.rate(table.get("a").unwrap().1, Instant::now());
        for tick in 1..=300 {
            if tick <= 200 {
                publish(&mut table, "a", b"four");
            }
            tokio::time::advance(Duration::from_millis(100)).await;
            table.tick(false);
            let TopicRate { messages_per_second, bytes_per_second } = rate(&table);
            let is_steady = (messages_per_second - 10.0).abs() < 0.01 && (bytes_per_second - 40.0).abs() < 0.01;
            assert!(is_steady || !(10..=200).contains(&tick), "{tick}: {messages_per_second}");
        }
        assert_eq!(rate(&table), TopicRate::default());
    }
}

//! Makes the conversation of a seed. Topics and filters are few, so that most messages meet a subscription.

use mqtt_test_support::wire;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{Rng as _, SeedableRng as _};

use super::conversation::*;

const STEPS: usize = 40;

pub(super) const TOPICS: [&str; 9] = ["a", "a/b", "a/c", "a/b/c", "a/", "/a", "a//c", "$app/a", "$SYS/a"];
const FILTERS: [&str; 16] = [
    "#", "+", "+/+", "+/#", "/+", "a", "a/#", "a/+", "a/", "a/b", "a/b/#", "a/+/c", "+/a", "$app/#", "$app/+", "$SYS/a",
];

/// Filters that do not overlap, for clients that withhold answers.
const SEPARATE_FILTERS: [&str; 4] = ["a/#", "a/#", "/+", "$app/#"];

/// A Maximum Packet Size that only the messages with a padded payload exceed.
const PACKET_MAXIMUM: usize = 300;

/// Message Expiry Intervals are multiples of this, so that the seconds of a conversation can be rounded away.
pub(super) const EXPIRY_UNIT: u32 = 10_000;

struct Generator {
    rng: StdRng,
    messages: u32,
    client: usize,
    habits: [Habits; CLIENTS],
}

/// What a client keeps to, most of the time.
#[derive(Default)]
struct Habits {
    protocol: Protocol,
    is_persistent: bool,
    withholds: bool,
    is_connected: bool,
    filters: Vec<String>,
}

pub(super) fn conversation(seed: u64) -> Vec<Step> {
    let mut generator =
        Generator { rng: StdRng::seed_from_u64(seed), messages: 0, client: 0, habits: Default::default() };
    for client in 0..CLIENTS {
        let (protocol, withholds) = (generator.protocol(), generator.chance(35));
        let is_persistent = generator.chance(if withholds { 85 } else { 55 });
        generator.habits[client] = Habits { protocol, is_persistent, withholds, ..Habits::default() };
    }
    (0..STEPS).map(|_| generator.step()).collect()
}

impl Generator {
    fn step(&mut self) -> Step {
        self.client = self.rng.random_range(0..CLIENTS);
        let mut step = Step { client: self.client, ..Step::default() };
        if self.habits().withholds && self.chance(40) {
            step.answers = Some(self.pick(&[Answers::All, Answers::AllButPubcomp, Answers::Nothing]));
        }
        if !self.habits().is_connected || self.chance(if self.habits[self.client].withholds { 25 } else { 12 }) {
            step.connect = Some(self.connect());
        }
        let ends = self.chance(if step.connect.is_some() { 8 } else { 18 });
        let requests = if ends { self.pick(&[0, 0, 0, 0, 1, 3]) } else { self.pick(&[1, 1, 1, 1, 2, 3, 4]) };
        step.packets = (0..requests).map(|_| self.request()).collect();
        step.packets.extend(ends.then(|| self.end()));
        self.habits().is_connected = !ends;
        step
    }

    fn connect(&mut self) -> Connect {
        let clean = self.chance(if self.habits[self.client].is_persistent { 12 } else { 80 });
        let keeps = self.chance(if self.habits[self.client].is_persistent { 90 } else { 15 });
        // A client may resume its session after an upgrade to a later protocol.
        let protocol = self.protocol();
        if self.chance(15) && (clean || protocol > self.habits().protocol) {
            self.habits().protocol = protocol;
        }
        Connect {
            node: self.rng.random_range(0..NODES),
            protocol: self.habits().protocol,
            clean,
            session_expiry: if keeps { self.pick(&[HOUR, u32::MAX]) } else { 0 },
            will: self.chance(45).then(|| self.message("will", None)),
            will_delay: if self.chance(20) { HOUR } else { 0 },
            receive_maximum: self.chance(35).then(|| self.pick(&[1, 2, 5])),
            packet_maximum: self.chance(15).then_some(PACKET_MAXIMUM as u32),
            alias_maximum: self.chance(30).then(|| self.pick(&[1, 3])),
            repeats: self.chance(50).then(|| self.message("client", Some(2))),
        }
    }

    fn request(&mut self) -> Packet {
        let filters = self.pick(&[1, 1, 1, 2, 3]);
        // A client subscribes before it does much else.
        match self.rng.random_range(0..if self.habits[self.client].filters.is_empty() { 40 } else { 100 }) {
            0..25 => {
                let filters = (0..filters).map(|_| self.subscription()).collect();
                Packet::Subscribe(filters, self.pick(&[0, 0, 1, 2, 3]))
            }
            25..92 => Packet::Publish(self.message("client", None), self.chance(30).then(|| self.pick(&[1, 1, 2]))),
            92..99 => Packet::Unsubscribe((0..filters).map(|_| self.filter(75)).collect()),
            _ => Packet::StrayPubrel,
        }
    }

    fn end(&mut self) -> Packet {
        use Violation::*;
        match self.rng.random_range(0..10) {
            0..3 => Packet::Disconnect(0, None),
            3..5 => {
                Packet::Disconnect(self.pick(&[0, WITH_WILL, WITH_WILL, 0x80]), self.pick(&[None, Some(0), Some(HOUR)]))
            }
            5..9 => Packet::HangUp,
            _ => Packet::Violation(self.pick(&[SecondConnect, WildcardInTopic, Qos3, PacketIdZero, NoFilter])),
        }
    }

    fn subscription(&mut self) -> (String, u8) {
        let filter = self.filter(20);
        self.habits().filters.push(filter.clone());
        let no_local = if self.chance(25) && !filter.starts_with("$share/") { NO_LOCAL } else { 0 };
        let as_published = if self.chance(35) { RETAIN_AS_PUBLISHED } else { 0 };
        (filter, self.pick(&[0, 1, 2]) | no_local | as_published | self.pick(&[0, 0, 1, 2]) << 4)
    }

    /// With this chance, it is a filter that the client has used before.
    fn filter(&mut self, known_percent: u32) -> String {
        let known = self.habits[self.client].filters.choose(&mut self.rng).cloned();
        known.filter(|_| self.chance(known_percent)).unwrap_or_else(|| match self.rng.random_range(0..100) {
            // Each client has its own group, since brokers are free to choose among members.
            0..10 => format!("$share/group{1}/{0}", self.pick(&FILTERS), self.client),
            10..90 if self.habits[self.client].withholds => self.pick(&SEPARATE_FILTERS).to_owned(),
            _ => self.pick(&FILTERS).to_owned(),
        })
    }

    fn message(&mut self, kind: &str, qos: Option<u8>) -> Message {
        self.messages += 1;
        let (qos, retain) = (qos.unwrap_or_else(|| self.pick(&[0, 1, 2])), self.chance(35));
        let mut payload = format!("{kind}{}.qos{qos}-{}", self.client, self.messages);
        if retain && self.chance(20) {
            payload.clear();
        } else if self.chance(5) {
            payload = format!("{payload:PACKET_MAXIMUM$}");
        }
        let mut properties = Vec::new();
        if self.chance(30) {
            let all = [
                wire::user("name", "2"),
                wire::byte(wire::PAYLOAD_FORMAT, self.pick(&[0, 1])),
                wire::four(wire::MESSAGE_EXPIRY, EXPIRY_UNIT * self.pick(&[1, 2])),
                wire::string(wire::CONTENT_TYPE, "text/plain"),
                wire::user("name", "1"),
                wire::string(wire::RESPONSE_TOPIC, "replies"),
                wire::string(wire::CORRELATION, [0, 0xff]),
                wire::user("", ""),
            ];
            properties = all.into_iter().filter(|_| self.chance(40)).flatten().collect();
        }
        let topics = if kind == "will" { &TOPICS[..TOPICS.len() - 1] } else { &TOPICS[..] };
        Message { topic: self.pick(topics), payload, qos, retain, properties }
    }

    fn protocol(&mut self) -> Protocol {
        self.pick(&[
            Protocol::V31,
            Protocol::V311,
            Protocol::V311,
            Protocol::V5,
            Protocol::V5,
            Protocol::V5,
            Protocol::V5,
        ])
    }

    fn habits(&mut self) -> &mut Habits {
        &mut self.habits[self.client]
    }

    fn chance(&mut self, percent: u32) -> bool {
        self.rng.random_ratio(percent, 100)
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        *choices.choose(&mut self.rng).unwrap()
    }
}

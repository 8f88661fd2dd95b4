//! One client at one broker: it says its steps, answers messages, and notes what it sees.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use mqtt_test_support::client::{Client, Received};
use mqtt_test_support::wire::{self, PINGREQ, PINGRESP, PUBACK, PUBCOMP, PUBREC, PUBREL, V5};

use super::conversation::*;
use super::generator::EXPIRY_UNIT;
use super::seen::{Delivery, Kind, Seen};

/// The packet id of [`Connect::repeats`].
const REPEATED_ID: u16 = 100;

#[derive(Default)]
pub(super) struct Player {
    client_id: String,
    answers: Answers,
    /// The newest is last. An older one stays until the broker closes it.
    connections: Vec<Connection>,
    /// The messages of the session that it has not answered to the end, in the order of their arrival.
    open: Vec<Exchange>,
    seen: Vec<Seen>,
}

struct Connection {
    client: Client,
    has_hung_up: bool,
    receive_maximum: usize,
    aliases_sent: BTreeMap<u16, &'static str>,
    aliases_received: BTreeMap<Vec<u8>, String>,
    /// PUBRELs for the next write.
    releases: Vec<u8>,
}

struct Exchange {
    id: u16,
    payload: String,
    stage: Stage,
    /// The newest connection has brought its PUBLISH or PUBREL.
    is_current: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Stage {
    OwesPuback,
    OwesPubrec,
    AwaitsPubrel,
    OwesPubcomp,
}

impl Player {
    pub(super) fn new(client_id: String) -> Player {
        Player { client_id, ..Player::default() }
    }

    /// Writes a step; `resumes` says whether its CONNECT resumes a session.
    pub(super) fn say(&mut self, step: &Step, addresses: &[SocketAddr], resumes: bool) {
        self.answers = step.answers.unwrap_or(self.answers);
        let mut bytes = match &step.connect {
            Some(connect) => self.connect(connect, addresses[connect.node % addresses.len()], resumes),
            None => self.due_answers(),
        };
        let Some(connection) = self.connections.last_mut() else { return };
        for (id, packet) in (1..).zip(&step.packets) {
            let has_alias = matches!(packet, Packet::Publish(message, Some(alias))
                if connection.aliases_sent.insert(*alias, message.topic) == Some(message.topic));
            bytes.extend(packet.bytes(connection.client.version, id, has_alias));
        }
        connection.client.try_send(&bytes);
        // A client that waits for no answer does not wait for the broker to close either.
        connection.has_hung_up = step.packets.last() == Some(&Packet::HangUp) || step.is_hasty();
        if connection.has_hung_up {
            connection.client.hang_up();
        }
    }

    /// Reads what the broker sends before its answer to a PINGREQ, and only then answers, so that a Receive Maximum is reached. False
    /// if nothing came.
    pub(super) fn listen(&mut self) -> bool {
        let mut has_heard = false;
        for index in (0..self.connections.len()).rev() {
            let connection = &mut self.connections[index];
            if !connection.has_hung_up {
                connection.client.try_send(PINGREQ);
            }
            loop {
                match self.connections[index].client.receive() {
                    Some(packet) if packet.bytes() == PINGRESP => break,
                    Some(packet) => self.note(index, &packet),
                    None => {
                        self.connections.remove(index);
                        self.seen.push(Seen::Closed);
                        has_heard = true;
                        break;
                    }
                }
                has_heard = true;
            }
        }
        let answers = self.due_answers();
        if let Some(connection) = self.connections.last_mut().filter(|_| !answers.is_empty()) {
            connection.client.try_send(&answers);
        }
        has_heard
    }

    /// What it has seen in this step.
    pub(super) fn seen(&self) -> Vec<Seen> {
        let waits = self.open.iter().filter(|open| open.stage == Stage::AwaitsPubrel && !self.connections.is_empty());
        self.seen.iter().cloned().chain(waits.map(|open| Seen::NoPubrel(open.payload.clone()))).collect()
    }

    pub(super) fn begin_step(&mut self) {
        self.seen.clear();
    }

    /// Opens a connection, and returns the beginning of its first write.
    fn connect(&mut self, connect: &Connect, address: SocketAddr, resumes: bool) -> Vec<u8> {
        let (version, mut bytes) = (connect.protocol.wire(), connect.bytes(&self.client_id));
        if let Some((message, old)) = connect.repeats.clone().zip(self.connections.last_mut()) {
            let mut publish = Packet::Publish(message, None).bytes(version, REPEATED_ID, false);
            old.client.send(&publish);
            let reason = old.client.answered(PUBREC, REPEATED_ID);
            self.seen.push(Seen::Answer {
                kind: Kind::Pubrec,
                id: REPEATED_ID,
                codes: vec![reason],
                properties: vec![],
            });
            publish[0] |= 0x08;
            bytes.extend(publish);
        }
        self.open.retain(|_| resumes);
        self.open.iter_mut().for_each(|open| open.is_current = false);
        self.connections.push(Connection {
            client: Client::dial(address, version),
            has_hung_up: false,
            receive_maximum: connect.receive_maximum.unwrap_or(u16::MAX).into(),
            aliases_sent: BTreeMap::new(),
            aliases_received: BTreeMap::new(),
            releases: Vec::new(),
        });
        bytes
    }

    fn due_answers(&mut self) -> Vec<u8> {
        let Some(connection) = self.connections.last_mut() else { return Vec::new() };
        let mut bytes = std::mem::take(&mut connection.releases);
        self.open.retain_mut(|open| {
            let first = match (open.stage, self.answers) {
                _ if !open.is_current => return true,
                (Stage::OwesPuback, Answers::All | Answers::AllButPubcomp) => PUBACK,
                (Stage::OwesPubrec, Answers::All | Answers::AllButPubcomp) => PUBREC,
                (Stage::OwesPubcomp, Answers::All) => PUBCOMP,
                _ => return true,
            };
            bytes.extend(wire::answer(first, open.id));
            open.stage = Stage::AwaitsPubrel;
            first == PUBREC
        });
        bytes
    }

    fn note(&mut self, index: usize, packet: &Received) {
        let is_v5 = self.connections[index].client.version == V5;
        let (body, id) = (&packet.body, packet.body.first_chunk().map_or(0, |id| u16::from_be_bytes(*id)));
        let properties = |at| if is_v5 { packet.properties(at) } else { Vec::new() };
        let answer =
            |kind| Seen::Answer { kind, id, codes: vec![body.get(2).copied().unwrap_or(0)], properties: properties(3) };
        let list = |kind| {
            let properties = properties(2);
            let size = properties.iter().map(|(_, value)| 1 + value.len()).sum::<usize>();
            let at = 2 + if is_v5 { wire::variable(size).len() + size } else { 0 };
            Seen::Answer { kind, id, codes: body[at..].to_vec(), properties }
        };
        let seen = match packet.first {
            0x20 => Seen::Connack { flags: body[0], code: body[1], properties: properties(2) },
            0x30..0x40 => Seen::Delivery(self.delivery(index, packet)),
            PUBACK => answer(Kind::Puback),
            PUBREC => {
                if body.get(2).is_none_or(|reason| *reason < 0x80) {
                    self.connections[index].releases.extend(wire::answer(PUBREL, id));
                }
                answer(Kind::Pubrec)
            }
            PUBREL => return self.release(id, body.get(2).copied().unwrap_or(0)),
            PUBCOMP => answer(Kind::Pubcomp),
            0x90 => list(Kind::Suback),
            0xb0 => list(Kind::Unsuback),
            0xe0 => Seen::Disconnect { code: body.first().copied().unwrap_or(0), properties: properties(1) },
            _ => Seen::Violation(format!("{packet:?}")),
        };
        self.seen.push(seen);
    }

    fn release(&mut self, id: u16, reason: u8) {
        let is_received = |open: &&mut Exchange| matches!(open.stage, Stage::AwaitsPubrel | Stage::OwesPubcomp);
        let Some(open) = self.open.iter_mut().filter(is_received).find(|open| open.id == id && reason == 0) else {
            return self.seen.push(Seen::Violation(format!("PUBREL {reason:#x} without a PUBREC")));
        };
        if open.stage == Stage::OwesPubcomp {
            self.seen.push(Seen::PubrelAgain(open.payload.clone()));
        }
        (open.stage, open.is_current) = (Stage::OwesPubcomp, true);
    }

    fn delivery(&mut self, index: usize, packet: &Received) -> Delivery {
        let connection = &mut self.connections[index];
        let message = packet.message(connection.client.version);
        let mut topic = message.topic.clone();
        if let Some(alias) = message.property(wire::ALIAS) {
            if topic.is_empty() {
                topic = connection.aliases_received.get(&alias).cloned().unwrap_or_default();
            }
            connection.aliases_received.insert(alias, topic.clone());
        }
        let mut properties = Received { first: 0, body: wire::properties(V5, &message.properties) }.properties(0);
        properties.retain(|(id, _)| ![wire::ALIAS, wire::SUBSCRIPTION_ID].contains(id));
        // Only user properties have an order.
        properties.sort_by_key(|(id, _)| *id);
        for (_, value) in properties.iter_mut().filter(|(id, _)| *id == wire::MESSAGE_EXPIRY) {
            let seconds = u32::from_be_bytes(value[..].try_into().unwrap());
            *value = seconds.next_multiple_of(EXPIRY_UNIT).to_be_bytes().to_vec();
        }
        let mut identifiers = message.all(wire::SUBSCRIPTION_ID).concat();
        identifiers.sort_unstable();
        let payload = String::from_utf8_lossy(&message.payload).into_owned();
        let (qos, receive_maximum) = (message.qos(), connection.receive_maximum);
        let is_known = qos > 0 && self.begin_exchange(message.id, qos, &payload);
        if qos > 0 && self.open.iter().filter(|open| open.is_current).count() > receive_maximum {
            self.seen.push(Seen::ReceiveMaximumExceeded);
        }
        let (retain, dup, has_alias) = (message.retain(), message.dup(), message.property(wire::ALIAS).is_some());
        Delivery { topic, payload, qos, retain, dup, is_known, has_alias, identifiers, properties }
    }

    /// True if the client has had this message under this packet id before.
    fn begin_exchange(&mut self, id: u16, qos: u8, payload: &str) -> bool {
        let stage = if qos == 1 { Stage::OwesPuback } else { Stage::OwesPubrec };
        let exchange = Exchange { id, payload: payload.to_owned(), stage, is_current: true };
        let Some(place) = self.open.iter().position(|open| open.id == id) else {
            self.open.push(exchange);
            return false;
        };
        let (old, earlier) = (&self.open[place], &self.open[..place]);
        if old.is_current || old.stage != stage || old.payload != payload {
            self.seen.push(Seen::Violation(format!("{payload:?} has the packet id of {:?}", old.payload)));
        }
        if earlier.iter().any(|open| !open.is_current && open.stage == stage) {
            self.seen.push(Seen::ResentEarly(payload.to_owned()));
        }
        self.open[place] = exchange;
        true
    }
}

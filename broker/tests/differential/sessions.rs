//! What the clients know of their sessions from what they have said. The rules ask it when they apply; it predicts no delivery.

use std::collections::BTreeMap;

use mqtt_test_support::topics::matches_naively;

use super::conversation::*;
use super::generator::TOPICS;

#[derive(Clone, Default)]
pub(super) struct Sessions {
    pub of: [Session; CLIENTS],
    /// How each client answers messages, whatever its session.
    pub answers: [Answers; CLIENTS],
    /// The filters of all subscriptions that the conversation has had.
    pub filters: Vec<String>,
    /// The publisher of each retained message.
    pub retained: BTreeMap<&'static str, usize>,
    /// The packet ids of the last step's messages that a subscription wanted.
    pub wanted: Vec<u16>,
}

#[derive(Clone, Default)]
pub(super) struct Session {
    /// The CONNECT of its last connection.
    pub connect: Connect,
    pub is_connected: bool,
    /// The session outlasts its connection.
    pub is_kept: bool,
    /// Its last connection has resumed it.
    pub is_resumed: bool,
    /// A connection has ended in a [hasty](Step::is_hasty) write, and what was sent to it may still be unanswered.
    pub was_hasty: bool,
    pub subscriptions: BTreeMap<String, Subscription>,
    /// The will, until it is published or discarded.
    pub will: Option<Message>,
    /// Messages that match several subscriptions, and are queued or were sent in the last step.
    pub overlaps: Vec<Overlap>,
}

#[derive(Clone, Copy)]
pub(super) struct Subscription {
    pub options: u8,
    pub identifier: u8,
    pub is_shared: bool,
}

#[derive(Clone)]
pub(super) struct Overlap {
    pub message: Message,
    pub subscriptions: Vec<Subscription>,
    /// The state of the session when the message was published.
    pub protocol: Protocol,
    pub is_persistent: bool,
    pub is_queued: bool,
}

/// Whether the filter, which may be of a shared subscription, matches the topic.
pub(super) fn matches(filter: &str, topic: &str) -> bool {
    matches_naively(filter.strip_prefix("$share/").map_or(filter, |rest| rest.split_once('/').unwrap().1), topic)
}

impl Sessions {
    /// Takes from a step what its client cannot say in its state and protocol.
    pub(super) fn fit(&self, step: &mut Step) {
        let session = &self.of[step.client];
        if let Some(connect) = &mut step.connect {
            // The first attempt is sent and answered alone, so it must bring its client nothing else.
            let may_repeat = session.is_connected && session.resumes(connect) && session.will.is_none();
            connect.repeats.take_if(|message| !may_repeat || session.wants(message.topic) || message.is_denied());
            if connect.protocol != Protocol::V5 {
                let Connect { node, protocol, clean, will, repeats, .. } = connect.clone();
                *connect = Connect { node, protocol, clean, will, repeats, ..Connect::default() };
                connect.will.iter_mut().for_each(|will| will.properties.clear());
            }
            if connect.will.is_none() {
                connect.will_delay = 0;
            }
            if connect.protocol != session.connect.protocol {
                connect.repeats = None;
            }
        } else if !session.is_connected {
            step.packets.clear();
        }
        let connect = step.connect.as_ref().unwrap_or(&session.connect);
        for packet in &mut step.packets {
            match (packet, connect.protocol == Protocol::V5) {
                (Packet::Disconnect(_, expiry), true) if !connect.keeps_session() => *expiry = None,
                (Packet::Disconnect(reason, expiry), false) => (*reason, *expiry) = (0, None),
                (Packet::Publish(message, alias), false) => (message.properties, *alias) = (Vec::new(), None),
                (Packet::Subscribe(filters, identifier), false) => {
                    filters.iter_mut().for_each(|(_, options)| *options &= 3);
                    *identifier = 0;
                }
                _ => {}
            }
        }
    }

    pub(super) fn apply(&mut self, step: &Step) {
        let client = step.client;
        self.wanted.clear();
        for (session, answers) in self.of.iter_mut().zip(self.answers) {
            let is_connected = session.is_connected;
            session.overlaps.retain(|overlap| overlap.is_queued && !is_connected);
            session.was_hasty &= !is_connected || answers != Answers::All;
        }
        self.answers[client] = step.answers.unwrap_or(self.answers[client]);
        if let Some(connect) = &step.connect {
            self.connect(client, connect);
        }
        for (id, packet) in (1..).zip(&step.packets) {
            let session = &mut self.of[client];
            match packet {
                Packet::Publish(message, _) => {
                    if self.publish(client, message) {
                        self.wanted.push(id);
                    }
                }
                Packet::Subscribe(filters, identifier) => {
                    for (filter, options) in filters {
                        let is_shared = filter.starts_with("$share/");
                        let subscription = Subscription { options: *options, identifier: *identifier, is_shared };
                        session.subscriptions.insert(filter.clone(), subscription);
                        self.filters.push(filter.clone());
                    }
                }
                Packet::Unsubscribe(filters) => session.subscriptions.retain(|filter, _| !filters.contains(filter)),
                Packet::StrayPubrel => {}
                Packet::Disconnect(reason, expiry) => {
                    session.will.take_if(|_| *reason == 0);
                    session.is_kept &= *expiry != Some(0);
                    self.end_connection(client);
                }
                Packet::HangUp | Packet::Violation(_) => self.end_connection(client),
            }
        }
        self.of[client].was_hasty |= step.is_hasty();
    }

    /// The sessions as they will be after a step.
    pub(super) fn after(&self, step: &Step) -> Sessions {
        let mut sessions = self.clone();
        sessions.apply(step);
        sessions
    }

    /// The sessions as they will be when the packet at this place of a step is due.
    pub(super) fn at(&self, step: &Step, place: usize) -> Sessions {
        self.after(&Step { packets: step.packets[..place].to_vec(), ..step.clone() })
    }

    /// The publishers of the retained messages that a subscription may ask for.
    pub(super) fn retained_for(&self, filter: &str, options: u8) -> Vec<usize> {
        let wanted = self.retained.iter().filter(|(topic, _)| options & NO_RETAINED == 0 && matches(filter, topic));
        wanted.map(|(_, publisher)| *publisher).collect()
    }

    fn connect(&mut self, client: usize, connect: &Connect) {
        if let Some(message) = &connect.repeats {
            self.publish(client, message);
        }
        if self.of[client].is_connected {
            self.end_connection(client);
        }
        let is_resumed = self.of[client].resumes(connect);
        if !is_resumed {
            let will = std::mem::take(&mut self.of[client]).will;
            will.inspect(|will| _ = self.publish(client, will));
        }
        let session = &mut self.of[client];
        (session.is_connected, session.is_kept, session.is_resumed) = (true, connect.keeps_session(), is_resumed);
        (session.connect, session.will) = (connect.clone(), connect.will.clone());
    }

    fn end_connection(&mut self, client: usize) {
        let session = &mut self.of[client];
        session.is_connected = false;
        if !session.is_kept {
            session.subscriptions.clear();
        }
        if let Some(will) = session.will.take_if(|_| session.connect.will_delay == 0 || !session.is_kept) {
            self.publish(client, &will);
        }
    }

    /// Notes the overlaps of a message. True if a subscription wants it.
    fn publish(&mut self, publisher: usize, message: &Message) -> bool {
        if message.is_denied() {
            return false;
        }
        if message.retain {
            self.retained.remove(message.topic);
            self.retained.extend((!message.payload.is_empty()).then_some((message.topic, publisher)));
        }
        let mut is_wanted = false;
        for (client, session) in self.of.iter_mut().enumerate() {
            let matching = session.subscriptions.iter().filter(|(filter, _)| matches(filter, message.topic));
            let subscriptions: Vec<Subscription> = matching
                .map(|(_, subscription)| *subscription)
                .filter(|subscription| client != publisher || subscription.options & NO_LOCAL == 0)
                .filter(|subscription| session.is_connected || subscription.qos().min(message.qos) > 0)
                .collect();
            is_wanted |= !subscriptions.is_empty();
            if subscriptions.len() > 1 {
                let (protocol, is_queued) = (session.connect.protocol, !session.is_connected);
                let (message, is_persistent) = (message.clone(), session.is_persistent());
                session.overlaps.push(Overlap { message, subscriptions, protocol, is_persistent, is_queued });
            }
        }
        is_wanted
    }
}

impl Session {
    pub(super) fn resumes(&self, connect: &Connect) -> bool {
        self.is_kept && !connect.clean
    }

    /// Whether our broker keeps its messages in a shard.
    pub(super) fn is_persistent(&self) -> bool {
        self.connect.keeps_session() || self.is_resumed
    }

    pub(super) fn wants(&self, topic: &str) -> bool {
        self.subscriptions.keys().any(|filter| matches(filter, topic))
    }

    pub(super) fn has_overlapping_filters(&self) -> bool {
        TOPICS.iter().any(|topic| self.subscriptions.keys().filter(|filter| matches(filter, topic)).count() > 1)
    }
}

impl Subscription {
    pub(super) fn qos(&self) -> u8 {
        self.options & 3
    }
}

impl Message {
    /// Neither broker lets clients publish there.
    fn is_denied(&self) -> bool {
        self.topic.starts_with("$SYS/")
    }
}

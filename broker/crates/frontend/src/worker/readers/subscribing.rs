//! The SUBSCRIBE of a reader: it is checked against the session, then against the catalog and the rights, and then its shard decides.

use std::sync::Arc;

use mqtt_auth::sources::Answers;
use mqtt_model::message::QoS;
use mqtt_model::protocol::{
    PacketType, Properties, PropertiesBuilder, PropertyId, ReasonCode, SubAck, Subscribe, Version,
};
use mqtt_pages::{
    BRIDGE_ID_PREFIX, CHECK_PROPERTY, DEAD_LETTERS_PROPERTY, DISCARDS_PROPERTY, FILTER_PROPERTY, HISTORIES_MAX,
    PARTITIONS_PROPERTY, PEEK_PROPERTY, Partition, Resume, STRICT_PROPERTY, TOPIC_PREFIX,
};
use mqtt_runtime::memory::Pressure;
use mqtt_shard::Outcome;
use mqtt_shard::limits::FILTER_BYTES_MAX;
use mqtt_shard::message_queue::pages::{self, Opened, ReaderCommand, ReaderRequest, Terms};
use mqtt_shard::message_queue::{Catalog, Membership, PartitionId};

use crate::client_log::Happened;
use crate::connection::{Connection, ConnectionKey};
use crate::limits::READERS_MAX;
use crate::session::{Pages, Reader, ReaderSource, Session};
use crate::worker::Core;
use crate::worker::availability::Outage;

/// A final refusal: the reason code and the Reason String of SUBACK.
pub(super) type Refused = (ReasonCode, String);

impl Core {
    /// Whether a SUBSCRIBE asks for pages, or comes from a reader.
    pub(crate) fn concerns_pages(&mut self, key: ConnectionKey, subscribe: &Subscribe<'_>) -> bool {
        self.reader(key).is_some() || subscribe.filters.iter().any(|(filter, _)| filter.starts_with(TOPIC_PREFIX))
    }

    /// Handles such a SUBSCRIBE.
    #[cold]
    pub(crate) fn subscribe_reader(&mut self, key: ConnectionKey, subscribe: &Subscribe<'_>) {
        let reader = match self.check_reader(key, subscribe) {
            Ok(reader) => reader,
            Err(refused) => {
                let filter = subscribe.filters.iter().next().map_or("", |(filter, _)| filter);
                let count = subscribe.filters.iter().count();
                return self.refuse_filters(key, subscribe.packet_id, count, filter, refused);
            }
        };
        if self.memory.pressure() == Pressure::Hard {
            self.connections.counters.refused_memory += 1;
            return self.disconnect_to_retry(key, Outage::Memory);
        }
        let (number, Some(session)) = (reader.number, self.connections.session(key)) else { return };
        session.extras.reader = Some(Box::new(reader));
        self.readers.insert(key);
        self.ask_for_reader(key, number, ReaderRequest::Catalog);
    }

    fn check_reader(&mut self, key: ConnectionKey, subscribe: &Subscribe<'_>) -> Result<Reader, Refused> {
        let unfit = |words: &str| (ReasonCode::UNSPECIFIED_ERROR, words.to_owned());
        let (mut filters, session) = (subscribe.filters.iter(), self.connections.session(key));
        let (Some((topic, options)), None, Some(session)) =
            (filters.next(), filters.next(), session.filter(|session| is_unused(session)))
        else {
            return Err(unfit("a reader of pages has no other subscription; use one connection for each partition"));
        };
        if session.params.version != Version::V5 || session.params.persistent || options.qos == QoS::AtMostOnce {
            return Err(unfit("a reader of pages needs MQTT 5.0, QoS 1 and a Session Expiry Interval of 0"));
        }
        if topic.len() > FILTER_BYTES_MAX || Partition::parse(topic).is_none() {
            let words = "the filter names no partition; use $pages/QUEUE/GROUP/INDEX";
            return Err((ReasonCode::TOPIC_FILTER_INVALID, words.to_owned()));
        }
        let has_bridge_id = session.params.client_id.starts_with(BRIDGE_ID_PREFIX);
        let (terms, peeks) = read_terms(subscribe.properties, has_bridge_id).map_err(|words| unfit(&words))?;
        let reader = Reader {
            topic: topic.into(),
            number: self.ids.serial(),
            packet_id: subscribe.packet_id,
            identifier: subscribe.properties.int(PropertyId::SubscriptionIdentifier),
            terms,
            peeks,
            source: None,
            is_admitted: false,
            pages: None,
            has_unsubscribed: false,
        };
        let judge = |one: &Connection| reader.needs(one.client_id()).judge(&self.policy, one, &Answers::default());
        if let Some(words) = self.connections.at(key.slot).and_then(|connection| judge(connection).refusal) {
            self.connections.counters.subscriptions_denied += 1;
            return Err((ReasonCode::NOT_AUTHORIZED, words));
        }
        if self.readers.len() >= READERS_MAX.div_ceil(self.peers.workers()) {
            self.connections.counters.refused_subscriptions_max += 1;
            let words =
                format!("a node takes {READERS_MAX} readers of pages, shared out to its workers; use another node");
            return Err((ReasonCode::QUOTA_EXCEEDED, words));
        }
        Ok(reader)
    }

    /// The catalog has come: goes on if it has the group.
    pub(super) fn find_group(&mut self, key: ConnectionKey, catalog: &Catalog, shards: u16) {
        let worker = self.index;
        let Some(reader) = self.reader(key) else { return };
        match find(catalog, shards, &reader.topic, Membership { worker, number: reader.number }) {
            Ok(source) => reader.source = Some(source),
            Err(words) => return self.refuse_reader(key, (ReasonCode::TOPIC_FILTER_INVALID, words)),
        }
        self.review_reader(key, &Answers::default());
    }

    /// The client may read the group: asks the shard to open it. A reader that only peeks needs no shard for its SUBACK.
    pub(super) fn open_group(&mut self, key: ConnectionKey) {
        let Some(Reader { number, terms, peeks, source: Some(source), is_admitted, .. }) = self.reader(key) else {
            return;
        };
        *is_admitted = true;
        let (number, peeks) = (*number, *peeks && !terms.is_check);
        let request = ReaderRequest::Command(source.shard, source.reader.clone(), ReaderCommand::Open(terms.clone()));
        match peeks {
            // No page begins below the group's position.
            true => self.group_opened(key, &Outcome::Reading(Opened::At(0))),
            false => self.ask_for_reader(key, number, request),
        }
    }

    /// The shard has answered.
    pub(super) fn group_opened(&mut self, key: ConnectionKey, outcome: &Outcome) {
        let Some(Reader { topic, packet_id, terms, source: Some(source), pages, .. }) = self.reader(key) else {
            return;
        };
        let Some(Partition { queue, group, index }) = Partition::parse(topic) else { return };
        let refused = match *outcome {
            Outcome::Reading(Opened::At(offset)) => {
                *pages = Some(Pages::beginning_at(offset));
                let properties = PropertiesBuilder::new().user(PARTITIONS_PROPERTY, &source.partitions.to_string());
                let properties = properties.user(DEAD_LETTERS_PROPERTY, &source.has_dead_letters.to_string());
                let properties = if source.discards { properties.user(DISCARDS_PROPERTY, "true") } else { properties };
                let properties = if terms.is_strict { properties.user(STRICT_PROPERTY, "true") } else { properties };
                let properties = source.filters.iter().fold(properties, |all, one| all.user(FILTER_PROPERTY, one));
                let packet_id = *packet_id;
                return self.send_suback(key, packet_id, &[QoS::AtLeastOnce as u8], properties.properties());
            }
            Outcome::Reading(Opened::HasMembers) => (
                ReasonCode::UNSPECIFIED_ERROR,
                format!("group {group:?} of queue {queue:?} has members; give the reader a group of its own"),
            ),
            Outcome::Reading(Opened::Gap { from, kept_from }) if terms.is_strict => (
                ReasonCode::IMPLEMENTATION_SPECIFIC_ERROR,
                format!(
                    "the target has no position for partition {index} of queue {queue:?}, although group {group:?} has committed \
                     offsets {from} to {}; nothing is written until the position is back, as after a restore. Otherwise run \
                     `mqtt-broker ctl queue seek {queue} --group {group} --to current` if the target has those messages, or \
                     `--to earliest` to write them again",
                    kept_from.saturating_sub(1)
                ),
            ),
            Outcome::Reading(Opened::Gap { from, kept_from }) => (
                ReasonCode::IMPLEMENTATION_SPECIFIC_ERROR,
                format!(
                    "the target lacks offsets {from} to {} of partition {index} of queue {queue:?}, which group {group:?} has \
                     passed and the queue no longer has in full; `mqtt-broker ctl queue seek {queue} --group {group} --to earliest` \
                     accepts the gap and writes all kept messages again, and `--to current` writes none of them. The queue's `keep` \
                     prevents the next gap",
                    kept_from - 1
                ),
            ),
            Outcome::Reading(Opened::LostSurplus { history, from, next }) => (
                ReasonCode::IMPLEMENTATION_SPECIFIC_ERROR,
                format!(
                    "the target lacks offsets {from} to {} of history {history:016x} of partition {index} of queue {queue:?}, which \
                     only the target had since the broker was restored or the queue was declared anew; restore a later state of the \
                     target, or accept the gap with `mqtt-broker ctl queue seek {queue} --group {group} --to current`",
                    next - 1
                ),
            ),
            // The shard may not have the catalog yet, or another reader has come at the same time.
            _ => return self.disconnect_to_retry(key, Outage::of(outcome)),
        };
        self.refuse_reader(key, refused);
    }

    /// Refuses the subscription that waits for its SUBACK. The client may try another.
    pub(super) fn refuse_reader(&mut self, key: ConnectionKey, refused: Refused) {
        if let Some(reader) = self.connections.session(key).and_then(|session| session.extras.reader.take()) {
            self.readers.remove(&key);
            self.refuse_filters(key, reader.packet_id, 1, &reader.topic, refused);
        }
    }

    fn refuse_filters(
        &mut self,
        key: ConnectionKey,
        packet_id: u16,
        count: usize,
        first: &str,
        (code, words): Refused,
    ) {
        self.log_denied(key, Happened::SubscribeDenied, code.with_reason("a reader of pages was refused"), first);
        let codes = vec![code.0; count];
        self.send_with_text(key.slot, &words, |version, properties, out| {
            SubAck { packet_id, properties, codes: &codes }.encode(PacketType::SubAck, version, out);
        });
    }

    /// Leaves out the properties if the client takes no packet of that size ([MQTT-3.9.2-1], [MQTT-3.9.2-2]).
    fn send_suback(&mut self, key: ConnectionKey, packet_id: u16, codes: &[u8], properties: Properties<'_>) {
        let Some(params) = self.connections.session(key).map(|session| &session.params) else { return };
        let encode = |properties| {
            let mut packet = Vec::new();
            SubAck { packet_id, properties, codes }.encode(PacketType::SubAck, params.version, &mut packet);
            Some(packet).filter(|packet| packet.len() <= params.packet_bytes_max as usize)
        };
        if let Some(packet) = encode(properties).or_else(|| encode(Properties::default()))
            && let Some(output) = self.connections.output(key.slot)
        {
            output.extend_from_slice(&packet);
            self.connections.mark_dirty(key.slot);
        }
    }
}

/// What the user properties of a SUBSCRIBE ask for, and whether the reader peeks.
fn read_terms(properties: Properties<'_>, has_bridge_id: bool) -> Result<(Terms, bool), String> {
    let property = |name| properties.user_values(name).next();
    let parse = |value: Option<&str>| {
        let form = || format!("SOUGHT_AT_MS and up to {HISTORIES_MAX} of HISTORY-NEXT, separated by spaces");
        let wrong = || format!("the user property \"resume\" must be \"empty\", or {}", form());
        value.map(|value| Resume::parse(value).ok_or_else(wrong)).transpose()
    };
    let resume = parse(property(Resume::PROPERTY))?;
    let peeks = match property(PEEK_PROPERTY) {
        None => false,
        Some("true") if resume.is_none() => true,
        Some(_) => return Err("the user property \"peek\" must be \"true\", and come without \"resume\"".to_owned()),
    };
    let (strict, check) = (parse(property(STRICT_PROPERTY))?, property(CHECK_PROPERTY).filter(|_| peeks));
    let terms = Terms {
        is_strict: strict.is_some(),
        is_transient: resume.is_none() && !has_bridge_id,
        is_check: check.is_some(),
        resume: strict.or(resume).or(parse(check.filter(|value| *value != "group"))?),
    };
    Ok((terms, peeks))
}

/// Whether a session has no subscription, and no message that would share its packet ids with pages.
fn is_unused(session: &Session) -> bool {
    let has_messages = session.in_flight() > 0 || !session.nothing_waits();
    session.subscriptions.len() == 0 && session.extras.reader.is_none() && !has_messages
}

/// The partition that a topic names, or why there is none.
fn find(catalog: &Catalog, shards: u16, topic: &str, membership: Membership) -> Result<ReaderSource, String> {
    let Partition { queue: name, group, index } = Partition::parse(topic).ok_or("the filter names no partition")?;
    let queue = catalog.queues.get(name).ok_or_else(|| format!("there is no message queue {name:?}; declare it"))?;
    let (declaration, partitions) = (&queue.declaration, queue.declaration.partitions);
    let Some(declared) = declaration.group(group) else {
        return Err(format!("queue {name:?} has no group {group:?}; add it to the queue's groups"));
    };
    if index >= partitions {
        return Err(format!("queue {name:?} has no partition {index}; choose from 0 to {}", partitions - 1));
    }
    let (partition, group) = (PartitionId { queue: queue.id, index }, Arc::from(group));
    let (reader, filters) = (pages::Reader { partition, group, membership }, catalog.delivered_filters(declaration));
    let (has_dead_letters, discards) = (declared.dead_letter_queue.is_some(), declared.discard_rejected);
    Ok(ReaderSource { shard: queue.shard(index, shards), reader, partitions, filters, has_dead_letters, discards })
}

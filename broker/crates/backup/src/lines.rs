//! The lines of a backup: one JSON object each, whose only key names its kind. Later releases read these, so they only gain optional keys.
//!
//! A subscription, a message or a group's progress belongs to the session or the partition before it. A broadcast names its sessions.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use base64::Engine as _;
use base64::display::Base64Display;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use mqtt_model::decoding::Bounds;
use mqtt_model::identity::{ClientId, Principal};
use mqtt_model::message::{Message, MessageFields, QoS, Subscription, SubscriptionOptions};
use mqtt_model::protocol::{Properties, parse_filter, valid_topic_name};
use mqtt_model::read_rules::{RULE_LIST_BYTES_MAX, ReadRules, Restriction, RuleList, WHY_BYTES_MAX};
use mqtt_model::shared_subscription::shared_filter;
use mqtt_shard::backup::{
    BroadcastRecord, PartitionRecord, ProgressRecord, QueuedRecord, Receiver, Record, RestrictionRecord, SessionRecord,
    StoredRecord,
};
use mqtt_shard::limits::CLIENT_ID_BYTES_MAX;
use mqtt_shard::message_queue::pages::{Progress, Surplus};
use mqtt_shard::message_queue::{MessageId, Origin};
use mqtt_shard::presence::{ClientEvent, Event};
use mqtt_shard::receipts::{CommandAddress, Receipt, is_command_address};
use mqtt_shard::users::{Change, Row};
use mqtt_shard::wire::{join_rejections, split_rejections};
use mqtt_shard::{Owner, Suspension, Will};
use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::file::{Counts, Header};
use crate::grouping::{RECEIVERS_BYTES_MAX, receiver_bytes};

/// The bounds of a line, and of a request with records. The longest lists are the receivers of a broadcast, and no text is longer than
/// MQTT allows.
pub(crate) const BOUNDS: Bounds = Bounds { memory_bytes: 4 * RECEIVERS_BYTES_MAX, text_bytes: u16::MAX as usize };
/// The largest message that a shard takes, with its names.
const MESSAGE_BYTES_MAX: usize = 17 << 20;
/// Subscription identifiers (section 3.8.2.1.2).
const IDENTIFIERS: std::ops::RangeInclusive<u32> = 1..=268_435_455;
/// Queue numbers and offsets stay below this, so that they can go on counting.
const NUMBER_MAX: u64 = 1 << 60;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Line {
    Header(Box<Header>),
    Session {
        client_id: ClientId,
        expiry_seconds: u32,
        #[serde(default, skip_serializing_if = "is_default")]
        owner: Option<Arc<str>>,
        #[serde(default, skip_serializing_if = "is_default")]
        source: Option<Arc<str>>,
        #[serde(default, skip_serializing_if = "is_default")]
        user: Option<Arc<str>>,
        #[serde(default, skip_serializing_if = "is_default")]
        first_number: Option<u64>,
    },
    Subscription {
        filter: Arc<str>,
        qos: u8,
        #[serde(default, skip_serializing_if = "is_default")]
        no_local: bool,
        #[serde(default, skip_serializing_if = "is_default")]
        retain_as_published: bool,
        #[serde(default, skip_serializing_if = "is_default")]
        retain_handling: u8,
        #[serde(default, skip_serializing_if = "is_default")]
        identifier: Option<u32>,
        #[serde(default, skip_serializing_if = "is_default")]
        awaits_retained: bool,
    },
    Queued {
        message: Content,
        qos: u8,
        #[serde(default, skip_serializing_if = "is_default")]
        retain: bool,
        #[serde(default, skip_serializing_if = "is_default")]
        identifiers: Vec<u32>,
        #[serde(default)]
        stored_at_ms: Option<u64>,
        #[serde(default, skip_serializing_if = "is_default")]
        shared: Option<Arc<str>>,
        #[serde(default, skip_serializing_if = "is_default")]
        number: Option<u64>,
        #[serde(default, skip_serializing_if = "is_default")]
        received: bool,
    },
    Broadcast {
        message: Content,
        to: Vec<To>,
    },
    Retained {
        message: Content,
    },
    Unassigned {
        shared: Arc<str>,
        message: Content,
    },
    Partition {
        queue: Arc<str>,
        index: u16,
        first: u64,
        filters: Vec<Arc<str>>,
        /// In hexadecimal, as in an id: not every reader of JSON keeps 64 bits.
        histories: Vec<(u64, String)>,
    },
    Stored {
        message: Content,
        stored_at_ms: u64,
        #[serde(default, skip_serializing_if = "is_default")]
        failed_in: Option<(Arc<str>, Arc<str>)>,
        #[serde(default, skip_serializing_if = "is_default")]
        finished_by: Vec<Arc<str>>,
        #[serde(default, skip_serializing_if = "is_default")]
        begun_by: BTreeMap<Arc<str>, u16>,
        /// In a partition with gaps.
        #[serde(default, skip_serializing_if = "is_default")]
        offset: Option<u64>,
        /// The id and the time that it got in its first queue, if it has moved.
        #[serde(default, skip_serializing_if = "is_default")]
        origin: Option<(String, u64)>,
        /// Why a reader of pages has rejected it.
        #[serde(default, skip_serializing_if = "is_default")]
        reason: Option<String>,
    },
    Progress {
        group: Arc<str>,
        paged: bool,
        began: u64,
        committed: u64,
        kept_from: u64,
        sought_at_ms: u64,
        /// Its history in hexadecimal digits, `next` and `before`.
        #[serde(default, skip_serializing_if = "is_default")]
        surplus: Option<(String, u64, u64)>,
    },
    Presence(Event),
    ClientEvent(Box<ClientEvent>),
    User(Box<Row>),
    ReadRules {
        acl: Vec<ReadRule>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        login: Vec<ReadRule>,
    },
    Restriction {
        filter: Arc<str>,
        reads: Vec<ReadRule>,
        why: Arc<str>,
        grace_ms: u64,
        /// Since when the subscription is suspended, and what its client could read until then.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        suspended: Option<(u64, Vec<ReadRule>)>,
    },
    Will {
        client_id: ClientId,
        message: Content,
        delay_seconds: u32,
        #[serde(default, skip_serializing_if = "is_default")]
        expiry_seconds: Option<u32>,
        #[serde(default, skip_serializing_if = "is_default")]
        author: Principal,
    },
    Exchange {
        packet_id: u16,
        #[serde(default, skip_serializing_if = "is_default")]
        digest: Option<u32>,
    },
    Receipt {
        queues: Arc<str>,
        receipt: Box<Receipt>,
    },
    End {
        records: u64,
        #[serde(default)]
        counts: Option<Counts>,
    },
}

/// A rule of a session, with its topic filter.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ReadRule {
    Allow(String),
    Deny(String),
}

/// A session of a broadcast, with the keys of a queued message.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct To {
    client_id: ClientId,
    qos: u8,
    #[serde(default, skip_serializing_if = "is_default")]
    retain: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    identifiers: Vec<u32>,
    #[serde(default)]
    stored_at_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "is_default")]
    shared: Option<Arc<str>>,
    #[serde(default, skip_serializing_if = "is_default")]
    number: Option<u64>,
    #[serde(default, skip_serializing_if = "is_default")]
    received: bool,
}

/// A message as it was published.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Content {
    topic: Arc<str>,
    payload: Base64,
    qos: u8,
    #[serde(default, skip_serializing_if = "is_default")]
    retain: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    properties: Base64,
    #[serde(default, skip_serializing_if = "is_default")]
    expires_at_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "is_default")]
    publisher: Option<Arc<str>>,
    #[serde(default, skip_serializing_if = "is_default")]
    author: Option<Arc<str>>,
    /// The address of a queued command.
    #[serde(default, skip_serializing_if = "is_default")]
    command: Option<Arc<str>>,
}

#[derive(Default, PartialEq)]
struct Base64(Bytes);

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Line {
    pub(crate) fn decode(text: &[u8]) -> Result<Line> {
        let mut format = serde_json::Deserializer::from_slice(text);
        let line = BOUNDS.decode(&mut format)?;
        format.end()?;
        Ok(line)
    }

    /// The line of a record; `None` for one that no backup has.
    pub(crate) fn of(record: Record) -> Option<Line> {
        Some(match record {
            Record::Session(SessionRecord { client_id, expiry_seconds, owner, user, first_number }) => {
                let source = owner.as_ref().and_then(Owner::source).map(Arc::from);
                let owner = owner.map(|owner| owner.user().unwrap_or_default().into());
                Line::Session { client_id, expiry_seconds, owner, source, user, first_number: Some(first_number) }
            }
            Record::Subscription { subscription: Subscription { filter, options }, awaits_retained, .. } => {
                let SubscriptionOptions { qos, no_local, retain_as_published, retain_handling, identifier } = options;
                let qos = qos as u8;
                Line::Subscription {
                    filter,
                    qos,
                    no_local,
                    retain_as_published,
                    retain_handling,
                    identifier,
                    awaits_retained,
                }
            }
            Record::Queued(queued) => {
                let (message, receiver) = queued.split();
                let To { qos, retain, identifiers, stored_at_ms, shared, number, received, .. } = To::of(receiver);
                let message = Content::of(message);
                Line::Queued { message, qos, retain, identifiers, stored_at_ms, shared, number, received }
            }
            Record::Broadcast(BroadcastRecord { message, receivers }) => {
                Line::Broadcast { message: Content::of(message), to: receivers.into_iter().map(To::of).collect() }
            }
            Record::Retained(message) => Line::Retained { message: Content::of(message) },
            Record::Unassigned { shared, message } => Line::Unassigned { shared, message: Content::of(message) },
            Record::Partition(PartitionRecord { queue, index, first, filters, histories }) => {
                let histories = histories.into_iter().map(|(below, history)| (below, format!("{history:016x}")));
                Line::Partition { queue, index, first, filters, histories: histories.collect() }
            }
            Record::Stored(stored) => {
                let origin = stored.origin.map(|origin| (origin.id.to_string(), origin.stored_at_ms));
                let finished_by = join_rejections(stored.finished_by, &stored.rejected_by);
                let StoredRecord { message, stored_at_ms, failed_in, begun_by, offset, reason, .. } = stored;
                let (message, begun_by) = (Content::of(message), begun_by.into_iter().collect());
                Line::Stored { message, stored_at_ms, failed_in, finished_by, begun_by, offset, origin, reason }
            }
            Record::Progress(ProgressRecord { group, progress, .. }) => {
                let Progress { is_paged: paged, began, committed, kept_from, sought_at_ms, surplus } = progress;
                let surplus =
                    surplus.map(|Surplus { history, next, before }| (format!("{history:016x}"), next, before));
                Line::Progress { group, paged, began, committed, kept_from, sought_at_ms, surplus }
            }
            Record::Presence(event) => Line::Presence(event),
            Record::ClientEvent(event) => Line::ClientEvent(event),
            Record::User(row) => Line::User(row),
            Record::ReadRules { rules, .. } => {
                Line::ReadRules { acl: ReadRule::of(&rules.of_acl), login: ReadRule::of(&rules.of_login) }
            }
            Record::Restriction(record) => {
                let RestrictionRecord { filter, restriction: Restriction { reads, why }, suspension, grace_ms, .. } =
                    *record;
                let suspended = suspension.map(|Suspension { since_ms, before }| (since_ms, ReadRule::of(&before)));
                Line::Restriction { filter, reads: ReadRule::of(&reads), why, grace_ms, suspended }
            }
            Record::Will { client_id, will } => {
                let Will { message, delay_seconds, expiry_seconds, author } = *will;
                Line::Will { client_id, message: Content::of(message), delay_seconds, expiry_seconds, author }
            }
            Record::Exchange { packet_id, digest, .. } => Line::Exchange { packet_id, digest },
            Record::Receipt { queues, receipt } => Line::Receipt { queues, receipt },
            Record::Complete => return None,
        })
    }
}

/// The session or partition that the next lines belong to.
#[derive(Default)]
pub(crate) enum Context {
    #[default]
    None,
    Session(ClientId),
    Partition(Arc<str>, u16),
}

/// Checks a record that was not read from a backup, by the rules for those that are.
///
/// # Errors
/// If no backup could have it.
pub fn checked(record: Record) -> Result<Record> {
    let mut context = match &record {
        Record::Subscription { client_id, .. }
        | Record::ReadRules { client_id, .. }
        | Record::Exchange { client_id, .. }
        | Record::Queued(QueuedRecord { client_id, .. }) => Context::Session(client_id.clone()),
        Record::Restriction(record) => Context::Session(record.client_id.clone()),
        Record::Stored(stored) => Context::Partition(stored.queue.clone(), stored.index),
        Record::Progress(record) => Context::Partition(record.queue.clone(), record.index),
        _ => Context::None,
    };
    Line::of(record).map_or(Ok(Record::Complete), |line| context.record(line, &Header::default()))
}

impl Context {
    /// Checks the next line of a backup with this header, and returns its record.
    pub(crate) fn record(&mut self, line: Line, header: &Header) -> Result<Record> {
        Ok(match (line, &*self) {
            (Line::Session { client_id, expiry_seconds, owner, source, user, first_number }, _) => {
                let first_number = first_number.unwrap_or(1);
                check_client_id(&client_id)?;
                ensure!(expiry_seconds > 0, "expiry_seconds is 0, so the session is not persistent");
                ensure!((1..NUMBER_MAX).contains(&first_number), "first_number {first_number} is not a queue number");
                ensure!(owner.is_some() || source.is_none(), "source is that of an owner, which is missing");
                let owner = owner.map(|name| Owner::new(source.as_deref().unwrap_or_default(), &name));
                ensure!(
                    owner.as_ref().is_none_or(|owner| owner.has_sources() == source.is_some()),
                    "source is empty, or owner has control characters"
                );
                *self = Context::Session(client_id.clone());
                Record::Session(SessionRecord { client_id, expiry_seconds, owner, user, first_number })
            }
            (
                Line::Subscription {
                    filter,
                    qos,
                    no_local,
                    retain_as_published,
                    retain_handling,
                    identifier,
                    awaits_retained,
                },
                Context::Session(client_id),
            ) => {
                check_identifiers(identifier.as_slice())?;
                ensure!(retain_handling <= 2, "retain_handling {retain_handling} is not 0, 1 or 2");
                let qos = qos_of(qos)?;
                let options = SubscriptionOptions { qos, no_local, retain_as_published, retain_handling, identifier };
                let subscription = Subscription { filter: checked_filter(filter)?, options };
                Record::Subscription { client_id: client_id.clone(), subscription, awaits_retained }
            }
            (
                Line::Queued { message, qos, retain, identifiers, stored_at_ms, shared, number, received },
                Context::Session(client_id),
            ) => {
                let client_id = client_id.clone();
                let to = To { client_id, qos, retain, identifiers, stored_at_ms, shared, number, received };
                Record::Queued(to.checked(header)?.with(message.checked_queued()?))
            }
            (Line::ReadRules { acl, login }, Context::Session(client_id)) => {
                let rules = ReadRules { of_acl: ReadRule::list(&acl)?, of_login: ReadRule::list(&login)? };
                Record::ReadRules { client_id: client_id.clone(), rules: Arc::new(rules) }
            }
            (Line::Restriction { filter, reads, why, grace_ms, suspended }, Context::Session(client_id)) => {
                ensure!(why.len() <= WHY_BYTES_MAX, "why has over {WHY_BYTES_MAX} bytes");
                let suspend = |(since_ms, before): (u64, Vec<ReadRule>)| {
                    ReadRule::list(&before).map(|before| Suspension { since_ms, before })
                };
                Record::Restriction(Box::new(RestrictionRecord {
                    client_id: client_id.clone(),
                    filter: checked_filter(filter)?,
                    restriction: Restriction { reads: ReadRule::list(&reads)?, why },
                    suspension: suspended.map(suspend).transpose()?,
                    grace_ms,
                }))
            }
            (Line::Exchange { packet_id, digest }, Context::Session(client_id)) => {
                ensure!(packet_id > 0, "0 is not a packet id");
                Record::Exchange { client_id: client_id.clone(), packet_id, digest }
            }
            (Line::Will { client_id, message, delay_seconds, expiry_seconds, author }, _) => {
                check_client_id(&client_id)?;
                let will = Will { message: message.checked()?, delay_seconds, expiry_seconds, author };
                Record::Will { client_id, will: will.into() }
            }
            (Line::Receipt { queues, receipt }, _) => {
                receipt.client_id.as_deref().map_or(Ok(()), check_client_id)?;
                Record::Receipt { queues, receipt }
            }
            (Line::Broadcast { message, to }, _) => {
                let receivers = to.into_iter().map(|to| to.checked(header)).collect::<Result<Vec<_>>>()?;
                let (_, others) = receivers.split_last().context("a broadcast has no session")?;
                let fits = others.iter().map(receiver_bytes).sum::<usize>() < RECEIVERS_BYTES_MAX;
                ensure!(fits, "{} sessions are too many for one broadcast; divide it", receivers.len());
                Record::Broadcast(BroadcastRecord { message: message.checked_queued()?, receivers })
            }
            (Line::Retained { message }, _) => {
                ensure!(!message.payload.0.is_empty(), "a retained message has no payload");
                Record::Retained(Content { retain: true, ..message }.checked()?)
            }
            (Line::Presence(event), _) => {
                let fits = (1..=CLIENT_ID_BYTES_MAX).contains(&event.client_id.len());
                ensure!(fits, "{:?} is not a client id", event.client_id);
                Record::Presence(event)
            }
            (Line::ClientEvent(due), _) => {
                for name in [&due.event.client_id, &due.details.node] {
                    ensure!((1..=CLIENT_ID_BYTES_MAX).contains(&name.len()), "{name:?} names no client or node");
                }
                Record::ClientEvent(due)
            }
            (Line::User(row), _) => {
                ensure!(row.revision < NUMBER_MAX, "{} is not a revision", row.revision);
                let record = row.clone().into_entry().map(|entry| entry.record);
                Change { record, ..Change::delete(row.key.clone()) }.check().map_err(anyhow::Error::msg)?;
                Record::User(row)
            }
            (Line::Unassigned { shared, message }, _) => {
                Record::Unassigned { shared: checked_shared(shared)?, message: message.checked()? }
            }
            (Line::Partition { queue, index, first, filters, histories }, _) => {
                ensure!(first < NUMBER_MAX, "first {first} is not an offset");
                let history = |(below, digits): (u64, String)| anyhow::Ok((below, u64::from_str_radix(&digits, 16)?));
                let histories = histories.into_iter().map(history).collect::<Result<_>>().context("histories")?;
                let filters = filters.into_iter().map(checked_filter).collect::<Result<_>>()?;
                *self = Context::Partition(queue.clone(), index);
                Record::Partition(PartitionRecord { queue, index, first, filters, histories })
            }
            (
                Line::Stored { message, stored_at_ms, failed_in, finished_by, begun_by, offset, origin, reason },
                Context::Partition(queue, index),
            ) => {
                let (queue, index, message) = (queue.clone(), *index, message.checked()?);
                let begun_by = begun_by.into_iter().collect();
                ensure!(offset < Some(NUMBER_MAX), "offset {} is too large", offset.unwrap_or_default());
                let (finished_by, rejected_by) = split_rejections(finished_by);
                ensure!(reason.as_deref().is_none_or(is_reason), "the reason is too long, or has a control character");
                let origin = origin.map(checked_origin).transpose()?;
                Record::Stored(StoredRecord {
                    queue,
                    index,
                    message,
                    stored_at_ms,
                    failed_in,
                    finished_by,
                    begun_by,
                    rejected_by,
                    offset,
                    origin,
                    reason,
                })
            }
            (
                Line::Progress { group, paged, began, committed, kept_from, sought_at_ms, surplus },
                Context::Partition(queue, index),
            ) => {
                ensure!(committed.max(sought_at_ms) < NUMBER_MAX, "committed or sought_at_ms is too large");
                ensure!(began.max(kept_from) <= committed, "began or kept_from is above committed");
                let read = |(digits, next, before): (String, u64, u64)| {
                    u64::from_str_radix(&digits, 16).map(|history| Surplus { history, next, before })
                };
                let surplus = surplus.map(read).transpose().context("surplus")?;
                let progress = Progress { is_paged: paged, began, committed, kept_from, sought_at_ms, surplus };
                Record::Progress(ProgressRecord { queue: queue.clone(), index: *index, group, progress })
            }
            (
                Line::Subscription { .. }
                | Line::ReadRules { .. }
                | Line::Restriction { .. }
                | Line::Exchange { .. }
                | Line::Queued { .. },
                _,
            ) => {
                bail!("it does not follow a session")
            }
            (Line::Stored { .. } | Line::Progress { .. }, _) => bail!("it does not follow a partition"),
            (Line::Header(_) | Line::End { .. }, _) => bail!("a backup has one header and one end"),
        })
    }
}

impl ReadRule {
    fn of(list: &RuleList) -> Vec<ReadRule> {
        let rule = |(allows, filter): (bool, &str)| {
            if allows { Self::Allow(filter.into()) } else { Self::Deny(filter.into()) }
        };
        list.rules().map(rule).collect()
    }

    fn list(rules: &[ReadRule]) -> Result<RuleList> {
        // A suspended subscription may have been wholly allowed, and its filter may be longer than a list.
        if let [ReadRule::Allow(filter)] = rules
            && is_mqtt_text(filter)
        {
            return Ok(RuleList::allowing(filter));
        }
        let rules = rules.iter().map(|rule| match rule {
            ReadRule::Allow(filter) => (true, filter),
            ReadRule::Deny(filter) => (false, filter),
        });
        RuleList::of(rules)
            .with_context(|| format!("a list of read rules has over {RULE_LIST_BYTES_MAX} bytes; leave the line out"))
    }
}

impl To {
    fn of(Receiver { client_id, qos, retain, identifiers, stored_at_ms, shared, number, received }: Receiver) -> To {
        let (qos, stored_at_ms) = (qos as u8, Some(stored_at_ms));
        To { client_id, qos, retain, identifiers, stored_at_ms, shared, number, received }
    }

    fn checked(self, header: &Header) -> Result<Receiver> {
        let To { client_id, qos, retain, identifiers, stored_at_ms, shared, number, received } = self;
        check_identifiers(&identifiers)?;
        ensure!(!received || (number.is_some() && qos == 2), "received needs a number, and QoS 2");
        let (stored_at_ms, shared) = (stored_at_ms.unwrap_or(header.time_ms), shared.map(checked_shared).transpose()?);
        Ok(Receiver { client_id, qos: qos_of(qos)?, retain, identifiers, stored_at_ms, shared, number, received })
    }
}

impl Content {
    fn of(message: Message) -> Content {
        let MessageFields {
            topic, payload, qos, retain, properties, expires_at_ms, publisher, author, recipient, ..
        } = message.into_fields();
        let (payload, properties, publisher) = (Base64(payload), Base64(properties), Some(publisher));
        let publisher = publisher.filter(|publisher| !publisher.is_empty());
        let command = recipient.filter(|recipient| is_command_address(recipient));
        Content { topic, payload, qos: qos as u8, retain, properties, expires_at_ms, publisher, author, command }
    }

    /// Checks a message in the queue of a session, which may be a command.
    fn checked_queued(mut self) -> Result<Message> {
        let Some(address) = self.command.take() else { return self.checked() };
        ensure!(CommandAddress::parse(&address).is_some(), "{address:?} is not the address of a command");
        Ok(self.checked()?.with_recipient(address))
    }

    fn checked(self) -> Result<Message> {
        let Content { topic, payload, qos, retain, properties, expires_at_ms, publisher, author, command } = self;
        let (Base64(payload), Base64(properties)) = (payload, properties);
        ensure!(command.is_none(), "only a message in the queue of a session can be a command");
        ensure!(topic.len() <= BOUNDS.text_bytes, "a text of {} bytes is not a topic name", topic.len());
        ensure!(valid_topic_name(&topic) && is_mqtt_text(&topic), "{topic:?} is not a topic name");
        ensure!(Properties::are_of_message(&properties), "the properties are not those of an MQTT 5 message");
        let (qos, publisher, recipient, serial) = (qos_of(qos)?, publisher.unwrap_or_default(), None, 0);
        let message = Message::new(MessageFields {
            topic,
            payload,
            qos,
            retain,
            properties,
            expires_at_ms,
            publisher,
            author,
            recipient,
            serial,
        });
        let bytes = message.size();
        ensure!(bytes <= MESSAGE_BYTES_MAX, "a message of {bytes} bytes is over the limit of {MESSAGE_BYTES_MAX}");
        Ok(message)
    }
}

fn is_mqtt_text(text: &str) -> bool {
    text.len() <= u16::MAX.into() && !text.contains('\0')
}

fn is_reason(text: &str) -> bool {
    text.len() <= mqtt_pages::REASON_BYTES_MAX && !text.contains(char::is_control)
}

fn qos_of(bits: u8) -> Result<QoS> {
    QoS::from_bits(bits).with_context(|| format!("qos {bits} is not 0, 1 or 2"))
}

fn check_client_id(client_id: &str) -> Result<()> {
    ensure!(!client_id.is_empty() && !client_id.contains('\0'), "{client_id:?} is not a client id");
    Ok(())
}

fn check_identifiers(identifiers: &[u32]) -> Result<()> {
    match identifiers.iter().find(|one| !IDENTIFIERS.contains(*one)) {
        Some(wrong) => bail!("{wrong} is not a subscription identifier"),
        None => Ok(()),
    }
}

fn checked_origin((id, stored_at_ms): (String, u64)) -> Result<Origin> {
    let id = MessageId::parse(&id).with_context(|| format!("origin {id:?} is not an id of a message"))?;
    Ok(Origin { id, stored_at_ms })
}

fn checked_filter(filter: Arc<str>) -> Result<Arc<str>> {
    ensure!(parse_filter(&filter).is_some() && is_mqtt_text(&filter), "{filter:?} is not a topic filter");
    Ok(filter)
}

fn checked_shared(filter: Arc<str>) -> Result<Arc<str>> {
    ensure!(shared_filter(&filter).is_some(), "{filter:?} is not a shared subscription");
    checked_filter(filter)
}

impl Serialize for Base64 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&Base64Display::new(&self.0, &BASE64_STANDARD))
    }
}

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Base64, D::Error> {
        deserializer.deserialize_str(Base64::default())
    }
}

impl Visitor<'_> for Base64 {
    type Value = Base64;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("bytes in base64")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Base64, E> {
        let bytes = text.len() / 4 * 3;
        if bytes > MESSAGE_BYTES_MAX.next_multiple_of(3) {
            return Err(E::custom(format!("a message of {bytes} bytes is over the limit of {MESSAGE_BYTES_MAX}")));
        }
        let bytes = BASE64_STANDARD.decode(text).map_err(|error| E::custom(format!("no base64: {error}")))?;
        Ok(Base64(bytes.into()))
    }
}

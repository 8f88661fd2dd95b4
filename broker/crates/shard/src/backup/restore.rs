//! Puts the records of a backup into a shard of a new cluster, which serves nobody meanwhile.
//!
//! The records of a shard are numbered from 0, and it takes only the next. So a restore resumes after any failure, and a late or
//! repeated command changes nothing. No record is dropped for want of room: the shard takes no more until it has some.

use std::sync::Arc;

use bytes::Bytes;
use mqtt_model::identity::{ClientId, Map};
use mqtt_model::message::{EncodedMessage, Message, QoS, Subscription};
use mqtt_model::shared_subscription::{Kind, Member, shared_filter};
use serde::{Deserialize, Serialize};

use super::record::{BroadcastRecord, Receiver, Record, SessionRecord};
use crate::command::Effect;
use crate::legacy::Capabilities;
use crate::limits;
use crate::outbox::{Digest, Exchange};
use crate::queue::stored::{Outline, Stored};
use crate::queue::{Labels, Queued, Tracking};
use crate::receipts::{CommandAddress, Ticket};
use crate::session::connections::NEVER;
use crate::session::session_shares::filter_amount;
use crate::session::subscriptions::filter_work;
use crate::session::{Session, SessionPlace};
use crate::state_machine::Shard;
use crate::steps::Rest;

/// The number of the first record of a restore that has [`Record::Broadcast`]s. One without them has other records under each number,
/// so neither may resume the other.
pub const GROUPED_FIRST: u64 = 1 << 62;

/// Consecutive records for one shard. Without any, it only asks how far the shard is.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RestoreBatch {
    /// The revision of the catalog that has the queues of the backup.
    pub catalog_revision: u64,
    /// The number of the first record.
    pub first: u64,
    /// The records.
    pub records: Vec<Record>,
}

/// How far a shard is restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restored {
    /// The number of records that it has.
    pub records: u64,
    /// Why it has not taken the next.
    pub obstacle: Option<Obstacle>,
}

/// Why a shard takes no further record now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Obstacle {
    /// The cluster's version or its catalog has not reached the shard yet.
    Settings,
    /// It is at a limit of its sessions.
    Sessions,
    /// It is at a limit of its retained messages.
    Retained,
    /// Its queues have used up the disk budget, or their limit.
    Queues,
}

/// The state of a shard's restore.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Restore {
    records: u64,
    /// It has records, and not the last one. Its queues drop nothing meanwhile.
    pub is_open: bool,
}

/// The messages of a batch, by their bytes: queues that shared one do so again.
type Messages = Map<Bytes, Stored>;

impl Restore {
    pub(crate) fn answer(self, obstacle: Option<Obstacle>) -> Restored {
        Restored { records: self.records, obstacle }
    }
}

impl Shard {
    pub(crate) fn restore_batch(&mut self, batch: RestoreBatch) -> Restored {
        if !self.step.version.has_restores() || self.catalog_revision() < batch.catalog_revision {
            return self.restore.answer(Some(Obstacle::Settings));
        }
        if self.step.version.has_grouped_backups() && self.restore.records == 0 && batch.first == GROUPED_FIRST {
            self.restore.records = GROUPED_FIRST;
        }
        if self.restore.records >= GROUPED_FIRST && batch.first < GROUPED_FIRST {
            return Restored { records: 0, obstacle: None };
        }
        let known = self.restore.records.checked_sub(batch.first).map_or(usize::MAX, |known| known as usize);
        let mut messages = Messages::default();
        for record in batch.records.into_iter().skip(known) {
            if let Some(obstacle) = self.obstacle_to(&record) {
                return self.restore.answer(Some(obstacle));
            }
            self.restore = Restore { records: self.restore.records + 1, is_open: record != Record::Complete };
            self.step.work += 1;
            self.restore_record(record, &mut messages);
        }
        self.restore.answer(None)
    }

    fn obstacle_to(&self, record: &Record) -> Option<Obstacle> {
        let (sessions, retained) =
            (self.queues.policy().per_shard.sessions(), self.queues.policy().per_shard.retained());
        match record {
            _ if record.needs_whole_backups() && !self.step.version.has_whole_backups() => Some(Obstacle::Settings),
            Record::Session(_) if self.sessions.len() >= sessions.items => Some(Obstacle::Sessions),
            Record::Session(_) | Record::Subscription { .. } => {
                (self.session_shares.bytes() >= sessions.bytes).then_some(Obstacle::Sessions)
            }
            Record::Retained(message) => {
                let is_full =
                    self.retained.items() >= retained.items || self.retained.bytes() + message.size() > retained.bytes;
                is_full.then_some(Obstacle::Retained)
            }
            Record::Presence(_) | Record::Will { .. } | Record::Exchange { .. } => None,
            Record::ClientEvent(_) => (!self.step.version.has_client_events()).then_some(Obstacle::Settings),
            Record::ReadRules { .. } => (!self.step.version.has_restored_read_rules()).then_some(Obstacle::Settings),
            Record::Restriction(_) => (!self.step.version.has_suspended_subscriptions()).then_some(Obstacle::Settings),
            Record::User(_) if !self.step.version.has_stored_users() => Some(Obstacle::Settings),
            _ => (!self.has_room_for(record.size())).then_some(Obstacle::Queues),
        }
    }

    fn restore_record(&mut self, record: Record, messages: &mut Messages) {
        match record {
            Record::Session(session) => self.restore_session(session),
            Record::Subscription { client_id, subscription, awaits_retained } => {
                self.restore_subscription(&client_id, subscription, awaits_retained);
            }
            Record::Queued(queued) => {
                let (message, receiver) = queued.split();
                self.restore_broadcast(message, vec![receiver], messages);
            }
            Record::Broadcast(BroadcastRecord { message, receivers }) => {
                self.step.work += receivers.len();
                self.restore_broadcast(message, receivers, messages);
            }
            Record::Retained(message) => self.retained.replace(&message, 0),
            Record::Unassigned { shared, message } => self.unassigned.put(message.with_recipient(member(&shared, ""))),
            Record::Partition(partition) => self.message_queues.restore_partition(partition),
            Record::Stored(stored) => self.message_queues.restore_stored(stored, &mut self.step),
            Record::Progress(record) if self.step.version.has_pages() => {
                self.message_queues.restore_progress(record, &mut self.step.effects);
            }
            Record::Presence(event) if self.step.version.has_presence() => self.presence.add(event, self.step.now_ms),
            Record::Progress(_) | Record::Presence(_) => {}
            Record::ClientEvent(event) => self.presence.add_client_event(*event, self.step.now_ms),
            Record::User(row) => self.users.restore(&row),
            // A restored session has had no connection, and so no epoch.
            Record::ReadRules { client_id, rules } => {
                self.set_read_rules(&client_id, 0, Some(Arc::unwrap_or_clone(rules)));
            }
            Record::Restriction(record) => self.restrictions.restore(&self.sessions, *record, self.step.version),
            Record::Will { client_id, will } => {
                // An epoch of its own names the will, and is older than those of the client's next connections (K8).
                self.epochs += 1;
                self.wills.restore(client_id, self.epochs, *will, self.step.now_ms);
            }
            Record::Exchange { client_id, packet_id, digest } => self.restore_exchange(&client_id, packet_id, digest),
            Record::Receipt { queues, receipt } => self.queues.receipts.add(queues, *receipt),
            Record::Complete => {
                self.message_queues.wake_all();
                self.absences_from_ms = self.step.now_ms;
                self.step.defer(Rest::BeginExpiry(SessionPlace::default()));
            }
        }
    }

    fn restore_session(
        &mut self,
        SessionRecord { client_id, expiry_seconds, owner, user, first_number }: SessionRecord,
    ) {
        if self.sessions.contains_key(&client_id) {
            return;
        }
        let mut session = Session { client_id, expiry_seconds, receive_maximum: 1, ..Session::default() };
        session.set_user(owner, user);
        session.classify(self.queues.policy());
        if first_number > 1 {
            self.queues.edit(&mut session, &mut self.step).begin_at(first_number);
        }
        self.session_shares.add(&session);
        self.sessions.insert(session);
    }

    fn restore_subscription(
        &mut self,
        client_id: &str,
        Subscription { filter, options }: Subscription,
        awaits_retained: bool,
    ) {
        let is_new = |session: &&mut Session| session.durable.subscriptions.get(&filter).is_none();
        let Some(session) = self.sessions.get_mut(client_id).filter(is_new) else { return };
        self.step.work += filter_work(&filter);
        self.session_shares.subtract(session);
        session.durable.filters_bytes += filter_amount(&filter).bytes as u32;
        self.session_shares.add(session);
        session.durable.unpack_retained_backlog();
        session.durable.subscriptions.insert(filter.clone(), options);
        if awaits_retained {
            session.durable.retained_backlog.begin(filter.clone());
        }
        session.durable.pack_retained_backlog();
        let client_id: &ClientId = &session.client_id;
        if shared_filter(&filter).is_none() {
            self.matching.subscribe(filter, client_id, options, &mut self.step.effects);
            return;
        }
        self.sharing.insert(client_id.clone());
        let route = (options.qos > QoS::AtMostOnce).then(|| member(&filter, client_id));
        self.step.effects.extend(route.map(Effect::RouteAdded));
    }

    fn restore_exchange(&mut self, client_id: &str, packet_id: u16, digest: Option<u32>) {
        let Some(session) = self.sessions.get_mut(client_id) else { return };
        let (number, digest) = (self.traffic.next_exchange(), digest.map(Digest));
        let exchange = Exchange { number, pending: None, digest, refused: None, other_receiver: None };
        session.durable.exchanges.insert(packet_id, exchange);
    }

    fn restore_broadcast(&mut self, mut message: Message, receivers: Vec<Receiver>, messages: &mut Messages) {
        // The catalog of this cluster has other revisions.
        let ticket = message.recipient.as_deref().and_then(CommandAddress::parse).map(|address| {
            message.fields_mut().recipient = None;
            Arc::new(Ticket::of(&EncodedMessage::from(&message).view(), CommandAddress { revision: 0, ..address }))
        });
        let client_ids = receivers.iter().map(|receiver| &*receiver.client_id);
        self.queues.plan_sweep(&mut self.sessions, client_ids, message.expires_at_ms.unwrap_or(u64::MAX), &self.step);
        let mut common = None;
        for receiver in receivers {
            let Some(session) = self.sessions.get(&receiver.client_id) else { continue };
            let at_ms = session.durable.queue.backlog().next_time(receiver.stored_at_ms, self.step.now_ms);
            let mut store = |message: &Message| {
                let encoded = EncodedMessage::from(message);
                let stored = messages.entry(encoded.bytes().clone()).or_insert_with(|| {
                    let outline = Outline::of(&encoded.view());
                    Stored::of_encoded(&self.step.spill_buffer, encoded, outline, at_ms)
                });
                stored.clone()
            };
            let stored = match &receiver.shared {
                Some(shared) => {
                    self.sharing.insert(session.client_id.clone());
                    store(&message.clone().with_recipient(member(shared, &receiver.client_id)))
                }
                None => common.get_or_insert_with(|| store(&message)).clone(),
            };
            self.restore_queued(stored, ticket.as_ref(), receiver, at_ms);
        }
    }

    fn restore_queued(&mut self, message: Stored, ticket: Option<&Arc<Ticket>>, receiver: Receiver, at_ms: u64) {
        let Receiver { client_id, qos, retain, identifiers, number, received, .. } = receiver;
        let Some(session) = self.sessions.get_mut(&client_id) else { return };
        let queue = &session.durable.queue;
        let numbers = queue.next()..queue.first().saturating_add(limits::SESSION_SPAN_MAX);
        let number = number.filter(|number| numbers.contains(number) && queue.backlog().is_empty());
        // A command may have been sent since the backup.
        let labels = Labels::new(identifiers, ticket.map(|ticket| Tracking::new(ticket, &client_id, true)));
        let queued = Queued { message, qos, retain, received, labels };
        let mut queue = self.queues.edit(session, &mut self.step);
        match number {
            Some(number) => queue.push_sent(number, queued),
            None => queue.push(queued, at_ms, limits::RUN_BYTES_MAX),
        }
    }

    /// Begins the Session Expiry Interval of some sessions. The order differs between replicas; the result does not.
    pub(crate) fn begin_expiry(&mut self, place: SessionPlace) {
        self.step.work += SessionPlace::STEP;
        let next = self.sessions.change_some(place, SessionPlace::STEP, |session| {
            if session.holder.is_none() && session.expiry_seconds != NEVER && session.durable.expires_at_ms.is_none() {
                let at_ms = self.step.now_ms.saturating_add(u64::from(session.expiry_seconds) * 1000);
                session.durable.expires_at_ms = Some(at_ms);
                self.expiries.insert((at_ms, session.client_id.clone()));
            }
        });
        if let Some(next) = next {
            self.step.defer(Rest::BeginExpiry(next));
        }
    }
}

/// A member of a shared subscription whose client is away.
fn member(subscription: &str, client_id: &str) -> Arc<str> {
    Member { subscription, kind: Kind::Offline, client_id }.text()
}

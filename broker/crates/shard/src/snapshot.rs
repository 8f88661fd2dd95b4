//! Encodes and restores the state of a shard. Equal states have equal bytes on every replica. The state without the
//! queued messages comes first; the messages follow one after the other and are not decoded.

mod backlogs;
mod space;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::encoding::{Chunks, MapChunks};
use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::ClientId;
use mqtt_model::message::{Message, SubscriptionOptions};
use mqtt_model::spill_buffer::{BlobIndex, SpillBuffer};
use mqtt_model::state_machine::Image;
use serde::{Deserialize, Serialize};

use self::backlogs::{Backlogs, BacklogsDraft};
use self::space::SpaceRecord;
use crate::command::{Destination, Holder, Owner, Will};
use crate::limits;
use crate::outbox::leases::{LeaseRecord, MessageLeases};
use crate::outbox::{Digest, Exchange, OnBehalfOf, Outbox, OutboxEntry, Outboxes, Source};
use crate::policy_record::{self, PolicyRecord};
use crate::presence::{Presence, PresenceDraft};
use crate::queue::stored::{Stored, StoredRecord};
use crate::queue::{Queue, Queued, QueuedRecord};
use crate::queue_policy::{ClassNumber, QueuePolicy};
use crate::retained::Retained;
use crate::retained::backlog::RetainedBacklog;
use crate::retained::publisher_epochs::PublisherEpochs;
use crate::session::evictions::Evictions;
use crate::session::shared_subscriptions::Strays;
use crate::session::subscriptions::SESSION_WORK;
use crate::session::wills::{Wills, WillsDraft};
use crate::session::{Durable, Session, SessionPlace};
use crate::small_map::SmallMap;
use crate::state_machine::Shard;
use crate::streams::{Stream, Streams};

/// The first byte of a snapshot. A broker that does not know it stops the replica and logs it. Format 1 has used 4 to 7.
const fn format(version: ClusterVersion) -> u8 {
    match version {
        ClusterVersion::V2 => 6,
        ClusterVersion::V3 => 8,
        ClusterVersion::V4 => 9,
        ClusterVersion::V5 => 10,
    }
}

/// Sessions, queued messages and retained messages that are written before other tasks run.
const STEP_WORK_MAX: usize = limits::APPLY_WORK_MAX / 2;
/// Each counts once more for every so many bytes.
const WORK_BYTES: usize = 64;

/// The layout that a [`Draft`] writes.
#[derive(Deserialize)]
struct State {
    now_ms: u64,
    streams: Streams,
    epochs: u64,
    #[serde(with = "policy_record")]
    queue_policy: QueuePolicy,
    next_relief_ms: u64,
    next_sweep_ms: Option<u64>,
    memory_is_scarce: bool,
    dropped_queue_full: u64,
    wills: Wills,
    evictions: Evictions,
    /// Each message once, even if several queues have it. The bytes of the messages follow in this order.
    messages: Vec<StoredRecord>,
    /// Each session with its queue.
    sessions: Vec<(SessionRecord, Vec<Option<QueuedRecord>>)>,
    exchanges: u64,
    outboxes: Vec<(Destination, u64, Vec<LeavingRecord>)>,
    taken: BTreeMap<Source, Stream>,
    /// The retained messages, with the epochs of their publishers' connections.
    retained: Vec<(Message, u64)>,
    unassigned: Strays,
    publisher_epochs: Vec<(ClientId, u64)>,
    leases: Vec<LeaseRecord>,
}

/// The digests of the open QoS 2 exchanges, by client id and packet id. They follow [`State`] from version 3 on.
type Digests = Vec<(ClientId, u16, Digest)>;

#[derive(Serialize, Deserialize)]
struct SessionRecord {
    client_id: ClientId,
    epoch: u64,
    holder: Option<Holder>,
    expiry_seconds: u32,
    expires_at_ms: Option<u64>,
    receive_maximum: u16,
    was_present: bool,
    owner: Option<Owner>,
    user: Option<Arc<str>>,
    will: Option<Will>,
    subscriptions: SmallMap<SubscriptionOptions>,
    first: u64,
    acknowledged_to: u64,
    swept_ms: u64,
    dropped: u64,
    sent_to: u64,
    exchanges: BTreeMap<u16, Exchange>,
    retained_backlog: RetainedBacklog,
}

/// A message in an outbox. Packet id 0 never names an exchange; with it, `exchange` is the epoch of the connection
/// whose will this is, or 0 for a message without a sender.
#[derive(Serialize, Deserialize)]
struct LeavingRecord {
    message: usize,
    client_id: ClientId,
    packet_id: u16,
    exchange: u64,
}

impl LeavingRecord {
    fn of(message: usize, behalf: &OnBehalfOf) -> LeavingRecord {
        let (client_id, packet_id, exchange) = match behalf {
            OnBehalfOf::Nobody => (ClientId::default(), 0, 0),
            OnBehalfOf::Exchange { client_id, packet_id, number } => (client_id.clone(), *packet_id, *number),
            OnBehalfOf::Over { client_id, epoch } => (client_id.clone(), 0, *epoch),
        };
        LeavingRecord { message, client_id, packet_id, exchange }
    }

    fn behalf(self) -> OnBehalfOf {
        let LeavingRecord { client_id, packet_id, exchange, .. } = self;
        match (packet_id, exchange) {
            (0, 0) => OnBehalfOf::Nobody,
            (0, epoch) => OnBehalfOf::Over { client_id, epoch },
            (packet_id, number) => OnBehalfOf::Exchange { client_id, packet_id, number },
        }
    }
}

impl Shard {
    /// The snapshot, in the order of [`State`].
    fn written(&self, draft: Draft) -> Image {
        let Draft { sessions, mut messages, retained_messages, retained, wills, unassigned, digests, backlogs, .. } =
            draft;
        let mut leaving = |leaving: &OutboxEntry| LeavingRecord::of(messages.place(&leaving.message), &leaving.behalf);
        let outboxes = self.traffic.outboxes.iter();
        let outboxes: Vec<(Destination, u64, Vec<LeavingRecord>)> = outboxes
            .map(|(to, outbox)| (*to, outbox.first, outbox.leaving.iter().map(&mut leaving).collect()))
            .collect();
        let leases = self.leases.records(|message| messages.place(message));
        let backlogs = self.finish_backlogs(backlogs, &mut messages);
        let space = self
            .version
            .has_space_rule()
            .then(|| self.space_record(&mut messages, draft.departures_ms, draft.retained_ms));
        let mut head = Chunks::default();
        head.push(&(
            format(self.version),
            self.now_ms,
            &self.streams,
            self.epochs,
            PolicyRecord::from(&self.queue_policy),
        ));
        head.push(&(self.next_relief_ms, self.next_sweep_ms, self.session_shares.memory_is_scarce));
        head.push(&self.dropped_queue_full);
        self.wills.finish(wills, &mut head);
        head.push(&(&self.evictions, messages.places.all.len()));
        head.extend(messages.records);
        head.push(&self.sessions.len());
        head.extend(sessions);
        head.push(&(self.traffic.exchanges, outboxes, &self.traffic.taken, retained));
        head.extend(retained_messages);
        self.unassigned.finish(unassigned, &mut head);
        head.push(&(self.publisher_epochs.all(), leases));
        if self.version.has_exchange_digests() {
            head.push(&digests);
        }
        if self.version.has_long_queues() {
            head.extend(backlogs);
        }
        if let Some(space) = space {
            head.push(&space);
        }
        if self.version.has_presence() {
            self.presence.finish(draft.presence, &mut head);
        }
        Image { head: head.finish(), kept: messages.places.all }
    }

    /// Writes a session without the items of its queue, and returns the work.
    fn write_session(&self, client_id: ClientId, draft: &mut Draft) -> usize {
        let Some(session) = self.sessions.get(&client_id) else { return 0 };
        let items = session.durable.queue.items().len();
        let digest = |(packet_id, exchange): (&u16, &Exchange)| Some((client_id.clone(), *packet_id, exchange.digest?));
        draft.digests.extend(session.durable.exchanges.iter().filter_map(digest));
        draft.departures_ms.extend(session.is_absent_without_expiry().then_some(session.durable.left_at_ms));
        draft.queue = (items > 0).then_some((client_id, 0));
        let backlog = draft.backlogs.write_session(session, &mut draft.messages) / WORK_BYTES;
        SESSION_WORK
            + backlog
            + session.durable.subscriptions.len()
            + draft.sessions.push(&(record(session), items)) / WORK_BYTES
    }

    /// Writes some items of a queue from index `from` on, and returns the work.
    fn write_queue(&self, client_id: ClientId, from: usize, draft: &mut Draft) -> usize {
        let Some(session) = self.sessions.get(&client_id) else { return 0 };
        let mut work = 0;
        for (index, item) in session.durable.queue.items().iter_from(from) {
            if work >= STEP_WORK_MAX {
                draft.queue = Some((client_id, index));
                break;
            }
            let record = item.as_ref().map(|item| item.record(&mut |message| draft.messages.place(message)));
            work += 1 + draft.sessions.push(&record) / WORK_BYTES;
        }
        work
    }

    /// Writes some retained messages, and returns the work: 0 if none was left.
    fn write_retained(&self, draft: &mut Draft) -> usize {
        let (last, mut work) = (draft.last_topic.clone(), 0);
        for (message, (epoch, stored_ms)) in self.retained.after(last.as_deref()) {
            work += 1 + draft.retained_messages.push(&(message, epoch)) / WORK_BYTES;
            draft.last_topic = Some(message.topic.clone());
            draft.retained_ms.push(stored_ms);
            draft.retained += 1;
            if work >= STEP_WORK_MAX {
                break;
            }
        }
        work
    }

    /// Writes the next part of a snapshot; returns the image after the last.
    pub(crate) fn write_snapshot_part(&self, draft: &mut Draft) -> Option<Image> {
        let mut work = 0;
        while work < STEP_WORK_MAX {
            if !draft.has_all_client_ids {
                let (some, next) = self.sessions.some(draft.place);
                draft.client_ids.extend(some.map(|session| session.client_id.clone()));
                (draft.place, draft.has_all_client_ids) = (next.unwrap_or_default(), next.is_none());
                work += SessionPlace::WORK;
            } else if let Some((client_id, from)) = draft.queue.take() {
                work += self.write_queue(client_id, from, draft);
            } else if let Some(client_id) = draft.client_ids.pop_first() {
                work += self.write_session(client_id, draft);
            } else if let Some(bytes) = self.wills.write_next(&mut draft.wills) {
                work += 1 + bytes / WORK_BYTES;
            } else if let Some(bytes) = self.presence.write_next(&mut draft.presence) {
                work += 1 + bytes / WORK_BYTES;
            } else if let Some(bytes) = self.unassigned.write_next(&mut draft.unassigned) {
                work += 1 + bytes / WORK_BYTES;
            } else if let Some(bytes) = self.write_partition(&mut draft.backlogs, &mut draft.messages) {
                work += 1 + bytes / WORK_BYTES;
            } else {
                match self.write_retained(draft) {
                    0 => return Some(self.written(std::mem::take(draft))),
                    more => work += more,
                }
            }
        }
        None
    }

    /// Replaces the state by that of a snapshot.
    pub(crate) fn restore_snapshot(&mut self, bytes: &Bytes) -> io::Result<()> {
        let invalid = |why: String| io::Error::new(io::ErrorKind::InvalidData, format!("shard snapshot: {why}"));
        let unreadable = |error: postcard::Error| invalid(error.to_string());
        let missing = || invalid("a message is missing".into());
        let (first, rest) = bytes.split_first().ok_or_else(|| invalid("it is empty".into()))?;
        let version = ClusterVersion::ALL.into_iter().find(|version| format(*version) == *first);
        let version =
            version.ok_or_else(|| invalid(format!("version {first} is not known; run the release that wrote it")))?;
        let (state, rest) = postcard::take_from_bytes::<State>(rest).map_err(unreadable)?;
        let (digests, rest) = take_if::<Digests>(version.has_exchange_digests(), rest).map_err(unreadable)?;
        let (backlogs, rest) = take_if::<Backlogs>(version.has_long_queues(), rest).map_err(unreadable)?;
        let (space, rest) = take_if::<SpaceRecord>(version.has_space_rule(), rest).map_err(unreadable)?;
        let (presence, rest) = take_if::<Presence>(version.has_presence(), rest).map_err(unreadable)?;
        let messages = stored(&self.spill_buffer, &state.messages, bytes.slice_ref(rest))
            .ok_or_else(|| invalid("it is longer or shorter than it says".into()))?;
        let mut shard = Shard::on(self.spill_buffer.clone());
        shard.version = version;
        shard.now_ms = state.now_ms;
        if !faults::has(Bug::ForgetStreamsInSnapshots) {
            shard.streams = state.streams;
        }
        shard.epochs = state.epochs;
        shard.queue_policy = state.queue_policy;
        shard.next_relief_ms = state.next_relief_ms;
        shard.next_sweep_ms = state.next_sweep_ms;
        shard.session_shares.memory_is_scarce = state.memory_is_scarce;
        shard.dropped_queue_full = state.dropped_queue_full;
        shard.wills = state.wills;
        shard.evictions = state.evictions;
        shard.presence = presence.unwrap_or_default();
        shard.retained =
            Retained::restored(state.retained, space.as_ref().map_or(&[][..], |space| &space.retained_ms[..]));
        shard.unassigned = state.unassigned;
        shard.publisher_epochs = PublisherEpochs::restored(state.publisher_epochs);
        let mut departures_ms = space.iter().flat_map(|space| &space.departures_ms);
        for (record, queue) in state.sessions {
            let mut session = session(record, queue, &messages).ok_or_else(missing)?;
            session.classify(&shard.queue_policy);
            if session.is_absent_without_expiry()
                && let Some(at_ms @ 1..) = departures_ms.next().copied()
            {
                session.durable.left_at_ms = at_ms;
            }
            shard.sessions.insert(session);
        }
        for (client_id, packet_id, digest) in digests.unwrap_or_default() {
            let exchange =
                shard.sessions.get_mut(&client_id).and_then(|session| session.durable.exchanges.get_mut(&packet_id));
            exchange.ok_or_else(|| invalid("an exchange is missing".into()))?.digest = Some(digest);
        }
        shard.leases = MessageLeases::restored(state.leases, &messages).ok_or_else(missing)?;
        let leaving = |record: LeavingRecord| {
            let message = messages.get(record.message).cloned();
            message.map(|message| OutboxEntry { message, behalf: record.behalf() })
        };
        let mut outboxes = BTreeMap::new();
        for (to, first, records) in state.outboxes {
            let leaving: Option<VecDeque<_>> = records.into_iter().map(leaving).collect();
            outboxes.insert(to, Outbox { first, leaving: leaving.ok_or_else(missing)? });
        }
        shard.traffic = Outboxes::restored(state.exchanges, outboxes, state.taken);
        if let Some(backlogs) = backlogs {
            shard
                .restore_backlogs(backlogs, &messages)
                .ok_or_else(|| invalid("a part of a backlog is missing".into()))?;
        }
        if let Some(space) = space {
            shard.restore_space(space, &messages).ok_or_else(missing)?;
        }
        shard.rebuild();
        *self = shard;
        Ok(())
    }
}

/// A snapshot that is being written: sessions and messages in steps, then the rest at once.
#[derive(Default)]
pub struct Draft {
    /// Where the search for client ids resumes, until it has found all.
    place: SessionPlace,
    has_all_client_ids: bool,
    /// The sessions that are not written yet.
    client_ids: BTreeSet<ClientId>,
    /// The session that was written last, and the index of the next item of its queue.
    queue: Option<(ClientId, usize)>,
    sessions: Chunks,
    digests: Digests,
    departures_ms: Vec<u64>,
    backlogs: BacklogsDraft,
    messages: Messages,
    wills: WillsDraft,
    presence: PresenceDraft,
    unassigned: MapChunks<u64>,
    retained_messages: Chunks,
    retained_ms: Vec<u64>,
    /// Number of retained messages that are written, and the topic of the last.
    retained: usize,
    last_topic: Option<Arc<str>>,
}

#[derive(Default)]
struct Messages {
    places: BlobIndex,
    /// A [`StoredRecord`] for each place.
    records: Chunks,
}

impl Messages {
    fn place(&mut self, message: &Stored) -> usize {
        let (place, new) = self.places.place(message.kept());
        if new {
            self.records.push(&message.record());
        }
        place
    }
}

/// Reads a part that only some versions have.
fn take_if<'b, T: Deserialize<'b>>(is_there: bool, bytes: &'b [u8]) -> postcard::Result<(Option<T>, &'b [u8])> {
    if is_there { postcard::take_from_bytes(bytes).map(|(part, rest)| (Some(part), rest)) } else { Ok((None, bytes)) }
}

/// Reads the messages in `bytes`; `None` if they do not match `records`.
fn stored(spill_buffer: &SpillBuffer, records: &[StoredRecord], mut bytes: Bytes) -> Option<Vec<Stored>> {
    let mut messages = Vec::with_capacity(records.len());
    for record in records {
        let length = record.length as usize;
        if length > bytes.len() {
            return None;
        }
        messages.push(Stored::restored(spill_buffer, record, bytes.split_to(length)));
    }
    bytes.is_empty().then_some(messages)
}

fn record(session: &Session) -> SessionRecord {
    SessionRecord {
        client_id: session.client_id.clone(),
        epoch: session.epoch,
        holder: session.holder,
        expiry_seconds: session.expiry_seconds,
        expires_at_ms: session.durable.expires_at_ms,
        receive_maximum: session.receive_maximum,
        was_present: session.was_present,
        owner: session.owner.clone(),
        user: session.durable.user.clone(),
        will: session.durable.will.as_deref().cloned(),
        subscriptions: session.durable.subscriptions.clone(),
        first: session.durable.queue.first(),
        acknowledged_to: session.durable.queue.acknowledged_to(),
        swept_ms: session.durable.queue.swept_ms(),
        dropped: session.durable.dropped,
        sent_to: session.durable.sent_to,
        exchanges: (*session.durable.exchanges).clone(),
        retained_backlog: (*session.durable.retained_backlog).clone(),
    }
}

fn session(record: SessionRecord, queue: Vec<Option<QueuedRecord>>, messages: &[Stored]) -> Option<Session> {
    let items = queue.into_iter().map(|item| match item {
        None => Some(None),
        Some(item) => Queued::restored(item, messages).map(Some),
    });
    let durable = Durable {
        will: record.will.map(Box::new),
        expires_at_ms: record.expires_at_ms,
        queue: Queue::restored(record.first, items.collect::<Option<_>>()?, record.acknowledged_to, record.swept_ms)
            .into(),
        dropped: record.dropped,
        user: record.user,
        sent_to: record.sent_to,
        exchanges: record.exchanges.into(),
        retained_backlog: record.retained_backlog.into(),
        ..Durable::subscribed(record.subscriptions)
    };
    Some(Session {
        client_id: record.client_id,
        epoch: record.epoch,
        holder: record.holder,
        expiry_seconds: record.expiry_seconds,
        receive_maximum: record.receive_maximum,
        was_present: record.was_present,
        owner: record.owner,
        class: ClassNumber::default(),
        durable: durable.into(),
    })
}

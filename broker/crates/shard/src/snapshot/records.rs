//! The records of a snapshot for the shard's own fields, its sessions and its outboxes.

use std::collections::BTreeMap;
use std::sync::Arc;

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::ClientId;
use mqtt_model::message::SubscriptionOptions;
use serde::{Deserialize, Serialize};

use crate::command::{Destination, Holder, Owner, Will};
use crate::outbox::{Exchange, OnBehalfOf, Outbox, OutboxEntry, Outboxes, Source};
use crate::policy_record;
use crate::queue::stored::Stored;
use crate::queue::{Losses, Queue, Queued, SessionQueues};
use crate::queue_policy::{ClassNumber, QueuePolicy};
use crate::retained::backlog::RetainedBacklog;
use crate::session::{Durable, Session};
use crate::small_map::SmallMap;
use crate::state_machine::Shard;
use crate::streams::{Stream, Streams};

#[derive(Serialize, Deserialize)]
pub(super) struct Header {
    now_ms: u64,
    streams: Streams,
    epochs: u64,
    #[serde(with = "policy_record")]
    queue_policy: QueuePolicy,
    next_relief_ms: u64,
    next_sweep_ms: Option<u64>,
    memory_is_scarce: bool,
    dropped_queue_full: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) struct SessionRecord {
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
    dropped: Losses,
    sent_to: u64,
    exchanges: BTreeMap<u16, Exchange>,
    retained_backlog: RetainedBacklog,
}

#[derive(Serialize, Deserialize)]
pub(super) struct OutboxesRecord {
    exchanges: u64,
    outboxes: Vec<(Destination, u64, Vec<LeavingRecord>)>,
    taken: BTreeMap<Source, Stream>,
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

impl Header {
    pub(super) fn of(shard: &Shard) -> Header {
        Header {
            now_ms: shard.step.now_ms,
            streams: shard.streams.clone(),
            epochs: shard.epochs,
            queue_policy: shard.queues.policy().clone(),
            next_relief_ms: shard.next_relief_ms,
            next_sweep_ms: shard.queues.full_sweep_ms,
            memory_is_scarce: shard.session_shares.memory_is_scarce,
            dropped_queue_full: shard.queues.totals().ends.full(),
        }
    }

    pub(super) fn restore(self, shard: &mut Shard) {
        shard.step.now_ms = self.now_ms;
        if !faults::has(Bug::ForgetStreamsInSnapshots) {
            shard.streams = self.streams;
        }
        shard.epochs = self.epochs;
        shard.queues = SessionQueues::restored(self.queue_policy, self.next_sweep_ms, self.dropped_queue_full);
        shard.next_relief_ms = self.next_relief_ms;
        shard.session_shares.memory_is_scarce = self.memory_is_scarce;
    }
}

impl SessionRecord {
    pub(super) fn of(session: &Session) -> SessionRecord {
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
            retained_backlog: session.durable.unpacked_retained_backlog().into_owned(),
        }
    }

    pub(super) fn restore(self, items: Vec<Option<Queued>>) -> Session {
        let mut durable = Durable {
            will: self.will.map(Box::new),
            expires_at_ms: self.expires_at_ms,
            queue: Queue::restored(self.first, items, self.acknowledged_to, self.swept_ms).into(),
            dropped: self.dropped,
            user: self.user,
            sent_to: self.sent_to,
            exchanges: self.exchanges.into(),
            retained_backlog: self.retained_backlog.into(),
            ..Durable::subscribed(self.subscriptions)
        };
        if self.holder.is_none() {
            durable.pack_retained_backlog();
        }
        Session {
            client_id: self.client_id,
            epoch: self.epoch,
            holder: self.holder,
            expiry_seconds: self.expiry_seconds,
            receive_maximum: self.receive_maximum,
            was_present: self.was_present,
            owner: self.owner,
            class: ClassNumber::default(),
            durable: durable.into(),
        }
    }
}

impl OutboxesRecord {
    /// `place` returns the index of a message.
    pub(super) fn of(traffic: &Outboxes, place: &mut impl FnMut(&Stored) -> usize) -> OutboxesRecord {
        let mut leaving = |leaving: &OutboxEntry| LeavingRecord::of(place(&leaving.message.stored()), &leaving.behalf);
        let outboxes = traffic.outboxes.iter();
        let outboxes =
            outboxes.map(|(to, outbox)| (*to, outbox.first, outbox.leaving.iter().map(&mut leaving).collect()));
        OutboxesRecord { exchanges: traffic.exchanges, outboxes: outboxes.collect(), taken: traffic.taken.clone() }
    }

    pub(super) fn message_indexes(&mut self) -> impl Iterator<Item = &mut usize> {
        self.outboxes.iter_mut().flat_map(|(.., leaving)| leaving).map(|leaving| &mut leaving.message)
    }

    /// `None` if a message is missing.
    pub(super) fn restore(self, messages: &[Stored]) -> Option<Outboxes> {
        let leaving = |record: LeavingRecord| {
            Some(OutboxEntry { message: messages.get(record.message)?.clone().into(), behalf: record.behalf() })
        };
        let mut outboxes = BTreeMap::new();
        for (to, first, records) in self.outboxes {
            outboxes.insert(to, Outbox { first, leaving: records.into_iter().map(leaving).collect::<Option<_>>()? });
        }
        Some(Outboxes::restored(self.exchanges, outboxes, self.taken))
    }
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

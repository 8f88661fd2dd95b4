//! Builds a shard from its snapshot, and frees the one that it replaces, in steps.

use std::{io, mem};

use bytes::Bytes;
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::ClientId;
use mqtt_model::message::QoS;
use mqtt_model::shared_subscription::shared_filter;
use mqtt_model::steps::{StepBudget, Steps};
use serde::de::DeserializeOwned;

use super::reader::{Reader, invalid};
use super::records::{Header, OutboxesRecord, SessionRecord};
use super::{STEP_WORK_MAX, WORK_BYTES, format};
use crate::broadcasts::Broadcasts;
use crate::legacy::Capabilities;
use crate::outbox::Exchange;
use crate::outbox::leases::MessageLeases;
use crate::presence::Presence;
use crate::queue::aside::{Aside, AsideRecord};
use crate::queue::postponement::Postponements;
use crate::queue::stored::{Stored, StoredRecord};
use crate::queue::{Queued, QueuedRecord};
use crate::retained::entry::{RetainedEntry, RetainedRecord};
use crate::retained::publisher_epochs::PublisherEpochs;
use crate::session::shared_subscriptions::Strays;
use crate::session::subscriptions::filter_work;
use crate::session::wills::Wills;
use crate::state_machine::Shard;
use crate::users::Users;

/// The shard of a snapshot, on the spill buffer of `replaced`.
pub(crate) fn load(replaced: &Shard, bytes: Bytes) -> Steps<io::Result<Shard>> {
    let mut shard = Shard::on(replaced.step.spill_buffer.clone());
    Steps::new(STEP_WORK_MAX, async move |budget| {
        let mut reader = Reader::new(&bytes, budget);
        let client_ids = shard.load_parts(&mut reader).await?;
        shard.rebuild(client_ids, &mut reader.finish()?).await;
        Ok(shard)
    })
}

/// Frees the parts of a shard that grow with the number of its clients.
pub(super) fn dismantle(shard: &mut Shard) -> Steps<()> {
    let sessions = mem::take(&mut shard.sessions).into_values();
    let subscribers = mem::take(&mut shard.matching).into_subscribers();
    let swept = shard.queues.take_sweeps();
    let publishers = mem::take(&mut shard.publisher_epochs).into_client_ids();
    let users = mem::take(&mut shard.users.table).into_rows();
    let restricted = mem::take(&mut shard.restrictions).into_client_ids();
    let (retained, expiries) = (shard.retained.take_entries(), mem::take(&mut shard.expiries));
    Steps::new(STEP_WORK_MAX, async move |mut budget| {
        for session in sessions {
            budget.spend(1 + session.durable.subscriptions.len() + session.durable.queue.items().len()).await;
        }
        budget.drop_all(subscribers.chain(swept).chain(restricted)).await;
        budget.drop_all(publishers).await;
        budget.drop_all(retained).await;
        budget.drop_all(expiries).await;
        budget.drop_all(users).await;
    })
}

impl Shard {
    /// Decodes a snapshot into an empty shard, and returns the client ids in order.
    async fn load_parts(&mut self, reader: &mut Reader<'_>) -> io::Result<Vec<ClientId>> {
        let first: u8 = reader.value().await.map_err(|_| invalid("it is empty"))?;
        let version = ClusterVersion::ALL.into_iter().find(|version| format(*version) == first);
        self.step.version =
            version.ok_or_else(|| invalid(format!("version {first} is not known; run the release that wrote it")))?;
        reader.value::<Header>().await?.restore(self);
        self.wills = Wills::read(reader).await?;
        self.evictions = reader.value().await?;
        if self.step.version.has_orderly_takeovers() {
            self.evictions.successors = reader.collect().await?;
        }
        let messages = self.load_messages(reader).await?;
        let client_ids = self.load_sessions(reader, &messages).await?;
        self.traffic = reader.value::<OutboxesRecord>().await?.restore(&messages).ok_or_else(missing)?;
        let mut retained = Vec::new();
        for _ in 0..reader.value::<usize>().await? {
            retained.push(reader.encoded::<RetainedRecord<'_>>().await?);
        }
        self.unassigned = Strays::read(reader).await?;
        self.publisher_epochs = PublisherEpochs::read(reader).await?;
        self.leases = MessageLeases::restored(reader.collect().await?, &messages).ok_or_else(missing)?;
        if self.step.version.has_exchange_digests() {
            self.load_exchange_parts(reader, |exchange, digest| exchange.digest = Some(digest)).await?;
        }
        if self.step.version.has_long_queues() {
            self.load_backlogs(reader, &messages).await?;
        }
        let mut retained_ms: Vec<u64> = Vec::new();
        if self.step.version.has_space_rule() {
            self.restore_space(reader.value().await?, &messages).ok_or_else(missing)?;
            self.load_departures(reader, &client_ids).await?;
            retained_ms = reader.collect().await?;
        }
        // They count for the quotas, which are known by now.
        for (index, record) in retained.into_iter().enumerate() {
            reader.budget.spend(1 + record.len() / WORK_BYTES).await;
            self.retained.add(RetainedEntry::restored(record, retained_ms.get(index).copied().unwrap_or(0)));
        }
        if self.step.version.has_presence() {
            self.presence = Presence::read(reader).await?;
        }
        // Cluster version 6 has added all of these.
        if self.step.version.has_pending_broadcasts() {
            self.broadcasts = reader.value::<Broadcasts<usize>>().await?.restore(&messages).ok_or_else(missing)?;
            self.load_sweeps(reader, &client_ids).await?;
            self.session_shares.scarce_bytes_max = reader.value().await?;
            self.space.restore_holder_limits(reader.value().await?);
            self.load_exchange_parts(reader, |exchange, to| exchange.refused = Some(to)).await?;
            self.restrictions.read_rules = reader.collect().await?;
            self.message_queues.restore_rejections(reader.collect().await?);
            self.queues.restore_postponements(Postponements::restored(reader.collect().await?));
        }
        // Cluster version 7 has added all of these.
        if self.step.version.has_fixed_reserves() {
            (self.space.reserves, self.space.absences, self.refusals) = reader.value().await?;
            self.load_exchange_parts(reader, |exchange, other| exchange.other_receiver = Some(other)).await?;
            self.presence.read_client_events(reader).await?;
            self.users = Users::read(reader).await?;
        }
        if self.step.version.has_suspended_subscriptions() {
            self.restrictions.read(reader, self.step.version).await?;
        }
        if self.step.version.has_set_aside_messages() {
            self.load_queue_extras(reader, &messages).await?;
        }
        if self.step.version.has_receipts() {
            self.load_commands(reader, &messages).await?;
        }
        reader.budget.drop_all(messages).await;
        Ok(client_ids)
    }

    async fn load_messages(&self, reader: &mut Reader<'_>) -> io::Result<Vec<Stored>> {
        let records: Vec<StoredRecord> = reader.collect().await?;
        let mut bytes = reader.take_last(records.iter().map(|record| record.length as usize).sum())?;
        let mut messages = Vec::with_capacity(records.len());
        for record in records {
            messages.push(Stored::restored(&self.step.spill_buffer, &record, bytes.split_to(record.length as usize)));
            reader.budget.spend(1).await;
        }
        Ok(messages)
    }

    async fn load_sessions(&mut self, reader: &mut Reader<'_>, messages: &[Stored]) -> io::Result<Vec<ClientId>> {
        let mut client_ids = Vec::new();
        for _ in 0..reader.value::<usize>().await? {
            let (record, count): (SessionRecord, usize) = reader.value().await?;
            let mut items = Vec::new();
            for _ in 0..count {
                let item: Option<QueuedRecord> = reader.value().await?;
                items.push(item.map(|item| Queued::restored(item, messages).ok_or_else(missing)).transpose()?);
            }
            let mut session = record.restore(items);
            session.classify(self.queues.policy());
            client_ids.push(session.client_id.clone());
            self.sessions.insert(session);
        }
        Ok(client_ids)
    }

    /// Reads a section that has one more part of some exchanges.
    async fn load_exchange_parts<T: DeserializeOwned>(
        &mut self,
        reader: &mut Reader<'_>,
        set: impl Fn(&mut Exchange, T),
    ) -> io::Result<()> {
        for _ in 0..reader.value::<usize>().await? {
            let (client_id, packet_id, part): (ClientId, u16, T) = reader.value().await?;
            let exchange =
                self.sessions.get_mut(&client_id).and_then(|session| session.durable.exchanges.get_mut(&packet_id));
            set(exchange.ok_or_else(|| invalid("an exchange is missing"))?, part);
        }
        Ok(())
    }

    async fn load_queue_extras(&mut self, reader: &mut Reader<'_>, messages: &[Stored]) -> io::Result<()> {
        for _ in 0..reader.value::<usize>().await? {
            let (client_id, confirmed_to, aside): (ClientId, u64, Option<AsideRecord>) = reader.value().await?;
            let aside = aside.map(|record| Aside::restored(record, messages).ok_or_else(missing)).transpose()?;
            let session = self.sessions.get_mut(&client_id).ok_or_else(|| invalid("a session is missing"))?;
            self.queues.restore_extras(session, confirmed_to, aside);
        }
        Ok(())
    }

    async fn load_commands(&mut self, reader: &mut Reader<'_>, messages: &[Stored]) -> io::Result<()> {
        (self.queues.receipts, self.broadcasts.tickets) = reader.value().await?;
        for _ in 0..reader.value::<usize>().await? {
            let (client_id, records): (ClientId, _) = reader.value().await?;
            let session = self.sessions.get_mut(&client_id).ok_or_else(|| invalid("a session is missing"))?;
            self.queues.restore_commands(session, records, messages).ok_or_else(missing)?;
        }
        Ok(())
    }

    async fn load_departures(&mut self, reader: &mut Reader<'_>, client_ids: &[ClientId]) -> io::Result<()> {
        let mut departures_ms = reader.collect::<Vec<u64>>().await?.into_iter();
        for client_id in client_ids {
            if let Some(session) = self.sessions.get_mut(client_id).filter(|session| session.is_absent_without_expiry())
                && let Some(at_ms @ 1..) = departures_ms.next()
            {
                session.durable.left_at_ms = at_ms;
            }
            reader.budget.spend(1).await;
        }
        Ok(())
    }

    async fn load_sweeps(&mut self, reader: &mut Reader<'_>, client_ids: &[ClientId]) -> io::Result<()> {
        let mut client_ids = client_ids.iter();
        let plan = |at_seconds: u32| {
            let planned = client_ids.next().filter(|_| at_seconds > 0);
            if let Some(session) = planned.and_then(|client_id| self.sessions.get_mut(client_id)) {
                self.queues.restore_sweep(session, at_seconds);
            }
        };
        reader.each(plan).await
    }

    /// Computes the indexes and totals, which no snapshot has.
    async fn rebuild(&mut self, client_ids: Vec<ClientId>, budget: &mut StepBudget) {
        self.space.follow(self.queues.policy());
        self.queues.begin_counting(&self.space, self.step.version);
        self.wills.index_unpublished(self.step.now_ms);
        for client_id in client_ids {
            budget.spend(self.index_subscriptions(&client_id) + self.index_session(client_id)).await;
        }
        self.message_queues.routes().iter().for_each(|route| _ = self.wanted.insert(route));
        self.wills.index.add_copies(&self.traffic);
    }

    /// Returns the work, as does the next.
    fn index_subscriptions(&mut self, client_id: &ClientId) -> usize {
        let Some(durable) = self.sessions.get_mut(client_id).and_then(|session| session.durable.if_any()) else {
            return 0;
        };
        let (mut work, mut effects) = (0, Vec::new());
        durable.subscriptions.share_names(|filter, options| {
            work += filter_work(&filter);
            if shared_filter(&filter).is_some() {
                self.sharing.insert(client_id.clone());
                return filter;
            }
            if options.qos > QoS::AtMostOnce {
                self.wanted.insert(&filter);
            }
            self.matching.subscribe(filter, client_id, *options, &mut effects)
        });
        work
    }

    fn index_session(&mut self, client_id: ClientId) -> usize {
        let Some(session) = self.sessions.get(&client_id) else { return 0 };
        let queue = &session.durable.queue;
        self.session_shares.add(session);
        if queue.has_shared() || queue.backlog().has_addressed() || queue.aside().has_shared() {
            // It may have unsubscribed since.
            self.sharing.insert(client_id.clone());
        }
        session.members(self.restrictions.of(&client_id)).for_each(|member| _ = self.wanted.insert(&member));
        self.expiries.extend(session.durable.expires_at_ms.map(|at_ms| (at_ms, client_id)));
        if let Some((will, holder)) = session.durable.will.as_ref().zip(session.holder) {
            self.wills.hold(will, session.epoch, holder.origin);
        }
        self.queues.count_restored(session);
        1 + queue.swept_items()
    }
}

fn missing() -> io::Error {
    invalid("a message is missing")
}

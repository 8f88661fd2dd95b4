//! Wills whose connection has ended: those that wait for their delay, and those that are due and not published yet.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Bound;
use std::sync::Arc;

use mqtt_model::faults::{self, Bug};
use mqtt_model::flow::Amount;
use mqtt_model::identity::{ClientId, NodeIncarnation, Principal};
use mqtt_model::message::Message;
use serde::{Deserialize, Serialize};

use crate::backup::Record;
use crate::command::{ClientEpoch, Effect, Holder, Will};
use crate::limits;
use crate::session::will_index::WillIndex;
use crate::shares::Shares;
use crate::snapshot::Reader;
use crate::snapshot::cow_map::{CowMap, PartDraft};
use crate::state_machine::Shard;

#[derive(Debug, Default, PartialEq)]
pub(crate) struct Wills {
    waiting: CowMap<ClientEpoch, Waiting>,
    /// Wills that wait for their delay, by time.
    by_time: BTreeSet<(u64, ClientEpoch)>,
    /// Wills that are due: their receivers are not known yet.
    due: CowMap<ClientEpoch, Due>,
    /// Number of copies of wills in outboxes, by client id; never 0.
    leaving: BTreeMap<ClientId, u32>,
    /// The usage of each user: these wills, and those of connected clients.
    shares: Shares,
    pub index: WillIndex,
}

/// The limit of all wills of a shard.
const MOST: Amount = Amount { items: usize::MAX, bytes: limits::SHARD_WILLS_BYTES_MAX };

fn amount(message: &Message) -> Amount {
    Amount::item(message.size())
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Waiting {
    message: Message,
    due_ms: u64,
    expiry_seconds: Option<u32>,
    author: Principal,
}

/// A will that is due.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Due {
    message: Message,
    author: Principal,
}

impl Wills {
    /// Whether there is room for the will of a connecting client, in place of the one that its session has or that waits.
    pub(crate) fn admits(&self, client_id: &ClientId, new: &Will, old: Option<&Will>) -> bool {
        let range = (client_id.clone(), 0)..=(client_id.clone(), u64::MAX);
        let waiting = || self.waiting.range(range).next().map(|(_, waiting)| (&waiting.author, &waiting.message));
        let old = old.map(|old| (&old.author, &old.message)).or_else(waiting);
        let old = old.map(|(author, message)| (author.user.as_ref(), amount(message)));
        self.shares.admit(new.author.user.as_ref(), amount(&new.message), old, MOST).is_ok()
    }

    /// The size of all wills, also those of connected clients.
    pub(crate) fn bytes(&self) -> usize {
        self.shares.all().bytes
    }

    /// A session has this will now.
    pub(crate) fn hold(&mut self, will: &Will, epoch: u64, node: NodeIncarnation) {
        self.index.connect(epoch, &will.message.topic, node);
        self.shares.add(will.author.user.as_ref(), amount(&will.message));
    }

    /// The will of a session is discarded.
    pub(crate) fn discard(&mut self, will: &Will, epoch: u64, holder: Option<Holder>) {
        self.index.disconnect(epoch, &will.message.topic, holder.map(|holder| holder.origin));
        self.index.remove(epoch);
        self.shares.subtract(will.author.user.as_ref(), amount(&will.message));
    }

    /// Begins a snapshot of the wills as they are now.
    pub(crate) fn draft(shard: &Shard) -> PartDraft {
        PartDraft::default()
            .with_map(shard, |shard| &shard.wills.waiting)
            .with_map(shard, |shard| &shard.wills.due)
            .with_value(shard.wills.leaving.clone())
    }

    /// Restores the wills of a snapshot. Those of connected clients are [held](Wills::hold) again afterwards.
    pub(crate) async fn read(reader: &mut Reader<'_>) -> io::Result<Wills> {
        let mut wills = Wills::default();
        let add_waiting = |(key, will): (ClientEpoch, Waiting)| {
            wills.shares.add(will.author.user.as_ref(), amount(&will.message));
            wills.by_time.insert((will.due_ms, key.clone()));
            wills.waiting.insert(key, will);
        };
        reader.each(add_waiting).await?;
        let add_due = |(key, will): (ClientEpoch, Due)| {
            wills.shares.add(will.author.user.as_ref(), amount(&will.message));
            wills.due.insert(key, will);
        };
        reader.each(add_due).await?;
        wills.leaving = reader.collect().await?;
        Ok(wills)
    }

    /// Adds the wills that wait or are due to the index, after a snapshot was restored.
    pub(crate) fn index_unpublished(&mut self, now_ms: u64) {
        let waiting = self.waiting.iter().map(|(key, will)| (key.1, &will.message, will.due_ms <= now_ms));
        for (epoch, message, is_due) in waiting.chain(self.due.iter().map(|(key, will)| (key.1, &will.message, true))) {
            self.index.disconnect(epoch, &message.topic, None);
            if is_due {
                self.index.fall_due(epoch);
            }
        }
    }

    /// The connection of a session has ended, and its will waits for its delay.
    pub(crate) fn put(&mut self, client_id: ClientId, epoch: u64, holder: Option<Holder>, will: Will, now_ms: u64) {
        self.index.disconnect(epoch, &will.message.topic, holder.map(|holder| holder.origin));
        if will.delay_seconds == 0 {
            self.index.fall_due(epoch);
        }
        let due_ms = now_ms.saturating_add(u64::from(will.delay_seconds) * 1000);
        let (key, Will { message, expiry_seconds, author, .. }) = ((client_id, epoch), will);
        self.by_time.insert((due_ms, key.clone()));
        self.waiting.insert(key, Waiting { message, due_ms, expiry_seconds, author });
    }

    /// The wills of ended connections as the records of a backup. Their times count from `now_ms`.
    pub(crate) fn export(&self, now_ms: u64) -> impl Iterator<Item = Record> {
        let seconds_until = move |at_ms: u64| at_ms.saturating_sub(now_ms).div_ceil(1000) as u32;
        let due = self.due.iter().map(move |(key, will)| {
            let Due { message, author } = will.clone();
            let expiry_seconds = message.expires_at_ms.map(seconds_until);
            (key, Will { message, delay_seconds: 0, expiry_seconds, author })
        });
        let waiting = self.waiting.iter().map(move |(key, will)| {
            let Waiting { message, due_ms, expiry_seconds, author } = will.clone();
            (key, Will { message, delay_seconds: seconds_until(due_ms), expiry_seconds, author })
        });
        let record = |(key, will): (&ClientEpoch, Will)| Record::Will { client_id: key.0.clone(), will: will.into() };
        due.chain(waiting).map(record)
    }

    /// Takes the will of a backup. If it is due before the restore is complete, it stays so: only a worker that serves finds its receivers.
    pub(crate) fn restore(&mut self, client_id: ClientId, epoch: u64, will: Will, now_ms: u64) {
        self.shares.add(will.author.user.as_ref(), amount(&will.message));
        self.put(client_id, epoch, None, will, now_ms);
    }

    /// The session continues: drops the will that waits for its delay ([MQTT-3.1.3-9]).
    pub(crate) fn cancel(&mut self, client_id: &ClientId) {
        for key in self.waiting_of(client_id) {
            if let Some(will) = self.waiting.remove(&key) {
                self.shares.subtract(will.author.user.as_ref(), amount(&will.message));
                self.index.remove(key.1);
                self.by_time.remove(&(will.due_ms, key));
            }
        }
    }

    /// The session has ended: a will need not wait for its delay any more (section 3.1.3.2.2).
    pub(crate) fn hasten(&mut self, client_id: &ClientId, now_ms: u64) {
        for key in self.waiting_of(client_id) {
            if let Some(will) = self.waiting.get_mut(&key).filter(|will| will.due_ms > now_ms) {
                self.by_time.remove(&(will.due_ms, key.clone()));
                will.due_ms = now_ms;
                self.index.fall_due(key.1);
                self.by_time.insert((now_ms, key));
            }
        }
    }

    /// Removes and returns a due will, with the user name of its client.
    pub(crate) fn fire(&mut self, client_id: &ClientId, epoch: u64) -> Option<(Message, Option<Arc<str>>)> {
        let key = (client_id.clone(), epoch);
        if faults::has(Bug::RepeatWills) {
            return self.due.get(&key).map(|due| (due.message.clone(), due.author.user.clone()));
        }
        let Due { message, author } = self.due.remove(&key)?;
        self.shares.subtract(author.user.as_ref(), amount(&message));
        Some((message, author.user))
    }

    /// Adds this many copies of a client's will to the outboxes.
    pub(crate) fn leave(&mut self, client_id: &ClientId, epoch: u64, copies: u32) {
        self.index.count_copies(epoch, |before| before + copies);
        if copies > 0 {
            *self.leaving.entry(client_id.clone()).or_default() += copies;
        }
    }

    /// One copy has arrived, or its destination has gone.
    pub(crate) fn arrive(&mut self, client_id: &ClientId, epoch: u64) {
        self.index.count_copies(epoch, |copies| copies.saturating_sub(1));
        if let Some(copies) = self.leaving.get_mut(client_id) {
            *copies = copies.saturating_sub(1);
            if *copies == 0 {
                self.leaving.remove(client_id);
            }
        }
    }

    /// Whether a will of this client is due and has not reached all receivers.
    pub(crate) fn is_in_flight(&self, client_id: &ClientId) -> bool {
        let range = (client_id.clone(), 0)..=(client_id.clone(), u64::MAX);
        self.leaving.contains_key(client_id) || self.due.range(range).next().is_some()
    }

    /// The will of a client is due if its delay is over.
    pub(crate) fn fall_due(&mut self, client_id: &ClientId, now_ms: u64, effects: &mut Vec<Effect>) {
        for key in self.waiting_of(client_id) {
            if self.waiting.get(&key).is_some_and(|will| will.due_ms <= now_ms) {
                effects.extend(self.publish(key, now_ms));
            }
        }
    }

    /// The next will whose delay is over.
    pub(crate) fn next_due(&mut self, now_ms: u64) -> Option<Effect> {
        let (_, key) = self.by_time.first().filter(|(due_ms, _)| *due_ms <= now_ms).cloned()?;
        self.publish(key, now_ms)
    }

    /// A will is due: gives its effect, once.
    fn publish(&mut self, key: ClientEpoch, now_ms: u64) -> Option<Effect> {
        let Waiting { mut message, due_ms, expiry_seconds, author } = self.waiting.remove(&key)?;
        self.by_time.remove(&(due_ms, key.clone()));
        self.index.fall_due(key.1);
        // The expiry counts from the publication (section 3.1.3.2.4).
        message.fields_mut().expires_at_ms =
            expiry_seconds.map(|seconds| now_ms.saturating_add(u64::from(seconds) * 1000));
        let due = Due { message, author };
        let effect = effect(&key, &due);
        self.due.insert(key, due);
        Some(effect)
    }

    /// Some of the wills that are due and not published, in order and after one of them, for a new leader.
    pub(crate) fn due(&self, after: Option<&ClientEpoch>) -> Vec<Effect> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let due = self.due.range((from, Bound::Unbounded)).take(limits::UNFINISHED_PAGE_ITEMS);
        due.map(|(key, due)| effect(key, due)).collect()
    }

    /// When the next will becomes due.
    pub(crate) fn next_due_ms(&self) -> Option<u64> {
        self.by_time.first().map(|(due_ms, _)| *due_ms)
    }

    fn waiting_of(&self, client_id: &ClientId) -> Vec<ClientEpoch> {
        let range = (client_id.clone(), 0)..=(client_id.clone(), u64::MAX);
        self.waiting.range(range).map(|(key, _)| key.clone()).collect()
    }
}

fn effect((client_id, epoch): &ClientEpoch, due: &Due) -> Effect {
    let (message, author) = (due.message.clone(), due.author.clone());
    Effect::Will { client_id: client_id.clone(), epoch: *epoch, message, author }
}

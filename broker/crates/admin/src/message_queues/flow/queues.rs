//! What the queues still keep of a topic, and the state of each message in each group.
//!
//! A topic has one partition in each queue, and its dead letters one in each dead-letter queue. A message keeps its id on all its ways,
//! which joins what the searches find. A queue keeps its messages when its filters change, and a dead letter stays where it is when its
//! group gets another dead-letter queue, so the declarations only say where most of the search goes.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use mqtt_admin_api::flow::{FlowGroup, FlowMessage, FlowQueue, MessageState, StateInGroup};
use mqtt_model::trie::levels::matches;
use mqtt_shard::message_queue::{
    DeclaredQueue, GroupDeclaration, PartitionId, PartitionStatus, Query, QueuedMessage, Start,
};
use tokio::time::timeout;

use crate::limits::{
    QUEUE_PARTITION_WAIT, SEARCH_BYTES_MAX, SEARCH_FORMER_BYTES_MAX, SEARCH_OLDEST_MESSAGES, TREE_PAYLOAD_BYTES_MAX,
};
use crate::message_queues::access::{Access, Unanswered};
use crate::message_queues::replay::shown;
use crate::message_queues::search::{ALL_OFFSETS, Budget, Found, Selection, in_turns, newest};

/// The search for the newest messages of one topic.
pub(super) struct TopicSearch<'a> {
    pub access: &'a Access<'a>,
    pub topic: &'a str,
    pub selection: &'a Selection,
    /// The most messages of each queue.
    pub limit: usize,
}

/// The dead letters of the topic, by the name of their dead-letter queue.
type Dead = BTreeMap<Arc<str>, Found>;

/// What was found of a topic in one queue.
struct Sightings<'q> {
    queue: &'q DeclaredQueue,
    partition: PartitionId,
    own: Found,
    dead: &'q Dead,
}

/// Whether the filters of a queue match a topic.
pub(super) fn stores(queue: &DeclaredQueue, topic: &str) -> bool {
    queue.declaration.stored_filters().iter().any(|filter| matches(filter.as_bytes(), topic.as_bytes()))
}

impl TopicSearch<'_> {
    /// The queues that store the topic and the others that still have it, and the names of those that did not answer.
    pub(super) async fn through(
        &self,
        storing: &[&DeclaredQueue],
        others: &[&DeclaredQueue],
    ) -> (Vec<FlowQueue>, Vec<String>) {
        let groups = Vec::from_iter(storing.iter().flat_map(|queue| &queue.declaration.groups));
        let (used, unused): (Vec<_>, Vec<_>) =
            storing.iter().chain(others).copied().filter(|queue| queue.declaration.dead_letters).partition(|dead| {
                groups.iter().any(|group| group.dead_letter_queue.as_ref() == Some(&dead.declaration.name))
            });
        let budget = share(SEARCH_BYTES_MAX / 2, storing.len(), self.limit);
        let letters = self.limit * groups.len().max(1);
        let (own, former, mut dead, mut former_dead) = tokio::join!(
            in_turns(Vec::from_iter(storing.iter().map(|queue| self.newest_in(queue, budget)))),
            self.in_former(others),
            self.dead_letters(&used, share(SEARCH_BYTES_MAX / 2, used.len(), letters)),
            self.dead_letters(&unused, share(SEARCH_FORMER_BYTES_MAX, unused.len(), letters)),
        );
        dead.append(&mut former_dead);
        let (mut sighted, mut missing) = (Vec::new(), Vec::new());
        for (queue, own) in storing.iter().copied().zip(own.into_iter().map(Result::ok)).chain(former) {
            match own {
                Some(own) => sighted.push(Sightings { queue, partition: self.partition_in(queue), own, dead: &dead }),
                None => missing.push(format!("queue {}", queue.declaration.name)),
            }
        }
        sighted.retain(|one| stores(one.queue, self.topic) || one.all().next().is_some());
        (in_turns(Vec::from_iter(sighted.iter().map(|one| self.describe(one)))).await, missing)
    }

    /// Searches those of the queues with other filters that may have had this topic. `None` for one that did not answer.
    async fn in_former<'q>(&self, others: &[&'q DeclaredQueue]) -> Vec<(&'q DeclaredQueue, Option<Found>)> {
        let others = Vec::from_iter(others.iter().copied().filter(|queue| !queue.declaration.dead_letters));
        let oldest = in_turns(Vec::from_iter(others.iter().map(|queue| self.oldest_in(queue)))).await;
        // A restore declares each queue anew, so then only its messages show that it had other filters.
        let (changed, unchanged): (Vec<_>, Vec<_>) = others
            .into_iter()
            .zip(oldest)
            .partition(|(queue, (_, has_foreign))| *has_foreign || queue.revision != queue.id.0);
        let budget = share(SEARCH_FORMER_BYTES_MAX, changed.len(), self.limit);
        let searches = Vec::from_iter(changed.iter().map(|(queue, _)| self.in_time(self.newest_in(queue, budget))));
        let answers = in_turns(searches).await;
        let searched = changed.into_iter().zip(answers).map(|((queue, (oldest, _)), found)| match found {
            // Many messages of other topics may have followed the last one of this topic.
            Some(found) if found.messages.is_empty() => (queue, Some(Found { messages: oldest, ..found })),
            found => (queue, found),
        });
        searched.chain(unchanged.into_iter().map(|(queue, _)| (queue, Some(Found::default())))).collect()
    }

    /// The wanted ones among the oldest messages, the newest first, and whether there is one that the queue's filters do not match.
    async fn oldest_in(&self, queue: &DeclaredQueue) -> (Vec<QueuedMessage>, bool) {
        let read = Query::Read { from: Start::Time(0), group: None, count: SEARCH_OLDEST_MESSAGES };
        let page = self.in_time(self.access.read(self.partition_in(queue), read)).await;
        let messages = page.map(|page| page.messages).unwrap_or_default();
        let has_foreign = messages.iter().any(|one| !stores(queue, &one.message.topic));
        (messages.into_iter().rev().filter(|one| self.selection.has(one)).take(self.limit).collect(), has_foreign)
    }

    async fn dead_letters(&self, queues: &[&DeclaredQueue], budget: Budget) -> Dead {
        let searches = Vec::from_iter(queues.iter().map(|queue| self.in_time(self.newest_in(queue, budget))));
        let found = in_turns(searches).await.into_iter().map(Option::unwrap_or_default);
        queues.iter().map(|queue| queue.declaration.name.clone()).zip(found).collect()
    }

    async fn newest_in(&self, queue: &DeclaredQueue, budget: Budget) -> Result<Found, Unanswered> {
        newest(self.access, self.partition_in(queue), ALL_OFFSETS, budget, |message| self.selection.has(message)).await
    }

    /// Silent partitions of many other queues must not use up the time of the request.
    async fn in_time<T>(&self, search: impl Future<Output = Result<T, Unanswered>>) -> Option<T> {
        timeout(QUEUE_PARTITION_WAIT.saturating_sub(self.access.elapsed()), search).await.ok()?.ok()
    }

    fn partition_in(&self, queue: &DeclaredQueue) -> PartitionId {
        PartitionId { queue: queue.id, index: PartitionId::index_of(self.topic, queue.declaration.partitions) }
    }

    async fn describe(&self, sightings: &Sightings<'_>) -> FlowQueue {
        let (access, queue) = (self.access, sightings.queue);
        let mut backlogs = BTreeMap::new();
        for group in &queue.declaration.groups {
            if let Some(dead) = group.dead_letter_queue.as_ref().and_then(|name| access.catalog.queues.get(name))
                && !backlogs.contains_key(&dead.declaration.name)
            {
                backlogs.insert(dead.declaration.name.clone(), access.describe(dead).await.backlog);
            }
        }
        let (described, messages) = tokio::join!(access.describe(queue), sightings.messages(access, self.limit));
        let groups = described.groups.into_iter().zip(&queue.declaration.groups).map(|(figures, group)| FlowGroup {
            figures,
            dead_letter_queue: group.dead_letter_queue.as_deref().map(str::to_owned),
            dead_letter_backlog: group.dead_letter_queue.as_ref().and_then(|dead| *backlogs.get(dead)?),
        });
        FlowQueue {
            name: described.name,
            filters_changed: !stores(queue, self.topic),
            backlog: described.backlog,
            groups: groups.collect(),
            messages,
            searched: sightings.own.searched.clone(),
        }
    }
}

/// The budget of each of so many searches.
fn share(bytes: u64, searches: usize, found: usize) -> Budget {
    Budget { searched_bytes: bytes / searches.max(1) as u64, found }
}

impl Sightings<'_> {
    /// The messages in the queue, and its dead letters.
    fn all(&self) -> impl Iterator<Item = &QueuedMessage> {
        self.own.messages.iter().chain(self.dead_letters())
    }

    fn dead_letters(&self) -> impl Iterator<Item = &QueuedMessage> {
        let all = self.dead.values().flat_map(|dead| &dead.messages);
        all.filter(|one| one.failed_in.as_ref().is_some_and(|(source, _)| *source == self.queue.declaration.name))
    }

    /// The newest messages, each once, with their states.
    async fn messages(&self, access: &Access<'_>, limit: usize) -> Vec<FlowMessage> {
        let queries = self.own.messages.iter().map(|message| Query::MessageStatus { offset: message.id.offset });
        let places = queries.map(|query| access.ask_status(self.partition, query));
        let statuses = Vec::from_iter(join_all(places).await.into_iter().map(Result::ok));
        let mut all = Vec::from_iter(self.all());
        all.sort_by_key(|message| Reverse((message.origin().stored_at_ms, message.origin().id.offset)));
        all.dedup_by_key(|message| message.origin().id);
        let with_states = |message: &QueuedMessage| {
            let states = self.queue.declaration.groups.iter().map(|group| self.state(message, group, &statuses));
            let mut shown = shown(message.clone(), access.times(), TREE_PAYLOAD_BYTES_MAX);
            shown.failed_in = None;
            FlowMessage { message: shown, states: states.collect() }
        };
        all.into_iter().take(limit).map(with_states).collect()
    }

    /// `statuses` are those of the places of the queue's own messages. A redriven message has a second place, for one group.
    fn state(
        &self,
        message: &QueuedMessage,
        group: &GroupDeclaration,
        statuses: &[Option<PartitionStatus>],
    ) -> StateInGroup {
        let origin = message.origin();
        let is_its = |other: &QueuedMessage| {
            other.origin().id == origin.id && other.failed_in.as_ref().is_none_or(|(_, only)| *only == group.name)
        };
        let place = self.own.messages.iter().zip(statuses).find(|(other, _)| is_its(other));
        let figures = place.map(|(_, status)| status.as_ref()?.groups.iter().find(|one| one.name == group.name));
        let dead = group.dead_letter_queue.as_ref().and_then(|name| self.dead.get(name));
        let dead_letter = self.dead_letters().find(|other| is_its(other));
        let state = match figures {
            Some(Some(figures)) if figures.in_flight > 0 => MessageState::InFlight,
            Some(Some(figures)) if figures.waiting > 0 => MessageState::Waiting,
            _ if dead_letter.is_some() => MessageState::DeadLetter,
            Some(None) => MessageState::Unknown,
            None if !self.own.covers(origin.stored_at_ms) => MessageState::Unknown,
            _ if dead.is_some_and(|dead| !dead.covers(origin.stored_at_ms)) => MessageState::Unknown,
            _ => MessageState::Done,
        };
        let reason = dead_letter.filter(|_| state == MessageState::DeadLetter).map(|dead_letter| {
            let by_member = || format!("a member has rejected it, or {} deliveries have failed", group.deliveries_max);
            dead_letter.reason().map_or_else(by_member, str::to_owned)
        });
        StateInGroup { group: group.name.to_string(), state, reason }
    }
}

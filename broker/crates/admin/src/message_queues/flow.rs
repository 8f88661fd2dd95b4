//! `GET /api/v1/flow` and `/dead-letters`: where the messages of a topic or a publisher have gone, from what the queues still keep.
//!
//! A topic has one partition in each queue, and its dead letters one in each dead-letter queue. A message keeps its id on all its ways,
//! which joins what the searches find.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};
use mqtt_admin_api::flow::{
    DeadLetterQuery, DeadLetters, Flow, FlowGroup, FlowMessage, FlowQuery, FlowQueue, MessageState, Searched,
    StateInGroup, Subscriber,
};
use mqtt_admin_api::sessions::Session;
use mqtt_admin_api::subscriptions::Subscription;
use mqtt_model::protocol::{parse_filter, valid_topic_name};
use mqtt_model::trie::levels::matches;
use mqtt_shard::message_queue::{DeclaredQueue, GroupDeclaration, PartitionId, PartitionStatus, QueuedMessage};
use mqtt_shard::{Subscriptions, SubscriptionsOf};

use super::access::{Access, Unanswered, partitions};
use super::replay::shown;
use super::search::{Budget, Found, Selection, newest};
use super::{Failure, Parameters};
use crate::Shared;
use crate::limits::{
    FLOW_MESSAGES_DEFAULT, FLOW_MESSAGES_MAX, FLOW_SUBSCRIBERS_MAX, SEARCH_BYTES_MAX, SEARCH_CONCURRENCY,
    TREE_PAYLOAD_BYTES_MAX,
};
use crate::members::{List, Question, gather};

/// What was found of a topic in one queue.
struct Sightings<'q> {
    queue: &'q DeclaredQueue,
    partition: PartitionId,
    own: Found,
    /// The dead letters of this queue, by the name of their dead-letter queue.
    dead: BTreeMap<Arc<str>, Found>,
}

pub(crate) async fn of_topic(
    State(shared): State<Arc<Shared>>,
    parameters: Parameters<FlowQuery>,
) -> Result<Json<Flow>, Failure> {
    let Query(FlowQuery { topic, publisher, limit }) = parameters?;
    if !valid_topic_name(&topic) {
        return Err(Failure::wrong(format!("topic: {topic:?}: write one topic, without + and #")));
    }
    let found = limit.unwrap_or(FLOW_MESSAGES_DEFAULT);
    if !(1..=FLOW_MESSAGES_MAX).contains(&found) {
        return Err(Failure::wrong(format!("limit: {found}: choose from 1 to {FLOW_MESSAGES_MAX}")));
    }
    let (selection, access) = (Selection::new(Some(topic.clone()), publisher)?, Access::open(&shared).await?);
    let stores = |queue: &&Arc<DeclaredQueue>| {
        queue.declaration.filters.iter().any(|filter| matches(filter.as_bytes(), topic.as_bytes()))
    };
    let storing: Vec<&DeclaredQueue> = access.catalog.queues.values().filter(stores).map(|queue| &**queue).collect();
    // The other half is for the dead letters.
    let budget = Budget { searched_bytes: SEARCH_BYTES_MAX / 2 / storing.len().max(1) as u64, found };
    let searches = Vec::from_iter(storing.iter().map(|queue| through(&access, queue, &topic, &selection, budget)));
    let searches = stream::iter(searches).buffered(SEARCH_CONCURRENCY).collect::<Vec<_>>();
    let (mut flow, queues) = tokio::join!(to_subscribers(&shared, &topic, &storing), searches);
    for (queue, answer) in storing.iter().zip(queues) {
        match answer {
            Ok(queue) => flow.queues.push(queue),
            Err(_) => flow.missing.push(format!("queue {}", queue.declaration.name)),
        }
    }
    Ok(Json(flow))
}

pub(crate) async fn dead_letters(
    State(shared): State<Arc<Shared>>,
    parameters: Parameters<DeadLetterQuery>,
) -> Result<Json<DeadLetters>, Failure> {
    let Query(DeadLetterQuery { publisher }) = parameters?;
    let (selection, access) = (Selection::new(None, Some(publisher))?, Access::open(&shared).await?);
    let queues = access.catalog.queues.values().filter(|queue| queue.declaration.dead_letters);
    let all = Vec::from_iter(queues.flat_map(|queue| partitions(queue).map(|id| (queue.declaration.name.clone(), id))));
    let budget = Budget { searched_bytes: SEARCH_BYTES_MAX / all.len().max(1) as u64, found: FLOW_MESSAGES_DEFAULT };
    let is_wanted = |message: &QueuedMessage| selection.has(message);
    let searches = Vec::from_iter(all.iter().map(|(_, id)| newest(&access, *id, budget, is_wanted)));
    let answers: Vec<_> = stream::iter(searches).buffered(SEARCH_CONCURRENCY).collect().await;
    let (mut messages, mut missing) = (Vec::new(), Vec::new());
    let mut searched = Searched { complete: true, ..Searched::default() };
    for ((queue, _), answer) in all.iter().zip(answers) {
        missing.extend(answer.is_err().then(|| format!("queue {queue}")));
        let found = answer.unwrap_or_default();
        messages.extend(found.messages);
        searched.messages += found.searched.messages;
        searched.complete &= found.searched.complete;
        searched.back_to_ms = searched.back_to_ms.max(found.searched.back_to_ms);
    }
    missing.dedup();
    messages.sort_by_key(|message| Reverse(message.stored_at_ms));
    if let Some(left_out) = messages.get(budget.found) {
        (searched.complete, searched.back_to_ms) = (false, searched.back_to_ms.max(Some(left_out.stored_at_ms)));
    }
    let messages = messages.into_iter().take(budget.found);
    let messages = messages.map(|message| shown(message, access.times(), TREE_PAYLOAD_BYTES_MAX)).collect();
    Ok(Json(DeadLetters { messages, searched, missing }))
}

/// A flow without its queues.
async fn to_subscribers(shared: &Arc<Shared>, topic: &str, queues: &[&DeclaredQueue]) -> Flow {
    let count = FLOW_SUBSCRIBERS_MAX;
    let wanted = Subscriptions { of: SubscriptionsOf::Topic(topic.into()), after: String::new(), count };
    let by_client = List::by(|subscription: &Subscription| subscription.client_id.clone());
    let Ok(mut found) = gather(shared, Question::Subscriptions(wanted), count, by_client).await else {
        return Flow { topic: topic.to_owned(), missing: vec!["subscribers".to_owned()], ..Flow::default() };
    };
    found.items.retain(|subscription| {
        let group = subscription.filter.as_deref().and_then(|filter| parse_filter(filter)?.share);
        !group.is_some_and(|group| queues.iter().any(|queue| queue.declaration.group(group).is_some()))
    });
    let with_backlog = async |subscription: Subscription| {
        let question = Question::Session(subscription.client_id.clone());
        let session = gather::<Session>(shared, question, 1, List::unordered()).await.ok();
        let backlog = session.and_then(|mut session| Some(session.items.pop()?.queued_messages as u64));
        Subscriber { subscription, backlog }
    };
    let subscribers = join_all(found.items.into_iter().map(with_backlog)).await;
    let (more_subscribers, missing) = (found.next.is_some(), found.missing);
    Flow { topic: topic.to_owned(), subscribers, more_subscribers, queues: Vec::new(), missing }
}

async fn through(
    access: &Access<'_>,
    queue: &DeclaredQueue,
    topic: &str,
    selection: &Selection,
    budget: Budget,
) -> Result<FlowQueue, Unanswered> {
    let (name, declared) = (&queue.declaration.name, &queue.declaration.groups);
    let partition_in = |queue: &DeclaredQueue| PartitionId {
        queue: queue.id,
        index: PartitionId::index_of(topic, queue.declaration.partitions),
    };
    let own = newest(access, partition_in(queue), budget, |message| selection.has(message)).await?;
    let mut sightings = Sightings { queue, partition: partition_in(queue), own, dead: BTreeMap::new() };
    let mut backlogs = BTreeMap::new();
    for dead in declared.iter().filter_map(|group| access.catalog.queues.get(group.dead_letter_queue.as_ref()?)) {
        if !sightings.dead.contains_key(&dead.declaration.name) {
            let is_wanted = |message: &QueuedMessage| {
                selection.has(message) && message.failed_in.as_ref().is_some_and(|(source, _)| source == name)
            };
            let budget = Budget { found: budget.found * declared.len(), ..budget };
            let found = newest(access, partition_in(dead), budget, is_wanted).await.unwrap_or_default();
            sightings.dead.insert(dead.declaration.name.clone(), found);
            backlogs.insert(dead.declaration.name.clone(), access.describe(dead).await.backlog);
        }
    }
    let described = access.describe(queue).await;
    let groups = described.groups.into_iter().zip(declared).map(|(figures, group)| FlowGroup {
        figures,
        dead_letter_queue: group.dead_letter_queue.as_deref().map(str::to_owned),
        dead_letter_backlog: group.dead_letter_queue.as_ref().and_then(|dead| *backlogs.get(dead)?),
    });
    let (groups, messages) = (groups.collect(), sightings.messages(access, budget.found).await);
    Ok(FlowQueue {
        name: described.name,
        backlog: described.backlog,
        groups,
        messages,
        searched: sightings.own.searched,
    })
}

impl Sightings<'_> {
    /// The newest messages, each once, with their states.
    async fn messages(&self, access: &Access<'_>, limit: usize) -> Vec<FlowMessage> {
        let places = self.own.messages.iter().map(|message| access.message_status(self.partition, message.id.offset));
        let statuses = Vec::from_iter(join_all(places).await.into_iter().map(Result::ok));
        let mut all =
            Vec::from_iter(self.own.messages.iter().chain(self.dead.values().flat_map(|dead| &dead.messages)));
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
        let dead_letter = dead.and_then(|dead| dead.messages.iter().find(|other| is_its(other)));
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

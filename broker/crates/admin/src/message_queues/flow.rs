//! `GET /api/v1/flow` and `/dead-letters`: where the messages of a topic or a publisher have gone, from what the queues still keep.

mod queues;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use futures_util::future::join_all;
use mqtt_admin_api::flow::{DeadLetterQuery, DeadLetters, Flow, FlowQuery, Searched, Subscriber};
use mqtt_admin_api::sessions::Session;
use mqtt_admin_api::subscriptions::{ReadAccess, Subscription};
use mqtt_model::protocol::{parse_filter, valid_topic_name};
use mqtt_model::shared_subscription::shared_filter;
use mqtt_shard::message_queue::{DeclaredQueue, QueuedMessage};
use mqtt_shard::{Subscriptions, SubscriptionsOf};

use self::queues::{TopicSearch, stores};
use super::access::{Access, partitions};
use super::replay::shown;
use super::search::{ALL_OFFSETS, Budget, Selection, in_turns, newest};
use super::{Failure, Parameters};
use crate::limits::{
    FLOW_CANDIDATES_MAX, FLOW_MESSAGES_DEFAULT, FLOW_MESSAGES_MAX, FLOW_SUBSCRIBERS_MAX, SEARCH_BYTES_MAX,
    TREE_PAYLOAD_BYTES_MAX,
};
use crate::members::{List, gather};
use crate::sessions::StoredSessionOf;
use crate::{Shared, SharedState};

pub(crate) async fn of_topic(
    State(shared): SharedState,
    parameters: Parameters<FlowQuery>,
) -> Result<Json<Flow>, Failure> {
    let Query(FlowQuery { topic, publisher, limit }) = parameters?;
    if !valid_topic_name(&topic) {
        return Err(Failure::wrong(format!("topic: {topic:?}: write one topic, without + and #")));
    }
    let limit = limit.unwrap_or(FLOW_MESSAGES_DEFAULT);
    if !(1..=FLOW_MESSAGES_MAX).contains(&limit) {
        return Err(Failure::wrong(format!("limit: {limit}: choose from 1 to {FLOW_MESSAGES_MAX}")));
    }
    let (selection, access) = (Selection::new(Some(topic.clone()), publisher)?, Access::open(&shared).await?);
    let all = access.catalog.queues.values().map(|queue| &**queue);
    let (storing, others): (Vec<_>, Vec<_>) = all.partition(|queue| stores(queue, &topic));
    let search = TopicSearch { access: &access, topic: &topic, selection: &selection, limit };
    let (mut flow, (queues, missing)) =
        tokio::join!(to_subscribers(&shared, &topic, &storing), search.through(&storing, &others));
    flow.queues = queues;
    flow.missing.extend(missing);
    Ok(Json(flow))
}

pub(crate) async fn dead_letters(
    State(shared): SharedState,
    parameters: Parameters<DeadLetterQuery>,
) -> Result<Json<DeadLetters>, Failure> {
    let Query(DeadLetterQuery { publisher }) = parameters?;
    let (selection, access) = (Selection::new(None, Some(publisher))?, Access::open(&shared).await?);
    let queues = access.catalog.queues.values().filter(|queue| queue.declaration.dead_letters);
    let all = Vec::from_iter(queues.flat_map(|queue| partitions(queue).map(|id| (queue.declaration.name.clone(), id))));
    let budget = Budget { searched_bytes: SEARCH_BYTES_MAX / all.len().max(1) as u64, found: FLOW_MESSAGES_DEFAULT };
    let is_wanted = |message: &QueuedMessage| selection.has(message);
    let searches = Vec::from_iter(all.iter().map(|(_, id)| newest(&access, *id, ALL_OFFSETS, budget, is_wanted)));
    let answers = in_turns(searches).await;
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
async fn to_subscribers(shared: &Arc<Shared>, topic: &str, storing: &[&DeclaredQueue]) -> Flow {
    let count = FLOW_CANDIDATES_MAX;
    let wanted = Subscriptions { of: SubscriptionsOf::Topic(topic.into()), after: String::new(), count };
    let by_client = List::by(|subscription: &Subscription| subscription.client_id.clone());
    let Ok(mut found) = gather(shared, wanted, count, by_client).await else {
        return Flow { topic: topic.to_owned(), missing: vec!["subscribers".to_owned()], ..Flow::default() };
    };
    let is_of_queue = |filter: &str| {
        let group = parse_filter(filter).and_then(|parsed| parsed.share);
        group.is_some_and(|group| storing.iter().any(|queue| queue.declaration.group(group).is_some()))
    };
    found.items.retain_mut(|subscription| {
        subscription.filters.retain(|one| !is_of_queue(&one.filter));
        if let Some(first) = subscription.filters.first() {
            subscription.filter = Some(first.filter.clone());
        }
        !subscription.filter.as_deref().is_some_and(is_of_queue)
    });
    let more_subscribers = found.next.is_some() || found.items.len() > FLOW_SUBSCRIBERS_MAX;
    let with_backlog = async |subscription: Subscription| {
        let question = StoredSessionOf(subscription.client_id.clone());
        let session = gather::<Session>(shared, question, 1, List::unordered()).await.ok();
        let backlog = session.and_then(|mut session| Some(session.items.pop()?.queued_messages as u64));
        let reached = subscription.access == ReadAccess::Allowed && (subscription.connected || subscription.qos > 0);
        // A plain filter comes first.
        let group = subscription.filter.clone().filter(|filter| shared_filter(filter).is_some());
        Subscriber { subscription, backlog, reached, group }
    };
    found.items.truncate(FLOW_SUBSCRIBERS_MAX);
    let subscribers = join_all(found.items.into_iter().map(with_backlog)).await;
    let reached = || subscribers.iter().filter(|one| one.reached);
    let filters = reached().flat_map(|one| &one.subscription.filters).map(|one| &one.filter);
    Flow {
        topic: topic.to_owned(),
        reached_subscribers: reached().filter(|one| one.group.is_none()).count() as u64,
        reached_groups: BTreeSet::from_iter(filters.filter(|filter| shared_filter(filter).is_some())).len() as u64,
        subscribers,
        more_subscribers,
        queues: Vec::new(),
        missing: found.missing,
    }
}

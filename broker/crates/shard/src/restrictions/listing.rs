//! The suspended subscriptions of a shard, for administrators.

use std::ops::Bound;
use std::sync::Arc;

use mqtt_model::identity::ClientId;
use serde::{Deserialize, Serialize};

use super::RestrictedSubscription;
use super::withholding::{is_collecting, restricted_session};
use crate::legacy::Capabilities;
use crate::state_machine::Shard;

/// A stored subscription whose client may read less of it than before.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuspendedSubscription {
    /// The session.
    pub client_id: ClientId,
    /// The user of the session.
    pub user: Option<Arc<str>>,
    /// The filter of the subscription.
    pub filter: Arc<str>,
    /// The source and the rule that restrict it.
    pub why: Arc<str>,
    /// The client may still read some of its topics.
    pub is_partial: bool,
    /// The client is connected.
    pub is_connected: bool,
    /// When the suspension began, by the shard's clock.
    pub since_ms: u64,
    /// When the grace period of its last narrowing is over.
    pub ends_at_ms: u64,
    /// All messages in the queue of the session.
    pub queued_messages: u64,
    /// Those of them that are set aside.
    pub withheld_messages: u64,
    /// It collects no further messages of the topics that it has lost.
    pub has_stopped: bool,
}

/// The suspended subscriptions of up to `count` sessions after a client id, and the last of these if more sessions follow.
pub fn suspended_subscriptions(
    shard: &Shard,
    after: Option<&str>,
    count: usize,
    now_ms: u64,
) -> (Vec<SuspendedSubscription>, Option<ClientId>) {
    let from = after.map_or(Bound::Unbounded, Bound::Excluded);
    let mut following = shard.restrictions.suspended.range::<str, _>((from, Bound::Unbounded));
    let batch = Vec::from_iter(following.by_ref().take(count));
    let found = batch.iter().flat_map(|client_id| suspended_subscriptions_of(shard, client_id, now_ms)).collect();
    (found, batch.last().filter(|_| following.next().is_some()).map(|last| ClientId::clone(last)))
}

/// The suspended subscriptions of one session.
pub fn suspended_subscriptions_of(shard: &Shard, client_id: &str, now_ms: u64) -> Vec<SuspendedSubscription> {
    let Some((session, restricted)) = restricted_session(shard, client_id) else { return Vec::new() };
    let (queued, withheld) = (session.durable.queue.waiting(), session.durable.queue.aside().waiting());
    let describe = |(filter, subscription): (&Arc<str>, &RestrictedSubscription)| {
        let (since_ms, last_ms) =
            (subscription.suspensions.first()?.since_ms, subscription.suspensions.last()?.since_ms);
        Some(SuspendedSubscription {
            client_id: session.client_id.clone(),
            user: session.user().map(Into::into),
            filter: filter.clone(),
            why: subscription.restriction.why.clone(),
            is_partial: !subscription.restriction.reads.is_empty(),
            is_connected: session.holder.is_some(),
            since_ms,
            ends_at_ms: last_ms.saturating_add(restricted.grace_ms),
            queued_messages: queued.items as u64,
            withheld_messages: withheld.items as u64,
            has_stopped: shard.step.version.has_set_aside_messages()
                && !is_collecting(shard, session, restricted, last_ms, now_ms),
        })
    };
    restricted.subscriptions.iter().filter_map(describe).collect()
}

/// The number of sessions with a suspended subscription.
pub fn sessions_with_suspensions(shard: &Shard) -> usize {
    shard.restrictions.suspended.len()
}

/// The number of messages that suspended subscriptions have not collected, since this replica started.
pub fn missed_messages(shard: &Shard) -> u64 {
    shard.queues.totals().ends.missed()
}

/// The number of withheld messages that were dropped since this replica started.
pub fn dropped_withheld_messages(shard: &Shard) -> u64 {
    shard.queues.totals().ends.withheld()
}

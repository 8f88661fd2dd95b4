//! The requests of administrators about suspended subscriptions. A node reads only the shards that it leads; it can change any.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;
use mqtt_model::identity::{ClientId, ShardId};
use mqtt_shard::{
    Command, RightsCommand, Shard, SuspendedSubscription, dropped_withheld_messages, missed_messages,
    suspended_subscriptions, suspended_subscriptions_of,
};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::ShardHost;
use super::leader::SessionReader;
use crate::limits::{SUSPENDED_SESSIONS_PER_STEP, SUSPENSION_GROUPS_MAX, SUSPENSION_USERS_MAX};

/// An administrator's request about suspended subscriptions.
#[derive(Debug)]
pub enum SuspensionRequest {
    /// The first ones in the shards that this node leads.
    List(SuspensionsWanted, oneshot::Sender<LedSuspensions>),
    /// For each of these sessions that has any, their number and the oldest.
    OfSessions(Vec<ClientId>, oneshot::Sender<Vec<(usize, SuspendedSubscription)>>),
    /// A summary of the shards that this node leads, at this cluster time.
    Summarize(u64, oneshot::Sender<SuspensionSummary>),
    /// Ends those of these sessions. The answer is how many of the sessions had any, and how many messages have left their queues.
    End(Vec<ClientId>, oneshot::Sender<(usize, u64)>),
}

/// The suspended subscriptions that are asked for.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SuspensionsWanted {
    /// Only those of this session.
    pub client_id: Option<String>,
    /// Only those of this user's sessions.
    pub user: Option<String>,
    /// Only those after this client id and filter.
    pub after: (String, String),
    /// At most so many.
    pub count: usize,
}

/// The first suspended subscriptions that one node has found.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LedSuspensions {
    /// The shards that it has searched as their confirmed leader.
    pub shards: Vec<ShardId>,
    /// Ordered by client id and filter.
    pub suspensions: Vec<SuspendedSubscription>,
}

/// The suspensions that need attention. It leaves out those whose grace period is over, unless they keep messages or leave a connected
/// client with nothing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SuspensionSummary {
    /// One for each rule; two if only some of its subscriptions still collect.
    pub groups: Vec<SuspensionGroup>,
    /// The withheld messages that the shards have dropped.
    pub dropped_messages: u64,
    /// The messages that suspended subscriptions have not collected.
    pub missed_messages: u64,
}

/// The subscriptions that one rule has suspended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SuspensionGroup {
    /// The source and the rule; `None` for all that are beyond the limit of groups.
    pub why: Option<Arc<str>>,
    /// The first of their users, with an empty name for anonymous clients.
    pub users: BTreeSet<Arc<str>>,
    /// They have further users.
    pub has_more_users: bool,
    /// Their number.
    pub subscriptions: u64,
    /// The one whose grace period ends first. If it has stopped collecting, all of the group have.
    pub first: SuspendedSubscription,
}

impl SuspensionSummary {
    /// Joins a group with the one of its rule.
    pub fn add(&mut self, mut group: SuspensionGroup) {
        let position = |group: &SuspensionGroup| self.groups.iter().position(|known| known.key() == group.key());
        if position(&group).is_none() && self.groups.len() >= SUSPENSION_GROUPS_MAX {
            group.why = None;
        }
        match position(&group) {
            Some(index) => self.groups[index].join(group),
            None => self.groups.push(group),
        }
    }
}

impl SuspensionGroup {
    /// The group of a single subscription.
    pub fn of(first: SuspendedSubscription) -> SuspensionGroup {
        let users = BTreeSet::from([first.user.clone().unwrap_or_default()]);
        SuspensionGroup { why: Some(first.why.clone()), users, has_more_users: false, subscriptions: 1, first }
    }

    fn key(&self) -> (Option<&str>, bool) {
        (self.why.as_deref(), self.first.has_stopped)
    }

    fn join(&mut self, other: SuspensionGroup) {
        self.subscriptions += other.subscriptions;
        self.has_more_users |= other.has_more_users;
        self.users.extend(other.users);
        while self.users.len() > SUSPENSION_USERS_MAX {
            self.users.pop_last();
            self.has_more_users = true;
        }
        if (other.first.ends_at_ms, &other.first.client_id) < (self.first.ends_at_ms, &self.first.client_id) {
            self.first = other.first;
        }
    }
}

impl ShardHost {
    /// Every requester may have gone before its answer.
    pub(super) fn serve_suspension_request(&self, request: SuspensionRequest) {
        match request {
            SuspensionRequest::List(wanted, answer) => self.io.deps.tasks.spawn(list(self.readers(), wanted, answer)),
            SuspensionRequest::OfSessions(client_ids, answer) => {
                let _ =
                    answer.send(client_ids.iter().filter_map(|client_id| self.first_suspension(client_id)).collect());
            }
            SuspensionRequest::Summarize(now_ms, answer) => {
                self.io.deps.tasks.spawn(summarize(self.readers(), now_ms, answer));
            }
            SuspensionRequest::End(client_ids, answer) => {
                let end = |client_id: ClientId| {
                    let shard = self.io.shard_of_client(&client_id);
                    (shard, Command::Rights(Box::new(RightsCommand::EndSuspensions { client_id })))
                };
                self.count_done(client_ids.into_iter().map(end), |sessions, messages| {
                    _ = answer.send((sessions, messages))
                });
            }
        }
    }

    fn first_suspension(&self, client_id: &ClientId) -> Option<(usize, SuspendedSubscription)> {
        let shard = self.io.shard_of_client(client_id)?;
        let now_ms = self.io.deps.clock.cluster_ms();
        let all = self
            .leaders
            .with(shard, |leader| leader.read(|state| suspended_subscriptions_of(state, client_id, now_ms)))?;
        Some((all.len(), all.into_iter().min_by_key(|one| one.since_ms)?))
    }
}

async fn list(led: Vec<(ShardId, SessionReader)>, wanted: SuspensionsWanted, answer: oneshot::Sender<LedSuspensions>) {
    let confirmed = join_all(led.iter().map(|(_, reader)| reader.confirm())).await;
    let (mut shards, mut found) = (Vec::new(), BTreeMap::new());
    for ((shard, reader), _) in led.iter().zip(confirmed).filter(|(_, is_confirmed)| *is_confirmed) {
        let Some(now_ms) = reader.now_ms() else { continue };
        reader
            .search(|state, after| find((state, now_ms), after, &wanted, &mut found).filter(|_| !answer.is_closed()))
            .await;
        shards.extend(reader.is_leading().then_some(*shard));
    }
    let _ = answer.send(LedSuspensions { shards, suspensions: found.into_values().collect() });
}

/// One step of the search of a shard. Returns the client id after which the next step continues.
fn find(
    (shard, now_ms): (&Shard, u64),
    after: Option<&str>,
    wanted: &SuspensionsWanted,
    found: &mut BTreeMap<(ClientId, Arc<str>), SuspendedSubscription>,
) -> Option<ClientId> {
    let (batch, next) = match (&wanted.client_id, after) {
        (Some(client_id), _) => (suspended_subscriptions_of(shard, client_id, now_ms), None),
        // The page before may have ended within this session.
        (None, None) => {
            (suspended_subscriptions_of(shard, &wanted.after.0, now_ms), Some(wanted.after.0.as_str().into()))
        }
        (None, Some(_)) => suspended_subscriptions(shard, after, SUSPENDED_SESSIONS_PER_STEP, now_ms),
    };
    for one in batch {
        let is_of_user = wanted.user.is_none() || wanted.user.as_deref() == one.user.as_deref();
        if is_of_user && (&*one.client_id, &*one.filter) > (&*wanted.after.0, &*wanted.after.1) {
            found.insert((one.client_id.clone(), one.filter.clone()), one);
        }
        if found.len() > wanted.count {
            found.pop_last();
        }
    }
    next.filter(|next| found.len() < wanted.count || found.last_key_value().is_some_and(|((last, _), _)| next < last))
}

async fn summarize(led: Vec<(ShardId, SessionReader)>, now_ms: u64, answer: oneshot::Sender<SuspensionSummary>) {
    let mut summary = SuspensionSummary::default();
    let needs_attention = |one: &SuspendedSubscription| {
        // The queue of an absent client is not sorted.
        let has_effect =
            if one.is_connected { one.withheld_messages > 0 || !one.is_partial } else { one.queued_messages > 0 };
        has_effect || one.ends_at_ms > now_ms
    };
    for (_, reader) in led {
        let step = |state: &Shard, after: Option<&str>| {
            if after.is_none() {
                summary.dropped_messages += dropped_withheld_messages(state);
                summary.missed_messages += missed_messages(state);
            }
            let (batch, next) = suspended_subscriptions(state, after, SUSPENDED_SESSIONS_PER_STEP, now_ms);
            batch.into_iter().filter(needs_attention).for_each(|one| summary.add(SuspensionGroup::of(one)));
            next
        };
        reader.search(step).await;
    }
    let _ = answer.send(summary);
}

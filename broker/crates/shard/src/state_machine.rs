//! The state of a shard, and the queries of its leader. `apply` changes the state.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::filter_set::{Digest, FilterSet};
use mqtt_model::identity::{ClientId, NodeIncarnation};
use mqtt_model::spill_buffer::SpillBuffer;

use crate::backup::restore::Restore;
use crate::broadcasts::Broadcasts;
use crate::command::{ClientEpoch, Delivery, Effect, Numbered};
use crate::legacy::Capabilities;
use crate::limits;
use crate::matching::Matching;
use crate::message_queue::MessageQueues;
use crate::outbox::Outboxes;
use crate::outbox::leases::MessageLeases;
use crate::presence::Presence;
use crate::queue::peek::{QueuePlace, QueueRead};
use crate::queue::{Editor, SessionQueues};
use crate::queue_policy::{QueueLimits, QueuePolicy};
use crate::refusals::Refusals;
use crate::restrictions::Restrictions;
use crate::retained::publisher_epochs::PublisherEpochs;
use crate::retained::recent_pages::RecentPages;
use crate::retained::{Page, Retained};
use crate::session::evictions::Evictions;
use crate::session::session_shares::SessionShares;
use crate::session::shared_subscriptions::Strays;
use crate::session::subscriptions::filter_work;
use crate::session::will_index::{WillPlace, WillTopic};
use crate::session::wills::Wills;
use crate::session::{Attached, Session, SessionPlace, Sessions};
use crate::space::Space;
use crate::steps::{Rest, Step};
use crate::streams::{Expected, Streams};
use crate::users::Users;

/// The state of one shard.
#[derive(Default)]
pub struct Shard {
    pub(crate) step: Step,
    pub(crate) streams: Streams,
    pub(crate) refusals: Refusals,
    pub(crate) epochs: u64,
    pub(crate) sessions: Sessions,
    pub(crate) wills: Wills,
    pub(crate) evictions: Evictions,
    pub(crate) presence: Presence,
    pub(crate) users: Users,
    pub(crate) queues: SessionQueues,
    /// Before this time, the shard does not try again to make room for messages.
    pub(crate) next_relief_ms: u64,
    pub(crate) traffic: Outboxes,
    pub(crate) retained: Retained,
    pub(crate) recent_pages: RecentPages,
    /// Before this time, no session gets retained messages for which the shard has no room.
    pub(crate) next_rationed_page_ms: u64,
    pub(crate) refused_retained_full: u64,
    pub(crate) refused_retained_share: u64,
    pub(crate) publisher_epochs: PublisherEpochs,
    pub(crate) unassigned: Strays,
    pub(crate) leases: MessageLeases,
    /// Sessions with shared subscriptions.
    pub(crate) sharing: BTreeSet<ClientId>,
    pub(crate) matching: Matching,
    pub(crate) restrictions: Restrictions,
    pub(crate) broadcasts: Broadcasts,
    /// All filters that this shard wants, in order.
    pub(crate) wanted: FilterSet,
    /// Sessions that will expire, by time.
    pub(crate) expiries: BTreeSet<(u64, ClientId)>,
    /// An absence whose beginning is unknown counts from this time: that of the upgrade to version 5, or of the restore.
    pub(crate) absences_from_ms: u64,
    pub(crate) space: Space,
    pub(crate) message_queues: MessageQueues,
    pub(crate) restore: Restore,
    pub(crate) session_shares: SessionShares,
    /// The commands of the last entry that are still to be applied.
    pub(crate) unapplied: std::vec::IntoIter<Numbered>,
    /// The last entry is not applied to its end.
    pub(crate) applying: bool,
}

/// Figures of a shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, derive_more::AddAssign)]
pub struct Totals {
    /// Sessions that outlive their connection.
    pub persistent_sessions: usize,
    /// Messages in all queues; a message counts once for each queue.
    pub queued_items: usize,
    /// Their bytes, with the overhead of each.
    pub queued_bytes: usize,
    /// Messages that were dropped or refused because a queue was full.
    pub dropped_queue_full: u64,
    /// Messages that had expired in a queue, since this replica started.
    pub dropped_queue_expired: u64,
    /// Retained messages.
    pub retained_items: usize,
    /// Those with a `$`-topic, if they are [counted apart](Shard::totals_of_clients).
    pub system_retained_items: usize,
    /// Size of both.
    pub retained_bytes: usize,
    /// Retained messages that were refused for lack of room, since this replica started.
    pub refused_retained_full: u64,
    /// Retained messages that were refused because their user would have had more than remained for others.
    pub refused_retained_share: u64,
    /// Messages of shared subscriptions without any members left, since this replica started.
    pub dropped_without_member: u64,
}

impl Shard {
    /// An empty shard that stores its queued messages in `spill_buffer`.
    pub fn on(spill_buffer: SpillBuffer) -> Shard {
        Shard { step: Step { spill_buffer, ..Step::default() }, ..Shard::default() }
    }

    /// Bytes of queued, unassigned and leased messages, which count for `queues.per_shard.queue_bytes_max`.
    pub fn stored_bytes(&self) -> usize {
        self.queues.totals().distinct_bytes + self.bytes_beside_queues()
    }

    pub(crate) fn has_room_for(&self, bytes: usize) -> bool {
        self.stored_bytes() + bytes <= self.room().bytes_max
    }

    #[inline]
    pub(crate) fn edit_queue(&mut self, client_id: &str) -> Option<Editor<'_>> {
        Some(self.queues.edit(self.sessions.get_mut(client_id)?, &mut self.step))
    }

    /// When the next sweep is due. Before cluster version 9, never while the shard and its quotas have plenty of room.
    pub(crate) fn sweep_due_ms(&self) -> Option<u64> {
        let is_worth_it = |_: &u64| {
            self.step.version.has_exact_expiry()
                || self.space.is_any_filling()
                || self.stored_bytes() > self.room().bytes_max / 4
        };
        self.queues.first_sweep_ms().filter(is_worth_it)
    }

    /// Applies later commands by the rules of this version, unless the shard has a newer one.
    pub(crate) fn set_version(&mut self, version: ClusterVersion) {
        if version.has_absences() && !self.step.version.has_absences() {
            self.absences_from_ms = self.step.now_ms;
        }
        if let Some(at_ms) = self.queues.full_sweep_ms.take_if(|_| version.has_planned_sweeps()) {
            self.step.defer(Rest::PlanSweeps(SessionPlace::default(), at_ms));
        }
        if version.has_suspended_subscriptions()
            && !self.step.version.has_suspended_subscriptions()
            && self.sessions.len() > 0
        {
            self.restrictions.inherit(self.epochs);
        }
        self.step.version = self.step.version.max(version);
        self.queues.follow_protected_classes(&self.space, &mut self.step);
    }
}

/// Queries of the shard's leader.
impl Shard {
    /// The next command expected from `origin`.
    pub fn expected(&self, origin: NodeIncarnation) -> Expected {
        self.streams.expected(origin)
    }

    /// Whether commands or connections of this incarnation may still exist: it has not ended, and no later one is
    /// known.
    pub fn may_act(&self, origin: NodeIncarnation) -> bool {
        self.streams.expected(origin) != Expected::Nothing
    }

    /// A session whose client is connected and is the only holder of its client id.
    pub fn attached(&self, client_id: &str) -> Option<Attached> {
        self.sessions.get(client_id).filter(|_| !self.evictions.is_waiting(client_id))?.attached()
    }

    /// Some of the sessions with a connected client and messages for it, from a place on; and the next place, if there is one.
    pub fn awaited(&self, place: SessionPlace) -> (Vec<Attached>, Option<SessionPlace>) {
        let mut found = Vec::new();
        let next = self.sessions.visit_some(place, |session| {
            let queue = &session.durable.queue;
            // A queue whose sorting is not finished may have an empty head.
            let has_messages = queue.has_items() || !queue.backlog().is_empty() || queue.aside().is_returning();
            if has_messages && !self.evictions.is_waiting(&session.client_id) {
                found.extend(session.attached());
            }
        });
        (found, next)
    }

    /// Unacknowledged messages of `client_id` from queue number `from` on; at most `count`, about `bytes_max`.
    pub fn deliveries(&self, client_id: &str, from: u64, count: usize, bytes_max: usize) -> Vec<Delivery> {
        self.sessions
            .get(client_id)
            .map(|session| session.durable.queue.deliveries(from, count, bytes_max, session.durable.sent_to))
            .unwrap_or_default()
    }

    /// Messages on disk in the queue of `client_id` from number `from` on, checking about `bytes_max`; and the number
    /// after the last one checked.
    pub fn ahead(&self, client_id: &str, from: u64, bytes_max: usize) -> (Vec<Bytes>, u64) {
        self.sessions.get(client_id).map(|session| session.durable.queue.ahead(from, bytes_max)).unwrap_or_default()
    }

    /// Filters that this shard wants, in order and after one of them, as many as fit into one step; and whether they are the last.
    pub fn routes(&self, after: Option<&str>) -> (Vec<Arc<str>>, bool) {
        let (mut filters, mut work) = (Vec::new(), 0);
        for filter in self.wanted.after(after) {
            if work >= limits::ROUTE_CHANGES_MAX {
                return (filters, false);
            }
            work += filter_work(filter);
            filters.push(filter.into());
        }
        (filters, true)
    }

    /// The queue numbers up to `to` that are not acknowledged.
    pub fn unacknowledged(&self, client_id: &str, to: u64) -> Vec<u64> {
        self.sessions.get(client_id).map(|session| session.durable.queue.numbers(to)).unwrap_or_default()
    }

    /// Whether a message in the queue of `client_id` may have expired.
    pub fn may_have_expired(&self, client_id: &str, now_ms: u64) -> bool {
        self.sessions.get(client_id).is_some_and(|session| session.durable.queue.may_have_expired(now_ms))
    }

    /// The highest number in the queue of `client_id` that does not expire, because an earlier connection has sent it.
    pub fn surely_sent_to(&self, client_id: &str) -> u64 {
        self.sessions.get(client_id).map_or(0, |session| session.surely_sent_to(self.step.version))
    }

    /// Whether a queue number is not acknowledged.
    pub fn is_queued(&self, client_id: &str, number: u64) -> bool {
        self.sessions.get(client_id).is_some_and(|session| session.durable.queue.get(number).is_some())
    }

    /// The policy in force.
    pub fn queue_policy(&self) -> QueuePolicy {
        self.queues.policy().clone()
    }

    /// The name of a session's class, if it has one, and the limits of its queue.
    pub fn queue_limits(&self, client_id: &str) -> (Option<String>, QueueLimits) {
        let number = self.sessions.get(client_id).map(|session| session.class).unwrap_or_default();
        (self.queues.policy().class(number).map(|class| class.name.clone()), self.queues.policy().limits(number))
    }

    /// The messages that were lost to full queues: in the whole shard, and by this session.
    pub fn dropped_messages(&self, client_id: &str) -> (u64, u64) {
        (
            self.queues.totals().ends.full(),
            self.sessions.get(client_id).map_or(0, |session| session.durable.dropped.count()),
        )
    }

    /// Begins to read up to `count` messages of a queue from a place on, and at most about as many as a run has. The current connection
    /// was sent those up to `sent_to`. `None` if there is no such session.
    pub fn read_queue(&self, client_id: &str, from: QueuePlace, count: usize, sent_to: u64) -> Option<QueueRead> {
        self.queues.read(self.sessions.get(client_id)?, from, count, sent_to, &self.step)
    }

    /// The stubs in a queue from number `from` on that a connection can pass over, if it was sent none of them.
    pub fn needless_stubs(&self, client_id: &str, from: u64) -> Vec<u64> {
        let of = |session: &Session| session.durable.queue.needless_stubs(from, session.durable.sent_to);
        self.sessions.get(client_id).map(of).unwrap_or_default()
    }

    /// Some of the evicted connections that have not closed yet, in order and after one of them, for a new leader to tell them
    /// again.
    pub fn evictions(&self, after: Option<&ClientEpoch>) -> Vec<Effect> {
        self.evictions.some(after)
    }

    /// Some of the wills that are due and not published yet, in order and after one of them.
    pub fn due_wills(&self, after: Option<&ClientEpoch>) -> Vec<Effect> {
        self.wills.due(after)
    }

    /// The places of the wills on a topic whose connections began before an epoch, each once, however many wills share the topic.
    pub fn will_places(&self, topic: WillTopic, before_epoch: u64) -> impl Iterator<Item = WillPlace> {
        self.wills.index.places(topic, before_epoch)
    }

    /// The node that had the connection of a will in flight, if this replica knows it.
    pub fn node_of_will(&self, epoch: u64) -> Option<NodeIncarnation> {
        self.wills.index.node_of(epoch)
    }

    /// The epoch that the next connection gets.
    pub fn next_epoch(&self) -> u64 {
        self.epochs + 1
    }

    /// The retained messages that match `filter`, after a topic.
    pub fn retained(&self, filter: &str, after: Option<&str>) -> Page {
        self.retained.page(filter, after)
    }

    /// When a [`Command::Tick`] will have something to do, in milliseconds of the shard's clock.
    pub fn next_due_ms(&self) -> Option<u64> {
        let expiry = self.expiries.first().map(|(at, _)| *at);
        let of_parts = [
            (!self.broadcasts.is_empty()).then_some(0),
            // Not at once, or a busy group would have its tail sealed without a pause.
            self.message_queues
                .wasteful_tails(&self.space, self.step.version)
                .next()
                .map(|_| self.space.ticked_ms + limits::WASTEFUL_TAIL_CHECK_MS),
            self.heartbeat_interval_ms().map(|interval_ms| self.step.now_ms + interval_ms),
            self.wills.next_due_ms(),
            self.evictions.next_due_ms(),
            self.presence.next_due_ms(),
            self.retained.next_due_ms(),
            self.recent_pages.next_due_ms(),
            self.queues.postponements().next_due_ms(),
        ];
        [expiry, self.sweep_due_ms(), self.message_queues.next_due_ms(self.step.version)]
            .into_iter()
            .chain(of_parts)
            .flatten()
            .min()
    }

    /// The cluster version by whose rules the shard applies entries.
    pub fn version(&self) -> ClusterVersion {
        self.step.version
    }

    /// Whether the shard was told that memory is scarce.
    pub fn is_memory_scarce(&self) -> bool {
        self.session_shares.memory_is_scarce
    }

    /// The time of the last entry.
    pub fn now_ms(&self) -> u64 {
        self.step.now_ms
    }

    /// Number of client ids held by a connection, persistent or not.
    #[cfg(test)]
    pub(crate) fn connected(&self) -> usize {
        self.sessions.values().filter(|session| session.holder.is_some()).count()
    }

    /// The shard's figures.
    pub fn totals(&self) -> Totals {
        Totals {
            persistent_sessions: self.session_shares.sessions(),
            queued_items: self.queues.totals().items,
            queued_bytes: self.queues.totals().bytes,
            dropped_queue_full: self.queues.totals().ends.full(),
            dropped_queue_expired: self.queues.totals().ends.expired() + self.message_queues.totals().ends.expired(),
            retained_items: self.retained.items(),
            system_retained_items: 0,
            retained_bytes: self.retained.bytes(),
            refused_retained_full: self.refused_retained_full,
            refused_retained_share: self.refused_retained_share,
            dropped_without_member: self.queues.totals().ends.without_member(),
        }
    }

    /// Whether a session has a subscription with this topic filter.
    #[cfg(test)]
    pub(crate) fn is_subscribed(&self, client_id: &str, filter: &str) -> bool {
        self.sessions.get(client_id).is_some_and(|session| session.durable.subscriptions.get(filter).is_some())
    }
}

/// The digest of all [routes](Shard::routes) of a shard.
pub fn routes_digest(shard: &Shard) -> Digest {
    shard.wanted.digest()
}

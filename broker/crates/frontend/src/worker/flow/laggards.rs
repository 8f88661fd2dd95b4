//! Keeps a subscriber that lags from holding up those who keep up.
//!
//! A publisher does not wait for a laggard if another receiver of its message keeps up. The laggard's backlog then grows into the reserve,
//! and it is disconnected when that ends. If all receivers lag, the publisher waits as for a single one, and nothing is lost.
//! A subscriber that only [looks on](super::onlookers) is no such receiver.
//! Workers tell each other who lags by [marks](Mark), which also take a member of a shared subscription out of the rotation.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mqtt_model::identity::Map;
use mqtt_model::message::{Message, QoS};
use mqtt_model::shared_subscription::shared_filter;
use mqtt_shard::bus::{RouteChange, RouteOwner};

use super::busy_member::BusyMember;
use super::congestion::{STALLED, backlog_bounds};
use super::onlookers::NamedTopics;
use crate::connection::ConnectionKey;
use crate::limits::{LAG_SUBSCRIPTIONS_MAX, LAG_SUBSCRIPTIONS_PER_SESSION_MAX, SLOW_SUBSCRIBER_NAMED_MS, TICK_MS};
use crate::router::{Mark, Subscriber};
use crate::session::Session;
use crate::worker::{Core, ticks};

/// What a worker knows of its laggards between two ticks.
#[derive(Default)]
pub(super) struct Laggards {
    /// There are some, and publishers need not wait for all of them.
    may_be_left_behind: bool,
    /// The marks that are announced.
    marks: BTreeSet<Mark>,
    named_topics: NamedTopics,
    /// The members with persistent sessions that have messages in flight, or need long for one.
    busy_members: BTreeMap<ConnectionKey, BusyMember>,
}

/// The results of [`Core::is_kept_up_with`] within one tick, by topic and publisher.
type Verdicts = Map<(Arc<str>, Arc<str>), bool>;

/// A subscriber that lags at this tick.
#[derive(Clone, Copy)]
struct Laggard {
    key: ConnectionKey,
    /// It did not at the last tick.
    is_new: bool,
}

impl Core {
    /// Whether the publisher of a message need not wait for the laggards of this worker, since another receiver keeps up.
    #[inline]
    pub(crate) fn is_kept_up_with(&mut self, topic: &str, qos: QoS, publisher: &str) -> bool {
        self.connections.slow.laggards.may_be_left_behind
            && qos > QoS::AtMostOnce
            && self.has_receiver_that_keeps_up(topic, publisher)
    }

    /// Called at every tick: finds the subscribers that lag, tells the other workers, and releases the publishers that need not wait.
    pub(crate) fn check_laggards(&mut self) {
        let laggards = self.find_laggards();
        let may_be_left_behind = !laggards.is_empty() && !self.connections.limits.wait_for_slow_subscribers;
        self.connections.slow.laggards.may_be_left_behind = may_be_left_behind;
        let mut marks = self.marks_of_stalled_members();
        marks.extend(self.marks_of_draining_members());
        marks.extend(may_be_left_behind.then(|| self.marks_of(&laggards)).into_iter().flatten());
        let mut named_topics = std::mem::take(&mut self.connections.slow.laggards.named_topics);
        self.name_topics(&mut named_topics);
        marks.extend(named_topics.keys().cloned().map(Mark::Topic).chain(self.marks_of_onlookers()));
        self.connections.slow.laggards.named_topics = named_topics;
        self.announce_marks(marks);
        let mut verdicts = Verdicts::default();
        for laggard in laggards.iter().filter(|_| may_be_left_behind) {
            self.release_publishers(*laggard, &mut verdicts);
            self.disconnect_stalled_member(laggard.key, &mut verdicts);
        }
        self.name_slow_subscriber(&laggards);
    }

    /// A persistent session was sent a message of a shared subscription.
    pub(crate) fn watch_member(&mut self, key: ConnectionKey) {
        self.connections.slow.laggards.busy_members.entry(key).or_default();
    }

    fn marks_of_stalled_members(&mut self) -> BTreeSet<Mark> {
        let (mut members, mut marks) =
            (std::mem::take(&mut self.connections.slow.laggards.busy_members), BTreeSet::new());
        let loses_turns = !self.connections.limits.wait_for_slow_subscribers;
        members.retain(|key, member| {
            let Some(session) = self.connections.session(*key) else { return false };
            member.tick(session.sent_to(), session.in_flight());
            marks.extend((loses_turns && member.is_stalled()).then(|| Mark::of_member(&session.params.client_id)));
            !member.may_be_forgotten()
        });
        self.connections.slow.laggards.busy_members = members;
        marks
    }

    /// A message queue counts, since it takes everything. The queue of an absent client does not: nobody waits there.
    #[cold]
    fn has_receiver_that_keeps_up(&mut self, topic: &str, publisher: &str) -> bool {
        let Core { router, connections, .. } = self;
        let found = router.find(topic);
        let keeps_up = |subscriber| connections.keeps_up(subscriber, topic, |client_id| client_id == publisher);
        found.local().flatten().any(keeps_up)
            || found.partitions(QoS::AtLeastOnce).next().is_some()
            || router.keeps_up_by_marks(topic)
    }

    fn find_laggards(&mut self) -> Vec<Laggard> {
        let (now, limits) = (self.now(), &self.connections.limits);
        // Half, so that publishers continue within `congestion_ms` although the watch begins at the next tick.
        let (ticks_max, bounds) = ((limits.congestion_ms / 2).div_ceil(TICK_MS) as u32, backlog_bounds(limits));
        let congested = Vec::from_iter(self.connections.slow.congested());
        let check = |key| {
            let backlog = self.connections.session(key)?.backlog_mut()?;
            let is_new = !backlog.is_lagging();
            backlog.check_lag(now, ticks_max.max(1), bounds);
            backlog.is_lagging().then_some(Laggard { key, is_new })
        };
        congested.into_iter().filter_map(check).collect()
    }

    fn marks_of(&self, laggards: &[Laggard]) -> BTreeSet<Mark> {
        let may_keep_up = |subscriber: &Subscriber| {
            let lags =
                || self.connections.session_at(subscriber.slot).is_none_or(|session| session.backlog().is_lagging());
            subscriber.qos > QoS::AtMostOnce && (subscriber.persistent || !lags())
        };
        let sessions = laggards.iter().filter_map(|laggard| self.connections.session_at(laggard.key.slot));
        let subscriptions = sessions.flat_map(|session| {
            session.subscriptions.iter().take(LAG_SUBSCRIPTIONS_PER_SESSION_MAX).map(move |own| (session, &own.filter))
        });
        let (mut marks, mut seen) = (BTreeSet::new(), BTreeSet::new());
        for (session, filter) in subscriptions.take(LAG_SUBSCRIPTIONS_MAX) {
            if shared_filter(filter).is_some() {
                marks.insert(Mark::of_member(&session.params.client_id));
            } else if seen.insert(filter) && !self.router.subscribers(filter).iter().any(may_keep_up) {
                marks.extend(self.marks_of_filter(filter));
            }
        }
        marks
    }

    /// The marks for a filter of which no subscriber on this worker keeps up.
    pub(super) fn marks_of_filter(&self, filter: &Arc<str>) -> impl Iterator<Item = Mark> + use<> {
        let of_node = self.router.lags_on_other_workers(filter).then(|| Mark::Node(filter.clone()));
        [Mark::Worker(filter.clone())].into_iter().chain(of_node)
    }

    fn announce_marks(&mut self, marks: BTreeSet<Mark>) {
        let announced = std::mem::take(&mut self.connections.slow.laggards.marks);
        for mark in marks.symmetric_difference(&announced) {
            self.announce_mark(mark, marks.contains(mark));
        }
        self.connections.slow.laggards.marks = marks;
    }

    fn announce_mark(&mut self, mark: &Mark, wanted: bool) {
        let filter = mark.route();
        // A worker is not told its own routes. Only the marks of routes are for the others alone.
        if !matches!(mark, Mark::Worker(_) | Mark::Node(_)) {
            self.router.apply(&RouteChange { owner: RouteOwner::Worker(self.index), filter: filter.clone(), wanted });
        }
        self.cluster.announce(filter, wanted, &mut self.connections.turn);
    }

    /// Releases the acknowledgements that were delayed before the laggard was one, or before another receiver came or caught up.
    fn release_publishers(&mut self, Laggard { key, is_new }: Laggard, verdicts: &mut Verdicts) {
        let Some(session) = self.connections.session(key) else { return };
        let Some(oldest) = session.backlog().delayed().next().cloned() else { return };
        // Thousands may wait, so after the first tick the oldest stands for all.
        if !(is_new || self.find_verdict(&oldest, verdicts)) {
            return;
        }
        let Some(session) = self.connections.session(key) else { return };
        for message in Vec::from_iter(session.backlog().delayed().cloned()) {
            self.find_verdict(&message, verdicts);
        }
        if let Some(backlog) = self.connections.session(key).and_then(Session::backlog_mut) {
            backlog.release_publishers_of(|message| verdicts.get(&verdict_key(message)) == Some(&true));
        }
    }

    /// The backlog of a member without turns never becomes full. The other members get its messages only when it is disconnected.
    fn disconnect_stalled_member(&mut self, key: ConnectionKey, verdicts: &mut Verdicts) {
        let (now, limits) = (self.now(), &self.connections.limits);
        let (stall_ticks, bounds) = (ticks(limits.stall_ms), backlog_bounds(limits));
        let Some(connection) = self.connections.get(key) else { return };
        let has_stalled = connection.congestion().is_some_and(|congestion| now >= congestion.progress + stall_ticks);
        let backlog = connection.session().map(Session::backlog);
        let backlog =
            backlog.filter(|backlog| has_stalled && backlog.acknowledged() > 0 && backlog.is_congested(bounds));
        let oldest = backlog.and_then(|backlog| backlog.messages().next().cloned());
        if oldest.is_some_and(|oldest| oldest.recipient.is_some() && self.find_verdict(&oldest, verdicts)) {
            self.disconnect_slow(key, STALLED);
        }
    }

    fn find_verdict(&mut self, message: &Message, verdicts: &mut Verdicts) -> bool {
        let verdict = verdicts.entry(verdict_key(message));
        *verdict.or_insert_with(|| self.is_kept_up_with(&message.topic, message.qos, &message.publisher))
    }

    /// Tells the health check of the laggard for which publishers have waited longest, once that is long.
    fn name_slow_subscriber(&mut self, laggards: &[Laggard]) {
        let count = |laggard: &Laggard| {
            let connection = self.connections.get(laggard.key)?;
            connection.session()?.backlog().delayed().next()?;
            let congestion = connection.congestion()?;
            congestion.delaying_ticks += 1;
            Some((congestion.delaying_ticks, laggard.key))
        };
        if let Some((delaying_ticks, key)) = laggards.iter().filter_map(count).max()
            && delaying_ticks >= ticks(SLOW_SUBSCRIBER_NAMED_MS)
            && let Some(session) = self.connections.session(key)
            && let Some(message) = session.backlog().delayed().next()
        {
            self.observers.client_log.note_slow_subscriber(&session.params.client_id, &message.publisher);
        }
    }
}

fn verdict_key(message: &Message) -> (Arc<str>, Arc<str>) {
    (message.topic.clone(), message.publisher.clone())
}

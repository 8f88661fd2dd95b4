//! The filters of SUBSCRIBE and UNSUBSCRIBE, and their routes. [`answers`] sends SUBACK and UNSUBACK, and [`retained`] the retained
//! messages that follow.

pub(super) mod answers;
mod held_packets;
mod postponed;
mod repetition;
pub(super) mod retained;

use std::collections::HashSet;
use std::sync::Arc;

use mqtt_auth::{Decision, TopicRequest};
use mqtt_model::message::{QoS, Subscription, SubscriptionOptions};
use mqtt_model::protocol::{
    PropertyId, ReasonCode, Subscribe, SubscribeFilters, Unsubscribe, UnsubscribeFilters, parse_filter,
};
use mqtt_model::shared_subscription::{Kind, Member, shared_filter};
use mqtt_runtime::memory::Pressure;
use mqtt_shard::RetainedPosition;
use mqtt_shard::bus::{Interest, RouteOwner};
use mqtt_shard::limits::FILTER_BYTES_MAX;

use super::Core;
use super::availability::Outage;
use crate::client_log::{EmqxPrefix, Happened};
use crate::connection::ConnectionKey;
use crate::limits::{CROWDED_FILTER_BYTES, FILTER_COPIES, FILTER_WORK, UNKNOWN_FILTERS_MAX};
use crate::router::{InterestChange, Subscriber};
use crate::session::{Awaited, AwaitedKind, Change, Deferred, Interrupted, Request, RetainedRead, Session};

/// Why a group takes no members.
const READ_IN_PAGES: &str =
    "the group of this shared subscription is read in pages by a bridge, and takes no members; use another group";

impl Core {
    /// Handles a SUBSCRIBE packet.
    pub(crate) fn subscribe(&mut self, key: ConnectionKey, subscribe: Subscribe<'_>) {
        if self.concerns_pages(key, &subscribe) {
            return self.subscribe_reader(key, &subscribe);
        }
        let identifier = subscribe.properties.int(PropertyId::SubscriptionIdentifier);
        let request = Request { packet_id: subscribe.packet_id, identifier, ..Request::default() };
        self.add_filters(key, request, subscribe.filters);
    }

    /// Handles an UNSUBSCRIBE packet.
    pub(crate) fn unsubscribe(&mut self, key: ConnectionKey, unsubscribe: Unsubscribe<'_>) {
        let request = Request { packet_id: unsubscribe.packet_id, ..Request::default() };
        self.remove_filters(key, request, unsubscribe.filters);
    }

    /// Resumes a SUBSCRIBE or UNSUBSCRIBE whose time slice has ended. False if there is none.
    pub(crate) fn resume_request(&mut self, key: ConnectionKey) -> bool {
        let interrupted = self.connections.session(key).and_then(|session| session.extras.if_any()?.interrupted.take());
        match interrupted.map(|interrupted| *interrupted) {
            None => return false,
            Some(Interrupted::Subscribe(request, rest)) => {
                self.add_filters(key, request, SubscribeFilters::built(&rest));
            }
            Some(Interrupted::Unsubscribe(request, rest)) => {
                self.remove_filters(key, request, UnsubscribeFilters::built(&rest));
            }
        }
        true
    }

    /// The client's next packet is processed when this one is done.
    fn interrupt(&mut self, key: ConnectionKey, interrupted: Interrupted) {
        if let Some(session) = self.connections.session(key) {
            session.extras.interrupted = Some(Box::new(interrupted));
        }
    }

    fn add_filters(&mut self, key: ConnectionKey, mut request: Request, mut filters: SubscribeFilters<'_>) {
        let bridge = self.connections.session(key).is_some_and(|session| session.params.bridge);
        while let Some((filter, mut options)) = filters.take_first() {
            self.connections.work += filter_work(filter);
            options.identifier = request.identifier;
            if bridge {
                // Not set for shared subscriptions: [MQTT-3.8.3-4].
                options.no_local = shared_filter(filter).is_none();
                options.retain_as_published = true;
            }
            match self.permit_filter(key, filter, options.qos, &mut request) {
                Err(_) if self.connections.session(key).is_none() => return,
                Err(reason) => request.codes.push(reason.0),
                Ok(_) if self.memory.pressure() > Pressure::None && !self.is_subscribed(key, filter) => {
                    self.connections.counters.refused_memory += 1;
                    return self.disconnect_to_retry(key, Outage::Memory);
                }
                Ok(decision) => {
                    let filter: Arc<str> = filter.into();
                    if let Some(decision) = decision {
                        self.keep_decision(key, &filter, decision);
                    }
                    request.filters.push((request.codes.len(), filter.clone()));
                    request.codes.push(options.qos as u8);
                    // Shared subscriptions get no retained messages (section 4.8.2).
                    let alone = shared_filter(&filter).is_none();
                    if alone && options.wants_retained(self.is_subscribed(key, &filter)) {
                        request.retained.push((filter.clone(), options));
                    }
                    let subscription = Subscription { filter, options };
                    request.has_news |= !self.is_repeated(key, &subscription);
                    self.add_subscription(key, &mut request, subscription.clone());
                    request.granted.push(subscription);
                }
            }
            if self.scheduler.is_slice_over(self.work()) && !filters.raw().is_empty() {
                return self.interrupt(key, Interrupted::Subscribe(request, filters.raw().into()));
            }
        }
        self.filters_checked(key);
        self.subscribe_done(key, request);
    }

    /// All filters of a SUBSCRIBE were processed.
    fn subscribe_done(&mut self, key: ConnectionKey, request: Request) {
        let Request { packet_id, codes, filters, granted, retained, has_news, change, .. } = request;
        let Some(session) = self.connections.session(key) else { return };
        let mut storing = session.params.persistent && !granted.is_empty();
        let (connection, token) = (self.id_of(key), self.ids.token());
        let settling =
            if granted.is_empty() { None } else { self.cluster.settle(connection, token, &mut self.connections.turn) };
        let place = RetainedPosition::default;
        let read =
            |(filter, options)| RetainedRead { filter, options, place: place(), after: Some(token), asked: None };
        let (reads, mut deferred) = (retained.into_iter().map(read), None);
        let is_repetition = !has_news && self.may_repeat(key);
        if is_repetition {
            storing = self.repeat(key, (token, granted), reads.collect());
        } else {
            self.store_repetition(key);
            reads.for_each(|reading| self.queue_retained_read(key, reading));
            deferred = storing.then_some(Deferred::Subscribe(granted));
        }
        let kind = AwaitedKind::Suback;
        self.await_answer(key, Awaited { token, packet_id, kind, settling, storing, change, deferred, codes, filters });
        if is_repetition {
            self.read_retained(key);
        }
    }

    fn remove_filters(&mut self, key: ConnectionKey, mut request: Request, mut filters: UnsubscribeFilters<'_>) {
        while let Some(filter) = filters.take_first() {
            self.connections.work += filter_work(filter);
            let removed = self.remove_subscription(key, filter);
            request.unknown += usize::from(removed.is_none());
            if removed.is_some() || request.unknown <= UNKNOWN_FILTERS_MAX {
                request.filters.push((request.codes.len(), Arc::from(filter)));
            }
            request.codes.push(match removed {
                Some(_) => ReasonCode::SUCCESS.0,
                None if self.unsubscribe_reader(key, filter) => ReasonCode::SUCCESS.0,
                None => ReasonCode::NO_SUBSCRIPTION_EXISTED.0,
            });
            // From now on the worker may have to send what the shard has sent so far.
            let stored = removed.is_some_and(|options| options.qos > QoS::AtMostOnce);
            if stored && shared_filter(filter).is_none() && self.serves_live(key, &mut request) {
                self.moves(key, &mut request, Change::Downgrading(false));
            }
            if self.scheduler.is_slice_over(self.work()) && !filters.raw().is_empty() {
                return self.interrupt(key, Interrupted::Unsubscribe(request, filters.raw().into()));
            }
        }
        self.report_rights(key);
        self.unsubscribe_done(key, request);
    }

    /// All filters of an UNSUBSCRIBE were processed.
    fn unsubscribe_done(&mut self, key: ConnectionKey, request: Request) {
        let Request { packet_id, codes, filters, change, .. } = request;
        let Some(session) = self.connections.session(key) else { return };
        let storing = session.params.persistent;
        let deferred =
            storing.then(|| Deferred::Unsubscribe(filters.iter().map(|(_, filter)| filter.clone()).collect()));
        let (token, kind, settling) = (self.ids.token(), AwaitedKind::Unsuback, None);
        self.await_answer(key, Awaited { token, packet_id, kind, settling, storing, change, deferred, codes, filters });
    }

    /// Returns the decision that allows the filter, if there are rules.
    fn permit_filter(
        &mut self,
        key: ConnectionKey,
        filter: &str,
        qos: QoS,
        request: &mut Request,
    ) -> Result<Option<Decision>, ReasonCode> {
        if filter.len() > FILTER_BYTES_MAX || parse_filter(filter).is_none() {
            return Err(ReasonCode::TOPIC_FILTER_INVALID);
        }
        self.check_filter_text(key, filter)?;
        let wanted = TopicRequest::subscribe(filter, qos);
        let decision = match self.policy.has_rules().then(|| self.decide(key, wanted)) {
            None => None,
            Some(Some(decision)) if decision.allows() => Some(decision),
            Some(Some(denial)) => {
                self.deny_subscription(key, wanted, &denial);
                return Err(ReasonCode::NOT_AUTHORIZED);
            }
            // Sources are asked about no more filters than a session may have.
            Some(None) if request.codes.len() >= self.connections.limits.subscriptions_max => {
                return Err(ReasonCode::QUOTA_EXCEEDED);
            }
            Some(None) => {
                self.end_for_outage(key, "auth.sources");
                return Err(ReasonCode::UNSPECIFIED_ERROR);
            }
        };
        // A group that takes no members at all is refused for that reason.
        if self.router.is_declared_group(filter) && !self.router.is_read_in_pages(filter) {
            self.check_member(key, wanted, decision.as_ref().is_none_or(Decision::admits_member))
                .inspect_err(|_| self.connections.counters.subscriptions_denied += 1)?;
        }
        if let Some(decision) = &decision {
            self.check_room_for_rules(key, filter, decision)?;
        }
        self.check_room_for_filter(key, filter, request).map(|()| decision)
    }

    /// Whether the session can have a further subscription.
    fn check_room_for_filter(
        &mut self,
        key: ConnectionKey,
        filter: &str,
        request: &mut Request,
    ) -> Result<(), ReasonCode> {
        if self.router.is_read_in_pages(filter) {
            let why = ReasonCode::UNSPECIFIED_ERROR.with_reason(READ_IN_PAGES);
            self.log_denied(key, Happened::SubscribeDenied, why, filter);
            return Err(why.reason);
        }
        let limits = &self.connections.limits;
        let (subscriptions_max, bytes_max, overlapping_max) =
            (limits.subscriptions_max, limits.subscription_bytes_max, limits.overlapping_max);
        let kept_for_others = self.filter_bytes_left_to_sessions().map_or(0, |left| bytes_max.saturating_sub(left));
        let Some(session) = self.connections.session(key) else {
            return Ok(());
        };
        let is_repeated = session.subscriptions.contains(filter);
        // Each repetition in one packet takes memory until the packet is answered.
        let many = if is_repeated { request.granted.len() } else { session.subscriptions.len() } >= subscriptions_max;
        if is_repeated && !many {
            return Ok(());
        }
        let overlaps = !many && !session.may_overlap(filter, overlapping_max);
        let subscriptions = &session.subscriptions;
        let mut room = || *request.room.get_or_insert_with(|| bytes_max.saturating_sub(subscriptions.bytes()));
        let full = many || (!overlaps && filter.len() + kept_for_others > room());
        self.connections.counters.refused_subscriptions_max += u64::from(full);
        self.connections.counters.refused_overlapping_max += u64::from(overlaps);
        if full || overlaps {
            let words = match full {
                true if kept_for_others > 0 && !many => {
                    "the node has as many bytes of filters as limits.memory_bytes allows"
                }
                true if many => "the session has as many subscriptions as it may (limits.subscriptions_max)",
                true => "the session has as many bytes of filters as it may (limits.subscription_bytes_max)",
                false => "too many of its subscriptions match the same messages (limits.overlapping_max)",
            };
            self.log_denied(key, Happened::LimitReached, ReasonCode::QUOTA_EXCEEDED.with_reason(words), filter);
            return Err(ReasonCode::QUOTA_EXCEEDED);
        }
        request.room = request.room.map(|room| room - filter.len());
        Ok(())
    }

    /// The bytes of filters that a session may have because those of this worker's clients have used up their share of the memory;
    /// `None` while they have not.
    fn filter_bytes_left_to_sessions(&self) -> Option<usize> {
        let (workers, limit_bytes) = (self.peers.workers() as u64, self.memory.limit_bytes());
        let share = limit_bytes / 2 / (FILTER_COPIES + workers) / workers;
        if share == 0 || (self.router.filter_bytes() as u64) < share {
            return None;
        }
        // Filters that many clients have in common take less than they count for.
        let used_percent = self.memory.used_bytes() * 100 / limit_bytes;
        CROWDED_FILTER_BYTES.iter().rfind(|(percent, _)| used_percent >= *percent).map(|(_, bytes)| *bytes)
    }

    fn is_subscribed(&mut self, key: ConnectionKey, filter: &str) -> bool {
        self.connections.session(key).is_some_and(|session| session.subscriptions.contains(filter))
    }

    /// Adds or replaces a subscription, and notes how it moves between the worker and the shard.
    fn add_subscription(&mut self, key: ConnectionKey, request: &mut Request, subscription: Subscription) {
        let Some(session) = self.connections.session(key) else { return };
        let (client_id, persistent) = (session.params.client_id.clone(), session.params.persistent);
        let stored_before =
            session.subscriptions.get(&subscription.filter).is_some_and(|options| options.qos > QoS::AtMostOnce);
        let live_before = session.subscriptions.get(&subscription.filter).is_some_and(|_| !stored_before);
        session.put_subscription(subscription.clone());
        let stored = subscription.options.qos > QoS::AtMostOnce;
        let shared = shared_filter(&subscription.filter).is_some();
        let change = match (stored_before, stored) {
            _ if !persistent => Change::None,
            (false, true) if live_before || (!shared && self.serves_live(key, request)) => Change::Upgrading,
            // The subscription may still be moving to the shard.
            (true, true) if self.is_upgrading(key, request, &subscription.filter) => Change::Upgrading,
            (true, false) => Change::Downgrading(false),
            _ => Change::None,
        };
        if persistent && !stored && !shared {
            request.serves_live = Some(true);
        }
        self.moves(key, request, change);
        if change == Change::Upgrading
            && let Some(session) = self.connections.session(key)
        {
            request.upgrading.get_or_insert_with(|| upgrading(session)).insert(subscription.filter.clone());
        }
        match change {
            // The member that the worker serves stays until the shard's is known.
            Change::Upgrading if shared => {}
            Change::Upgrading => {
                let options = SubscriptionOptions { qos: QoS::AtMostOnce, ..subscription.options };
                let for_now = Subscription { options, ..subscription };
                self.route(key.slot, &client_id, persistent, &for_now);
            }
            _ => self.route(key.slot, &client_id, persistent, &subscription),
        }
    }

    /// A filter of a request moves a subscription between the worker and the shard. From the first on, each message from either is
    /// checked for a duplicate.
    fn moves(&mut self, key: ConnectionKey, request: &mut Request, change: Change) {
        if request.change == Change::None
            && change != Change::None
            && let Some(session) = self.connections.session(key)
        {
            session.begin_crossing();
        }
        request.change = request.change.and(change);
    }

    /// Whether the worker itself serves the QoS 0 subscriptions of a persistent session. Looked up once for a request: if the last of
    /// them goes meanwhile, more is compared than necessary.
    fn serves_live(&mut self, key: ConnectionKey, request: &mut Request) -> bool {
        let Some(session) = self.connections.session(key).filter(|session| session.params.persistent) else {
            return false;
        };
        *request.serves_live.get_or_insert_with(|| {
            let live = |subscription: &Subscription| {
                subscription.options.qos == QoS::AtMostOnce && shared_filter(&subscription.filter).is_none()
            };
            session.awaited.iter().any(|awaited| awaited.change.upgrades()) || session.subscriptions.iter().any(live)
        })
    }

    fn is_upgrading(&mut self, key: ConnectionKey, request: &mut Request, filter: &str) -> bool {
        self.connections
            .session(key)
            .is_some_and(|session| request.upgrading.get_or_insert_with(|| upgrading(session)).contains(filter))
    }

    /// Removes a subscription and returns its options; `None` if there was none.
    pub(crate) fn remove_subscription(&mut self, key: ConnectionKey, filter: &str) -> Option<SubscriptionOptions> {
        self.store_repetition(key);
        let session = self.connections.session(key)?;
        let removed = session.remove_subscription(filter);
        let client_id = session.params.client_id.clone();
        if let Some(retained_reads) = &mut session.retained_reads {
            retained_reads.remove(filter);
            retained_reads.postponed.end(filter);
            self.send_postponed(key);
        }
        if removed.is_some() {
            self.unroute(key.slot, &client_id, filter);
            self.leave_group(key.slot, filter);
            self.end_restriction(key, filter);
        }
        removed
    }

    /// Routes the messages of a subscription to the client at `slot`.
    pub(crate) fn route(&mut self, slot: u32, client_id: &str, persistent: bool, subscription: &Subscription) {
        let subscriber = Subscriber::new(slot, &subscription.options, persistent);
        let filter = &subscription.filter;
        if filter.starts_with("$queue/") {
            self.observers.client_log.note_emqx_topic(EmqxPrefix::Queue, client_id);
        }
        if shared_filter(filter).is_none() {
            let InterestChange { gained, lost } = self.router.subscribe(filter, subscriber);
            // In this order, so that messages of QoS 0 have a route all the time.
            if let Some(interest) = gained {
                self.cluster.announce(interest.route(filter), true, &mut self.connections.turn);
            }
            if let Some(interest) = lost {
                self.cluster.announce(interest.route(filter), false, &mut self.connections.turn);
            }
            return;
        }
        let (kind, other) = match subscriber.interest() {
            Interest::Qos0Only => (Kind::Qos0Only, Kind::Ephemeral),
            Interest::All => (Kind::Ephemeral, Kind::Qos0Only),
        };
        self.leave(slot, Member { subscription: filter, kind: other, client_id });
        let text = Member { subscription: filter, kind, client_id }.text();
        if self.router.join(text.clone(), RouteOwner::Worker(self.index), subscriber) {
            self.cluster.announce(text, true, &mut self.connections.turn);
        }
    }

    /// Removes the route of a subscription.
    pub(crate) fn unroute(&mut self, slot: u32, client_id: &str, filter: &str) {
        if shared_filter(filter).is_none() {
            if let Some(interest) = self.router.unsubscribe(filter, slot) {
                self.cluster.announce(interest.route(&filter.into()), false, &mut self.connections.turn);
            }
            return;
        }
        for kind in [Kind::Ephemeral, Kind::Qos0Only] {
            self.leave(slot, Member { subscription: filter, kind, client_id });
        }
    }

    fn leave(&mut self, slot: u32, member: Member<'_>) {
        let text = member.text();
        if self.router.leave(&text, RouteOwner::Worker(self.index), slot) {
            self.cluster.announce(text, false, &mut self.connections.turn);
        }
    }
}

/// The cost of a topic filter in [`crate::limits::SLICE_WORK_MAX`].
pub(crate) fn filter_work(filter: &str) -> u64 {
    FILTER_WORK + filter.len() as u64 * FILTER_WORK / 256
}

/// The filters of subscriptions that are moving to the shard.
fn upgrading(session: &Session) -> HashSet<Arc<str>> {
    let moving = session.awaited.iter().filter(|awaited| awaited.change.upgrades());
    moving.flat_map(|awaited| awaited.filters.iter().map(|(_, filter)| filter.clone())).collect()
}

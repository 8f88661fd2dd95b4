//! SUBACK and UNSUBACK. They wait until every node has applied the route (K6) and, for a persistent session, until its shard has
//! stored the change and the subscriptions have moved between the worker and the shard.

use std::sync::Arc;

use mqtt_model::identity::ConnectionId;
use mqtt_model::limits::TOPIC_LEVELS_MAX;
use mqtt_model::message::Subscription;
use mqtt_model::protocol::{PacketType, ReasonCode, ReasonString, SubAck, Version};
use mqtt_model::sparse::Sparse;
use mqtt_shard::bus::ToCluster;
use mqtt_shard::limits::SESSION_SUBSCRIPTIONS_MAX;
use mqtt_shard::refusal_cause::NO_MEMORY;
use mqtt_shard::{Outcome, Refusal};

use super::upgrading;
use crate::client_log::Happened;
use crate::connection::{ConnectionKey, Pause};
use crate::limits::AWAITED_FILTERS_MAX;
use crate::session::{Awaited, AwaitedKind, Change, Deferred, Session};
use crate::worker::availability::{MEMORY_FULL, Outage};
use crate::worker::{Core, Ending};

impl Core {
    /// Sends a request's changes to the shard, and answers it when it is complete.
    pub(super) fn await_answer(&mut self, key: ConnectionKey, awaited: Awaited) {
        let (token, change, settling) = (awaited.token, awaited.change, awaited.settling.is_some());
        let awaited_max = self.connections.limits.awaited_max;
        self.begin_change(key, token, awaited.filters.len());
        if let Some(connection) = self.connections.get(key)
            && let Some(session) = connection.session_mut()
        {
            session.awaited.push(awaited);
            if awaits_much(session, awaited_max) {
                connection.pauses.set(Pause::Answers);
            }
        }
        if !settling {
            self.begin_downgrade(key, token, change);
        }
        self.tell_deferred(key);
        self.answer_complete(key);
    }

    /// The unanswered request with this token.
    pub(super) fn awaited(&mut self, key: ConnectionKey, token: u32) -> Option<&mut Awaited> {
        self.connections.session(key)?.awaited.iter_mut().find(|awaited| awaited.token == token)
    }

    /// Every member has applied the route changes that were sent before this request.
    pub(crate) fn settled(&mut self, key: ConnectionKey, token: u32) {
        let Some(awaited) = self.awaited(key, token) else { return };
        let (routes, change) = (awaited.settling.take(), awaited.change);
        self.cluster.settled(routes.unwrap_or(0));
        self.begin_downgrade(key, token, change);
        self.answer_complete(key);
    }

    /// Not every member has applied the route changes in time: ends the connection whose request waits for them.
    pub(crate) fn unsettled(&mut self, key: ConnectionKey, token: u32) {
        let Some(session) = self.connections.session(key) else { return };
        match session.awaited.iter().find(|awaited| awaited.token == token).map(|awaited| &awaited.kind) {
            None => {}
            Some(AwaitedKind::Connack(_)) => {
                let params = session.params.clone();
                // The session stays, but its will is removed, since the client was never connected.
                self.close(key.slot, None, Ending::Normal(None));
                let words = "not every node of the cluster could be told that the session is here; try again";
                self.refuse_opening(key.slot, &params, ReasonCode::SERVER_UNAVAILABLE.with_reason(words));
            }
            Some(AwaitedKind::Suback | AwaitedKind::Unsuback) => self.disconnect_to_retry(key, Outage::Timeout),
        }
    }

    /// Every node knows that the worker serves the subscriptions of a request that move there: the shard may be told to stop once
    /// it has what was published before.
    fn begin_downgrade(&mut self, key: ConnectionKey, token: u32, change: Change) {
        if matches!(change, Change::Downgrading(_)) {
            let connection = self.id_of(key);
            self.tell(ToCluster::AwaitArrivals { connection, token });
        }
    }

    /// Sends the delayed changes to the session's shard, in order, as soon as they may be sent.
    pub(super) fn tell_deferred(&mut self, key: ConnectionKey) {
        let connection = self.id_of(key);
        let Some(session) = self.connections.session(key) else { return };
        let downgrading = session.awaited.iter().position(|awaited| matches!(awaited.change, Change::Downgrading(_)));
        for what in take_deferred(connection, session, downgrading.unwrap_or(usize::MAX)) {
            self.tell(what);
        }
    }

    /// The shard has answered a SUBSCRIBE or UNSUBSCRIBE.
    pub(crate) fn subscribed(&mut self, key: ConnectionKey, token: u32, outcome: Outcome) {
        let Some(awaited) = self.awaited(key, token) else { return };
        let codes = match outcome {
            Outcome::Codes(codes) => codes,
            Outcome::Refused(Refusal::Quota) => Vec::new(),
            // The shard may store the change all the same, as if the connection had failed before the answer.
            _ => return self.disconnect_to_retry(key, Outage::of(&outcome)),
        };
        awaited.storing = false;
        let change = match awaited.change {
            Change::Upgrading | Change::Downgraded(true) => Change::Upgraded,
            Change::None | Change::Upgraded | Change::Downgrading(_) | Change::Downgraded(false) => Change::None,
        };
        let downgraded = std::mem::replace(&mut awaited.change, change) == Change::Downgraded(false);
        let (mut refused, mut full) = (Vec::new(), 0);
        for (number, (place, filter)) in awaited.filters.iter().enumerate() {
            let code = codes.get(number).copied().unwrap_or(ReasonCode::QUOTA_EXCEEDED.0);
            awaited.codes[*place] = code;
            full += u64::from(ReasonCode(code) == ReasonCode::QUOTA_EXCEEDED || code == NO_MEMORY);
            if ReasonCode(code).is_error() && awaited.kind == AwaitedKind::Suback {
                refused.push(filter.clone());
            }
        }
        self.connections.counters.refused_subscriptions_max += full;
        for filter in refused {
            self.remove_subscription(key, &filter);
        }
        if downgraded {
            self.end_crossing(key, &[]);
        }
        if change == Change::Upgraded {
            let connection = self.id_of(key);
            self.tell(ToCluster::AwaitArrivals { connection, token });
        }
        self.answer_complete(key);
    }

    /// Everything published before a change of a subscription has arrived.
    pub(crate) fn arrived(&mut self, key: ConnectionKey, token: u32) {
        let Some(awaited) = self.awaited(key, token) else { return };
        match awaited.change {
            Change::Downgrading(others) => {
                // The shard has received all earlier messages, and the worker sends the new ones, so the shard can
                // stop.
                awaited.change = Change::Downgraded(others);
                self.tell_deferred(key);
            }
            Change::Upgraded => {
                awaited.change = Change::None;
                let filters: Vec<Arc<str>> = awaited.filters.iter().map(|(_, filter)| filter.clone()).collect();
                self.end_crossing(key, &filters);
                self.answer_complete(key);
            }
            Change::None | Change::Upgrading | Change::Downgraded(_) => {}
        }
    }

    /// A change of subscriptions is complete: the worker stops serving what the shard serves now.
    fn end_crossing(&mut self, key: ConnectionKey, filters: &[Arc<str>]) {
        let tick = self.now();
        let Some(session) = self.connections.session(key) else { return };
        session.end_crossing(tick);
        let client_id = session.params.client_id.clone();
        let mut settled = Vec::new();
        // A later request may also be moving these subscriptions to the shard.
        let upgrading = upgrading(session);
        for filter in filters {
            if let (Some(options), false) = (session.subscriptions.get(filter), upgrading.contains(filter)) {
                settled.push(Subscription { filter: filter.clone(), options: *options });
            }
        }
        for subscription in settled {
            self.route(key.slot, &client_id, true, &subscription);
        }
    }

    /// Answers the requests that are complete, in the order in which they came.
    pub(super) fn answer_complete(&mut self, key: ConnectionKey) {
        let is_complete =
            |awaited: &Awaited| awaited.settling.is_none() && !awaited.storing && awaited.change == Change::None;
        while let Some(session) = self.connections.session(key)
            && session.awaited.first().is_some_and(is_complete)
        {
            self.answer_first(key);
        }
    }

    fn answer_first(&mut self, key: ConnectionKey) {
        let (awaited_max, subscriptions_max) =
            (self.connections.limits.awaited_max, self.connections.limits.subscriptions_max);
        let Some(session) = self.connections.session(key) else { return };
        let Awaited { token, packet_id, kind, mut codes, filters, .. } = session.awaited.remove(0);
        if session.awaited.is_empty() {
            session.awaited = Sparse::default();
        }
        let below_bound = !awaits_much(session, awaited_max);
        let version = session.params.version;
        let failed = codes.iter().any(|code| ReasonCode(*code).is_error());
        // [MQTT-3.9.2-1], [MQTT-3.11.2-1]
        let bound = match session.params.persistent {
            true => subscriptions_max.min(SESSION_SUBSCRIPTIONS_MAX),
            false => subscriptions_max,
        };
        // More memory would not help a session that has all the subscriptions that it may have.
        let has_room = session.subscriptions.len() < bound;
        let without_memory = filters.iter().find(|(place, _)| has_room && codes.get(*place) == Some(&NO_MEMORY));
        codes.iter_mut().filter(|code| **code == NO_MEMORY).for_each(|code| *code = ReasonCode::QUOTA_EXCEEDED.0);
        let words = match without_memory {
            Some((_, filter)) => {
                let why = ReasonCode::QUOTA_EXCEEDED.with_reason(MEMORY_FULL);
                self.log_denied(key, Happened::LimitReached, why, filter);
                Some(why.words)
            }
            None => codes.iter().map(|code| reason_string_of(ReasonCode(*code), bound)).find(|words| !words.is_empty()),
        };
        let answer = |core: &mut Core, packet: PacketType| {
            core.send_explained(key.slot, words.unwrap_or_default(), |version, properties, out| {
                SubAck { packet_id, properties, codes: &codes }.encode(packet, version, out);
            });
        };
        match kind {
            AwaitedKind::Connack(connack) => self.send_connack(key, &connack),
            AwaitedKind::Suback => {
                answer(self, PacketType::SubAck);
                filters.iter().for_each(|(_, filter)| self.join_group(key.slot, filter));
                self.repeat_report(key, token);
                if let Some(retained_reads) = self.retained_reads(key) {
                    retained_reads.subscribed(token);
                    self.read_retained(key);
                }
            }
            // Before 5.0, UNSUBACK cannot report an error.
            AwaitedKind::Unsuback if version != Version::V5 && failed => {
                self.disconnect(
                    key.slot,
                    ReasonCode::UNSPECIFIED_ERROR.with_reason("an UNSUBSCRIBE could not be stored"),
                );
            }
            AwaitedKind::Unsuback => answer(self, PacketType::UnsubAck),
        }
        self.finish_request((key, Some(token)));
        if below_bound {
            self.connections.resume(key, Pause::Answers);
        }
    }
}

/// Removes and returns the changes that the first `count` unanswered requests still have for the session's shard.
pub(crate) fn take_deferred(connection: ConnectionId, session: &mut Session, count: usize) -> Vec<ToCluster> {
    let (client_id, epoch) = (&session.params.client_id, session.params.epoch);
    let change = |awaited: &mut Awaited| {
        let (deferred, token, client_id) = (awaited.deferred.take()?, awaited.token, client_id.clone());
        Some(match deferred {
            Deferred::Subscribe(subscriptions) => {
                ToCluster::Subscribe { connection, token, client_id, epoch, subscriptions }
            }
            Deferred::Unsubscribe(filters) => ToCluster::Unsubscribe { connection, token, client_id, epoch, filters },
        })
    };
    session.awaited.if_any().into_iter().flatten().take(count).filter_map(change).collect()
}

/// Whether so many requests of a client are unanswered, or so many filters of them, that the client must not be read: all nodes have
/// to learn them.
fn awaits_much(session: &Session, awaited_max: usize) -> bool {
    let filters = session.awaited.iter().map(|awaited| awaited.codes.len()).sum::<usize>();
    session.awaited.len() >= awaited_max || filters >= AWAITED_FILTERS_MAX
}

/// The Reason String for a reason code in SUBACK or UNSUBACK.
fn reason_string_of(reason: ReasonCode, subscriptions_max: usize) -> ReasonString {
    match reason {
        ReasonCode::TOPIC_FILTER_INVALID => ReasonString::with(
            "a filter is empty, has more than {} levels or 4096 bytes, or + or # beside other characters",
            TOPIC_LEVELS_MAX as u64,
        ),
        ReasonCode::QUOTA_EXCEEDED => ReasonString::with(
            "the session has the maximum of {} subscriptions, its filters are too large, too many of them match the same \
             messages, or the user has more than is left for others",
            subscriptions_max as u64,
        ),
        ReasonCode::UNSPECIFIED_ERROR => {
            "the group of a message queue needs QoS 1, and takes no members if it is read in pages by a bridge".into()
        }
        _ => ReasonString::default(),
    }
}

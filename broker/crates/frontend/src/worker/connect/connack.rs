//! The shard's answer to a CONNECT: begins the session, routes its stored subscriptions, and sends CONNACK.

use std::sync::Arc;

use mqtt_auth::sources::without_token;
use mqtt_auth::{Policy, TopicRequest};
use mqtt_model::identity::ClientId;
use mqtt_model::identity::source::ANONYMOUS;
use mqtt_model::message::{QoS, Subscription};
use mqtt_model::protocol::{ConnAck, Explained, Packet, PropertiesBuilder, PropertyId, ReasonCode, Version};
use mqtt_pages::WAITS_WHEN_FULL;
use mqtt_shard::bus::ToCluster;
use mqtt_shard::refusal_cause::NO_MEMORY;
use mqtt_shard::{Close, CloseCause, Outcome, Owner, Refusal, RetainedPosition};

use crate::client_log::Happened;
use crate::connection::{Connection, ConnectionKey, Pause, State};
use crate::listener::requests::USER_PROPERTY;
use crate::session::{Awaited, AwaitedKind, ConnectParams, Opening, RetainedRead, Session};
use crate::worker::access::lost_access;
use crate::worker::availability::{MEMORY_FULL, Outage};
use crate::worker::subscribe::filter_work;
use crate::worker::timeouts::silence_ticks_max;
use crate::worker::{Core, Counters, Ending};

/// Bytes of [`WAITS_WHEN_FULL`] and of the parts of a CONNACK that are no properties.
const WAITS_WHEN_FULL_BYTES_MAX: usize = WAITS_WHEN_FULL.0.len() + WAITS_WHEN_FULL.1.len() + 16;

/// A session whose subscriptions are being restored.
#[derive(Debug)]
pub(crate) struct Restoring {
    pub key: ConnectionKey,
    subscriptions: std::vec::IntoIter<Subscription>,
    /// Its retained messages that are still to be sent, by filter.
    retained_backlog: Vec<(Arc<str>, RetainedPosition)>,
    /// The encoded CONNACK.
    connack: Vec<u8>,
}

impl Restoring {
    pub(crate) fn filters(&self) -> impl Iterator<Item = (&str, QoS)> {
        self.subscriptions.as_slice().iter().map(|subscription| (&*subscription.filter, subscription.options.qos))
    }
}

impl Core {
    /// Handles the shard's answer.
    pub(crate) fn opened(&mut self, key: ConnectionKey, outcome: Outcome) {
        if let Outcome::Opened { epoch, .. } = outcome
            && let Some(client_id) = self.refuse_opening_if_banned(key)
        {
            return self.close_unused(client_id, epoch, CloseCause::Normal);
        }
        let Some(connection) = self.connections.slab.get_mut(key.slot as usize) else { return };
        if connection.generation != key.generation || !matches!(connection.state, State::Opening(_) | State::Orphan(_))
        {
            return;
        }
        match (std::mem::replace(&mut connection.state, State::Closing { shut: false }), outcome) {
            // The policy has changed while the shard was asked.
            (State::Opening(opening), Outcome::Opened { epoch, .. })
                if !opening.params.clean_start
                    && let Some(lost) = lost_access(&self.policy, connection, &opening.params.client_id) =>
            {
                self.refuse_opening(key.slot, &opening.params, ReasonCode::NOT_AUTHORIZED.with_reason(lost.words));
                self.close_unused(opening.params.client_id, epoch, CloseCause::Normal);
            }
            (State::Opening(opening), Outcome::Opened { epoch, session_present, subscriptions, retained_backlog }) => {
                let connack = encode_connack(connection, &self.policy, &opening, session_present);
                let persistent = opening.params.session_expiry_seconds > 0 || session_present;
                let mut session = Session::new(ConnectParams { epoch, persistent, ..opening.params });
                if subscriptions.is_empty() {
                    self.begin_session(key, session, opening.keep_alive_seconds);
                    self.send_connack(key, &connack);
                    return self.disconnect_if_unwelcome(key);
                }
                session.hold();
                self.begin_session(key, session, opening.keep_alive_seconds);
                let subscriptions = subscriptions.into_iter();
                self.restore_when_checked(Box::new(Restoring { key, subscriptions, retained_backlog, connack }));
            }
            (State::Opening(opening), outcome) => {
                let (params, why) = (&opening.params, count_refusal(&outcome, &mut self.connections.counters));
                let Outcome::OwnedBy(owner) = outcome else { return self.refuse_opening(key.slot, params, why) };
                self.log_as(key.slot, Happened::Refused, params.into(), (why.reason, &words_about(&owner)), "");
                self.send_refusal(key.slot, params.version, why, params.packet_bytes_max);
            }
            (orphan, outcome) => {
                self.remove(key.slot);
                if let (State::Orphan(orphan), Outcome::Opened { epoch, .. }) = (orphan, outcome) {
                    let (client_id, cause) = *orphan;
                    self.close_unused(client_id, epoch, cause);
                }
            }
        }
    }

    /// A CONNECT with Clean Start has discarded the earlier session, which a refused one must not. So if a ban or other rules have
    /// arrived while its shard was asked, it is accepted, and disconnected before its next packet.
    fn disconnect_if_unwelcome(&mut self, key: ConnectionKey) {
        if self.disconnect_if_banned(key.slot) {
            return;
        }
        let lost =
            |connection: &Connection| lost_access(&self.policy, connection, &connection.session()?.params.client_id);
        if let Some(lost) = self.connections.at(key.slot).and_then(lost) {
            self.close(key.slot, Some(ReasonCode::NOT_AUTHORIZED.with_reason(lost.words)), Ending::WithoutWill);
        }
    }

    /// Closes a session that the shard has opened, and that no client will use.
    fn close_unused(&mut self, client_id: ClientId, epoch: u64, cause: CloseCause) {
        self.tell(ToCluster::Close(Close { client_id, epoch, cause, session_expiry_seconds: None, sent_to: 0 }));
    }

    fn begin_session(&mut self, key: ConnectionKey, session: Session, keep_alive_seconds: u16) {
        let now = self.now();
        self.connections.counters.sessions += 1;
        let connection = self.connections.slab.get_mut(key.slot as usize);
        let Some(connection) = connection.filter(|connection| connection.generation == key.generation) else {
            return;
        };
        connection.state = State::Open(Box::new(session));
        self.connections.meter.begin(&mut connection.traffic, self.connections.promises.clock().wall_ms());
        if let Some(user) = connection.access.user() {
            self.observers.user_connected(user);
        }
        connection.heard = now;
        let deadline = if keep_alive_seconds > 0 {
            connection.keep_alive_seconds = keep_alive_seconds;
            Some(now + silence_ticks_max(keep_alive_seconds))
        } else {
            self.begin_tcp_keepalive(key)
        };
        self.recheck_if_provisional(key);
        if self.time_of_login(key).is_some() {
            // Then its end is scheduled too.
            self.connections.check_at(key, now + 1);
        } else if let Some(deadline) = deadline {
            self.connections.check_at(key, deadline);
        }
    }

    /// Routes the subscriptions of an existing session, until `ends`: there may be thousands. Then its client gets its CONNACK,
    /// once other nodes send the session's messages here (K6).
    pub(crate) fn restore(&mut self, ends: u64) {
        self.restoring = self.restoring.take().and_then(|restoring| self.restore_until(restoring, ends));
    }

    /// Returns what is left.
    pub(crate) fn restore_until(&mut self, mut restoring: Box<Restoring>, ends: u64) -> Option<Box<Restoring>> {
        let (key, mut denied) = (restoring.key, Vec::new());
        // It may have ended meanwhile.
        let session = self.connections.session(key)?;
        let (client_id, epoch) = (session.params.client_id.clone(), session.params.epoch);
        let persistent = session.params.persistent;
        while self.work() <= ends {
            let Some(subscription) = restoring.subscriptions.next() else { break };
            self.connections.work += filter_work(&subscription.filter);
            if self.policy.has_rules() {
                let request = TopicRequest::subscribe(&subscription.filter, subscription.options.qos);
                let Some(decision) = self.decide(key, request) else {
                    self.end_for_outage(key, "auth.sources");
                    return None;
                };
                if !decision.allows() && !self.suspends(key) {
                    denied.push((subscription.filter, decision));
                    continue;
                }
                self.keep_decision(key, &subscription.filter, decision);
            }
            if !self.connections.get(key)?.is_suspended(&subscription.filter) {
                self.route(key.slot, &client_id, persistent, &subscription);
            }
            let session = self.connections.session(key)?;
            // Both lists are in the order of the filters.
            let backlog = &restoring.retained_backlog;
            if let Ok(at) = backlog.binary_search_by(|(filter, _)| filter.cmp(&subscription.filter)) {
                session.retained_reads.get_or_insert_default().push(RetainedRead {
                    filter: subscription.filter.clone(),
                    options: subscription.options,
                    place: backlog[at].1.clone(),
                    after: None,
                    asked: None,
                });
            }
            session.put_subscription(subscription);
        }
        self.withdraw(key, client_id, epoch, denied);
        if restoring.subscriptions.len() > 0 {
            return Some(restoring);
        }
        self.filters_checked(key);
        self.send_connack_when_routed(key, restoring.connack);
        None
    }

    fn send_connack_when_routed(&mut self, key: ConnectionKey, connack: Vec<u8>) {
        let token = self.ids.token();
        let Some(routes) = self.cluster.settle(self.id_of(key), token, &mut self.connections.turn) else {
            return self.send_connack(key, &connack);
        };
        if let Some(session) = self.connections.session(key) {
            let kind = AwaitedKind::Connack(connack);
            session.awaited.push(Awaited { token, kind, settling: Some(routes), ..Awaited::default() });
        }
    }

    /// Sends CONNACK; from now on the client's packets are read.
    pub(crate) fn send_connack(&mut self, key: ConnectionKey, connack: &[u8]) {
        let Some(deliveries) = self.connections.session(key).map(Session::release_held) else { return };
        if let Some(session) = self.connections.session_at(key.slot) {
            self.log(key.slot, Happened::Connected, (&session.params).into(), ReasonCode::SUCCESS.into(), "");
        }
        if let Some(output) = self.connections.output(key.slot) {
            output.extend_from_slice(connack);
        }
        self.finish_request((key, None));
        self.deliver_queued(key, deliveries);
        self.join_groups(key.slot);
        self.connections.resume(key, Pause::Opening);
        self.connections.mark_dirty(key.slot);
        self.read_retained(key);
    }
}

/// Whose session has kept a client out. Only administrators may learn that.
fn words_about(owner: &Owner) -> String {
    let source = owner.source().map(|source| format!(" of the source {source}")).unwrap_or_default();
    let whose = owner.user().map_or(ANONYMOUS.to_owned(), |user| format!("{:?}{source}", without_token(user)));
    format!("the client id has a session of another user, {whose}; end that session, or see auth.moved_users")
}

/// Counts why a shard has not opened a session, and explains it.
fn count_refusal(outcome: &Outcome, counters: &mut Counters) -> Explained {
    match outcome {
        Outcome::Refused(Refusal::Quota) => {
            counters.refused_session_quota += 1;
            ReasonCode::QUOTA_EXCEEDED.with_reason(
                "the broker has the maximum of sessions or wills (queues.per_shard), or no room for so large a will in a full store",
            )
        }
        Outcome::Refused(Refusal::Shortage) => {
            counters.refused_session_quota += 1;
            Outage::Storage.explained()
        }
        Outcome::Refused(Refusal::Share) => {
            counters.refused_session_share += 1;
            let words =
                "the user has more persistent sessions than are left for others; delete some, or let them expire";
            ReasonCode::QUOTA_EXCEEDED.with_reason(words)
        }
        Outcome::Codes(codes) if *codes == [NO_MEMORY] => {
            counters.refused_session_share += 1;
            ReasonCode::QUOTA_EXCEEDED.with_reason(MEMORY_FULL)
        }
        Outcome::Refused(Refusal::NotOwner) | Outcome::OwnedBy(_) => {
            counters.refused_client_id += 1;
            let words = "the client id has a session of another user; choose another id, or see auth.moved_users";
            ReasonCode::NOT_AUTHORIZED.with_reason(words)
        }
        _ => {
            let words = "no majority of the cluster answered, or the client id was taken over meanwhile";
            ReasonCode::SERVER_UNAVAILABLE.with_reason(words)
        }
    }
}

/// Encodes the CONNACK of a new or existing session.
pub(super) fn encode_connack(
    connection: &Connection,
    policy: &Policy,
    opening: &Opening,
    session_present: bool,
) -> Vec<u8> {
    let params = &opening.params;
    let mut properties = PropertiesBuilder::new();
    if params.version == Version::V5 {
        properties = properties
            .int(PropertyId::ReceiveMaximum, u32::from(policy.limits.receive_maximum))
            .int(PropertyId::MaximumPacketSize, policy.packet_bytes_max(params.is_edge));
        if params.aliases_in_max > 0 {
            properties = properties.int(PropertyId::TopicAliasMaximum, u32::from(params.aliases_in_max));
        }
        if opening.keep_alive_lowered {
            properties = properties.int(PropertyId::ServerKeepAlive, u32::from(opening.keep_alive_seconds));
        }
        if let Some(authentication) = &connection.extras.authentication {
            properties = properties.text(PropertyId::AuthenticationMethod, authentication.method);
            if !authentication.last.is_empty() {
                properties = properties.binary(PropertyId::AuthenticationData, authentication.last.as_bytes());
            }
        }
        if let Some(user) = connection.access.user().filter(|_| connection.listener_state.is_of_requests()) {
            properties = properties.user(USER_PROPERTY, user);
        }
        if params.is_assigned {
            properties = properties.text(PropertyId::AssignedClientIdentifier, &params.client_id);
        }
        // [MQTT-3.2.2-20]
        let has_room = properties.raw().len() + WAITS_WHEN_FULL_BYTES_MAX <= params.packet_bytes_max as usize;
        if opening.asks_about_problems && has_room {
            properties = properties.user(WAITS_WHEN_FULL.0, WAITS_WHEN_FULL.1);
        }
    }
    let mut packet = Vec::new();
    let connack = ConnAck { session_present, reason: ReasonCode::SUCCESS, properties: properties.properties() };
    Packet::ConnAck(connack).encode(params.version, &mut packet);
    packet
}

//! Checks the rights of an authenticated CONNECT, and sends it to the client's shard.
//!
//! A will of hundreds of kilobytes goes through the log of its shard to every replica. If hundreds come at one moment, heartbeats and
//! everybody's messages would wait for them at each hop. So only a few are in flight at a time, and the others wait here.

use std::collections::HashMap;

use mqtt_auth::{TopicRequest, is_bridge_state};
use mqtt_model::flow::Window;
use mqtt_model::identity::ClientId;
use mqtt_model::protocol::{Connect, Explained, ReasonCode, ReasonString};
use mqtt_shard::limits::ANSWER_WITHIN;
use mqtt_shard::{Open, Owner};

use super::connack::encode_connack;
use crate::client_log::Happened;
use crate::connection::{ConnectionKey, Pause, State};
use crate::limits::{LARGE_WILL_BYTES_MIN, LARGE_WILLS_BYTES_MAX, WAITING_WILLS_BYTES_MAX};
use crate::session::request;
use crate::worker::access::{OUTSIDE_CLIENT_ID, lost_certificate};
use crate::worker::observe::events::Who;
use crate::worker::{Connections, Core, ticks};

const MANY_LARGE_WILLS: &str = "too many clients with large wills connect at a time";

/// The CONNECTs with large wills.
#[derive(Debug, Default)]
pub(crate) struct Openings {
    /// Bytes of the wills in flight, and the CONNECTs that wait, each with the tick at which it came.
    window: Window<LARGE_WILLS_BYTES_MAX, (ConnectionKey, Box<Open>, u32)>,
    waiting_bytes: usize,
    /// The size of each will in flight, and the tick at which it was sent.
    in_flight: HashMap<ConnectionKey, (usize, u32)>,
}

impl Openings {
    /// Removes the first CONNECT that waits, if it came at a tick that `is_due`.
    fn next(&mut self, is_due: impl FnOnce(u32) -> bool) -> Option<(ConnectionKey, Box<Open>)> {
        let (key, open, _) = self.window.waiting.pop_front_if(|(_, _, since)| is_due(*since))?;
        self.waiting_bytes -= will_bytes(&open);
        Some((key, open))
    }
}

impl Core {
    /// Continues with a CONNECT whose client is authenticated or may be anonymous: has its shard open the session.
    pub(crate) fn admit(&mut self, key: ConnectionKey, connect: Connect<'_>) {
        let user = self.connections.get(key).and_then(|connection| connection.access.user().cloned());
        if self.refuse_if_banned(key, &connect, user.as_deref()) {
            return;
        }
        let Some(connection) = self.connections.get(key) else { return };
        connection.identify(&self.policy, connect.client_id, connect.version);
        let Some(may_leave_will) = self.check_will(key, connect) else { return };
        let open = match self.begin_opening(key, &connect, may_leave_will) {
            Ok(open) => open,
            Err(why) => return self.refuse_connect(key, &connect, why),
        };
        let bytes = will_bytes(&open);
        if bytes < LARGE_WILL_BYTES_MIN {
            return self.queue_connect(key, open);
        }
        if self.openings.waiting_bytes + bytes > WAITING_WILLS_BYTES_MAX {
            return self.refuse_waiting(key, ReasonCode::SERVER_BUSY.with_reason(MANY_LARGE_WILLS));
        }
        self.openings.waiting_bytes += bytes;
        self.openings.window.waiting.push_back((key, Box::new(open), self.now()));
        self.send_openings();
    }

    /// Checks the client's rights and limits. Then the connection waits for the answer to the returned command.
    fn begin_opening(
        &mut self,
        key: ConnectionKey,
        connect: &Connect<'_>,
        may_leave_will: bool,
    ) -> Result<Open, Explained> {
        let id = self.id_of(key);
        let Connections { slab, counters, limits, .. } = &mut self.connections;
        let connection = slab.get_mut(key.slot as usize).ok_or(ReasonCode::UNSPECIFIED_ERROR)?;
        // The files may have changed since the handshake. Asking the shard would already take over the session.
        if let Some(lost) = lost_certificate(connection) {
            return Err(ReasonCode::NOT_AUTHORIZED.with_reason(lost.words));
        }
        let login = connection.access.login().into_owned();
        let principal = login.principal();
        let owners = self.policy.owners(&login, connect.user_name);
        let owner = (self.policy.client_id.is_exclusive() || owners != [("", "")]).then(|| Owner::claim(owners));
        let user = principal.user.as_deref();
        if !connect.client_id.is_empty() && !self.policy.client_id.permits(user, connect.client_id) {
            counters.refused_client_id += 1;
            let words = "auth.client_id does not allow this client id for this user";
            return Err(ReasonCode::CLIENT_IDENTIFIER_NOT_VALID.with_reason(words));
        }
        let confinement = self.policy.confinement_of(user);
        let told =
            connection.access.rights().map(|rights| rights.subject().client_id.clone()).filter(|id| !id.is_empty());
        let assigned = || told.unwrap_or_else(|| self.ids.client_id());
        let client_id: ClientId = match (connect.client_id, confinement) {
            ("", None) => assigned(),
            // A quota finds the session by the prefix of its id.
            ("", Some(confinement)) => format!("{}{}", confinement.assigned_prefix(), assigned()).into(),
            (chosen, _) => chosen.into(),
        };
        if confinement.is_some_and(|confinement| !confinement.has_client_id(&client_id)) {
            counters.refused_client_id += 1;
            return Err(ReasonCode::CLIENT_IDENTIFIER_NOT_VALID.with_reason(OUTSIDE_CLIENT_ID.words));
        }
        connection.access.set_client_id(&client_id);
        let denied_will = connect.will.filter(|_| !may_leave_will);
        let drops_will = self.policy.sources.access.drops_denied_will;
        // Mosquitto adds that will to each of its bridges, which work without it.
        if denied_will.is_some_and(|will| !drops_will && !is_bridge_state(connect.client_id, will.topic)) {
            return Err(ReasonCode::NOT_AUTHORIZED.with_reason("the client may not publish to the topic of its will"));
        }
        let permitted = Connect { will: connect.will.filter(|_| denied_will.is_none()), ..*connect };
        if let Some((user, limits)) = user.and_then(|user| Some((user, self.policy.limits_of(user)?))) {
            let Some(limited) = self.auth.limited_users().enter(user, ClientId::clone(&client_id), limits) else {
                counters.refused_user_connections += 1;
                let words = "the user has {} clients on this node already, as many as it may have";
                let words = ReasonString::with(words, limits.connections.unwrap_or_default());
                return Err(ReasonCode::QUOTA_EXCEEDED.with_reason(words));
            };
            connection.extras.limited = Some(Box::new(limited));
        }
        let opening = request::opening(connect, client_id, limits);
        let params = &opening.params;
        // [MQTT-3.1.2-24]. CONNACK cannot be shortened: the client would not learn the broker's limits.
        if params.packet_bytes_max != u32::MAX
            && let connack_bytes = encode_connack(connection, &self.policy, &opening, false).len()
            && connack_bytes > params.packet_bytes_max as usize
        {
            let words = "CONNACK has {} bytes, more than the client's Maximum Packet Size";
            return Err(ReasonCode::PACKET_TOO_LARGE.with_reason(ReasonString::with(words, connack_bytes as u64)));
        }
        let open = Open {
            client_id: params.client_id.clone(),
            connection: id,
            clean_start: connect.clean_start,
            session_expiry_seconds: params.session_expiry_seconds,
            receive_maximum: params.receive_maximum,
            owner,
            user: if self.policy.client_id.is_exclusive() { None } else { principal.user.clone() },
            will: request::will(&permitted, &params.client_id, principal).map(Box::new),
        };
        if let Some(will) = permitted.will.filter(|_| self.policy.has_rules()) {
            connection.access.keep_will(TopicRequest::publish(will.topic, will.qos, will.retain));
        } else if let Some(will) = permitted.will {
            self.observers.note_will(key.slot, will.topic);
        }
        connection.state = State::Opening(Box::new(opening));
        connection.pauses.set(Pause::Opening);
        if let Some(will) = denied_will {
            let words = match drops_will {
                true => "the client is admitted without its will, as auth.denied_will says",
                false => "the bridge is admitted without its will; allow it this topic to see its state",
            };
            let who = Who { user: "", ..connect.into() };
            self.log(key.slot, Happened::PublishDenied, who, ReasonCode::NOT_AUTHORIZED.with_reason(words), will.topic);
        }
        Ok(open)
    }

    /// Sends as many large wills as may be in flight. Without a majority all of them, to be refused.
    fn send_openings(&mut self) {
        while !self.openings.window.is_full() || !self.availability.is_serving() {
            let Some((key, open)) = self.openings.next(|_| true) else { return };
            if self.refuse_opening_if_banned(key).is_some() {
                continue;
            }
            match self.connections.get(key).map(|connection| &connection.state) {
                Some(State::Opening(_)) => {
                    let bytes = will_bytes(&open);
                    self.openings.window.acquire(bytes);
                    self.openings.in_flight.insert(key, (bytes, self.now()));
                    self.tell_open(key, *open);
                }
                // No answer will come that removes it.
                Some(State::Orphan(_)) => self.remove(key.slot),
                _ => {}
            }
        }
    }

    /// A CONNECT was answered, or its client has gone.
    pub(crate) fn opening_ended(&mut self, key: ConnectionKey) {
        if let Some((bytes, _)) = self.openings.in_flight.remove(&key) {
            self.openings.window.release(bytes);
            self.send_openings();
        }
    }

    /// Called each tick: refuses the CONNECTs that have waited too long.
    pub(crate) fn check_openings(&mut self) {
        let (now, timeout) = (self.now(), ticks(self.connections.limits.connect_ms));
        while let Some((key, _)) = self.openings.next(|since| now - since >= timeout) {
            self.refuse_waiting(key, ReasonCode::SERVER_BUSY.with_reason(MANY_LARGE_WILLS));
        }
        // Every CONNECT is answered in time; if one were not, it must not hold up the others for ever.
        let timeout = ticks(2 * ANSWER_WITHIN.as_millis() as u64);
        let overdue = self.openings.in_flight.iter().filter(|(_, (_, since))| now - *since >= timeout);
        for key in overdue.map(|(key, _)| *key).collect::<Vec<_>>() {
            self.opening_ended(key);
        }
        self.send_openings();
    }
}

fn will_bytes(open: &Open) -> usize {
    let message = open.will.as_ref().map(|will| &will.message);
    message.map_or(0, |message| message.topic.len() + message.properties.len() + message.payload.len())
}

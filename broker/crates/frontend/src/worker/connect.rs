//! Handles CONNECT, in the order of these files: checks the packet, [`authentication`] finds its user, [`admission`] checks the
//! user's rights and asks the client's shard, and [`connack`] begins the session with the answer. Each step may refuse it, and
//! so may [`bans`] between them. A CONNECT that needs an answer first is kept by [`waiting`].

pub(super) mod admission;
mod authentication;
pub(super) mod bans;
pub(super) mod connack;
mod waiting;

use std::fmt::Display;

use mqtt_model::protocol::{ConnAck, Connect, Explained, Glimpse, ReasonCode, Version, encode_explained, glimpse};
use mqtt_runtime::memory::Pressure;

use super::availability::Outage;
use super::observe::events::Who;
use super::publish::control;
use super::{Core, Ending};
use crate::client_log::Happened;
use crate::connection::{ConnectionKey, State};
use crate::limits::LARGE_WILL_BYTES_MIN;
use crate::session::{ConnectParams, request};

impl Core {
    /// Handles a CONNECT packet on a connection without a session.
    pub(crate) fn connect(&mut self, key: ConnectionKey, connect: Connect<'_>) {
        // [MQTT-3.1.0-2]
        if self.connections.get(key).is_some_and(|connection| matches!(connection.state, State::Authenticating(_))) {
            return self.refuse_unproven(key, ReasonCode::PROTOCOL_ERROR.with_reason("a second CONNECT"));
        }
        if let Err(why) = self.check_connect(&connect) {
            return self.refuse_connect(key, &connect, why);
        }
        let certified = self.connections.get(key).and_then(|connection| connection.access.user().cloned());
        if !self.refuse_if_banned(key, &connect, certified.as_deref().or(connect.user_name)) {
            self.authenticate(key, connect);
        }
    }

    fn check_connect(&mut self, connect: &Connect<'_>) -> Result<(), Explained> {
        // Under overload a lease is late now and then, and retries would add to the load.
        let refusal = match self.admission.waiting_clients() {
            0 => self.availability.refusal(),
            _ => self.availability.lasting_refusal(),
        };
        if let Some(words) = refusal {
            // Not 0x9C for a drain: in CONNACK it is a redirection, after which some libraries never return to this address.
            return Err(ReasonCode::SERVER_UNAVAILABLE.with_reason(words));
        }
        let has_large_will = connect.will.is_some_and(|will| will.size() >= LARGE_WILL_BYTES_MIN);
        if self.memory.pressure() >= if has_large_will { Pressure::Soft } else { Pressure::Hard } {
            self.connections.counters.refused_memory += 1;
            return Err(Outage::Memory.explained());
        }
        request::check(connect)?;
        if connect.will.is_some_and(|will| will.topic.starts_with(control::PREFIX)) && self.policy.takes_commands() {
            return Err(ReasonCode::NOT_AUTHORIZED
                .with_reason("a will is stored and delivered, so it cannot be a command of dynamic security"));
        }
        self.check_connect_text(connect)
    }

    /// Refuses a CONNECT and closes the connection.
    fn refuse_connect(&mut self, key: ConnectionKey, connect: &Connect<'_>, why: Explained) {
        self.refuse_connect_as(key, connect, why, &why);
    }

    /// Refuses a CONNECT, with other words for the log than for the client.
    pub(crate) fn refuse_connect_as(
        &mut self,
        key: ConnectionKey,
        connect: &Connect<'_>,
        why: Explained,
        logged: &dyn Display,
    ) {
        self.log_as(key.slot, Happened::Refused, connect.into(), (why.reason, logged), "");
        self.send_refusal(key.slot, connect.version, why, request::packet_bytes_max(connect));
    }

    /// Refuses a CONNECT that was admitted.
    pub(crate) fn refuse_opening(&mut self, slot: u32, params: &ConnectParams, why: Explained) {
        self.log(slot, Happened::Refused, params.into(), why, "");
        self.send_refusal(slot, params.version, why, params.packet_bytes_max);
    }

    /// Refuses a first packet that is not a valid CONNECT. The client gets an answer only if its protocol version is
    /// certain, and a Reason String only if its Maximum Packet Size is known.
    pub(crate) fn refuse_unread(&mut self, slot: u32, bytes: &[u8], why: Explained) {
        self.log(slot, Happened::Refused, Who::default(), why, "");
        let unsupported = why.reason == ReasonCode::UNSUPPORTED_PROTOCOL_VERSION;
        match glimpse(bytes) {
            Some(Glimpse { level: 5, packet_bytes_max }) => {
                self.send_refusal(slot, Version::V5, why, packet_bytes_max.unwrap_or(0))
            }
            // [MQTT-3.1.2-2] of 3.1.1, also for unknown protocol levels: a client may then try an older version.
            Some(_) if unsupported => self.send_refusal(slot, Version::V3_1_1, why, 0),
            _ => self.close(slot, None, Ending::WithWill),
        }
    }

    /// Closes a connection whose first bytes are no CONNECT, and logs which protocol they resemble.
    pub(crate) fn refuse_foreign(&mut self, key: ConnectionKey, bytes: &[u8]) {
        let what = match bytes {
            [0x16, 0x03, ..] => "TLS where MQTT is expected: choose the mqtts or wss listener",
            _ if bytes.iter().take(3).all(u8::is_ascii_uppercase) => {
                "HTTP where MQTT is expected: choose the ws or wss listener"
            }
            _ if bytes.starts_with(b"\r\n\r\n\0") => "a PROXY header, which this listener does not ask for",
            _ => "something that begins no CONNECT",
        };
        self.connections.counters.protocol_errors += 1;
        self.log(key.slot, Happened::Refused, Who::default(), ReasonCode::PROTOCOL_ERROR.with_reason(what), "");
        self.lost(key.slot);
    }

    fn send_refusal(&mut self, slot: u32, version: Version, why: Explained, packet_bytes_max: u32) {
        self.write_refusal(slot, version, why, packet_bytes_max);
        if let Some(connection) = self.connections.at_mut(slot) {
            connection.state = State::Closing { shut: false };
        }
        self.linger(slot);
    }

    /// The Reason String is always allowed here ([MQTT-3.1.2-29]), within the client's Maximum Packet Size ([MQTT-3.2.2-19]).
    pub(crate) fn write_refusal(&mut self, slot: u32, version: Version, why: Explained, packet_bytes_max: u32) {
        self.connections.counters.connects_refused += 1;
        let Explained { reason, words } = why;
        if let Some(connection) = self.connections.slab.get_mut(slot as usize) {
            let buffer = connection.output.buffer(&mut self.connections.buffer_pool);
            encode_explained(buffer, words, packet_bytes_max, |properties, out| {
                ConnAck { session_present: false, reason, properties }.encode(version, out);
            });
        }
    }
}

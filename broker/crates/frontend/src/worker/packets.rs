//! Passes each packet of a client to its handler, and appends answers to the client's output.

use bytes::Bytes;
use mqtt_model::protocol::{
    Disconnect, Explained, Packet, Properties, PropertyId, ProtocolError, ReasonCode, ReasonString, Version,
    encode_explained, encode_with_text,
};

use super::{Connections, Core, Ending};
use crate::connection::{Connection, ConnectionKey, State};
use crate::session::ConnectParams;

impl Core {
    /// Processes one packet. If the packet has its own buffer, `whole` owns it. `is_allowed` is the decision about a PUBLISH.
    pub(crate) fn packet(&mut self, key: ConnectionKey, packet: &Packet<'_>, whole: Option<&Bytes>, is_allowed: bool) {
        if self.observers.is_tracing() {
            self.traced_packet(key, packet, whole, is_allowed)
        } else {
            self.handle_packet(key, packet, whole, is_allowed)
        }
    }

    // A call would cost each packet as many instructions as the dispatch itself.
    #[inline(always)]
    pub(crate) fn handle_packet(
        &mut self,
        key: ConnectionKey,
        packet: &Packet<'_>,
        whole: Option<&Bytes>,
        is_allowed: bool,
    ) {
        let opened = self.connections.session(key).is_some();
        match packet {
            Packet::Connect(connect) if !opened => self.connect(key, *connect),
            Packet::Auth(auth) => self.handle_auth(key, *auth),
            // [MQTT-3.1.0-1]
            _ if !opened => self.lost(key.slot),
            Packet::Publish(publish) => self.publish(key, publish, whole, is_allowed),
            Packet::PubAck(acknowledgement) => self.puback(key, acknowledgement),
            Packet::Subscribe(subscribe) => self.subscribe(key, *subscribe),
            Packet::Unsubscribe(unsubscribe) => self.unsubscribe(key, *unsubscribe),
            Packet::PingReq => self.send(key.slot, Packet::PingResp),
            Packet::Disconnect(disconnect) => self.handle_disconnect(key, *disconnect),
            Packet::PubRec(acknowledgement) => self.pubrec(key, acknowledgement),
            Packet::PubRel(acknowledgement) => self.pubrel(key, acknowledgement.packet_id),
            Packet::PubComp(acknowledgement) => self.pubcomp(key, acknowledgement.packet_id),
            // [MQTT-3.1.0-2]
            Packet::Connect(_) => self.break_off(key.slot, ReasonCode::PROTOCOL_ERROR.with_reason("a second CONNECT")),
            Packet::ConnAck(_) | Packet::SubAck(_) | Packet::UnsubAck(_) | Packet::PingResp => {
                self.break_off(key.slot, ReasonCode::PROTOCOL_ERROR.with_reason("a packet that only servers send"));
            }
        }
    }

    fn handle_disconnect(&mut self, key: ConnectionKey, disconnect: Disconnect<'_>) {
        let expiry = disconnect.properties.int(PropertyId::SessionExpiryInterval);
        let Some(session) = self.connections.session(key) else { return };
        // A session that was to end with its connection cannot be extended (section 3.14.2.2.2).
        if session.params.session_expiry_seconds == 0 && expiry.is_some_and(|seconds| seconds != 0) {
            let words = "a session without expiry cannot be given one by DISCONNECT";
            return self.break_off(key.slot, ReasonCode::PROTOCOL_ERROR.with_reason(words));
        }
        // A program that fails on its first message may well disconnect in good order, and MQTT 3.1.1 has no other way.
        if disconnect.reason.is_error() || !session.has_acknowledged_a_lease() {
            self.fail_oldest_lease(key.slot);
        }
        // [MQTT-3.1.2-10]
        let ending = match disconnect.reason {
            ReasonCode::SUCCESS => Ending::Normal(expiry),
            _ => Ending::DisconnectWithWill(expiry),
        };
        if !self.end_waits_for_retained(key, ending) {
            self.close(key.slot, None, ending);
        }
    }

    /// Appends a packet to a client's output.
    pub(crate) fn send(&mut self, slot: u32, packet: Packet<'_>) {
        if let Some((params, buffer)) = self.output_of_session(slot) {
            packet.encode(params.version, buffer);
        }
    }

    /// The parameters of the session at `slot`, and the buffer for its packets. Schedules the flush.
    #[inline]
    fn output_of_session(&mut self, slot: u32) -> Option<(&ConnectParams, &mut Vec<u8>)> {
        let Connections { slab, turn, buffer_pool, .. } = &mut self.connections;
        let connection = slab.get_mut(slot as usize).filter(|connection| connection.session().is_some())?;
        turn.mark(slot, connection);
        let Connection { state: State::Open(session), output, .. } = &mut **connection else { return None };
        Some((&session.params, output.buffer(buffer_pool)))
    }

    /// Appends an answer, with a Reason String if the client wants one ([MQTT-3.1.2-29]) and accepts a packet of that
    /// size.
    pub(crate) fn send_explained(
        &mut self,
        slot: u32,
        words: ReasonString,
        encode: impl Fn(Version, Properties<'_>, &mut Vec<u8>),
    ) {
        let Some((params, buffer)) = self.output_of_session(slot) else { return };
        let words = if params.wants_reason_strings { words } else { ReasonString::default() };
        encode_explained(buffer, words, params.packet_bytes_max, |properties, out| {
            encode(params.version, properties, out);
        });
    }

    /// The same with any text as the Reason String.
    #[cold]
    pub(crate) fn send_with_text(
        &mut self,
        slot: u32,
        text: &str,
        encode: impl Fn(Version, Properties<'_>, &mut Vec<u8>),
    ) {
        let Some((params, buffer)) = self.output_of_session(slot) else { return };
        let text = if params.wants_reason_strings { text } else { "" };
        encode_with_text(buffer, text, params.packet_bytes_max, |properties, out| {
            encode(params.version, properties, out)
        });
    }

    /// Closes the connection of a client that has violated the protocol.
    pub(crate) fn break_off(&mut self, slot: u32, why: Explained) {
        self.connections.counters.count_violation(why.reason);
        self.fail_oldest_lease(slot);
        self.disconnect(slot, why);
    }

    /// Closes a connection whose data is not a valid packet.
    pub(crate) fn malformed(&mut self, key: ConnectionKey, bytes: &[u8], error: ProtocolError) {
        let connecting =
            self.connections.get(key).is_some_and(|connection| matches!(connection.state, State::Connecting));
        let why = match error.reason {
            ReasonCode::PACKET_TOO_LARGE if connecting => {
                let limits = &self.connections.limits;
                let (words, most) = match limits.connect_bytes_max <= limits.packet_bytes_max {
                    true => ("CONNECT has more than {} bytes, limits.connect_bytes_max here", limits.connect_bytes_max),
                    false => ("CONNECT has more than {} bytes, limits.packet_bytes_max here", limits.packet_bytes_max),
                };
                error.reason.with_reason(ReasonString::with(words, most))
            }
            ReasonCode::PACKET_TOO_LARGE => {
                let words = "the packet has more than {} bytes, the Maximum Packet Size here";
                let is_edge = self.connections.session(key).is_some_and(|session| session.params.is_edge);
                error.reason.with_reason(ReasonString::with(words, self.policy.packet_bytes_max(is_edge)))
            }
            _ => error.into(),
        };
        if connecting {
            self.connections.counters.count_violation(why.reason);
            self.refuse_unread(key.slot, bytes, why);
        } else {
            self.break_off(key.slot, why);
        }
    }
}

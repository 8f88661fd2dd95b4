//! The steps that QoS 2 adds to a client's PUBLISH, and a client's answers to messages above QoS 0.

use mqtt_model::message::QoS;
use mqtt_model::protocol::{Acknowledgement, Packet, ReasonCode, ReasonString};
use mqtt_shard::bus::ToCluster;
use mqtt_shard::limits::SESSION_SPAN_MAX;
use mqtt_shard::{Outcome, Skip};

use super::delivery::Outgoing;
use super::fanout::Routed;
use super::receipts::acknowledgement;
use crate::connection::ConnectionKey;
use crate::session::{Digest, ExchangeStatus, Storing};
use crate::worker::availability::Outage;
use crate::worker::flow::placeholders::placeholder_of;
use crate::worker::{Connections, Core};

/// Messages from the client: PUBLISH and PUBREL.
impl Core {
    /// Handles a PUBLISH whose packet id is in use.
    pub(super) fn repeated(&mut self, slot: u32, packet_id: u16, begun: ExchangeStatus) {
        match begun {
            ExchangeStatus::New | ExchangeStatus::Storing => {}
            ExchangeStatus::Received => {
                self.send(slot, Packet::PubRec(acknowledgement(packet_id, ReasonCode::SUCCESS)))
            }
            ExchangeStatus::Conflicting => {
                let words = "a PUBLISH with the packet id of another message that waits for its PUBREC";
                self.break_off(slot, ReasonCode::PROTOCOL_ERROR.with_reason(words));
            }
            ExchangeStatus::Releasing => {
                let words = "a PUBLISH with the packet id of an exchange that PUBREL is ending";
                self.break_off(slot, ReasonCode::PROTOCOL_ERROR.with_reason(words));
            }
        }
    }

    /// Sends a message of a persistent session to its shard, which knows whether it has arrived before. The shard sends it once, to the
    /// receivers that are known here.
    pub(super) fn publish_once(&mut self, key: ConnectionKey, packet_id: u16, source: &Outgoing<'_>) {
        let mut routed = self.find_receivers(source);
        self.name_author(key, &mut routed);
        self.record_topic(source);
        let (connection, patience) = (self.id_of(key), self.patience(key));
        let Some(session) = self.connections.session(key) else { return };
        session.extras.exchanges.begin(packet_id, Digest::of(&routed.message.topic, &routed.message.payload));
        let placeholder = placeholder_of(&routed);
        let awaited = 1 + u16::from(placeholder.is_some());
        let (read_us, bytes, storing) = (self.observers.turn_us(), routed.message.size(), Some(Storing::Relayed));
        let token = session.receipts.push_pending(packet_id, QoS::ExactlyOnce, awaited, read_us, bytes, storing);
        let (client_id, epoch) = (session.params.client_id.clone(), session.params.epoch);
        self.connections.counters.forwarded_to_cluster += 1;
        self.count_publish(key, &routed);
        let Routed { message, targets, recipients } = routed;
        self.tell(ToCluster::PublishOnce {
            connection,
            token,
            patience,
            client_id,
            epoch,
            packet_id,
            message,
            targets,
            recipients,
        });
        if let Some(placeholder) = placeholder {
            self.send_routed(key, token, 0, placeholder);
        }
        self.pause_at_bound(key);
    }

    /// PUBREL: the client will not send the message again.
    pub(crate) fn pubrel(&mut self, key: ConnectionKey, packet_id: u16) {
        let connection = self.id_of(key);
        let Some(session) = self.connections.session(key) else { return };
        if !session.params.persistent {
            let reason = found(session.extras.exchanges.release(packet_id));
            return self.send(key.slot, Packet::PubComp(acknowledgement(packet_id, reason)));
        }
        // An unknown packet id may be from an earlier connection, so the shard decides.
        if session.extras.exchanges.begin_release(packet_id) {
            let (client_id, epoch) = (session.params.client_id.clone(), session.params.epoch);
            self.tell(ToCluster::EndExchange { connection, client_id, epoch, packet_id });
            self.pause_at_bound(key);
        }
    }

    /// A PUBREC has refused a message, which frees its packet id. The shard would wait for the message to come again.
    #[cold]
    pub(super) fn end_refused_exchange(&mut self, key: ConnectionKey, packet_id: u16) {
        let connection = self.id_of(key);
        if let Some(session) = self.connections.session(key).filter(|session| session.params.persistent) {
            let (client_id, epoch) = (session.params.client_id.clone(), session.params.epoch);
            self.tell(ToCluster::EndExchange { connection, client_id, epoch, packet_id });
        }
    }

    /// The shard has released the packet id, or cannot.
    pub(crate) fn exchange_ended(&mut self, key: ConnectionKey, packet_id: u16, outcome: &Outcome) {
        let Some(session) = self.connections.session(key) else { return };
        // The shard knows only the exchanges of messages, and a command of dynamic security is none.
        let is_known = session.extras.exchanges.was_received_here(packet_id);
        if !session.extras.exchanges.end_release(packet_id) {
            return;
        }
        match outcome {
            Outcome::Done | Outcome::NotFound => {
                let reason = found(is_known || *outcome == Outcome::Done);
                self.send(key.slot, Packet::PubComp(acknowledgement(packet_id, reason)));
            }
            // A newer connection has taken the session over, and this one is about to be closed.
            Outcome::Stale => {}
            // PUBCOMP cannot report an error.
            _ => self.disconnect_to_retry(key, Outage::of(outcome)),
        }
        self.resume_below_bound(key);
    }
}

/// Messages to the client: PUBACK, PUBREC and PUBCOMP.
impl Core {
    /// PUBACK: the delivery is complete.
    pub(crate) fn puback(&mut self, key: ConnectionKey, acknowledgement: &Acknowledgement<'_>) {
        let now = self.now();
        let Some(session) = self.connections.session(key) else { return };
        if let Some(lease) = session.acknowledge_lease(acknowledgement.packet_id, now) {
            return self.lease_acknowledged(key.slot, lease, acknowledgement.reason);
        }
        // [MQTT-4.3.3-3]: a message of QoS 2 is answered by PUBREC.
        if session.awaits_pubrec(acknowledgement.packet_id) {
            let words = "a PUBACK for a message of QoS 2";
            return self.break_off(key.slot, ReasonCode::PROTOCOL_ERROR.with_reason(words));
        }
        let known = match acknowledgement.reason.is_error() {
            true => session.give_up(acknowledgement.packet_id, Skip::Refused),
            false => session.acknowledge(acknowledgement.packet_id),
        };
        if !known && session.extras.reader.is_some() {
            return self.page_acknowledged(key, *acknowledgement);
        }
        if session.has_missing_ack() {
            return self.disconnect_for_missing_ack(key.slot);
        }
        let waits = !session.nothing_waits() || session.has_had_leases();
        if known && (waits || session.params.persistent || session.has_returned_leases()) {
            self.acknowledged(key.slot);
        }
        if acknowledgement.reason.is_error() && known {
            self.report_refused_delivery(key, acknowledgement.reason);
        }
    }

    /// PUBREC: from now on the message is not sent again, only PUBREL.
    pub(crate) fn pubrec(&mut self, key: ConnectionKey, pubrec: &Acknowledgement<'_>) {
        let packet_id = pubrec.packet_id;
        let Some(session) = self.connections.session(key) else { return };
        // [MQTT-4.3.2-3]: a message of QoS 1 is answered by PUBACK.
        if session.awaits_puback(packet_id) {
            return self.break_off(key.slot, ReasonCode::PROTOCOL_ERROR.with_reason("a PUBREC for a message of QoS 1"));
        }
        if pubrec.reason.is_error() {
            if session.give_up(packet_id, Skip::Refused) {
                self.acknowledged(key.slot);
                self.report_refused_delivery(key, pubrec.reason);
            }
            return;
        }
        let is_progress = !session.nothing_waits() && session.awaits_first_pubrec(packet_id);
        if !session.receive(packet_id) {
            return self.send(key.slot, Packet::PubRel(acknowledgement(packet_id, found(false))));
        }
        // In a persistent session, the flush reports it to the shard; `received` continues when the shard has stored it.
        if !session.params.persistent {
            self.send(key.slot, Packet::PubRel(acknowledgement(packet_id, ReasonCode::SUCCESS)));
        }
        if is_progress { self.acknowledged(key.slot) } else { self.connections.mark_dirty(key.slot) }
    }

    /// The shard has stored that the client has received these messages.
    pub(crate) fn received(&mut self, key: ConnectionKey, numbers: &[u64]) {
        for number in numbers {
            if let Some(packet_id) = self.connections.session(key).and_then(|session| session.release(*number)) {
                self.send(key.slot, Packet::PubRel(acknowledgement(packet_id, ReasonCode::SUCCESS)));
            }
        }
    }

    /// PUBCOMP: the exchange is complete.
    pub(crate) fn pubcomp(&mut self, key: ConnectionKey, packet_id: u16) {
        let Some(session) = self.connections.session(key) else { return };
        if session.awaits_puback(packet_id) || session.awaits_first_pubrec(packet_id) {
            let words = "a PUBCOMP for a message that waits for PUBACK or PUBREC";
            return self.break_off(key.slot, ReasonCode::PROTOCOL_ERROR.with_reason(words));
        }
        let known = session.complete(packet_id);
        if session.has_missing_ack() {
            return self.disconnect_for_missing_ack(key.slot);
        }
        if known {
            self.acknowledged(key.slot);
        }
    }

    /// Ends the connection of a client that acknowledges others and leaves one out: it is sent that one again when it returns.
    fn disconnect_for_missing_ack(&mut self, slot: u32) {
        let words = "one message was not acknowledged while {} later ones were sent; connect again to be sent it again";
        let words = ReasonString::with(words, SESSION_SPAN_MAX);
        self.break_off(slot, ReasonCode::IMPLEMENTATION_SPECIFIC_ERROR.with_reason(words));
    }

    /// Schedules a flush, which reports the acknowledgements and sends messages that waited for them. For a slow client this is
    /// progress: a full socket takes more only after megabytes were read.
    pub(crate) fn acknowledged(&mut self, slot: u32) {
        let Connections { slab, turn, wheel, .. } = &mut self.connections;
        let Some(connection) = slab.get_mut(slot as usize) else { return };
        if let Some(congestion) = connection.congestion() {
            congestion.progress = wheel.now();
        }
        turn.mark(slot, connection);
    }
}

fn found(known: bool) -> ReasonCode {
    if known { ReasonCode::SUCCESS } else { ReasonCode::PACKET_IDENTIFIER_NOT_FOUND }
}

//! Sends the messages from the queue of a persistent session to its client, and reports the acknowledgements to the shard.

use bytes::Bytes;
use mqtt_auth::Policy;
use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::{ClientId, ConnectionId};
use mqtt_model::message::{MessageView, QoS};
use mqtt_model::protocol::{PacketType, ReasonCode};
use mqtt_shard::bus::ToCluster;
use mqtt_shard::{Delivery, Skip};

use super::delivery::{name_topic, seconds_left};
use super::receipts::acknowledgement;
use crate::connection::{Connection, ConnectionKey, Content, Form, Piece, State, is_too_large};
use crate::limits::{BURST_BYTES, BURST_SHARED_BYTES_MIN};
use crate::session::{Session, Source};
use crate::worker::control_characters::{clean_properties, clean_topic};
use crate::worker::flow::congestion::backlog_bounds;
use crate::worker::{Connections, Core};

impl Core {
    /// Sends messages from a persistent session's queue to its client.
    pub(crate) fn deliver_queued(&mut self, key: ConnectionKey, deliveries: Vec<Delivery>) {
        let bounds = backlog_bounds(&self.connections.limits);
        let Some(connection) = self.connections.get(key) else { return };
        let is_restricted = connection.extras.restrictions.is_some();
        let Some(mut deliveries) = connection.session_mut().and_then(|session| session.hold_back(deliveries)) else {
            return;
        };
        if is_restricted {
            self.discard_withheld(key, &mut deliveries);
        }
        let Some(session) = self.connections.session(key) else { return };
        let mut deliveries = session.admit_deliveries(deliveries);
        if let Some(retained_reads) = &mut session.retained_reads {
            deliveries = retained_reads.postponed.sort(deliveries, bounds, session.params.receive_maximum);
            // Other messages may have waited for these.
            self.connections.mark_dirty(key.slot);
        }
        self.send_deliveries(key, &deliveries);
    }

    /// Writes messages of the queue that the session counts as in flight.
    pub(crate) fn send_deliveries(&mut self, key: ConnectionKey, deliveries: &[Delivery]) {
        if deliveries.is_empty() {
            return;
        }
        let (now, now_ms) = (self.now(), self.now_ms());
        let Connections { slab, counters, meter, layouts, buffer_pool, .. } = &mut self.connections;
        let connection = slab.get_mut(key.slot as usize).map(|connection| &mut **connection);
        let Some(Connection { state: State::Open(session), output, access, extras, traffic, .. }) = connection else {
            return;
        };
        let (mut for_other_members, mut is_member, mut is_withheld) = (Vec::new(), false, false);
        if let Some(first) = deliveries.first().filter(|first| first.dup) {
            self.observers.stalls.note_resend(&session.params.client_id, session.params.epoch, first.seq, now);
        }
        for delivery in deliveries {
            let Delivery { qos, retain, dup, .. } = *delivery;
            let (packet_id, version) = (Delivery::packet_id(delivery.seq), session.params.version);
            if delivery.received {
                let pubrel = acknowledgement(packet_id, ReasonCode::SUCCESS);
                pubrel.encode(PacketType::PubRel, version, output.buffer(buffer_pool));
                continue;
            }
            let message = delivery.message.view();
            // The copy of a shared subscription comes by one way only.
            let plain = message.recipient.is_none();
            is_member |= !plain;
            if plain && !dup && !session.is_first_copy(Source::Shard, message.serial, now) {
                session.give_up(packet_id, Skip::Duplicate);
                continue;
            }
            // The rules may have changed, and the subscription may have ended, since the shard has queued it.
            let is_denied = !access.may_receive(&self.policy, &session.params.client_id, message.topic, !plain);
            if is_denied && !faults::has(Bug::SendWithheld) {
                // It has waited here since before its subscription was suspended, and only a new connection can get it again.
                is_withheld = extras.restrictions.as_ref().is_some_and(|all| all.withholds(session, &message));
                if is_withheld {
                    break;
                }
                counters.deliveries_denied += 1;
                // [MQTT-4.8.2-5]: a QoS 2 message that may have been sent goes to no other member.
                let is_passed_on = !(plain || dup && qos == QoS::ExactlyOnce);
                session.give_up(packet_id, if is_passed_on { Skip::PassedOn } else { Skip::Denied });
                for_other_members.extend(is_passed_on.then(|| delivery.message.decode()));
                continue;
            }
            let (mut handles, mut payload) = ((None, None, None), None);
            // An expired command is not sent again.
            let is_late = |content: &Content<'_>| content.expiry_seconds == Some(0) && qos == QoS::AtLeastOnce && plain;
            let content = content_of_queued(delivery, &message, now_ms, &self.policy, &mut handles)
                .filter(|content| !is_late(content) || self.router.find(message.topic).command().is_none());
            let Some(mut content) = content else {
                session.give_up(packet_id, Skip::Expired);
                continue;
            };
            if message.payload.len() >= BURST_SHARED_BYTES_MIN && output.copied_len() >= BURST_BYTES {
                content.payload = Piece::Shared(payload.insert(delivery.message.bytes().slice_ref(message.payload)));
            }
            let mut form = Form { packet_id, dup, ..Form::new(version, qos, retain, &delivery.identifiers) };
            if is_too_large(&content, &form, session.params.packet_bytes_max) {
                counters.dropped_too_large += 1;
                session.give_up(packet_id, Skip::Unsendable);
                continue;
            }
            // The queue has one packet id for the message. The other copies go first, so its acknowledgement covers them too.
            if self.policy.copy_per_subscription_identifier
                && let [others @ .., last] = &delivery.identifiers[..]
            {
                for same in others.chunk_by(u32::eq).filter(|same| same[0] != *last) {
                    let mut copy = Form::new(version, QoS::AtMostOnce, retain, &same[..1]);
                    name_topic(session, &content, &mut copy);
                    layouts.begin();
                    layouts.append(&content, &copy, output, buffer_pool);
                    counters.messages_sent += 1;
                    meter.sent(key.slot, traffic);
                }
                form.identifiers = std::slice::from_ref(last);
            }
            name_topic(session, &content, &mut form);
            layouts.begin();
            layouts.append(&content, &form, output, buffer_pool);
            counters.messages_sent += 1;
            meter.sent(key.slot, traffic);
            if !dup {
                self.observers.delivered(message.properties, message.topic, message.serial, || 1);
            }
        }
        if output.len() > 2 * BURST_BYTES {
            self.connections.begin_burst(key);
        }
        self.connections.mark_dirty(key.slot);
        if is_member {
            self.watch_member(key);
        }
        for message in for_other_members {
            self.pass_on(message);
        }
        if is_withheld {
            self.disconnect(
                key.slot,
                ReasonCode::SERVER_BUSY.with_reason("the client's rights have changed; connect again"),
            );
        }
    }

    /// A new leader asks what was sent to a client. The client's acknowledgements are sent to the leader first.
    pub(crate) fn attach(&mut self, key: ConnectionKey, client_id: ClientId, epoch: u64) {
        let (mut attached_epoch, mut sent_to) = (0, 0);
        let id = self.id_of(key);
        if let Some(session) = self.connections.session(key)
            && session.params.client_id == client_id
            && session.params.epoch == epoch
        {
            (attached_epoch, sent_to) = (epoch, session.sent_to().max(session.held_to()));
            if let Some(acknowledgements) = take_acknowledgements(id, session) {
                self.tell(acknowledgements);
            }
        }
        if attached_epoch == epoch {
            self.end_discarding(key);
        }
        self.tell(ToCluster::Attached { client_id, epoch: attached_epoch, sent_to });
    }
}

/// The content of a queued message; `None` if it has expired. `handles` keep the parts that are shared or cleaned.
#[inline]
fn content_of_queued<'m>(
    delivery: &Delivery,
    message: &MessageView<'m>,
    now_ms: u64,
    policy: &Policy,
    handles: &'m mut (Option<Bytes>, Option<Bytes>, Option<String>),
) -> Option<Content<'m>> {
    let expiry_seconds = message.expires_at_ms.map(|at_ms| seconds_left(at_ms, now_ms));
    // A delivery that has begun is brought to its end ([MQTT-4.4.0-1], [MQTT-4.3.3-7]).
    if expiry_seconds == Some(0) && !delivery.dup {
        return None;
    }
    let properties = match clean_properties(policy, message.properties) {
        None => Piece::within(delivery.message.bytes(), message.properties, &mut handles.0),
        Some(clean) => Piece::of(handles.0.insert(clean.into())),
    };
    let payload = Piece::within(delivery.message.bytes(), message.payload, &mut handles.1);
    handles.2 = clean_topic(policy, message.topic);
    Some(Content { topic: handles.2.as_deref().unwrap_or(message.topic), properties, expiry_seconds, payload })
}

/// The acknowledgements of a persistent session's client since the last call.
pub(crate) fn take_acknowledgements(connection: ConnectionId, session: &mut Session) -> Option<ToCluster> {
    let acks = session.take_acks();
    (!acks.is_empty()).then(|| ToCluster::Acknowledge {
        connection,
        client_id: session.params.client_id.clone(),
        epoch: session.params.epoch,
        acks,
    })
}

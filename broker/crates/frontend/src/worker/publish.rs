//! The way of a message through a worker, in the order of these files.
//!
//! This file checks a client's PUBLISH. [`fanout`] finds its receivers: [`delivery`] writes it to this worker's subscribers, and
//! others get it with the flush. [`receipts`] acknowledges it when they have confirmed it, after [`waiting`] for room if necessary. At the other end, [`forwarded`] delivers
//! the messages of other workers and nodes, and [`queued`] those from the queues of persistent sessions.

pub(super) mod commands;
pub(super) mod control;
pub(super) mod delivery;
pub(super) mod exactly_once;
pub(super) mod fanout;
mod forwarded;
pub(super) mod passing_on;
pub(super) mod queued;
pub(super) mod receipts;
mod shared_subscriptions;
mod waiting;

use std::cell::OnceCell;

use bytes::Bytes;
use mqtt_auth::is_bridge_state;
use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::ClientId;
use mqtt_model::message::QoS;
use mqtt_model::protocol::{Explained, PropertyId, Publish, ReasonCode, ReasonString, Version};
use mqtt_runtime::memory::Pressure;
use mqtt_shard::bus::{AwaitsTaking, RouteOwner};
use mqtt_shard::limits::SESSION_EXCHANGES_MAX;
use mqtt_shard::receipts::cancelled_topic;

use self::commands::needed_right;
use self::delivery::{Outgoing, topic_work};
use self::fanout::Fanout;
use super::Core;
use super::availability::Outage;
use crate::client_log::EmqxPrefix;
use crate::connection::{ConnectionKey, Content, Pause, Piece};
use crate::limits::{MEMORY_LARGE_BYTES, RECEIVE_MAXIMUM_EXCESS_PARTS, SHARED_PAYLOAD_BYTES_MIN};
use crate::router::{Found, Router};
use crate::session::{ConnectParams, Digest, ExchangeStatus, Session};

/// The client of a PUBLISH.
struct Publisher {
    key: ConnectionKey,
    client_id: ClientId,
    epoch: u64,
    version: Version,
    persistent: bool,
    /// The message gets a serial number. At QoS 0 that tells its place among stored ones, so few need it.
    is_numbered: bool,
    /// The token that the receipt of the PUBLISH will have; `None` at QoS 0.
    token: Option<u64>,
}

impl Publisher {
    #[inline]
    fn new(key: ConnectionKey, session: &Session, qos: QoS) -> Publisher {
        let ConnectParams { epoch, version, persistent, .. } = session.params;
        let token = (qos > QoS::AtMostOnce).then(|| session.receipts.next_token());
        let is_numbered = token.is_some() || session.extras.fences.is_some();
        Publisher { key, client_id: session.params.client_id.clone(), epoch, version, persistent, is_numbered, token }
    }
}

impl Core {
    /// Handles a PUBLISH, with its checks in order. If the packet has its own buffer, `whole` owns it. `permitted` is the decision
    /// about its topic.
    pub(crate) fn publish(
        &mut self,
        key: ConnectionKey,
        publish: &Publish<'_>,
        whole: Option<&Bytes>,
        permitted: bool,
    ) {
        let receive_maximum = usize::from(self.connections.limits.receive_maximum);
        let Some(session) = self.connections.count_publish(key) else { return };
        let (aliased, resolved);
        let mut publish = publish;
        if !publish.properties.is_empty()
            && let Some(alias) = publish.properties.int(PropertyId::TopicAlias)
        {
            match session.resolve_alias(alias, publish.topic) {
                Ok(topic) => aliased = topic,
                Err(why) => return self.break_off(key.slot, why),
            }
            resolved = Publish { topic: &aliased, ..*publish };
            publish = &resolved;
        }
        // A repeated packet is not a second message, whatever its flags and properties are.
        if publish.qos == QoS::ExactlyOnce {
            match session.extras.exchanges.find(publish.packet_id, || Digest::of(publish.topic, publish.payload)) {
                ExchangeStatus::New => {}
                begun => return self.repeated(key.slot, publish.packet_id, begun),
            }
        }
        if let Err(why) = check_limits(session, publish, receive_maximum) {
            return self.break_off(key.slot, why);
        }
        let has_dollar = matches!(publish.topic.as_bytes(), [b'$', ..]);
        if has_dollar && publish.topic.starts_with(control::PREFIX) && self.policy.takes_commands() {
            return self.control(key, publish);
        }
        let pressure = self.memory.pressure();
        if pressure > Pressure::None && takes_memory(pressure, &mut self.router, publish) {
            return self.refuse_publish(key, publish.qos);
        }
        let publisher = Publisher::new(key, session, publish.qos);
        self.connections.work += topic_work(publish.topic);
        if has_dollar && publish.topic.starts_with("$delayed/") {
            self.observers.client_log.note_emqx_topic(EmqxPrefix::Delayed, &publisher.client_id);
        }
        if permitted && self.refuses_control_character(key, publish) {
            return;
        }
        if has_dollar
            && permitted
            && let Some(topic) = cancelled_topic(publish.topic)
        {
            return self.cancel(&publisher, publish, topic);
        }
        self.accept_publish(&publisher, publish, whole, permitted);
    }

    /// Turns a PUBLISH into a message that borrows its bytes, and passes it on.
    #[inline]
    fn accept_publish(&mut self, publisher: &Publisher, publish: &Publish<'_>, whole: Option<&Bytes>, permitted: bool) {
        let key = publisher.key;
        let author = match publish.retain {
            true => self.connections.get(key).and_then(|connection| connection.access.user().cloned()),
            false => None,
        };
        let once =
            permitted && publish.qos == QoS::ExactlyOnce && publisher.persistent && !faults::has(Bug::ForgetPacketIds);
        let mut serial = if publisher.is_numbered { self.ids.serial() } else { 0 };
        let mut properties = Vec::new();
        let mut expiry_seconds = None;
        if !publish.properties.is_empty() {
            publish.properties.forwarded_into(&mut properties);
            // With 0, the message would expire on its way to any subscriber of another worker.
            expiry_seconds = publish.properties.int(PropertyId::MessageExpiryInterval).map(|seconds| seconds.max(1));
            if self.observers.has_spans() {
                serial = self.begin_spans(key, publish, &publisher.client_id, serial, permitted && !once);
            }
        }
        let mut shared_payload = None;
        let payload = match whole {
            _ if publish.payload.len() < SHARED_PAYLOAD_BYTES_MIN => Piece::Copied(publish.payload),
            Some(packet) => Piece::within(packet, publish.payload, &mut shared_payload),
            None => Piece::Shared(shared_payload.insert(Bytes::copy_from_slice(publish.payload))),
        };
        let shared_properties;
        let properties = if properties.len() < SHARED_PAYLOAD_BYTES_MIN {
            Piece::Copied(&properties)
        } else {
            shared_properties = Bytes::from(properties);
            Piece::Shared(&shared_properties)
        };
        let source = Outgoing {
            content: Content { topic: publish.topic, properties, expiry_seconds, payload },
            qos: publish.qos,
            retain: publish.retain,
            expires_at_ms: expiry_seconds.map(|seconds| self.now_ms() + u64::from(seconds) * 1000),
            publisher: Some(key),
            publisher_id: &publisher.client_id,
            author: author.as_ref(),
            shared: false,
            lease: None,
            kept: OnceCell::new(),
            serial,
            awaits: publisher.token.map(|token| AwaitsTaking::Worker { connection: self.id_of(key), token }),
            is_kept_up_with: self.is_kept_up_with(publish.topic, publish.qos, &publisher.client_id),
            held: OnceCell::new(),
        };
        if once {
            self.publish_once(key, publish.packet_id, &source);
        } else if permitted {
            self.distribute(publisher, publish, &source);
        } else {
            self.deny_publish(publisher, publish);
        }
    }

    /// Drops a message that its client may not publish. Before 5.0, only the end of the connection can tell the client that.
    #[cold]
    fn deny_publish(&mut self, publisher: &Publisher, publish: &Publish<'_>) {
        self.connections.counters.dropped_not_authorized += 1;
        self.count_denied_publish(publisher.key.slot);
        let request = needed_right(publish.topic, publish.qos, publish.retain);
        let decision = self.last_publish(publisher.key, request).or_else(|| self.decide(publisher.key, request));
        self.log_denial(publisher.key, request, decision.as_ref(), ReasonCode::NOT_AUTHORIZED.into());
        let (access, is_v5) = (&self.policy.sources.access, publisher.version == Version::V5);
        // An edge publishes its state unasked, and could otherwise never connect.
        let may_drop = access.acknowledges_denial || is_bridge_state(&publisher.client_id, publish.topic);
        if access.disconnects_on_denial {
            self.disconnect_for_denial(publisher.key);
        } else if publish.qos > QoS::AtMostOnce && !is_v5 && !may_drop {
            self.connections.get(publisher.key).into_iter().for_each(|connection| connection.pauses.set(Pause::Denied));
            self.end_if_denied(publisher.key);
        } else if publish.qos > QoS::AtMostOnce {
            let reason = if is_v5 { ReasonCode::NOT_AUTHORIZED } else { ReasonCode::SUCCESS };
            self.add_receipt(publisher.key, publish, &Fanout::default(), reason);
        } else if self.is_request(publisher.key) {
            self.disconnect(publisher.key.slot, ReasonCode::NOT_AUTHORIZED.into());
        }
    }

    /// Refuses a PUBLISH while memory is scarce.
    #[cold]
    fn refuse_publish(&mut self, key: ConnectionKey, qos: QoS) {
        if qos == QoS::AtMostOnce && !self.is_request(key) {
            self.connections.counters.dropped_memory += 1;
        } else {
            self.connections.counters.refused_memory += 1;
            self.disconnect_to_retry(key, Outage::Memory);
        }
    }

    /// Whether the connection is a request of the admin API, which learns of a refusal also at QoS 0.
    fn is_request(&mut self, key: ConnectionKey) -> bool {
        self.connections.get(key).is_some_and(|connection| connection.listener_state.is_of_requests())
    }
}

/// Whether a client may publish this message at all; otherwise the reason code.
fn check_limits(session: &Session, publish: &Publish<'_>, receive_maximum: usize) -> Result<(), Explained> {
    // [MQTT-3.3.4-7]
    if publish.qos > QoS::AtMostOnce
        && session.params.must_obey_receive_maximum()
        && session.receipts.len() + session.extras.exchanges.counted()
            >= receive_maximum + receive_maximum / RECEIVE_MAXIMUM_EXCESS_PARTS
    {
        let words = "more than {} messages above QoS 0 are unacknowledged, the Receive Maximum here";
        return Err(ReasonCode::RECEIVE_MAXIMUM_EXCEEDED.with_reason(ReasonString::with(words, receive_maximum as u64)));
    }
    if publish.qos == QoS::ExactlyOnce && session.extras.exchanges.len() >= SESSION_EXCHANGES_MAX {
        let words = "{} exchanges of QoS 2 are open; send PUBREL for them";
        return Err(ReasonCode::QUOTA_EXCEEDED.with_reason(ReasonString::with(words, SESSION_EXCHANGES_MAX as u64)));
    }
    if publish.properties.is_empty() {
        return Ok(());
    }
    // [MQTT-3.3.4-6]
    if publish.properties.int(PropertyId::SubscriptionIdentifier).is_some() {
        return Err(ReasonCode::PROTOCOL_ERROR.with_reason("a client's PUBLISH with a subscription identifier"));
    }
    Ok(())
}

/// The size of a message whose topic alias is resolved.
fn message_bytes(publish: &Publish<'_>) -> usize {
    publish.topic.len() + publish.properties.raw().len() + publish.payload.len()
}

/// Whether a publish is refused while memory is scarce: one that is large, or that queues or the retained messages keep.
fn takes_memory(pressure: Pressure, router: &mut Router, publish: &Publish<'_>) -> bool {
    pressure == Pressure::Hard
        || message_bytes(publish) >= MEMORY_LARGE_BYTES
        // One without a payload frees what its topic kept.
        || (publish.retain && !publish.payload.is_empty())
        || is_queued(router.find(publish.topic), publish.qos)
}

/// Whether a message queue or the queue of a persistent session stores a message published at `qos`.
fn is_queued(found: Found<'_>, qos: QoS) -> bool {
    let is_shard = |owner: &RouteOwner| matches!(owner, RouteOwner::Shard(_));
    found.partitions(qos).next().is_some() || (qos > QoS::AtMostOnce && found.targets(qos).iter().any(is_shard))
}

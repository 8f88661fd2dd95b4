//! Traces of packets for administrators: what was decided about each, in words.
//!
//! While nobody traces, all of this costs one comparison per packet and per command.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use mqtt_auth::{Decider, Grant, TopicRequest};
use mqtt_model::message::{Message, QoS};
use mqtt_model::protocol::{Acknowledgement, Packet, ReasonCode};
use mqtt_model::shared_subscription::Member;
use mqtt_shard::bus::{RouteOwner, ToWorker};
use mqtt_shard::message_queue::LeaseAddress;

use super::Observers;
use crate::client_log::{Trace, Way};
use crate::connection::ConnectionKey;
use crate::limits::TRACE_NAMES_MAX;
use crate::router::Partition;
use crate::session::Session;
use crate::worker::publish::commands::needed_right;
use crate::worker::{Core, Counters};

impl Observers {
    /// Follows a trace until it is over.
    pub(super) fn follow_trace(&mut self, trace: Arc<Trace>) {
        if !self.traces.iter().any(|known| Arc::ptr_eq(known, &trace)) {
            self.traces.push(trace);
        }
    }

    /// Forgets the traces that are over.
    pub(crate) fn end_traces(&mut self) {
        self.traces.retain(|trace| !trace.is_over());
    }
}

impl Core {
    /// Processes a packet, and tells the traces what became of it.
    #[cold]
    pub(crate) fn traced_packet(
        &mut self,
        key: ConnectionKey,
        packet: &Packet<'_>,
        whole: Option<&Bytes>,
        is_allowed: bool,
    ) {
        // Removed for now, so that nothing else is traced meanwhile.
        let traces = std::mem::take(&mut self.observers.traces);
        let client_id = match (packet, self.connections.session_at(key.slot)) {
            (Packet::Connect(connect), None) => connect.client_id.to_owned(),
            (_, Some(session)) => session.params.client_id.to_string(),
            _ => String::new(),
        };
        let topic = self.topic_of(key, packet);
        let wanting = Vec::from_iter(traces.iter().filter(|trace| trace.wanted.covers(&client_id, &topic)));
        if wanting.is_empty() {
            self.handle_packet(key, packet, whole, is_allowed);
        } else {
            let receivers =
                if let Packet::Publish(publish) = packet { self.receivers(&topic, publish.qos) } else { Vec::new() };
            let unwanted = matches!(packet, Packet::Publish(_)) && is_allowed && receivers.is_empty();
            let (name, mut what) = self.describe(key, packet, &topic, is_allowed, &receivers);
            let before = self.connections.counters;
            self.handle_packet(key, packet, whole, is_allowed);
            what.push_str(&changes(&before, &self.connections.counters));
            for trace in wanting {
                trace.add(&client_id, Way::FromClient, name, &topic, what.clone(), unwanted);
            }
        }
        if let Packet::Publish(publish) = packet {
            let what = format!("from {client_id}, QoS {}, {} bytes", publish.qos as u8, publish.payload.len());
            let topic = self.topic_of(key, packet);
            self.trace_deliveries(&traces, &topic, publish.qos, &what);
        }
        self.observers.traces = traces;
    }

    /// Tells the traces of the messages that a command brings.
    #[cold]
    pub(crate) fn trace_command(&mut self, command: &ToWorker) {
        let traces = std::mem::take(&mut self.observers.traces);
        match command {
            ToWorker::Forward(messages) => {
                messages.iter().for_each(|message| self.trace_arrival(&traces, message, "from the cluster"));
            }
            ToWorker::ForwardBatch { messages, .. } => {
                messages.iter().for_each(|(_, message)| self.trace_arrival(&traces, message, "from another node"));
            }
            ToWorker::FromPeer { messages, .. } => {
                let messages = messages.iter().map(|message| &message.message);
                messages.for_each(|message| self.trace_arrival(&traces, message, "from another worker of this node"));
            }
            ToWorker::LeaseOut { message, .. } => self.trace_arrival(&traces, message, "on lease from its shard"),
            ToWorker::Deliver { connection, deliveries, .. } => {
                let client_id =
                    self.connections.session_at(connection.slot).map(|session| session.params.client_id.clone());
                let client_id = client_id.unwrap_or_default();
                for delivery in deliveries {
                    let message = delivery.message.decode();
                    let (number, qos, bytes) = (delivery.seq, delivery.qos as u8, message.payload.len());
                    let again = if delivery.dup { ", perhaps again" } else { "" };
                    let what = format_args!("number {number} of its queue, QoS {qos}, {bytes} bytes{again}");
                    trace_sent(&traces, &client_id, &message.topic, what);
                }
            }
            _ => {}
        }
        self.observers.traces = traces;
    }

    fn trace_arrival(&mut self, traces: &[Arc<Trace>], message: &Message, whence: &str) {
        if message.is_placeholder() {
            return;
        }
        let size = format!("QoS {}, {} bytes", message.qos as u8, message.payload.len());
        if let Some(recipient) = &message.recipient {
            let Some((client_id, subscription)) = self.member_named(recipient) else { return };
            let what = format_args!("{whence}, as a member of {subscription}, {size}");
            return trace_sent(traces, client_id, &message.topic, what);
        }
        for trace in traces.iter().filter(|trace| trace.wanted.covers("", &message.topic)) {
            let receivers = self.receivers(&message.topic, QoS::AtMostOnce);
            let (what, unwanted) = (format!("{whence}, {size}{}", to_whom(&receivers)), receivers.is_empty());
            trace.add(&message.publisher, Way::Within, "PUBLISH", &message.topic, what, unwanted);
        }
        let what = format!("{whence}, published by {}, {size}", message.publisher);
        self.trace_deliveries(traces, &message.topic, message.qos, &what);
    }

    /// The client id and the subscription of the recipient of a message.
    fn member_named<'a>(&'a self, recipient: &'a str) -> Option<(&'a str, &'a str)> {
        let Some(address) = LeaseAddress::parse(recipient) else {
            return Member::parse(recipient).map(|member| (member.client_id, member.subscription));
        };
        let (slot, subscription) = self.connections.members.subscription(address.membership.number)?;
        Some((&self.connections.session_at(slot)?.params.client_id, subscription))
    }

    /// Tells the traces of clients that get a message from this worker.
    fn trace_deliveries(&mut self, traces: &[Arc<Trace>], topic: &str, qos: QoS, what: &str) {
        for trace in traces {
            let Some(wanted) = &trace.wanted.client_id else { continue };
            if !trace.wanted.covers(wanted, topic) || topic.is_empty() {
                continue;
            }
            let is_traced = |session: &Session| *session.params.client_id == **wanted;
            let mut served =
                self.router.find(topic).local().flatten().filter(|subscriber| subscriber.is_served_by_worker(qos));
            if served.any(|subscriber| self.connections.session_at(subscriber.slot).is_some_and(is_traced)) {
                trace.add(wanted, Way::ToClient, "PUBLISH", topic, what.to_owned(), false);
            }
        }
    }

    /// The topic of a PUBLISH, also if it has only an alias; otherwise empty.
    fn topic_of(&mut self, key: ConnectionKey, packet: &Packet<'_>) -> String {
        let Packet::Publish(publish) = packet else { return String::new() };
        let known = self.connections.session(key).and_then(|session| session.aliased_topic(publish));
        known.map_or_else(|| publish.topic.to_owned(), |topic| topic.to_string())
    }

    /// The name of a packet, and what it asks for in words.
    fn describe(
        &self,
        key: ConnectionKey,
        packet: &Packet<'_>,
        topic: &str,
        is_allowed: bool,
        receivers: &[String],
    ) -> (&'static str, String) {
        match packet {
            Packet::Connect(connect) => {
                let user = connect
                    .user_name
                    .map(|name| self.policy.shown_username(name))
                    .map_or_else(|| "no user".to_owned(), |user| format!("user {user}"));
                let begin = if connect.clean_start { "a new session" } else { "its session, if there is one" };
                ("CONNECT", format!("{user}, wants {begin}, keep alive {} s", connect.keep_alive_seconds))
            }
            Packet::Publish(publish) => {
                let what = format!("QoS {}, {} bytes", publish.qos as u8, publish.payload.len());
                let retained = if publish.retain { ", to be retained" } else { "" };
                let request = needed_right(topic, publish.qos, publish.retain);
                let then = match self.last_publish(key, request).or_else(|| self.decide(key, request)) {
                    Some(decision) if !is_allowed => format!(": {decision}"),
                    Some(decision)
                        if decision.allows() && !matches!(decision.by, Decider::Acl(_) | Decider::Broker(_)) =>
                    {
                        format!(", {decision}{}", to_whom(receivers))
                    }
                    _ => to_whom(receivers),
                };
                ("PUBLISH", format!("{what}{retained}{then}"))
            }
            Packet::Subscribe(subscribe) => {
                let each = subscribe.filters.iter().take(TRACE_NAMES_MAX).map(|(filter, options)| {
                    let decision = self.decide(key, TopicRequest::subscribe(filter, options.qos));
                    let why = decision.map_or_else(String::new, |decision| match (decision.grant, &decision.by) {
                        (Grant::All, Decider::Acl(_) | Decider::Broker(_)) => String::new(),
                        (Grant::Part, Decider::Acl(_) | Decider::Broker(_)) => {
                            ": only the topics that the client may read".to_owned()
                        }
                        _ => format!(": {decision}"),
                    });
                    format!("{filter} at QoS {}{why}", options.qos as u8)
                });
                ("SUBSCRIBE", each.collect::<Vec<_>>().join("; "))
            }
            Packet::Unsubscribe(unsubscribe) => {
                let filters: Vec<&str> = unsubscribe.filters.iter().take(TRACE_NAMES_MAX).collect();
                ("UNSUBSCRIBE", filters.join("; "))
            }
            Packet::PubAck(acknowledgement) => ("PUBACK", describe_acknowledgement(acknowledgement)),
            Packet::PubRec(acknowledgement) => ("PUBREC", describe_acknowledgement(acknowledgement)),
            Packet::PubRel(acknowledgement) => ("PUBREL", describe_acknowledgement(acknowledgement)),
            Packet::PubComp(acknowledgement) => ("PUBCOMP", describe_acknowledgement(acknowledgement)),
            Packet::Disconnect(disconnect) => ("DISCONNECT", format!("reason 0x{:02x}", disconnect.reason.0)),
            Packet::PingReq => ("PINGREQ", String::new()),
            Packet::Auth(_) => ("AUTH", String::new()),
            Packet::ConnAck(_) | Packet::SubAck(_) | Packet::UnsubAck(_) | Packet::PingResp => {
                ("a packet that only servers send", String::new())
            }
        }
    }

    /// The receivers of a topic, as this worker knows them.
    fn receivers(&mut self, topic: &str, qos: QoS) -> Vec<String> {
        let matching = self.router.find(topic);
        let slots: Vec<u32> = matching.local().flatten().map(|subscriber| subscriber.slot).collect();
        let mut places: Vec<String> = Vec::new();
        for owner in matching.targets(qos) {
            match owner {
                RouteOwner::Worker(worker) if *worker == self.index => {}
                RouteOwner::Worker(worker) => places.push(format!("clients of worker {worker} of this node")),
                RouteOwner::Node(node) => places.push(format!("clients of node {node}")),
                RouteOwner::Shard(shard) if qos > QoS::AtMostOnce => {
                    places.push(format!("queues in shard {}", shard.0))
                }
                RouteOwner::Shard(_) => {}
            }
        }
        for Partition { id, shard, .. } in matching.partitions(qos) {
            // The admin server puts the name of the queue in place of its id.
            places.push(format!("partition {} of queue #{} in shard {}", id.index, id.queue.0, shard.0));
        }
        places.extend(matching.shared().map(|group| format!("one of {}", group.subscription())));
        let named = slots.iter().take(TRACE_NAMES_MAX).filter_map(|slot| self.connections.session_at(*slot));
        let mut names: Vec<String> = named.map(|session| session.params.client_id.to_string()).collect();
        if slots.len() > TRACE_NAMES_MAX {
            names.push(format!("{} more", slots.len() - TRACE_NAMES_MAX));
        }
        names.extend(places);
        names
    }
}

/// Tells the traces of a PUBLISH to a client.
fn trace_sent(traces: &[Arc<Trace>], client_id: &str, topic: &str, what: fmt::Arguments<'_>) {
    for trace in traces.iter().filter(|trace| trace.wanted.covers(client_id, topic)) {
        trace.add(client_id, Way::ToClient, "PUBLISH", topic, what.to_string(), false);
    }
}

fn to_whom(receivers: &[String]) -> String {
    match receivers {
        [] => ": no connected client and no queue gets it".to_owned(),
        names => format!(", to {}", names.join(", ")),
    }
}

/// The drops and refusals that a packet has added to the counters, in words.
fn changes(before: &Counters, after: &Counters) -> String {
    let grown = after.named().zip(before.named()).filter(|((.., after), (.., before))| after > before);
    let unusual = grown.filter_map(|((name, help, _), _)| {
        let kind = match name.split('_').next()? {
            "dropped" => "dropped",
            "refused" => "refused",
            _ if name == "protocol_errors" => "refused",
            _ => return None,
        };
        Some(format!("; {kind}: {}", help.trim().trim_end_matches('.')))
    });
    unusual.collect()
}

fn describe_acknowledgement(&Acknowledgement { packet_id, reason, .. }: &Acknowledgement<'_>) -> String {
    match reason {
        ReasonCode::SUCCESS => format!("for packet {packet_id}"),
        _ => format!("for packet {packet_id}, reason 0x{:02x} ({})", reason.0, reason.words()),
    }
}

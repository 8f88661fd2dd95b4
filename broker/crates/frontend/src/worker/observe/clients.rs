//! Lists a worker's connected clients with their traffic, for administrators.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::Observers;
use super::admin_requests::{ClientsWanted, ConnectedClient};
use crate::connection::Connection;
use crate::limits::WILL_TOPIC_SHOWN_BYTES_MAX;
use crate::session::Session;
use crate::worker::Core;

/// The order of a list of clients: by client id, or with the largest value first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "each is a field of a client")]
pub enum ClientOrder {
    #[default]
    ClientId,
    ReceivedPerSecond,
    BytesReceivedPerSecond,
    SentPerSecond,
    BytesSentPerSecond,
    Waiting,
    Subscriptions,
    ConnectedAtMs,
}

/// The clients that a worker is to find.
#[derive(Clone, Debug)]
pub struct ClientSearch {
    /// Which ones, and how many.
    pub wanted: ClientsWanted,
    /// Their order.
    pub order: ClientOrder,
    /// Only those after this rank and client id.
    pub after: Option<(u64, String)>,
    /// The part of the worker's table to search. Its clients wait meanwhile.
    pub slots: Range<usize>,
}

/// The result of a [`ClientSearch`].
#[derive(Clone, Debug, Default)]
pub struct FoundClients {
    /// The clients with their ranks, ordered by rank and client id.
    pub clients: Vec<(u64, MeteredClient)>,
    /// The table goes on after the part that was searched.
    pub has_more_slots: bool,
}

/// A connected client and its traffic.
#[derive(Clone, Debug, Serialize)]
pub struct MeteredClient {
    /// The client.
    #[serde(flatten)]
    pub client: ConnectedClient,
    /// Its traffic.
    #[serde(flatten)]
    pub traffic: ClientTraffic,
}

/// What a connection has done. "Received" is by the broker; rates are of the last five to ten seconds.
#[derive(Clone, Debug, Default, Serialize)]
pub struct ClientTraffic {
    /// When its session began, to a tenth of a second.
    pub connected_at_ms: u64,
    /// The Keep Alive in force; 0 for none.
    pub keep_alive_seconds: u64,
    /// The topic of its will, or the beginning of a very long one.
    pub will_topic: Option<String>,
    /// PUBLISH packets of the client, also denied and dropped ones.
    pub messages_received: u64,
    /// Bytes of all its packets.
    pub bytes_received: u64,
    /// PUBLISH packets to the client.
    pub messages_sent: u64,
    /// Bytes of all packets to it.
    pub bytes_sent: u64,
    /// The rate of `messages_received`.
    pub received_per_second: f64,
    /// The rate of `bytes_received`.
    pub bytes_received_per_second: f64,
    /// The rate of `messages_sent`.
    pub sent_per_second: f64,
    /// The rate of `bytes_sent`.
    pub bytes_sent_per_second: f64,
}

impl Core {
    pub(super) fn find_clients(&self, search: &ClientSearch) -> FoundClients {
        let ClientSearch { wanted, order, after, slots } = search;
        let after = after.as_ref().map(|(rank, client_id)| (*rank, client_id.as_str()));
        let capacity = self.connections.slab.capacity();
        let mut first = BTreeMap::new();
        for slot in (slots.start..slots.end.min(capacity)).map(|slot| slot as u32) {
            let Some(connection) = self.connections.at(slot) else { continue };
            let Some(session) = connection.session() else { continue };
            let place = (self.rank(*order, slot, connection, session), &*session.params.client_id);
            // With many clients, this is all that is done for most.
            let is_beyond =
                first.len() >= wanted.limit && first.last_key_value().is_some_and(|(last, _)| place > *last);
            if is_beyond || Some(place) <= after || !wanted.takes(connection, session) {
                continue;
            }
            first.insert(place, (slot, connection, session));
            if first.len() > wanted.limit {
                first.pop_last();
            }
        }
        let clients = first.into_iter().map(|((rank, _), (slot, connection, session))| {
            (rank, MeteredClient { client: describe(connection, session), traffic: self.traffic(slot, connection) })
        });
        FoundClients { clients: clients.collect(), has_more_slots: slots.end < capacity }
    }

    /// The larger a client's value, the lower its rank.
    fn rank(&self, order: ClientOrder, slot: u32, connection: &Connection, session: &Session) -> u64 {
        let meter = &self.connections.meter;
        let flows = || meter.flows(slot, &connection.traffic);
        let hundredths = |rate: f64| (rate * 100.0).round() as u64;
        let value = match order {
            ClientOrder::ClientId => 0,
            ClientOrder::ReceivedPerSecond => hundredths(flows()[0].messages_per_second),
            ClientOrder::BytesReceivedPerSecond => hundredths(flows()[0].bytes_per_second),
            ClientOrder::SentPerSecond => hundredths(flows()[1].messages_per_second),
            ClientOrder::BytesSentPerSecond => hundredths(flows()[1].bytes_per_second),
            ClientOrder::Waiting => session.backlog().len() as u64,
            ClientOrder::Subscriptions => session.subscriptions.len() as u64,
            ClientOrder::ConnectedAtMs => meter.begun_at_ms(&connection.traffic),
        };
        u64::MAX - value
    }

    fn traffic(&self, slot: u32, connection: &Connection) -> ClientTraffic {
        let meter = &self.connections.meter;
        let [received, sent] = meter.flows(slot, &connection.traffic);
        let will_topic = connection.access.will().map(|will| will.topic);
        let will_topic = will_topic.or(self.observers.will_topics.get(&slot).map(|topic| &**topic));
        ClientTraffic {
            connected_at_ms: meter.begun_at_ms(&connection.traffic),
            keep_alive_seconds: connection.keep_alive_seconds.into(),
            will_topic: will_topic.map(|topic| shown(topic).to_owned()),
            messages_received: received.messages,
            bytes_received: received.bytes,
            messages_sent: sent.messages,
            bytes_sent: sent.bytes,
            received_per_second: received.messages_per_second,
            bytes_received_per_second: received.bytes_per_second,
            sent_per_second: sent.messages_per_second,
            bytes_sent_per_second: sent.bytes_per_second,
        }
    }
}

impl Observers {
    /// The connection at `slot` has a will.
    pub(crate) fn note_will(&mut self, slot: u32, topic: &str) {
        self.will_topics.insert(slot, shown(topic).into());
    }

    /// The connection at `slot` is removed.
    pub(crate) fn forget_will(&mut self, slot: u32) {
        self.will_topics.remove(&slot);
    }
}

fn shown(will_topic: &str) -> &str {
    &will_topic[..will_topic.floor_char_boundary(WILL_TOPIC_SHOWN_BYTES_MAX)]
}

fn describe(connection: &Connection, session: &Session) -> ConnectedClient {
    ConnectedClient {
        client_id: session.params.client_id.to_string(),
        user: connection.access.user_name().map(str::to_owned),
        address: connection.peer.map(|peer| peer.to_string()),
        listener: connection.listener_state.url.clone(),
        protocol: session.params.version as u8,
        persistent: session.params.persistent,
        session_expiry_seconds: session.params.session_expiry_seconds,
        subscriptions: session.subscriptions.len(),
        waiting: session.backlog().len(),
    }
}

//! The worker's part in presence: it decides which clients have it, tells their shards who they are and why they leave, and finds the
//! receivers of events.

use mqtt_model::identity::ClientId;
use mqtt_model::message::Message;
use mqtt_model::protocol::{Explained, ReasonCode};
use mqtt_shard::bus::ToCluster;
use mqtt_shard::presence::{Details, Peer, PresenceCommand, Reason, WithEvents};
use mqtt_shard::{Close, Open};

use super::publish::delivery::Outgoing;
use super::{Core, Ending};
use crate::connection::{ConnectionKey, State};
use crate::limits::PRESENCE_TRACKED_PER_TICK;

impl Core {
    /// Sends a CONNECT to its shard.
    pub(crate) fn tell_open(&mut self, key: ConnectionKey, open: Open) {
        self.tell(match self.arrival(key.slot) {
            Some((_, peer, details)) => with_details(PresenceCommand::Open(open, peer), details),
            None => ToCluster::Open(open),
        });
    }

    /// Reports the end of a session's connection to its shard.
    pub(crate) fn tell_close(&mut self, close: Close, why: Option<Explained>, ending: Ending) {
        let reason = self.policy.presence.as_ref().and_then(|_| reason(why, ending));
        self.tell(match reason {
            Some(reason) => ToCluster::Presence(Box::new(PresenceCommand::Close(close, reason))),
            None => ToCluster::Close(close),
        });
    }

    /// The settings have changed, so connected clients may have presence now.
    pub(crate) fn begin_tracking(&mut self) {
        self.next_untracked = self.policy.presence.as_ref().map(|_| 0);
    }

    /// Called each tick: tells the shards of some more of those clients.
    pub(crate) fn track_some(&mut self) {
        let Some(first) = self.next_untracked.filter(|_| self.availability.is_serving()) else { return };
        let end = first + PRESENCE_TRACKED_PER_TICK;
        self.next_untracked = ((end as usize) < self.connections.slab.capacity()).then_some(end);
        for slot in first..end {
            let Some(connection) = self.connections.at(slot) else { continue };
            let Some((client_id, peer, details)) = self.arrival(slot) else { continue };
            let id = self.id_of(ConnectionKey { slot, generation: connection.generation });
            self.tell(with_details(PresenceCommand::Track(client_id, id, peer), details));
        }
    }

    /// Finds the receivers of messages that a shard publishes.
    pub(crate) fn find_all_receivers(&mut self, token: u64, messages: &[Message]) {
        let now_ms = self.now_ms();
        let may_route = self.may_route();
        let sources = messages.iter().filter(|_| may_route).map_while(|message| Outgoing::of(message, now_ms));
        let routed = sources.map(|source| self.find_receivers(&source));
        let receivers = routed.map(|routed| (routed.targets, routed.recipients)).collect();
        self.connections.work += messages.len() as u64;
        self.tell(ToCluster::FoundReceivers { token, receivers });
    }

    /// `None` for a client without presence. An assigned client id is used once, so it has client events and no state.
    fn arrival(&self, slot: u32) -> Option<(ClientId, Peer, Option<Details>)> {
        let (settings, connection) = (self.policy.presence.as_ref()?, self.connections.at(slot)?);
        let (params, keep_alive_seconds) = match &connection.state {
            State::Opening(opening) => (&opening.params, opening.keep_alive_seconds),
            State::Open(session) => (&session.params, connection.keep_alive_seconds),
            _ => return None,
        };
        let listener = &connection.listener_state;
        let node = settings.client_events_node.as_ref().filter(|_| !listener.is_of_requests());
        if (params.is_assigned && node.is_none()) || !settings.covers(connection.access.user_name(), &params.client_id)
        {
            return None;
        }
        let peer = Peer {
            user: connection.access.user().cloned(),
            address: connection.peer.map(|address| address.to_string().into()),
            offline_delay_seconds: settings.offline_delay_seconds,
            offline_expiry_seconds: settings.offline_expiry_seconds,
        };
        let details = node.map(|node| Details {
            node: node.clone(),
            port: port(&listener.url).unwrap_or(0),
            is_encrypted: listener.tls.is_some(),
            protocol_level: params.version as u8,
            keep_alive_seconds,
            clean_start: params.clean_start,
            session_expiry_seconds: params.session_expiry_seconds,
            is_assigned: params.is_assigned,
        });
        Some((params.client_id.clone(), peer, details))
    }
}

fn with_details(command: PresenceCommand, details: Option<Details>) -> ToCluster {
    match details {
        Some(details) => ToCluster::PresenceWithEvents(Box::new(WithEvents { command, details })),
        None => ToCluster::Presence(Box::new(command)),
    }
}

/// The port in `SCHEME://HOST:PORT/PATH`.
fn port(url: &str) -> Option<u16> {
    url.split('/').nth(2)?.rsplit(':').next()?.parse().ok()
}

/// `None` for a lost connection, which a shard assumes.
fn reason(why: Option<Explained>, ending: Ending) -> Option<Reason> {
    match (why, ending) {
        (Some(why), _) if why.reason == ReasonCode::KEEP_ALIVE_TIMEOUT => Some(Reason::KeepAliveTimeout),
        (Some(why), _) if why.reason == ReasonCode::SESSION_TAKEN_OVER => Some(Reason::TakenOver),
        (Some(why), _) => Some(Reason::ServerDisconnect(why.to_string().into())),
        (None, Ending::Normal(_) | Ending::DisconnectWithWill(_)) => Some(Reason::ClientDisconnect),
        (None, _) => None,
    }
}

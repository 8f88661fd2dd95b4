//! Client events: one for the start and one for the end of every connection, which are published in EMQX's shape and not retained.
//!
//! They follow connections where states follow clients, so no delay hides them, and an assigned client id has them too.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use mqtt_model::identity::ClientId;
use serde::{Deserialize, Serialize};

use super::{Event, Peer, PresenceCommand, Reason};
use crate::snapshot::Reader;
use crate::snapshot::cow_map::{CowMap, PartDraft};
use crate::state_machine::Shard;

/// [`PresenceCommand::Open`] or [`PresenceCommand::Track`] for a connection that has client events.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WithEvents {
    /// The command.
    pub command: PresenceCommand,
    /// Its connection.
    pub details: Details,
}

/// What client events say of a connection, beside its [`Peer`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Details {
    /// The name of its node.
    pub node: Arc<str>,
    /// The port of its listener.
    pub port: u16,
    /// It uses TLS.
    pub is_encrypted: bool,
    /// The protocol level of its CONNECT.
    pub protocol_level: u8,
    /// Its Keep Alive.
    pub keep_alive_seconds: u16,
    /// Its Clean Start.
    pub clean_start: bool,
    /// Its Session Expiry Interval.
    pub session_expiry_seconds: u32,
    /// The broker has assigned its client id, so it leaves no state.
    pub is_assigned: bool,
}

/// The start or the end of a connection.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientEvent {
    /// Who, when and why.
    pub event: Event,
    /// The connection.
    pub details: Details,
    /// A CONNECT with Clean Start has taken its client id.
    pub is_discarded: bool,
}

/// The connections of a shard that have client events.
#[derive(Debug, Default)]
pub(crate) struct ClientEvents {
    connections: CowMap<ClientId, Connection>,
    /// The events that are not published yet, by sequence number.
    pub(super) due: CowMap<u64, ClientEvent>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Connection {
    peer: Peer,
    details: Details,
    /// `None` until its CONNECT is answered.
    since_ms: Option<u64>,
    is_discarded: bool,
}

impl Connection {
    fn into_event(self, client_id: &ClientId, reason: Reason, at_ms: u64) -> Option<ClientEvent> {
        let Connection { peer, details, since_ms, is_discarded } = self;
        let event = Event { client_id: client_id.clone(), at_ms, connected_at_ms: since_ms?, peer, reason };
        Some(ClientEvent { event, details, is_discarded })
    }
}

impl ClientEvents {
    /// A node names its connections again after a reload; one that is known stays as it is.
    pub(super) fn expect(&mut self, client_id: &ClientId, peer: Peer, details: Details) {
        if !self.connections.contains_key(client_id) {
            self.connections
                .insert(client_id.clone(), Connection { peer, details, since_ms: None, is_discarded: false });
        }
    }

    pub(super) fn connect(&mut self, client_id: &ClientId, now_ms: u64) -> Option<ClientEvent> {
        let connection = self.connections.get_mut(client_id).filter(|connection| connection.since_ms.is_none())?;
        connection.since_ms = Some(now_ms);
        connection.clone().into_event(client_id, Reason::Connected, now_ms)
    }

    /// A CONNECT with Clean Start is about to take this client id.
    pub(crate) fn discard(&mut self, client_id: &ClientId) {
        if let Some(connection) = self.connections.get_mut(client_id) {
            connection.is_discarded = true;
        }
    }

    pub(super) fn disconnect(&mut self, client_id: &ClientId, reason: &Reason, now_ms: u64) -> Option<ClientEvent> {
        self.connections.remove(client_id)?.into_event(client_id, reason.clone(), now_ms)
    }

    pub(super) fn first_client(&self) -> Option<&ClientId> {
        self.connections.keys().next()
    }

    /// The due events, in order.
    pub(crate) fn due(&self) -> impl Iterator<Item = &ClientEvent> {
        self.due.values()
    }

    /// Begins a snapshot of them as they are now.
    pub(crate) fn draft(shard: &Shard) -> PartDraft {
        PartDraft::default()
            .with_map(shard, |shard| &shard.presence.client_events.connections)
            .with_map(shard, |shard| &shard.presence.client_events.due)
    }

    pub(super) async fn read(reader: &mut Reader<'_>) -> io::Result<ClientEvents> {
        let connections = reader.collect::<BTreeMap<_, _>>().await?.into();
        Ok(ClientEvents { connections, due: reader.collect::<BTreeMap<_, _>>().await?.into() })
    }
}

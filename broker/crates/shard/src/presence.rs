//! Presence: which clients are online, and the events that tell of each change (K19).
//!
//! The shard of a client id makes its events, in the order of its log, and retains the latest. An event is *due* until the leader has
//! found its receivers; then it leaves through the outboxes. Deliberately absent: which clients have presence. Their nodes decide that.

mod client_events;
mod emqx;
mod listing;
mod payload;
mod publishing;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::{ClientId, ConnectionId, NodeIncarnation};
use serde::{Deserialize, Serialize};

pub(crate) use self::client_events::ClientEvents;
pub use self::client_events::{ClientEvent, Details, WithEvents};
pub use self::listing::{Listing, Wanted};
pub use self::payload::{Payload, State};
pub use self::publishing::Routed;

use crate::command::{Close, Command, Holder, Open, Outcome, Refusal};
use crate::legacy::Capabilities;
use crate::limits;
use crate::outbox::Requester;
use crate::snapshot::Reader;
use crate::snapshot::cow_map::{CowMap, PartDraft};
use crate::state_machine::Shard;

/// The commands of presence. From cluster version 5 on.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum PresenceCommand {
    /// [`Command::Open`] for a client with presence.
    Open(Open, Peer),
    /// [`Command::Close`] with its reason. Without one, the connection counts as lost.
    Close(Close, Reason),
    /// A connection of the sender has presence from now on.
    Track(ClientId, ConnectionId, Peer),
    /// Publishes the first due events. One that is no longer the first was published by an earlier leader, and is skipped.
    Publish(Vec<Routed>),
    /// Every client goes offline, in a copy of the shard that becomes a backup.
    Export,
}

/// Who has connected, and the settings of its node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Peer {
    /// The user name; `None` for an anonymous client.
    pub user: Option<Arc<str>>,
    /// The IP address and the port.
    pub address: Option<Arc<str>>,
    /// A client that reconnects within this time stays online.
    pub offline_delay_seconds: u32,
    /// For how long an offline state is retained; 0: until the client returns.
    pub offline_expiry_seconds: u32,
}

/// A connection with presence. It has details if it has client events.
pub(crate) type Arrival = (Peer, Option<Details>);

/// Why the state of a client has changed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// Its CONNECT was accepted. All other reasons are those of going offline.
    Connected,
    /// It has sent DISCONNECT.
    ClientDisconnect,
    /// Its connection has ended without a DISCONNECT.
    ConnectionLost,
    /// It was silent for one and a half times its Keep Alive.
    KeepAliveTimeout,
    /// Another connection has its client id.
    TakenOver,
    /// Its node has ended the connection, for the reason in this text.
    ServerDisconnect(Arc<str>),
    /// An administrator has deleted its session.
    SessionDeleted,
    /// Its node has failed or restarted.
    NodeLost,
    /// It was online when the backup was taken that this cluster is restored from.
    Restored,
}

/// A change of a client's state.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Event {
    /// The client.
    pub client_id: ClientId,
    /// When it has happened, by the shard's clock.
    pub at_ms: u64,
    /// Since when the client is or was online.
    pub connected_at_ms: u64,
    /// The last connection of the client.
    pub peer: Peer,
    /// What has happened.
    pub reason: Reason,
}

/// The presence of a shard's clients.
#[derive(Debug, Default)]
pub(crate) struct Presence {
    online: CowMap<ClientId, Online>,
    /// Clients whose CONNECT is not answered yet.
    connecting: CowMap<ClientId, Peer>,
    /// The events that are not published yet, by sequence number.
    due: CowMap<u64, Event>,
    /// They share the sequence numbers and `due_bytes`.
    pub(crate) client_events: ClientEvents,
    /// The last sequence number.
    sequence: u64,
    due_bytes: usize,
    /// The clients that have left and still count as online, by the end of their delay.
    delays: BTreeSet<(u64, ClientId)>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Online {
    peer: Peer,
    since_ms: u64,
    /// When and why the client has left, during its delay.
    left: Option<Box<(u64, Reason)>>,
}

impl From<PresenceCommand> for Command {
    fn from(command: PresenceCommand) -> Command {
        Command::Presence(Box::new(command))
    }
}

impl PresenceCommand {
    pub(crate) fn as_open(&self) -> Option<&Open> {
        if let PresenceCommand::Open(open, _) = self { Some(open) } else { None }
    }

    pub(crate) fn as_close(&self) -> Option<&Close> {
        if let PresenceCommand::Close(close, _) = self { Some(close) } else { None }
    }
}

impl Peer {
    /// Whether both have the same user and IP address. The port is new with every connection.
    fn is_like(&self, other: &Peer) -> bool {
        fn ip(peer: &Peer) -> Option<&str> {
            Some(peer.address.as_ref()?.rsplit_once(':')?.0)
        }
        self.user == other.user && ip(self) == ip(other)
    }
}

impl Event {
    /// About its size in memory.
    pub(crate) fn size(&self) -> usize {
        limits::PRESENCE_EVENT_BYTES + self.client_id.len() + self.peer.user.as_deref().map_or(0, str::len)
    }
}

impl Online {
    fn delay_ends_ms(&self) -> Option<u64> {
        self.left.as_ref().map(|left| left.0.saturating_add(u64::from(self.peer.offline_delay_seconds) * 1000))
    }
}

impl Presence {
    /// The shard has accepted a CONNECT, which may have to wait.
    pub(crate) fn expect(&mut self, client_id: &ClientId, (peer, details): Arrival) {
        let has_state = details.as_ref().is_none_or(|details| !details.is_assigned);
        if let Some(details) = details {
            self.client_events.expect(client_id, peer.clone(), details);
        }
        if has_state {
            self.connecting.insert(client_id.clone(), peer);
        }
    }

    /// A CONNECT is answered. Within the delay, only another user or IP address makes an event.
    pub(crate) fn connect(&mut self, client_id: &ClientId, now_ms: u64) {
        if let Some(event) = self.client_events.connect(client_id, now_ms) {
            self.add_client_event(event, now_ms);
        }
        let Some((client_id, peer)) = self.connecting.remove_entry(client_id) else { return };
        let before = self.online.remove(&client_id);
        if let Some(at_ms) = before.as_ref().and_then(Online::delay_ends_ms) {
            self.delays.remove(&(at_ms, client_id.clone()));
        }
        let since_ms = before.as_ref().map_or(now_ms, |before| before.since_ms);
        if before.is_none_or(|before| !before.peer.is_like(&peer)) {
            let (client_id, peer, reason) = (client_id.clone(), peer.clone(), Reason::Connected);
            self.add(Event { client_id, at_ms: now_ms, connected_at_ms: since_ms, peer, reason }, now_ms);
        }
        self.online.insert(client_id, Online { peer, since_ms, left: None });
    }

    /// A connection has ended. One whose CONNECT was not answered was never online.
    pub(crate) fn disconnect(&mut self, client_id: &ClientId, reason: Reason, now_ms: u64) {
        if let Some(event) = self.client_events.disconnect(client_id, &reason, now_ms) {
            self.add_client_event(event, now_ms);
        }
        self.connecting.remove(client_id);
        let Some(online) = self.online.get_mut(client_id).filter(|online| online.left.is_none()) else { return };
        online.left = Some(Box::new((now_ms, reason)));
        match online.delay_ends_ms().filter(|at_ms| *at_ms > now_ms) {
            Some(at_ms) => _ = self.delays.insert((at_ms, client_id.clone())),
            None => self.go_offline(client_id, now_ms),
        }
    }

    /// Ends one delay that is over. False if there is none.
    pub(crate) fn end_delay(&mut self, now_ms: u64) -> bool {
        let is_over = self.next_due_ms().is_some_and(|at_ms| at_ms <= now_ms);
        if is_over && let Some((_, client_id)) = self.delays.pop_first() {
            self.go_offline(&client_id, now_ms);
        }
        is_over
    }

    /// When the next delay ends.
    pub(crate) fn next_due_ms(&self) -> Option<u64> {
        self.delays.first().map(|(at_ms, _)| *at_ms)
    }

    fn go_offline(&mut self, client_id: &str, now_ms: u64) {
        let Some((client_id, Online { peer, since_ms, left })) = self.online.remove_entry(client_id) else { return };
        let (at_ms, reason) = left.map_or((now_ms, Reason::Restored), |left| *left);
        self.add(Event { client_id, at_ms, connected_at_ms: since_ms, peer, reason }, now_ms);
    }

    /// Makes an event due.
    pub(crate) fn add(&mut self, event: Event, now_ms: u64) {
        self.count(&event, now_ms);
        self.due.insert(self.sequence, event);
    }

    /// Makes a client event due.
    pub(crate) fn add_client_event(&mut self, event: ClientEvent, now_ms: u64) {
        self.count(&event.event, now_ms);
        self.client_events.due.insert(self.sequence, event);
    }

    /// Sequence numbers follow the clock, so that they go on growing after a restore or a recovery.
    fn count(&mut self, event: &Event, now_ms: u64) {
        self.sequence = self.sequence.saturating_add(1).max(now_ms.saturating_mul(SEQUENCES_PER_MS));
        self.due_bytes += event.size();
    }

    /// The due events, in order.
    pub(crate) fn due(&self) -> impl Iterator<Item = &Event> {
        self.due.values()
    }

    /// Whether further clients have to wait until events are published.
    pub(crate) fn is_full(&self) -> bool {
        self.due_bytes >= limits::SHARD_PRESENCE_BYTES_MAX
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.online.is_empty() && self.client_events.first_client().is_none()
    }

    /// Begins a snapshot of the presence as it is now.
    pub(crate) fn draft(shard: &Shard) -> PartDraft {
        PartDraft::default()
            .with_map(shard, |shard| &shard.presence.online)
            .with_map(shard, |shard| &shard.presence.connecting)
            .with_map(shard, |shard| &shard.presence.due)
            .with_value(shard.presence.sequence)
    }

    /// Restores the presence of a snapshot.
    pub(crate) async fn read(reader: &mut Reader<'_>) -> io::Result<Presence> {
        let mut presence = Presence::default();
        let add_online = |(client_id, online): (ClientId, Online)| {
            presence.delays.extend(online.delay_ends_ms().map(|at_ms| (at_ms, client_id.clone())));
            presence.online.insert(client_id, online);
        };
        reader.each(add_online).await?;
        presence.connecting = reader.collect::<BTreeMap<_, _>>().await?.into();
        presence.due = reader.collect::<BTreeMap<_, _>>().await?.into();
        presence.sequence = reader.value().await?;
        presence.due_bytes = presence.due().map(Event::size).sum();
        Ok(presence)
    }

    /// Restores the client events, which come later in a snapshot.
    pub(crate) async fn read_client_events(&mut self, reader: &mut Reader<'_>) -> io::Result<()> {
        self.client_events = ClientEvents::read(reader).await?;
        self.due_bytes += self.client_events.due().map(|due| due.event.size()).sum::<usize>();
        Ok(())
    }
}

/// With this many, a sequence number stays below 2^53, and so exact in every reader of JSON.
const SEQUENCES_PER_MS: u64 = 1000;

impl Shard {
    /// Applies a command. `None`: it is answered later.
    pub(crate) fn presence_command(
        &mut self,
        requester: Requester,
        command: PresenceCommand,
        details: Option<Details>,
    ) -> Option<Outcome> {
        // The sender may have learnt of the cluster's version before the leader, and an older snapshot would lose the states.
        let capability =
            if details.is_some() { ClusterVersion::has_client_events } else { ClusterVersion::has_presence };
        self.set_version(ClusterVersion::first_with(capability));
        match command {
            PresenceCommand::Open(..) if self.presence.is_full() => Some(Outcome::Refused(Refusal::Unavailable)),
            PresenceCommand::Open(open, peer) => self.open(requester, open, Some((peer, details))),
            PresenceCommand::Close(close, reason) => Some(self.close(close, reason)),
            PresenceCommand::Track(client_id, connection, peer) => {
                Some(self.track(requester.0, &client_id, connection, (peer, details)))
            }
            PresenceCommand::Publish(events) => self.publish_presence(requester, events.into_iter()),
            PresenceCommand::Export => {
                self.presence.delays.clear();
                while let Some(client_id) = self.presence.online.keys().next().cloned() {
                    self.presence.go_offline(&client_id, self.step.now_ms);
                }
                while let Some(client_id) = self.presence.client_events.first_client().cloned() {
                    self.presence.disconnect(&client_id, Reason::Restored, self.step.now_ms);
                }
                Some(Outcome::Done)
            }
        }
    }

    /// Searches some states after a topic. Returns the topic after which to continue; `None` at the end, or once `found` is full.
    pub fn list_presence(&self, wanted: &Wanted, after: Option<&str>, found: &mut Listing) -> Option<Arc<str>> {
        found.search(&self.retained, wanted, after)
    }

    fn track(
        &mut self,
        origin: NodeIncarnation,
        client_id: &ClientId,
        connection: ConnectionId,
        arrival: Arrival,
    ) -> Outcome {
        if self.sessions.get(client_id).is_none_or(|session| session.holder != Some(Holder { origin, connection })) {
            return Outcome::Stale;
        }
        self.presence.expect(client_id, arrival);
        if !self.evictions.is_waiting(client_id) {
            self.presence.connect(client_id, self.step.now_ms);
        }
        Outcome::Done
    }
}

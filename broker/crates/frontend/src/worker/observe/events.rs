//! Tells people what happens to clients, in the log and in the admin API.

use std::fmt;
use std::fmt::Display;
use std::sync::atomic::Ordering;

use mqtt_model::message::Message;
use mqtt_model::protocol::{Connect, Explained, ReasonCode, Version};
use mqtt_shard::ban::Ban;

use super::Observers;
use crate::client_log::{CONNECTION_LOST, ClientEvent, Disconnect, Happened};
use crate::connection::{Connection, ConnectionKey};
use crate::limits::CLIENT_DENIED_INTERVAL_MS;
use crate::listener::ListenerState;
use crate::session::{ConnectParams, Session};
use crate::transport::ClientAddress;
use crate::worker::{Core, Ending, ticks};

/// A reason code, and its words for the log.
type Why<'w> = (ReasonCode, &'w dyn Display);

/// The identity that a client claims.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Who<'w> {
    pub client_id: &'w str,
    /// Empty: as its connection has proven.
    pub user: &'w str,
    /// `None` if it is unknown.
    pub version: Option<Version>,
}

impl<'w> From<&Connect<'w>> for Who<'w> {
    fn from(connect: &Connect<'w>) -> Who<'w> {
        Who {
            client_id: connect.client_id,
            user: connect.user_name.unwrap_or_default(),
            version: Some(connect.version),
        }
    }
}

impl<'w> From<&'w ConnectParams> for Who<'w> {
    fn from(params: &'w ConnectParams) -> Who<'w> {
        Who { client_id: &params.client_id, user: "", version: Some(params.version) }
    }
}

impl Core {
    /// Logs what has happened to the client at `slot`, with the topic or filter that it is about.
    pub(crate) fn log(&self, slot: u32, happened: Happened, who: Who<'_>, why: Explained, topic: &str) {
        self.log_as(slot, happened, who, (why.reason, &why), topic);
    }

    /// The same with a reason code and any words.
    pub(crate) fn log_as(&self, slot: u32, happened: Happened, who: Who<'_>, (reason, why): Why<'_>, topic: &str) {
        let Some(connection) = self.connections.at(slot) else { return };
        let is_request = connection.listener_state.is_of_requests();
        // The audit of the admin API has a line for each request.
        if matches!(happened, Happened::Connected | Happened::Left) && is_request {
            return;
        }
        self.observers.client_log.record(&ClientEvent {
            happened,
            // Each request is assigned another, which would keep its repetitions from counting as one refusal.
            client_id: if is_request { "" } else { who.client_id },
            user: if who.user.is_empty() {
                connection.access.user_name().unwrap_or_default()
            } else {
                self.policy.shown_username(who.user)
            },
            address: connection.peer,
            listener: &connection.listener_state.url,
            version: who.version,
            reason,
            why: format_args!("{why}"),
            topic,
        });
    }

    /// Logs that a client was denied a topic or filter, or has reached a limit: once a second for each connection, because a
    /// client can cause it with every packet.
    #[cold]
    pub(crate) fn log_denied(&mut self, key: ConnectionKey, happened: Happened, why: Explained, topic: &str) {
        self.log_denied_as(key, happened, (why.reason, &why), topic);
    }

    /// The same with a reason code and any words.
    #[cold]
    pub(crate) fn log_denied_as(&mut self, key: ConnectionKey, happened: Happened, why: Why<'_>, topic: &str) {
        let (now, (reason, _)) = (self.now(), why);
        let Some(connection) = self.connections.get(key) else { return };
        let last = &mut connection.extras.denied;
        if last.is_some_and(|(before, at)| before == (happened, reason) && now < at + ticks(CLIENT_DENIED_INTERVAL_MS))
        {
            return;
        }
        *last = Some(((happened, reason), now));
        if let Some(session) = self.connections.session_at(key.slot) {
            self.log_as(key.slot, happened, (&session.params).into(), why, topic);
        }
    }

    /// Counts a message that its subscriber has answered with an error, and that is therefore not sent again ([MQTT-4.4.0-2]).
    /// Quota exceeded is logged too: libraries and edges send it without telling their application.
    #[cold]
    pub(crate) fn report_refused_delivery(&mut self, key: ConnectionKey, reason: ReasonCode) {
        self.observers.published.dropped_subscriber_refused.fetch_add(1, Ordering::Relaxed);
        if reason == ReasonCode::QUOTA_EXCEEDED {
            let words = "the client has refused a message, which is dropped; raise the client's limits, or connect a \
                         Mosquitto edge with MQTT 3.1.1";
            self.log_denied(key, Happened::LimitReached, reason.with_reason(words), "");
        }
    }

    /// Logs the end of a session's connection.
    pub(crate) fn log_end(&self, slot: u32, session: &Session, why: Option<Explained>, ending: Ending) {
        let (happened, why) = match (why, ending) {
            (Some(why), _) if why.reason == ReasonCode::SESSION_TAKEN_OVER => (Happened::TakenOver, why),
            (Some(why), _) => (Happened::Disconnected, why),
            (None, Ending::Normal(_)) => (Happened::Left, ReasonCode::SUCCESS.into()),
            (None, Ending::DisconnectWithWill(_)) => (Happened::Left, ReasonCode::DISCONNECT_WITH_WILL.into()),
            (None, _) => (Happened::Left, ReasonCode::UNSPECIFIED_ERROR.with_reason(CONNECTION_LOST)),
        };
        self.log(slot, happened, (&session.params).into(), why, "");
        // Each request of the admin API has a new client id, and would push out a real client.
        let connection = self.connections.at(slot).filter(|connection| !connection.listener_state.is_of_requests());
        let Some(connection) = connection else { return };
        let at_ms = self.connections.promises.clock().wall_ms();
        let end =
            Disconnect { at_ms, happened, why, address: connection.peer, user: connection.access.user().cloned() };
        self.observers.client_log.record_disconnect(&session.params.client_id, end);
    }
}

impl Observers {
    /// Logs that a stored message of some `kind` is not delivered because its publisher has lost the right to its topic.
    #[cold]
    pub(crate) fn log_withheld(&self, kind: &str, user: Option<&str>, message: &Message) {
        let why = format_args!(
            "its {kind} is withheld because it may no longer publish to the topic; restore that right, or set \
             allow_revoked_publishers"
        );
        let event = ClientEvent::new(Happened::PublishDenied, ReasonCode::NOT_AUTHORIZED, why);
        let (client_id, user) = (&*message.publisher, user.unwrap_or_default());
        self.client_log.record(&ClientEvent { client_id, user, topic: &message.topic, ..event });
    }

    /// Logs that a CONNECT is refused because of this ban.
    pub(crate) fn log_banned(&self, connection: &Connection, who: Who<'_>, ban: &Ban) {
        let why = format_args!("{}: {ban}", ReasonCode::BANNED.words());
        let event = ClientEvent::new(Happened::Refused, ReasonCode::BANNED, why);
        let Who { client_id, user, version } = who;
        let (address, listener) = (connection.peer, connection.listener_state.url.as_str());
        self.client_log.record(&ClientEvent { client_id, user, address, listener, version, ..event });
    }

    /// Logs that a connection ended before its CONNECT.
    pub(crate) fn log_stranger(
        &self,
        listener: &ListenerState,
        address: Option<ClientAddress>,
        reason: ReasonCode,
        why: fmt::Arguments<'_>,
    ) {
        let event = ClientEvent::new(Happened::Refused, reason, why);
        self.client_log.record(&ClientEvent { address, listener: &listener.url, ..event });
    }
}

//! What happens to clients, for people: a line in the log for each event, and the last refusals and disconnects for the admin API.
//!
//! Clients cause all of this, so lines and memory are limited: per client, per address and in all. The locks are taken
//! when a client comes, goes or is refused something, and never for a message that is allowed, unless it is for EMQX.

mod attempts;
mod denied_users;
mod disconnects;
mod emqx_topics;
mod refusals;
mod slow_subscribers;
mod stalled_clients;
mod trace;

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{BuildHasher as _, RandomState};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use mqtt_model::protocol::{ReasonCode, Version};
use mqtt_runtime::log_rate::LogRate;
use mqtt_runtime::mutex::lock;
use serde::Serialize;
use tokio::sync::mpsc;
use tokio::time::Instant;

use self::attempts::Attempts;
pub use self::attempts::Tally;
pub(crate) use self::attempts::{Cause, LOGIN_SERVER_SILENT};
use self::denied_users::DeniedUsers;
pub(crate) use self::denied_users::{Publishes, PublishesByUser};
use self::disconnects::Disconnects;
pub use self::disconnects::LastDisconnect;
pub(crate) use self::disconnects::{CONNECTION_LOST, Disconnect};
pub use self::emqx_topics::EmqxPrefix;
use self::emqx_topics::EmqxTopics;
pub use self::refusals::Refusal;
use self::refusals::Refusals;
pub use self::slow_subscribers::SlowSubscriber;
use self::slow_subscribers::SlowSubscribers;
pub use self::stalled_clients::StalledClients;
use self::trace::Traces;
pub use self::trace::{Trace, TraceWanted, Way};
use crate::limits::{
    CLIENT_LINES_BURST, CLIENT_LINES_INTERVAL, CLIENT_LINES_OF_ONE_BURST, CLIENT_LINES_OF_ONE_INTERVAL,
    PRESENCE_EVENTS_MAX,
};
use crate::transport::ClientAddress;

/// Clients share this many allowances for log lines, chosen by a keyed hash.
const ALLOWANCES: usize = 1024;

/// What has happened to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Happened {
    /// Its CONNECT was accepted.
    Connected,
    /// It left, with or without DISCONNECT.
    Left,
    /// It was not let in.
    Refused,
    /// Another connection has its client id now.
    TakenOver,
    /// The broker ended its connection.
    Disconnected,
    /// It may not publish to a topic.
    PublishDenied,
    /// It may not subscribe to a filter.
    SubscribeDenied,
    /// It had as much of something as it may have.
    LimitReached,
}

const KINDS: [Happened; 8] = [
    Happened::Connected,
    Happened::Left,
    Happened::Refused,
    Happened::TakenOver,
    Happened::Disconnected,
    Happened::PublishDenied,
    Happened::SubscribeDenied,
    Happened::LimitReached,
];

impl Happened {
    /// The message of its line in the log.
    fn words(self) -> &'static str {
        match self {
            Happened::Connected => "client connected",
            Happened::Left => "client left",
            Happened::Refused => "client refused",
            Happened::TakenOver => "client taken over",
            Happened::Disconnected => "client disconnected",
            Happened::PublishDenied => "publish denied",
            Happened::SubscribeDenied => "subscription denied",
            Happened::LimitReached => "limit reached",
        }
    }

    /// Whether the client did not get what it wanted.
    fn is_refusal(self) -> bool {
        !matches!(self, Happened::Connected | Happened::Left)
    }
}

/// An event and its client, as far as known.
#[derive(Clone, Copy, Debug)]
pub struct ClientEvent<'e> {
    /// What has happened.
    pub happened: Happened,
    /// The client id; empty if unknown.
    pub client_id: &'e str,
    /// The user name, even if it is not proven; empty if there is none.
    pub user: &'e str,
    /// Address of the client.
    pub address: Option<ClientAddress>,
    /// URL of the listener.
    pub listener: &'e str,
    /// Protocol version of the client.
    pub version: Option<Version>,
    /// The reason.
    pub reason: ReasonCode,
    /// The reason in words.
    pub why: fmt::Arguments<'e>,
    /// The topic or filter that was denied; empty if there is none.
    pub topic: &'e str,
}

impl<'e> ClientEvent<'e> {
    /// An event of which nothing else is known.
    pub(crate) fn new(happened: Happened, reason: ReasonCode, why: fmt::Arguments<'e>) -> ClientEvent<'e> {
        let (client_id, user, listener, topic) = Default::default();
        ClientEvent { happened, client_id, user, address: None, listener, version: None, reason, why, topic }
    }

    fn ip(&self) -> Option<IpAddr> {
        self.address.map(ClientAddress::ip)
    }

    /// Writes its line. `left_out`: the number of lines about such events that were omitted before it.
    fn write(&self, left_out: u64) {
        // Text from clients is a string value, which the log escapes.
        tracing::info!(
            client_id = self.client_id,
            user = some(self.user),
            address = self.address.map(tracing::field::display),
            listener = some(self.listener),
            version = self.version.map(name_of),
            reason = format_args!("0x{:02x}", self.reason.0),
            why = %self.why,
            topic = some(cut(self.topic)),
            left_out = Some(left_out).filter(|left_out| *left_out > 0),
            "{}",
            self.happened.words()
        );
    }
}

/// A client has come or gone.
#[derive(Clone, Debug, Serialize)]
pub struct Presence {
    /// It has come.
    #[serde(skip)]
    pub connected: bool,
    /// The client id.
    pub client_id: String,
    /// The user name; `null` for an anonymous client.
    pub user: Option<String>,
    /// Address of the client.
    pub address: Option<String>,
    /// Reason code of MQTT 5.0.
    pub reason_code: u8,
    /// The reason in words.
    pub why: String,
}

impl Presence {
    fn of(event: &ClientEvent<'_>) -> Presence {
        Presence {
            connected: event.happened == Happened::Connected,
            client_id: event.client_id.to_owned(),
            user: some(event.user).map(str::to_owned),
            address: event.address.map(|address| address.to_string()),
            reason_code: event.reason.0,
            why: event.why.to_string(),
        }
    }
}

fn some(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

fn name_of(version: Version) -> &'static str {
    match version {
        Version::V3_1 => "3.1",
        Version::V3_1_1 => "3.1.1",
        Version::V5 => "5.0",
    }
}

/// The beginning of a client's text: it may have 64 KiB.
fn cut(text: &str) -> &str {
    &text[..text.floor_char_boundary(mqtt_runtime::limits::CLIENT_LOG_TEXT_BYTES_MAX)]
}

/// The log of clients, shared by all workers.
#[derive(Debug, Default)]
pub struct ClientLog {
    /// Receives who comes and goes, if somebody wants to know.
    presence: OnceLock<mpsc::Sender<Presence>>,
    state: Mutex<State>,
    denied_users: Mutex<DeniedUsers>,
    disconnects: Mutex<Disconnects>,
    emqx_topics: Mutex<EmqxTopics>,
    slow_subscribers: Mutex<SlowSubscribers>,
    /// By worker.
    stalled_clients: Mutex<BTreeMap<u16, StalledClients>>,
    traces: Traces,
    hasher: RandomState,
}

/// What each worker of a node has found last.
pub fn stalled_clients(log: &ClientLog) -> Vec<StalledClients> {
    lock(&log.stalled_clients).values().cloned().collect()
}

/// The users most of whose recent publishes to this node were denied. Anonymous clients have the empty name.
pub fn denied_users(log: &ClientLog) -> Vec<Arc<str>> {
    lock(&log.denied_users).mostly_denied(Instant::now())
}

#[derive(Debug)]
struct State {
    refusals: Refusals,
    attempts: Attempts,
    /// The allowances of clients, by hash.
    of_clients: Vec<LogRate>,
    /// The allowance of all clients for each kind of event.
    of_all: [LogRate; KINDS.len()],
}

impl Default for State {
    fn default() -> State {
        State {
            refusals: Refusals::default(),
            attempts: Attempts::default(),
            of_clients: vec![LogRate::new(CLIENT_LINES_OF_ONE_BURST, CLIENT_LINES_OF_ONE_INTERVAL); ALLOWANCES],
            of_all: std::array::from_fn(|_| LogRate::new(CLIENT_LINES_BURST, CLIENT_LINES_INTERVAL)),
        }
    }
}

impl ClientLog {
    /// Logs an event, unless there are too many, and remembers it if it is a refusal.
    pub fn record(&self, event: &ClientEvent<'_>) {
        // With the address, so that nobody can use up the allowance of another client by its name.
        let client = self.hasher.hash_one((event.ip(), event.client_id)) as usize % ALLOWANCES;
        if let Some(left_out) = self.state().admit(event, client, Instant::now()) {
            event.write(left_out);
        }
        self.traces.note(event);
        if let Some(presence) = self.presence.get()
            && matches!(
                event.happened,
                Happened::Connected | Happened::Left | Happened::TakenOver | Happened::Disconnected
            )
        {
            // At the limit, events are lost: who wants to know for certain reads the API.
            let _ = presence.try_send(Presence::of(event));
        }
    }

    /// Tells who comes and goes from now on. Can be asked for once.
    pub fn presence(&self) -> mpsc::Receiver<Presence> {
        let (sender, receiver) = mpsc::channel(PRESENCE_EVENTS_MAX);
        // A second receiver gets nothing.
        let _ = self.presence.set(sender);
        receiver
    }

    /// The trace that is wanted, which begins now if there was none; `None` if there are too many others.
    pub fn trace(&self, wanted: &TraceWanted) -> Option<Arc<Trace>> {
        self.traces.begin(wanted)
    }

    /// The last refusals, newest first, of a client, of an address, or of all.
    pub fn refusals(&self, client_id: Option<&str>, address: Option<IpAddr>, count: usize) -> Vec<Arc<Refusal>> {
        self.state().refusals.newest(client_id, address, count)
    }

    /// What has become of the recent attempts to connect to the listener with this URL.
    pub fn tally(&self, listener: &str) -> Tally {
        self.state().attempts.tally(listener, Instant::now())
    }

    /// Counts a client that was refused before its CONNECT.
    pub(crate) fn count_stranger(&self, listener: &str, address: Option<ClientAddress>, cause: Cause, why: String) {
        self.state().attempts.note_stranger(listener, address.map(ClientAddress::ip), (cause, why), Instant::now());
    }

    /// Remembers how a client's connection has ended.
    pub(crate) fn record_disconnect(&self, client_id: &str, end: Disconnect) {
        let forgotten = lock(&self.disconnects).put(client_id, end);
        // Other workers do not wait while it is freed.
        drop(forgotten);
    }

    /// How the last connection of a client to this node has ended, if that is remembered.
    pub fn last_disconnect(&self, client_id: &str) -> Option<LastDisconnect> {
        lock(&self.disconnects).last(client_id)
    }

    /// Remembers that a client has used a topic prefix of EMQX.
    #[cold]
    pub(crate) fn note_emqx_topic(&self, prefix: EmqxPrefix, client_id: &str) {
        lock(&self.emqx_topics).note(prefix, client_id, Instant::now());
    }

    /// The last client that has used this prefix, if that was lately.
    pub fn emqx_client(&self, prefix: EmqxPrefix) -> Option<String> {
        lock(&self.emqx_topics).recent_client(prefix, Instant::now())
    }

    /// Remembers that a publisher has waited long for a subscriber.
    pub(crate) fn note_slow_subscriber(&self, client_id: &str, publisher: &str) {
        lock(&self.slow_subscribers).note(client_id, publisher, Instant::now());
    }

    /// The last such subscriber, if that was lately.
    pub fn slow_subscriber(&self) -> Option<SlowSubscriber> {
        lock(&self.slow_subscribers).recent(Instant::now())
    }

    /// Replaces what a worker has found before.
    pub(crate) fn note_stalled_clients(&self, worker: u16, found: StalledClients) {
        lock(&self.stalled_clients).insert(worker, found);
    }

    /// Takes what a worker has counted, and returns the users whose publishes it shall count next.
    pub(crate) fn exchange_denials(&self, report: PublishesByUser) -> PublishesByUser {
        lock(&self.denied_users).exchange(report, Instant::now())
    }

    /// Logs how many lines were omitted, if there was no later line to say so. To be called from time to time.
    pub fn tell_omissions(&self) {
        let now = Instant::now();
        for happened in KINDS {
            let omitted = self.state().of_all[happened as usize].settle(now);
            if let Some(left_out) = omitted {
                tracing::info!(left_out, "{}, several times", happened.words());
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

impl State {
    fn admit(&mut self, event: &ClientEvent<'_>, client: usize, now: Instant) -> Option<u64> {
        self.attempts.note(event, now);
        if event.happened.is_refusal() {
            self.refusals.put(event);
        }
        let of_all = &mut self.of_all[event.happened as usize];
        if self.of_clients[client].admit(now).is_none() {
            of_all.leave_out();
            return None;
        }
        of_all.admit(now)
    }
}

#[cfg(test)]
mod tests;

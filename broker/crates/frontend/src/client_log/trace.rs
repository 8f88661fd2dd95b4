//! Traces: what becomes of the packets of one client, or of the messages of some topics.
//!
//! A trace lasts as long as somebody reads it, and a little longer. Deliberately absent: what is told. The workers find it out, and
//! only while there is a trace.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{SystemTime, UNIX_EPOCH};

use mqtt_model::trie::levels::matches;
use mqtt_runtime::mutex::lock;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{ClientEvent, cut};
use crate::limits::{TRACE_EVENTS_MAX, TRACE_IDLE_TIMEOUT, TRACE_WORDS_BYTES_MAX, TRACES_MAX};

/// What is traced: the packets of a client, the messages that a filter matches, or of the latter only those of the client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceWanted {
    /// The client id.
    pub client_id: Option<String>,
    /// The topic filter.
    pub filter: Option<String>,
}

impl TraceWanted {
    /// Whether it is about a packet of this client; `topic` is empty if the packet has none.
    pub(crate) fn covers(&self, client_id: &str, topic: &str) -> bool {
        let has_topic = |filter: &str| !topic.is_empty() && matches(filter.as_bytes(), topic.as_bytes());
        self.client_id.as_deref().is_none_or(|wanted| wanted == client_id)
            && self.filter.as_deref().is_none_or(has_topic)
    }
}

/// Something that happened to a traced packet or client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Traced {
    /// Grows by one with each event of this trace on this node.
    pub number: u64,
    /// When, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// Who sent or gets the packet; empty if it is nobody here.
    pub client_id: String,
    /// Which way the packet goes.
    pub way: Way,
    /// `PUBLISH`, `SUBSCRIBE` and so on; for an event, what has happened.
    pub packet: String,
    /// The topic; empty if there is none.
    pub topic: String,
    /// What became of it, in words.
    pub what: String,
    /// It is a message that no route of its worker wants.
    pub unwanted: bool,
}

/// Which way a packet goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Way {
    /// From the client.
    FromClient,
    /// To the client.
    ToClient,
    /// From another worker, another node or a shard, to clients of this worker.
    Within,
    /// It is no packet but an event.
    None,
}

/// A trace on one node.
#[derive(Debug)]
pub struct Trace {
    /// What is traced.
    pub wanted: TraceWanted,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    read_at: Instant,
    next: u64,
    events: VecDeque<Traced>,
}

impl Trace {
    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Nobody reads it any more.
    pub fn is_over(&self) -> bool {
        self.state().read_at.elapsed() >= TRACE_IDLE_TIMEOUT
    }

    /// Adds an event, with the fields of [`Traced`]. At the limit, the oldest is forgotten.
    #[expect(clippy::disallowed_methods, reason = "the time is only shown")]
    pub fn add(&self, client_id: &str, way: Way, packet: &str, topic: &str, mut what: String, unwanted: bool) {
        what.truncate(what.floor_char_boundary(TRACE_WORDS_BYTES_MAX));
        let mut state = self.state();
        state.next += 1;
        if state.events.len() >= TRACE_EVENTS_MAX {
            state.events.pop_front();
        }
        let event = Traced {
            number: state.next,
            at_ms: SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64,
            client_id: cut(client_id).to_owned(),
            way,
            packet: packet.to_owned(),
            topic: cut(topic).to_owned(),
            what,
            unwanted,
        };
        state.events.push_back(event);
    }

    /// The events after a number. Numbers that are missing were forgotten before they were read.
    pub fn read(&self, after: u64) -> Vec<Traced> {
        let mut state = self.state();
        state.read_at = Instant::now();
        let from = state.events.partition_point(|event| event.number <= after);
        state.events.range(from..).cloned().collect()
    }
}

/// The traces of a node.
#[derive(Debug, Default)]
pub(super) struct Traces(Mutex<Vec<Arc<Trace>>>);

impl Traces {
    fn all(&self) -> MutexGuard<'_, Vec<Arc<Trace>>> {
        lock(&self.0)
    }

    /// The trace that is wanted, which begins now if there was none; `None` if there are too many others.
    pub(super) fn begin(&self, wanted: &TraceWanted) -> Option<Arc<Trace>> {
        let mut all = self.all();
        all.retain(|trace| trace.wanted == *wanted || !trace.is_over());
        if let Some(trace) = all.iter().find(|trace| trace.wanted == *wanted) {
            return Some(trace.clone());
        }
        if all.len() >= TRACES_MAX {
            return None;
        }
        let state = State { read_at: Instant::now(), next: 0, events: VecDeque::new() };
        let trace = Arc::new(Trace { wanted: wanted.clone(), state: Mutex::new(state) });
        all.push(trace.clone());
        Some(trace)
    }

    /// Adds what has happened to a client.
    pub(super) fn note(&self, event: &ClientEvent<'_>) {
        for trace in self.all().iter().filter(|trace| trace.wanted.client_id.as_deref() == Some(event.client_id)) {
            trace.add(event.client_id, Way::None, event.happened.words(), event.topic, event.why.to_string(), false);
        }
    }
}

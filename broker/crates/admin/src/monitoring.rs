//! `/api/v1/health`, `/api/v1/history` and `/api/v1/events`: whether the cluster is well, and what has happened to it.
//!
//! Each node watches itself and remembers in bounded memory; the node that is asked puts the answers of all together. Deliberately
//! absent: storage. This must work when the majority or the disk is lost.

mod actions;
mod changes;
mod consumers;
mod copies;
mod events;
mod facts;
mod history;
mod journal;
mod limits;
mod outlook;
mod service;
mod session_memory;
pub(super) mod suspensions;
mod trends;
mod unfit;
mod verdict;
mod watch;
mod wording;

use std::sync::{Arc, Mutex, MutexGuard};

use axum::Router;
use axum::response::Response;
use axum::routing::get;
use mqtt_admin_api::monitoring::{EventKind, Severity};
use mqtt_admin_api::node::{Fault, Outlook, Waiting};
use mqtt_admin_api::settings::Report;
use mqtt_cluster::control::status::{self, Status};
use mqtt_cluster::node::api::{Contents, SuspensionSummary};
use mqtt_runtime::clock::Clock;
use mqtt_runtime::mutex::lock;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::consumers::ConsumerVerdict;
pub(super) use self::events::AdminRequest;
use self::facts::NodeFacts;
use self::history::{Held, Period, Samples};
use self::journal::{Happening, Journal};
use self::trends::Trends;
pub(super) use self::watch::watch;
use super::Shared;
use super::members::{Answered, List, Part, Question, gather};

/// The faults of this node and of the shards that it leads, and those of the members that are unfit.
pub(super) fn faults(shared: &Shared) -> Vec<Fault> {
    let mut faults = service::faults(shared);
    faults.extend(shared.node.cluster.network.borrow().unfit.iter().map(unfit::fault));
    faults.extend(suspensions::faults(shared));
    faults
}

pub(super) fn routes() -> Router<Arc<Shared>> {
    Router::new()
        .route("/health", get(facts::health))
        .route("/history", get(history::list))
        .route("/events", get(events::list))
}

/// What this node remembers.
pub struct Monitor {
    name: String,
    clock: Clock,
    memory: Mutex<Memory>,
}

struct Memory {
    journal: Journal,
    samples: Samples,
    trends: Trends,
    consumers: Arc<ConsumerVerdict>,
    suspensions: SuspensionSummary,
    /// The errors of the last reload.
    reload_errors: Vec<String>,
}

impl Monitor {
    /// For the node of this name, which starts now.
    pub fn new(name: &str, clock: Clock) -> Arc<Monitor> {
        let journal = Journal::new(name, clock.wall_ms());
        let (trends, consumers, suspensions, reload_errors) = Default::default();
        let memory = Memory { journal, samples: Samples::new(name), trends, consumers, suspensions, reload_errors };
        let monitor = Monitor { name: name.to_owned(), clock, memory: Mutex::new(memory) };
        let what = format!("{name} has started, version {}", env!("CARGO_PKG_VERSION"));
        monitor.record(Happening::new(EventKind::NodeStarted, Severity::Info, what));
        Arc::new(monitor)
    }

    /// Notes the result of a reload.
    pub fn reloaded(&self, report: &Report) {
        self.memory().reload_errors.clone_from(&report.failed);
        self.record(events::of_reload(report));
    }

    /// Notes a request that was denied, or was to change something.
    pub(super) fn audited(&self, request: &AdminRequest<'_>) {
        request.happening().into_iter().for_each(|happening| self.record(happening));
    }

    /// Notes a change of stored users or roles. One that is not confirmed may or may not have been made.
    pub(super) fn users_changed(&self, what: String, is_confirmed: bool) {
        let (severity, what) =
            if is_confirmed { (Severity::Info, what) } else { (Severity::Warning, format!("Not confirmed: {what}")) };
        self.record(Happening { about_users: true, ..Happening::new(EventKind::AdminAction, severity, what) });
    }

    /// Notes that the cut of a backup was made. Whether the backup gets complete is known only to who takes it.
    pub(super) fn backup_began(&self) {
        self.record(Happening::new(EventKind::Backup, Severity::Info, "A backup has begun".to_owned()));
    }

    /// What this node has found about the consumers, a few seconds ago.
    pub(super) fn consumer_verdict(&self) -> Arc<ConsumerVerdict> {
        self.memory().consumers.clone()
    }

    /// The suspended subscriptions of the shards that this node has led a few seconds ago.
    pub(super) fn suspensions(&self) -> SuspensionSummary {
        self.memory().suspensions.clone()
    }

    /// The outlook of the store in this status.
    pub(super) fn outlook(&self, status: &Status, contents: Option<&Contents>) -> Outlook {
        outlook::of(status, contents, &self.memory().trends.fill_rate, self.clock.steady_ms())
    }

    /// The publishers that wait in this status, if any do.
    pub(super) fn waiting(&self, status: &Status) -> Option<Waiting> {
        let status::Waiting { publishers, publishers_for_store, bytes, since_ms } = status.waiting;
        let since_ms = since_ms.filter(|_| publishers > 0)?;
        let seconds = self.clock.cluster_ms().saturating_sub(since_ms) / 1_000;
        Some(Waiting { publishers, publishers_for_store, bytes, since_ms: self.clock.wall_at_ms(since_ms), seconds })
    }

    fn record(&self, happening: Happening) {
        self.memory().journal.record(happening, self.clock.wall_ms());
    }

    fn memory(&self) -> MutexGuard<'_, Memory> {
        lock(&self.memory)
    }
}

/// A question that every node answers about itself.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum MemberQuestion {
    /// What its health is judged by.
    Facts,
    /// Its share of each step.
    History(Period),
    /// The events that it knows.
    Events { since_ms: u64, kind: Option<EventKind> },
    /// It shall keep these events, which outlive their node that way.
    Keep(Vec<Value>),
    /// The samples of any node that it has beyond these.
    Samples(Held),
}

impl Question for MemberQuestion {
    const NAME: &str = "monitoring";

    async fn answer(self, shared: &Arc<Shared>) -> Result<Part, Response> {
        let monitor = &shared.node.monitor;
        Ok(match self {
            MemberQuestion::Facts => {
                suspensions::recount(shared).await;
                Answered::part(NodeFacts::of(shared))
            }
            MemberQuestion::History(period) => Answered::part(monitor.memory().samples.shares(period)),
            MemberQuestion::Samples(held) => Answered::part(monitor.memory().samples.beyond(&held)),
            MemberQuestion::Events { since_ms, kind } => Answered::part(monitor.memory().journal.since(since_ms, kind)),
            MemberQuestion::Keep(events) => {
                monitor.memory().journal.keep(journal::readable(events));
                Answered::part(())
            }
        })
    }
}

/// What the nodes have answered, by name, and the names of the others.
struct Answers<T> {
    given: Vec<(String, T)>,
    missing: Vec<String>,
}

async fn ask_all<T: DeserializeOwned>(shared: &Arc<Shared>, question: MemberQuestion) -> Answers<T> {
    let by_node = List::by(|item: &Answered<T>| item.node.clone());
    // Only this node's own answer could be an error, and `answer` has none.
    let mut gathered = gather(shared, question, usize::MAX, by_node).await.unwrap_or_default();
    gathered.missing.sort();
    Answers {
        given: gathered.items.into_iter().map(|item| (item.node, item.answer)).collect(),
        missing: gathered.missing,
    }
}

//! `GET /healthz` and `GET /readyz`: whether the process works, and whether it can serve clients now.
//!
//! Deliberately absent: the cluster's conditions for being ready. The cluster node decides them, and explains why it
//! is not ready.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use mqtt_runtime::mutex::lock;
use mqtt_storage::Health;
use tokio::time::Instant;

use super::{Shared, SharedState};
use crate::limits::HEARTBEAT_SILENCE_MAX;

pub(super) async fn alive(State(shared): SharedState) -> Response {
    if let Some(silence) = shared.pulse.stopped(Instant::now()) {
        return unavailable(&format!("not healthy: {}", stands_still(silence)));
    }
    match &shared.node.cluster.status.borrow().storage {
        Health::Failed(reason) => {
            unavailable(&format!("not healthy: nothing can be stored until a restart, the log has failed: {reason}"))
        }
        // These problems are temporary, so a restart would not help.
        Health::Healthy | Health::Full | Health::Short(_) => "ok\n".into_response(),
    }
}

pub(super) async fn ready(State(shared): SharedState) -> Response {
    match why_not_ready(&shared) {
        Some(why) => unavailable(&format!("not ready: {why}")),
        // Other nodes' replicas serve the clients.
        None => {
            let status = shared.node.cluster.status.borrow();
            let missing = Some(status.limits_of_service()).filter(|words| !words.is_empty());
            let lines = std::iter::once("ready".to_string()).chain(missing).chain(status.describe_damaged());
            lines.map(|line| line + "\n").collect::<String>().into_response()
        }
    }
}

/// Why this node cannot serve clients now, for people.
pub(super) fn why_not_ready(shared: &Shared) -> Option<String> {
    if let Some(silence) = shared.pulse.stopped(Instant::now()) {
        // A thread that is stuck cannot update its last status.
        return Some(stands_still(silence));
    }
    let status = shared.node.cluster.status.borrow();
    if !status.not_ready.is_empty() {
        Some(status.not_ready.clone())
    } else if status.cluster == 0 {
        Some("has not joined a cluster yet".to_owned())
    } else if !*shared.node.queues_tried.borrow() {
        Some("compares its limits of queues with those of the cluster".to_owned())
    } else if *shared.node.auth.checker().verified().catching_up().borrow() {
        Some("learns from the other nodes which passwords they have verified".to_owned())
    } else {
        None
    }
}

fn unavailable(why: &str) -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")).into_response()
}

fn stands_still(silence: Duration) -> String {
    format!("the cluster's thread has not moved for {} s", silence.as_secs())
}

/// Checks whether a heartbeat still changes, each time it is asked.
pub(super) struct Pulse {
    heartbeat: Arc<AtomicU64>,
    /// The last value, and when it was first seen.
    seen: Mutex<Option<(u64, Instant)>>,
}

impl Pulse {
    pub(super) fn new(heartbeat: Arc<AtomicU64>) -> Pulse {
        Pulse { heartbeat, seen: Mutex::new(None) }
    }

    /// How long the heartbeat has not changed, if that is too long. Before its first beat a node is not stuck: recovery
    /// may take long.
    pub(super) fn stopped(&self, now: Instant) -> Option<Duration> {
        let beat = self.heartbeat.load(Ordering::Relaxed);
        let mut seen = lock(&self.seen);
        match *seen {
            Some((last, since)) if last == beat && beat != 0 => {
                Some(now.duration_since(since)).filter(|silence| *silence >= HEARTBEAT_SILENCE_MAX)
            }
            _ => {
                *seen = Some((beat, now));
                None
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_heart_that_has_begun_and_stands_still_is_stopped() {
        let heartbeat = Arc::new(AtomicU64::new(0));
        let pulse = Pulse::new(heartbeat.clone());
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(pulse.stopped(at(0)), None);
        assert_eq!(pulse.stopped(at(1000)), None, "it has not begun");
        heartbeat.store(1, Ordering::Relaxed);
        assert_eq!(pulse.stopped(at(1000)), None);
        assert_eq!(pulse.stopped(at(1029)), None);
        assert_eq!(pulse.stopped(at(1030)), Some(Duration::from_secs(30)));
        heartbeat.store(2, Ordering::Relaxed);
        assert_eq!(pulse.stopped(at(1031)), None, "it beats again");
        assert_eq!(pulse.stopped(at(1061)), Some(Duration::from_secs(30)));
    }
}

//! Reclaims the space of deleted rows, and counts it until then.
//!
//! A node can write its whole size many times between two runs of autovacuum. The size of the table is no measure of what is in use,
//! because it stays at its peak while the space inside is reused.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use mqtt_runtime::mutex::lock;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use super::Known;
use super::server::{Server, within};

/// A vacuum is due when the node has deleted one part in so many of what it stores.
const DUE_PARTS: u64 = 32;
/// Fewer bytes are left to the database.
const DUE_BYTES_MIN: u64 = 1 << 20;
/// The shortest pause before another attempt at rows that a vacuum had to keep.
const RETRY_MIN: Duration = Duration::from_secs(1);
/// That pause is also so many times as long as the vacuum took.
const RETRY_FACTOR: u32 = 4;
/// The pause after a failure.
const FAILURE_PAUSE: Duration = Duration::from_secs(2);
/// How long a vacuum may take.
const VACUUM_TIMEOUT: Duration = Duration::from_secs(600);

/// Rows that are deleted and still take space.
#[derive(Default)]
pub(super) struct DeadRows {
    /// Bytes that this node has deleted, and that no finished vacuum has seen.
    deleted_bytes: AtomicU64,
    /// Bytes of all nodes that vacuums had to keep, because an old transaction may read them.
    kept_bytes: AtomicU64,
    has_grown: Notify,
}

impl DeadRows {
    pub(super) fn add(&self, bytes: u64) {
        self.deleted_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.has_grown.notify_one();
    }

    /// The bytes that count for one of so many nodes.
    pub(super) fn share(&self, nodes: u64) -> u64 {
        self.deleted_bytes.load(Ordering::Relaxed) + self.kept_bytes.load(Ordering::Relaxed) / nodes.max(1)
    }
}

/// Runs until it is dropped.
pub(super) async fn run(server: &impl Server, known: &Known) {
    let Some(dead) = &known.dead_rows else { return std::future::pending().await };
    let (mut kept_before, mut pause, mut has_warned) = (0, RETRY_MIN, false);
    loop {
        if kept_before < DUE_BYTES_MIN {
            until_due(dead, known).await;
        } else {
            // A full store deletes nothing, so the end of the old transaction has to be looked for.
            let _ = timeout(pause, until_due(dead, known)).await;
        }
        let (deleted, begun) = (dead.deleted_bytes.load(Ordering::Relaxed), Instant::now());
        let outcome = within(VACUUM_TIMEOUT, server.vacuum()).await;
        pause = RETRY_MIN.max(begun.elapsed() * RETRY_FACTOR);
        // What cannot be measured does not count, or the store would stay full for good.
        let kept = *outcome.as_ref().unwrap_or(&0);
        // Statistics arrive late, so a single figure may include rows that are gone.
        dead.kept_bytes.store(kept.min(std::mem::replace(&mut kept_before, kept)), Ordering::Relaxed);
        dead.deleted_bytes.fetch_sub(deleted, Ordering::Relaxed);
        let is_news = !std::mem::replace(&mut has_warned, outcome.is_err());
        if let Err(failure) = outcome {
            if is_news {
                tracing::warn!(
                    reason = failure.reason(),
                    "cannot vacuum the table `pieces`: the database may outgrow its size until autovacuum runs"
                );
            }
            sleep(FAILURE_PAUSE).await;
        }
    }
}

async fn until_due(dead: &DeadRows, known: &Known) {
    let due_bytes = || (lock(&known.files).values().sum::<u64>() / DUE_PARTS).max(DUE_BYTES_MIN);
    while dead.deleted_bytes.load(Ordering::Relaxed) < due_bytes() {
        dead.has_grown.notified().await;
    }
}

//! When the next round of a broker is due, and what the last one has found. Reconciles follow each other quickly during a roll, and a
//! list asks every partition.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
    sync::Mutex,
    time::Duration,
};

use tokio::time::Instant;

use crate::mutex::lock;

/// A broker whose round is overdue by this time is gone.
const FORGET_AFTER: Duration = Duration::from_secs(600);

/// The last round of each broker, by uid.
#[derive(Default)]
pub(crate) struct Schedule(Mutex<BTreeMap<String, LastRound>>);

struct LastRound {
    inputs_hash: u64,
    next_due: Instant,
    findings: Findings,
}

/// What a round leaves for the broker's status and for the next round.
#[derive(Clone, Default)]
pub(super) struct Findings {
    /// The queues without a resource, in words, once they are known.
    pub orphans: Option<Vec<String>>,
    /// How many messages each queue has refused.
    pub refused: BTreeMap<String, u64>,
}

impl Schedule {
    /// The time until the next round. None if it is due, or the inputs have changed.
    pub(super) fn wait(&self, broker_uid: &str, inputs: &impl Hash) -> Option<Duration> {
        let (mut rounds, now) = (lock(&self.0), Instant::now());
        rounds.retain(|_, last| last.next_due + FORGET_AFTER > now);
        let last = rounds.get(broker_uid)?;
        (last.next_due > now && last.inputs_hash == hash(inputs)).then(|| last.next_due - now)
    }

    pub(super) fn findings(&self, broker_uid: &str) -> Findings {
        lock(&self.0).get(broker_uid).map(|last| last.findings.clone()).unwrap_or_default()
    }

    /// Notes a round.
    pub(super) fn note(&self, broker_uid: String, inputs: &impl Hash, wait: Duration, findings: Findings) {
        let last = LastRound { inputs_hash: hash(inputs), next_due: Instant::now() + wait, findings };
        lock(&self.0).insert(broker_uid, last);
    }
}

fn hash(inputs: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    inputs.hash(&mut hasher);
    hasher.finish()
}

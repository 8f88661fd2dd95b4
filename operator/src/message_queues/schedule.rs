//! When the next round of a broker is due. Reconciles follow each other quickly during a roll, and a list asks every partition.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
    sync::Mutex,
    time::Duration,
};

use tokio::time::Instant;

use crate::mutex::lock;

/// For each broker, by uid: a hash of the inputs of its last round, and when the next is due.
#[derive(Default)]
pub(crate) struct Schedule(Mutex<BTreeMap<String, (u64, Instant)>>);

impl Schedule {
    /// The time until the next round. None if it is due, or the inputs have changed.
    pub(super) fn wait(&self, broker_uid: &str, inputs: &impl Hash) -> Option<Duration> {
        let (mut rounds, now) = (lock(&self.0), Instant::now());
        rounds.retain(|_, (_, due)| *due > now);
        rounds.get(broker_uid).filter(|(known, _)| *known == hash(inputs)).map(|(_, due)| *due - now)
    }

    /// Notes a round.
    pub(super) fn note(&self, broker_uid: String, inputs: &impl Hash, wait: Duration) {
        lock(&self.0).insert(broker_uid, (hash(inputs), Instant::now() + wait));
    }
}

fn hash(inputs: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    inputs.hash(&mut hasher);
    hasher.finish()
}

//! The workers of this node, each with the changes of routes that it has to apply.

use std::sync::Arc;

use mqtt_shard::bus::{RouteChange, RouteOwner};
use mqtt_shard::limits::ROUTE_CHANGES_MAX;

use super::lists::filter_work;

/// A worker of this node.
#[derive(Default)]
pub(super) struct Applier {
    /// Changes, in the batches in which it gets them.
    pub waiting: Vec<Vec<RouteChange>>,
    /// What the last batch has room for.
    room: usize,
    pub sent: u64,
    pub applied: u64,
}

impl Applier {
    /// The number of the last batch that will contain something known now.
    pub(super) fn upcoming(&self) -> u64 {
        self.sent + self.waiting.len() as u64
    }

    fn put(&mut self, change: RouteChange) {
        let work = filter_work(&change.filter);
        if let Some(last) = self.waiting.last_mut().filter(|_| work <= self.room) {
            last.push(change);
            self.room -= work;
        } else {
            self.waiting.push(vec![change]);
            self.room = ROUTE_CHANGES_MAX.saturating_sub(work);
        }
    }
}

/// Tells all workers but the one whose filter it is.
pub(super) fn tell(workers: &mut [Applier], owner: RouteOwner, filter: &Arc<str>, wanted: bool) {
    for (index, worker) in workers.iter_mut().enumerate() {
        if owner != RouteOwner::Worker(index as u16) {
            worker.put(RouteChange { owner, filter: filter.clone(), wanted });
        }
    }
}

/// Whether all workers have applied their batches up to these numbers.
pub(super) fn applied(workers: &[Applier], numbers: &[u64]) -> bool {
    workers.iter().zip(numbers).all(|(worker, number)| worker.applied >= *number)
}

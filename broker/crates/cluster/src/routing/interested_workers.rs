//! The workers of this node that want a filter.

use std::slice;

use mqtt_model::flow::Budget;
use mqtt_model::message::{Message, QoS};
use mqtt_model::trie::Trie;
use mqtt_shard::bus::Interest;
use smallvec::SmallVec;

use crate::limits::WORKER_SEARCH_STEPS_MAX;

/// The steps of all searches in one turn.
pub(crate) type SearchBudget = Budget<WORKER_SEARCH_STEPS_MAX>;

/// The routes of this node's workers, for messages from other nodes.
#[derive(Default)]
pub(crate) struct WorkerRoutes {
    all: Trie<Workers>,
    qos0_only: Trie<Workers>,
}

impl WorkerRoutes {
    /// A worker announces a route, or withdraws it.
    pub(crate) fn change(&mut self, worker: u16, route: &str, wanted: bool) {
        let (filter, filters) = match Interest::parse(route) {
            (filter, Interest::All) => (filter, &mut self.all),
            (filter, Interest::Qos0Only) => (filter, &mut self.qos0_only),
        };
        if wanted {
            filters.entry(filter, Workers::default).1.change(worker, true);
        } else if let Some(workers) = filters.get_mut(filter) {
            workers.change(worker, false);
            if workers.as_slice().is_empty() {
                filters.remove(filter);
            }
        }
    }

    /// The workers that want a message, each once. The search is charged to `budget`.
    pub(crate) fn wanting(&self, message: &Message, budget: &mut SearchBudget) -> SmallVec<[u16; 8]> {
        let mut wanting = SmallVec::<[u16; 8]>::new();
        let qos0_only = (message.qos == QoS::AtMostOnce).then_some(&self.qos0_only);
        for filters in [&self.all].into_iter().chain(qos0_only) {
            let steps =
                filters.for_each_match(&message.topic, |_, workers| wanting.extend_from_slice(workers.as_slice()));
            budget.spend(steps);
        }
        wanting.sort_unstable();
        wanting.dedup();
        wanting
    }
}

/// A sorted set of workers. Most filters are wanted by one worker, for which this allocates no memory: there is one
/// such set for every filter in the tree.
#[derive(Clone, Debug)]
pub(crate) enum Workers {
    One(u16),
    #[expect(clippy::box_collection, reason = "a word less beside every filter")]
    Others(Option<Box<Vec<u16>>>),
}

impl Default for Workers {
    fn default() -> Self {
        Workers::Others(None)
    }
}

impl Workers {
    /// Adds or removes a worker; true if that is a change.
    pub(crate) fn change(&mut self, worker: u16, wanted: bool) -> bool {
        let mut workers = SmallVec::<[u16; 8]>::from_slice(self.as_slice());
        match (workers.binary_search(&worker), wanted) {
            (Err(place), true) => workers.insert(place, worker),
            (Ok(place), false) => drop(workers.remove(place)),
            _ => return false,
        }
        *self = match workers[..] {
            [] => Workers::default(),
            [worker] => Workers::One(worker),
            _ => Workers::Others(Some(Box::new(workers.into_vec()))),
        };
        true
    }

    pub(crate) fn as_slice(&self) -> &[u16] {
        match self {
            Workers::One(worker) => slice::from_ref(worker),
            Workers::Others(workers) => workers.as_deref().map_or(&[], Vec::as_slice),
        }
    }
}

#[cfg(test)]
mod tests {
    use mqtt_model::message::MessageFields;

    use super::*;

    #[test]
    fn workers_are_kept_once_and_in_order() {
        let mut workers = Workers::default();
        assert!(workers.as_slice().is_empty() && !workers.change(3, false));
        for (worker, new) in [(3, true), (1, true), (3, false), (2, true)] {
            assert_eq!(workers.change(worker, true), new);
        }
        assert_eq!(workers.as_slice(), [1, 2, 3]);
        assert!(workers.change(1, false) && !workers.change(1, false) && workers.change(3, false));
        assert_eq!(workers.as_slice(), [2]);
        assert!(workers.change(2, false) && workers.as_slice().is_empty());
        assert_eq!(size_of::<Workers>(), 16);
    }

    #[test]
    fn a_worker_of_persistent_sessions_wants_only_messages_of_qos_0() {
        let mut routes = WorkerRoutes::default();
        let wanting = |routes: &WorkerRoutes| {
            let at = |qos| {
                let message = Message::new(MessageFields { topic: "a/b".into(), qos, ..Default::default() });
                routes.wanting(&message, &mut SearchBudget::default()).to_vec()
            };
            [QoS::AtMostOnce, QoS::AtLeastOnce].map(at)
        };
        for (worker, interest) in [(0, Interest::Qos0Only), (1, Interest::Qos0Only), (1, Interest::All)] {
            routes.change(worker, &interest.route(&"a/#".into()), true);
        }
        assert_eq!(wanting(&routes), [vec![0, 1], vec![1]]);
        routes.change(1, "a/#", false);
        assert_eq!(wanting(&routes), [vec![0, 1], vec![]]);
    }
}

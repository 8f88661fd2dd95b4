//! The presence states that expire, by namespace. Those of the namespace that has most make room first, so that a team with ever new
//! client ids displaces only its own.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mqtt_model::presence::TOPIC_PREFIX;

type ByExpiry = BTreeSet<(u64, Arc<str>)>;

#[derive(Clone, Debug, Default)]
pub(super) struct OfflineStates {
    by_namespace: BTreeMap<Arc<str>, ByExpiry>,
    /// The namespaces, by their number of states.
    ranking: BTreeSet<(usize, Arc<str>)>,
}

impl OfflineStates {
    pub(super) fn insert(&mut self, expires_at_ms: u64, topic: Arc<str>) {
        self.change(&topic, |states| states.insert((expires_at_ms, topic.clone())));
    }

    pub(super) fn remove(&mut self, expires_at_ms: u64, topic: &str) {
        self.change(topic, |states| states.remove(&(expires_at_ms, topic.into())));
    }

    /// The topic of the state that would expire first in the namespace that has most.
    pub(super) fn first_of_largest(&self) -> Option<&Arc<str>> {
        let (_, namespace) = self.ranking.last()?;
        self.by_namespace.get(namespace)?.first().map(|(_, topic)| topic)
    }

    fn change(&mut self, topic: &str, change: impl FnOnce(&mut ByExpiry) -> bool) {
        let name = namespace_of(topic);
        let (name, mut states) = self.by_namespace.remove_entry(name).unwrap_or_else(|| (name.into(), ByExpiry::new()));
        self.ranking.remove(&(states.len(), name.clone()));
        change(&mut states);
        if !states.is_empty() {
            self.ranking.insert((states.len(), name.clone()));
            self.by_namespace.insert(name, states);
        }
    }
}

/// The client id up to its first dot. All ids without one have the empty namespace.
fn namespace_of(topic: &str) -> &str {
    let client_id = topic.strip_prefix(TOPIC_PREFIX).unwrap_or(topic);
    client_id.split_once('.').map_or("", |(namespace, _)| namespace)
}

//! Remembers that the outboxes have no message to be retained, so that a barrier need not ask the leaders of all shards again.
//!
//! Only a will, or a QoS 2 message of a persistent session, is retained by way of an outbox. Each member counts those that shards have
//! taken from it, and tells the count in the first stage of a barrier. What the leaders have said holds while no count changes.

use std::collections::{BTreeMap, BTreeSet};

use mqtt_model::identity::NodeId;

use super::Scope;

#[derive(Debug, Default)]
pub(crate) struct Outboxes {
    /// The members that are asked, and the last count of each.
    counts: BTreeMap<NodeId, Option<u64>>,
    /// The scopes for which all outboxes are empty.
    empty: BTreeSet<Scope>,
    /// How often that was forgotten. An answer to a question from before proves nothing.
    generation: u64,
}

impl Outboxes {
    /// Messages may have entered the outboxes that no count tells of.
    pub(crate) fn forget(&mut self) {
        self.empty.clear();
        self.generation += 1;
    }

    /// A member has told its count; `None` if it keeps none.
    pub(crate) fn counted(&mut self, member: NodeId, count: Option<u64>) {
        if self.counts.insert(member, count) != Some(count) || count.is_none() {
            self.forget();
        }
    }

    /// A leader has answered. One that is not asked for its count may still publish wills.
    pub(crate) fn answered_by(&mut self, leader: NodeId) {
        if !self.counts.contains_key(&leader) {
            self.forget();
        }
    }

    /// These members are asked for their counts.
    pub(super) fn ask(&mut self, members: &BTreeSet<NodeId>) {
        if self.counts.extract_if(.., |node, _| !members.contains(node)).count() > 0 {
            self.forget();
        }
    }

    pub(super) fn generation(&self) -> u64 {
        self.generation
    }

    /// All leaders have answered the question that was asked in this generation.
    pub(super) fn found_empty(&mut self, scope: Scope, generation: u64) {
        self.empty.extend((generation == self.generation).then_some(scope));
    }

    pub(super) fn are_empty(&self, scope: Scope) -> bool {
        self.empty.contains(&scope)
    }
}

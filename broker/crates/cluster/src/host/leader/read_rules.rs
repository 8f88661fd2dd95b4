//! Keeps the read rules of a shard's sessions in line with the access control list of this node, also while their clients are away.

use std::sync::Arc;

use mqtt_model::identity::ClientId;
use mqtt_model::read_rules::ReadRuleSource;
use mqtt_shard::{Command, Shard, outdated_read_rules, read_rules_revision};

use super::Leader;

/// The sessions that are compared in one step.
const STEP_SESSIONS: usize = 512;

#[derive(Default)]
pub(super) struct RuleRefresh {
    /// The list that the sessions are compared with.
    acl: Option<Arc<dyn ReadRuleSource>>,
    /// The revision of their rules when the last walk began.
    revision: Option<u64>,
    walk: Option<Walk>,
    /// They follow the next entry.
    corrections: Vec<Command>,
}

struct Walk {
    after: Option<ClientId>,
    /// The list has changed, so a step precedes each entry: its messages may have become readable.
    is_urgent: bool,
}

impl RuleRefresh {
    fn step(&mut self, state: &Shard, acl: impl FnOnce() -> Option<Arc<dyn ReadRuleSource>>, is_tick: bool) {
        let Some(revision) = read_rules_revision(state) else { return };
        let acl = acl();
        let address = |acl: &Option<Arc<dyn ReadRuleSource>>| acl.as_ref().map(|acl| Arc::as_ptr(acl).addr());
        let is_urgent = address(&acl) != address(&self.acl);
        // The worker that has set rules may have had another list.
        if is_urgent || (self.walk.is_none() && self.revision != Some(revision)) {
            (self.acl, self.revision, self.walk) = (acl, Some(revision), Some(Walk { after: None, is_urgent }));
        }
        let Some(walk) = self.walk.take_if(|walk| walk.is_urgent || is_tick) else { return };
        let (corrections, after) =
            outdated_read_rules(state, self.acl.as_deref(), walk.after.as_deref(), STEP_SESSIONS);
        // Their entry may be lost, so another walk follows.
        self.revision = self.revision.filter(|_| corrections.is_empty());
        self.corrections.extend(corrections);
        self.walk = after.is_some().then_some(Walk { after, ..walk });
    }
}

impl Leader {
    pub(super) fn tick_read_rules(&mut self) {
        self.refresh_read_rules(true);
        if !self.read_rules.corrections.is_empty() {
            self.submit(Command::Tick);
        }
    }

    /// The corrections that follow the next entry, and so apply before its messages.
    pub(super) fn take_rule_corrections(&mut self) -> Vec<Command> {
        self.refresh_read_rules(false);
        std::mem::take(&mut self.read_rules.corrections)
    }

    fn refresh_read_rules(&mut self, is_tick: bool) {
        self.group.with(|state| self.read_rules.step(state, || self.io.deps.directory.acl(), is_tick));
    }
}

//! Keeps the read rules of a shard's sessions in line with the access control list of this node, also while their clients are away.

use std::mem;
use std::sync::Arc;

use mqtt_model::identity::ClientId;
use mqtt_model::read_rules::ReadRuleSource;
use mqtt_shard::{
    Command, SessionPlace, Shard, missing_read_rules, outdated_read_rules, read_rules_revision, restored_records,
};

use super::Leader;

/// The sessions that are compared in one step.
const STEP_SESSIONS: usize = 512;

#[derive(Default)]
pub(super) struct RuleRefresh {
    /// The list that the sessions are compared with.
    acl: Option<Arc<dyn ReadRuleSource>>,
    /// The records that the shard has from a backup, whose cluster may have had another list.
    restored: u64,
    /// The revision of their rules when the last walk began.
    revision: Option<u64>,
    walk: Option<Walk>,
    inference: Inference,
    /// They follow the next entry.
    corrections: Vec<Command>,
}

struct Walk {
    after: Option<ClientId>,
    /// The list has changed, so a step precedes each entry: its messages may have become readable.
    is_urgent: bool,
}

/// A walk through all sessions, for those that lack rules: after an upgrade, the restore of an older backup, or a loss of rights.
#[derive(Default)]
struct Inference {
    /// `None` while no walk is due.
    place: Option<SessionPlace>,
    has_found: bool,
}

impl RuleRefresh {
    fn step(&mut self, state: &Shard, acl: Option<Arc<dyn ReadRuleSource>>, infers: bool, is_tick: bool) {
        let address = |acl: &Option<Arc<dyn ReadRuleSource>>| acl.as_ref().map(|acl| Arc::as_ptr(acl).addr());
        let Some(restored) = restored_records(state) else { return };
        let is_urgent = address(&acl) != address(&self.acl) || restored != self.restored;
        if is_urgent {
            (self.acl, self.restored, self.inference.place) = (acl, restored, Some(SessionPlace::default()));
        }
        if let Some(acl) = self.acl.as_deref().filter(|_| infers) {
            self.corrections.extend(self.inference.step(state, acl));
        }
        let Some(revision) = read_rules_revision(state) else { return };
        // The worker that has set rules may have had another list.
        if is_urgent || (self.walk.is_none() && self.revision != Some(revision)) {
            (self.revision, self.walk) = (Some(revision), Some(Walk { after: None, is_urgent }));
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

impl Inference {
    fn step(&mut self, state: &Shard, acl: &dyn ReadRuleSource) -> Vec<Command> {
        let Some(place) = self.place else { return Vec::new() };
        let (commands, next) = missing_read_rules(state, acl, place);
        self.has_found |= !commands.is_empty();
        // Their entries may be lost, so another walk follows.
        self.place = next.or_else(|| mem::take(&mut self.has_found).then(SessionPlace::default));
        commands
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
        mem::take(&mut self.read_rules.corrections)
    }

    fn refresh_read_rules(&mut self, is_tick: bool) {
        let directory = &self.io.deps.directory;
        let (acl, infers) = (directory.acl(), directory.cluster_version().has_restored_read_rules());
        self.group.with(|state| self.read_rules.step(state, acl, infers, is_tick));
    }
}

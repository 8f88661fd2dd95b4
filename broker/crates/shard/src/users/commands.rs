//! The commands that change users and roles. A user is deleted in three of them, since its sessions may lie in any shard.

use std::sync::Arc;

use mqtt_model::encoding::encoded_bytes;
use mqtt_model::identity::NodeIncarnation;
use serde::{Deserialize, Serialize};

use super::{Change, Condition, Key, Outcome, Record, Row, State, Users};
use crate::command::{self, Refusal};
use crate::legacy::Capabilities;
use crate::space::Space;
use crate::steps::Step;

/// The rows of one shard.
const TABLE_BYTES_MAX: usize = 1 << 30;
/// A table may grow to this size while memory is scarce.
const TABLE_BYTES_MIN: usize = 64 << 10;
/// A record may grow by this much without room: another password, or a rule that denies, takes rights away too.
const REVOCATION_BYTES_MAX: usize = 256;
/// A node that is more changes behind reads all records of its clients again.
const FEED_KEYS_MAX: usize = 4_096;
/// The results that are kept for their origins.
const RESULTS_MAX: usize = 16_384;
/// Nodes ask for a change or a result within seconds, so both are forgotten after this time.
const RECENT_MS: u64 = 120_000;
/// What a change counts for in a step.
const CHANGE_WORK: usize = 8;

/// The origin of a batch, and its number for it.
pub type BatchId = (NodeIncarnation, u64);

/// The revision at which a user was deleted, and its name.
pub type Deletion = (u64, Arc<str>);

/// A command about users. Logs hold the index of a variant, so new ones go to the end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum UserCommand {
    /// Applies [checked](Change::check) changes, each by itself.
    Change {
        /// The origin [asks](super::UserQuery::Results) for the results by this.
        batch: BatchId,
        /// The changes.
        changes: Vec<Change>,
        /// The origin knows of a full store.
        is_store_full: bool,
    },
    /// To every shard: ends the persistent sessions of deleted users.
    EndSessions(Vec<Deletion>),
    /// All shards have done that, so the names are free.
    FinishDeletions(Vec<Deletion>),
}

/// The result of one change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    /// `None`: it has to be repeated after the deletion.
    pub outcome: Option<Outcome>,
    /// The revision of a deletion of this user, which the origin has to finish.
    pub deletion: Option<u64>,
}

impl Users {
    /// The store has no more room for users than for wills, which have `will_bytes`.
    pub(crate) fn command(
        &mut self,
        command: UserCommand,
        (space, will_bytes): (&mut Space, u64),
        is_memory_scarce: bool,
        step: &mut Step,
    ) -> command::Outcome {
        if !step.version.has_stored_users() {
            return command::Outcome::Refused(Refusal::Unavailable);
        }
        match command {
            UserCommand::Change { batch, changes, is_store_full } => {
                step.work += CHANGE_WORK * changes.len();
                let bytes_before = self.table.bytes();
                let bytes_max = if is_memory_scarce { TABLE_BYTES_MIN } else { TABLE_BYTES_MAX };
                let has_store_room = !is_store_full && space.has_room_beside_messages(will_bytes);
                let apply = |change| {
                    let has_room = has_store_room && self.table.bytes() < bytes_max;
                    self.apply(change, has_room, step.now_ms)
                };
                // Collecting would reuse the allocation of the changes, which is many times as large.
                let mut results = Vec::with_capacity(changes.len());
                results.extend(changes.into_iter().map(apply));
                self.keep_results(batch, results, step.now_ms);
                space.publishes += u64::from(self.table.bytes() > bytes_before);
            }
            UserCommand::EndSessions(deletions) => self.begin_purge(deletions, step),
            UserCommand::FinishDeletions(deletions) => {
                step.work += CHANGE_WORK * deletions.len();
                deletions.into_iter().for_each(|deletion| self.finish_deletion(deletion, step));
            }
        }
        command::Outcome::Done
    }

    fn apply(&mut self, change: Change, has_room: bool, now_ms: u64) -> Applied {
        let old = match self.table.get(&change.key) {
            Some(Row { state: State::Deleting { .. }, revision, .. }) => {
                return Applied {
                    outcome: change.record.is_none().then_some(Outcome::Deleted),
                    deletion: Some(revision),
                };
            }
            row => row.and_then(Row::into_entry),
        };
        let revision = self.header.revision + 1;
        let outcome = judge(&change, old.as_ref().map(|old| (old.revision, &old.record)), revision, has_room);
        if !matches!(outcome, Outcome::Created(_) | Outcome::Changed(_) | Outcome::Deleted) {
            return Applied { outcome: Some(outcome), deletion: None };
        }
        self.header.revision = revision;
        if change.concerns_connections(outcome) {
            self.announce(change.key.clone(), now_ms);
        }
        let state = change
            .record
            .map(State::Present)
            .or_else(|| Some(State::Deleting { leaves_tombstone: old.as_ref()?.user()?.password.is_none() }));
        let deletion = matches!(state, Some(State::Deleting { .. })).then_some(revision);
        let created_at_ms = old.map_or(now_ms, |old| old.created_at_ms);
        match state {
            Some(state) => self.table.put(&Row { key: change.key, revision, created_at_ms, state }),
            None => self.table.remove(&change.key),
        }
        Applied { outcome: Some(outcome), deletion }
    }

    fn finish_deletion(&mut self, (revision, name): Deletion, step: &Step) {
        let Some(row) = self.table.get(&Key::user(name)).filter(|row| row.revision == revision) else { return };
        match row.state {
            State::Deleting { leaves_tombstone: true } => self.table.put(&Row { state: State::Tombstone, ..row }),
            State::Deleting { .. } if step.version.has_deleted_names() => {
                self.table.put(&Row { state: State::Deleted, created_at_ms: step.now_ms, ..row });
            }
            State::Deleting { .. } => self.table.remove(&row.key),
            State::Present(_) | State::Tombstone | State::Deleted => {}
        }
    }

    fn announce(&mut self, key: Key, now_ms: u64) {
        while self.feed.len() == FEED_KEYS_MAX || self.feed.front().is_some_and(|(at_ms, _)| at_ms + RECENT_MS < now_ms)
        {
            self.feed.pop_front();
        }
        self.feed.push_back((now_ms, key));
        self.header.position += 1;
    }

    fn keep_results(&mut self, batch: BatchId, results: Vec<Applied>, now_ms: u64) {
        self.result_count += results.len();
        self.results.push_back((now_ms, batch, results));
        while let Some((.., oldest)) =
            self.results.pop_front_if(|(at_ms, ..)| self.result_count > RESULTS_MAX || *at_ms + RECENT_MS < now_ms)
        {
            self.result_count -= oldest.len();
        }
    }
}

/// What a change does to a record with this revision.
fn judge(change: &Change, old: Option<(u64, &Record)>, next_revision: u64, has_room: bool) -> Outcome {
    let (revision, old) = old.unzip();
    if change.record.as_ref() == old {
        return revision.map_or(Outcome::NotFound, Outcome::Unchanged);
    }
    let holds = match change.condition {
        Condition::Always => true,
        Condition::Absent => old.is_none(),
        Condition::Revision(wanted) => revision == Some(wanted),
    };
    match &change.record {
        _ if !holds => Outcome::Conflict(revision),
        None => Outcome::Deleted,
        Some(new) if !has_room && !may_revoke(new, old) => Outcome::Full,
        Some(_) if old.is_some() => Outcome::Changed(next_revision),
        Some(_) => Outcome::Created(next_revision),
    }
}

/// Whether a change is as small as a revocation. That of a certificate without a record is a new, disabled user.
fn may_revoke(new: &Record, old: Option<&Record>) -> bool {
    (old.is_some() || matches!(new, Record::User(user) if user.disabled && user.password.is_none()))
        && encoded_bytes(new) <= old.map_or(0, encoded_bytes) + REVOCATION_BYTES_MAX
}

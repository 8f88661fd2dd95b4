//! The stored users and roles whose names belong to a shard, from cluster version 7 on: `docs/internals/users.md`.
//!
//! Deliberately absent: what a hash or a rule means, and who is connected.

mod change;
mod commands;
mod queries;
mod sessions;
mod table;

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

pub use mqtt_model::users::{
    Key, Kind, NAME_BYTES_MAX, PasswordHash, PreviousPassword, Record, Role, RoleBinding, Rule, RuleAction, State, User,
};
use serde::{Deserialize, Serialize};

pub use self::change::{
    CHANGES_MAX, Change, Condition, Outcome, ROLE_BYTES_MAX, ROLE_RULES_MAX, TEXT_BYTES_MAX, USER_ROLES_MAX,
    is_rule_topic,
};
pub use self::commands::{Applied, BatchId, Deletion, UserCommand};
pub use self::queries::{ANSWER_BYTES_MAX, Page, Search, UserAnswer, UserQuery};
pub(crate) use self::sessions::Purge;
pub use self::table::DELETED_NAMES_MAX;
use self::table::Table;
use crate::snapshot::Reader;
use crate::snapshot::cow_map::PartDraft;
use crate::state_machine::Shard;

/// A record, for administrators.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Its name.
    pub name: Arc<str>,
    /// It grows with each change.
    pub revision: u64,
    /// By the cluster's clock.
    pub created_at_ms: u64,
    /// The user or the role.
    pub record: Record,
}

/// All that a shard or a backup has under a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Row {
    /// The key.
    pub key: Key,
    /// See [`Entry::revision`].
    pub revision: u64,
    /// By the cluster's clock. For [`State::Deleted`], the time of the deletion.
    pub created_at_ms: u64,
    /// The record, or what is left of it.
    pub state: State,
}

/// The users and roles of a shard.
#[derive(Default)]
pub(crate) struct Users {
    pub table: Table,
    header: Header,
    /// The times and keys of the last changes up to [`Header::position`]. No snapshot has them, so no command may depend on them.
    feed: VecDeque<(u64, Key)>,
    /// The times and results of the last batches, which no snapshot has either.
    results: VecDeque<(u64, BatchId, Vec<Applied>)>,
    result_count: usize,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Header {
    /// The last revision of any record.
    revision: u64,
    /// The number of changes that may concern connected clients.
    position: u64,
    /// The last deletions whose sessions have ended here.
    purged: VecDeque<Deletion>,
}

impl Entry {
    /// The record, if it is a user.
    pub fn user(&self) -> Option<&User> {
        if let Record::User(user) = &self.record { Some(user) } else { None }
    }

    /// The record, if it is a role.
    pub fn role(&self) -> Option<&Role> {
        if let Record::Role(role) = &self.record { Some(role) } else { None }
    }
}

impl Row {
    /// `None` for a deleted user.
    pub fn into_entry(self) -> Option<Entry> {
        let Row { key, revision, created_at_ms, state: State::Present(record) } = self else { return None };
        Some(Entry { name: key.name, revision, created_at_ms, record })
    }
}

impl Users {
    /// Takes a row of a backup.
    pub(crate) fn restore(&mut self, row: &Row) {
        self.header.revision = self.header.revision.max(row.revision);
        self.table.put(row);
    }

    /// A recovery may have lost changes that nodes and administrators have seen, so all numbers go on from a higher one.
    pub(crate) fn renumber(&mut self, from: u64) {
        self.header.revision = self.header.revision.max(from);
        self.header.position = self.header.position.max(from);
        self.feed.clear();
    }

    /// Begins a snapshot of the users and roles as they are now.
    pub(crate) fn draft(shard: &Shard) -> PartDraft {
        PartDraft::default().with_value(shard.users.header.clone()).with_map(shard, |shard| &shard.users.table.rows)
    }

    pub(crate) async fn read(reader: &mut Reader<'_>) -> io::Result<Users> {
        Ok(Users { header: reader.value().await?, table: Table::read(reader).await?, ..Users::default() })
    }
}

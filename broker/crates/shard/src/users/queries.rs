//! The questions about users that a shard's leader answers, each within one step.

use std::sync::Arc;

use mqtt_model::encoding::encoded_bytes;
use serde::{Deserialize, Serialize};

use super::{Applied, BatchId, CHANGES_MAX, Entry, Key, Kind, PasswordHash, Row, Users};
use crate::state_machine::Shard;

/// An answer ends with the record that makes it this large.
pub const ANSWER_BYTES_MAX: usize = 256 << 10;
/// The rows that one step of a search passes.
const SEARCHED_ROWS_MAX: usize = 4_096;

/// A question. Frames hold the index of a variant, here and in the answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UserQuery {
    /// Reads rows.
    Rows(Vec<Key>),
    /// Takes one step of a search.
    Search(Search),
    /// Reads the results of a batch of changes.
    Results(BatchId),
    /// Reads the change feed after this position.
    Changes(u64),
}

/// The answer to the question of the same name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UserAnswer {
    /// The rows of the first keys, and the shard's [samples](mqtt_model::users::cache::HashSamples).
    Rows(Vec<Option<Row>>, Vec<PasswordHash>),
    /// What the step has found.
    Search(Page),
    /// The position of the change feed, and the results unless they are forgotten.
    Results(u64, Option<Vec<Applied>>),
    /// The position of the change feed, and the changed keys unless some are forgotten.
    Changes(u64, Option<Vec<Key>>),
}

/// Which records are wanted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Search {
    /// Users or roles.
    pub kind: Kind,
    /// Only names after this one.
    pub after: Arc<str>,
    /// At most so many.
    pub count: u32,
    /// A part of the name, in any ASCII case.
    pub contains: Arc<str>,
    /// Only users with this role.
    pub role: Option<Arc<str>>,
    /// Only users that are disabled, or only the others.
    pub disabled: Option<bool>,
}

/// Some results of a search.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// In the order of their names.
    pub entries: Vec<Entry>,
    /// The name after which the search goes on; `None` at its end.
    pub next: Option<Arc<str>>,
    /// All records of the kind, wanted or not.
    pub total: u64,
}

impl Search {
    /// The first records of a kind.
    pub fn all(kind: Kind, count: u32) -> Search {
        Search { kind, after: "".into(), count, contains: "".into(), role: None, disabled: None }
    }

    fn wants_name(&self, name: &str) -> bool {
        let part = self.contains.as_bytes();
        part.is_empty() || name.as_bytes().windows(part.len()).any(|window| window.eq_ignore_ascii_case(part))
    }

    fn wants(&self, entry: &Entry) -> bool {
        entry.user().is_none_or(|user| {
            self.disabled.is_none_or(|disabled| disabled == user.disabled)
                && self.role.as_ref().is_none_or(|name| user.roles.iter().any(|role| role.name == *name))
        })
    }
}

impl UserQuery {
    /// The answer of a shard.
    pub fn answer(&self, shard: &Shard) -> UserAnswer {
        let (users, position) = (&shard.users, shard.users.header.position);
        match self {
            UserQuery::Rows(keys) => UserAnswer::Rows(users.rows(keys), users.table.hash_samples()),
            UserQuery::Search(search) => UserAnswer::Search(users.search(search)),
            UserQuery::Results(batch) => {
                let found = users.results.iter().rfind(|(_, id, _)| id == batch);
                UserAnswer::Results(position, found.map(|(.., results)| results.clone()))
            }
            UserQuery::Changes(after) => {
                let first = position.checked_sub(*after).and_then(|count| users.feed.len().checked_sub(count as usize));
                let keys = |first| users.feed.range(first..).map(|(_, key)| key.clone()).collect();
                UserAnswer::Changes(position, first.map(keys))
            }
        }
    }
}

impl Users {
    fn rows(&self, keys: &[Key]) -> Vec<Option<Row>> {
        let mut bytes = 0;
        let read =
            |key| (bytes < ANSWER_BYTES_MAX).then(|| self.table.get(key).inspect(|row| bytes += encoded_bytes(row)));
        keys.iter().take(CHANGES_MAX).map_while(read).collect()
    }

    fn search(&self, search: &Search) -> Page {
        let mut page = Page { total: self.table.count(search.kind), ..Page::default() };
        if search.role.as_ref().is_some_and(|role| !self.table.has_users_of(role)) {
            return page;
        }
        let (mut bytes, mut last) = (0, &*search.after);
        for (passed, row) in self.table.after(search.kind, &search.after).enumerate() {
            if passed == SEARCHED_ROWS_MAX || page.entries.len() >= search.count as usize || bytes >= ANSWER_BYTES_MAX {
                return Page { next: Some(last.into()), ..page };
            }
            last = row.name();
            if search.wants_name(last)
                && let Some(entry) = row.unpack().and_then(Row::into_entry).filter(|entry| search.wants(entry))
            {
                bytes += encoded_bytes(&entry);
                page.entries.push(entry);
            }
        }
        page
    }
}

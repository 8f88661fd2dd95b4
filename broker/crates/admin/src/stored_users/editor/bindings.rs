//! Takes a role that does not exist from the users that list it. A deletion does that, and so does a creation: an earlier deletion may have
//! been interrupted, or made by release 0.7.

use std::collections::BTreeSet;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use mqtt_shard::users::{CHANGES_MAX, Change, Condition, Entry, Key, Kind, Outcome, Page, Record, Search};

use super::{Editor, Failure, change_log};

/// The roles whose users are looked for at a time.
const SEARCHES_MAX: usize = 32;

impl Editor {
    pub(super) async fn unbind_all(self, mut roles: Vec<Key>) -> Result<(), Failure> {
        // Each search asks every shard. If all users fit into one page, that says which of many roles need one.
        if roles.len() > SEARCHES_MAX
            && let Page { entries, next: None, .. } = self.search(Search::all(Kind::User, CHANGES_MAX as u32)).await?
        {
            let listed = BTreeSet::from_iter(
                entries.iter().filter_map(Entry::user).flat_map(|user| &user.roles).map(|own| &own.name),
            );
            roles.retain(|role| listed.contains(&role.name));
        }
        let searches = Vec::from_iter(roles.iter().map(|role| self.unbind(role)));
        stream::iter(searches).buffer_unordered(SEARCHES_MAX).try_collect().await
    }

    async fn unbind(&self, role: &Key) -> Result<(), Failure> {
        let mut search = Search { role: Some(role.name.clone()), ..Search::all(Kind::User, CHANGES_MAX as u32) };
        loop {
            let editor = self.renewed();
            let page = editor.search(search.clone()).await?;
            // Asked after the search, so none of these users has got the role from somebody who has just created it.
            if !page.entries.is_empty() && editor.find(role.clone()).await?.is_some() {
                return Ok(());
            }
            let outcomes = editor.store(page.entries.into_iter().map(|user| without(role, user)).collect()).await?;
            match page.next {
                _ if outcomes.iter().any(|outcome| matches!(outcome, Outcome::Conflict(_))) => {}
                Some(next) => search.after = next,
                None => return Ok(()),
            }
        }
    }
}

/// The change, and its words for the log.
fn without(role: &Key, entry: Entry) -> (Change, String) {
    let mut record = entry.record.clone();
    if let Record::User(user) = &mut record {
        user.roles.retain(|own| own.name != role.name);
    }
    let words = change_log::difference(Some(&entry.record), Some(&record));
    (Change::put(entry.name, record).when(Condition::Revision(entry.revision)), words)
}

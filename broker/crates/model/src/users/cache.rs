//! The records that the clients of one node depend on. A login watches a record before that is read, and its connection goes on watching
//! it. So the cluster thread, which reads all watched records again when they change, misses nobody.
//!
//! A record leaves with its last watcher, so the connections bound the size.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use super::{DEFAULT_ROLE, Key, PasswordHash, State};

/// The watched records of a node.
#[derive(Debug, Default)]
pub struct UserCache(Mutex<BTreeMap<Key, Weak<Watched>>>);

/// A record that is kept up to date.
#[derive(Debug)]
pub struct Watched {
    /// Its key.
    pub key: Key,
    cache: Weak<UserCache>,
    value: Mutex<Cached>,
}

/// What a node knows of a record.
#[derive(Clone, Debug)]
pub enum Cached {
    /// Its shard has not answered yet.
    Unread,
    /// The last answer.
    Read(Arc<Version>),
    /// The node was evicted, so changes have not waited for it. This is final.
    Invalid,
}

/// A record as it was read. It is replaced only by one that differs.
#[derive(Debug)]
pub struct Version {
    /// `None` if the shard has nothing under the key.
    pub state: Option<State>,
    /// The roles of a user that is not disabled, and last the [`DEFAULT_ROLE`].
    pub roles: Box<[Arc<Watched>]>,
    /// The rules of a role, once somebody has parsed them.
    pub parsed: std::sync::OnceLock<Arc<dyn std::any::Any + Send + Sync>>,
}

/// A hash of each cost that is common in a shard. A refusal takes as long as all of them, whether or not the user exists.
pub type HashSamples = Arc<[PasswordHash]>;

impl UserCache {
    /// Watches a record, which may be unread.
    pub fn watch(self: &Arc<Self>, key: Key) -> Arc<Watched> {
        let mut all = lock(&self.0);
        let known = all.entry(key.clone()).or_default();
        known.upgrade().unwrap_or_else(|| {
            let watched = Arc::new(Watched { key, cache: Arc::downgrade(self), value: Mutex::new(Cached::Unread) });
            *known = Arc::downgrade(&watched);
            watched
        })
    }

    /// A record, if it is watched.
    pub fn get(&self, key: &Key) -> Option<Arc<Watched>> {
        lock(&self.0).get(key)?.upgrade()
    }

    /// Up to `count` records after a key.
    pub fn page(&self, after: Option<&Key>, count: usize) -> Vec<Arc<Watched>> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        lock(&self.0).range((from, Bound::Unbounded)).filter_map(|(_, one)| one.upgrade()).take(count).collect()
    }

    /// Whether nothing is watched.
    pub fn is_empty(&self) -> bool {
        lock(&self.0).is_empty()
    }

    /// Makes all records [invalid](Cached::Invalid). Later logins watch new ones.
    pub fn invalidate(&self) {
        let all = std::mem::take(&mut *lock(&self.0));
        all.values().filter_map(Weak::upgrade).for_each(|watched| *lock(&watched.value) = Cached::Invalid);
    }
}

impl Watched {
    /// What is known now.
    pub fn get(&self) -> Cached {
        lock(&self.value).clone()
    }

    /// Takes an answer of its shard, which must not be older than the last.
    pub fn set(&self, state: Option<State>) {
        let state = state.filter(|state| *state != State::Deleted);
        let (mut value, Some(cache)) = (lock(&self.value), self.cache.upgrade()) else { return };
        match &*value {
            Cached::Invalid => {}
            Cached::Read(known) if known.state == state => {}
            _ => {
                let user = state.as_ref().and_then(State::user).filter(|user| !user.disabled);
                let own = user.into_iter().flat_map(|user| &user.roles).map(|role| Key::role(role.name.clone()));
                let roles = own.chain(user.map(|_| Key::role(DEFAULT_ROLE))).map(|key| cache.watch(key)).collect();
                *value = Cached::Read(Arc::new(Version { state, roles, parsed: Default::default() }));
            }
        }
    }

    /// Those roles of a user that have yet to be read.
    pub fn unread_roles(&self) -> Vec<Arc<Watched>> {
        let Cached::Read(version) = self.get() else { return Vec::new() };
        version.roles.iter().filter(|role| matches!(role.get(), Cached::Unread)).cloned().collect()
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        let Some(cache) = self.cache.upgrade() else { return };
        let mut all = lock(&cache.0);
        // Another login may watch the key again already.
        if all.get(&self.key).is_some_and(|known| known.strong_count() == 0) {
            all.remove(&self.key);
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::users::{Record, RoleBinding, User};

    #[test]
    fn a_user_and_its_roles_leave_with_the_last_watcher() {
        let cache = Arc::<UserCache>::default();
        let [first, second] = ["ann"; 2].map(|name| cache.watch(Key::user(name)));
        let roles = vec![RoleBinding { name: "device".into(), priority: 0 }];
        first.set(Some(State::Present(Record::User(User { roles, ..User::default() }))));
        drop(first);
        assert!(second.unread_roles().iter().map(|role| &*role.key.name).eq(["device", DEFAULT_ROLE]));
        assert_eq!(cache.page(None, 9).len(), 3);
        drop(second);
        assert!(cache.is_empty());
    }

    #[test]
    fn a_late_answer_does_not_revive_an_invalid_record() {
        let cache = Arc::<UserCache>::default();
        let old = cache.watch(Key::user("ann"));
        cache.invalidate();
        let new = cache.watch(Key::user("ann"));
        old.set(None);
        assert!(matches!((old.get(), new.get()), (Cached::Invalid, Cached::Unread)));
        drop(old);
        assert!(cache.get(&new.key).is_some());
    }
}

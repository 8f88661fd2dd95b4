//! The Secrets with the passwords that users have chosen.
//!
//! They lack the operator's label, so no cache has them. Each namespace with such users gets a watch of its Secrets, from which only the
//! named keys are kept. A Secret that a user names after the watch has passed it is read once. Deliberately absent: computing hashes.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    pin::pin,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures_util::StreamExt;
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Client, ResourceExt,
    runtime::{WatchStreamExt, watcher},
};
use tokio::{sync::Notify, time::sleep};

use super::{Task, wakeups::Wakeup};
use crate::{
    kubernetes::api_error,
    mutex::lock,
    resources::PasswordSecret,
    users::password_hash::{Password, given_hash},
};

/// Secrets in one page of a list. Each may have a mebibyte, and a page is in memory as a whole.
const PAGE_SIZE: u32 = 25;
/// The largest Secrets of most namespaces.
const WITHOUT_HELM_RELEASES: &str = "type!=helm.sh/release.v1";
/// Wait after a Secret could not be read.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// What is known of a password.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Reading {
    /// The API server has not told yet.
    Unread,
    /// There is no such Secret, or it has no password under the key.
    Missing,
    Found(Password),
    /// The key is to hold a hash; `None` if brokers would not take what it holds.
    Hashed(Option<String>),
}

/// The watches for the users of one broker, by namespace.
#[derive(Default)]
pub(super) struct PasswordSecrets(BTreeMap<String, (Arc<Shared>, Task)>);

/// The name of a Secret, a key in it, and whether that holds a hash.
type Key = (String, String, bool);

/// What a watch shares with the reconciles.
#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    has_unread: Notify,
}

#[derive(Default)]
struct State {
    readings: BTreeMap<Key, Reading>,
    /// The keys that were wanted when the list in progress began, and that it has not brought yet.
    unlisted: BTreeSet<Key>,
    /// The names of the Secrets that have to be read one by one.
    unread: VecDeque<String>,
    /// Why the last request has failed.
    failure: Option<String>,
}

impl PasswordSecrets {
    /// Follows these passwords, each with its namespace, and no others.
    pub(super) fn follow<'a>(
        &mut self,
        wanted: impl Iterator<Item = (&'a str, &'a PasswordSecret)>,
        client: &Client,
        wakeup: &Wakeup,
    ) {
        let mut by_namespace: BTreeMap<&str, BTreeSet<Key>> = BTreeMap::new();
        for (namespace, secret) in wanted {
            by_namespace.entry(namespace).or_default().insert(key(secret));
        }
        self.0.retain(|namespace, _| by_namespace.contains_key(namespace.as_str()));
        for (namespace, keys) in by_namespace {
            let (shared, _) = self.0.entry(namespace.to_owned()).or_insert_with(|| {
                let shared = Arc::<Shared>::default();
                let api = Api::namespaced(client.clone(), namespace);
                (shared.clone(), Task::spawn(watch(api, shared, wakeup.clone())))
            });
            lock(&shared.state).want(keys);
            shared.has_unread.notify_one();
        }
    }

    pub(super) fn reading(&self, namespace: &str, secret: &PasswordSecret) -> Reading {
        let found =
            self.0.get(namespace).and_then(|(shared, _)| lock(&shared.state).readings.get(&key(secret)).cloned());
        found.unwrap_or(Reading::Unread)
    }

    /// Why the Secrets of a namespace cannot be read now.
    pub(super) fn failure(&self, namespace: &str) -> Option<String> {
        lock(&self.0.get(namespace)?.0.state).failure.clone()
    }
}

impl Shared {
    async fn next_unread(&self) -> String {
        loop {
            if let Some(name) = lock(&self.state).unread.pop_front() {
                return name;
            }
            self.has_unread.notified().await;
        }
    }
}

impl State {
    fn want(&mut self, keys: BTreeSet<Key>) {
        if self.readings.keys().eq(&keys) {
            return;
        }
        let mut known = std::mem::take(&mut self.readings);
        let with_reading = |key: Key| {
            let first = if is_name(&key.0) { Reading::Unread } else { Reading::Missing };
            let reading = known.remove(&key).unwrap_or(first);
            (key, reading)
        };
        self.readings = keys.into_iter().map(with_reading).collect();
        self.queue_unread();
    }

    fn queue_unread(&mut self) {
        let unread = self.readings.iter().filter(|(_, reading)| **reading == Reading::Unread);
        let names: BTreeSet<&String> = unread.map(|((name, ..), _)| name).collect();
        self.unread = names.into_iter().cloned().collect();
    }

    /// Notes an event of the watch; returns whether the broker is to be reconciled for it.
    fn note(&mut self, event: watcher::Event<Secret>) -> bool {
        match event {
            watcher::Event::Init => {
                self.unlisted = self.readings.keys().cloned().collect();
                false
            }
            watcher::Event::InitApply(secret) => {
                self.store(&secret.name_any(), Some(&secret));
                false
            }
            watcher::Event::InitDone => {
                for key in std::mem::take(&mut self.unlisted) {
                    self.readings.entry(key).and_modify(|reading| *reading = Reading::Missing);
                }
                self.queue_unread();
                true
            }
            watcher::Event::Apply(secret) => self.store(&secret.name_any(), Some(&secret)),
            watcher::Event::Delete(secret) => self.store(&secret.name_any(), None),
        }
    }

    /// Takes the wanted keys from a Secret; returns whether one has changed.
    fn store(&mut self, name: &str, secret: Option<&Secret>) -> bool {
        self.failure = None;
        let mut has_changed = false;
        let from_here = self.readings.range_mut((name.to_owned(), String::new(), false)..);
        for (key, reading) in from_here.take_while(|(key, _)| key.0 == name) {
            let value = secret.and_then(|secret| secret.data.as_ref()?.get(&key.1)).filter(|value| !value.0.is_empty());
            let read = match value {
                None => Reading::Missing,
                Some(value) if key.2 => Reading::Hashed(given_hash(&value.0)),
                Some(value) => Reading::Found(Password::chosen(&value.0)),
            };
            has_changed |= *reading != read;
            *reading = read;
            self.unlisted.remove(key);
        }
        has_changed
    }
}

async fn watch(api: Api<Secret>, shared: Arc<Shared>, wakeup: Wakeup) {
    let config = watcher::Config::default().fields(WITHOUT_HELM_RELEASES).page_size(PAGE_SIZE);
    let mut events = pin!(watcher(api.clone(), config).default_backoff());
    // Until the list is complete, it may still bring what is unread.
    let mut is_listed = false;
    loop {
        let is_due = tokio::select! {
            biased;
            event = events.next() => match event {
                Some(Ok(event)) => {
                    is_listed = !matches!(event, watcher::Event::Init | watcher::Event::InitApply(_));
                    lock(&shared.state).note(event)
                }
                Some(Err(error)) => {
                    tracing::warn!(%error, "the watch of password Secrets failed; restarting it");
                    lock(&shared.state).failure = Some(in_words(&error));
                    false
                }
                None => return,
            },
            name = shared.next_unread(), if is_listed => read(&api, name, &shared).await,
        };
        if is_due {
            wakeup.reconcile();
        }
    }
}

/// Reads one Secret; returns whether it was the last one that was unread.
async fn read(api: &Api<Secret>, name: String, shared: &Shared) -> bool {
    match api.get_opt(&name).await {
        Ok(secret) => {
            let mut state = lock(&shared.state);
            state.store(&name, secret.as_ref());
            state.unread.is_empty()
        }
        Err(error) => {
            let error = api_error::in_words(&error);
            tracing::warn!(name, error, "a password Secret cannot be read; trying again");
            lock(&shared.state).failure = Some(error);
            lock(&shared.state).unread.push_back(name);
            sleep(RETRY_INTERVAL).await;
            false
        }
    }
}

fn in_words(error: &watcher::Error) -> String {
    use watcher::Error::{InitialListFailed, WatchFailed, WatchStartFailed};
    match error {
        InitialListFailed(error) | WatchStartFailed(error) | WatchFailed(error) => api_error::in_words(error),
        error => error.to_string(),
    }
}

fn key(secret: &PasswordSecret) -> Key {
    (secret.secret_name.clone(), secret.key.clone(), secret.is_hashed())
}

/// Whether a Secret can have this name. Any other text would change the path of the request.
pub(crate) fn is_name(name: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
    name.starts_with(is_plain) && name.chars().all(|letter| is_plain(letter) || ".-".contains(letter))
}

#[cfg(test)]
mod tests {
    use k8s_openapi::ByteString;
    use serde_json::json;
    use watcher::Event::{Apply, Delete, Init, InitApply, InitDone};

    use super::*;

    fn secret(name: &str, password: &str) -> Secret {
        let data = json!({"password": ByteString(password.into()), "other": ByteString(b"other".into())});
        serde_json::from_value(json!({"metadata": {"name": name}, "data": data})).unwrap()
    }

    fn keys(names: &[&str]) -> BTreeSet<Key> {
        names.iter().map(|name| ((*name).to_owned(), "password".to_owned(), false)).collect()
    }

    /// A letter for each wanted key.
    fn readings(state: &State) -> String {
        let letter = |reading: &Reading| match reading {
            Reading::Unread => '?',
            Reading::Missing => '-',
            Reading::Found(_) | Reading::Hashed(_) => '+',
        };
        state.readings.values().map(letter).collect()
    }

    #[test]
    fn only_named_keys_are_kept_and_only_those_that_a_list_has_passed_are_read() {
        let mut state = State::default();
        state.want(keys(&["../x", "a", "b"]));
        for event in [Init, InitApply(secret("a", "1")), InitApply(secret("ab", "1")), InitApply(secret("c", "1"))] {
            assert!(!state.note(event));
        }
        state.want(keys(&["../x", "a", "b", "c"]));
        assert!(state.note(InitDone));
        assert_eq!((readings(&state).as_str(), &state.unread), ("-+-?", &["c".to_owned()].into()));

        assert!(!state.note(Apply(secret("a", "1"))) && !state.note(Apply(secret("foreign", "1"))));
        assert!(state.note(Apply(secret("a", "2"))) && state.note(Apply(secret("b", "1"))));
        assert!(state.note(Apply(secret("c", ""))) && state.note(Delete(secret("a", "2"))));
        assert_eq!(readings(&state), "--+-");

        // It was deleted while the watch was broken.
        state.note(Init);
        assert_eq!(readings(&state), "--+-");
        state.note(InitDone);
        assert_eq!(readings(&state), "----");
    }
}

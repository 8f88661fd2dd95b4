//! Gives each user the hash of its password, without a request and without waiting.
//!
//! The brokers' files keep the hashes across restarts and restores; their salts tell which are still right (`password_hash`).
//! Deliberately absent: reading chosen passwords (`password_secrets`), and computing their hashes (`hash_queue`).

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use futures_util::Stream;
use kube::runtime::reflector::ObjectRef;

use super::{
    Account, Refusal, Verdicts,
    hash_queue::{HashQueue, Job},
    judge::USERS_MAX,
    password_secrets::{PasswordSecrets, Reading},
    rotation,
    tell::was_ready,
    wakeups::{Wakeup, Wakeups},
};
use crate::{
    broker::{
        build::{StoredUser, stored_users},
        names::Names,
        observe::Observed,
        stored::Stored,
    },
    controller::Context,
    mutex::lock,
    resources::{MqttUser, PasswordSecret},
    users::password_hash::{Password, Salt, SaltKey},
};

/// The most hashes that are remembered for a broker, before those are forgotten that its files do not have.
const KNOWN_MAX: usize = 3 * USERS_MAX;

/// The passwords and hashes of the users of all brokers.
#[derive(Default)]
pub(crate) struct Hashes {
    /// By the namespace and the name of the broker.
    brokers: Mutex<BTreeMap<(String, String), BrokerHashes>>,
    wakeups: Arc<Wakeups>,
}

/// What a user logs in with.
pub(super) enum Login {
    /// A token or a certificate.
    WithoutPassword,
    Generated(Password),
    Chosen(PasswordSecret),
}

/// Each user with its account, which still lacks the hash.
pub(super) type Logins = Vec<(Arc<MqttUser>, Result<(Account, Login), Refusal>)>;

struct BrokerHashes {
    /// Also those of users that are gone: a restore may bring a user or its Secret later than the broker.
    known: BTreeMap<Salt, String>,
    secrets: PasswordSecrets,
    queue: HashQueue,
}

impl Hashes {
    /// The brokers for which a password was read or hashed.
    pub(crate) fn changes(&self) -> impl Stream<Item = ObjectRef<Stored>> + Send + use<> {
        self.wakeups.clone().stream()
    }

    /// Ends the watches and the hashing for a broker that is gone.
    pub(crate) fn forget(&self, broker: &Names) {
        lock(&self.brokers).remove(&(broker.namespace.clone(), broker.broker.clone()));
    }

    /// Completes the accounts of a broker's users. What has to be read or computed first causes another reconcile.
    pub(super) fn complete(
        &self,
        logins: Logins,
        broker: &Names,
        observed: &Observed,
        key: &SaltKey,
        context: &Context,
    ) -> Verdicts {
        let wakeup = Wakeup { all: self.wakeups.clone(), broker: broker.clone() };
        let mut brokers = lock(&self.brokers);
        let hashes = brokers.entry((broker.namespace.clone(), broker.broker.clone())).or_insert_with(|| BrokerHashes {
            known: BTreeMap::new(),
            secrets: PasswordSecrets::default(),
            queue: HashQueue::start(wakeup.clone()),
        });
        let chosen = logins.iter().filter_map(|(user, login)| match login {
            Ok((_, Login::Chosen(secret))) => Some((namespace(user), secret)),
            _ => None,
        });
        hashes.secrets.follow(chosen, &context.client, &wakeup);
        let stored = stored_users(&observed.users);
        let mut verdicts = hashes.complete(logins, &stored, key);
        rotation::keep_previous(&mut verdicts, &stored, (context.now)());
        verdicts
    }
}

impl BrokerHashes {
    fn complete(&mut self, logins: Logins, stored: &BTreeMap<&str, StoredUser<'_>>, key: &SaltKey) -> Verdicts {
        self.remember(stored);
        let mut jobs = BTreeMap::new();
        let mut complete = |user: &MqttUser, (account, login): (Account, Login)| match login {
            Login::WithoutPassword => Ok(account),
            Login::Generated(password) => {
                let salt = key.salt(&account.name, &password);
                let hash = self.known.entry(salt).or_insert_with(|| password.hash(salt)).clone();
                Ok(Account { hash, is_made: true, ..account })
            }
            Login::Chosen(secret) => match self.secrets.reading(namespace(user), &secret) {
                Reading::Missing => Err(Refusal::password_missing(&secret.secret_name, &secret.key)),
                Reading::Unread => {
                    let why = match self.secrets.failure(namespace(user)) {
                        Some(why) => Refusal::password_unreadable(&secret.secret_name, &why),
                        None => Refusal::hashing(),
                    };
                    meanwhile(user, account, stored).ok_or(why)
                }
                Reading::Hashed(Some(hash)) => Ok(Account { hash, ..account }),
                Reading::Hashed(None) => Err(Refusal::hash_invalid(&secret.secret_name, &secret.key)),
                Reading::Found(password) => {
                    let salt = key.salt(&account.name, &password);
                    if let Some(hash) = self.known.get(&salt) {
                        return Ok(Account { hash: hash.clone(), ..account });
                    }
                    let account = meanwhile(user, account, stored);
                    jobs.insert(salt, Job { password, is_urgent: account.is_none() });
                    account.ok_or_else(Refusal::hashing)
                }
            },
        };
        let verdict = |(user, login): (Arc<MqttUser>, Result<_, Refusal>)| {
            let verdict = login.and_then(|login| complete(&user, login));
            (user, verdict)
        };
        let verdicts = logins.into_iter().map(verdict).collect();
        self.queue.set(jobs);
        verdicts
    }

    fn remember(&mut self, stored: &BTreeMap<&str, StoredUser<'_>>) {
        if self.known.len() > KNOWN_MAX {
            self.known.clear();
        }
        self.known.extend(self.queue.take_hashes());
        for (salt, hash) in stored.values().filter_map(|user| Some((Salt::of_hash(user.hash)?, user.hash))) {
            self.known.entry(salt).or_insert_with(|| hash.to_owned());
        }
    }
}

/// The account with the hash that the brokers have, until that of its password is known: without one, its clients would be
/// disconnected. A new user does not lend other rights to the password of a deleted one with the same name.
fn meanwhile(user: &MqttUser, account: Account, stored: &BTreeMap<&str, StoredUser<'_>>) -> Option<Account> {
    let stored = stored.get(account.name.as_str()).filter(|stored| was_ready(user) || stored.rules == account.rules)?;
    Some(Account { hash: stored.hash.to_owned(), is_provisional: true, ..account })
}

fn namespace(user: &MqttUser) -> &str {
    user.metadata.namespace.as_deref().unwrap_or_default()
}

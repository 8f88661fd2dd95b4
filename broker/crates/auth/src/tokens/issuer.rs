//! An issuer's keys, and the logins that wait for a newer set because their token names a key that is not known (OpenID Connect
//! Core 10.1.1). Such a login occupies no thread and no place in the queue of password checks, and all share one request.

use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use arc_swap::ArcSwap;
use mqtt_model::flow::{Amount, FairShare};
use mqtt_runtime::mutex::lock;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::{IssuerSettings, KeyFingerprint, KeySet};
use crate::limits::{TOKEN_KEYS_PAUSE, TOKEN_WAITING_BYTES_MAX, TOKEN_WAITING_BYTES_MIN};

/// An issuer with its keys, which change while the broker runs.
#[derive(derive_more::Debug)]
#[debug("Issuer({})", settings.issuer)]
pub struct Issuer {
    /// Its configuration.
    pub settings: IssuerSettings,
    keys: ArcSwap<KeySet>,
    missed: Arc<Notify>,
    waiting: Mutex<Waiting>,
}

/// A token's key is not among those that were fetched.
#[derive(Debug)]
pub(crate) struct MissingKey {
    pub issuer: Arc<Issuer>,
    /// The keys that were tried.
    pub tried: Arc<KeySet>,
}

/// Continues a login; is told whether the keys are up to date.
type Resume = Box<dyn FnOnce(bool) + Send>;

#[derive(Default)]
struct Waiting {
    logins: Vec<WaitingLogin>,
    shares: FairShare<Option<IpAddr>>,
    /// The number of logins that came before the current request began. Its answer may be older than the tokens of the others.
    before_fetch: usize,
    /// When the last request failed, if it did.
    failed_at: Option<Instant>,
}

struct WaitingLogin {
    address: Option<IpAddr>,
    amount: Amount,
    resume: Resume,
}

impl Issuer {
    /// An issuer without keys: none of its tokens is accepted yet.
    pub fn new(settings: IssuerSettings) -> Issuer {
        Issuer { settings, keys: ArcSwap::default(), missed: Arc::default(), waiting: Mutex::default() }
    }

    /// Uses these keys from now on.
    pub fn set_keys(&self, keys: Arc<KeySet>) {
        if let Some(warning) = keys.warning().filter(|_| keys != self.keys()) {
            let file = self.settings.keys.file().map(|path| tracing::field::display(path.display()));
            tracing::warn!(issuer = self.settings.issuer, file, "an issuer of tokens {warning}");
        }
        self.keys.store(keys);
    }

    /// Whether it still has the key that has signed a token. True while its keys could not be read yet, since that withdraws none.
    pub fn has_key(&self, fingerprint: KeyFingerprint) -> bool {
        let set = self.keys.load();
        !set.is_known || set.keys.iter().any(|key| key.fingerprint == fingerprint)
    }

    /// The keys in force.
    pub fn keys(&self) -> Arc<KeySet> {
        self.keys.load_full()
    }

    /// Notified when a token was signed with a key that is not known: the issuer may have a new one.
    pub fn missed(&self) -> Arc<Notify> {
        self.missed.clone()
    }

    /// Whether the last request for the keys has failed.
    pub(crate) fn has_failed(&self) -> bool {
        lock(&self.waiting).failed_at.is_some()
    }

    /// A request for the keys begins.
    pub fn begin_fetch(&self) {
        let mut waiting = lock(&self.waiting);
        waiting.before_fetch = waiting.logins.len();
    }

    /// Takes the result of that request, `None` if it has failed. The returned function continues the logins that need not wait for
    /// another one; it verifies their signatures.
    pub fn end_fetch(&self, fetched: Option<KeySet>) -> impl FnOnce() + Send + use<> {
        let mut waiting = lock(&self.waiting);
        let is_up_to_date = fetched.is_some();
        waiting.failed_at = (!is_up_to_date).then(Instant::now);
        let count = match fetched {
            Some(keys) if keys == *self.keys() => waiting.before_fetch,
            Some(keys) => {
                self.set_keys(Arc::new(keys));
                waiting.logins.len()
            }
            None => waiting.logins.len(),
        };
        waiting.before_fetch = 0;
        let logins: Vec<WaitingLogin> = waiting.logins.drain(..count).collect();
        logins.iter().for_each(|login| waiting.shares.subtract(&login.address, login.amount));
        move || logins.into_iter().for_each(|login| (login.resume)(is_up_to_date))
    }
}

impl MissingKey {
    /// Asks for the keys, and calls `resume` once: after the request, or at once if the login cannot wait. `bytes` is the memory that
    /// the client uses meanwhile.
    pub(crate) fn wait(self, address: Option<IpAddr>, bytes: usize, resume: Resume) {
        let MissingKey { issuer, tried } = self;
        let amount = Amount::item(bytes.max(TOKEN_WAITING_BYTES_MIN));
        let limit = Amount { items: usize::MAX, bytes: TOKEN_WAITING_BYTES_MAX };
        let mut waiting = lock(&issuer.waiting);
        let has_newer_keys = !Arc::ptr_eq(&tried, &issuer.keys());
        if !has_newer_keys {
            issuer.missed.notify_one();
            let has_just_failed = waiting.failed_at.is_some_and(|at| at.elapsed() < TOKEN_KEYS_PAUSE);
            if !has_just_failed && waiting.shares.has_room(&address, amount, limit) {
                waiting.shares.add(address, amount);
                return waiting.logins.push(WaitingLogin { address, amount, resume });
            }
        }
        drop(waiting);
        resume(has_newer_keys);
    }
}

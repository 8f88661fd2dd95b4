//! The way of every request to a source's server: the cache, the bound on requests in flight, and the rule for outages.
//!
//! **An outage is neither a yes nor a no.** A request that fails gives [`Unavailable`], or the last answer if the settings ask for that.

mod cache;
mod health;
mod slots;

use std::any::Any;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Result;
use aws_lc_rs::hmac;
use mqtt_runtime::mutex::lock;
use tokio::time::{Instant, timeout_at};

use self::cache::Cache;
use self::health::Health;
pub use self::health::{Outage, SourceStatus};
use self::slots::{Slot, Slots};
use super::{Attempt, Options, Subject};
use crate::checking::{Tag, client_network, keyed_tag, random_key};
use crate::limits::{SOURCE_DENIAL_AGE_MAX, SOURCE_PROBE_INTERVAL, SOURCE_PROBE_INTERVAL_IN_OUTAGE};

/// The state of one source on this node. Each has its own, so a source that hangs takes nothing from the others.
pub struct Gate {
    options: Options,
    /// `None` if the system has no random numbers; then nothing is cached.
    key: Option<hmac::Key>,
    cache: Mutex<Cache>,
    slots: Slots,
    health: Mutex<Health>,
}

/// A source has not answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unavailable;

/// Logins and checks of topics take turns, and fail apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Class {
    Login,
    Topic,
}

/// The client that waits for an answer.
#[derive(Clone, Copy)]
pub(crate) struct Caller<'a> {
    pub class: Class,
    pub subject: &'a Subject,
    pub has_gone: &'a dyn Fn() -> bool,
}

/// What a server has said.
pub(crate) trait Answer: Any + Clone + Send {
    /// For how long the answer may be cached at most.
    fn valid_for(&self) -> Duration {
        Duration::MAX
    }

    /// The user that it is about, if that is not the one that the client has claimed.
    fn user(&self) -> Option<&Arc<str>> {
        None
    }

    /// Its memory on the heap, roughly.
    fn bytes(&self) -> usize;
}

/// An answer of the server, or from the cache.
pub(crate) struct Answered<A> {
    pub answer: A,
    pub age: Duration,
    /// The time until the server has to be asked again.
    pub fresh_for: Duration,
}

/// Why a request has brought no answer.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The server is unreachable, overloaded or failing.
    Outage(anyhow::Error),
    /// The server and the broker do not understand each other. It may have meant a denial, so an earlier answer ends.
    Invalid(anyhow::Error),
}

#[derive(Clone)]
struct Denial;

impl Answer for Denial {
    fn bytes(&self) -> usize {
        0
    }
}

impl Gate {
    pub(super) fn new(name: Arc<str>, options: Options) -> Gate {
        let (slots, health) = (Slots::new(options.requests_max, options.timeout), Mutex::new(Health::new(name)));
        Gate { options, key: random_key(), cache: Mutex::default(), slots, health }
    }

    /// The cached answer, or else that of `request`, which must end within the timeout. `question` is all that the server is told.
    pub(crate) async fn ask<A: Answer>(
        &self,
        caller: Caller<'_>,
        question: &[&[u8]],
        request: impl AsyncFnOnce() -> Result<A, Failure>,
    ) -> Result<Answered<A>, Unavailable> {
        let user = caller.subject.user.clone().unwrap_or_else(|| caller.subject.claimed_user());
        let tag = self.tag(&[&[user.as_bytes()], question].concat()).ok_or(Unavailable)?;
        let (lifetime, age_max) = match caller.class {
            Class::Login => (self.options.login_cache, Duration::MAX),
            // Clients that have connected together do not all ask again together.
            Class::Topic => {
                (self.options.topic_cache.mul_f32(1.0 - f32::from(tag[0]) / 2560.0), caller.subject.since.elapsed())
            }
        };
        if let Some((answer, age)) = lock(&self.cache).get(&tag, lifetime.min(age_max)) {
            return Ok(Answered { answer, age, fresh_for: lifetime - age });
        }
        let stale = || {
            let (answer, age) = lock(&self.cache).get(&tag, self.options.stale_age_max).ok_or(Unavailable)?;
            Ok(Answered { answer, age, fresh_for: lifetime.min(self.options.stale_age_max - age) })
        };
        let Some(slot) = self.wait_for_slot(caller).await else { return stale() };
        let clears = lock(&self.cache).clears();
        match self.send(slot, caller.class, request).await {
            Ok(answer) => {
                let mut cache = lock(&self.cache);
                // The answer may be older than the change for which the cache was cleared.
                let kept_for =
                    if cache.clears() == clears { lifetime.max(self.options.stale_age_max) } else { Duration::ZERO };
                cache.put(tag, answer.user().cloned().unwrap_or(user), &answer, kept_for);
                Ok(Answered { answer, age: Duration::ZERO, fresh_for: lifetime })
            }
            Err(Failure::Outage(_)) => stale(),
            Err(Failure::Invalid(_)) => {
                lock(&self.cache).remove(&tag);
                Err(Unavailable)
            }
        }
    }

    /// The same without reading or writing the cache, also during an outage.
    pub(super) async fn ask_past_cache<A>(
        &self,
        caller: Caller<'_>,
        request: impl AsyncFnOnce() -> Result<A, Failure>,
    ) -> Result<Answered<A>, Unavailable> {
        let slot = self.wait_for_slot(caller).await.ok_or(Unavailable)?;
        let answer = self.send(slot, caller.class, request).await.map_err(|_| Unavailable)?;
        Ok(Answered { answer, age: Duration::ZERO, fresh_for: Duration::ZERO })
    }

    async fn send<A>(
        &self,
        slot: Slot,
        class: Class,
        request: impl AsyncFnOnce() -> Result<A, Failure>,
    ) -> Result<A, Failure> {
        // In a box, so that the thousands that wait for a slot are small.
        let result = Box::pin(request()).await;
        slot.finish(result.is_ok());
        lock(&self.health).note_request(class, result.as_ref().err());
        result
    }

    /// A long queue is no outage: a client waits for as long as the server answers others.
    async fn wait_for_slot(&self, caller: Caller<'_>) -> Option<Slot> {
        let mut slot = pin!(self.slots.acquire(caller.class, caller.subject.ip().map(client_network)));
        let mut since = Instant::now();
        loop {
            let waited = timeout_at(since + self.options.timeout, &mut slot).await;
            match waited {
                _ if (caller.has_gone)() => return None,
                Ok(slot) => return slot,
                Err(_) => since = lock(&self.health).answered_at(caller.class).filter(|at| *at > since)?,
            }
        }
    }

    /// Runs the probe unless the server has just answered. Returns the time until the next one.
    pub(super) async fn probe(&self, probe: impl Future<Output = Result<()>>) -> Duration {
        if lock(&self.health).needs_probe() {
            let result = probe.await;
            lock(&self.health).note_probe(result);
        }
        if self.status().outage.is_some() { SOURCE_PROBE_INTERVAL_IN_OUTAGE } else { SOURCE_PROBE_INTERVAL }
    }

    /// Whether its last probe has failed.
    pub(super) fn is_unreachable(&self) -> bool {
        lock(&self.health).is_unreachable()
    }

    pub(super) fn has_answered_since(&self, time: Instant) -> bool {
        lock(&self.health).answered_at(Class::Login).is_some_and(|at| at > time)
    }

    /// Remembers whether the source denies these credentials, so that no later source accepts them during its outage.
    pub(super) fn note_denial(&self, attempt: &Attempt, is_denied: bool) {
        for tag in self.denial_tags(attempt) {
            let kept_for = if is_denied { SOURCE_DENIAL_AGE_MAX } else { Duration::ZERO };
            lock(&self.cache).put(tag, attempt.subject.claimed_user(), &Denial, kept_for);
        }
    }

    pub(super) fn has_denied(&self, attempt: &Attempt) -> bool {
        self.denial_tags(attempt).any(|tag| lock(&self.cache).get::<Denial>(&tag, Duration::MAX).is_some())
    }

    /// Forgets the answers about a user, or all. Returns their number.
    pub(super) fn clear(&self, user: Option<&str>) -> usize {
        lock(&self.cache).clear(user)
    }

    pub(super) fn status(&self) -> SourceStatus {
        let ((in_flight, waiting), cached) = (self.slots.usage(), lock(&self.cache).len());
        SourceStatus { in_flight, waiting, cached, ..lock(&self.health).report() }
    }

    /// A client that comes again has the same password, or with a new token the same client id. No user has an empty name.
    fn denial_tags(&self, Attempt { subject, password, .. }: &Attempt) -> impl Iterator<Item = Tag> {
        let name = subject.username().as_bytes();
        self.tag(&[b"", name, password]).into_iter().chain(self.tag(&[b"", name, b"", subject.client_id.as_bytes()]))
    }

    fn tag(&self, parts: &[&[u8]]) -> Option<Tag> {
        self.key.as_ref().map(|key| keyed_tag(key, parts))
    }
}

#[cfg(test)]
mod tests;

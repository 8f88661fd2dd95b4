//! What is known of passwords, so that none is hashed twice.
//!
//! To be recognized at once tells a guesser that a password is right. So after several other passwords for a user from an address, only
//! one that was right from the same address is; the others take their turn in the queue.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Condvar, Mutex, PoisonError};

use aws_lc_rs::hmac;
use mqtt_runtime::mutex::lock;
use tokio::time::Instant;

use super::recent::Recent;
use super::{Check, ClientKey, Failures, Tag, keyed_tag, random_key};
use crate::limits::{CHECK_FAILURES_FREE, CHECKED_REMEMBERED, CHECKED_REMEMBERED_MAX};
use crate::passwords::{HashId, Previous, Proofs, Verifier};
use crate::verified::VerifiedPasswords;

pub(super) struct Memory {
    pub(super) verified: VerifiedPasswords,
    /// `None` if the system has provided no key; then all tags are equal, and no result is remembered by them.
    key: Option<hmac::Key>,
    attempts: Mutex<Attempts>,
    hashing: Mutex<Hashing>,
    hashed: Condvar,
    pub(super) slow_hashes: AtomicU64,
    pub(super) previous_logins: AtomicU64,
}

#[derive(Default)]
struct Attempts {
    /// Correct passwords, with the addresses that have sent them.
    right_from: Remembered<(Option<IpAddr>, Tag)>,
    /// Passwords that were not recognized, whether or not they were checked afterwards.
    guesses: Failures,
    /// Those that were compared. A device that sends one again is not guessing.
    compared: Remembered<Tag>,
}

#[derive(Default)]
struct Hashing {
    running: BTreeSet<Tag>,
    wrong: Remembered<Tag>,
    /// Passwords that match a hash outside of the password file, which bounds the proofs.
    right: Remembered<Tag>,
}

/// A set that keeps its members for [`CHECKED_REMEMBERED`].
struct Remembered<K>(Recent<K, ()>);

impl<K: Ord> Default for Remembered<K> {
    fn default() -> Self {
        Remembered(Recent::new(CHECKED_REMEMBERED, CHECKED_REMEMBERED_MAX))
    }
}

impl<K: Ord> Remembered<K> {
    fn contains(&self, key: &K, now: Instant) -> bool {
        self.0.get(key, now).is_some()
    }

    fn add(&mut self, key: K, now: Instant) {
        self.0.insert(key, (), now);
    }
}

/// The result of [`Memory::verify`].
pub(super) enum Outcome {
    Wrong,
    Right,
    /// Right, and there was no proof of it before.
    NewProof,
}

impl Memory {
    pub(super) fn new() -> Memory {
        Memory {
            verified: VerifiedPasswords::new(),
            key: random_key(),
            attempts: Mutex::default(),
            hashing: Mutex::default(),
            hashed: Condvar::new(),
            slow_hashes: AtomicU64::new(0),
            previous_logins: AtomicU64::new(0),
        }
    }

    /// Returns the hash that an accepted password matches, and notes it if it is the user's previous one. A slow hash has a proof by then.
    pub(super) fn note_login(&self, Check { user, proofs, password, .. }: &Check) -> HashId {
        let is_of = |hash: &Verifier| {
            if hash.is_fast() { hash.verify(password) } else { self.verified.proves(user, hash, password) }
        };
        if let Some(previous) = &proofs.previous
            && is_of(&previous.hash)
            && !proofs.own.as_deref().is_some_and(is_of)
        {
            self.note_previous(user, previous);
            return HashId::of(&previous.hash);
        }
        proofs.own.as_deref().map(HashId::of).unwrap_or_default()
    }

    pub(super) fn note_previous(&self, user: &str, previous: &Previous) {
        self.previous_logins.fetch_add(1, Ordering::Relaxed);
        previous.log_use(user);
    }

    /// Identifies user, password and hashes, so that a changed password file and the end of a previous password are noticed.
    pub(super) fn tag(&self, user: &str, proofs: &Proofs, password: &[u8]) -> Tag {
        let Some(key) = &self.key else { return Tag::default() };
        let mut hashes = proofs.accepted().map(|hash| hash.fingerprint());
        let (own, previous) = (hashes.next().unwrap_or_default(), hashes.next().unwrap_or_default());
        keyed_tag(key, &[user.as_bytes(), &own, &previous, password])
    }

    /// Whether a password is accepted without waiting. Fast enough for a worker.
    pub(super) fn recognizes(&self, client: ClientKey, check: &Check, now: Instant) -> bool {
        if self.key.is_none() || check.proofs.hashes().next().is_none() {
            return false;
        }
        let attempts = lock(&self.attempts);
        if attempts.right_from.contains(&(client.0, check.tag), now) {
            return true;
        }
        let is_guessing = attempts.guesses.count(&client, now) > CHECK_FAILURES_FREE;
        drop(attempts);
        if !is_guessing && (self.proves(check) || check.proofs.verify_fast(&check.password)) {
            self.note_right(client.0, check.tag, now);
            return true;
        }
        let mut attempts = lock(&self.attempts);
        if !attempts.compared.contains(&check.tag, now) {
            attempts.guesses.add(client, now);
            if !is_guessing {
                attempts.compared.add(check.tag, now);
            }
        }
        false
    }

    pub(super) fn note_right(&self, address: Option<IpAddr>, tag: Tag, now: Instant) {
        lock(&self.attempts).right_from.add((address, tag), now);
    }

    pub(super) fn proves(&self, check: &Check) -> bool {
        check.proofs.accepted().any(|hash| self.verified.proves(&check.user, hash, &check.password))
    }

    /// Hashes a password, unless the result is known or another thread is about to know it.
    ///
    /// A password that contradicts a proof is hashed too: a faster refusal would tell that the user exists.
    pub(super) fn verify(&self, check: &Check, is_of_file: bool, now: Instant) -> Outcome {
        let Check { user, proofs, password, tag } = check;
        let waited = self.hashed.wait_while(lock(&self.hashing), |hashing| hashing.running.contains(tag));
        let mut hashing = waited.unwrap_or_else(PoisonError::into_inner);
        if self.proves(check) || self.key.is_some() && hashing.right.contains(tag, now) {
            return Outcome::Right;
        }
        if self.key.is_some() && hashing.wrong.contains(tag, now) {
            return Outcome::Wrong;
        }
        hashing.running.insert(*tag);
        drop(hashing);

        let (outcome, was_slow) = match proofs.find(password, |_| true) {
            Some(hash) if hash.is_fast() => (Outcome::Right, false),
            Some(hash) if is_of_file && self.verified.add(user, hash, password) => (Outcome::NewProof, true),
            Some(_) => (Outcome::Right, true),
            None => (Outcome::Wrong, proofs.hashes().any(|hash| !hash.is_fast())),
        };
        self.slow_hashes.fetch_add(u64::from(was_slow), Ordering::Relaxed);

        let mut hashing = lock(&self.hashing);
        hashing.running.remove(tag);
        if was_slow && matches!(outcome, Outcome::Wrong) {
            hashing.wrong.add(*tag, now);
        } else if was_slow && !is_of_file {
            hashing.right.add(*tag, now);
        }
        self.hashed.notify_all();
        outcome
    }
}

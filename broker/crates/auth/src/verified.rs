//! Proofs that a password has matched a slow hash, by which any node recognizes it for the cost of one HMAC.
//!
//! A proof is an HMAC of the user name, the hash in the password file and the password. It is worthless once that hash changes, so it
//! needs no expiry. Each proof has a random key of its own, so nodes need not agree on one. A user has at most two proofs, for its
//! password and the previous one, so the password file bounds their number.
//!
//! Deliberately absent: storage, and `Debug`. With a proof and the file, a password can be guessed at the speed of an HMAC.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use aws_lc_rs::{constant_time, digest, hmac};
use mqtt_runtime::mutex::lock;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::checking::{Tag, keyed_tag};
use crate::limits::{PROOFS_PAGE_BYTES_MAX, PROOFS_PAGE_MAX};
use crate::passwords::{Passwords, Verifier, random};

/// Two nodes compare their proofs in so many buckets, and send only those that differ.
const BUCKETS: usize = 256;
/// A further proof of a user replaces its oldest.
const PROOFS_PER_USER_MAX: usize = 2;

/// The proofs that this node has made or learnt.
pub struct VerifiedPasswords {
    /// Tells this process's positions from those of an earlier one.
    process: u64,
    table: Mutex<Table>,
    /// The number of the newest proof.
    newest: watch::Sender<u64>,
    catching_up: watch::Sender<bool>,
}

/// How far the proofs of a node have been read. The default is their beginning.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Position {
    process: u64,
    number: u64,
}

/// Some proofs for another node.
#[derive(Serialize, Deserialize)]
pub struct Page {
    proofs: Vec<Proof>,
    /// Where the next page begins.
    pub next: Position,
    /// There are proofs behind it.
    pub has_more: bool,
}

#[derive(Clone, Serialize, Deserialize)]
struct Proof {
    user: Arc<str>,
    /// See [`hash_id`].
    hash_id: u64,
    key: [u8; 16],
    tag: Tag,
}

struct Table {
    /// Numbered in the order of their arrival.
    proofs: BTreeMap<u64, Proof>,
    /// Those of each user, the oldest first.
    numbers: BTreeMap<Arc<str>, Vec<u64>>,
    /// The XOR of the hash ids in each bucket.
    checksums: [u64; BUCKETS],
}

impl VerifiedPasswords {
    pub(crate) fn new() -> VerifiedPasswords {
        let table = Table { proofs: BTreeMap::new(), numbers: BTreeMap::new(), checksums: [0; BUCKETS] };
        VerifiedPasswords {
            process: random().map_or(0, u64::from_be_bytes),
            table: Mutex::new(table),
            newest: watch::Sender::new(0),
            catching_up: watch::Sender::new(false),
        }
    }

    /// The number of proofs.
    pub fn count(&self) -> usize {
        lock(&self.table).proofs.len()
    }

    /// True while the node has yet to fetch the proofs of the others after its start.
    pub fn catching_up(&self) -> &watch::Sender<bool> {
        &self.catching_up
    }

    /// A summary of the proofs, for [`VerifiedPasswords::page`] of another node. No password goes into it.
    pub fn checksums(&self) -> Vec<u64> {
        lock(&self.table).checksums.to_vec()
    }

    /// Waits until a proof has arrived behind this position.
    pub async fn wait_for_more(&self, after: Position) {
        let after = self.number_at(after);
        // The sender lives as long as `self`.
        let _ = self.newest.subscribe().wait_for(|newest| *newest > after).await;
    }

    /// The next proofs, without those that a node with these checksums is known to have.
    pub fn page(&self, after: Position, checksums: &[u64]) -> Page {
        let table = lock(&self.table);
        let (mut proofs, mut bytes) = (Vec::new(), 0);
        let position = |number| Position { process: self.process, number };
        for (seen, (number, proof)) in table.proofs.range(self.number_at(after).saturating_add(1)..).enumerate() {
            if seen == PROOFS_PAGE_MAX || bytes >= PROOFS_PAGE_BYTES_MAX {
                return Page { proofs, next: position(number - 1), has_more: true };
            }
            if checksums.get(proof.bucket()) != Some(&table.checksums[proof.bucket()]) {
                bytes += size_of::<Proof>() + proof.user.len();
                proofs.push(proof.clone());
            }
        }
        Page { proofs, next: position(*self.newest.borrow()), has_more: false }
    }

    /// Forgets the proofs of changed and removed passwords, in one page. Returns where the next begins.
    pub fn prune(&self, after: Position, passwords: &Passwords) -> Option<Position> {
        let page = self.page(after, &[]);
        for outdated in page.proofs.iter().filter(|proof| !proof.is_for(passwords)) {
            let mut table = lock(&self.table);
            if let Some(number) = table.number_of(outdated) {
                table.remove(number);
            }
        }
        page.has_more.then_some(page.next)
    }

    /// Keeps those proofs of another node that are for this password file. Returns the users of the new ones.
    pub(crate) fn learn(&self, page: Page, passwords: &Passwords) -> Vec<Arc<str>> {
        let current = page.proofs.into_iter().filter(|proof| proof.is_for(passwords));
        current.filter(|proof| self.insert(proof)).map(|proof| proof.user).collect()
    }

    /// Records that `password` has matched `hash`. Returns whether that is new.
    pub(crate) fn add(&self, user: &str, hash: &Verifier, password: &[u8]) -> bool {
        let Ok(key) = random::<16>() else { return false };
        let tag = tag(&key, user, hash, password);
        self.insert(&Proof { user: user.into(), hash_id: hash_id(user, hash), key, tag })
    }

    /// Whether there is a proof that `password` matches `hash`.
    pub(crate) fn proves(&self, user: &str, hash: &Verifier, password: &[u8]) -> bool {
        let proofs: Vec<_> = lock(&self.table).of(user).map(|(_, proof)| (proof.key, proof.tag)).collect();
        proofs
            .iter()
            .any(|(key, known)| constant_time::verify_slices_are_equal(&tag(key, user, hash, password), known).is_ok())
    }

    fn insert(&self, proof: &Proof) -> bool {
        let mut table = lock(&self.table);
        if table.number_of(proof).is_some() {
            return false;
        }
        if let Some(numbers) = table.numbers.get(&proof.user).filter(|numbers| numbers.len() >= PROOFS_PER_USER_MAX) {
            let oldest = numbers[0];
            table.remove(oldest);
        }
        let number = *self.newest.borrow() + 1;
        table.checksums[proof.bucket()] ^= proof.hash_id;
        table.numbers.entry(proof.user.clone()).or_default().push(number);
        table.proofs.insert(number, proof.clone());
        self.newest.send_replace(number);
        true
    }

    fn number_at(&self, position: Position) -> u64 {
        if position.process == self.process { position.number } else { 0 }
    }
}

impl Table {
    fn of(&self, user: &str) -> impl Iterator<Item = (&u64, &Proof)> {
        self.numbers.get(user).into_iter().flatten().filter_map(|number| self.proofs.get_key_value(number))
    }

    /// The number of a proof of the same, with whichever key.
    fn number_of(&self, proof: &Proof) -> Option<u64> {
        self.of(&proof.user).find(|(_, known)| known.hash_id == proof.hash_id).map(|(number, _)| *number)
    }

    fn remove(&mut self, number: u64) {
        let Some(proof) = self.proofs.remove(&number) else { return };
        self.checksums[proof.bucket()] ^= proof.hash_id;
        let mut numbers = self.numbers.remove(&proof.user).unwrap_or_default();
        numbers.retain(|other| *other != number);
        if !numbers.is_empty() {
            self.numbers.insert(proof.user, numbers);
        }
    }
}

impl Proof {
    fn is_for(&self, passwords: &Passwords) -> bool {
        let previous = passwords.previous_of(&self.user).map(|previous| &previous.hash);
        let mut hashes = passwords.password_of(&self.user).into_iter().chain(previous);
        hashes.any(|hash| hash_id(&self.user, hash) == self.hash_id)
    }

    fn bucket(&self) -> usize {
        self.hash_id as usize % BUCKETS
    }
}

/// Names a line of the password file. It decides which proofs are kept and sent, and never whether a password is right.
fn hash_id(user: &str, hash: &Verifier) -> u64 {
    let line = [user.as_bytes(), b":", &hash.fingerprint()].concat();
    u64::from_be_bytes(digest::digest(&digest::SHA256, &line).as_ref().first_chunk().copied().unwrap_or_default())
}

fn tag(key: &[u8], user: &str, hash: &Verifier, password: &[u8]) -> Tag {
    keyed_tag(&hmac::Key::new(hmac::HMAC_SHA256, key), &[user.as_bytes(), &hash.fingerprint(), password])
}

#[cfg(test)]
mod tests;

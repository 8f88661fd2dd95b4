//! Keeps the previous password of a user valid for `previousPasswordSeconds`. Pure.
//!
//! The brokers' password file has it, with its end, behind the user's hash. So it outlasts a restart of the operator, and brokers end it
//! without one.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::{Verdicts, password_hash::GIVEN_HASH_BYTES_MAX, tell::has_stored_hash};
use crate::broker::build::{PREVIOUS_SEPARATOR, StoredUser};

/// What a previous password adds to a line, at most.
pub(super) const PREVIOUS_BYTES_MAX: usize = GIVEN_HASH_BYTES_MAX + 32;

/// Adds the previous passwords to the hashes of the accounts.
pub(super) fn keep_previous(verdicts: &mut Verdicts, stored: &BTreeMap<&str, StoredUser<'_>>, now: Timestamp) {
    for (user, verdict) in verdicts {
        // A new user does not inherit the password of a deleted one with the same name.
        let seconds = user.spec.previous_password_seconds.filter(|_| has_stored_hash(user));
        let (Some(seconds), Ok(account)) = (seconds, verdict) else { continue };
        let Some(stored) = stored.get(account.name.as_str()).filter(|_| !account.hash.is_empty()) else { continue };
        let latest = now.as_second().saturating_add(seconds);
        let previous = if stored.hash == account.hash { stored.previous } else { Some((latest, stored.hash)) };
        let shortened = previous.map(|(until, hash)| (until.min(latest), hash));
        if let Some((until, hash)) = shortened.filter(|(until, _)| *until > now.as_second()) {
            account.hash.push_str(&format!("{PREVIOUS_SEPARATOR}{until}:{hash}"));
        }
    }
}

//! The password that a user had before a rotation, which stays valid for a while. It follows the hash, where Mosquitto and release 0.3
//! ignore it. `UNTIL` is in seconds since 1970:
//!
//! ```text
//! USER:HASH:previous:UNTIL:PREVIOUS_HASH[:PREVIOUS_SCRAM_VERIFIER]
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::{Verifier, split_entry};
use crate::lines::{entries, lines};
use crate::scram::{METHOD, ScramVerifier};
use crate::wall_time;

/// Stands between a hash and the previous password.
const SEPARATOR: &str = ":previous:";

/// A user's previous password.
#[derive(Debug)]
pub(crate) struct Previous {
    pub(crate) hash: Arc<Verifier>,
    pub(crate) scram: Option<ScramVerifier>,
    until: u64,
    is_logged: AtomicBool,
}

impl Previous {
    /// That of a stored user, for one login. The source logs its use.
    pub(crate) fn of(hash: Verifier) -> Previous {
        Previous { hash: Arc::new(hash), scram: None, until: u64::MAX, is_logged: true.into() }
    }

    /// Reads it from what a line has behind the user name. `Some(None)`: the line has a damaged one.
    pub(super) fn parse(fields: &str) -> Option<Option<Previous>> {
        let parse = |text: &str| {
            let (until, hashes) = text.split_once(':')?;
            let (hash, scram) = hashes.split_at(hashes.find(METHOD).unwrap_or(hashes.len()));
            let scram = if scram.is_empty() { None } else { Some(ScramVerifier::parse(scram)?) };
            let hash = match hash.trim_end_matches(':') {
                "" => Verifier::Scram(scram.clone()?),
                hash => Verifier::parse(hash)?,
            };
            Some(Previous { hash: Arc::new(hash), scram, until: until.parse().ok()?, is_logged: false.into() })
        };
        fields.split_once(SEPARATOR).map(|(_, text)| parse(text))
    }

    pub(super) fn is_valid(&self) -> bool {
        self.time_left().is_some()
    }

    /// `None` if it has expired.
    pub(super) fn time_left(&self) -> Option<Duration> {
        Duration::from_secs(self.until).checked_sub(wall_time()).filter(|left| !left.is_zero())
    }

    /// Names the user in the log, once until the file is read again.
    pub(crate) fn log_use(&self, user: &str) {
        if !self.is_logged.swap(true, Ordering::Relaxed) {
            let seconds_left = self.until.saturating_sub(wall_time().as_secs());
            tracing::info!(user, seconds_left, "a client has logged in with the previous password");
        }
    }
}

/// The password of a user as a file spells it, for a rotation.
#[derive(Default)]
pub struct WrittenPassword<'a> {
    /// What the last line with a hash has behind the user name.
    fields: Option<&'a str>,
    scram: Option<ScramVerifier>,
}

impl<'a> WrittenPassword<'a> {
    /// Those of all users in the text of a password file.
    pub fn all_in(text: &'a str) -> BTreeMap<&'a str, WrittenPassword<'a>> {
        let mut all: BTreeMap<&str, WrittenPassword<'_>> = BTreeMap::new();
        let written = entries(text).filter_map(|(_, entry)| split_entry(entry));
        for (user, fields) in written.filter(|(_, fields)| !fields.is_empty()) {
            let password = all.entry(user).or_default();
            match ScramVerifier::parse(fields) {
                Some(scram) => password.scram = Some(scram),
                None => password.fields = Some(fields),
            }
        }
        all
    }

    /// Whether the password before this one is still valid.
    pub fn has_previous(&self) -> bool {
        self.fields.and_then(Previous::parse).flatten().is_some_and(|previous| previous.is_valid())
    }

    /// Adds this password, as the previous one for so many seconds, to the `new_lines` of the user's new `password`.
    pub fn keep_in(&self, new_lines: &str, user: &str, password: &[u8], seconds: u64) -> String {
        let (first, new_scram) = new_lines.split_once('\n').unwrap_or((new_lines, ""));
        let hash = self.fields.and_then(|fields| fields.split(':').next()).map(|hash| hash.trim_end().to_owned());
        let hashes: Vec<String> = hash.into_iter().chain(self.scram.as_ref().map(ToString::to_string)).collect();
        // An exchange names its salt before the client proves a password, so both verifiers need the same.
        let scram = self.scram.as_ref().map(|scram| format!("{user}:{}\n", scram.for_password(password)));
        let until = wall_time().as_secs().saturating_add(seconds);
        format!("{first}{SEPARATOR}{until}:{}\n{}", hashes.join(":"), scram.as_deref().unwrap_or(new_scram))
    }
}

/// The text of a password file without the previous passwords of the users that are `chosen`, and how many it had.
pub fn without_previous(text: &str, is_chosen: impl Fn(&str) -> bool) -> (String, usize) {
    let (mut rest, mut removed) = (String::new(), 0);
    for line in lines(text) {
        let is_due = split_entry(line).is_some_and(|(user, _)| !user.starts_with('#') && is_chosen(user));
        let cut = line.split_once(SEPARATOR).filter(|_| is_due);
        removed += usize::from(cut.is_some());
        rest.extend([cut.map_or(line, |(kept, _)| kept), "\n"]);
    }
    (rest, removed)
}

#[cfg(test)]
mod tests;

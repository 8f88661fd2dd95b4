//! The settings `queues`: the limits of each queue, classes of sessions with other limits, and the limits of each shard. They belong
//! to the whole cluster and are set through the log, since they decide what every replica stores.
//!
//! The doc comments of [`QueueClass`] and [`ShardLimits`] are text of the configuration reference. Deliberately absent: the handling
//! of a full queue (`overflow`).

use std::ops::RangeInclusive;
use std::sync::Arc;

use mqtt_model::pattern::pattern_matches;
use serde::{Deserialize, Serialize};

use mqtt_model::flow::Amount;

use crate::limits;

/// What happens to a message for a queue that is at its own `messages_max` or `bytes_max`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Overflow {
    /// Remove the oldest messages that were not sent to the client.
    #[default]
    DropOldest,
    /// Do not queue the new message; its publisher gets a success.
    DropNewest,
    /// Do not acknowledge the new message: its publisher gets an error (0x97), or before MQTT 5.0 waits for room.
    Refuse,
}

/// The limits of queues and shards in the whole cluster. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default = "QueuePolicy::unlimited")]
pub struct QueuePolicy {
    /// What happens to a message for a queue that is at one of the next two limits.
    pub overflow: Overflow,
    /// Messages in the queue of one persistent session. Messages that may have been sent to a connected client do not count.
    pub messages_max: u64,
    /// Size of their topics, properties and payloads together, with 64 bytes for each.
    pub bytes_max: u64,
    /// Sessions with other limits. The first class that matches applies.
    pub classes: Arc<[QueueClass]>,
    /// The limits of each shard.
    pub per_shard: ShardLimits,
}

/// Sessions whose queues have limits of their own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QueueClass {
    /// Name of the class in the sessions API and in the log: up to 63 letters, digits, `-` and `_`.
    /// Default: required.
    /// Reload: yes.
    pub name: String,
    /// Pattern for the user of the session's latest connection: up to 128 characters, `*` for any text. Anonymous clients never match.
    /// Default: every client.
    /// Reload: yes.
    pub user: Option<String>,
    /// Pattern for the client id, in the same form. A class needs at least one pattern; with two, both must match.
    /// Default: every client id.
    /// Reload: yes.
    pub client_id: Option<String>,
    /// What happens at the `messages_max` or `bytes_max` of its queues.
    /// Default: as `queues.overflow`.
    /// Reload: yes.
    pub overflow: Option<Overflow>,
    /// Messages in one queue.
    /// Default: as `queues.messages_max`.
    /// Range: 1 to 1000000000000000.
    /// Reload: yes.
    pub messages_max: Option<u64>,
    /// Size of those messages together.
    /// Default: as `queues.bytes_max`.
    /// Range: 1 to 1000000000000000.
    /// Reload: yes.
    pub bytes_max: Option<u64>,
}

/// The limits of each shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default = "ShardLimits::unlimited")]
pub struct ShardLimits {
    /// Client ids in one shard: persistent sessions and connected clients. Further ones are refused (0x97).
    /// Default: `2000000`.
    /// Range: 100 to 8000000.
    /// Reload: yes.
    pub sessions_max: u64,
    /// Size of the persistent sessions of one shard: client ids and topic filters, with 1024 bytes for each.
    /// Default: `4294967296`.
    /// Range: 1048576 to 8589934592.
    /// Reload: yes.
    pub sessions_bytes_max: u64,
    /// Retained messages in one shard. Further ones get 0x97, or wait before MQTT 5.0.
    /// Default: `500000`.
    /// Range: 100 to 5000000.
    /// Reload: yes.
    pub retained_messages_max: u64,
    /// Size of the retained messages of one shard, with topics and properties.
    /// Default: `134217728`.
    /// Range: 1048576 to 1073741824.
    /// Reload: yes.
    pub retained_bytes_max: u64,
    /// Size of all queues of one shard; a message in several queues counts once. At the limit, publishers wait. The default stands for what the
    /// disks have room for.
    /// Default: `1000000000000000`.
    /// Range: 16777216 to 1000000000000000.
    /// Reload: yes.
    pub queue_bytes_max: u64,
}

/// A wrong value in a [`QueuePolicy`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{key}: {value}: {remedy}")]
pub struct PolicyError {
    /// Path of the setting.
    pub key: String,
    /// The wrong value.
    pub value: String,
    /// The remedy.
    pub remedy: String,
}

/// The limits in force for one queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueLimits {
    /// What happens at a limit.
    pub overflow: Overflow,
    /// Messages in the queue.
    pub messages_max: u64,
    /// Size of those messages.
    pub bytes_max: u64,
}

/// The position of a class in [`QueuePolicy::classes`], from 1; 0 for sessions without a class.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClassNumber(u8);

impl ClassNumber {
    /// No class has this number, so it is never protected.
    pub(crate) const NOBODY: ClassNumber = ClassNumber(limits::QUEUE_CLASSES_MAX as u8 + 1);
}

/// A set of [`ClassNumber`]s.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClassSet(u64);

const _: () = assert!(limits::QUEUE_CLASSES_MAX + 1 < u64::BITS as usize);

impl ClassSet {
    /// All classes of sessions.
    pub(crate) const ALL: ClassSet = ClassSet((1 << ClassNumber::NOBODY.0) - 1);

    pub(crate) fn contains(self, class: ClassNumber) -> bool {
        (self.0 >> class.0) & 1 == 1
    }
}

impl Default for QueuePolicy {
    fn default() -> Self {
        QueuePolicy {
            overflow: Overflow::default(),
            messages_max: limits::SESSION_QUEUE_ITEMS_MAX as u64,
            bytes_max: limits::SESSION_QUEUE_BYTES_MAX as u64,
            classes: Arc::default(),
            per_shard: ShardLimits::default(),
        }
    }
}

impl QueuePolicy {
    /// The policy for keys that nobody has set: only the disk limits a queue. [`QueuePolicy::default`] is the policy of a log that has
    /// set none, and that of clusters before version 4.
    pub fn unlimited() -> QueuePolicy {
        let (messages_max, bytes_max, per_shard) = (limits::UNLIMITED, limits::UNLIMITED, ShardLimits::unlimited());
        QueuePolicy { messages_max, bytes_max, per_shard, ..QueuePolicy::default() }
    }

    /// Checks all values.
    ///
    /// # Errors
    /// The first wrong value.
    pub fn check(&self) -> Result<(), PolicyError> {
        check_queue("queues", Some(self.messages_max), Some(self.bytes_max))?;
        if self.classes.len() > limits::QUEUE_CLASSES_MAX {
            let remedy = format!("list at most {} classes", limits::QUEUE_CLASSES_MAX);
            return wrong("queues", "classes", self.classes.len(), &remedy);
        }
        for (index, class) in self.classes.iter().enumerate() {
            let path = format!("queues.classes[{index}]");
            class.check(&path)?;
            if self.classes.iter().take(index).any(|earlier| earlier.name == class.name) {
                return wrong(&path, "name", &class.name, "give each class a name of its own");
            }
        }
        self.per_shard.check()
    }

    /// The first class that matches a session.
    pub(crate) fn classify(&self, user: Option<&str>, client_id: &str) -> ClassNumber {
        let found = self.numbered().find(|(_, class)| class.matches(user, client_id));
        found.map(|(number, _)| number).unwrap_or_default()
    }

    pub(crate) fn class(&self, number: ClassNumber) -> Option<&QueueClass> {
        self.classes.get(usize::from(number.0.checked_sub(1)?))
    }

    pub(crate) fn limits(&self, number: ClassNumber) -> QueueLimits {
        let class = self.class(number);
        QueueLimits {
            overflow: class.and_then(|class| class.overflow).unwrap_or(self.overflow),
            messages_max: class.and_then(|class| class.messages_max).unwrap_or(self.messages_max),
            bytes_max: class.and_then(|class| class.bytes_max).unwrap_or(self.bytes_max),
        }
    }

    /// The classes with protected queues, which never drop a stored message to make room.
    pub(crate) fn protected(&self) -> ClassSet {
        let all = self.numbered().map(|(number, _)| number).chain([ClassNumber::default()]);
        let protected = all.filter(|number| self.limits(*number).overflow != Overflow::DropOldest);
        ClassSet(protected.fold(0, |set, number| set | (1 << number.0)))
    }

    /// Whether any queue has a limit at which it refuses messages.
    pub(crate) fn has_refusing_limit(&self) -> bool {
        let mut all =
            self.numbered().map(|(number, _)| number).chain([ClassNumber::default()]).map(|number| self.limits(number));
        all.any(|of| of.overflow == Overflow::Refuse && of.messages_max.min(of.bytes_max) < limits::UNLIMITED)
    }

    fn numbered(&self) -> impl Iterator<Item = (ClassNumber, &QueueClass)> {
        (1..=limits::QUEUE_CLASSES_MAX as u8).map(ClassNumber).zip(self.classes.iter())
    }
}

impl QueueClass {
    fn matches(&self, user: Option<&str>, client_id: &str) -> bool {
        self.user.as_ref().is_none_or(|pattern| user.is_some_and(|user| pattern_matches(pattern, user)))
            && self.client_id.as_ref().is_none_or(|pattern| pattern_matches(pattern, client_id))
    }

    fn check(&self, path: &str) -> Result<(), PolicyError> {
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
        if !(1..=limits::QUEUE_CLASS_NAME_LENGTH_MAX).contains(&self.name.len()) || !self.name.chars().all(is_plain) {
            let remedy = format!("use 1 to {} letters, digits, '-' and '_'", limits::QUEUE_CLASS_NAME_LENGTH_MAX);
            return wrong(path, "name", &self.name, &remedy);
        }
        if self.user.is_none() && self.client_id.is_none() {
            return wrong(path, "name", &self.name, "the class has no pattern; set user, client_id or both");
        }
        for (key, pattern) in [("user", &self.user), ("client_id", &self.client_id)] {
            let max = limits::QUEUE_CLASS_PATTERN_LENGTH_MAX;
            if let Some(pattern) = pattern.as_ref().filter(|pattern| !(1..=max).contains(&pattern.chars().count())) {
                return wrong(path, key, pattern, &format!("use 1 to {max} characters"));
            }
        }
        check_queue(path, self.messages_max, self.bytes_max)
    }
}

impl Default for ShardLimits {
    fn default() -> Self {
        ShardLimits {
            sessions_max: limits::SHARD_SESSIONS_MAX as u64,
            sessions_bytes_max: limits::SHARD_SESSIONS_BYTES_MAX as u64,
            retained_messages_max: limits::SHARD_RETAINED_ITEMS_MAX as u64,
            retained_bytes_max: limits::SHARD_RETAINED_BYTES_MAX as u64,
            queue_bytes_max: limits::SHARD_QUEUE_BYTES_MAX as u64,
        }
    }
}

impl ShardLimits {
    /// The limits for keys that nobody has set, as in [`QueuePolicy::unlimited`].
    pub fn unlimited() -> ShardLimits {
        ShardLimits { queue_bytes_max: limits::UNLIMITED, ..ShardLimits::default() }
    }

    pub(crate) fn sessions(&self) -> Amount {
        Amount { items: self.sessions_max as usize, bytes: self.sessions_bytes_max as usize }
    }

    pub(crate) fn retained(&self) -> Amount {
        Amount { items: self.retained_messages_max as usize, bytes: self.retained_bytes_max as usize }
    }

    pub(crate) fn queue_bytes(&self) -> usize {
        self.queue_bytes_max as usize
    }

    fn check(&self) -> Result<(), PolicyError> {
        let ranges = [
            ("sessions_max", self.sessions_max, limits::SHARD_SESSIONS_RANGE),
            ("sessions_bytes_max", self.sessions_bytes_max, limits::SHARD_SESSIONS_BYTES_RANGE),
            ("retained_messages_max", self.retained_messages_max, limits::SHARD_RETAINED_ITEMS_RANGE),
            ("retained_bytes_max", self.retained_bytes_max, limits::SHARD_RETAINED_BYTES_RANGE),
            ("queue_bytes_max", self.queue_bytes_max, *limits::SHARD_QUEUE_BYTES_RANGE.start()..=limits::UNLIMITED),
        ];
        ranges.into_iter().try_for_each(|(key, value, range)| within("queues.per_shard", key, Some(value), range))
    }
}

fn check_queue(path: &str, messages_max: Option<u64>, bytes_max: Option<u64>) -> Result<(), PolicyError> {
    within(path, "messages_max", messages_max, 1..=limits::UNLIMITED)?;
    within(path, "bytes_max", bytes_max, 1..=limits::UNLIMITED)
}

fn within(path: &str, key: &str, value: Option<u64>, range: RangeInclusive<u64>) -> Result<(), PolicyError> {
    match value.filter(|value| !range.contains(value)) {
        Some(value) => wrong(path, key, value, &format!("choose from {} to {}", range.start(), range.end())),
        None => Ok(()),
    }
}

pub(crate) fn wrong(path: &str, key: &str, value: impl std::fmt::Display, remedy: &str) -> Result<(), PolicyError> {
    Err(PolicyError { key: format!("{path}.{key}"), value: value.to_string(), remedy: remedy.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_any_text_and_the_whole_text_must_match() {
        for (pattern, text) in [("a", "a"), ("*", ""), ("a*", "a"), ("*ä", "bä"), ("a**b", "ab"), ("a*b*c*d", "acbbcd")]
        {
            assert!(pattern_matches(pattern, text), "{pattern} {text}");
        }
        for (pattern, text) in [("a", "ab"), ("a*", "ba"), ("*a", "ab"), ("a*a", "a"), ("*b*c*", "cb"), ("*b*b", "b")] {
            assert!(!pattern_matches(pattern, text), "{pattern} {text}");
        }
        // Matching that goes back and tries again would never finish this one.
        assert!(!pattern_matches(&("*a".repeat(60) + "*b*"), &"a".repeat(65_535)));
    }

    #[test]
    fn a_wrong_class_is_named_with_its_remedy() {
        let class = |name: &str| QueueClass { name: name.into(), user: Some("u".into()), ..QueueClass::default() };
        let check =
            |classes: Vec<QueueClass>| QueuePolicy { classes: classes.into(), ..QueuePolicy::default() }.check();
        let many = |count: usize| (0..count).map(|number| class(&number.to_string())).collect::<Vec<_>>();
        assert_eq!(check(many(limits::QUEUE_CLASSES_MAX)), Ok(()));
        for (classes, words) in [
            (many(limits::QUEUE_CLASSES_MAX + 1), "queues.classes: 33: list at most 32"),
            (vec![class("a"), class("a")], "queues.classes[1].name: a: give each"),
            (vec![class("a b")], "letters"),
            (vec![class(&"a".repeat(64))], "1 to 63"),
            (vec![QueueClass { user: None, ..class("a") }], "no pattern"),
            (vec![QueueClass { client_id: Some("x".repeat(129)), ..class("a") }], "1 to 128"),
        ] {
            let error = check(classes).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}

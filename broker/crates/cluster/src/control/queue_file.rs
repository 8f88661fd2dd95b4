//! How the section `queues` of each node's configuration file changes the one policy of the cluster.
//!
//! The admin API sets that policy too, and files may differ. So the last edit of a key holds: the control state remembers each node's
//! keys, and a node changes only those that differ from its own record. Deliberately absent: when a node compares them (`mqtt-node`).

use std::collections::BTreeMap;

use mqtt_model::encoding::encoded;
use mqtt_model::identity::stable_hash;
use mqtt_shard::limits::UNLIMITED;
use mqtt_shard::{Overflow, QueueClass, QueuePolicy, policy_record};
use serde::{Deserialize, Serialize};

use crate::control::capabilities::Capabilities;
use crate::control::state::{Control, ControlAnswer};

/// A key of the section.
struct Key {
    name: &'static str,
    digest: fn(&QueuePolicy) -> u64,
    /// From the first policy to the second.
    copy: fn(&QueuePolicy, &mut QueuePolicy),
}

macro_rules! keys {
    ($($first:ident $(.$second:ident)?),*) => {
        [$(Key {
            name: concat!(stringify!($first) $(, ".", stringify!($second))?),
            digest: |policy| stable_hash(&encoded(&policy.$first$(.$second)?)),
            copy: |from, to| to.$first$(.$second)?.clone_from(&from.$first$(.$second)?),
        }),*]
    };
}

const KEYS: [Key; 9] = keys![
    overflow,
    messages_max,
    bytes_max,
    classes,
    per_shard.sessions_max,
    per_shard.sessions_bytes_max,
    per_shard.retained_messages_max,
    per_shard.retained_bytes_max,
    per_shard.queue_bytes_max
];

/// The keys that a file has, each with a digest of its value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrittenKeys(BTreeMap<String, u64>);

/// A node's file, and what its process knows of earlier contents.
#[derive(Clone, Debug)]
pub struct QueueFile {
    /// The values, with defaults for the keys that the file lacks.
    pub policy: QueuePolicy,
    /// The keys that it has.
    pub keys: WrittenKeys,
    /// The keys that the process has applied last, or else started with.
    pub earlier_keys: WrittenKeys,
    /// Whether the process has applied them.
    pub has_applied: bool,
}

/// The command that sets the policy together with a node's record, so that no crash applies an edit twice or never.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueEdit {
    /// [`Control::version`] that it was computed from.
    pub checked: u64,
    /// Name of the node, which outlasts its disk.
    pub node: String,
    /// The keys of its file.
    pub keys: WrittenKeys,
    /// The new policy of the cluster.
    #[serde(with = "policy_record")]
    pub queues: QueuePolicy,
}

impl WrittenKeys {
    /// Those keys of a file's policy that it has. `is_written` gets paths such as `per_shard.sessions_max`.
    pub fn new(policy: &QueuePolicy, is_written: impl Fn(&str) -> bool) -> WrittenKeys {
        let written = KEYS.iter().filter(|key| is_written(key.name));
        WrittenKeys(written.map(|key| (key.name.to_owned(), (key.digest)(policy))).collect())
    }

    /// The keys that were added, changed or removed since `earlier`.
    pub fn edited_since(&self, earlier: &WrittenKeys) -> Vec<&'static str> {
        KEYS.iter().map(|key| key.name).filter(|name| self.0.get(*name) != earlier.0.get(*name)).collect()
    }

    /// The written keys that have another value in a policy.
    pub fn differing_in(&self, policy: &QueuePolicy) -> Vec<&'static str> {
        WrittenKeys::new(policy, |name| self.0.contains_key(name)).edited_since(self)
    }
}

impl QueueFile {
    /// The policy that the cluster should have with this file of `node`. A founder's file has made the policy, so nothing in it is news.
    pub(crate) fn policy_for(&self, control: &Control, node: &str, has_founded: bool) -> QueuePolicy {
        let (records, mut policy) = (&control.queue_files, control.queues.clone());
        let is_written = |name: &str| self.keys.0.contains_key(name);
        if records.is_empty() && !self.has_applied {
            copy(&without_former_defaults(policy.clone()), &mut policy, |name| !is_written(name));
        }
        let is_known = records.contains_key(node) || records.values().any(|keys| *keys == self.keys);
        if !is_known && !has_founded && !self.has_applied {
            copy(&safer(&self.policy, &policy), &mut policy, is_written);
        }
        let edited = self.keys.edited_since(records.get(node).unwrap_or(&self.earlier_keys));
        copy(&self.policy, &mut policy, |name| edited.contains(&name));
        policy
    }
}

impl Control {
    pub(super) fn edit_queues(&mut self, edit: &QueueEdit) -> Result<bool, ControlAnswer> {
        if !self.cluster_version.has_queue_files() {
            return Err(ControlAnswer::Refused);
        }
        if edit.checked != self.version {
            return Err(ControlAnswer::Outdated);
        }
        self.queue_files.retain(|node, _| self.members.values().any(|member| member.name == *node));
        self.queue_files.insert(edit.node.clone(), edit.keys.clone());
        self.queues = edit.queues.clone();
        Ok(true)
    }
}

/// Lifts the limits that a cluster has got by default before cluster version 4.
///
/// No cluster knows the version that it was founded with. But such a policy has all three limits, so one that lacks any was set later and
/// on purpose, unless it still has the default of a shard.
pub(crate) fn without_former_defaults(mut policy: QueuePolicy) -> QueuePolicy {
    let former = QueuePolicy::default();
    let has_default_of_shard = policy.per_shard.queue_bytes_max == former.per_shard.queue_bytes_max;
    let limits = [
        (&mut policy.messages_max, former.messages_max),
        (&mut policy.bytes_max, former.bytes_max),
        (&mut policy.per_shard.queue_bytes_max, former.per_shard.queue_bytes_max),
    ];
    if has_default_of_shard || limits.iter().all(|(limit, _)| **limit != UNLIMITED) {
        limits.into_iter().filter(|(limit, former)| **limit == *former).for_each(|(limit, _)| *limit = UNLIMITED);
    }
    policy
}

/// For each key, the value that loses fewer messages. Without a record, nothing tells whether the file or the admin API had the last word.
fn safer(file: &QueuePolicy, in_force: &QueuePolicy) -> QueuePolicy {
    let mut policy = in_force.clone();
    if file.overflow == Overflow::Refuse {
        policy.overflow = Overflow::Refuse;
    }
    let refuses = |class: &QueueClass| class.overflow.unwrap_or(policy.overflow) == Overflow::Refuse;
    if policy.classes.is_empty() && file.classes.iter().all(refuses) {
        policy.classes = file.classes.clone();
    }
    policy.messages_max = policy.messages_max.max(file.messages_max);
    policy.bytes_max = policy.bytes_max.max(file.bytes_max);
    policy.per_shard.queue_bytes_max = policy.per_shard.queue_bytes_max.max(file.per_shard.queue_bytes_max);
    policy
}

fn copy(from: &QueuePolicy, to: &mut QueuePolicy, is_copied: impl Fn(&str) -> bool) {
    KEYS.iter().filter(|key| is_copied(key.name)).for_each(|key| (key.copy)(from, to));
}

#[cfg(test)]
mod tests;

//! A [`QueuePolicy`] as logs, snapshots and frames hold it; for `#[serde(with)]`.
//!
//! The policy is also a section of the configuration and a body of the admin API, where it may grow. These records never change: a
//! new setting fails to compile here until it has a command of its own, behind a cluster version.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::queue_policy::{Overflow, QueueClass, QueuePolicy, ShardLimits};

/// The fields of a [`QueuePolicy`], in their order.
type PolicyRecord = (OverflowRecord, u64, u64, Vec<ClassRecord>, ShardRecord);
/// The same of a [`QueueClass`].
type ClassRecord = (String, Option<String>, Option<String>, Option<OverflowRecord>, Option<u64>, Option<u64>);

#[derive(Serialize, Deserialize)]
struct ShardRecord(#[serde(with = "ShardFields")] ShardLimits);

#[derive(Serialize, Deserialize)]
#[serde(remote = "ShardLimits")]
struct ShardFields {
    sessions_max: u64,
    sessions_bytes_max: u64,
    retained_messages_max: u64,
    retained_bytes_max: u64,
    queue_bytes_max: u64,
}

#[derive(Serialize, Deserialize)]
enum OverflowRecord {
    DropOldest,
    DropNewest,
    Refuse,
}

/// Writes a policy in its stored form, for `#[serde(with)]`.
pub fn serialize<S: Serializer>(policy: &QueuePolicy, serializer: S) -> Result<S::Ok, S::Error> {
    let QueuePolicy { overflow, messages_max, bytes_max, classes, per_shard } = policy.clone();
    let class = |QueueClass { name, user, client_id, overflow, messages_max, bytes_max }| -> ClassRecord {
        (name, user, client_id, overflow.map(OverflowRecord::from), messages_max, bytes_max)
    };
    let classes = classes.iter().cloned().map(class).collect();
    let record: PolicyRecord = (overflow.into(), messages_max, bytes_max, classes, ShardRecord(per_shard));
    record.serialize(serializer)
}

/// Reads the stored form.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<QueuePolicy, D::Error> {
    let (overflow, messages_max, bytes_max, classes, ShardRecord(per_shard)) = PolicyRecord::deserialize(deserializer)?;
    let class = |(name, user, client_id, overflow, messages_max, bytes_max): ClassRecord| {
        let overflow = overflow.map(Overflow::from);
        QueueClass { name, user, client_id, overflow, messages_max, bytes_max }
    };
    let classes = classes.into_iter().map(class).collect();
    Ok(QueuePolicy { overflow: overflow.into(), messages_max, bytes_max, classes, per_shard })
}

impl From<Overflow> for OverflowRecord {
    fn from(overflow: Overflow) -> OverflowRecord {
        match overflow {
            Overflow::DropOldest => OverflowRecord::DropOldest,
            Overflow::DropNewest => OverflowRecord::DropNewest,
            Overflow::Refuse => OverflowRecord::Refuse,
        }
    }
}

impl From<OverflowRecord> for Overflow {
    fn from(record: OverflowRecord) -> Overflow {
        match record {
            OverflowRecord::DropOldest => Overflow::DropOldest,
            OverflowRecord::DropNewest => Overflow::DropNewest,
            OverflowRecord::Refuse => Overflow::Refuse,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_has_the_bytes_of_cluster_version_2() {
        let class = QueueClass {
            name: "n".into(),
            user: Some("u".into()),
            client_id: None,
            overflow: Some(Overflow::DropNewest),
            messages_max: Some(3),
            bytes_max: None,
        };
        let per_shard = ShardLimits {
            sessions_max: 4,
            sessions_bytes_max: 5,
            retained_messages_max: 6,
            retained_bytes_max: 7,
            queue_bytes_max: 8,
        };
        let policy = QueuePolicy {
            overflow: Overflow::Refuse,
            messages_max: 1,
            bytes_max: 2,
            classes: [class].into(),
            per_shard,
        };
        let bytes = [2, 1, 2, 1, 1, b'n', 1, 1, b'u', 0, 1, 1, 1, 3, 0, 4, 5, 6, 7, 8];
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        struct Stored(#[serde(with = "super")] QueuePolicy);
        let stored = Stored(policy);
        assert_eq!(postcard::to_stdvec(&stored).unwrap(), bytes);
        assert_eq!(postcard::from_bytes::<Stored>(&bytes).unwrap(), stored);
    }
}

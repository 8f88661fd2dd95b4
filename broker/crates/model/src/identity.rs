//! The ids that several modules use: of clients, nodes, shards, Raft groups and connections.
//!
//! Deliberately absent: how an id is created; randomness and files belong to `node`.

use std::fmt;
use std::hash::{BuildHasher, Hasher};
use std::sync::{Arc, OnceLock};

use foldhash::SharedSeed;
use foldhash::fast::FoldHasher;
use serde::{Deserialize, Serialize};

/// A client identifier as the client or the server chose it ([MQTT-3.1.3-5]).
pub type ClientId = Arc<str>;

/// The authenticated identity of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Principal {
    /// User name; `None` for an anonymous client.
    pub user: Option<Arc<str>>,
    /// A certificate or a signed token has proven the user, who then needs no entry in the password file.
    pub certified: bool,
}

/// The names of the sources of logins that have none in the configuration. Sessions and backups hold them, so they never change.
pub mod source {
    /// The password file, wherever it stands among the sources.
    pub const PASSWORD_FILE: &str = "auth.password_file";
    /// The second password file.
    pub const DEVICES: &str = "auth.devices.password_file";
    /// The stored users, whether they prove a password or a certificate.
    pub const STORED_USERS: &str = "auth.stored_users";
    /// The client certificates of all listeners.
    pub const CERTIFICATES: &str = "auth.certificates";
    /// Stands for anonymous clients in `auth.moved_users`.
    pub const ANONYMOUS: &str = "auth.anonymous";
}

/// A member of the cluster. The id is drawn at random when a data directory is first used, and stored there: a node
/// that has lost its disk is a new member, never an old voter that has forgotten its votes.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Display,
)]
#[display("{_0:016x}")]
pub struct NodeId(pub u64);

/// The number of a node's incarnation. It grows with every start, and whenever the cluster has declared the node unreachable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Incarnation(pub u64);

/// One incarnation of one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeIncarnation {
    /// Id of the node.
    pub node: NodeId,
    /// Number of the incarnation.
    pub incarnation: Incarnation,
}

/// A part of the replicated state. The number of shards is fixed when the cluster is bootstrapped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ShardId(pub u16);

impl ShardId {
    /// The shard that has the session of `client_id`, out of `shards`. The hash is part of the on-disk format: it never
    /// depends on the process.
    pub fn of_client(client_id: &str, shards: u16) -> ShardId {
        ShardId((stable_hash(client_id.as_bytes()) % u64::from(shards.max(1))) as u16)
    }

    /// The shard that has the retained message of `topic`. The presence of a client is retained beside its session.
    pub fn of_topic(topic: &str, shards: u16) -> ShardId {
        ShardId::of_client(crate::presence::client_id(topic).as_deref().unwrap_or(topic), shards)
    }
}

/// A Raft group of this cluster: the control group, or one shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct GroupId(pub u16);

impl GroupId {
    /// The control group: members, placement and settings.
    pub const CONTROL: GroupId = GroupId(0);

    /// The group that replicates `shard`.
    pub fn of_shard(shard: ShardId) -> GroupId {
        GroupId(shard.0 + 1)
    }

    /// The shard that this group replicates; `None` for the control group.
    pub fn shard(self) -> Option<ShardId> {
        self.0.checked_sub(1).map(ShardId)
    }
}

impl fmt::Display for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.shard() {
            None => f.write_str("control"),
            Some(shard) => write!(f, "shard {}", shard.0),
        }
    }
}

/// A client's connection, unique within an incarnation of its node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ConnectionId {
    /// The worker that owns the connection.
    pub worker: u16,
    /// Position in the worker's table.
    pub slot: u32,
    /// Distinguishes connections that used the same slot one after the other.
    pub generation: u32,
}

/// A hash that is the same in every process and version: FNV-1a with a final mix.
pub fn stable_hash(bytes: &[u8]) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for byte in bytes {
        hash ^= u64::from(*byte);
        hash = hash.wrapping_mul(0x0000_0100_0000_01b3);
    }
    hash ^= hash >> 33;
    hash = hash.wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash ^ (hash >> 33)
}

/// The hasher of the project's hash maps. It is keyed ([`HashSeed`]), since clients choose the keys. The order of
/// iteration never reaches the network or the log.
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyedHash;

impl BuildHasher for KeyedHash {
    type Hasher = FoldHasher<'static>;

    fn build_hasher(&self) -> Self::Hasher {
        HashSeed::get().hasher()
    }
}

/// A hash map with [`KeyedHash`].
pub type Map<K, V> = hashbrown::HashMap<K, V, KeyedHash>;

/// Hashes `bytes` with [`KeyedHash`].
#[inline]
pub fn keyed_hash(bytes: &[u8]) -> u64 {
    HashSeed::get().hash(bytes)
}

/// The key of the hashes: without it, clients could choose colliding strings and slow the broker down.
#[derive(Debug)]
pub struct HashSeed {
    first: u64,
    others: SharedSeed,
}

static HASH_SEED: OnceLock<HashSeed> = OnceLock::new();

/// Sets the key of this process's hashes to a number that clients cannot know. Without this call, hashes are the same
/// in every process, as simulations need. Only the first call counts, and nothing may have been hashed before it.
pub fn seed_hashes(seed: u64) {
    HASH_SEED.get_or_init(|| HashSeed::new(seed));
}

impl HashSeed {
    fn new(seed: u64) -> HashSeed {
        HashSeed { first: stable_hash(&seed.to_le_bytes()), others: SharedSeed::from_u64(seed) }
    }

    /// The key of this process.
    pub fn get() -> &'static HashSeed {
        HASH_SEED.get_or_init(|| HashSeed::new(0))
    }

    /// Hashes `bytes`.
    #[inline]
    pub fn hash(&self, bytes: &[u8]) -> u64 {
        let mut hasher = self.hasher();
        hasher.write(bytes);
        hasher.finish()
    }

    #[inline]
    fn hasher(&self) -> FoldHasher<'_> {
        FoldHasher::with_seed(self.first, &self.others)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shard_of_a_client_never_changes_between_versions() {
        assert_eq!(ShardId::of_client("sensor-1", 16), ShardId(7));
        assert_eq!(GroupId::of_shard(ShardId(3)).shard(), Some(ShardId(3)));
        assert_eq!(GroupId::CONTROL.shard(), None);
    }
}

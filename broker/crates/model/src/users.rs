//! Stored users and their roles. `docs/internals/users.md` says how they are kept and read.
//!
//! Logs, snapshots and backups hold these types, so neither their fields nor their names ever change.

pub mod cache;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::identity::ShardId;

/// What a name stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// A [`User`].
    User,
    /// A [`Role`].
    Role,
}

/// Names a record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Key {
    /// Users and roles may have the same names.
    pub kind: Kind,
    /// The name.
    pub name: Arc<str>,
}

/// A user or a role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Record {
    /// A user.
    User(User),
    /// A role.
    Role(Role),
}

/// What a shard has under a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// A record.
    Present(Record),
    /// A deleted user that may still have sessions.
    Deleting {
        /// It has logged in by certificate.
        leaves_tombstone: bool,
    },
    /// A deleted user of a certificate. A certificate needs no record, so without this it would be accepted again.
    Tombstone,
    /// Any other deleted user, which only an import looks at. A shard forgets the oldest of these. From cluster version 9 on.
    Deleted,
}

/// A stored user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct User {
    /// `None`: it logs in by certificate only.
    pub password: Option<PasswordHash>,
    /// The password before a rotation.
    pub previous: Option<PreviousPassword>,
    /// In the order in which they are asked. One that does not exist gives no rights.
    pub roles: Vec<RoleBinding>,
    /// The only client id that it may have.
    pub client_id: Option<Arc<str>>,
    /// It may not connect, and keeps its sessions.
    pub disabled: bool,
    /// For administrators.
    pub display_name: Arc<str>,
    /// For administrators.
    pub description: Arc<str>,
}

/// A hash as a password file has it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, derive_more::Debug)]
#[debug("PasswordHash")]
pub struct PasswordHash(pub Arc<str>);

/// A password that stays valid during a rotation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreviousPassword {
    /// Its hash.
    pub hash: PasswordHash,
    /// The end of logins with it, by the wall clock.
    pub until_ms: Option<u64>,
}

/// A role of a user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleBinding {
    /// The name of the role.
    pub name: Arc<str>,
    /// Where Mosquitto's protocol inserts further roles. Only the order of the list decides.
    pub priority: i32,
}

/// Rules that users share.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Role {
    /// The first that applies decides.
    pub rules: Vec<Rule>,
    /// For administrators.
    pub display_name: Arc<str>,
    /// For administrators.
    pub description: Arc<str>,
}

/// A rule of a role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    /// Whether it allows or denies.
    pub allows: bool,
    /// What it is about.
    pub action: RuleAction,
    /// A topic filter, in which `%u` and `%c` stand for user name and client id.
    pub topic: Arc<str>,
    /// Where Mosquitto's protocol inserts further rules. Only the order of the list decides.
    pub priority: i32,
}

/// What a rule is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RuleAction {
    /// Messages and wills.
    Publish,
    /// The subscriptions that the rule covers, and their messages.
    Subscribe,
    /// Both of these.
    All,
    /// A subscription with just this filter.
    SubscribeLiteral,
    /// The messages of allowed subscriptions. Those that match no such rule are delivered.
    Receive,
    /// Only stored, for Mosquitto's protocol: a client may always unsubscribe.
    Unsubscribe,
    /// The same for just this filter.
    UnsubscribeLiteral,
}

impl Key {
    /// The key of a user.
    pub fn user(name: impl Into<Arc<str>>) -> Key {
        Key { kind: Kind::User, name: name.into() }
    }

    /// The key of a role.
    pub fn role(name: impl Into<Arc<str>>) -> Key {
        Key { kind: Kind::Role, name: name.into() }
    }

    /// Whether it is the key of the [`DEFAULT_ROLE`].
    pub fn is_default_role(&self) -> bool {
        self.kind == Kind::Role && *self.name == *DEFAULT_ROLE
    }

    /// The shard that has the record, among so many.
    pub fn shard(&self, shards: u16) -> ShardId {
        ShardId::of_client(&self.name, shards)
    }
}

impl Record {
    /// Which of the two it is.
    pub fn kind(&self) -> Kind {
        if matches!(self, Record::User(_)) { Kind::User } else { Kind::Role }
    }
}

impl State {
    /// The record, if it is that of a user.
    pub fn user(&self) -> Option<&User> {
        if let State::Present(Record::User(user)) = self { Some(user) } else { None }
    }
}

impl User {
    /// The hashes of its password and of the previous one.
    pub fn hashes(&self) -> impl Iterator<Item = &PasswordHash> {
        self.password.iter().chain(self.previous.as_ref().map(|previous| &previous.hash))
    }
}

/// The longest name of a user or a role.
pub const NAME_BYTES_MAX: usize = 256;

/// The role that is asked last for every stored user. It is not `default-access`, since the import of release 0.6 made a role of that
/// name for some users only.
pub const DEFAULT_ROLE: &str = "@default";

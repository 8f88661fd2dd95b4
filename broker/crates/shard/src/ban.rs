//! Bans: the client ids, users and addresses that may not connect.
//!
//! They are part of the control group's state and of no shard; they are defined here because workers, the cluster thread and backups
//! all know them. Times are the cluster's and come in from outside. Deliberately absent: what happens to a banned client.

mod network;

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub use self::network::Network;
use crate::limits::{BAN_REASON_CHARS_MAX, BAN_VALUE_CHARS_MAX, BANS_BYTES_MAX, BANS_MAX};

/// What a ban names; in the order of the names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BanKind {
    /// An IP address or a network.
    Address,
    /// A client id.
    ClientId,
    /// A user name.
    User,
}

/// One ban. The keys are those of the admin API and of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ban {
    /// What `value` is.
    pub kind: BanKind,
    /// As [`BanKind::canonical`] returns it.
    pub value: Arc<str>,
    /// For administrators; may be empty.
    pub reason: Arc<str>,
    /// When it was made.
    pub created_at_ms: u64,
    /// When it ends; `None`: never.
    pub expires_at_ms: Option<u64>,
}

/// A change of the bans.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BanChange {
    /// Adds all of these or none. Each replaces the ban of its kind and value.
    Add(Vec<Ban>),
    /// Lifts a ban.
    Remove(BanKind, Arc<str>),
}

/// Why a ban is invalid, or a change is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BanError {
    /// A value or a reason is invalid.
    #[error("{0}")]
    Invalid(String),
    /// There is no room for it.
    #[error(
        "a cluster has at most {BANS_MAX} bans, with {BANS_BYTES_MAX} bytes of values and reasons; lift some, or ban a whole network"
    )]
    Full,
    /// The ban to lift does not exist.
    #[error("there is no such ban; `mqtt-broker ctl bans` and GET /api/v1/bans list them")]
    Unknown,
}

/// All bans. Clones share them. Those that have expired are passed over, and forgotten at the next change.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Bans(Arc<Table>);

#[derive(Clone, Default, PartialEq, Eq)]
struct Table {
    /// By kind and value.
    all: [BTreeMap<Arc<str>, Arc<Ban>>; BanKind::ALL.len()],
    /// Those of addresses again, by the length of the prefix.
    networks: BTreeMap<u32, BTreeMap<Network, Arc<Ban>>>,
}

impl BanKind {
    const ALL: [BanKind; 3] = [BanKind::Address, BanKind::ClientId, BanKind::User];

    /// Its name in the admin API.
    pub fn name(self) -> &'static str {
        match self {
            BanKind::Address => "address",
            BanKind::ClientId => "client_id",
            BanKind::User => "user",
        }
    }

    /// The kind with this name.
    pub fn named(name: &str) -> Option<BanKind> {
        BanKind::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// Checks a value of this kind, and returns it as it is stored: an address has many spellings.
    pub fn canonical(self, value: &str) -> Result<Arc<str>, BanError> {
        let length = value.chars().count();
        if !(1..=BAN_VALUE_CHARS_MAX).contains(&length) {
            return Err(BanError::Invalid(format!(
                "the {self} has {length} characters; give 1 to {BAN_VALUE_CHARS_MAX}"
            )));
        }
        if self != BanKind::Address {
            return Ok(value.into());
        }
        let is_plain = |(_, length): (&str, &str)| length == "0" || !length.starts_with(['0', '+']);
        let network = Network::parse(value).filter(|_| value.split_once('/').is_none_or(is_plain));
        network.map(|network| network.to_string().into()).ok_or_else(|| {
            BanError::Invalid(format!(
                "{value:?} is not an IP address or network; write it without a port, as 192.0.2.7, 192.0.2.0/24 or 2001:db8::/32"
            ))
        })
    }
}

impl fmt::Display for BanKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == BanKind::ClientId { "client id" } else { self.name() })
    }
}

impl Ban {
    /// The same ban with its value as it is stored, if it is valid.
    pub fn checked(self) -> Result<Ban, BanError> {
        let length = self.reason.chars().count();
        if length > BAN_REASON_CHARS_MAX {
            return Err(BanError::Invalid(format!(
                "the reason has {length} characters; give at most {BAN_REASON_CHARS_MAX}"
            )));
        }
        Ok(Ban { value: self.kind.canonical(&self.value)?, ..self })
    }

    /// Whether it has not expired.
    pub fn holds(&self, now_ms: u64) -> bool {
        self.expires_at_ms.is_none_or(|expires_at_ms| now_ms < expires_at_ms)
    }
}

/// For logs: the texts are quoted and escaped.
impl fmt::Display for Ban {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ban of the {} {:?}", self.kind, self.value)?;
        if self.reason.is_empty() { Ok(()) } else { write!(f, " because of {:?}", self.reason) }
    }
}

impl Bans {
    /// Whether there are none, not even expired ones.
    pub fn is_empty(&self) -> bool {
        self.0.all.iter().all(BTreeMap::is_empty)
    }

    /// The bans that hold, ordered by kind and value.
    pub fn in_force(&self, now_ms: u64) -> impl Iterator<Item = &Ban> {
        self.0.bans().filter(move |ban| ban.holds(now_ms))
    }

    /// A ban that names a client. It costs a lookup for each name, and one for each length of prefix that is in use.
    pub fn find(&self, client_id: &str, user: Option<&str>, address: Option<IpAddr>, now_ms: u64) -> Option<&Arc<Ban>> {
        let named = |kind: BanKind, value: &str| self.0.all[kind as usize].get(value).filter(|ban| ban.holds(now_ms));
        let of_network = |address| {
            self.0.networks.iter().rev().find_map(|(length, networks)| {
                let (network, ban) = networks.get_key_value(&Network::around(address, *length))?;
                (network.has_in_family(address) && ban.holds(now_ms)).then_some(ban)
            })
        };
        named(BanKind::ClientId, client_id).or_else(|| named(BanKind::User, user?)).or_else(|| of_network(address?))
    }

    /// Applies a change, or nothing of it.
    pub fn change(&mut self, change: &BanChange, now_ms: u64) -> Result<(), BanError> {
        let mut table = Table::clone(&self.0);
        table.retain(|ban| ban.holds(now_ms));
        match change {
            BanChange::Add(bans) => {
                bans.iter().filter(|ban| ban.holds(now_ms)).for_each(|ban| table.insert(ban.clone()));
                let bytes: usize = table.bans().map(|ban| ban.value.len() + ban.reason.len()).sum();
                if table.bans().count() > BANS_MAX || bytes > BANS_BYTES_MAX {
                    return Err(BanError::Full);
                }
            }
            BanChange::Remove(kind, value) if table.all[*kind as usize].contains_key(value) => {
                table.retain(|ban| (ban.kind, &ban.value) != (*kind, value));
            }
            BanChange::Remove(..) => return Err(BanError::Unknown),
        }
        self.0 = Arc::new(table);
        Ok(())
    }
}

impl Table {
    fn bans(&self) -> impl Iterator<Item = &Ban> {
        self.all.iter().flat_map(BTreeMap::values).map(|ban| &**ban)
    }

    fn insert(&mut self, ban: Ban) {
        let ban = Arc::new(ban);
        if let Some(network) = Network::parse(&ban.value).filter(|_| ban.kind == BanKind::Address) {
            self.networks.entry(network.length()).or_default().insert(network, ban.clone());
        }
        self.all[ban.kind as usize].insert(ban.value.clone(), ban);
    }

    fn retain(&mut self, keeps: impl Fn(&Ban) -> bool) {
        self.all.iter_mut().for_each(|bans| bans.retain(|_, ban| keeps(ban)));
        self.networks.retain(|_, networks| {
            networks.retain(|_, ban| keeps(ban));
            !networks.is_empty()
        });
    }
}

impl fmt::Debug for Bans {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.bans()).finish()
    }
}

/// As a list of [`Ban`]s.
impl Serialize for Bans {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.bans().collect::<Vec<_>>().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Bans {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Bans, D::Error> {
        let mut table = Table::default();
        Vec::<Ban>::deserialize(deserializer)?.into_iter().for_each(|ban| table.insert(ban));
        Ok(Bans(Arc::new(table)))
    }
}

#[cfg(test)]
mod tests;

//! The client ids, users and addresses that may not connect to any node.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Paging;

operations! {
    /// The bans in force, ordered by kind and value.
    ///
    /// 503 without a majority.
    list_bans: GET "/bans" {
        query: Paging,
        answer: 200 BanPage,
    }

    /// Lifts a ban.
    ///
    /// 404 if there is none.
    remove_ban: DELETE "/bans" {
        query: Banned,
        answer: 204 (),
    }
}

page! {
    /// A page of bans.
    BanPage { bans: Ban }
}

/// A ban in force.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Ban {
    /// What `value` is.
    pub kind: BanKind,
    /// Of a network, its first address and its length; IPv4 is never written as IPv6.
    pub value: String,
    /// Empty if none was given.
    pub reason: String,
    /// When it was added.
    pub created_at_ms: u64,
    /// Null for a ban without an end.
    pub expires_at_ms: Option<u64>,
}

/// Whom a ban names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Banned {
    /// What `value` is.
    pub kind: BanKind,
    /// A client id, a user, an address, or a network in CIDR notation.
    pub value: String,
}

/// What a ban goes by.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum BanKind {
    /// The client id.
    ClientId,
    /// The user name.
    User,
    /// The client's IP address, or its network.
    Address,
    /// A kind of a newer broker.
    #[default]
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

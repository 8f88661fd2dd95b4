//! The part of a report that cluster version 7 has added. Leaders fill in only the loans. The other fields stay empty, and keep
//! the bytes of the frame as they are.

use std::collections::BTreeMap;
use std::sync::Arc;

use mqtt_model::identity::ClientId;
use serde::{Deserialize, Serialize};

use super::Histogram;

/// What sessions owe. It is measured only while the scope is filling.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayerUsage {
    forgotten: BTreeMap<u64, u64>,
    forgotten_sizes: Histogram,
    longest_absent: Vec<(u64, ClientId)>,
    /// The overdue loans, by a time that nobody reads.
    borrowers: BTreeMap<u64, u64>,
    users: Vec<(Arc<str>, UserSessions)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct UserSessions {
    live_bytes: u64,
    fixed_bytes: u64,
    largest_bytes: u64,
}

impl PayerUsage {
    /// The usage of sessions with so many [overdue bytes](PayerUsage::overdue_bytes).
    pub fn with_overdue(bytes: u64) -> PayerUsage {
        PayerUsage { borrowers: [(0, bytes)].into(), ..PayerUsage::default() }
    }

    /// The live bytes that clients have borrowed from the reserve of readers before they left or stopped reading.
    pub fn overdue_bytes(&self) -> u64 {
        self.borrowers.values().sum()
    }
}

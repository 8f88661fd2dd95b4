//! How the last connection of each client has ended.
//!
//! To keep a record small, its key is a hash of the client id, and it stores no text that can be derived. When the newer of two
//! generations is full, the older is forgotten whole.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;

use mqtt_model::protocol::{Explained, ReasonCode, ReasonString};
use serde::Serialize;

use super::Happened;
use crate::limits::DISCONNECTS_BYTES_MAX;
use crate::transport::ClientAddress;

/// The explanation for a client that has left without a DISCONNECT.
pub(crate) const CONNECTION_LOST: &str = "the connection has ended without a DISCONNECT";

/// The end of a connection.
#[derive(Debug)]
pub(crate) struct Disconnect {
    pub at_ms: u64,
    pub happened: Happened,
    pub why: Explained,
    pub address: Option<ClientAddress>,
    pub user: Option<Arc<str>>,
}

/// The end of a connection, for administrators.
#[derive(Clone, Debug, Serialize)]
pub struct LastDisconnect {
    /// When, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// Who has ended it.
    pub event: Happened,
    /// Reason code of MQTT 5.0.
    pub reason_code: u8,
    /// The reason in words.
    pub why: String,
    /// Address of the client.
    pub address: Option<String>,
    /// The user name; `null` for an anonymous client.
    pub user: Option<Arc<str>>,
}

/// A [`Disconnect`] as it is stored.
#[derive(Debug)]
pub(super) struct Record {
    at_ms: u64,
    happened: Happened,
    reason: ReasonCode,
    /// The broker's explanation, if it has ended the connection.
    words: Option<Box<ReasonString>>,
    address: Option<ClientAddress>,
    /// Many devices log in with their client id.
    is_user_client_id: bool,
    other_user: Option<Arc<str>>,
}

/// The two kinds are kept apart, so that scripts with ever new client ids do not push out a device that was thrown out.
#[derive(Debug, Default)]
pub(super) struct Disconnects {
    orderly: Generations,
    others: Generations,
    hasher: RandomState,
}

/// By the hash of the client id.
type Generation = HashMap<u64, Record>;

#[derive(Debug, Default)]
struct Generations {
    newer: Generation,
    newer_bytes: usize,
    older: Generation,
}

impl Disconnects {
    /// Returns what is forgotten for it.
    pub(super) fn put(&mut self, client_id: &str, end: Disconnect) -> Option<Generation> {
        let (key, record) = (self.hasher.hash_one(client_id), Record::of(client_id, end));
        let (own, other) = match record.reason {
            ReasonCode::SUCCESS => (&mut self.orderly, &mut self.others),
            _ => (&mut self.others, &mut self.orderly),
        };
        if let Some(earlier) = other.newer.remove(&key) {
            other.newer_bytes -= earlier.bytes();
        }
        other.older.remove(&key);
        own.newer_bytes += record.bytes();
        if let Some(earlier) = own.newer.insert(key, record) {
            own.newer_bytes -= earlier.bytes();
        }
        (own.newer_bytes >= DISCONNECTS_BYTES_MAX).then(|| {
            own.newer_bytes = 0;
            std::mem::replace(&mut own.older, std::mem::take(&mut own.newer))
        })
    }

    pub(super) fn last(&self, client_id: &str) -> Option<LastDisconnect> {
        let key = self.hasher.hash_one(client_id);
        let mut generations = [&self.orderly, &self.others].into_iter().flat_map(|kind| [&kind.newer, &kind.older]);
        let record = generations.find_map(|generation| generation.get(&key))?;
        Some(LastDisconnect {
            at_ms: record.at_ms,
            event: record.happened,
            reason_code: record.reason.0,
            why: record.why(),
            address: record.address.map(|address| address.to_string()),
            user: if record.is_user_client_id { Some(client_id.into()) } else { record.other_user.clone() },
        })
    }
}

impl Record {
    fn of(client_id: &str, Disconnect { at_ms, happened, why, address, user }: Disconnect) -> Record {
        let is_user_client_id = user.as_deref() == Some(client_id);
        Record {
            at_ms,
            happened,
            reason: why.reason,
            words: (happened != Happened::Left).then(|| Box::new(why.words)),
            address,
            is_user_client_id,
            other_user: user.filter(|_| !is_user_client_id),
        }
    }

    fn why(&self) -> String {
        match (&self.words, self.reason) {
            (Some(words), reason) => reason.with_reason(**words).to_string(),
            (None, ReasonCode::SUCCESS) => "the client has sent DISCONNECT".to_owned(),
            (None, ReasonCode::DISCONNECT_WITH_WILL) => {
                "the client has sent DISCONNECT with an error, or asked for its will".to_owned()
            }
            (None, _) => CONNECTION_LOST.to_owned(),
        }
    }

    /// Its memory at most, in a table that may be half empty.
    fn bytes(&self) -> usize {
        2 * size_of::<(u64, Record)>() + size_of::<ReasonString>() + self.other_user.as_deref().map_or(0, str::len)
    }
}

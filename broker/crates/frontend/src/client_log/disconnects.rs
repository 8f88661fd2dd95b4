//! How the last connection of each client has ended.
//!
//! Recording one copies no text. When the newer of two generations is full, the older is forgotten whole.

use std::collections::HashMap;
use std::sync::Arc;

use mqtt_model::identity::ClientId;
use mqtt_model::protocol::{Explained, ReasonCode};
use serde::Serialize;

use super::Happened;
use crate::limits::DISCONNECTS_BYTES_MAX;
use crate::transport::ClientAddress;

/// The end of a connection, as it is stored.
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

/// The two kinds are kept apart, so that scripts with ever new client ids do not push out a device that was thrown out.
#[derive(Debug, Default)]
pub(super) struct Disconnects {
    orderly: Generations,
    others: Generations,
}

type Generation = HashMap<ClientId, Disconnect>;

#[derive(Debug, Default)]
struct Generations {
    newer: Generation,
    newer_bytes: usize,
    older: Generation,
}

impl Disconnects {
    /// Returns what is forgotten for it.
    pub(super) fn put(&mut self, client_id: &ClientId, end: Disconnect) -> Option<Generation> {
        let (own, other) = match end.why.reason {
            ReasonCode::SUCCESS => (&mut self.orderly, &mut self.others),
            _ => (&mut self.others, &mut self.orderly),
        };
        if let Some(earlier) = other.newer.remove(client_id) {
            other.newer_bytes -= earlier.bytes(client_id);
        }
        other.older.remove(client_id);
        own.newer_bytes += end.bytes(client_id);
        if let Some(earlier) = own.newer.insert(client_id.clone(), end) {
            own.newer_bytes -= earlier.bytes(client_id);
        }
        (own.newer_bytes >= DISCONNECTS_BYTES_MAX).then(|| {
            own.newer_bytes = 0;
            std::mem::replace(&mut own.older, std::mem::take(&mut own.newer))
        })
    }

    pub(super) fn last(&self, client_id: &str) -> Option<LastDisconnect> {
        let mut generations = [&self.orderly, &self.others].into_iter().flat_map(|kind| [&kind.newer, &kind.older]);
        let end = generations.find_map(|generation| generation.get(client_id))?;
        let why = match (end.happened, end.why.reason) {
            (Happened::Left, ReasonCode::SUCCESS) => "the client has sent DISCONNECT".to_owned(),
            (Happened::Left, ReasonCode::DISCONNECT_WITH_WILL) => {
                "the client has sent DISCONNECT with an error, or asked for its will".to_owned()
            }
            (Happened::Left, _) => end.why.words.to_string(),
            _ => end.why.to_string(),
        };
        Some(LastDisconnect {
            at_ms: end.at_ms,
            event: end.happened,
            reason_code: end.why.reason.0,
            why,
            address: end.address.map(|address| address.to_string()),
            user: end.user.clone(),
        })
    }
}

impl Disconnect {
    /// Its memory, in a table that may be half empty.
    fn bytes(&self, client_id: &str) -> usize {
        2 * size_of::<(ClientId, Disconnect)>() + client_id.len() + self.user.as_deref().map_or(0, str::len)
    }
}

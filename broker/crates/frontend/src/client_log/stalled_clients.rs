//! Connected clients that leave their oldest message unacknowledged.

use super::cut;
use crate::limits::STALLED_NAMED_MAX;

/// Those of one worker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StalledClients {
    /// Their number.
    pub count: u64,
    /// Some of their client ids, each with the seconds for which its message has been in flight.
    pub named: Vec<(String, u64)>,
}

impl StalledClients {
    pub(crate) fn add(&mut self, client_id: &str, seconds: u64) {
        self.count += 1;
        if self.named.len() < STALLED_NAMED_MAX {
            self.named.push((cut(client_id).to_owned(), seconds));
        }
    }
}

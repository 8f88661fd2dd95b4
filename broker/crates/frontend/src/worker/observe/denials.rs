//! Counts the publishes of the users that were denied one. It reads the totals that each connection has anyway: at a denial, at the end
//! of the connection, and in the pass of `stalls`. An allowed message therefore costs nothing more.

use std::collections::BTreeMap;
use std::mem::take;

use crate::client_log::{Publishes, PublishesByUser};
use crate::limits::DENIED_USERS_MAX;
use crate::worker::Core;

#[derive(Default)]
pub(crate) struct Denials {
    watched: PublishesByUser,
    /// By slot, the publishes of each connection of a watched user at its last reading.
    totals: BTreeMap<u32, u64>,
}

impl Core {
    /// Counts the PUBLISH that this connection has just sent as denied.
    #[cold]
    pub(crate) fn count_denied_publish(&mut self, slot: u32) {
        let Some(connection) = self.connections.at(slot) else { return };
        let (watched, user) = (&mut self.observers.denials.watched, connection.access.user_name().unwrap_or_default());
        // There is room beside the users that the node watches already. Its own limit then decides who stays.
        if !watched.contains_key(user) && watched.len() < 2 * DENIED_USERS_MAX {
            watched.insert(
                user.into(),
                Publishes { since_ms: self.connections.promises.clock().wall_ms(), ..Publishes::default() },
            );
        }
        if let Some(publishes) = watched.get_mut(user) {
            publishes.denied += 1;
            self.read_publishes(slot, 1);
        }
    }

    /// Counts what a connection of a watched user has published since its last reading, which is at least `known`.
    pub(super) fn read_publishes(&mut self, slot: u32, known: u64) {
        let Denials { watched, totals } = &mut self.observers.denials;
        if watched.is_empty() {
            return;
        }
        let Some(connection) = self.connections.at(slot) else { return };
        let Some(publishes) = watched.get_mut(connection.access.user_name().unwrap_or_default()) else {
            totals.remove(&slot);
            return;
        };
        let meter = &self.connections.meter;
        let total = meter.flows(slot, &connection.traffic)[0].messages;
        // What an older connection has published before the watch began does not count.
        let at_first = if meter.begun_at_ms(&connection.traffic) >= publishes.since_ms { 0 } else { total };
        publishes.all += total.saturating_sub(totals.insert(slot, total).unwrap_or(at_first)).max(known);
    }

    /// The last reading of a connection whose session ends.
    pub(crate) fn read_last_publishes(&mut self, slot: u32) {
        self.read_publishes(slot, 0);
        self.observers.denials.totals.remove(&slot);
    }

    /// Called at the end of a pass.
    pub(super) fn report_denials(&mut self) {
        let denials = &mut self.observers.denials;
        denials.watched = self.observers.client_log.exchange_denials(take(&mut denials.watched));
        if denials.watched.is_empty() {
            denials.totals.clear();
        }
    }
}

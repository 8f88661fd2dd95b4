//! Ends the connections of clients that have lost their login or a right. One change can hit a whole fleet, which must not come back at
//! one moment. So each session ends at once, and its client is told in its turn.

use std::collections::BTreeSet;

use mqtt_model::protocol::Explained;

use crate::connection::{ConnectionKey, Pause};
use crate::limits::{SPREAD_CLIENTS_PER_TICK, SPREAD_TICKS_MAX, TICK_MS};
use crate::worker::{Core, Ending};

/// The recent dismissals, by the tick at which each client is told.
pub(crate) type Dismissals = BTreeSet<(u32, ConnectionKey)>;

impl Core {
    /// Like [`Core::close`]. Nothing more is read from the client or written to it until its turn.
    pub(crate) fn dismiss(&mut self, key: ConnectionKey, why: Explained, ending: Ending) {
        let expiry_seconds = self.connections.session(key).map(|session| session.params.session_expiry_seconds);
        self.close(key.slot, Some(why), ending);
        let spread_ticks = match expiry_seconds {
            None => return,
            Some(0) => SPREAD_TICKS_MAX,
            // The client must have time to come back for its messages.
            Some(seconds) => SPREAD_TICKS_MAX.min((u64::from(seconds) * 1000 / TICK_MS / 4) as usize),
        };
        let delay = (self.dismissals.len() / SPREAD_CLIENTS_PER_TICK % spread_ticks) as u32;
        let turn = self.now() + delay;
        self.dismissals.insert((turn, key));
        if let Some(connection) = self.connections.get(key).filter(|_| delay > 0) {
            connection.pauses.set(Pause::Close);
            // The time to take the last packet begins then.
            connection.heard = turn;
        }
    }

    /// Called at every tick: tells the clients whose turn has come.
    pub(crate) fn continue_dismissals(&mut self) {
        while let Some(&(_, key)) = self.dismissals.first().filter(|(turn, _)| *turn <= self.now()) {
            self.dismissals.pop_first();
            self.release_close(key);
        }
    }
}

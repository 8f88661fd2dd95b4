//! Sends the live messages that have waited for the retained messages of a new subscription (`session::postponed`).

use mqtt_model::limits::RETAINED_FIRST_MS;

use crate::connection::ConnectionKey;
use crate::session::{Postponed, Session, Waiting};
use crate::worker::flow::congestion::backlog_bounds;
use crate::worker::{Connections, Core, ticks};

impl Core {
    /// From now on, the live messages of a subscription wait for its retained ones.
    pub(super) fn postpone_live(&mut self, key: ConnectionKey, filter: &str) {
        let now = self.now();
        let until = now + ticks(RETAINED_FIRST_MS);
        if let Some(postponed) = self.connections.postponed(key.slot) {
            postponed.begin(filter, until);
        }
        self.connections.check_by(key, now, until);
    }

    /// Ends the wait if its time is over. Returns the tick at which to check again; `u32::MAX` for none.
    pub(crate) fn check_postponed(&mut self, key: ConnectionKey) -> u32 {
        let now = self.now();
        let Some(postponed) = self.connections.postponed(key.slot) else { return u32::MAX };
        match postponed.until() {
            Some(until) if until > now => until,
            _ => {
                postponed.end_all();
                self.send_postponed(key);
                u32::MAX
            }
        }
    }

    /// Sends the messages that need not wait any longer, in the order in which they came.
    pub(super) fn send_postponed(&mut self, key: ConnectionKey) {
        loop {
            self.connections.send_released(key.slot);
            let Some(postponed) = self.connections.postponed(key.slot) else { return };
            let deliveries: Vec<_> = std::iter::from_fn(|| postponed.next_queued_in_turn()).collect();
            if deliveries.is_empty() {
                return;
            }
            self.send_deliveries(key, &deliveries);
        }
    }
}

impl Connections {
    /// Makes a message wait for the retained messages of the client at `slot`.
    #[cold]
    pub(crate) fn postpone(&mut self, slot: u32, waiting: Waiting) {
        let bounds = backlog_bounds(&self.limits);
        if let Some(postponed) = self.postponed(slot) {
            postponed.push(waiting, bounds);
            self.send_released(slot);
        }
    }

    pub(crate) fn postponed(&mut self, slot: u32) -> Option<&mut Postponed> {
        Some(&mut self.at_mut(slot)?.session_mut()?.retained_reads.as_mut()?.postponed)
    }

    /// Sends the messages that the worker delivers itself and that need not wait any longer. They leave the backlog at once if the
    /// socket takes them, so that the rest of a burst finds room there.
    fn send_released(&mut self, slot: u32) {
        let mut is_any = false;
        while let Some(waiting) = self.postponed(slot).and_then(Postponed::next_routed) {
            self.make_wait(slot, waiting);
            is_any = true;
        }
        if !is_any {
            return;
        }
        let now_ms = self.promises.clock().cluster_ms();
        self.send_backlog(slot, now_ms);
        while self.session_at(slot).is_some_and(Session::may_send_waiting) && self.make_room(slot) {
            self.send_backlog(slot, now_ms);
        }
        // The caller may be in the middle of delivering another message.
        self.layouts.begin();
        self.mark_dirty(slot);
    }
}

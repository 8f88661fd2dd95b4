//! Withholds output to clients unless the node holds its lease (K3, K6).
//!
//! A process may be suspended at any moment, alone or with its machine. When it resumes, its sockets contain what
//! clients have sent meanwhile, the other nodes may have declared it unreachable, and the cluster thread has not told
//! the workers yet. So each turn checks the lease once, after everything was read and before anything is written.
//! Without a valid lease, output is withheld. It is sent if the same incarnation renews its lease and the connection still has its
//! client id; otherwise it is dropped with its connection. A PUBLISH waits unprocessed meanwhile, because routes may be missing.

use mqtt_model::faults::{self, Bug};
use mqtt_model::message::QoS;
use mqtt_runtime::clock::Clock;

use crate::connection::{ConnectionKey, Pause, State};
use crate::worker::{Connections, Core, Ending};

/// The lease of the node, as a worker sees it.
#[derive(Debug)]
pub(crate) struct Promises {
    clock: Clock,
    /// Number of ended incarnations and suspensions that this worker knows of.
    fences: u64,
    /// Connections with withheld output, or with a PUBLISH that waits.
    withheld: Vec<u32>,
    /// The tick since which they wait; `None` if there are none.
    withheld_since: Option<u32>,
    /// How many of the waiting PUBLISH packets have QoS 0: no client repeats these.
    waiting_qos0: u64,
}

impl Promises {
    pub(crate) fn new(clock: Clock) -> Promises {
        Promises { clock, fences: 0, withheld: Vec::new(), withheld_since: None, waiting_qos0: 0 }
    }

    pub(crate) fn clock(&self) -> &Clock {
        &self.clock
    }

    /// Whether output to clients may be sent now.
    pub(crate) fn may_leave(&self) -> bool {
        self.clock.may_promise(self.fences) || faults::has(Bug::IgnoreLease)
    }

    /// The number of waiting messages that are lost if all connections end now.
    pub(crate) fn take_waiting_qos0(&mut self) -> u64 {
        std::mem::take(&mut self.waiting_qos0)
    }

    /// Every session that has lost its client id was closed.
    pub(crate) fn fenced(&mut self) {
        self.fences += 1;
    }
}

impl Core {
    /// Whether this worker knows the route of every subscription that was granted until now (K6).
    pub(crate) fn may_route(&self) -> bool {
        self.availability.is_serving() && self.connections.promises.may_leave()
    }

    /// Stops reading from a client whose next packet is a PUBLISH, until [`Core::may_route`].
    #[cold]
    pub(crate) fn postpone_publish(&mut self, key: ConnectionKey, qos: QoS) {
        let now = self.now();
        let Some(connection) = self.connections.get(key) else { return };
        connection.pauses.set(Pause::Lease);
        let promises = &mut self.connections.promises;
        promises.withheld_since.get_or_insert(now);
        promises.withheld.push(key.slot);
        promises.waiting_qos0 += u64::from(qos == QoS::AtMostOnce);
    }

    /// Removes connections with a session from `dirty`: their output is withheld, and they are not read. Other
    /// connections only get refusals.
    pub(crate) fn withhold(&mut self, dirty: &mut Vec<u32>) {
        let now = self.now();
        let Connections { slab, promises, .. } = &mut self.connections;
        promises.withheld_since.get_or_insert(now);
        dirty.retain(|slot| match slab.get_mut(*slot as usize) {
            Some(connection) if matches!(connection.state, State::Open(_)) => {
                connection.pauses.set(Pause::Lease);
                promises.withheld.push(*slot);
                false
            }
            _ => true,
        });
    }

    /// Called at every tick and after messages from the cluster thread: sends the withheld output once the lease is
    /// valid, or closes the sessions if that takes too long.
    pub(crate) fn check_promises(&mut self) {
        let Some(since) = self.connections.promises.withheld_since else { return };
        let holds = self.may_route();
        if !holds && self.now() < since + self.availability.cut_off_ticks() {
            return;
        }
        if !holds {
            self.close_sessions(Ending::WithWill);
        }
        self.connections.promises.withheld_since = None;
        self.connections.promises.waiting_qos0 = 0;
        for slot in std::mem::take(&mut self.connections.promises.withheld) {
            if let Some(connection) = self.connections.slab.get_mut(slot as usize) {
                let key = ConnectionKey { slot, generation: connection.generation };
                connection.dirty = false;
                self.connections.turn.mark(slot, connection);
                self.connections.resume(key, Pause::Lease);
            }
        }
    }
}

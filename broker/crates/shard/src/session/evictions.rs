//! Connections that have lost their client id and are not closed yet, and the newer connections that wait for them
//! (K4).
//!
//! A newer connection gets the client id only when no older one holds it any more: the older one's node has confirmed
//! this through the log, or the node's incarnation has ended. The leader may fail before it tells the older
//! connection's node, so a new leader tells it again, and so does a leader that gets a new link to that node.
//!
//! From cluster version 9 on, a CONNECT is carried out only then, and is the *successor* of the older connection meanwhile.
//!
//! The newer connection also waits until the older one's will has reached its receivers (section 3.1.4, K5, K7), so
//! that the client's next messages follow it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::{ClientId, NodeIncarnation};
use serde::{Deserialize, Serialize};

use crate::command::{ClientEpoch, Effect, Evicted, Holder, Open};
use crate::limits;
use crate::outbox::Requester;
use crate::presence::Arrival;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Evictions {
    /// By evicted connection.
    unreleased: BTreeMap<ClientEpoch, Eviction>,
    /// The CONNECTs that wait until all older connections of their client id have closed.
    waiting: BTreeMap<ClientId, WaitingOpen>,
    /// When each CONNECT in `waiting` stops waiting for wills.
    deadlines: BTreeSet<(u64, ClientId)>,
    /// A snapshot has these after the rest.
    #[serde(skip)]
    pub successors: BTreeMap<ClientId, Successor>,
}

/// An accepted CONNECT.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Successor {
    pub requester: Requester,
    pub open: Open,
    pub arrival: Option<Arrival>,
}

/// A CONNECT that waits until the older connections of its client id have closed and their wills have arrived.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct WaitingOpen {
    requester: Requester,
    /// When it stops waiting for wills, in milliseconds of the shard's clock.
    wills_until_ms: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Eviction {
    holder: Holder,
    why: Evicted,
}

impl Evictions {
    /// Whether the limit of evictions is reached.
    pub(crate) fn is_full(&self) -> bool {
        self.unreleased.len() >= limits::SHARD_EVICTIONS_MAX
    }

    /// Records an eviction and returns its effect.
    pub(crate) fn put(&mut self, client_id: ClientId, holder: Holder, epoch: u64, why: Evicted) -> Effect {
        let key = (client_id, epoch);
        let eviction = Eviction { holder, why };
        let effect = effect(&key, &eviction);
        self.unreleased.insert(key, eviction);
        effect
    }

    /// Makes a CONNECT wait if an older connection of the client id is still open or its will is in transit. False if
    /// there is no reason to wait.
    pub(crate) fn wait(
        &mut self,
        client_id: &ClientId,
        requester: Requester,
        has_will_in_flight: bool,
        now_ms: u64,
    ) -> bool {
        let waits = (has_will_in_flight || !self.has_let_go(client_id)) && !faults::has(Bug::AdmitBeforeRelease);
        if waits {
            let wills_until_ms = now_ms.saturating_add(limits::WILL_WAIT_MS);
            self.deadlines.insert((wills_until_ms, client_id.clone()));
            self.waiting.insert(client_id.clone(), WaitingOpen { requester, wills_until_ms });
        }
        waits
    }

    /// Whether the CONNECT of the current holder is still waiting.
    pub(crate) fn is_waiting(&self, client_id: &str) -> bool {
        self.waiting.contains_key(client_id)
    }

    /// The current holder's connection has ended or was taken over: its CONNECT no longer waits.
    pub(crate) fn stop_waiting(&mut self, client_id: &str) -> Option<Requester> {
        let (client_id, open) = self.waiting.remove_entry(client_id)?;
        self.deadlines.remove(&(open.wills_until_ms, client_id));
        Some(open.requester)
    }

    /// The connection of this epoch has closed.
    pub(crate) fn release(&mut self, client_id: &ClientId, epoch: u64) {
        self.unreleased.remove(&(client_id.clone(), epoch));
    }

    /// Returns the CONNECT that waits for this client id, if it can be answered now.
    pub(crate) fn admit(&mut self, client_id: &ClientId, has_will_in_flight: bool, now_ms: u64) -> Option<Requester> {
        let open = self.waiting.get(client_id)?;
        let waits = (has_will_in_flight && now_ms < open.wills_until_ms) || !self.has_let_go(client_id);
        if waits { None } else { self.stop_waiting(client_id) }
    }

    /// Whether this command is a CONNECT that waits for the end of an older connection.
    pub(crate) fn is_successor(&self, client_id: &str, requester: Requester) -> bool {
        self.successors.get(client_id).is_some_and(|successor| successor.requester == requester)
    }

    /// The successor for this client id, if all older connections have closed.
    pub(crate) fn take_successor(&mut self, client_id: &ClientId) -> Option<Successor> {
        let is_due = self.successors.contains_key(client_id) && self.has_let_go(client_id);
        is_due.then(|| self.successors.remove(client_id)).flatten()
    }

    /// The next client id whose CONNECT has waited for wills long enough, each once.
    pub(crate) fn take_overdue(&mut self, now_ms: u64) -> Option<ClientId> {
        if self.next_due_ms()? > now_ms {
            return None;
        }
        self.deadlines.pop_first().map(|(_, client_id)| client_id)
    }

    /// When [`Evictions::take_overdue`] will next return something.
    pub(crate) fn next_due_ms(&self) -> Option<u64> {
        self.deadlines.first().map(|(at_ms, _)| *at_ms)
    }

    /// The connections of these incarnations have ended. Returns the client ids that a CONNECT waits for.
    pub(crate) fn forget(&mut self, is_over: impl Fn(NodeIncarnation) -> bool) -> Vec<ClientId> {
        self.unreleased.retain(|_, eviction| !is_over(eviction.holder.origin));
        self.successors.retain(|_, successor| !is_over(successor.requester.0));
        self.waiting.keys().chain(self.successors.keys()).cloned().collect()
    }

    /// Some of the evictions, in order and after one of them.
    pub(crate) fn some(&self, after: Option<&ClientEpoch>) -> Vec<Effect> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let some = self.unreleased.range((from, Bound::Unbounded)).take(limits::UNFINISHED_PAGE_ITEMS);
        some.map(|(key, eviction)| effect(key, eviction)).collect()
    }

    fn has_let_go(&self, client_id: &ClientId) -> bool {
        let held = (client_id.clone(), 0)..=(client_id.clone(), u64::MAX);
        self.unreleased.range(held).next().is_none()
    }
}

fn effect((client_id, epoch): &ClientEpoch, eviction: &Eviction) -> Effect {
    let Eviction { holder, why } = eviction.clone();
    Effect::Evict { client_id: client_id.clone(), holder, epoch: *epoch, why }
}

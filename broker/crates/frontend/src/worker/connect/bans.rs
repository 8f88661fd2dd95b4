//! Keeps banned clients out: refuses their CONNECTs, and disconnects those that a new ban names. Their sessions stay, and their wills
//! are withheld.
//!
//! A CONNECT is checked before its password, again with the user that it has proven, and again when its shard has answered, since a
//! ban may arrive in between. No other packet is checked. Only administrators learn which ban it was, and its reason.

use std::sync::Arc;

use mqtt_model::identity::{ClientId, Principal};
use mqtt_model::message::Message;
use mqtt_model::protocol::{Connect, ReasonCode};
use mqtt_shard::ban::{Ban, Bans};
use mqtt_shard::bus::ToCluster;

use crate::connection::{Connection, ConnectionKey, State};
use crate::limits::{BAN_CHECKS_MAX, BAN_DISCONNECTS_MAX};
use crate::session::request;
use crate::worker::observe::events::Who;
use crate::worker::{Core, Ending};

/// The bans in force, and how far the connections are compared with them.
#[derive(Default)]
pub(crate) struct Banning {
    bans: Bans,
    /// The number to report once no slot is `unchecked`.
    unreported: Option<u64>,
    /// The slot that is compared next. It goes round, so that bans in quick succession leave out no slot.
    next: usize,
    /// How many slots are left, out of how many.
    unchecked: (usize, usize),
}

impl Banning {
    fn naming(&self, connection: &Connection, client_id: &str, user: Option<&str>, now_ms: u64) -> Option<&Arc<Ban>> {
        self.bans.find(client_id, user, connection.peer.map(|peer| peer.ip()), now_ms)
    }

    fn next_slot(&mut self) -> Option<u32> {
        let (left, slots) = self.unchecked;
        self.unchecked.0 = left.checked_sub(1)?;
        let slot = self.next % slots;
        self.next = slot + 1;
        Some(slot as u32)
    }
}

impl Core {
    /// Takes new bans: CONNECTs are refused from now on, and connected clients follow in [`Core::disconnect_banned`].
    pub(crate) fn follow_bans(&mut self, number: u64, bans: Bans) {
        let slots = if bans.is_empty() { 0 } else { self.connections.slab.capacity() };
        self.banning = Banning { bans, unreported: Some(number), next: self.banning.next, unchecked: (slots, slots) };
        self.disconnect_banned();
        self.connections.turn.ask();
    }

    /// Compares further connections with new bans. True if some are left.
    #[inline]
    pub(crate) fn continue_bans(&mut self) -> bool {
        self.banning.unreported.is_some() && {
            self.disconnect_banned();
            true
        }
    }

    #[cold]
    fn disconnect_banned(&mut self) {
        let mut disconnected = 0;
        for _ in 0..BAN_CHECKS_MAX {
            let Some(slot) = self.banning.next_slot() else {
                if let Some(number) = self.banning.unreported.take() {
                    self.tell(ToCluster::BansApplied { worker: self.index, number });
                }
                return;
            };
            disconnected += usize::from(self.disconnect_if_banned(slot));
            if disconnected == BAN_DISCONNECTS_MAX {
                return;
            }
        }
    }

    /// Disconnects the client at `slot` if a ban names it. True if so.
    pub(super) fn disconnect_if_banned(&mut self, slot: u32) -> bool {
        let is_named = |connection: &Connection| {
            let client_id = connection.session().map(|session| &session.params.client_id);
            client_id.is_some_and(|id| {
                self.banning.naming(connection, id, connection.access.user_name(), self.now_ms()).is_some()
            })
        };
        let is_banned = !self.banning.bans.is_empty() && self.connections.at(slot).is_some_and(is_named);
        if is_banned {
            // 0x8A is for CONNACK only (table 2-6).
            let why = ReasonCode::ADMINISTRATIVE_ACTION.with_reason("the client is banned; its session stays");
            self.close(slot, Some(why), Ending::WithoutWill);
        }
        is_banned
    }

    /// Refuses a CONNECT of this user, claimed or proven, if a ban names it. True if so.
    pub(super) fn refuse_if_banned(&mut self, key: ConnectionKey, connect: &Connect<'_>, user: Option<&str>) -> bool {
        let who = Who { user: user.unwrap_or_default(), ..connect.into() };
        let is_banned = self.log_if_banned(key.slot, who);
        if is_banned {
            self.send_refusal(key.slot, connect.version, ReasonCode::BANNED.into(), request::packet_bytes_max(connect));
        }
        is_banned
    }

    /// The same for a CONNECT that was admitted before the ban, unless it has Clean Start. Returns its client id if so.
    pub(crate) fn refuse_opening_if_banned(&mut self, key: ConnectionKey) -> Option<ClientId> {
        let connection = self.connections.at(key.slot).filter(|connection| connection.generation == key.generation)?;
        let State::Opening(opening) = &connection.state else { return None };
        if opening.params.clean_start {
            return None;
        }
        let who = Who { user: connection.access.user_name().unwrap_or_default(), ..(&opening.params).into() };
        let params = self.log_if_banned(key.slot, who).then(|| opening.params.clone())?;
        self.send_refusal(key.slot, params.version, ReasonCode::BANNED.into(), params.packet_bytes_max);
        Some(params.client_id)
    }

    /// Whether a ban names the client of a will that is due. A will has no address.
    pub(crate) fn is_will_banned(&self, will: &Message, author: &Principal) -> bool {
        self.banning.bans.find(&will.publisher, author.user.as_deref(), None, self.now_ms()).is_some()
    }

    /// Logs the refusal of the client at `slot` if a ban names it. True if so.
    fn log_if_banned(&self, slot: u32, who: Who<'_>) -> bool {
        let Some(connection) = self.connections.at(slot).filter(|_| !self.banning.bans.is_empty()) else {
            return false;
        };
        let Some(ban) = self.banning.naming(connection, who.client_id, Some(who.user), self.now_ms()) else {
            return false;
        };
        self.observers.log_banned(connection, Who { user: self.policy.shown_username(who.user), ..who }, ban);
        true
    }
}

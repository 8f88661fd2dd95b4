//! Whether the queue of a session gets a new message while its shard, its store or its quota is short of space.

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::ClientId;

use super::reserve::Claim;
use super::{Limits, NoRoom, Shortage};
use crate::command::Effect;
use crate::queue::Cause;
use crate::queue_policy::Overflow;
use crate::state_machine::Shard;

/// Why a session gets a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Admitted {
    WithinLimits,
    /// From the reserve of connected readers.
    OnLoan,
}

/// What the publisher of a message is told if one queue has no room for it.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Assurance {
    /// It is refused.
    None,
    /// Only in cluster version 7: others receive it, so only a queue whose policy is to refuse has it refused.
    OthersReceive,
    /// It can no longer be refused.
    Promised,
}

impl Shard {
    /// Whether its quota, the shard and the store have room for a new message of this size in the queue of a session.
    pub(crate) fn find_room(&self, client_id: &str, bytes: usize) -> Result<Admitted, Shortage> {
        let room = self.find_room_in_quota(client_id, bytes);
        let room = room.and_then(|in_quota| Ok(in_quota.max(self.find_room_in_store(client_id, bytes)?)));
        // The limits that a leader of release 0.7 has left behind may still ask for a drop.
        room.or_else(|(no_room, quota)| match self.sessions.get(client_id) {
            _ if !self.step.version.has_lossless_space() => Err((no_room, quota)),
            Some(of) if self.queues.policy().limits(of.class).makes_room(of, bytes) => Ok(Admitted::WithinLimits),
            _ => Err((NoRoom::Refused, quota)),
        })
    }

    fn find_room_in_store(&self, client_id: &str, bytes: usize) -> Result<Admitted, Shortage> {
        if !self.has_own_room(client_id, bytes) {
            return Err((NoRoom::Refused, None));
        }
        let checks_always = !self.step.version.has_lossless_space() && self.queues.totals().has_protected();
        let is_limiting = |limits: &&Limits| limits.droppable_bytes_max.is_some() || checks_always;
        let Some(of_store) = self.space.limits().filter(is_limiting) else { return Ok(Admitted::WithinLimits) };
        let Some(session) = self.sessions.get(client_id) else { return Ok(Admitted::WithinLimits) };
        let overflow = self.queues.policy().limits(session.class).overflow;
        match of_store.admit(self.space.holder_limits.as_ref(), session, overflow, bytes) {
            Ok(()) => Ok(Admitted::WithinLimits),
            Err(_) if self.may_borrow(None, session, bytes) => Ok(Admitted::OnLoan),
            Err(no_room) => Err((no_room, None)),
        }
    }

    /// The shortage for which a session has the publisher of a message of this size refused.
    pub(crate) fn shortage_of(&self, client_id: &str, bytes: usize, claim: impl FnOnce() -> Claim) -> Option<Shortage> {
        let shortage = self.find_room(client_id, bytes).err().filter(|(no_room, _)| *no_room == NoRoom::Refused)?;
        let has_other_room = self.session_has_reserve(client_id, bytes, claim())
            || self.forgotten_since_ms(self.sessions.get(client_id)?).is_some();
        (!has_other_room).then_some(shortage)
    }

    /// Finds that room, or counts the message.
    #[inline]
    pub(crate) fn check_space(
        &mut self,
        client_id: &str,
        bytes: usize,
        assurance: Assurance,
        claim: impl FnOnce() -> Claim,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Shortage> {
        match self.find_room(client_id, bytes) {
            Ok(Admitted::WithinLimits) => Ok(()),
            beyond_limits => self.exceed_limits(client_id, bytes, beyond_limits.err(), (assurance, claim()), effects),
        }
    }

    /// Decides about a message that is beyond the limits of a session. Without a `shortage`, the session may borrow it.
    #[cold]
    fn exceed_limits(
        &mut self,
        client_id: &str,
        bytes: usize,
        shortage: Option<Shortage>,
        (assurance, claim): (Assurance, Claim),
        effects: &mut Vec<Effect>,
    ) -> Result<(), Shortage> {
        let Some(session) = self.sessions.get(client_id) else { return Ok(()) };
        let is_taken = claim == Claim::Will || assurance != Assurance::None;
        // Neither happens from cluster version 9 on.
        let drops = self.forgotten_since_ms(session).is_some()
            || (is_taken && self.drops_for_others(self.queues.policy().limits(session.class).overflow));
        let shortage = match shortage {
            Some(shortage @ (NoRoom::Overflow(_), _)) => shortage,
            _ if self.session_has_reserve(client_id, bytes, claim) => return Ok(()),
            None => {
                self.lend(client_id, bytes);
                return Ok(());
            }
            Some((_, quota)) if drops && self.drop_for_message(client_id, bytes, quota, effects) => return Ok(()),
            Some((_, quota)) if drops || faults::has(Bug::DropWhenFull) => {
                (NoRoom::Overflow(Overflow::DropNewest), quota)
            }
            Some(_) if assurance == Assurance::Promised => return Ok(()),
            Some(shortage) => shortage,
        };
        self.turn_away(client_id, shortage, claim, effects);
        Err(shortage)
    }

    /// Counts a message that a session does not get. From cluster version 9 on, one whose publisher is refused is no loss.
    pub(crate) fn turn_away(
        &mut self,
        client_id: &str,
        (no_room, quota): Shortage,
        claim: Claim,
        effects: &mut Vec<Effect>,
    ) {
        if let Some(number) = quota {
            let fate = if let NoRoom::Overflow(overflow) = no_room { overflow } else { Overflow::Refuse };
            self.space.quotas.count(number, fate, 1);
        }
        let Some(session) = self.sessions.get_mut(client_id) else { return };
        effects.push(Effect::Overflowed(ClientId::clone(&session.client_id)));
        match self.step.version.has_lossless_space() {
            true => self.queues.edit(session, &mut self.step).end(Cause::ReserveFull, u64::from(claim == Claim::Will)),
            false if no_room == NoRoom::Refused => self.queues.end(Cause::OldSpaceRule, 1),
            false => self.queues.edit(session, &mut self.step).end(Cause::OldSpaceRule, 1),
        }
    }
}

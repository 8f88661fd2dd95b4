//! Whether the queue of a session gets a new message while its shard, its store or its quota is short of space.
//!
//! Deliberately absent: any change. `publish` carries the [`Decision`] out.

use mqtt_model::faults::{self, Bug};
use mqtt_model::message::Message;

use super::reserve::Claim;
use super::{Limits, NoRoom, Shortage};
use crate::legacy::Capabilities;
use crate::queue_policy::Overflow;
use crate::state_machine::Shard;

/// What space allows a new message for the queue of a session.
pub(crate) enum Decision {
    Admit,
    /// It is admitted, and the session owes it to the reserve of readers.
    Borrow,
    /// Before cluster version 9: the queue has to drop its oldest messages for it. With the number of the quota, if that is the cause.
    Displace(Option<usize>, Claim),
    TurnAway(Shortage, Claim),
}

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

    /// Decides about a message of this size for the queue of a session.
    #[inline]
    pub(crate) fn decide(
        &self,
        client_id: &str,
        bytes: usize,
        assurance: Assurance,
        claim: impl FnOnce() -> Claim,
    ) -> Decision {
        match self.find_room(client_id, bytes) {
            Ok(Admitted::WithinLimits) => Decision::Admit,
            beyond_limits => self.exceed_limits(client_id, bytes, beyond_limits.err(), assurance, claim()),
        }
    }

    /// The same beyond the limits of the session. Without a `shortage`, the session may borrow the message.
    #[cold]
    fn exceed_limits(
        &self,
        client_id: &str,
        bytes: usize,
        shortage: Option<Shortage>,
        assurance: Assurance,
        claim: Claim,
    ) -> Decision {
        let Some(session) = self.sessions.get(client_id) else { return Decision::Admit };
        let is_taken = claim == Claim::Will || assurance != Assurance::None;
        // Neither happens from cluster version 9 on.
        let drops = self.forgotten_since_ms(session).is_some()
            || (is_taken
                && self.space.drops_for_others(self.queues.policy().limits(session.class).overflow, self.step.version));
        match shortage {
            Some(shortage @ (NoRoom::Overflow(_), _)) => Decision::TurnAway(shortage, claim),
            _ if self.session_has_reserve(client_id, bytes, claim) => Decision::Admit,
            None => Decision::Borrow,
            Some((_, quota)) if drops => Decision::Displace(quota, claim),
            Some((_, quota)) if faults::has(Bug::DropWhenFull) => {
                Decision::TurnAway((NoRoom::Overflow(Overflow::DropNewest), quota), claim)
            }
            Some(_) if assurance == Assurance::Promised => Decision::Admit,
            Some(shortage) => Decision::TurnAway(shortage, claim),
        }
    }

    /// Whether the store has no room for this retained message. The broker's own are few, or replace each other.
    pub(crate) fn exceeds_store(&self, message: &Message) -> bool {
        let limits = self.space.holder_limits.as_ref().filter(|_| self.space.applies);
        limits.is_some_and(|limits| self.retained.lasting_bytes() as u64 >= limits.retained_bytes_max)
            && !message.topic.starts_with("$SYS/")
            && !self.may_retain_from_reserve(message, None)
            && (self.retained.grows_by(message) || faults::has(Bug::RefuseReplacements))
    }
}

//! The two reserves of a store or a quota, which lie beyond what any holder may have.
//!
//! Wills and presence events have no publisher that could be refused and try again, so a full queue stores them in the first (K7, K19).
//! The deletion of a retained message may use most of that too, since it is a way to make room.
//! Connected readers *borrow* from the second, and repay with their acknowledgements. A client that leaves keeps what it has borrowed.

use std::collections::BTreeMap;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::ClientId;
use mqtt_model::message::{Message, MessageView, WILL_SERIAL};
use mqtt_model::presence;
use mqtt_model::shared_subscription::Member;
use serde::{Deserialize, Serialize};

use super::Admitted;
use super::holders::{HolderLimits, Scope};
use crate::legacy::Capabilities;
use crate::limits;
use crate::message_queue::PartitionId;
use crate::queue_policy::Overflow;
use crate::session::Session;
use crate::state_machine::Shard;

/// What a connected reader may have from the reserve, however full the store is.
pub const READER_BYTES_MIN: u64 = 1 << 10;

/// Deletions of retained messages leave one part in so many of the limit to wills and presence events.
const WILLS_ONLY_PARTS: u64 = 64;

/// How much of the reserve of wills a message may use.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Claim {
    None,
    /// It deletes a retained message. From cluster version 9 on.
    Deletion,
    /// It is a will or a presence event, and is lost if it finds no room.
    Will,
}

/// The reserves of a store or a quota in one shard, from cluster version 7 on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reserves {
    /// Only leaders of release 0.7 and earlier read this.
    pub floor_bytes: u64,
    /// Wills and presence events are stored while the live bytes in the shard are below this.
    pub will_ceiling_bytes: u64,
    /// A connected session that drops its oldest messages may borrow while it owes less.
    pub loan_bytes_max: u64,
    /// The bound for other sessions. Leaders set the same.
    pub protected_loan_bytes_max: u64,
    /// A partition whose groups all have readers gets messages while it has fewer unread bytes.
    pub partition_bytes_max: u64,
}

/// The reserves that were set last, and who has borrowed from them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ReserveState {
    by_scope: BTreeMap<Scope, Reserves>,
    loans: BTreeMap<ClientId, Loan>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Loan {
    /// The queue may have lost some of these since.
    bytes: u64,
    /// When the client first borrowed, or last repaid.
    since_ms: u64,
}

/// Whether a message is a will or a presence event.
pub(crate) fn may_use_reserve(version: ClusterVersion, message: &MessageView<'_>) -> bool {
    version.has_queue_reserve() && (message.serial == WILL_SERIAL || presence::is_event(message.topic))
}

impl Claim {
    pub(crate) fn of(version: ClusterVersion, message: &MessageView<'_>) -> Claim {
        if may_use_reserve(version, message) {
            return Claim::Will;
        }
        let deletes = version.has_lossless_space() && message.retain && message.payload.is_empty();
        if deletes { Claim::Deletion } else { Claim::None }
    }
}

impl ReserveState {
    pub(crate) fn set(&mut self, scope: Scope, reserves: Reserves) {
        self.by_scope.insert(scope, reserves);
    }

    pub(crate) fn retain_quotas(&mut self, exists: impl Fn(&str) -> bool) {
        self.by_scope.retain(|scope, _| !matches!(scope, Scope::Quota(name) if !exists(name)));
    }

    /// A client has acknowledged so many bytes.
    #[inline]
    pub(crate) fn repay(&mut self, client_id: &str, bytes: u64, now_ms: u64) {
        let Some(loan) = self.loans.get_mut(client_id).filter(|_| bytes > 0) else { return };
        *loan = Loan { bytes: loan.bytes.saturating_sub(bytes), since_ms: now_ms };
        if loan.bytes == 0 {
            self.cancel(client_id);
        }
    }

    pub(crate) fn cancel(&mut self, client_id: &str) {
        self.loans.remove(client_id);
    }

    /// Space is not short any more, so all that was borrowed is within the limits.
    pub(crate) fn cancel_all(&mut self) {
        self.loans.clear();
    }

    fn owed_bytes(&self, session: &Session) -> u64 {
        self.loans.get(&session.client_id).map_or(0, |loan| loan.bytes.min(session.durable.queue.bytes() as u64))
    }
}

impl Shard {
    /// The reserves that were set last: for the quota with this index, or else for the store.
    pub fn reserves(&self, quota: Option<usize>) -> Option<&Reserves> {
        let name = match quota {
            Some(number) => Some(self.quotas().get(number)?.name.as_str()),
            None => None,
        };
        let is_wanted = |scope: &Scope| match scope {
            Scope::Store => name.is_none(),
            Scope::Quota(of) => name == Some(&**of),
        };
        self.space.reserves.by_scope.iter().find_map(|(scope, reserves)| is_wanted(scope).then_some(reserves))
    }

    /// Whether any session owes something to a reserve.
    pub fn has_loans(&self) -> bool {
        !self.space.reserves.loans.is_empty()
    }

    /// Whether the client of a session is connected, and may borrow so many bytes from the reserve of a quota or of the store.
    pub(super) fn may_borrow(&self, quota: Option<usize>, session: &Session, bytes: usize) -> bool {
        let Some(reserves) = self.reserves(quota) else {
            return self.space.holder_limits(quota).is_some_and(|holders| holders.keeps_up(session, bytes));
        };
        if self.step.version.has_lossless_space() && quota.is_none() {
            return self.restrictions.is_reading(session)
                && self.is_reader_share(None, session.durable.queue.in_line().bytes, bytes);
        }
        let bytes_max = match self.queues.policy().limits(session.class).overflow {
            Overflow::DropOldest => reserves.loan_bytes_max,
            Overflow::DropNewest | Overflow::Refuse => reserves.protected_loan_bytes_max,
        };
        self.restrictions.is_reading(session) && is_within(self.space.reserves.owed_bytes(session), bytes, bytes_max)
    }

    /// Whether a reader that has so many bytes may get more from the reserve. Its share of a store's falls with the square of what is
    /// left, so that clients which acknowledge nothing leave some to others, however many come.
    fn is_reader_share(&self, quota: Option<usize>, held_bytes: usize, bytes: usize) -> bool {
        let Some(left_bytes) = self.reserves(quota).map(|reserves| u128::from(reserves.loan_bytes_max)) else {
            return true;
        };
        let store = self.space_limits().filter(|_| quota.is_none());
        let share_bytes = store.map_or(left_bytes, |of| left_bytes.pow(2).div_ceil(of.store_bytes.max(1).into()));
        is_within(held_bytes as u64, bytes, share_bytes.min(left_bytes) as u64)
    }

    /// Whether there is room for a further lease to a member of a shared subscription. It may end in the queue of its fallback, so the
    /// two count as one reader.
    pub(crate) fn has_room_for_lease(&self, fallback: Option<&str>, bytes: usize) -> bool {
        let fallback = fallback.and_then(Member::parse).and_then(|member| self.sessions.get(member.client_id));
        let Some(session) = fallback else { return self.is_reader_share(None, self.leases.bytes(), bytes) };
        let held_bytes = self.leases.bytes() + session.durable.queue.bytes();
        match self.find_room(&session.client_id, bytes) {
            Ok(Admitted::WithinLimits) => true,
            Ok(Admitted::OnLoan) => self.is_reader_share(None, held_bytes, bytes),
            Err((_, quota)) => self.is_reader_share(quota, held_bytes, bytes),
        }
    }

    /// Whether the groups of a partition all have readers, and the reserve of a quota or of the store has room for so many bytes.
    pub(crate) fn partition_may_borrow(&self, quota: Option<usize>, id: PartitionId, bytes: usize) -> bool {
        // Otherwise a burst to all partitions of a queue could use up the store's reserve of wills.
        let is_divided = self.step.version.has_lossless_space() && quota.is_none();
        let declaration = self.message_queues.declaration_of(id).filter(|_| is_divided);
        let parts = declaration.map_or(1, |of| u64::from(of.partitions.max(1)));
        self.message_queues.unread_bytes_of_readers(id).is_some_and(|unread_bytes| match self.reserves(quota) {
            Some(reserves) => is_within(unread_bytes, bytes, reserves.partition_bytes_max.div_ceil(parts)),
            None => self
                .space
                .holder_limits(quota)
                .is_some_and(|holders| holders.is_within_reader_reserve(unread_bytes, unread_bytes + bytes as u64)),
        })
    }

    /// Notes that a session gets so many bytes from a reserve.
    pub(crate) fn lend(&mut self, client_id: &str, bytes: usize) {
        let Some(session) = self.sessions.get(client_id).filter(|_| self.step.version.has_fixed_reserves()) else {
            return;
        };
        let (owed_bytes, reserves) = (self.space.reserves.owed_bytes(session), &mut self.space.reserves);
        let since_ms =
            reserves.loans.get(client_id).filter(|_| owed_bytes > 0).map_or(self.step.now_ms, |loan| loan.since_ms);
        reserves.loans.insert(session.client_id.clone(), Loan { bytes: owed_bytes + bytes as u64, since_ms });
    }

    /// Since when a session has repaid nothing, and what it owes, if its client is away or has stopped reading.
    pub(crate) fn overdue_loan(&self, session: &Session) -> Option<(u64, u64)> {
        let Loan { since_ms, .. } = *self.space.reserves.loans.get(&session.client_id)?;
        let is_overdue = (session.holder.is_none() || self.step.now_ms > since_ms + limits::LOAN_TIMEOUT_MS)
            && self.find_room(&session.client_id, 0) != Ok(Admitted::WithinLimits);
        is_overdue.then(|| (since_ms, self.space.reserves.owed_bytes(session)))
    }

    /// The size of a connected client's queue up to which its publishers need not wait, however full the store is.
    pub(crate) fn unpaced_bytes(&self) -> u64 {
        let of_reserve = |reserves: &Reserves| reserves.loan_bytes_max / limits::UNPACED_LOAN_PARTS;
        self.reserves(None).map_or_else(
            || self.space.reader_reserve_bytes(),
            |of| of_reserve(of).max(limits::QUEUE_SHARE_BYTES_MIN as u64),
        )
    }

    /// Whether the reserves of the shard, the store and the quota of a session have room for a message with this claim and size.
    pub(crate) fn session_has_reserve(&self, client_id: &str, bytes: usize, claim: Claim) -> bool {
        let Some(session) = self.sessions.get(client_id).filter(|_| claim != Claim::None) else { return false };
        let grown_bytes = (session.durable.queue.bytes() + bytes) as u64;
        self.has_will_reserve(self.queues.totals().quotas.number_of(client_id), claim, grown_bytes, |holders| {
            session.user().is_some_and(|user| holders.exhausted_users.contains(user))
        })
    }

    /// Whether they have that room for a partition of a message queue.
    pub(crate) fn partition_has_reserve(&self, id: PartitionId, bytes: usize, claim: Claim) -> bool {
        let declaration = (claim != Claim::None).then(|| self.message_queues.declaration_of(id));
        let Some(declaration) = declaration.flatten() else { return false };
        let grown_bytes = self.message_queues.usage_of(id).map_or(0, |usage| usage.unread_bytes) + bytes as u64;
        self.has_will_reserve(self.space.quotas.number_of_queue(&declaration.name), claim, grown_bytes, |holders| {
            holders.exhausted_queues.contains(&id.queue)
        })
    }

    /// Whether a will is retained although the retained messages of a quota or of the store are full. A device would otherwise stay
    /// "online". Before cluster version 9, only a small one is, and only in place of another.
    pub(super) fn may_retain_from_reserve(&self, message: &Message, quota: Option<usize>) -> bool {
        let is_small_replacement =
            || message.size() <= limits::SMALL_WILL_BYTES_MAX && self.retained.contains(&message.topic);
        let by_version_6 = || self.space.holder_limits(quota).is_some_and(|holders| !holders.is_limit_exceeded());
        message.serial == WILL_SERIAL
            && (self.step.version.has_lossless_space() || is_small_replacement())
            && self.is_below_will_ceiling(quota, Claim::Will).unwrap_or_else(by_version_6)
    }

    /// The holder's size with the message and `is_exhausted` decide for the quota or the store while that has no reserves.
    fn has_will_reserve(
        &self,
        quota: Option<usize>,
        claim: Claim,
        grown_bytes: u64,
        is_exhausted: impl Fn(&HolderLimits) -> bool,
    ) -> bool {
        let with_size = |number| (number, self.quota_bytes(number));
        let by_version_6 =
            |quota: Option<usize>| self.space.has_scaled_reserve(quota.map(with_size), grown_bytes, &is_exhausted);
        let admits = |quota| self.is_below_will_ceiling(quota, claim).unwrap_or_else(|| by_version_6(quota));
        self.has_own_reserve(claim == Claim::Will)
            && (self.space.limits().is_none() || admits(None))
            && (quota.is_none() || admits(quota))
    }

    fn is_below_will_ceiling(&self, quota: Option<usize>, claim: Claim) -> Option<bool> {
        let (live_bytes, limits) = match quota {
            Some(number) => (self.quota_bytes(number), self.quota_limits(number).map(|limits| &limits.queues)),
            None => (self.live_bytes(), self.space_limits()),
        };
        let kept_bytes = limits.filter(|_| claim != Claim::Will).map_or(0, |of| of.store_bytes / WILLS_ONLY_PARTS);
        Some(live_bytes + kept_bytes < self.reserves(quota)?.will_ceiling_bytes)
    }
}

/// Whether a reader that owes so much may borrow a message of this size. Its size does not count, or a large one would never pass.
fn is_within(owed_bytes: u64, bytes: usize, bytes_max: u64) -> bool {
    owed_bytes < bytes_max || owed_bytes + bytes as u64 <= READER_BYTES_MIN
}

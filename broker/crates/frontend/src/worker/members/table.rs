//! The memberships of a worker, and what their shards are still to be told.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use mqtt_model::identity::ShardId;
use mqtt_shard::bus::ToCluster;
use mqtt_shard::message_queue::{LeaseKind, MemberCommand, Membership, Verdict};

use super::credit::Credit;
use crate::session::{GroupLease, Session};

/// The memberships of a worker, by their numbers.
#[derive(Default)]
pub(crate) struct Members {
    /// The last number that was given.
    last: u64,
    all: BTreeMap<u64, Member>,
    /// Those whose subscription exists, by the slot of their connection.
    subscribed: BTreeMap<u32, BTreeMap<Arc<str>, u64>>,
    /// The Joins and Suspends of this turn.
    joins: Vec<(u64, ShardId, MemberCommand)>,
    /// Those that have verdicts to report, or may need another credit or have to leave.
    changed: BTreeSet<u64>,
    /// Verdicts that are reported at a later tick, in the order of these.
    delayed: VecDeque<(u32, GroupLease, Verdict)>,
    /// The slots of all connections that hold leases, and of some that did.
    pub(super) holders: BTreeSet<u32>,
}

struct Member {
    slot: u32,
    subscription: Arc<str>,
    /// The shards that were told of it. They keep it until it leaves, even if they no longer have its group.
    shards: BTreeSet<ShardId>,
    /// Its subscription or its connection has ended.
    is_closing: bool,
    /// Number of its leases that wait for PUBACK.
    in_flight: usize,
    /// The verdicts of this turn.
    verdicts: BTreeMap<ShardId, Vec<(u64, Verdict)>>,
    credit: Credit,
}

impl Members {
    /// Makes a subscription a member, unless it is one, and joins those of `shards` that do not know it. Returns their number.
    pub(super) fn join(
        &mut self,
        slot: u32,
        subscription: &Arc<str>,
        receive_maximum: u16,
        shards: impl Iterator<Item = ShardId>,
    ) -> u64 {
        let number = *self.subscribed.entry(slot).or_default().entry(subscription.clone()).or_insert_with(|| {
            self.last += 1;
            self.last
        });
        let member = self.all.entry(number).or_insert_with(|| Member {
            slot,
            subscription: subscription.clone(),
            shards: BTreeSet::new(),
            is_closing: false,
            in_flight: 0,
            verdicts: BTreeMap::new(),
            credit: Credit::new(receive_maximum),
        });
        let before = self.joins.len();
        let join = MemberCommand::Join { subscription: subscription.clone(), receive_maximum };
        self.joins
            .extend(shards.filter(|shard| member.shards.insert(*shard)).map(|shard| (number, shard, join.clone())));
        (self.joins.len() - before) as u64
    }

    /// The slot and the subscription of a member that takes leases.
    pub(crate) fn subscription(&self, number: u64) -> Option<(u32, &Arc<str>)> {
        self.all.get(&number).filter(|member| !member.is_closing).map(|member| (member.slot, &member.subscription))
    }

    /// A subscription has ended. Returns its number if it was a member.
    pub(super) fn close(&mut self, slot: u32, subscription: &str) -> Option<u64> {
        let number = self.subscribed.get_mut(&slot)?.remove(subscription)?;
        let member = self.all.get_mut(&number)?;
        member.is_closing = true;
        if member.in_flight > 0 {
            let join = MemberCommand::Join { subscription: member.subscription.clone(), receive_maximum: 0 };
            self.joins.extend(member.shards.iter().map(|shard| (number, *shard, join.clone())));
        }
        self.changed.insert(number);
        Some(number)
    }

    /// Returns the unsent leases of a member whose verdicts are all reported. It gets no more until its window is set.
    pub(super) fn suspend(&mut self, number: u64, session: &mut Session) {
        let Some(mut member) = self.all.remove(&number) else { return };
        self.last += 1;
        let (successor, kept) = (self.last, session.suspend_member(number, self.last));
        for &shard in &member.shards {
            let sent = BTreeSet::from_iter(kept.iter().filter(|lease| lease.shard == shard).map(|lease| lease.number));
            self.joins.push((number, shard, MemberCommand::Suspend { successor, sent: Vec::from_iter(sent) }));
        }
        member.credit.suspend(member.shards.iter().copied());
        self.subscribed.entry(member.slot).or_default().insert(member.subscription.clone(), successor);
        self.all.insert(successor, member);
        kept.into_iter().for_each(|lease| self.take(lease));
    }

    /// A connection has ended with these leases in flight.
    pub(super) fn disconnect(&mut self, slot: u32, in_flight: impl Iterator<Item = GroupLease>) {
        let subscribed = self.subscribed.remove(&slot).unwrap_or_default();
        for number in subscribed.into_values().chain(in_flight.map(|lease| lease.member)) {
            if let Some(member) = self.all.get_mut(&number) {
                (member.is_closing, member.in_flight) = (true, 0);
                self.changed.insert(number);
            }
        }
    }

    /// A lease has come from its shard.
    pub(super) fn take(&mut self, lease: GroupLease) {
        if lease.kind != LeaseKind::Fixed
            && let Some(member) = self.all.get_mut(&lease.member)
            && member.credit.take(lease.shard)
        {
            self.changed.insert(lease.member);
        }
    }

    /// The numbers of the members at `slot` that take leases.
    pub(super) fn at(&self, slot: u32) -> Vec<u64> {
        self.subscribed.get(&slot).into_iter().flat_map(BTreeMap::values).copied().collect()
    }

    /// The client of a member may have so many leases in flight.
    pub(super) fn set_window(&mut self, number: u64, window: u32) {
        if let Some(member) = self.all.get_mut(&number) {
            member.credit.window = window;
            self.changed.insert(number);
        }
    }

    /// A lease was sent and waits for PUBACK.
    pub(super) fn sent(&mut self, lease: GroupLease) {
        if let Some(member) = self.all.get_mut(&lease.member) {
            member.in_flight += 1;
        }
    }

    /// The result of such a lease.
    pub(super) fn settle_sent(&mut self, lease: GroupLease, verdict: Verdict) {
        if let Some(member) = self.all.get_mut(&lease.member) {
            member.in_flight -= 1;
        }
        self.settle(lease, verdict);
    }

    /// The result of a lease that waits for no PUBACK.
    pub(super) fn settle(&mut self, lease: GroupLease, verdict: Verdict) {
        if let Some(member) = self.all.get_mut(&lease.member) {
            if lease.kind != LeaseKind::Fixed {
                member.credit.settle(lease.shard);
            }
            member.verdicts.entry(lease.shard).or_default().push((lease.number, verdict));
            self.changed.insert(lease.member);
        }
    }

    /// Settles a lease when `tick` has come, which must be no earlier than that of the last call. If the member leaves before, the
    /// lease returns to its group.
    pub(super) fn settle_at(&mut self, tick: u32, lease: GroupLease, verdict: Verdict) {
        if let Some(member) = self.all.get_mut(&lease.member) {
            member.credit.has_unsendable = true;
            self.changed.insert(lease.member);
        }
        self.delayed.push_back((tick, lease, verdict));
    }

    /// Settles the leases whose tick has come.
    pub(super) fn settle_due(&mut self, now: u32) {
        while let Some((_, lease, verdict)) = self.delayed.pop_front_if(|(tick, ..)| *tick <= now) {
            self.settle(lease, verdict);
        }
    }

    /// Whether [`Members::take_reports`] may return any.
    #[inline]
    pub(crate) fn has_reports(&self) -> bool {
        !(self.joins.is_empty() && self.changed.is_empty())
    }

    /// The reports since the last call. For each member they are in the order Join, Credit, Settle, Leave.
    pub(super) fn take_reports(&mut self, worker: u16, now: u32) -> impl Iterator<Item = ToCluster> + use<> {
        let mut reports = std::mem::take(&mut self.joins);
        for number in std::mem::take(&mut self.changed) {
            let Some(member) = self.all.get_mut(&number) else { continue };
            if !member.is_closing {
                let credits = member.credit.update(now).into_iter();
                reports.extend(credits.map(|(shard, credit)| (number, shard, MemberCommand::Credit(credit))));
            }
            let verdicts = std::mem::take(&mut member.verdicts).into_iter();
            reports.extend(verdicts.map(|(shard, verdicts)| (number, shard, MemberCommand::Settle(verdicts))));
            if member.is_closing && member.in_flight == 0 {
                reports.extend(member.shards.iter().map(|shard| (number, *shard, MemberCommand::Leave)));
                self.all.remove(&number);
            }
        }
        reports.into_iter().map(move |(number, shard, command)| ToCluster::GroupMember {
            shard,
            membership: Membership { worker, number },
            command,
        })
    }
}

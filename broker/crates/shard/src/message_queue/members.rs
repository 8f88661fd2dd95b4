//! The members of groups and their leases: joining, verdicts, and leaving.

use std::sync::Arc;

use mqtt_model::faults::{self, Bug};
use mqtt_model::filters::overlaps;
use mqtt_model::identity::NodeIncarnation;
use serde::{Deserialize, Serialize};

use super::MessageQueues;
use super::command::{MemberCommand, Membership, Verdict};
use super::context::Context;
use super::declaration::DEAD_LETTER_PREFIX;
use super::leases::{Lease, LeaseKey};
use super::partition::Partition;
use crate::legacy::Capabilities;
use crate::queue::Cause;

pub(super) type MemberKey = (NodeIncarnation, Membership);

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Member {
    group: Arc<str>,
    filter: Arc<str>,
    receive_maximum: u16,
    /// A snapshot has it in its part for cluster version 5.
    #[serde(skip)]
    credit: Option<u16>,
}

impl Partition {
    /// Seats a member if the partition has its group and may have messages for it. Other queues may have a group of the same name.
    /// A group that is reserved for a bridge seats none, and any other loses its reader of pages.
    fn seat(&mut self, key: MemberKey, Member { group, filter, receive_maximum, credit }: &Member) -> bool {
        let Some(group) = self.groups.get_mut(group).filter(|group| !group.progress.is_paged) else { return false };
        let is_reader = match self.queue.declaration.dead_letters {
            true => filter.starts_with(DEAD_LETTER_PREFIX),
            false => self.state.filters.iter().any(|stored| overlaps(filter, stored)),
        };
        if is_reader {
            group.reader = None;
            group.seat(key, filter, *receive_maximum, *credit);
        }
        is_reader
    }
}

impl MessageQueues {
    /// Derives the seats of all groups from the members and leases, and drops the leases of groups that have gone.
    pub(super) fn seat_members(&mut self) {
        for partition in self.partitions.values_mut() {
            partition.groups.values_mut().for_each(|group| group.clear_seats());
            self.members.iter().for_each(|(key, member)| _ = partition.seat(*key, member));
        }
        let mut orphans = Vec::new();
        for (key, lease) in self.leases.iter() {
            let group =
                self.partitions.get_mut(&lease.partition).and_then(|partition| partition.groups.get_mut(&lease.group));
            match group {
                Some(group) => group.count_lease(key, (key.0, lease.membership), &lease.topic, lease.offset),
                None => orphans.push(key),
            }
        }
        orphans.into_iter().for_each(|key| _ = self.leases.remove(key));
    }

    /// The credits of all members, in their order.
    pub(crate) fn credits(&self) -> Vec<Option<u16>> {
        self.members.values().map(|member| member.credit).collect()
    }

    pub(crate) fn restore_credits(&mut self, credits: Vec<Option<u16>>) {
        self.members.values_mut().zip(credits).for_each(|(member, credit)| member.credit = credit);
        self.seat_members();
    }

    /// The incarnations of a node up to this one have ended, and with them their members.
    pub(crate) fn forget_node(&mut self, gone: NodeIncarnation) {
        let is_gone = |(node, _): &&MemberKey| node.node == gone.node && node.incarnation <= gone.incarnation;
        let gone: Vec<MemberKey> = self.members.keys().filter(is_gone).copied().collect();
        self.leave(&gone);
    }

    fn join(&mut self, key: MemberKey, subscription: &str, receive_maximum: u16) {
        let Some((group, filter)) = subscription.strip_prefix("$share/").and_then(|rest| rest.split_once('/')) else {
            return;
        };
        self.put_member(key, Member { group: group.into(), filter: filter.into(), receive_maximum, credit: None });
    }

    fn put_member(&mut self, key: MemberKey, member: Member) {
        let seated: Vec<_> = self
            .partitions
            .iter_mut()
            .filter_map(|(id, partition)| partition.seat(key, &member).then_some(*id))
            .collect();
        self.members.insert(key, member);
        seated.into_iter().for_each(|id| self.wake(id));
    }

    /// Replaces a member by a successor that has only the leases which were `sent`. The others count as no attempt.
    fn replace(&mut self, old: MemberKey, successor: u64, sent: &[u64], credit: Option<u16>) {
        let Some(member) = self.members.get(&old).cloned() else { return };
        let (node, membership) = (old.0, Membership { number: successor, ..old.1 });
        self.put_member((node, membership), Member { credit, ..member });
        for (key, lease) in self.leases.of_node_mut(node).filter(|(_, lease)| lease.membership == old.1) {
            let partition = self.partitions.get_mut(&lease.partition);
            let Some(group) = partition.and_then(|partition| partition.groups.get_mut(&lease.group)) else { continue };
            if sent.binary_search(&key.1).is_ok() {
                lease.membership = membership;
                group.count_lease(key, (node, membership), &lease.topic, lease.offset);
            } else if let Some(job) = group.window().get(lease.offset).filter(|job| job.lease == Some(key)) {
                group.set_attempts(lease.offset, job.attempts.saturating_sub(1));
            }
        }
        self.leave(&[old]);
    }

    /// Removes members, which are in order. Their messages wait again.
    fn leave(&mut self, gone: &[MemberKey]) {
        let of_nodes = gone.chunk_by(|one, next| one.0 == next.0).flat_map(|members| self.leases.of_node(members[0].0));
        let leases = of_nodes.filter(|((node, _), lease)| gone.binary_search(&(*node, lease.membership)).is_ok());
        let verdict = if faults::has(Bug::ForgetGroupLeases) { Verdict::Done } else { Verdict::Denied };
        for key in leases.map(|(key, _)| key).collect::<Vec<_>>() {
            self.settle(key, verdict);
        }
        for key in gone {
            let Some(member) = self.members.remove(key) else { continue };
            let groups = self.partitions.values_mut().filter_map(|partition| partition.groups.get_mut(&member.group));
            groups.for_each(|group| group.unseat(*key));
        }
    }

    /// Ends a lease whose message was not sent. If that has expired, it counts as expired, and not as acknowledged.
    fn take_back(&mut self, key: LeaseKey, lease: Lease, now_ms: u64) {
        self.settle(key, Verdict::Denied);
        let Some(partition) = self.partitions.get_mut(&lease.partition) else { return };
        let Some(group) = partition.groups.get_mut(&lease.group) else { return };
        let job = group.window().get(lease.offset).filter(|job| job.lease.is_none());
        if job.is_some_and(|job| job.queued.message.expires_at_ms() <= now_ms) {
            group.finish(lease.offset, &mut self.totals);
            partition.end(Cause::ExpiredInLease, 1, &mut self.totals);
        }
    }

    /// Ends a lease, and returns it if its message has failed for good in a group with a dead-letter queue. The message is still in
    /// the window then.
    fn settle(&mut self, key: LeaseKey, verdict: Verdict) -> Option<Lease> {
        let lease = self.leases.remove(key)?;
        let Partition { queue, groups, .. } = self.partitions.get_mut(&lease.partition)?;
        let (group, declaration) = (groups.get_mut(&lease.group)?, queue.declaration.group(&lease.group)?);
        group.wake();
        self.changed.insert(lease.partition);
        let job = group.end_lease(key, (key.0, lease.membership), &lease.topic, lease.offset)?;
        job.failures = match verdict {
            Verdict::Rejected => job.failures.max(declaration.deliveries_max),
            _ => job.failures.saturating_add(u16::from(verdict == Verdict::Failed)),
        };
        let is_dead_letter = job.has_failed_for_good(declaration);
        group.state.failed += u64::from(matches!(verdict, Verdict::Failed | Verdict::Rejected));
        let cause = match verdict {
            Verdict::Done => Cause::Acknowledged,
            Verdict::Rejected if !is_dead_letter => Cause::Rejected,
            Verdict::Denied | Verdict::Failed | Verdict::Rejected => {
                group.wait_again(lease.offset);
                return (is_dead_letter && verdict != Verdict::Denied).then_some(lease);
            }
        };
        group.end(cause, 1, &mut self.totals);
        group.finish(lease.offset, &mut self.totals);
        None
    }

    pub(super) fn member_command(&mut self, member: MemberKey, command: MemberCommand, context: &mut Context<'_>) {
        match command {
            MemberCommand::Join { subscription, receive_maximum } => {
                context.step.work += self.partitions.len();
                self.join(member, &subscription, receive_maximum);
            }
            MemberCommand::Credit(credit) => {
                context.step.work += self.partitions.len();
                if context.step.version.has_adaptive_prefetch()
                    && let Some(known) = self.members.get(&member).cloned()
                {
                    self.put_member(member, Member { credit: Some(credit), ..known });
                }
            }
            MemberCommand::Suspend { successor, sent } => {
                context.step.work += self.partitions.len() + self.leases.len() / 8;
                self.replace(member, successor, &sent, context.step.version.has_adaptive_prefetch().then_some(0));
            }
            MemberCommand::Leave => {
                context.step.work += self.partitions.len() + self.leases.len() / 16;
                self.leave(&[member]);
            }
            MemberCommand::Settle(verdicts) => {
                context.step.work += verdicts.len();
                for (number, verdict) in verdicts {
                    // A late verdict from before its node was fenced may have the number of a newer lease.
                    let lease = self.leases.get((member.0, number));
                    let Some(lease) = lease.filter(|lease| lease.membership == member.1) else { continue };
                    if verdict == Verdict::Denied && context.step.version.has_expired_leases() {
                        self.take_back((member.0, number), lease.clone(), context.step.now_ms);
                        continue;
                    }
                    if let Some(Lease { partition, group, offset, .. }) = self.settle((member.0, number), verdict)
                        && !self.is_dead_letter_queue_full(partition, &group, context)
                    {
                        self.move_dead_letter(partition, &group, offset, None, context);
                    }
                }
            }
        }
    }
}

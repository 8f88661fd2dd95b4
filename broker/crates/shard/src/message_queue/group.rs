//! A group's progress in one partition, and the choice of a member for each message.
//!
//! The group has read the messages below its position. Those that it has not finished are its *window*: each waits, or is leased to a
//! member. So acknowledgements may come in any order, and nothing needs to be read twice unless it is parked.

mod look_ahead;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use mqtt_model::filters::overlaps;
use mqtt_model::flow::Amount;
use mqtt_model::presence::{is_client_event, order_key};
use serde::{Deserialize, Serialize};

pub(super) use self::look_ahead::HotTopics;
use super::declaration::{GroupDeclaration, Order};
use super::leases::{LeaseKey, TopicLeases};
use super::members::MemberKey;
use super::number_map::NumberMap;
use super::offsets::Offsets;
use super::pages::Progress;
use super::parked::Parked;
use crate::limits;
use crate::queue::{Cause, QueueTotals, Queued, Tally};

#[derive(Default)]
pub(super) struct Group {
    pub state: GroupState,
    /// By offset.
    window: NumberMap<Job>,
    window_bytes: usize,
    /// The offsets in the window without a lease.
    waiting: NumberMap<()>,
    seats: BTreeMap<MemberKey, Seat>,
    /// The leases of each [`order_key`], which with [`Order::Topic`] all have the same member.
    topics: TopicLeases,
    /// It may have something to do.
    is_awake: bool,
    pub parked: Parked,
    /// It reads one more run although its window is full, and parks the messages of these topics. `None` between two entries.
    pub hot_topics: Option<HotTopics>,
    /// Runs that it has read in this entry while it parked or passed over messages.
    pub passed_runs: usize,
    pub progress: Progress,
    /// The only reader that gets pages and commits them: the last to open the group.
    pub reader: Option<MemberKey>,
    /// The kept messages that became its dead letters while it was read in pages. No page has them again.
    pub rejected: Offsets,
    /// The messages that are rejected when its reader next opens it, unless the target has them.
    pub deferred_rejections: BTreeSet<u64>,
    /// The kept messages that were redriven to it. The other groups pass over them.
    pub redriven: Offsets,
}

/// The plain part of a group.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct GroupState {
    /// Offset of the next message to read.
    pub next: u64,
    /// The member that got the last message whose topic was free.
    rotation: Option<MemberKey>,
    pub acknowledged: u64,
    pub failed: u64,
    pub dead_lettered: u64,
    pub discarded: u64,
}

/// A message in a window.
pub(super) struct Job {
    pub queued: Queued,
    /// The topic under which members get it.
    pub topic: Arc<str>,
    pub stored_at_ms: u64,
    pub failures: u16,
    /// Its leases so far, if the group has metadata.
    pub attempts: u16,
    pub lease: Option<LeaseKey>,
}

impl Job {
    /// Whether it is due for the dead-letter queue of its group.
    pub(super) fn has_failed_for_good(&self, group: &GroupDeclaration) -> bool {
        self.failures >= group.deliveries_max && group.dead_letter_queue.is_some()
    }
}

/// A member in a group.
pub(super) struct Seat {
    pub filter: Arc<str>,
    pub receive_maximum: u16,
    credit: Option<u16>,
    pub in_flight: u16,
}

impl Seat {
    fn leases_max(&self, declaration: &GroupDeclaration) -> u16 {
        match self.credit {
            _ if !declaration.adaptive_prefetch => self.receive_maximum.min(declaration.prefetch),
            // The worker keeps what exceeds the Receive Maximum, so that the client does not wait for commits.
            Some(credit) if self.receive_maximum > 0 => credit,
            _ => self.receive_maximum.min(limits::GROUP_CREDIT_FIRST),
        }
    }
}

impl Group {
    /// So many messages have ended for this group.
    pub(super) fn end(&mut self, cause: Cause, messages: u64, totals: &mut QueueTotals) {
        let GroupState { acknowledged, discarded, dead_lettered, .. } = &mut self.state;
        totals.ends.count(cause, messages, Tally::Group { acknowledged, discarded, dead_lettered });
    }

    pub(super) fn at(next: u64) -> Group {
        Group::restored(GroupState { next, ..GroupState::default() })
    }

    pub(super) fn restored(state: GroupState) -> Group {
        Group { state, ..Group::default() }
    }

    pub(super) fn window(&self) -> &NumberMap<Job> {
        &self.window
    }

    /// Number of messages that members have.
    pub(super) fn in_flight(&self) -> usize {
        self.window.len() - self.waiting.len()
    }

    /// Number of members that take messages.
    pub(super) fn members(&self) -> usize {
        self.seats.values().filter(|seat| seat.receive_maximum > 0).count()
    }

    /// Whether it has a member, also one that only settles its last leases.
    pub(super) fn has_seats(&self) -> bool {
        !self.seats.is_empty()
    }

    /// Whether it has members, and a message below `end` that waits for one.
    pub(super) fn has_unleased(&self, end: u64) -> bool {
        self.has_seats() && (!self.waiting.is_empty() || self.state.next < end || !self.parked.offsets().is_empty())
    }

    /// The lowest offset that it has not finished.
    pub(super) fn finished_to(&self) -> u64 {
        let of_window = self.window.first().unwrap_or(self.state.next);
        self.parked.offsets().first().map_or(of_window, |parked| parked.min(of_window))
    }

    /// The messages that it has read and not finished.
    pub(super) fn begun(&self) -> Amount {
        Amount { items: self.window.len(), bytes: self.window_bytes } + self.parked.offsets().amount()
    }

    /// Whether it has yet to finish the message at an offset.
    pub(super) fn needs(&self, offset: u64) -> bool {
        offset >= self.state.next || self.window.contains(offset) || self.parked.offsets().contains(offset)
    }

    pub(super) fn set_attempts(&mut self, offset: u64, attempts: u16) {
        if let Some(job) = self.window.get_mut(offset) {
            job.attempts = attempts;
        }
    }

    pub(super) fn wake(&mut self) {
        self.is_awake = !self.seats.is_empty();
    }

    pub(super) fn is_awake(&self) -> bool {
        self.is_awake
    }

    pub(super) fn sleep(&mut self) {
        self.is_awake = false;
    }

    /// Whether it has room for more messages, while the shard's message queues have `totals` and should stay below
    /// `plenty_bytes` outside of segments.
    pub(super) fn may_read(&self, totals: &QueueTotals, plenty_bytes: usize) -> bool {
        let has_memory = self.window_bytes < limits::GROUP_WINDOW_BYTES_MAX && totals.resident_bytes() < plenty_bytes;
        !self.seats.is_empty()
            && self.waiting.len() < limits::GROUP_WAITING_MAX
            && (has_memory || self.window.is_empty())
    }

    pub(super) fn add(&mut self, offset: u64, job: Job, totals: &mut QueueTotals) {
        totals.add_copy(&job.queued);
        self.window_bytes += job.queued.size();
        if job.lease.is_none() {
            self.waiting.insert(offset, ());
        }
        self.window.insert(offset, job);
    }

    /// Takes a message out of the window.
    pub(super) fn finish(&mut self, offset: u64, totals: &mut QueueTotals) -> Option<Job> {
        let job = self.window.remove(offset)?;
        totals.subtract_copy(&job.queued);
        self.window_bytes -= job.queued.size();
        self.waiting.remove(offset);
        Some(job)
    }

    /// Gives up the messages below an offset. Their leases count for their members until they end.
    pub(super) fn forget_below(&mut self, offset: u64, totals: &mut QueueTotals) {
        while let Some(oldest) = self.window.first().filter(|oldest| *oldest < offset) {
            self.finish(oldest, totals);
        }
        self.parked.remove_below(offset);
        self.state.next = self.state.next.max(offset);
    }

    /// Begins anew at an offset.
    pub(super) fn seek(&mut self, offset: u64, totals: &mut QueueTotals) {
        self.forget_below(u64::MAX, totals);
        self.state.next = offset;
    }

    /// Adds a member, or changes it.
    pub(super) fn seat(&mut self, member: MemberKey, filter: &str, receive_maximum: u16, credit: Option<u16>) {
        let seat = self.seats.entry(member).or_insert_with(|| Seat {
            filter: filter.into(),
            receive_maximum,
            credit,
            in_flight: 0,
        });
        (seat.receive_maximum, seat.credit) = (receive_maximum, credit);
    }

    /// Removes a member whose leases have ended.
    pub(super) fn unseat(&mut self, member: MemberKey) {
        self.seats.remove(&member);
    }

    /// Forgets all members and their leases, which are then counted again.
    pub(super) fn clear_seats(&mut self) {
        self.seats.clear();
        self.topics = TopicLeases::default();
    }

    pub(super) fn count_lease(&mut self, key: LeaseKey, member: MemberKey, topic: &Arc<str>, offset: u64) {
        self.seats.entry(member).and_modify(|seat| seat.in_flight += 1);
        self.topics.insert(shared_order_key(topic), (offset, key), member);
    }

    /// Ends a lease. Returns its message, unless that was given up meanwhile. It has to [finish](Group::finish) or to
    /// [wait again](Group::wait_again).
    pub(super) fn end_lease(&mut self, key: LeaseKey, member: MemberKey, topic: &str, offset: u64) -> Option<&mut Job> {
        self.seats.entry(member).and_modify(|seat| seat.in_flight -= 1);
        self.topics.remove(&order_key(topic), (offset, key));
        let job = self.window.get_mut(offset).filter(|job| job.lease == Some(key))?;
        job.lease = None;
        Some(job)
    }

    /// A message whose lease has ended waits for another.
    pub(super) fn wait_again(&mut self, offset: u64) {
        self.waiting.insert(offset, ());
    }

    /// Leases waiting messages to members with room, the oldest first. `lease` sends one, or returns `None` if it cannot now; then the
    /// result is false. With `held`, it notes the messages that have failed for good instead of leasing them.
    pub(super) fn assign(
        &mut self,
        declaration: &GroupDeclaration,
        work: &mut usize,
        mut held: Option<&mut Vec<u64>>,
        mut lease: impl FnMut(MemberKey, u64, &Job) -> Option<LeaseKey>,
    ) -> bool {
        let has_room = |seat: &Seat| seat.in_flight < seat.leases_max(declaration);
        let mut free = if self.waiting.is_empty() { VecDeque::new() } else { self.in_rotation(has_room) };
        let (mut from, mut draining) = (0, BTreeSet::new());
        let mut waiting_topic = None;
        while !free.is_empty()
            && let Some(offset) = self.waiting.first_from(from)
            && let Some(job) = self.window.get(offset)
        {
            from = offset + 1;
            *work += 1;
            if let Some(held) = held.as_mut().filter(|_| job.has_failed_for_good(declaration)) {
                held.push(offset);
                continue;
            }
            if waiting_topic.as_ref() == Some(&job.topic) {
                continue;
            }
            let (order_key, is_ordered) = (order_key(&job.topic), declaration.order == Order::Topic);
            // The events of a client have several topics, and a member need not match them all.
            let spans_topics = is_ordered && is_client_event(&job.topic);
            let last = is_ordered.then(|| self.topics.last(&order_key)).flatten();
            let pinned = last.map(|(_, member)| member);
            // A message that has come back holds its topic until the later ones have, too; then any member can have them in order.
            let has_come_back = last.is_some_and(|(last, _)| last >= offset);
            if has_come_back || pinned.is_some_and(|member| self.passes_on(member, &job.topic, &free)) {
                draining.insert(shared_order_key(&job.topic));
            }
            // If a message has to wait for room, so have the later ones of its topic: nobody gets more room meanwhile.
            let takes = |member: &MemberKey| match pinned {
                Some(pinned) if *member != pinned => false,
                Some(_) if !spans_topics => true,
                _ => self.seats.get(member).is_some_and(|seat| overlaps(&seat.filter, &job.topic)),
            };
            let must_wait = draining.contains(&*order_key)
                || pinned.is_some_and(|pinned| !self.seats.get(&pinned).is_some_and(has_room));
            let Some(member) =
                (!must_wait).then(|| free.iter().position(takes)).flatten().and_then(|place| free.remove(place))
            else {
                if spans_topics && self.matches(&job.topic) {
                    draining.insert(shared_order_key(&job.topic));
                }
                waiting_topic = Some(job.topic.clone());
                continue;
            };
            let Some(key) = lease(member, offset, job) else { return false };
            let topic = job.topic.clone();
            self.count_lease(key, member, &topic, offset);
            self.waiting.remove(offset);
            if let Some(job) = self.window.get_mut(offset) {
                job.lease = Some(key);
            }
            self.state.rotation = if pinned.is_some() { self.state.rotation } else { Some(member) };
            free.extend(self.seats.get(&member).is_some_and(has_room).then_some(member));
        }
        true
    }

    /// Whether a member gets no more of one of its topics, because it has others and one of the `free` members is idle. Under a
    /// backlog its leases of the topic would never all end, and added members would get nothing.
    fn passes_on(&self, member: MemberKey, topic: &str, free: &VecDeque<MemberKey>) -> bool {
        let of_topic = self.topics.count(&order_key(topic));
        let is_idle = |seat: &Seat| seat.in_flight == 0 && overlaps(&seat.filter, topic);
        self.seats.get(&member).is_some_and(|seat| usize::from(seat.in_flight) > of_topic)
            && free.iter().filter_map(|other| self.seats.get(other)).any(is_idle)
    }

    /// The members with room, beginning after the one whose turn was last.
    fn in_rotation(&self, has_room: impl Fn(&Seat) -> bool) -> VecDeque<MemberKey> {
        let mut free: VecDeque<_> =
            self.seats.iter().filter(|(_, seat)| has_room(seat)).map(|(member, _)| *member).collect();
        free.rotate_left(free.partition_point(|member| Some(*member) <= self.state.rotation));
        free
    }
}

/// The [`order_key`], without a copy where it is the topic.
fn shared_order_key(topic: &Arc<str>) -> Arc<str> {
    if is_client_event(topic) { order_key(topic).into() } else { topic.clone() }
}

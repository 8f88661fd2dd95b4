//! The ways of a message into the [`Aside`] and back: from the head, from the backlog, at its arrival, and when its right returns.
//!
//! Each step judges a bounded batch. Sealed messages are set aside by their index alone, so that needs no further disk.

use std::ops::Range;

use mqtt_model::flow::Amount;
use mqtt_model::identity::ClientId;
use mqtt_model::message::MessageView;

use super::{BACKLOG_PLACE, Held};
use crate::backlog::Part;
use crate::backlog::sealing::Sealing;
use crate::command::{Ack, Delivery, Effect};
use crate::limits;
use crate::queue::refill::{count_reaching, into_memory};
use crate::queue::{Cause, Editor, Lane, Queued};
use crate::restrictions::Restricted;
use crate::restrictions::withholding::Reader;
use crate::session::{Durable, Session};
use crate::steps::Rest;

/// There are so many packet ids.
const PACKET_IDS: u64 = u16::MAX as u64;
/// What the read of a run counts towards [`limits::SORTING_WORK_MAX`].
const RUN_WORK: usize = limits::JUDGED_MESSAGES_MAX;

/// The sorting of a head, from its newest message to its oldest.
pub(crate) struct HeadSorting {
    pub client_id: ClientId,
    /// The numbers that are left. The connection was sent none of the unreadable ones.
    numbers: Range<u64>,
    /// From this number on, a message may have the packet id of an earlier one, which is about to be reserved.
    span_end: u64,
}

/// The messages that were taken out of a backlog.
pub(super) struct Sifted {
    pub taken: Vec<Queued>,
    /// The offset from which to go on; `None` at the end.
    pub next: Option<u64>,
    judged: usize,
}

impl HeadSorting {
    pub(crate) fn from(number: u64, session: &Session) -> HeadSorting {
        let (queue, client_id) = (&session.durable.queue, session.client_id.clone());
        let (numbers, span_end) = (number.max(queue.first())..queue.next(), queue.first() + limits::SESSION_SPAN_MAX);
        HeadSorting { client_id, numbers, span_end }
    }
}

impl Session {
    /// Whether a return has reached a message whose packet id has to wait for the client's acknowledgements.
    pub(in crate::queue) fn awaits_packet_id(&self) -> bool {
        let aside = self.durable.queue.aside();
        let packet_id = aside.returning.and_then(|place| aside.front.get(&place)?.packet_id);
        packet_id.is_some_and(|packet_id| self.number_for(packet_id).is_none())
    }

    /// The next queue number with this packet id. All messages before it count as sent then, so they must be such too.
    fn number_for(&self, packet_id: u16) -> Option<u64> {
        let Durable { queue, sent_to, .. } = &*self.durable;
        let gap = (u64::from(packet_id) + PACKET_IDS - u64::from(Delivery::packet_id(queue.next()))) % PACKET_IDS;
        let number = queue.next() + gap;
        let follows = queue.next() == sent_to + 1 && number < queue.first() + limits::SESSION_ACKS_AHEAD_MAX;
        (!queue.has_items() || follows).then_some(number)
    }
}

impl Editor<'_> {
    /// Sets the unreadable messages of the head aside, until the step is over.
    pub(crate) fn sort_head(&mut self, mut sorting: HeadSorting, restricted: &Restricted) {
        while let Some(number) = sorting.numbers.next_back() {
            let reader = restricted.reader(&self.session.durable.subscriptions);
            self.step.work += reader.work();
            let is_obstacle =
                |queued| reader.is_obstacle(self.session, (number, queued), self.step.version, self.step.now_ms);
            if self.queue().get(number).is_some_and(is_obstacle) {
                self.move_from_head(number);
            } else if number >= sorting.span_end && self.move_from_head(number) {
                self.begin_return();
            }
            if self.step.is_over() {
                return self.step.defer(Rest::SortHead(sorting));
            }
        }
        self.plan_refill();
        let has_shared = self.queue().aside().has_shared();
        self.step.effects.push(Effect::Deliverable(sorting.client_id));
        self.step.effects.extend(has_shared.then_some(Effect::Unassigned));
    }

    /// Appends a new message that the client may not read. It must not pass an older one that is not sorted yet.
    pub(in crate::queue) fn push_withheld(&mut self, queued: Queued, head_bytes_max: usize) {
        if !self.queue().backlog.is_empty() || self.queue().aside().is_returning() {
            return self.push(queued, self.step.now_ms, head_bytes_max);
        }
        self.queues.totals.add(self.session.account(), &queued);
        self.append_aside(queued);
        self.plan_refill();
    }

    /// The client may read more than before.
    pub(crate) fn begin_return(&mut self) {
        if !self.queue().aside().is_empty() {
            self.session.durable.queue.aside_mut().returning = Some(0);
            self.plan_refill();
        }
    }

    /// Refills the head from a backlog that has commands or a restricted session, and sets aside what it passes over.
    pub(in crate::queue) fn sort_oldest(&mut self, restricted: Option<&Restricted>, portion_bytes: usize) {
        let backlog = &mut *self.session.durable.queue.backlog;
        if let Some(queued) = backlog.take_leading_command().or_else(|| backlog.pop()) {
            self.sort_one(queued, restricted);
            return self.free_empty_backlog();
        }
        let Some(run) = backlog.oldest_run().cloned() else { return };
        let Some(mut items) = self.step.segment_io.read(Part::Run(&run), self.queues.totals.segments()) else { return };
        let reader = restricted.map(|restricted| restricted.reader(&self.session.durable.subscriptions));
        let rest = items.split_off(count_reaching(&items, portion_bytes).min(reader.map_or(usize::MAX, Reader::batch)));
        let work = RUN_WORK + items.len() * reader.map_or(0, Reader::work);
        let (readable, withheld): (Vec<_>, Vec<_>) =
            items.into_iter().partition(|item| reader.is_none_or(|reader| reader.may_read(&item.message.view())));
        self.step.work += work;
        if !withheld.is_empty() {
            self.queues.sorting_work += work;
            self.seal_aside();
            let (queue, account) = self.session.queue_and_account();
            queue.aside_mut().backlog.append_run(&run, &withheld, &mut self.queues.totals, account);
        }
        let (queue, account) = self.session.queue_and_account();
        queue.backlog.keep_in_run(0, &rest, &mut self.queues.totals, account);
        let offsets = Vec::from_iter(readable.iter().map(|item| item.offset));
        let taken = into_memory(readable, run.is_shared(), &mut self.queues.totals, account, self.step);
        for (queued, offset) in taken.into_iter().zip(offsets) {
            while let Some(command) = self.session.durable.queue.backlog.take_command_before(offset) {
                self.sort_one(command, restricted);
            }
            self.enter_head(queued);
        }
        self.free_empty_backlog();
    }

    /// Brings the next readable messages back into the head.
    pub(in crate::queue) fn return_some(&mut self, restricted: Option<&Restricted>, portion_bytes: usize) {
        let Some(from) = self.queue().aside().returning else { return };
        let reader = restricted.map(|restricted| restricted.reader(&self.session.durable.subscriptions));
        let (batch, work) = reader.map_or((limits::JUDGED_MESSAGES_MAX, 1), |reader| (reader.batch(), reader.work()));
        if from < BACKLOG_PLACE {
            self.queues.sorting_work += self.return_front(from, batch, restricted) * work;
            return;
        }
        if self.queue().aside().backlog.tail().nth(batch).is_some() && restricted.is_some() {
            // A tail is judged at once, since its offsets change.
            self.seal_aside();
        }
        let is_readable =
            |reader: Option<Reader<'_>>, message: &MessageView<'_>| reader.is_none_or(|one| one.may_read(message));
        let most = Amount { items: batch, bytes: portion_bytes };
        let Some(Sifted { taken, next, judged }) = self.sift(Lane::Aside, from, most, restricted, is_readable) else {
            return;
        };
        self.step.work += judged * work;
        if taken.len() < judged {
            self.queues.sorting_work += judged * work + next.map_or(0, |_| RUN_WORK);
        }
        self.session.durable.queue.aside_mut().returning = next;
        taken.into_iter().for_each(|queued| self.enter_head(queued));
    }

    /// Brings the oldest messages of shared subscriptions to the front, from where other members get them.
    pub(in crate::queue) fn fetch_movable(&mut self) {
        let backlog = &self.queue().aside().backlog;
        let span = backlog.runs().iter().find(|run| run.has_addressed()).map(|run| run.span());
        let from = span.as_ref().map_or(backlog.end(), |span| span.start);
        let all = Amount { items: usize::MAX, bytes: usize::MAX };
        let Some(sifted) = self.sift(Lane::Aside, from, all, None, |_, message| message.recipient.is_some()) else {
            return;
        };
        self.step.work += sifted.judged;
        let aside = self.session.durable.queue.aside_mut();
        span.into_iter().for_each(|span| aside.backlog.note_unaddressed(span));
        sifted.taken.into_iter().for_each(|queued| aside.append_to_front(queued));
    }

    /// Takes the wanted messages out of the run from an offset on, or else out of the whole tail. In a run, it judges `most.items` and
    /// takes about `most.bytes`. The totals count them as in memory. `None` if the replica has to supply the run first.
    pub(super) fn sift(
        &mut self,
        lane: Lane,
        from: u64,
        most: Amount,
        restricted: Option<&Restricted>,
        is_wanted: impl Fn(Option<Reader<'_>>, &MessageView<'_>) -> bool,
    ) -> Option<Sifted> {
        let reader = restricted.map(|restricted| restricted.reader(&self.session.durable.subscriptions));
        let backlog = self.session.durable.queue.lane(lane);
        let index = backlog.runs().partition_point(|run| run.span().end <= from);
        let Some(run) = backlog.runs().get(index) else {
            let wanted =
                Vec::from_iter(backlog.tail().map(|(_, queued)| queued.message.read(|view| is_wanted(reader, view))));
            let taken = self.session.durable.queue.lane_mut(lane).map(|backlog| backlog.take_from_tail(&wanted));
            return Some(Sifted { taken: taken.unwrap_or_default(), next: None, judged: wanted.len() });
        };
        let items = self.step.segment_io.read(Part::Run(run), self.queues.totals.segments())?;
        let (mut next, mut judged, mut bytes, is_shared) = (run.span().end, 0, 0, run.is_shared());
        let (taken, kept): (Vec<_>, Vec<_>) = items.into_iter().partition(|item| {
            if judged >= most.items || bytes >= most.bytes {
                next = next.min(item.offset);
            }
            let is_judged = (from..next).contains(&item.offset);
            let is_taken = is_judged && is_wanted(reader, &item.message.view());
            judged += usize::from(is_judged);
            bytes += if is_taken { item.size() } else { 0 };
            is_taken
        });
        let (queue, account) = self.session.queue_and_account();
        if let Some(backlog) = queue.lane_mut(lane).filter(|_| !taken.is_empty()) {
            backlog.keep_in_run(index, &kept, &mut self.queues.totals, account);
        }
        let taken = into_memory(taken, is_shared, &mut self.queues.totals, account, self.step).into_vec();
        Some(Sifted { taken, next: Some(next), judged })
    }

    /// False if no message has this number.
    fn move_from_head(&mut self, number: u64) -> bool {
        let Durable { queue, sent_to, .. } = &mut *self.session.durable;
        // As if acknowledged: the gap must not count as in flight.
        let Some(queued) = queue.acknowledge(Ack::Done(number)) else { return false };
        let (aside, queued) = (queue.aside_mut(), if number <= *sent_to { queued.marked_as_sent() } else { queued });
        let keeps_id = number <= *sent_to && (aside.reserved.len() as u64) < limits::SESSION_SPAN_MAX;
        aside.prepend(Held { queued, packet_id: keeps_id.then(|| Delivery::packet_id(number)) });
        true
    }

    /// Appends a message that the totals count already.
    fn append_aside(&mut self, queued: Queued) {
        if queued.is_command() {
            return self.session.durable.queue.aside_mut().append_to_front(queued);
        }
        let (bytes, backlog) = (queued.size(), &mut self.session.durable.queue.aside_mut().backlog);
        let at_ms = backlog.next_time(queued.message.stored_at_ms(), self.step.now_ms);
        backlog.push(queued, at_ms);
        self.queues.has_grown = true;
        self.queues.candidates.grown(&self.session.client_id, backlog, bytes);
    }

    /// Sorts a message that has left the backlog, and that the totals still count.
    fn sort_one(&mut self, queued: Queued, restricted: Option<&Restricted>) {
        let Some(restricted) = restricted else { return self.enter_head(queued) };
        let reader = restricted.reader(&self.session.durable.subscriptions);
        self.step.work += reader.work();
        if reader.withholds(&queued) {
            self.queues.sorting_work += reader.work();
            self.append_aside(queued);
        } else {
            self.enter_head(queued);
        }
    }

    /// Judges up to `batch` messages of the front, and returns how many of them stay.
    fn return_front(&mut self, mut from: u64, batch: usize, restricted: Option<&Restricted>) -> usize {
        let mut passed = 0;
        for _ in 0..batch {
            let Some((place, held)) = self.session.durable.queue.aside().front(from).next() else {
                from = BACKLOG_PLACE;
                break;
            };
            let reader = restricted.map(|restricted| restricted.reader(&self.session.durable.subscriptions));
            self.step.work += reader.map_or(1, Reader::work);
            from = place;
            if reader.is_some_and(|reader| reader.withholds(&held.queued)) {
                (from, passed) = (place + 1, passed + 1);
                continue;
            }
            let number = match held.packet_id.map(|packet_id| self.session.number_for(packet_id)) {
                Some(None) => break,
                number => number.flatten(),
            };
            let Some(Held { queued, .. }) = self.session.durable.queue.aside_mut().remove(place) else { break };
            if let Some(number) = number {
                self.session.durable.queue.push_as(number, queued);
                self.session.durable.sent_to = number;
            } else {
                self.enter_head(queued);
            }
        }
        self.session.durable.queue.aside_mut().returning = Some(from);
        passed
    }

    /// Seals the tail of the messages that are set aside.
    fn seal_aside(&mut self) {
        let (queue, account) = self.session.queue_and_account();
        let backlog = &mut queue.aside_mut().backlog;
        while backlog.tail_bytes() > 0 {
            let mut sealing = Sealing::begin(&self.step.segment_io, self.step.version);
            sealing.add(backlog, &mut self.queues.totals, account);
            self.step.work += sealing.finish(&mut self.step.segment_io, &mut self.queues.totals);
        }
    }

    /// Numbers a message that the totals count already, unless it has expired.
    pub(in crate::queue) fn enter_head(&mut self, queued: Queued) {
        self.step.work += 1;
        if queued.message.expires_at_ms() <= self.step.now_ms {
            self.leave(&queued, Cause::Expired);
        } else {
            self.session.durable.queue.push(queued);
        }
    }
}

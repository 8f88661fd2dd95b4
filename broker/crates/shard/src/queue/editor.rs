//! The only way to change the queue of a session. It keeps the totals, and every message that leaves has its [`Cause`].

use crate::backlog::run::Item;
use crate::backlog::{Backlog, Part};
use crate::command::Ack;
use crate::legacy::Capabilities;
use crate::queue::overflow::droppable_from;
use crate::queue::{Account, Cause, Lane, Queue, QueueTotals, Queued, SessionQueues, Tally};
use crate::session::Session;
use crate::steps::Step;

/// The queue of one session, while it is changed.
pub(crate) struct Editor<'e> {
    pub(super) queues: &'e mut SessionQueues,
    pub(super) session: &'e mut Session,
    pub(super) step: &'e mut Step,
}

impl Editor<'_> {
    pub(crate) fn session(&self) -> &Session {
        self.session
    }

    pub(crate) fn queue(&self) -> &Queue {
        &self.session.durable.queue
    }

    /// So many messages have ended for this session.
    #[inline]
    pub(crate) fn end(&mut self, cause: Cause, messages: u64) {
        self.queues.totals.ends.count(cause, messages, Tally::Session(&mut self.session.durable.dropped));
    }

    /// Applies acknowledgements, and returns the size of the messages that leave.
    #[inline]
    pub(crate) fn acknowledge(&mut self, acks: Vec<Ack>) -> usize {
        let bytes_before = self.queues.totals.bytes;
        for ack in acks {
            match ack {
                Ack::Skipped(_, skip) => _ = self.settle(ack, skip.into()),
                Ack::Lapsed(number) => self.lapse(number),
                Ack::Received(number) => {
                    self.conclude(number, Cause::Acknowledged, true);
                    self.settle(ack, Cause::Acknowledged);
                }
                _ => _ = self.settle(ack, Cause::Acknowledged),
            }
        }
        self.queues.plan_refill(self.session);
        bytes_before - self.queues.totals.bytes
    }

    /// A connection that has ended reports what it has sent. Those messages no longer expire ([MQTT-4.4.0-1]).
    pub(crate) fn confirm_sent(&mut self, sent_to: u64) {
        let queue = self.queue();
        if self.step.version.has_exact_expiry() && sent_to >= queue.first().max(queue.confirmed_to) {
            self.session.durable.queue.confirmed_to = sent_to;
        }
    }

    /// See [`Ack::Lapsed`].
    fn lapse(&mut self, number: u64) {
        self.conclude(number, Cause::Expired, true);
        if let Some(queued) = self.queue().get(number).filter(|queued| !queued.received).cloned() {
            self.replace(number, queued.into_stub(&self.step.spill_buffer));
            self.end(Cause::Expired, 1);
        }
    }

    /// Applies an acknowledgement, which the shard may give in place of the client. Returns the message if it leaves.
    #[inline]
    pub(crate) fn settle(&mut self, ack: Ack, cause: Cause) -> Option<Queued> {
        let queued = self.session.durable.queue.acknowledge(ack)?;
        if queued.is_command() {
            self.report_settled(&queued, ack, cause);
        }
        self.count_out(&queued, cause);
        Some(queued)
    }

    /// Takes a message out of the head, whatever the client knows of it.
    pub(crate) fn take(&mut self, number: u64, cause: Cause) -> Option<Queued> {
        self.session.durable.queue.remove(number).inspect(|queued| self.leave_head(number, queued, cause))
    }

    /// Replaces a message by a smaller form of it.
    pub(crate) fn replace(&mut self, number: u64, queued: Queued) {
        let Some(old) = self.session.durable.queue.get(number) else { return };
        self.queues.totals.subtract(self.session.account(), old);
        self.queues.totals.add(self.session.account(), &queued);
        self.session.durable.queue.replace(number, queued);
    }

    /// Drops the oldest message from number `from` on that is not in the middle of an exchange; if that is in a run, up to `count` of
    /// the run. Returns their number.
    pub(crate) fn drop_oldest(&mut self, from: u64, count: u64, cause: Cause) -> u64 {
        let is_dropped = self.drop_from_head(from, cause)
            || self.queue().backlog.leading_command().is_some_and(|place| self.take_command(place, cause).is_some());
        if is_dropped { 1 } else { self.drop_from_backlog(count, cause) }
    }

    /// The same in the head alone. False if it has no such message.
    pub(crate) fn drop_from_head(&mut self, from: u64, cause: Cause) -> bool {
        let sent_to = self.session.durable.sent_to;
        let taken = self.session.durable.queue.take_oldest(from, sent_to);
        taken.inspect(|(number, queued)| self.leave_head(*number, queued, cause)).is_some()
    }

    /// The same in the backlog alone.
    pub(crate) fn drop_from_backlog(&mut self, count: u64, cause: Cause) -> u64 {
        self.drop_from(Lane::Main, count, cause)
    }

    pub(super) fn drop_from(&mut self, lane: Lane, count: u64, cause: Cause) -> u64 {
        self.shorten(lane, cause, |backlog, totals, account| backlog.drop_some(count, totals, account))
    }

    /// Drops the messages of the run with this index that do not stay, and returns their number. `None` if the replica has to supply
    /// the run first.
    pub(crate) fn filter_run(
        &mut self,
        (lane, index): (Lane, usize),
        cause: Cause,
        stays: impl FnMut(&Item) -> bool,
    ) -> Option<u64> {
        let Some(run) = self.session.durable.queue.lane(lane).runs().get(index) else { return Some(0) };
        let mut items = self.step.segment_io.read(Part::Run(run), self.queues.totals.segments())?;
        self.step.work += items.len();
        items.retain(stays);
        Some(self.shorten(lane, cause, |backlog, totals, account| backlog.keep_in_run(index, &items, totals, account)))
    }

    /// Removes the expired messages, and returns their number: once a second at most, since that goes through the whole queue.
    pub(crate) fn expire(&mut self) -> u64 {
        let (from, sent_to, now_ms) = (droppable_from(self.session), self.session.durable.sent_to, self.step.now_ms);
        let (from, swept_ms) = (from.max(self.queue().confirmed_to + 1), self.queue().swept_ms());
        let of_head = self.session.durable.queue.take_expired(from, sent_to, now_ms, &mut self.step.work);
        of_head.iter().for_each(|(number, queued)| self.leave_head(*number, queued, Cause::Expired));
        if self.queue().swept_ms() == swept_ms {
            return 0;
        }
        self.step.work += self.queue().backlog.work();
        of_head.len() as u64
            + self.expire_commands()
            + self.expire_aside()
            + self.shorten(Lane::Main, Cause::Expired, |backlog, totals, account| {
                backlog.drop_expired(now_ms, totals, account)
            })
    }

    /// Has an empty queue of a backup go on with this number.
    pub(crate) fn begin_at(&mut self, first: u64) {
        self.session.durable.queue.first = first;
    }

    /// Appends a message of a backup that may have been sent under this number.
    pub(crate) fn push_sent(&mut self, number: u64, queued: Queued) {
        self.queues.totals.add(self.session.account(), &queued);
        self.session.durable.queue.push_as(number, queued);
        self.session.durable.sent_to = number;
    }

    /// The client has left: frees the room that it needed, and ends its wait for retained messages.
    pub(crate) fn disconnect(&mut self) {
        if self.queue().may_have_expired(self.step.now_ms) {
            self.conclude_withdrawn(u64::MAX);
        }
        if let Some(queue) = self.session.durable.if_any().and_then(|durable| durable.queue.if_any()) {
            queue.shrink();
            if queue.aside().is_empty()
                && let Some(extras) = queue.extras.if_any()
            {
                extras.aside = Default::default();
            }
        }
        self.plan_sweep_of_head();
        self.queues.postponements.remove(&self.session.client_id);
        self.queues.plan_refill(self.session);
    }

    /// A message with this number has been taken out of the head.
    fn leave_head(&mut self, number: u64, queued: &Queued, cause: Cause) {
        self.report(queued, cause, number <= self.session.maybe_sent_to());
        self.count_out(queued, cause);
    }

    /// A message without a number has been taken out.
    pub(super) fn leave(&mut self, queued: &Queued, cause: Cause) {
        self.report(queued, cause, false);
        self.count_out(queued, cause);
    }

    /// Counts a message that has left. If it is a command, it has had its outcome.
    #[inline]
    fn count_out(&mut self, queued: &Queued, cause: Cause) {
        self.queues.totals.subtract(self.session.account(), queued);
        let has_ended = matches!(cause, Cause::Acknowledged | Cause::Expired) && queued.is_stub();
        self.end(if has_ended { Cause::Stub } else { cause }, 1);
    }

    /// `drop` returns the number of the messages that it has dropped.
    pub(super) fn shorten(
        &mut self,
        lane: Lane,
        cause: Cause,
        drop: impl FnOnce(&mut Backlog, &mut QueueTotals, Account<'_>) -> u64,
    ) -> u64 {
        let (queue, account) = self.session.queue_and_account();
        let dropped = queue.lane_mut(lane).map_or(0, |backlog| drop(backlog, &mut self.queues.totals, account));
        self.end(cause, dropped);
        dropped
    }
}

impl Session {
    pub(super) fn queue_and_account(&mut self) -> (&mut Queue, Account<'_>) {
        (&mut self.durable.queue, Account::new(&self.client_id, self.owner.as_ref(), self.class))
    }
}

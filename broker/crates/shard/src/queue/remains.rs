//! The queue of a deleted session. Other members get its messages of shared subscriptions, except those that it has begun to receive.
//!
//! Such messages wait as *orphans* in their segments, and become unassigned a run at a time.

use crate::backlog::Backlog;
use crate::backlog::run::{Item, Run};
use crate::command::Effect;
use crate::queue::refill::take_oldest;
use crate::queue::{Account, Cause, Editor, Lane, Queued, SessionQueues};
use crate::session::shared_subscriptions::{Strays, may_leave};
use crate::steps::Step;

/// The cost of decoding a message for another member of a shared subscription.
const HAND_ON_WORK: usize = 4;

impl Editor<'_> {
    /// Ends the first message that is in no run and no tail, or else the backlogs. False if that was all.
    pub(crate) fn end_next(&mut self, unassigned: &mut Strays) -> bool {
        let (queue, sent_to) = (self.queue(), self.session.durable.sent_to);
        let (number, cause) = (queue.first(), |is_moved| if is_moved { Cause::Moved } else { Cause::SessionEnded });
        let in_head = queue.get(number).map(|queued| may_leave(queued, number, sent_to));
        let in_front = queue.aside().front(0).next().map(|(place, _)| (place, queue.aside().is_movable(place)));
        let command = queue.backlog.commands(0).next().map(|(place, _)| place);
        let (taken, is_moved) = match (in_head, in_front) {
            (Some(is_moved), _) => (self.take(number, cause(is_moved)), is_moved),
            (None, Some((place, is_moved))) => (self.take_held(place, cause(is_moved)), is_moved),
            (None, None) if let Some(place) = command => (self.take_command(place, Cause::SessionEnded), false),
            (None, None) => {
                let (queue, account) = self.session.queue_and_account();
                for lane in [Lane::Aside, Lane::Main] {
                    if let Some(backlog) = queue.lane_mut(lane).filter(|backlog| !backlog.is_empty()) {
                        self.queues.forget_backlog(std::mem::take(backlog), account, self.step);
                    }
                }
                return false;
            }
        };
        self.step.work += 1;
        if let Some(queued) = taken.filter(|_| is_moved) {
            self.step.work += HAND_ON_WORK;
            unassigned.put(queued.message.message());
            self.step.effects.push(Effect::Unassigned);
        }
        true
    }
}

impl SessionQueues {
    /// Adds a message of a shared subscription to the orphans.
    pub(super) fn orphan(&mut self, queued: Queued, now_ms: u64) {
        self.totals.add(Account::NOBODY, &queued);
        let mut last = self.orphans.pop_back().unwrap_or_default();
        last.push(queued, now_ms);
        self.orphans.push_back(last);
    }

    /// The same for some messages of a run.
    pub(super) fn orphan_run(&mut self, run: &Run, items: &[Item]) {
        let mut backlog = Backlog::default();
        backlog.append_run(run, items, &mut self.totals, Account::NOBODY);
        self.orphans.extend(backlog.has_addressed().then_some(backlog));
    }

    /// Makes the oldest messages of a deleted session unassigned.
    pub(super) fn adopt_orphans(&mut self, unassigned: &mut Strays, step: &mut Step) {
        let Some(backlog) = self.orphans.front_mut() else { return };
        if backlog.oldest_run().is_some_and(|run| !run.has_addressed()) {
            let dropped = backlog.drop_some(u64::MAX, &mut self.totals, Account::NOBODY);
            return self.end(Cause::SessionEnded, dropped);
        }
        for queued in take_oldest(backlog, usize::MAX, &mut self.totals, Account::NOBODY, step).into_iter().flatten() {
            step.work += 1;
            self.totals.subtract(Account::NOBODY, &queued);
            self.end(if queued.message.is_for_one() { Cause::Moved } else { Cause::SessionEnded }, 1);
            if queued.message.is_for_one() {
                unassigned.put(queued.message.message());
            }
        }
        step.effects.push(Effect::Unassigned);
        if let Some(rest) = self.orphans.pop_front_if(|backlog| !backlog.has_addressed()) {
            self.forget_backlog(rest, Account::NOBODY, step);
        }
    }

    /// Deletes the backlog of a deleted session, unless other members of a shared subscription have to get some of it.
    fn forget_backlog(&mut self, mut backlog: Backlog, account: Account<'_>, step: &mut Step) {
        step.work += backlog.work();
        if backlog.has_addressed() {
            self.totals.subtract_protected(account, backlog.amount());
            self.totals.quotas.enter(account, |ledger| ledger.release_backlog(&backlog));
            self.orphans.push_back(backlog);
        } else {
            self.end(Cause::SessionEnded, backlog.amount().items as u64);
            backlog.drop_below(backlog.end(), &mut self.totals, account);
        }
    }
}

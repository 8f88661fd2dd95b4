//! The rule of the manual, applied to what clients and administrators see.
//!
//! The judge keeps its own account of what each queue owes its reader. A queue that reports fewer messages has dropped some, and one that
//! reports too many is found out when it is read. Sizes are payloads, and no bound comes from the broker's code.

use std::collections::{BTreeSet, VecDeque};

use mqtt_shard::Overflow;

use super::Shape;
use super::queues::Queue;

/// The part of a store that the manual gives to queues.
const ROOM_PERCENT: usize = 60;
/// Small queues always have this much together.
const SMALL_PERCENT: usize = 1;
/// Nothing is dropped while unread payloads take less than this.
const SHORT_PERCENT: usize = 45;
/// A queue that cannot shrink stops early, but not while all queues together take less than this.
const EARLY_PERCENT: usize = 33;
/// Such a queue leaves room for small ones: it never takes more than this.
const PROTECTED_PERCENT_MAX: usize = 50;
/// Such queues leave room for one message for so many of theirs.
const PROTECTED_TO_RESERVE: usize = 3;
/// The fill level at which a node warns.
const WARNING_PERCENT: u64 = 80;
/// Space is taken back in portions, so sizes may be off by this much.
const TOLERANCE_PERCENT: usize = 5;

#[derive(Clone, Copy, Debug)]
pub(super) struct Message {
    pub number: u64,
    /// `None`: all devices.
    pub to: Option<Queue>,
    pub expires: bool,
}

/// What the cluster says of a queue, in messages.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Report {
    pub unread: usize,
    pub history: usize,
    /// Its counter of drops.
    pub dropped: u64,
}

pub(super) struct Judge {
    pub shape: Shape,
    accounts: Vec<Account>,
    messages: u64,
    /// The queues that had messages before this step. New ones lower the shares only after a moment.
    sharing: usize,
    pub drops: usize,
    pub refusals: usize,
}

struct Account {
    queue: Queue,
    /// Acknowledged, and neither read, expired nor dropped. The oldest first.
    owed: VecDeque<Message>,
    /// What its reader may get: also what was dropped, and what another shard has refused.
    sent: BTreeSet<u64>,
    /// Refusals since the last report.
    refused: usize,
    reported: Report,
}

impl Judge {
    pub(super) fn new(shape: Shape) -> Judge {
        let account = |queue| {
            let (owed, sent, refused, reported) = Default::default();
            Account { queue, owed, sent, refused, reported }
        };
        Judge {
            shape,
            accounts: Queue::all(shape).map(account).collect(),
            messages: 0,
            sharing: 1,
            drops: 0,
            refusals: 0,
        }
    }

    pub(super) fn new_message(&mut self, to: Option<Queue>, expires: bool) -> Message {
        self.messages += 1;
        Message { number: self.messages, to, expires }
    }

    /// `None`: the publisher got no answer.
    pub(super) fn published(&mut self, message: Message, is_accepted: Option<bool>) {
        let is_for = |queue| message.to.map_or(matches!(queue, Queue::Device(_)), |to| to == queue);
        for account in self.accounts.iter_mut().filter(|account| is_for(account.queue)) {
            account.sent.insert(message.number);
            match is_accepted {
                Some(true) => account.owed.push_back(message),
                Some(false) => account.refused += 1,
                None => {}
            }
        }
    }

    /// All messages with an expiry have reached it.
    pub(super) fn expired(&mut self) {
        self.accounts.iter_mut().for_each(|account| account.owed.retain(|message| !message.expires));
    }

    /// Panics unless a reader that has emptied its queue got all that it was owed.
    pub(super) fn read(&mut self, queue: Queue, received: &BTreeSet<u64>) {
        let account = self.accounts.iter_mut().find(|account| account.queue == queue).expect("a queue of the run");
        let (owed, sent) = (std::mem::take(&mut account.owed).len(), std::mem::take(&mut account.sent));
        assert_eq!(received.difference(&sent).next(), None, "{queue:?} got a message again, or one of another queue");
        assert!(received.len() >= owed, "{queue:?} got {} of {owed} messages", received.len());
    }

    /// Panics unless the rule allows each drop and refusal since the last reports. They are in the order of [`Queue::all`].
    pub(super) fn check(&mut self, reports: &[Report], has_new_data: bool) {
        let mut violations = Vec::new();
        for (account, report) in self.accounts.iter().zip(reports) {
            let (queue, owed) = (account.queue, account.owed.len());
            let (dropped, refused) = (owed.saturating_sub(report.unread), account.refused);
            if dropped > 0 {
                let objections = self.against_drop(account, report, reports, has_new_data);
                violations.extend(objections.map(|why| format!("{queue:?} dropped {dropped} of {owed}, but {why}")));
            }
            if refused > 0 {
                let objections = self.against_refusal(account, reports);
                violations.extend(objections.map(|why| format!("{queue:?} refused {refused} at {owed}, but {why}")));
            }
            if !account.can_shrink() && owed - dropped > self.shape.messages(PROTECTED_PERCENT_MAX) {
                violations.push(format!("{queue:?} leaves no room for others"));
            }
        }
        assert!(violations.is_empty(), "{violations:#?}\n{}", self.describe(reports));
        for (account, report) in self.accounts.iter_mut().zip(reports) {
            let dropped = account.owed.len().saturating_sub(report.unread);
            account.owed.drain(..dropped);
            account.reported = *report;
            self.drops += dropped;
            self.refusals += std::mem::take(&mut account.refused);
        }
    }

    /// A step has had all its effects.
    pub(super) fn settle_shares(&mut self) {
        self.sharing = self.queues().max(1);
    }

    pub(super) fn losses(&self) -> usize {
        self.drops + self.refusals
    }

    /// Panics if there are new losses, and a node shows a fill level that warns nobody.
    pub(super) fn check_warnings(&self, losses_before: usize, percents: &[u64]) {
        let all_warn = percents.iter().all(|percent| *percent >= WARNING_PERCENT);
        assert!(all_warn || self.losses() == losses_before, "messages were dropped or refused at {percents:?} %");
    }

    /// The store and its queues in one line, in messages.
    pub(super) fn describe(&self, reports: &[Report]) -> String {
        let queues = self.accounts.iter().zip(reports).filter(|(_, report)| report.unread > 0);
        let queues: Vec<_> = queues.map(|(account, report)| format!("{:?} {}", account.queue, report.unread)).collect();
        let (live, store) = (self.live(), self.shape.messages(100));
        format!("{live} live and {} of history in a store of {store}: {}", history(reports), queues.join(", "))
    }

    fn against_drop(
        &self,
        account: &Account,
        report: &Report,
        reports: &[Report],
        has_new_data: bool,
    ) -> Option<&'static str> {
        let (size, tolerance) = (account.owed.len(), self.shape.messages(TOLERANCE_PERCENT));
        let (dropped, short) = (size - report.unread, self.shape.messages(SHORT_PERCENT));
        let shrinks = account.can_shrink();
        let always = first_of([
            (!has_new_data, "nothing was published"),
            (account.queue.overflow() == Overflow::Refuse, "its policy is to refuse"),
            (report.dropped < account.reported.dropped + dropped as u64, "did not count them"),
            (size < short / self.queues(), "it is below an equal share"),
        ]);
        always.or_else(|| match shrinks {
            false => self.against_refusal(account, reports),
            true => first_of([
                (self.live() < short, "the store has room"),
                (self.live() + tolerance < short + dropped, "fewer would have made room"),
                (history(reports) > tolerance, "history is kept"),
                (self.largest_that_can_shrink(reports) > size + tolerance, "a larger queue has kept its messages"),
            ]),
        })
    }

    fn against_refusal(&self, account: &Account, reports: &[Report]) -> Option<&'static str> {
        let (size, tolerance) = (account.owed.len() + account.refused, self.shape.messages(TOLERANCE_PERCENT));
        let short = self.shape.messages(if account.can_shrink() { SHORT_PERCENT } else { EARLY_PERCENT });
        // What larger queues cannot give back is not there to be shared. That includes their own equal share.
        let share = self.shape.messages(ROOM_PERCENT) / self.sharing;
        let fixed = |other: &Account| if other.can_shrink() { other.owed.len().min(share) } else { other.owed.len() };
        let fixed = self.accounts.iter().map(fixed).filter(|other| *other > size).sum();
        let left = self.shape.messages(PROTECTED_PERCENT_MAX).saturating_sub(fixed);
        // A larger queue may use the reserve until a smaller one needs it.
        let with_reserve = self.shape.messages(ROOM_PERCENT) / self.queues() + self.reserve(account, size);
        let far_larger = share.max(with_reserve).max(2 * size + tolerance);
        first_of([
            (self.live() + account.refused < short, "the store has room"),
            (
                size < left.clamp(self.shape.messages(SMALL_PERCENT), short) / self.queues(),
                "it is below an equal share",
            ),
            (self.largest_that_can_shrink(reports) > far_larger, "a far larger queue has kept its messages"),
        ])
    }

    /// The messages that queues which cannot shrink leave to smaller ones, if `account` is such a queue and stops at `size`.
    fn reserve(&self, account: &Account, size: usize) -> usize {
        if account.can_shrink() {
            return 0;
        }
        let protected = self.accounts.iter().filter(|other| !other.can_shrink());
        protected.map(|other| other.owed.len().min(size)).sum::<usize>() / PROTECTED_TO_RESERVE
    }

    /// The messages that a store must hold. A broadcast counts once in each shard.
    fn live(&self) -> usize {
        let mut broadcasts: Vec<usize> = self.accounts.iter().map(Account::broadcasts).collect();
        broadcasts.sort_unstable();
        let own: usize = self.accounts.iter().map(|account| account.owed.len() - account.broadcasts()).sum();
        own + broadcasts.iter().rev().take(self.shape.shards.into()).sum::<usize>()
    }

    /// The queues that share the store.
    fn queues(&self) -> usize {
        let is_used = |account: &&Account| account.owed.len() + account.refused + account.reported.unread > 0;
        self.accounts.iter().filter(is_used).count()
    }

    /// Without broadcasts, since one queue frees nothing by dropping them.
    fn largest_that_can_shrink(&self, reports: &[Report]) -> usize {
        let queues = self.accounts.iter().zip(reports).filter(|(account, _)| account.can_shrink());
        let size =
            |(account, report): (&Account, &Report)| report.unread.min(account.owed.len() - account.broadcasts());
        queues.map(size).max().unwrap_or(0)
    }
}

impl Account {
    fn can_shrink(&self) -> bool {
        self.queue.overflow() == Overflow::DropOldest
    }

    fn broadcasts(&self) -> usize {
        self.owed.iter().filter(|message| message.to.is_none()).count()
    }
}

fn history(reports: &[Report]) -> usize {
    reports.iter().map(|report| report.history).sum()
}

fn first_of<const N: usize>(objections: [(bool, &'static str); N]) -> Option<&'static str> {
    objections.into_iter().find_map(|(holds, objection)| holds.then_some(objection))
}

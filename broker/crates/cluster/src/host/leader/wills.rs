//! The wills that are due in a shard: a worker finds their receivers, and a command puts them into the outboxes.
//!
//! They go in batches, between which the worker and the shards serve connected clients.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use mqtt_model::identity::Principal;
use mqtt_model::message::Message;
use mqtt_shard::bus::{Recipient, Recipients, Targets, ToWorker};
use mqtt_shard::{ClientEpoch, Command, Fanout};

use super::{Leader, after_page};
use crate::host::fanout::fanout;
use crate::host::origin::{LeaderRequest, ReplyTo};
use crate::limits::WILL_MEMBERS_BYTES_MAX;

/// The most that a member's destination and the length of its name take in a command.
const MEMBER_OVERHEAD_BYTES: usize = 32;

#[derive(Default)]
pub(super) struct Wills {
    /// The wills that this leader knows to be due, until the shard confirms that they are published.
    due: BTreeSet<ClientEpoch>,
    /// Those that wait for their turn, oldest first. They share their messages with the shard.
    waiting: VecDeque<DueWill>,
    /// Those whose receivers a worker is finding, by the token of the request.
    asked: BTreeMap<u64, DueWill>,
    /// Those whose command is in flight.
    firing: BTreeSet<ClientEpoch>,
    /// Those that came back because the worker may not serve. They keep their places in the batch until the next tick.
    returned: Vec<DueWill>,
    /// The will at which [`Leader::retry_wills`] has stopped.
    after: Option<ClientEpoch>,
}

struct DueWill {
    key: ClientEpoch,
    message: Message,
    author: Principal,
}

impl Wills {
    pub(super) fn awaits(&self, token: u64) -> bool {
        self.asked.contains_key(&token)
    }

    fn in_flight(&self) -> usize {
        self.asked.len() + self.firing.len() + self.returned.len()
    }
}

impl Leader {
    /// Publishes a will when its turn comes.
    pub(super) fn originate(&mut self, key: ClientEpoch, message: Message, author: Principal) {
        if self.wills.due.insert(key.clone()) {
            self.wills.waiting.push_back(DueWill { key, message, author });
            self.ask_receivers();
        }
    }

    /// Asks a worker for the receivers of as many wills as may be in flight.
    fn ask_receivers(&mut self) {
        while self.wills.in_flight() < self.io.endings_max() {
            let Some(will) = self.wills.waiting.pop_front() else { return self.wills.waiting.shrink_to_fit() };
            let (token, message, author) = (self.io.keys.next(), will.message.clone(), will.author.clone());
            self.wills.asked.insert(token, will);
            self.io.deps.workers.send(0, ToWorker::Originate { token, message, author });
        }
    }

    /// A worker has found the receivers of a will: tells the shard to publish it, or to drop it if its author may no longer
    /// publish to the topic.
    pub(crate) fn fire_will(&mut self, token: u64, permitted: bool, receivers: Option<(Targets, Recipients)>) {
        let Some(will) = self.wills.asked.remove(&token) else { return };
        let Some((targets, mut members)) = receivers else { return self.wills.returned.push(will) };
        let ((client_id, epoch), left_out) = (will.key.clone(), fit_into_command(&mut members));
        if left_out > 0 {
            tracing::warn!(%client_id, left_out, "a will matches too many shared subscriptions; those with the longest names do not get it");
        }
        let fanout =
            if permitted { fanout(&self.io, self.shard, &will.message, &targets, members) } else { Fanout::default() };
        self.wills.firing.insert(will.key.clone());
        let reply_to = ReplyTo::Leader(self.shard, LeaderRequest::Will(will.key));
        self.origin.submit(self.shard, Command::FireWill { client_id, epoch, fanout }, reply_to);
    }

    /// The command of a will is answered. If it was refused, [`Leader::retry_wills`] finds the will again.
    pub(super) fn will_fired(&mut self, will: &ClientEpoch) {
        if self.wills.firing.remove(will) {
            self.wills.due.remove(will);
            self.ask_receivers();
        }
    }

    /// Publishes some of the wills that could not be published when they were due; each call continues after the last.
    pub(super) fn retry_wills(&mut self) {
        while let Some(will) = self.wills.returned.pop() {
            self.wills.waiting.push_front(will);
        }
        self.ask_receivers();
        let wills = self.read(|state| state.due_wills(self.wills.after.as_ref()));
        self.wills.after = after_page(&wills);
        wills.into_iter().for_each(|will| self.carry_out(will));
    }
}

/// Removes the members with the longest names from the receivers of a will until the rest fits into its command, and counts them.
/// A will cannot be refused.
pub(crate) fn fit_into_command(members: &mut Recipients) -> usize {
    let bytes = |member: &Recipient| member.text.len() + MEMBER_OVERHEAD_BYTES;
    let (count, mut total) = (members.len(), members.iter().map(bytes).sum::<usize>());
    if total > WILL_MEMBERS_BYTES_MAX {
        members.sort_by_key(bytes);
    }
    while let Some(longest) = members.pop_if(|_| total > WILL_MEMBERS_BYTES_MAX) {
        total -= bytes(&longest);
    }
    count - members.len()
}

//! Finds another member for a shard's messages of shared subscriptions whose member has gone.
//!
//! A backlog moves in small batches, and only to members that have little to read. It then takes no room in
//! outboxes, and the first member that returns does not get all of it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mqtt_model::flow::Amount;
use mqtt_model::identity::{ClientId, ShardId};
use mqtt_model::shared_subscription::Member;
use mqtt_shard::bus::{Recipient, ToWorker};
use mqtt_shard::{Command, Destination, NewOwner, Outcome, Redistribute};
use tokio::time::sleep;

use super::Leader;
use crate::host::TICK;
use crate::host::fanout::{member_destination, selection_request};
use crate::host::frames::ShardFrame;
use crate::host::origin::{LeaderRequest, ReplyTo};
use crate::limits::{
    BUSY_MEMBER_ITEMS, REDISTRIBUTED_BYTES_MAX, REDISTRIBUTED_BYTES_MIN, REDISTRIBUTED_MAX, REDISTRIBUTED_STORE_PARTS,
    REDISTRIBUTION_PAUSE_MIN,
};

#[derive(Default)]
pub(super) struct Redistribution {
    /// The token of the request to a worker, from then until the shard has moved the messages, or until the end of a pause.
    in_flight: Option<u64>,
    /// The messages for which the worker is choosing members, by queue and number.
    messages: Vec<(Option<ClientId>, u64)>,
    /// The client id after which to continue the search.
    after: Option<ClientId>,
    asking: Option<Asking>,
    /// The last pause, if no message has moved since.
    pause: Duration,
}

/// Moves that wait for the shards of their members to say which of those are busy.
struct Asking {
    moves: Vec<Redistribute>,
    unanswered: BTreeSet<ShardId>,
    /// A tick has passed.
    is_late: bool,
}

impl Redistribution {
    pub(super) fn awaits(&self, token: u64) -> bool {
        self.in_flight == Some(token)
    }
}

impl Leader {
    /// Searches for messages that other members could get, unless a redistribution is in flight.
    pub(super) fn redistribute(&mut self) {
        if self.redistribution.in_flight.is_some() {
            return;
        }
        let most = Amount { items: REDISTRIBUTED_MAX, bytes: self.batch_bytes() };
        let Redistribution { in_flight, messages, after, .. } = &mut self.redistribution;
        let search = |after: Option<&ClientId>| self.group.with(|state| state.unassigned_batch(after, most));
        let (found, next) = match search(after.as_ref()) {
            // The session at which the last search stopped may have more.
            (found, None) if found.is_empty() && after.is_some() => search(None),
            searched => searched,
        };
        *after = next;
        if !found.is_empty() {
            let token = *in_flight.insert(self.io.keys.next());
            let wanted = found.iter().map(|one| selection_request(&one.message, one.from.is_some())).collect();
            *messages = found.into_iter().map(|one| (one.from, one.number)).collect();
            self.io.deps.workers.send(0, ToWorker::Choose { token, wanted });
        }
    }

    /// The worker has chosen the members.
    pub(crate) fn chosen(&mut self, chosen: Vec<Option<Recipient>>) {
        let mut moves = Vec::new();
        for ((from, number), member) in std::mem::take(&mut self.redistribution.messages).into_iter().zip(chosen) {
            let to = match member {
                Some(member) => self.new_owner(from.is_none(), member),
                None => from.is_none().then_some(NewOwner::Nowhere),
            };
            moves.extend(to.map(|to| Redistribute { from, number, to }));
        }
        if moves.is_empty() {
            return self.redistributed(&Outcome::Stored(0));
        }
        self.ask_members(moves);
    }

    fn batch_bytes(&self) -> usize {
        let store_bytes = self.read(|state| state.space_limits().map_or(u64::MAX, |limits| limits.store_bytes));
        (store_bytes / REDISTRIBUTED_STORE_PARTS).clamp(REDISTRIBUTED_BYTES_MIN, REDISTRIBUTED_BYTES_MAX) as usize
    }

    /// Leaves out the moves whose outboxes have a batch, and asks about the members of the others.
    fn ask_members(&mut self, mut moves: Vec<Redistribute>) {
        let (mut is_crowded, batch_bytes) = (BTreeMap::new(), self.batch_bytes());
        moves.retain(|one| match one.to {
            NewOwner::To(to, _) => {
                !*is_crowded.entry(to).or_insert_with(|| self.read(|state| state.has_outbox_of(to, batch_bytes)))
            }
            NewOwner::Here(_) | NewOwner::Nowhere => true,
        });
        let mut members = BTreeMap::<ShardId, BTreeSet<&str>>::new();
        for (shard, client_id) in moves.iter().filter_map(|one| session_of(&one.to, self.shard)) {
            members.entry(shard).or_default().insert(client_id);
        }
        let (asker, token) = (self.shard, self.redistribution.in_flight.unwrap_or_default());
        for (&shard, client_ids) in &members {
            let client_ids = client_ids.iter().map(|client_id| ClientId::from(*client_id)).collect();
            self.origin.send_to_leader(shard, ShardFrame::AskMembers { shard, asker, token, client_ids });
        }
        match BTreeSet::from_iter(members.into_keys()) {
            unanswered if unanswered.is_empty() => self.propose_moves(moves),
            unanswered => self.redistribution.asking = Some(Asking { moves, unanswered, is_late: false }),
        }
    }

    /// Those of this shard's sessions that have enough to read for now.
    pub(crate) fn busy_members(&self, mut client_ids: Vec<ClientId>) -> Vec<ClientId> {
        let enough = Amount { items: BUSY_MEMBER_ITEMS, bytes: self.batch_bytes() };
        client_ids.retain(|client_id| self.read(|state| state.has_queue_of(client_id, enough)));
        client_ids
    }

    /// The leader of a shard has named its busy members.
    pub(crate) fn members_answered(&mut self, shard: ShardId, token: u64, busy: &[ClientId]) {
        if self.redistribution.awaits(token) {
            self.skip_members(shard, |client_id| busy.iter().any(|busy| **busy == *client_id));
        }
    }

    /// Leaves out the moves to some members in a shard, whose answer is no longer awaited.
    fn skip_members(&mut self, shard: ShardId, is_skipped: impl Fn(&str) -> bool) {
        let (own, Some(asking)) = (self.shard, &mut self.redistribution.asking) else { return };
        asking.moves.retain(|one| session_of(&one.to, own).is_none_or(|(of, id)| of != shard || !is_skipped(id)));
        asking.unanswered.remove(&shard);
        if let Some(Asking { moves, .. }) = self.redistribution.asking.take_if(|asking| asking.unanswered.is_empty()) {
            self.propose_moves(moves);
        }
    }

    /// Gives up on the shards that have not answered, and searches again.
    pub(super) fn tick_redistribution(&mut self) {
        let asking = self.redistribution.asking.as_mut();
        let late =
            asking.and_then(|asking| std::mem::replace(&mut asking.is_late, true).then(|| asking.unanswered.clone()));
        late.into_iter().flatten().for_each(|shard| self.skip_members(shard, |_| true));
        self.redistribute();
    }

    /// Without any moves, all members are busy, and the next search follows after a pause.
    fn propose_moves(&mut self, moves: Vec<Redistribute>) {
        if moves.is_empty() {
            let pause = (self.redistribution.pause * 2).clamp(REDISTRIBUTION_PAUSE_MIN, TICK);
            self.redistribution.pause = pause;
            return self.spawn(async move |leader| {
                sleep(pause).await;
                leader.with(|leader| {
                    leader.redistribution.in_flight = None;
                    leader.redistribute();
                });
            });
        }
        self.redistribution.pause = Duration::ZERO;
        let reply_to = ReplyTo::Leader(self.shard, LeaderRequest::Redistribution { term: self.term });
        self.origin.submit(self.shard, Command::Redistribute(moves), reply_to);
    }

    /// The new destination of a message whose next member is `recipient`. If the member can get no message lease, the message goes
    /// to the subscription's fallback member.
    fn new_owner(&self, unassigned: bool, recipient: Recipient) -> Option<NewOwner> {
        let mut to = member_destination(&self.io, &recipient)?;
        let Recipient { mut text, fallback, .. } = recipient;
        if let (Destination::LeaseHolder(holder), Some(fallback)) = (to, fallback)
            && !self.read(|state| state.may_redistribute(holder, &text))
        {
            if !unassigned {
                return None;
            }
            (to, text) = (Destination::Shard(fallback.shard), fallback.text);
        }
        Some(if to == Destination::Shard(self.shard) { NewOwner::Here(text) } else { NewOwner::To(to, text) })
    }

    /// A redistribution is complete: continues with the next messages. If none could be moved, the next tick tries again.
    pub(super) fn redistributed(&mut self, outcome: &Outcome) {
        self.redistribution.in_flight = None;
        if matches!(outcome, Outcome::Stored(1..)) {
            self.redistribute();
        }
    }
}

/// The shard and the client id of a new member, if it gets the message in the queue of its session.
fn session_of(to: &NewOwner, own: ShardId) -> Option<(ShardId, &str)> {
    let (shard, recipient) = match to {
        NewOwner::Here(recipient) => (own, recipient),
        NewOwner::To(Destination::Shard(shard), recipient) => (*shard, recipient),
        NewOwner::To(..) | NewOwner::Nowhere => return None,
    };
    Some((shard, Member::parse(recipient)?.client_id))
}

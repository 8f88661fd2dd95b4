//! Finds another member for a shard's messages of shared subscriptions whose member has gone.

use mqtt_model::identity::ClientId;
use mqtt_shard::bus::{Recipient, ToWorker};
use mqtt_shard::{Command, Destination, NewOwner, Outcome, Redistribute};

use super::Leader;
use crate::host::fanout::{member_destination, selection_request};
use crate::host::origin::{LeaderRequest, ReplyTo};
use crate::limits::REDISTRIBUTED_MAX;

#[derive(Default)]
pub(super) struct Redistribution {
    /// The token of the request to a worker, from then until the shard has moved the messages.
    in_flight: Option<u64>,
    /// The messages for which the worker is choosing members, by queue and number.
    messages: Vec<(Option<ClientId>, u64)>,
    /// The client id after which to continue the search.
    after: Option<ClientId>,
}

impl Redistribution {
    pub(super) fn awaits(&self, token: u64) -> bool {
        self.in_flight == Some(token)
    }
}

impl Leader {
    /// Searches for messages that other members could get, unless a redistribution is in flight.
    pub(super) fn redistribute(&mut self) {
        let Redistribution { in_flight, messages, after } = &mut self.redistribution;
        if in_flight.is_some() {
            return;
        }
        let search =
            |after: Option<&ClientId>| self.group.with(|state| state.unassigned_messages(after, REDISTRIBUTED_MAX));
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

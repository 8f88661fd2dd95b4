//! The suspensions of cluster version 8. A message that the client may not read holds up the queue, or is dropped, and a subscription ends
//! with its grace period.

use std::sync::Arc;

use mqtt_model::identity::ClientId;
use mqtt_model::protocol::ReasonCode;
use mqtt_model::read_rules::{Restriction, RuleList};
use mqtt_model::shared_subscription::shared_filter;

use crate::command::{Ack, Effect, Evicted, Outcome};
use crate::limits;
use crate::presence::Reason;
use crate::queue::overflow::may_drop;
use crate::queue::{Cause, Queued};
use crate::queue_policy::Overflow;
use crate::restrictions::comparison::{Budget, is_narrowed};
use crate::restrictions::withholding::{Stop, batch_of};
use crate::restrictions::{Restricted, RestrictedSubscription, Restrictions, Suspension};
use crate::session::Session;
use crate::state_machine::Shard;

#[derive(Clone, Copy, PartialEq)]
enum Verdict {
    Readable,
    /// A suspended subscription collects it.
    Withheld,
    /// It waits for its member's right, or for another member.
    ForMember,
    Unreadable,
}

impl Restrictions {
    /// Whether a message in the queue of a connected client is for a suspended member, and was not sent on this connection.
    pub(crate) fn is_withheld_from_member(&self, session: &Session, number: u64, queued: &Queued) -> bool {
        self.restricting(&session.client_id).is_some_and(|restricted| {
            // The numbers behind a message that stays remain in use.
            let end = session.durable.queue.first() + limits::SESSION_SPAN_MAX;
            restricted.stopped_at.is_some_and(|from| (from..end).contains(&number))
                && verdict(session, restricted, queued) == Verdict::ForMember
        })
    }
}

/// The suspension of a stored subscription that gets this restriction; `None` if the client may read all that it could before.
pub(crate) fn suspension(
    filter: &Arc<str>,
    earlier: Option<RestrictedSubscription>,
    restriction: &Restriction,
    now_ms: u64,
    budget: &mut Budget,
) -> Option<Suspension> {
    let suspension = match earlier {
        Some(mut earlier) => {
            earlier.suspensions.pop().unwrap_or(Suspension { since_ms: now_ms, before: earlier.restriction.reads })
        }
        None => Suspension { since_ms: now_ms, before: RuleList::allowing(shared_filter(filter).unwrap_or(filter)) },
    };
    is_narrowed(&suspension.before, &restriction.reads, budget).then_some(suspension)
}

/// Drops the unreadable messages from the number of a stop on that need not wait.
pub(crate) fn stop_delivery(shard: &mut Shard, stop: Stop) -> Outcome {
    let Some((session, restricted)) = shard.restrictions.stopped(&stop, &shard.sessions) else { return Outcome::Stale };
    let Stop { client_id, number, blocking_below, .. } = stop;
    let blocking_below = if may_lose_withheld(shard, session) { blocking_below } else { 0 };
    let (mut acks, durable) = (Vec::new(), &session.durable);
    let batch = batch_of(durable.subscriptions.len());
    for (number, queued) in durable.queue.numbered(number).take(batch) {
        match verdict(session, restricted, queued) {
            Verdict::Readable => continue,
            Verdict::Withheld if number >= blocking_below => break,
            Verdict::ForMember => break,
            Verdict::Withheld | Verdict::Unreadable => {}
        }
        // A client that may have got a message at QoS 2 needs its PUBREL, or it would take a later one for a duplicate.
        acks.push(if may_drop(queued, number, durable.sent_to) { Ack::Done(number) } else { Ack::Received(number) });
    }
    shard.step.work += batch;
    shard.restrictions.change(&client_id, |restricted| restricted.stopped_at = Some(number));
    let Some(mut queue) = shard.edit_queue(&client_id) else { return Outcome::Done };
    for ack in acks {
        // A message of which only the PUBREL stays has ended too.
        if queue.settle(ack, Cause::Withheld).is_none() {
            queue.end(Cause::Withheld, 1);
        }
    }
    queue.plan_refill();
    let has_shared = queue.queue().has_shared();
    shard.step.effects.push(Effect::Deliverable(client_id));
    shard.step.effects.extend(has_shared.then_some(Effect::Unassigned));
    Outcome::Done
}

/// Ends the suspensions whose grace period is over, if the session's client is connected and its class does not refuse.
pub(crate) fn end_overdue(shard: &mut Shard, client_id: &ClientId) -> Outcome {
    let found = shard.sessions.get(client_id).zip(shard.restrictions.of(client_id));
    let found =
        found.filter(|(session, restricted)| restricted.is_current(session) && may_lose_withheld(shard, session));
    let by_ms = found.and_then(|(_, restricted)| shard.step.now_ms.checked_sub(restricted.grace_ms));
    by_ms.map_or(Outcome::NotFound, |by_ms| end_suspensions(shard, client_id, by_ms))
}

/// Ends the suspensions of a session that have begun by this time. A denied subscription is removed, and its client is disconnected.
pub(crate) fn end_suspensions(shard: &mut Shard, client_id: &ClientId, by_ms: u64) -> Outcome {
    let Some(denied) = shard.restrictions.end_suspensions(client_id, by_ms) else { return Outcome::NotFound };
    for filter in &denied {
        shard.remove_subscription(client_id, filter);
    }
    shard.revise_restrictions(client_id);
    if !denied.is_empty() {
        let words = format!("{}: a suspended subscription has ended", ReasonCode::NOT_AUTHORIZED.words());
        shard.evict_for(client_id, Evicted::Administrative, Reason::ServerDisconnect(words.into()));
    }
    Outcome::Done
}

fn verdict(session: &Session, restricted: &Restricted, queued: &Queued) -> Verdict {
    if !restricted.reader(&session.durable.subscriptions).withholds(queued) {
        return Verdict::Readable;
    }
    queued.message.read(|message| match message.recipient {
        Some(_) => Verdict::ForMember,
        None if restricted.suspensions_of(message.topic).next().is_some() => Verdict::Withheld,
        None => Verdict::Unreadable,
    })
}

fn may_lose_withheld(shard: &Shard, session: &Session) -> bool {
    shard.queues.policy().limits(session.class).overflow != Overflow::Refuse
}

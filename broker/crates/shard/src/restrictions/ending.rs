//! An administrator ends the suspensions of a session, and so gives up all its messages that its client may not read. Other members get
//! those of shared subscriptions.

use mqtt_model::identity::ClientId;

use crate::command::{Effect, Outcome};
use crate::outbox::Requester;
use crate::queue::aside::discarding::Discarding;
use crate::state_machine::Shard;
use crate::steps::Rest;

/// Such a request while its messages are dropped.
pub(crate) struct Ending {
    requester: Requester,
    client_id: ClientId,
    at: Discarding,
    /// The number of messages in the queue at its beginning.
    queued: usize,
}

impl Ending {
    /// `None`: the request is answered later.
    pub(super) fn begin(shard: &mut Shard, requester: Requester, client_id: ClientId) -> Option<Outcome> {
        let session = shard.sessions.get(&client_id).filter(|session| {
            shard.restrictions.has_suspension(&client_id) || session.durable.queue.aside().waiting().items > 0
        });
        let Some(at) = session.map(Discarding::of) else { return Some(Outcome::NotFound) };
        let queued = queued(shard, &client_id);
        shard.step.defer(Rest::EndSuspensions(Ending { requester, client_id, at, queued }));
        None
    }

    /// The subscriptions go last, since they tell which messages are unreadable.
    pub(crate) fn resume(mut self, shard: &mut Shard) {
        let client_id = &self.client_id;
        while let Some((session, restricted)) =
            shard.sessions.get_mut(client_id).zip(shard.restrictions.restricting(client_id))
            && let Some(next) = shard.queues.edit(session, &mut shard.step).discard_next(self.at, restricted)
        {
            self.at = next;
            if shard.step.is_over() {
                return shard.step.defer(Rest::EndSuspensions(self));
            }
        }
        let filters = shard.restrictions.end_suspensions(client_id, u64::MAX).unwrap_or_default();
        for filter in &filters {
            shard.remove_subscription(client_id, filter);
        }
        shard.revise_restrictions(client_id);
        if let Some(attached) =
            shard.sessions.get(client_id).and_then(|session| session.attached()).filter(|_| !filters.is_empty())
        {
            shard.step.effects.push(Effect::Unsubscribed { holder: attached.holder, epoch: attached.epoch, filters });
        }
        let removed = self.queued.saturating_sub(queued(shard, client_id)).try_into().unwrap_or(u32::MAX);
        shard.step.reply(self.requester, Outcome::Stored(removed));
    }
}

fn queued(shard: &Shard, client_id: &str) -> usize {
    shard.sessions.get(client_id).map_or(0, |session| session.durable.queue.waiting().items)
}

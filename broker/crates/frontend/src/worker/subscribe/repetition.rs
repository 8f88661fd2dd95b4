//! A device with a persistent session wakes, and subscribes as before. That changes nothing in its shard, unless retained messages are
//! owed to it. So those are looked for before SUBACK, and if there are none, the SUBSCRIBE takes no entry in the log.
//!
//! A message that is retained after the search reaches the session as a live one, since it has been subscribed all along (K8).
//! Whatever else happens meanwhile turns the SUBSCRIBE into an ordinary one.

use mqtt_model::message::Subscription;

use crate::connection::ConnectionKey;
use crate::limits::REPETITION_MS;
use crate::session::{Deferred, Repetition, RetainedRead};
use crate::worker::{Core, ticks};

impl Core {
    /// Whether the session has this subscription already. Filters such as `$share/…` and `$SYS/…` do more when they are repeated.
    pub(super) fn is_repeated(&self, key: ConnectionKey, Subscription { filter, options }: &Subscription) -> bool {
        let had = self.connections.session_at(key.slot).and_then(|session| session.subscriptions.get(filter));
        had == Some(options) && !filter.starts_with('$')
    }

    /// Whether all that this worker knows of a session's subscriptions is stored, and known to all nodes. The shard may withhold or
    /// remove those of a client with restrictions.
    pub(super) fn may_repeat(&self, key: ConnectionKey) -> bool {
        let Some(connection) = self.connections.at(key.slot) else { return false };
        connection.session().is_some_and(|session| {
            let repetition = session.retained_reads.as_ref().and_then(|reads| reads.repetition.as_ref());
            session.params.persistent
                && session.params.has_known_routes
                && connection.extras.restrictions.is_none()
                && session.awaited.len() == repetition.map_or(0, |repetition| repetition.requests.len())
        })
    }

    /// Queues the reads of a request. Returns whether its SUBACK has to wait for them.
    pub(super) fn repeat(
        &mut self,
        key: ConnectionKey,
        request: (u32, Vec<Subscription>),
        reads: Vec<RetainedRead>,
    ) -> bool {
        let now = self.now();
        let Some(session) = self.connections.session(key).filter(|_| !reads.is_empty()) else { return false };
        let retained_reads = session.retained_reads.get_or_insert_default();
        let (is_awaited_by_shard, until) = (retained_reads.is_reading(), now + ticks(REPETITION_MS));
        let new = Repetition { requests: Vec::new(), reads: Vec::new(), is_awaited_by_shard, until };
        let repetition = retained_reads.repetition.get_or_insert(new);
        repetition.requests.push(request);
        repetition.reads.extend(reads.iter().cloned());
        self.connections.check_by(key, now, until);
        reads.into_iter().for_each(|reading| self.queue_retained_read(key, RetainedRead { after: None, ..reading }));
        true
    }

    /// Answers the requests if their reads have ended.
    pub(super) fn end_repetition(&mut self, key: ConnectionKey) {
        let reads = self.retained_reads(key).filter(|reads| !reads.is_reading());
        let Some(repetition) = reads.and_then(|reads| reads.repetition.take()) else { return };
        for (token, _) in repetition.requests {
            if let Some(awaited) = self.awaited(key, token) {
                awaited.storing = false;
            }
        }
        self.answer_complete(key);
    }

    /// Sends the requests to the shard after all. Their reads begin anew after SUBACK.
    pub(super) fn store_repetition(&mut self, key: ConnectionKey) {
        let Some(repetition) = self.retained_reads(key).and_then(|reads| reads.repetition.take()) else { return };
        repetition.reads.into_iter().for_each(|reading| self.queue_retained_read(key, reading));
        for (token, subscriptions) in repetition.requests {
            if let Some(awaited) = self.awaited(key, token) {
                awaited.deferred = Some(Deferred::Subscribe(subscriptions));
            }
        }
        self.tell_deferred(key);
    }

    /// Gives up the search if its time is over. Returns the tick at which to check again; `u32::MAX` for none.
    pub(crate) fn check_repetition(&mut self, key: ConnectionKey) -> u32 {
        let until = self.retained_reads(key).and_then(|reads| Some(reads.repetition.as_ref()?.until));
        until.filter(|until| *until > self.now()).unwrap_or_else(|| {
            self.store_repetition(key);
            u32::MAX
        })
    }
}

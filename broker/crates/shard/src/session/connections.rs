//! The beginning and end of a session's connections (CONNECT, takeover, close), and the deletion of a session.

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::ClientId;
use mqtt_model::message::Subscription;

use crate::command::{Close, CloseCause, Effect, Evicted, Holder, Open, Outcome, Owner, Refusal};
use crate::legacy::Capabilities;
use crate::outbox::Requester;
use crate::outbox::relay::abandon;
use crate::presence::{Arrival, Reason};
use crate::session::evictions::Successor;
use crate::session::subscriptions::{LeftBehind, SESSION_WORK};
use crate::session::{Session, Sessions, session_amount};
use crate::state_machine::Shard;
use crate::steps::Rest;

/// Session Expiry Interval of a session that never expires (section 3.1.2.11.2).
pub(crate) const NEVER: u32 = u32::MAX;

impl Shard {
    pub(crate) fn open(&mut self, requester: Requester, open: Open, arrival: Option<Arrival>) -> Option<Outcome> {
        // In an old log, a claim can precede the entry that sets its version: the sender knew of that version before the leader.
        if !self.step.version.has_owner_sources() && open.owner.as_ref().is_some_and(Owner::has_sources) {
            self.set_version(ClusterVersion::first_with(ClusterVersion::has_owner_sources));
        }
        let client_id = open.client_id.clone();
        let known = self.sessions.get(&client_id);
        // It may be one of very many that have expired, and may not have been deleted yet.
        let has_expired = known.is_some_and(|session| session.has_expired(self.step.now_ms));
        // Check the owner before anything changes: another user must not end the connection or clean the session
        // either.
        if let Some(session) = known.filter(|session| !has_expired && session.is_denied_to(&open, self.step.version)) {
            return Some(self.denial(session));
        }
        let most = self.queues.policy().per_shard.sessions();
        let full = match known {
            None => self.sessions.len() >= most.items,
            Some(session) => session.holder.is_some() && self.evictions.is_full(),
        };
        // A session that is already there counts already.
        let is_new = known.is_none_or(|session| session.expiry_seconds == 0);
        if is_new && open.session_expiry_seconds > 0 {
            let has = known.map_or(0, |session| session.durable.filters_bytes as usize);
            if self.session_shares.admit(open.next_owner(None).as_ref(), session_amount(&client_id, has), most).is_err()
            {
                return Some(Outcome::Refused(Refusal::Share));
            }
        }
        let has = known.and_then(|session| session.durable.will.as_deref());
        let has_room = |will| {
            self.wills.admits(&client_id, will, has) && self.space.has_room_for_will(will, has, self.will_bytes())
        };
        if full || !open.will.as_deref().is_none_or(has_room) {
            return Some(Outcome::Refused(Refusal::Quota));
        }
        if open.clean_start {
            self.presence.client_events.discard(&client_id);
        }
        if let Some(earlier) = self.evictions.successors.remove(&client_id) {
            self.step.reply(earlier.requester, Outcome::Stale);
        }
        let successor = Successor { requester, open, arrival };
        let waits = self.step.version.has_orderly_takeovers() && !faults::has(Bug::AdmitBeforeRelease);
        let older = known.filter(|_| waits).and_then(|session| Some((session.holder?, session.epoch)));
        // A connection whose own CONNECT still waits has sent nothing.
        let Some((holder, epoch)) = older.filter(|_| !self.evictions.is_waiting(&client_id)) else {
            return self.give_session(successor);
        };
        self.step.effects.push(self.evictions.put(client_id.clone(), holder, epoch, Evicted::TakenOver));
        self.evictions.successors.insert(client_id, successor);
        None
    }

    /// Carries out the CONNECT that has waited for the end of an older connection, if that has come.
    pub(crate) fn admit_successor(&mut self, client_id: &ClientId) {
        let Some(successor) = self.evictions.take_successor(client_id) else { return };
        let requester = successor.requester;
        self.catch_up(client_id);
        if let Some(outcome) = self.give_session(successor) {
            self.step.reply(requester, outcome);
        }
    }

    /// Gives a new connection its session. `None`: it is answered later.
    fn give_session(&mut self, successor: Successor) -> Option<Outcome> {
        let Successor { requester: (origin, seq), open, arrival } = successor;
        let client_id = open.client_id.clone();
        let has_expired = self.sessions.get(&client_id).is_some_and(|session| session.has_expired(self.step.now_ms));
        self.evict(&client_id, Evicted::TakenOver);
        if open.clean_start || has_expired {
            self.delete(&client_id);
        }
        self.wills.fall_due(&client_id, self.step.now_ms, &mut self.step.effects);
        self.wills.cancel(&client_id);
        let has_read_rules = self.restrictions.read_rules.remove(&client_id).is_some();
        self.epochs += 1;
        let resumed = self.sessions.get(&client_id);
        let was_present = resumed.is_some();
        if let Some(session) = resumed.filter(|_| self.step.version.has_suspended_subscriptions()) {
            self.restrictions.resume(session, has_read_rules);
        }
        let session = self.sessions.get_or_create(&client_id);
        if let Some(durable) = session.durable.if_any() {
            durable.left_at_ms = 0;
            durable.unpack_retained_backlog();
            if let Some(at) = durable.expires_at_ms.take() {
                self.expiries.remove(&(at, client_id.clone()));
            }
        }
        self.session_shares.subtract(session);
        session.epoch = self.epochs;
        session.holder = Some(Holder { origin, connection: open.connection });
        session.expiry_seconds = open.session_expiry_seconds;
        session.receive_maximum = open.receive_maximum.max(1);
        session.was_present = was_present;
        let owner = open.next_owner(session.owner.as_ref());
        self.queues.reassign(session, |session| session.set_user(owner, open.user.clone()));
        if let Some(will) = &open.will {
            self.wills.hold(will, self.epochs, origin);
            self.space.publishes += u64::from(will.message.size() > crate::limits::SMALL_WILL_BYTES_MAX);
        }
        session.set_will(open.will.map(|will| *will));
        self.session_shares.add(session);
        self.queues.plan_refill(session);
        session.tell_members(self.restrictions.of(&client_id), &mut self.step.effects);
        self.step.work += session.memberships_work();
        if let Some(arrival) = arrival {
            self.presence.expect(&client_id, arrival);
        }
        let has_will_in_flight = self.wills.is_in_flight(&client_id);
        if self.evictions.wait(&client_id, (origin, seq), has_will_in_flight, self.step.now_ms) {
            return None;
        }
        Some(self.begun(&client_id))
    }

    /// The answer to a CONNECT for the session of another user. It names an absent owner, for the log of the client's node.
    pub(crate) fn denial(&self, session: &Session) -> Outcome {
        match session.absent_owner() {
            Some(owner) if self.step.version.has_owner_changes() => Outcome::OwnedBy(owner.clone()),
            _ => Outcome::Refused(Refusal::NotOwner),
        }
    }

    /// Gives a session another owner, unless it is connected or has lost this one.
    pub(crate) fn rename_owner(&mut self, client_id: &str, from: &Owner, to: Owner) -> Outcome {
        let Some(session) = self.sessions.get_mut(client_id).filter(|session| session.absent_owner() == Some(from))
        else {
            return Outcome::NotFound;
        };
        self.session_shares.subtract(session);
        self.queues.reassign(session, |session| session.owner = Some(to));
        self.session_shares.add(session);
        Outcome::Done
    }

    /// Reports that a connection now holds a client id, and lets the queued messages be sent.
    fn begun(&mut self, client_id: &ClientId) -> Outcome {
        let Some(session) = self.sessions.get(client_id) else { return Outcome::Stale };
        self.presence.connect(client_id, self.step.now_ms);
        if session.has_queue() {
            self.step.effects.push(Effect::Opened(client_id.clone()));
        }
        if session.durable.queue.has_items() {
            self.step.effects.push(Effect::Deliverable(client_id.clone()));
        }
        opened(session)
    }

    /// Evicts the current connection of a client id, for a newer one ([MQTT-3.1.4-3]) or for good.
    pub(crate) fn evict(&mut self, client_id: &ClientId, why: Evicted) {
        let reason = match why {
            Evicted::TakenOver => Reason::TakenOver,
            Evicted::Administrative => Reason::SessionDeleted,
        };
        self.evict_for(client_id, why, reason);
    }

    /// The same, with this reason in its presence.
    pub(crate) fn evict_for(&mut self, client_id: &ClientId, why: Evicted, reason: Reason) {
        let Some(session) = self.sessions.get(client_id) else { return };
        let Some(holder) = session.holder else { return };
        let (epoch, sent_to) = (session.epoch, presumed_sent(session));
        // Only an accepted CONNECT has a will ([MQTT-3.1.2-7]). One with a delay stays: it stands for the will that it has cancelled.
        let has_delay = session.durable.will.as_ref().is_some_and(|will| will.delay_seconds > 0);
        let is_void = self.step.version.has_will_order() && self.evictions.is_waiting(client_id) && !has_delay;
        let cause = if is_void { CloseCause::Normal } else { CloseCause::WithWill };
        match self.evictions.stop_waiting(client_id) {
            // Its CONNECT was still waiting, so it never held the client id.
            Some(requester) => self.step.reply(requester, Outcome::Stale),
            None => self.step.effects.push(self.evictions.put(client_id.clone(), holder, epoch, why)),
        }
        self.detach(client_id, cause, reason, sent_to);
    }

    /// An evicted connection has closed. Unless its node has reported how, it counts as broken.
    pub(crate) fn released(&mut self, client_id: ClientId, epoch: u64) {
        let sent_to = held(&mut self.sessions, &client_id, epoch).map_or(0, |session| presumed_sent(session));
        let close = Close { client_id, epoch, cause: CloseCause::WithWill, session_expiry_seconds: None, sent_to };
        self.release(close, Reason::TakenOver);
    }

    /// Answers the CONNECT that waits for a client id, if it no longer has to wait.
    pub(crate) fn admit_waiting(&mut self, client_id: &ClientId) {
        if !self.evictions.is_waiting(client_id) {
            return;
        }
        let has_will_in_flight = self.wills.is_in_flight(client_id);
        if let Some(requester) = self.evictions.admit(client_id, has_will_in_flight, self.step.now_ms) {
            let outcome = self.begun(client_id);
            self.step.reply(requester, outcome);
        }
    }

    /// Whether only the later commands of this shard can tell when the end of a connection is stored. It then discards no will, changes
    /// no expiry, and ends no membership of a shared subscription. No CONNECT waits for it.
    pub fn is_unawaited(&self, close: &Close) -> bool {
        close.cause == CloseCause::Normal
            && close.session_expiry_seconds.is_none()
            && !self.sharing.contains(&close.client_id)
            && !self.evictions.is_waiting(&close.client_id)
            && !self.evictions.successors.contains_key(&close.client_id)
            && self.sessions.get(&close.client_id).is_some_and(|session| session.durable.will.is_none())
    }

    /// A node reports the end of a connection, and what that has sent.
    pub(crate) fn close(&mut self, close: Close, reason: Reason) -> Outcome {
        if let Some(session) = held(&mut self.sessions, &close.client_id, close.epoch) {
            self.queues.edit(session, &mut self.step).confirm_sent(close.sent_to);
        }
        self.release(close, reason)
    }

    /// The connection of this epoch has closed: a newer one that waited now holds the client id alone (K4).
    fn release(&mut self, close: Close, reason: Reason) -> Outcome {
        self.evictions.release(&close.client_id, close.epoch);
        self.admit_waiting(&close.client_id);
        let outcome = self.end_connection(&close, reason);
        self.admit_successor(&close.client_id);
        outcome
    }

    fn end_connection(&mut self, close: &Close, reason: Reason) -> Outcome {
        let Some(session) = held(&mut self.sessions, &close.client_id, close.epoch) else { return Outcome::Stale };
        if let Some(expiry) = close.session_expiry_seconds {
            self.session_shares.subtract(session);
            session.expiry_seconds = expiry;
            self.session_shares.add(session);
        }
        self.detach(&close.client_id, close.cause, reason, close.sent_to);
        Outcome::Done
    }

    /// A connection has ended, for any reason. The session waits for its expiry, the will for its delay.
    fn detach(&mut self, client_id: &ClientId, cause: CloseCause, reason: Reason, sent_to: u64) {
        self.let_go(client_id, cause, reason, sent_to);
        self.wills.fall_due(client_id, self.step.now_ms, &mut self.step.effects);
    }

    /// Does the same, but a will without a delay waits for the next time that [`Shard::pass_time`] publishes some.
    pub(crate) fn let_go(&mut self, client_id: &ClientId, cause: CloseCause, reason: Reason, sent_to: u64) {
        let Some(session) = self.sessions.get_mut(client_id) else { return };
        let holder = session.holder.take();
        self.presence.disconnect(client_id, reason, self.step.now_ms);
        self.evictions.stop_waiting(client_id);
        if sent_to > session.durable.sent_to {
            session.durable.sent_to = sent_to;
        }
        if let Some(durable) = session.durable.if_any() {
            durable.pack_retained_backlog();
        }
        self.queues.edit(session, &mut self.step).disconnect();
        self.restrictions.leave(session, &self.step);
        session.tell_members(self.restrictions.of(client_id), &mut self.step.effects);
        self.step.work += session.memberships_work();
        let will = session.set_will(None);
        if let Some(will) = will.as_ref().filter(|_| cause != CloseCause::WithWill) {
            self.wills.discard(will, session.epoch, holder);
        } else if let Some(will) = will {
            self.wills.put(client_id.clone(), session.epoch, holder, will, self.step.now_ms);
        }
        match session.expiry_seconds {
            0 => self.delete(client_id),
            NEVER if self.step.version.has_absences() => session.durable.left_at_ms = self.step.now_ms,
            NEVER => {}
            seconds => {
                let at = self.step.now_ms.saturating_add(u64::from(seconds) * 1000);
                session.durable.expires_at_ms = Some(at);
                self.expiries.insert((at, client_id.clone()));
            }
        }
        if self.step.version.has_queue_removal()
            && let Some(mut queue) = self.edit_queue(client_id)
        {
            queue.forget_stubs();
        }
    }

    /// Deletes a session with its subscriptions and queue; a will that waits for its delay need not wait any more.
    pub(crate) fn delete(&mut self, client_id: &ClientId) {
        self.wills.hasten(client_id, self.step.now_ms);
        let Some(mut session) = self.sessions.remove(client_id) else { return };
        self.restrictions.read_rules.remove(client_id);
        let restricted = self.restrictions.take(client_id);
        self.space.reserves.cancel(client_id);
        abandon(session.durable.exchanges.values(), &mut self.step.effects);
        self.end_memberships(&session, restricted.as_ref());
        if let Some(at) = session.durable.expires_at_ms {
            self.expiries.remove(&(at, client_id.clone()));
        }
        self.session_shares.subtract(&session);
        self.queues.cancel_sweep(&mut session);
        if let Some(durable) = session.durable.if_any() {
            self.step.work += SESSION_WORK;
            let filters = durable.subscriptions.take().into_keys();
            self.step.defer(Rest::Forget(LeftBehind { session, filters }));
        }
    }
}

pub(crate) fn held<'s>(sessions: &'s mut Sessions, client_id: &str, epoch: u64) -> Option<&'s mut Session> {
    let is_current = |epoch_now: u64| epoch_now == epoch || faults::has(Bug::IgnoreEpochs);
    sessions.get_mut(client_id).filter(|session| is_current(session.epoch) && session.holder.is_some())
}

pub(crate) fn opened(session: &Session) -> Outcome {
    let stored = session.durable.subscriptions.iter();
    Outcome::Opened {
        epoch: session.epoch,
        session_present: session.was_present,
        subscriptions: stored.map(|(filter, &options)| Subscription { filter: filter.clone(), options }).collect(),
        retained_backlog: session.durable.unpacked_retained_backlog().all(),
    }
}

impl Session {
    /// The highest number that any connection may have been sent, as far as the log knows.
    pub(crate) fn maybe_sent_to(&self) -> u64 {
        self.durable.sent_to.max(self.holder.map_or(0, |_| presumed_sent(self)))
    }
}

/// The highest number that may have been sent, if the node that sent it is gone.
pub(crate) fn presumed_sent(session: &Session) -> u64 {
    session.send_bound().min(session.durable.queue.next()) - 1
}

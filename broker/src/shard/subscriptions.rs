//! Subscriptions of persistent sessions, and the end of sessions. One command may have thousands of filters, and one session
//! hundreds of thousands of messages: what is long goes on after others of the node have had their turn.

use std::collections::btree_map;
use std::sync::Arc;
use std::vec;

use smallvec::SmallVec;

use super::block_deque::BlockDeque;
use super::command::{Effect, Numbered, Outcome, Owner};
use super::ended_runs::EndedRun;
use super::publish::Broadcast;
use super::queue::{Account, Queued};
use super::queue_policy::ClassNumber;
use super::session::SessionPlace;
use super::session_shares::filter_amount;
use super::shared_subscriptions::set_member;
use super::small_map::SmallMap;
use super::state_machine::{Shard, held};
use super::sweep::Sweep;
use crate::identity::{ClientId, NodeIncarnation};
use crate::limits;
use crate::message::{MessageView, QoS, Subscription, SubscriptionOptions};
use crate::shared_subscription::shared_filter;
use crate::trie::Trie;

/// Reason codes of SUBACK and UNSUBACK (sections 3.9.3 and 3.11.3).
pub(super) const SUCCESS: u8 = 0x00;
const NO_SUBSCRIPTION_EXISTED: u8 = 0x11;
pub(super) const QUOTA_EXCEEDED: u8 = 0x97;

/// What is left of a long command. No other is applied before it is done, so the state does not depend on where others have their
/// turn.
pub(super) enum Rest {
    Subscribe(Request, vec::IntoIter<Subscription>),
    Unsubscribe(Request, vec::IntoIter<Arc<str>>),
    Broadcast(Broadcast),
    Forget(LeftBehind),
    /// The sessions from this place on need their classes under a new policy.
    Classify(SessionPlace),
    EndRun(EndedRun),
    Sweep(Sweep),
    /// What has fallen due, as much of it as this counts for.
    PassTime(usize),
    /// The first command of a new incarnation, once the one before it has ended.
    Next(Numbered),
}

/// A SUBSCRIBE or UNSUBSCRIBE, and the reason codes of the filters that are done.
pub(super) struct Request {
    pub origin: NodeIncarnation,
    pub seq: u64,
    pub client_id: ClientId,
    pub epoch: u64,
    pub codes: Vec<u8>,
}

/// How a session gets a message, by all its subscriptions that match.
pub(super) struct Match {
    pub client_id: ClientId,
    pub qos: QoS,
    pub retain: bool,
    pub identifiers: Vec<u32>,
}

/// What a deleted session has left.
pub(super) struct LeftBehind {
    pub client_id: ClientId,
    pub owner: Option<Owner>,
    pub class: ClassNumber,
    pub filters: btree_map::IntoKeys<Arc<str>, SubscriptionOptions>,
    pub queue: BlockDeque<Option<Queued>>,
}

/// What the end of a persistent session counts for in [`limits::APPLY_WORK_MAX`], without its filters and messages.
pub(super) const SESSION_WORK: usize = 8;

/// What a topic filter counts for in [`limits::APPLY_WORK_MAX`].
pub(super) fn filter_work(filter: &str) -> usize {
    1 + filter.len() / 64
}

impl Shard {
    /// The sessions that get a message, by client id, and the number of subscriptions that match it.
    pub(super) fn sessions_for(&mut self, message: &MessageView<'_>) -> (SmallVec<[Match; 1]>, usize) {
        let (mut matched, mut matches) = (SmallVec::<[Match; 1]>::new(), 0);
        let steps = self.matching.for_each_match(message.topic, |_, subscribers| {
            matches += subscribers.len();
            for (client_id, options) in subscribers.iter() {
                if !options.no_local || **client_id != *message.publisher {
                    matched.push(Match {
                        client_id: client_id.clone(),
                        qos: options.qos.min(message.qos),
                        retain: options.retain_as_published && message.retain,
                        identifiers: Vec::from_iter(options.identifier),
                    });
                }
            }
        });
        self.work += steps + matches;
        // The subscribers of each filter are sorted already, so this only merges.
        matched.sort_by(|left, right| left.client_id.cmp(&right.client_id));
        matched.dedup_by(|next, first| {
            let is_same = next.client_id == first.client_id;
            if is_same {
                // [MQTT-3.3.4-2], [MQTT-3.3.4-4]
                first.qos = first.qos.max(next.qos);
                first.retain |= next.retain;
                first.identifiers.append(&mut next.identifiers);
            }
            is_same
        });
        (matched, matches)
    }

    /// Goes on with a command.
    pub(super) fn go_on_with(&mut self, rest: Rest, effects: &mut Vec<Effect>) {
        let (origin, seq, outcome) = match rest {
            Rest::Subscribe(request, subscriptions) => {
                (request.origin, request.seq, self.subscribe(request, subscriptions, effects))
            }
            Rest::Unsubscribe(request, filters) => {
                (request.origin, request.seq, self.unsubscribe(request, filters, effects))
            }
            Rest::Broadcast(broadcast) => return self.go_on_broadcasting(broadcast, effects),
            Rest::Classify(place) => return self.classify_some(place),
            Rest::Forget(left) => return self.forget(left, effects),
            Rest::EndRun(run) => return self.go_on_ending(run, effects),
            Rest::Sweep(sweep) => return self.go_on_sweeping(sweep),
            Rest::PassTime(left) => return self.pass_time(left, effects),
            Rest::Next(numbered) => return self.next_command(numbered, effects),
        };
        if let Some(outcome) = outcome {
            self.reply(origin, seq, outcome, effects);
        }
    }

    /// Adds subscriptions to a session. `None`: some are left for the next turn.
    pub(super) fn subscribe(
        &mut self,
        mut request: Request,
        mut subscriptions: vec::IntoIter<Subscription>,
        effects: &mut Vec<Effect>,
    ) -> Option<Outcome> {
        let Some(session) = held(&mut self.sessions, &request.client_id, request.epoch) else {
            return Some(Outcome::Stale);
        };
        // Subscriptions share the text with their session.
        let client_id = &session.client_id.clone();
        while self.work < limits::APPLY_WORK_MAX {
            let Some(subscription) = subscriptions.next() else { return Some(Outcome::Codes(request.codes)) };
            self.work += filter_work(&subscription.filter);
            let known = session.durable.subscriptions.get(&subscription.filter).is_some();
            if !known {
                let (owner, more) = (session.owner.as_ref(), filter_amount(&subscription.filter));
                let is_full = session.durable.subscriptions.len() >= limits::SESSION_SUBSCRIPTIONS_MAX;
                let stays = session.expiry_seconds > 0;
                if is_full
                    || (stays
                        && self.session_shares.admit(owner, more, self.queue_policy.per_shard.sessions()).is_err())
                {
                    request.codes.push(QUOTA_EXCEEDED);
                    continue;
                }
                self.session_shares.subtract(session);
                session.durable.filters_bytes += more.bytes;
                self.session_shares.add(session);
            }
            request.codes.push(subscription.options.qos as u8);
            let shared = shared_filter(&subscription.filter).is_some();
            let queued = subscription.options.qos > QoS::AtMostOnce;
            if queued && !shared && subscription.options.wants_retained(known) {
                session.durable.retained_backlog.begin(subscription.filter.clone());
            }
            session.durable.subscriptions.insert(subscription.filter.clone(), subscription.options);
            if shared {
                self.sharing.insert(client_id.clone());
                set_member(client_id, &subscription.filter, queued, effects);
                continue;
            }
            set_matching(&mut self.matching, &subscription.filter, client_id, Some(subscription.options), effects);
        }
        self.rest.push_front(Rest::Subscribe(request, subscriptions));
        None
    }

    /// Removes subscriptions from a session. `None`: some are left for the next turn.
    pub(super) fn unsubscribe(
        &mut self,
        mut request: Request,
        mut filters: vec::IntoIter<Arc<str>>,
        effects: &mut Vec<Effect>,
    ) -> Option<Outcome> {
        let client_id = &request.client_id;
        let Some(session) = held(&mut self.sessions, client_id, request.epoch) else { return Some(Outcome::Stale) };
        while self.work < limits::APPLY_WORK_MAX {
            let Some(filter) = filters.next() else { return Some(Outcome::Codes(request.codes)) };
            self.work += filter_work(&filter);
            let existed = session.durable.subscriptions.remove(&filter).is_some();
            if existed {
                self.session_shares.subtract(session);
                session.durable.filters_bytes -= filter_amount(&filter).bytes;
                self.session_shares.add(session);
            }
            if let Some(retained_backlog) = session.retained_backlog_if_any() {
                retained_backlog.end(&filter);
            }
            request.codes.push(if existed { SUCCESS } else { NO_SUBSCRIPTION_EXISTED });
            if shared_filter(&filter).is_some() {
                set_member(client_id, &filter, false, effects);
                continue;
            }
            set_matching(&mut self.matching, &filter, client_id, None, effects);
        }
        self.rest.push_front(Rest::Unsubscribe(request, filters));
        None
    }

    /// Removes what a deleted session has left behind.
    pub(super) fn forget(&mut self, mut left: LeftBehind, effects: &mut Vec<Effect>) {
        while self.work < limits::APPLY_WORK_MAX {
            if let Some(filter) = left.filters.next() {
                self.work += filter_work(&filter);
                if shared_filter(&filter).is_none() {
                    set_matching(&mut self.matching, &filter, &left.client_id, None, effects);
                }
            } else if let Some(queued) = left.queue.pop_front() {
                self.work += 1;
                if let Some(queued) = queued {
                    self.queued.subtract(Account { owner: left.owner.as_ref(), class: left.class }, &queued);
                }
            } else {
                return;
            }
        }
        self.rest.push_front(Rest::Forget(left));
    }
}

/// Adds, replaces or removes a subscription; reports when the shard starts or stops wanting the filter.
pub(super) fn set_matching(
    matching: &mut Trie<SmallMap<SubscriptionOptions>>,
    filter: &Arc<str>,
    client_id: &ClientId,
    options: Option<SubscriptionOptions>,
    effects: &mut Vec<Effect>,
) {
    match options.filter(|options| options.qos > QoS::AtMostOnce) {
        Some(options) => {
            let (_, subscribers, new) = matching.entry(filter, SmallMap::default);
            subscribers.insert(client_id.clone(), options);
            if new {
                effects.push(Effect::RouteAdded(filter.clone()));
            }
        }
        None => {
            let Some(subscribers) = matching.get_mut(filter) else { return };
            subscribers.remove(client_id);
            if subscribers.is_empty() {
                matching.remove(filter);
                effects.push(Effect::RouteRemoved(filter.clone()));
            }
        }
    }
}

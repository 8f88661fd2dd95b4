//! The retained messages that a persistent session has subscribed to and that are not all in its queue yet.
//!
//! The log records the position together with the messages, so another node can continue after a failure. If a topic
//! changes meanwhile, the session gets the new message when it is published, and must not get the older retained one
//! after it.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use mqtt_model::identity::ClientId;
use mqtt_model::message::QoS;
use mqtt_model::sparse::{EmptyValue, Sparse};
use mqtt_model::trie::levels;
use serde::{Deserialize, Serialize};

use crate::command::{Effect, Outcome, RetainedPosition};
use crate::limits::QUEUE_ENTRY_BYTES;
use crate::queue::Queued;
use crate::retained::newer_topics::NewerTopics;
use crate::retained::recent_pages::StoredPage;
use crate::session::Durable;
use crate::session::connections::held;
use crate::session::subscriptions::filter_work;
use crate::small_map::SmallMap;
use crate::space::{Admitted, Assurance};
use crate::state_machine::Shard;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct RetainedBacklog {
    /// Where to continue, by filter.
    places: SmallMap<RetainedPosition>,
    /// Topics whose newer message is or was in the queue.
    newer: NewerTopics,
}

impl EmptyValue for RetainedBacklog {
    const EMPTY: &'static Self = &RetainedBacklog { places: SmallMap::Empty, newer: NewerTopics::NONE };
}

impl RetainedBacklog {
    /// Starts to read the messages that match `filter`.
    pub(crate) fn begin(&mut self, filter: Arc<str>) {
        self.places.insert(filter, RetainedPosition::default());
    }

    /// The position in the messages of `filter`.
    pub(crate) fn place(&self, filter: &str) -> Option<&RetainedPosition> {
        self.places.get(filter)
    }

    /// The messages before `next` are in the queue; `None` if those were all.
    pub(crate) fn advance(&mut self, filter: &str, next: Option<RetainedPosition>) {
        match (self.places.get_mut(filter), next) {
            (Some(place), Some(next)) => *place = next,
            (_, None) => self.end(filter),
            (None, Some(_)) => {}
        }
    }

    pub(crate) fn end(&mut self, filter: &str) {
        self.places.remove(filter);
        if self.places.is_empty() {
            self.newer = NewerTopics::NONE;
        }
    }

    /// A message that was published with RETAIN goes into the queue.
    pub(crate) fn note(&mut self, topic: &str) {
        if !self.places.is_empty() {
            self.newer.insert(topic);
        }
    }

    /// A SUBSCRIBE asks for all retained messages anew, also for those that the session has got as live ones.
    pub(crate) fn forget_newer(&mut self) {
        self.newer = NewerTopics::NONE;
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    /// Whether a topic matches a filter whose retained messages are outstanding. Adds the cost of the search to `work`.
    pub(crate) fn matches(&self, topic: &str, work: &mut usize) -> bool {
        let mut filters = self.places.iter().inspect(|(filter, _)| *work += filter_work(filter));
        filters.any(|(filter, _)| levels::matches(filter.as_bytes(), topic.as_bytes()))
    }

    pub(crate) fn is_superseded(&self, topic: &str) -> bool {
        self.newer.contains(topic)
    }

    pub(crate) fn all(&self) -> Vec<(Arc<str>, RetainedPosition)> {
        self.places.iter().map(|(filter, place)| (filter.clone(), place.clone())).collect()
    }
}

impl Durable {
    /// Replaces the retained backlog of an absent client by bits, if none of its reads has made progress. A device that subscribes and
    /// leaves at once has such a backlog, which would be a sixth of its memory. Subscriptions must not change while it is packed.
    pub(crate) fn pack_retained_backlog(&mut self) {
        let RetainedBacklog { places, newer } = &*self.retained_backlog;
        if places.is_empty() || *newer != NewerTopics::NONE {
            return;
        }
        let unread = self.subscriptions.iter().zip(0..u32::BITS);
        let unread = unread.filter(|((filter, _), _)| places.get(filter) == Some(&RetainedPosition::default()));
        let bits = unread.fold(0_u32, |bits, (_, index)| bits | 1 << index);
        if bits.count_ones() as usize == places.len() {
            (self.unread_subscriptions, self.retained_backlog) = (bits, Sparse::NONE);
        }
    }

    pub(crate) fn unpack_retained_backlog(&mut self) {
        if let Cow::Owned(unpacked) = self.unpacked_retained_backlog() {
            (self.unread_subscriptions, self.retained_backlog) = (0, unpacked.into());
        }
    }

    /// The retained backlog, whether it is packed or not.
    pub(crate) fn unpacked_retained_backlog(&self) -> Cow<'_, RetainedBacklog> {
        if self.unread_subscriptions == 0 {
            return Cow::Borrowed(&self.retained_backlog);
        }
        let all = self.subscriptions.iter().zip(0..u32::BITS);
        let unread = all.filter(|(_, index)| self.unread_subscriptions >> index & 1 == 1);
        let places: BTreeMap<_, _> = unread.map(|((filter, _), _)| (filter.clone(), Default::default())).collect();
        Cow::Owned(RetainedBacklog { places: places.into(), newer: NewerTopics::NONE })
    }
}

impl Shard {
    /// Adds retained messages to the queue of the session that subscribed to them, with RETAIN set ([MQTT-3.3.1-8]).
    pub(crate) fn enqueue(
        &mut self,
        client_id: &ClientId,
        epoch: u64,
        filter: &str,
        page: Option<StoredPage>,
        next: Option<RetainedPosition>,
    ) -> Outcome {
        let Some(session) = held(&mut self.sessions, client_id, epoch) else { return Outcome::Stale };
        let Some(place) = session.durable.retained_backlog.place(filter).cloned() else {
            return Outcome::Pending(None);
        };
        let Some(options) = session.durable.subscriptions.get(filter).copied() else { return Outcome::Pending(None) };
        let admit = |page: StoredPage| {
            let admitted = self.find_room_for_page(client_id, &page)?;
            Some((admitted, self.admit_page(client_id, &page)?, page))
        };
        let Some((admitted, placement, mut page)) = page.and_then(admit) else { return Outcome::Pending(Some(place)) };
        let Some(session) = self.sessions.get_mut(client_id) else { return Outcome::Stale };
        let mut wanted = Vec::new();
        for stored in &mut page.messages {
            let encoded = stored.encoded();
            let message = encoded.view();
            let qos = options.qos.min(message.qos);
            let echo = options.no_local && message.publisher == &**client_id;
            if qos > QoS::AtMostOnce && !echo && !session.durable.retained_backlog.is_superseded(message.topic) {
                wanted.push((stored, qos));
            }
        }
        session.durable.retained_backlog.advance(filter, next);
        session.durable.retained_backlog.shrink();
        self.step.work += wanted.len();
        if admitted == Admitted::OnLoan && !wanted.is_empty() {
            self.lend(client_id, wanted.iter().map(|(stored, _)| stored.size() + QUEUE_ENTRY_BYTES).sum());
        }
        for (stored, qos) in wanted {
            let labels = Vec::from_iter(options.identifier).into();
            let queued = Queued { message: stored.clone(), qos, retain: true, received: false, labels };
            let bounds = self.queue_bounds();
            let is_withheld = self.is_withheld(client_id, &queued);
            match self
                .edit_queue(client_id)
                .filter(|_| !is_withheld)
                .and_then(|mut queue| queue.offer_copy(&queued, placement, bounds))
            {
                Some(copy) => {
                    self.queues.plan_sweep(&mut self.sessions, [&**client_id], copy.expires_at_ms(), &self.step);
                    *stored = copy;
                }
                // A message without room is counted, and no publisher waits for it.
                None => _ = self.enqueue_for(client_id, (queued, is_withheld), Assurance::Promised),
            }
        }
        self.recent_pages.mark_queued(page);
        self.step.effects.push(Effect::Deliverable(client_id.clone()));
        let Some(session) = held(&mut self.sessions, client_id, epoch) else { return Outcome::Stale };
        self.queues.check_postponement(session);
        Outcome::Pending(session.durable.retained_backlog.place(filter).cloned())
    }
}

//! The sessions that get a message: in the order of their client ids, and each once, however many of its subscriptions match.

use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;

use mqtt_model::identity::ClientId;
use mqtt_model::message::{MessageView, QoS, SubscriptionOptions};
use mqtt_model::trie::ValueId;
use smallvec::SmallVec;

use crate::matching::Matching;

/// The most subscriptions that are sorted at once, which is faster than merging them one by one.
const FEW_MAX: usize = 2_048;
/// More sessions than this are not in the processor's cache.
const CACHED_MAX: usize = 256;
/// The cost of each such session, in units of [`crate::limits::APPLY_WORK_MAX`].
const UNCACHED_WORK: usize = 8;
/// Subscribers of a filter that are read in one go.
const PAGE: usize = 64;

/// How a session gets a message, by all its subscriptions that match.
pub(crate) struct Match {
    pub client_id: ClientId,
    pub qos: QoS,
    pub retain: bool,
    pub identifiers: Vec<u32>,
}

impl Match {
    fn of(client_id: ClientId, options: &SubscriptionOptions, qos: QoS, retain: bool) -> Match {
        let (qos, retain) = (options.qos.min(qos), options.retain_as_published && retain);
        Match { client_id, qos, retain, identifiers: Vec::from_iter(options.identifier) }
    }

    /// How one session gets a message, if at all. Adds the cost of the search to `work`.
    pub(crate) fn of_session(
        client_id: &ClientId,
        message: &MessageView<'_>,
        matching: &Matching,
        work: &mut usize,
    ) -> Option<Match> {
        let mut found = None;
        *work += matching.for_each_match(message.topic, |_, subscribers| {
            if let Some(options) =
                subscribers.get(client_id).filter(|options| !options.no_local || **client_id != *message.publisher)
            {
                Match::of(client_id.clone(), options, message.qos, message.retain).merge_into(&mut found);
            }
        });
        found
    }

    fn merge_into(mut self, found: &mut Option<Match>) {
        match found {
            Some(found) => found.absorb(&mut self),
            None => *found = Some(self),
        }
    }

    /// Adds another subscription of the same session ([MQTT-3.3.4-2], [MQTT-3.3.4-4]).
    fn absorb(&mut self, other: &mut Match) {
        self.qos = self.qos.max(other.qos);
        self.retain |= other.retain;
        self.identifiers.append(&mut other.identifiers);
    }
}

/// The sessions that are still to get a message. No subscription may change while this exists.
pub(crate) enum Receivers {
    Few(smallvec::IntoIter<[Match; 1]>),
    Many(Box<Merge>),
}

impl Receivers {
    /// The receivers of a message, and the number of subscriptions that match it. Adds the cost of the search to `work`.
    pub(crate) fn of(message: &MessageView<'_>, matching: &Matching, work: &mut usize) -> (Receivers, usize) {
        let (mut few, mut matches) = (SmallVec::<[Match; 1]>::new(), 0);
        *work += matching.for_each_match(message.topic, |_, subscribers| {
            matches += subscribers.len();
            if matches > FEW_MAX {
                return;
            }
            for (client_id, options) in subscribers.iter() {
                if !options.no_local || **client_id != *message.publisher {
                    few.push(Match::of(client_id.clone(), options, message.qos, message.retain));
                }
            }
        });
        if matches > FEW_MAX {
            return (Receivers::after(None, message, matching, work), matches);
        }
        *work += matches;
        // The subscribers of each filter are sorted already, so this only merges.
        few.sort_by(|left, right| left.client_id.cmp(&right.client_id));
        few.dedup_by(|next, first| {
            let is_same = next.client_id == first.client_id;
            if is_same {
                first.absorb(next);
            }
            is_same
        });
        (Receivers::Few(few.into_iter()), matches)
    }

    /// The receivers after a client id, or all, found as they are needed.
    pub(crate) fn after(
        client_id: Option<&str>,
        message: &MessageView<'_>,
        matching: &Matching,
        work: &mut usize,
    ) -> Receivers {
        let mut filters = BinaryHeap::new();
        *work += matching.for_each_match(message.topic, |filter, subscribers| {
            let first = subscribers.after(client_id).next().map(|(client_id, options)| (client_id.clone(), *options));
            filters.extend(first.map(|next| Subscribers { filter, next, page: Default::default() }));
        });
        let (publisher, qos, retain) = (message.publisher.into(), message.qos, message.retain);
        Receivers::Many(Box::new(Merge { filters, publisher, qos, retain }))
    }

    /// Whether it is known that there is none.
    pub(crate) fn is_empty(&self) -> bool {
        matches!(self, Receivers::Few(few) if few.len() == 0)
    }

    /// The next receiver. Adds the cost of finding it, and of its session, to `work`.
    pub(crate) fn next(&mut self, matching: &Matching, work: &mut usize) -> Option<Match> {
        match self {
            Receivers::Few(few) => {
                if few.len() > CACHED_MAX {
                    *work += UNCACHED_WORK;
                }
                few.next()
            }
            Receivers::Many(merge) => merge.next(matching, work),
        }
    }
}

/// Merges the subscribers of several filters as they are needed.
pub(crate) struct Merge {
    filters: BinaryHeap<Subscribers>,
    publisher: Box<str>,
    qos: QoS,
    retain: bool,
}

impl Merge {
    fn next(&mut self, matching: &Matching, work: &mut usize) -> Option<Match> {
        let mut found: Option<Match> = None;
        while let Some(mut first) = self.filters.peek_mut() {
            let (client_id, options) = first.next.clone();
            if found.as_ref().is_some_and(|found| found.client_id != client_id) {
                break;
            }
            if !first.advance(matching) {
                PeekMut::pop(first);
            }
            *work += UNCACHED_WORK;
            if options.no_local && *client_id == *self.publisher {
                continue;
            }
            Match::of(client_id, &options, self.qos, self.retain).merge_into(&mut found);
        }
        found
    }
}

/// The subscribers of one filter from one of them on. The greatest is the one with the first client id.
struct Subscribers {
    filter: ValueId,
    next: (ClientId, SubscriptionOptions),
    /// The following subscribers that were read already.
    page: std::vec::IntoIter<(ClientId, SubscriptionOptions)>,
}

impl Subscribers {
    /// Goes to the next subscriber; false if there is none.
    fn advance(&mut self, matching: &Matching) -> bool {
        if self.page.len() == 0 {
            let after = matching.value(self.filter).into_iter().flat_map(|all| all.after(Some(&self.next.0)));
            let page: Vec<_> = after.take(PAGE).map(|(client_id, options)| (client_id.clone(), *options)).collect();
            self.page = page.into_iter();
        }
        self.page.next().map(|next| self.next = next).is_some()
    }
}

impl Ord for Subscribers {
    fn cmp(&self, other: &Self) -> Ordering {
        other.next.0.cmp(&self.next.0)
    }
}

impl PartialOrd for Subscribers {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Subscribers {
    fn eq(&self, other: &Self) -> bool {
        self.next.0 == other.next.0
    }
}

impl Eq for Subscribers {}

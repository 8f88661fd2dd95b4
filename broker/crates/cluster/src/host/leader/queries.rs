//! The requests that only read a shard: pages and surveys of retained messages, and the second stage of a barrier.
//!
//! They are answered only after a majority has confirmed the leadership (ReadIndex), so the answer covers everything that
//! was acknowledged before the request (K8). A request without an answer is repeated by its node, which costs nothing while it is here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use mqtt_model::identity::NodeIncarnation;
use mqtt_shard::limits::RETAINED_PAGE_ITEMS_MAX;
use mqtt_shard::users::{UserAnswer, UserQuery};
use mqtt_shard::{Destination, Page};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, timeout};

use super::{Handle, Leader};
use crate::host::barrier::Scope;
use crate::host::frames::ShardFrame;
use crate::host::receiver::PageRequest;
use crate::limits::{RETAINED_QUESTIONS_MAX, RETAINED_SLICE};

/// How long a leader waits for a majority to confirm its leadership.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);
/// The same for subscribers, who wait in any case: on a busy node, a second attempt would be no faster.
const ROUND_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after a confirmation has failed.
const UNCONFIRMED_PAUSE: Duration = Duration::from_millis(100);
/// The pause before a leader checks again whether there is room on the links to nodes that have asked for retained messages.
const CROWDED_PAUSE: Duration = Duration::from_millis(10);

/// A node, and its number for a request.
type Request = (NodeIncarnation, u64);

/// What is answered after a confirmation of the leadership.
#[derive(Debug, PartialEq)]
enum Query {
    Page(PageRequest),
    Outboxes(Scope),
    /// The filters, and the answers so far.
    Survey(Vec<Arc<str>>, Vec<bool>),
}

/// The unanswered requests. A repeated one counts once.
#[derive(Default)]
pub(super) struct Queries {
    /// Requests that need a confirmation. All that arrive during one share the next.
    unconfirmed: BTreeMap<Request, Query>,
    /// Requests that the current confirmation covers.
    round: BTreeMap<Request, Query>,
    is_confirming: bool,
    /// Requests whose pages the throttle delays.
    delayed: BTreeSet<Request>,
    /// Barriers that wait until these outboxes, up to these numbers, are empty.
    barriers: BTreeMap<Request, Vec<(Destination, u64)>>,
}

impl Queries {
    /// Adds a request, or drops it at the limit. True if a confirmation must start.
    fn add(&mut self, request: Request, query: Query) -> bool {
        if self.round.contains_key(&request) || self.delayed.contains(&request) || self.barriers.contains_key(&request)
        {
            return false;
        }
        if self.unconfirmed.len() + self.round.len() < RETAINED_QUESTIONS_MAX {
            self.unconfirmed.insert(request, query);
        }
        !std::mem::replace(&mut self.is_confirming, true)
    }

    /// Begins a round, which includes the requests of a failed one. False if there are no requests.
    fn next_round(&mut self) -> bool {
        self.round.append(&mut self.unconfirmed);
        self.is_confirming = !self.round.is_empty();
        self.is_confirming
    }

    /// Called at intervals: drops the requests of nodes without a link.
    pub(super) fn tick(&mut self, is_linked: impl Fn(NodeIncarnation) -> bool) {
        self.round.retain(|(from, _), _| is_linked(*from));
        self.barriers.retain(|(from, _), _| is_linked(*from));
    }
}

impl Handle {
    /// Whether a majority confirms the leadership. Then the replica has everything that any leader has committed before this call.
    pub(super) async fn confirm(&self) -> bool {
        self.confirm_within(CONFIRM_TIMEOUT).await
    }

    async fn confirm_within(&self, time: Duration) -> bool {
        let Some((shard, group)) = self.with(|leader| (leader.shard.0, leader.group.clone())) else { return false };
        match timeout(time, group.linearizable()).await {
            Ok(Ok(())) => return true,
            Ok(Err(error)) => tracing::debug!(shard, %error, "cannot confirm the leadership for a read"),
            Err(_) => tracing::debug!(shard, "no majority confirms that this node is the leader"),
        }
        false
    }
}

impl Leader {
    /// A node asks for a page of retained messages.
    pub(crate) fn asked_page(&mut self, from: NodeIncarnation, request: PageRequest) {
        self.answer_when_confirmed((from, request.read), Query::Page(request));
    }

    /// A node asks which of these filters match retained messages.
    pub(crate) fn asked_survey(&mut self, from: NodeIncarnation, number: u64, filters: Vec<Arc<str>>) {
        self.answer_when_confirmed((from, number), Query::Survey(filters, Vec::new()));
    }

    /// A node asks to be told when the messages in the outboxes that are to be retained in `scope` have arrived.
    pub(crate) fn asked_outboxes(&mut self, from: NodeIncarnation, number: u64, scope: Scope) {
        self.answer_when_confirmed((from, number), Query::Outboxes(scope));
    }

    /// A node asks about stored users.
    pub(crate) fn asked_users(&self, query: UserQuery) -> impl Future<Output = Option<UserAnswer>> + use<> {
        let leader = self.me.clone();
        async move {
            leader.confirm().await.then_some(())?;
            leader.with(|leader| leader.read(|state| query.answer(state)))
        }
    }

    fn answer_when_confirmed(&mut self, request: Request, query: Query) {
        if !self.queries.add(request, query) {
            return;
        }
        self.spawn(async |leader| {
            while leader.with(|leader| leader.queries.next_round()) == Some(true) {
                if !leader.confirm_within(ROUND_TIMEOUT).await {
                    sleep(UNCONFIRMED_PAUSE).await;
                    continue;
                }
                let mut has_answered = false;
                while let Some(is_any) = leader.with(Leader::answer_some).flatten() {
                    has_answered |= is_any;
                    yield_now().await;
                }
                if !has_answered {
                    sleep(CROWDED_PAUSE).await;
                }
            }
        });
    }

    /// Works on the confirmed round for one time slice. False if all those requests have to wait for the next round; `None` at its end.
    fn answer_some(&mut self) -> Option<bool> {
        let (until, mut has_answered) = (Instant::now() + RETAINED_SLICE, None);
        while let Some((request, query)) = self.queries.round.pop_first() {
            *has_answered.get_or_insert(false) |= self.answer(request, query, until);
            if Instant::now() >= until {
                break;
            }
        }
        has_answered
    }

    /// False if the request has to wait for the next round.
    fn answer(&mut self, request: Request, query: Query, until: Instant) -> bool {
        match query {
            // Thousands of clients may each ask for a large page.
            Query::Page(_) if self.io.deps.mesh.is_crowded(request.0.node) => {
                self.queries.add(request, query);
                return false;
            }
            Query::Page(page) => self.answer_page(request.0, page),
            Query::Survey(filters, may_match) => self.answer_survey(request, filters, may_match, until),
            Query::Outboxes(scope) => {
                let last = self.read(|state| state.to_be_kept(scope));
                self.queries.barriers.insert(request, last);
                self.answer_barriers();
            }
        }
        true
    }

    fn answer_survey(&mut self, request: Request, filters: Vec<Arc<str>>, mut may_match: Vec<bool>, until: Instant) {
        while let Some(filter) = filters.get(may_match.len()) {
            may_match.push(self.read(|state| state.may_have_retained(filter)));
            if Instant::now() >= until {
                self.queries.round.insert(request, Query::Survey(filters, may_match));
                return;
            }
        }
        self.io.send_to(request.0, ShardFrame::Surveyed { shard: self.shard, number: request.1, may_match });
    }

    fn answer_page(&mut self, to: NodeIncarnation, PageRequest { read, filter, after, .. }: PageRequest) {
        let begun = Instant::now();
        let Page { messages, next } = self.read(|state| state.retained(&filter, after.as_deref()));
        // Many messages are worth their time. Without a `+`, a search is slow only if the thread was interrupted.
        let is_sparse = filter.contains('+') && messages.len() < RETAINED_PAGE_ITEMS_MAX / 8;
        let spent = if is_sparse { begun.elapsed() } else { Duration::ZERO };
        let frame = ShardFrame::Retained { read, messages, next };
        let Some(delay) = self.shared.borrow_mut().searches.delay(spent, begun) else {
            return self.io.send_to(to, frame);
        };
        self.queries.delayed.insert((to, read));
        self.spawn(async move |leader| {
            sleep(delay).await;
            leader.with(|leader| {
                leader.queries.delayed.remove(&(to, read));
                leader.io.send_to(to, frame);
            });
        });
    }

    /// Answers the barriers whose messages have left the outboxes.
    pub(super) fn answer_barriers(&mut self) {
        let has_left = |(to, last): &(Destination, u64)| self.group.with(|state| state.first_leaving(*to)) > *last;
        for ((to, number), _) in self.queries.barriers.extract_if(.., |_, outboxes| outboxes.iter().all(has_left)) {
            self.io.send_to(to, ShardFrame::OutboxesKept { shard: self.shard, number });
        }
    }
}

#[cfg(test)]
mod tests {
    use mqtt_model::identity::ShardId;

    use super::*;

    fn ask(queries: &mut Queries, read: u64) -> bool {
        let request = PageRequest { shard: ShardId(0), read, filter: "a".into(), after: None };
        queries.add((NodeIncarnation::default(), read), Query::Page(request))
    }

    /// Answers a round, and returns its size.
    fn answer_round(queries: &mut Queries) -> Option<usize> {
        queries.next_round().then(|| std::mem::take(&mut queries.round).len())
    }

    #[test]
    fn a_request_outlasts_a_failed_confirmation_and_is_not_answered_again_if_it_was_repeated_meanwhile() {
        let mut queries = Queries::default();
        assert!(ask(&mut queries, 1) && queries.next_round());
        assert!(!ask(&mut queries, 1) && queries.unconfirmed.is_empty());
        ask(&mut queries, 2);
        assert_eq!(answer_round(&mut queries), Some(2));
    }

    #[test]
    fn k9_a_leader_drops_requests_beyond_the_bound() {
        let mut queries = Queries::default();
        for read in 0..=RETAINED_QUESTIONS_MAX as u64 {
            ask(&mut queries, read);
        }
        assert_eq!(answer_round(&mut queries).unwrap(), RETAINED_QUESTIONS_MAX);
    }

    #[test]
    fn requests_that_come_during_a_round_share_the_next() {
        let mut queries = Queries::default();
        assert!(ask(&mut queries, 1));
        assert_eq!(answer_round(&mut queries).unwrap(), 1);
        assert_eq!([1, 1, 2].map(|read| ask(&mut queries, read)), [false; 3]);
        assert_eq!(answer_round(&mut queries).unwrap(), 2, "a repeated one counts once");
        assert_eq!(answer_round(&mut queries), None);
        assert!(ask(&mut queries, 1));
    }
}

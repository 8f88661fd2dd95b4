//! The requests that only read a shard: pages of retained messages, the second stage of a barrier, and lists of sessions.
//!
//! The first two are answered only after a majority has confirmed the leadership (ReadIndex), so the answer covers everything that
//! was acknowledged before the request (K8). A request without an answer is repeated by its node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use mqtt_model::identity::NodeIncarnation;
use mqtt_shard::limits::RETAINED_PAGE_ITEMS_MAX;
use mqtt_shard::{Destination, Page, SessionPlace, Shard};
use tokio::task::coop::consume_budget;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, timeout};

use super::{Handle, Leader};
use crate::host::barrier::Scope;
use crate::host::frames::ShardFrame;
use crate::host::receiver::PageRequest;
use crate::limits::{RETAINED_QUESTIONS_MAX, RETAINED_SEARCH_FREE, RETAINED_SEARCH_PAUSE_MAX, RETAINED_SEARCHES_SHARE};

/// How long a leader waits for a majority to confirm its leadership.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause before a leader checks again whether there is room on the links to nodes that have asked for retained messages.
const CROWDED_PAUSE: Duration = Duration::from_millis(10);

/// A node, and its number for a request.
type Request = (NodeIncarnation, u64);

/// What is answered after a confirmation of the leadership.
#[derive(Debug, PartialEq)]
enum Query {
    Page(PageRequest),
    Outboxes(Scope),
}

/// The unanswered requests. A repeated one counts once.
#[derive(Default)]
pub(super) struct Queries {
    /// Requests that need a confirmation. All that arrive during one share the next.
    unconfirmed: BTreeMap<Request, Query>,
    is_confirming: bool,
    /// Barriers that wait until these outboxes, up to these numbers, are empty.
    barriers: BTreeMap<Request, Vec<(Destination, u64)>>,
    session_searches: BTreeSet<Request>,
}

impl Queries {
    /// Adds a request, or drops it at the limit. True if a confirmation must start.
    fn add(&mut self, request: Request, query: Query) -> bool {
        if self.unconfirmed.len() < RETAINED_QUESTIONS_MAX {
            self.unconfirmed.insert(request, query);
        }
        !std::mem::replace(&mut self.is_confirming, true)
    }

    /// The requests that the confirmation starting now covers; if there are none, none starts.
    fn next_round(&mut self) -> Option<BTreeMap<Request, Query>> {
        self.is_confirming = !self.unconfirmed.is_empty();
        self.is_confirming.then(|| std::mem::take(&mut self.unconfirmed))
    }

    /// Called at intervals: drops the barriers of nodes without a link.
    pub(super) fn tick(&mut self, is_linked: impl Fn(NodeIncarnation) -> bool) {
        self.barriers.retain(|(from, _), _| is_linked(*from));
    }
}

/// Delays pages for which much time was spent on finding little: a filter that matches nothing among many topics is cheap to ask
/// for, and the reader continues when the page has come.
#[derive(Default)]
pub(super) struct SearchThrottle {
    /// The time for which such searches have not waited yet.
    debt: Duration,
    /// The requests whose pages are delayed.
    delayed: BTreeSet<Request>,
}

impl SearchThrottle {
    /// The delay of a page whose search took so long, if any. The more pages wait, the longer.
    fn delay(&mut self, request: Request, spent: Duration) -> Option<Duration> {
        if spent <= RETAINED_SEARCH_FREE {
            return None;
        }
        self.debt += spent * RETAINED_SEARCHES_SHARE;
        // The timer knows milliseconds.
        let debt = (self.debt >= Duration::from_millis(1)).then(|| std::mem::take(&mut self.debt))?;
        self.delayed.insert(request);
        Some((debt * self.delayed.len() as u32).min(RETAINED_SEARCH_PAUSE_MAX))
    }
}

impl Handle {
    /// Whether a majority confirms the leadership. Then the replica has everything that any leader has committed before this call.
    pub(super) async fn confirm(&self) -> bool {
        let Some((shard, group)) = self.with(|leader| (leader.shard.0, leader.group.clone())) else { return false };
        match timeout(CONFIRM_TIMEOUT, group.linearizable()).await {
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
        if !self.shared.borrow().searches.delayed.contains(&(from, request.read)) {
            self.answer_when_confirmed((from, request.read), Query::Page(request));
        }
    }

    /// A node asks to be told when the messages in the outboxes that are to be retained in `scope` have arrived.
    pub(crate) fn asked_outboxes(&mut self, from: NodeIncarnation, number: u64, scope: Scope) {
        self.answer_when_confirmed((from, number), Query::Outboxes(scope));
    }

    fn answer_when_confirmed(&mut self, request: Request, query: Query) {
        if !self.queries.add(request, query) {
            return;
        }
        self.spawn(async |leader| {
            while let Some(queries) = leader.with(|leader| leader.queries.next_round()).flatten() {
                if !leader.confirm().await {
                    continue;
                }
                let mut has_answered = false;
                for (request, query) in queries {
                    let is_search = matches!(&query, Query::Page(page) if page.filter.contains(['+', '#']));
                    if leader.with(|leader| leader.answer(request, query)) == Some(true) {
                        has_answered = true;
                        // A search takes a while: let other tasks run. One topic is found at once.
                        if is_search { yield_now().await } else { consume_budget().await }
                    }
                }
                if !has_answered {
                    sleep(CROWDED_PAUSE).await;
                }
            }
        });
    }

    /// False if the request has to wait for the next round.
    fn answer(&mut self, request: Request, query: Query) -> bool {
        match query {
            Query::Page(page) => self.answer_page(request.0, page),
            Query::Outboxes(scope) => {
                let last = self.read(|state| state.to_be_kept(scope));
                self.queries.barriers.entry(request).or_insert(last);
                self.answer_barriers();
                true
            }
        }
    }

    fn answer_page(&mut self, to: NodeIncarnation, request: PageRequest) -> bool {
        // Thousands of clients may each ask for a large page.
        if self.io.deps.mesh.is_crowded(to.node) {
            self.queries.add((to, request.read), Query::Page(request));
            return false;
        }
        let (PageRequest { read, filter, after, .. }, begun) = (request, Instant::now());
        let Page { messages, next } = self.read(|state| state.retained(&filter, after.as_deref()));
        // Many messages are worth their time.
        let spent = if messages.len() < RETAINED_PAGE_ITEMS_MAX / 8 { begun.elapsed() } else { Duration::ZERO };
        let (frame, io, shared) = (ShardFrame::Retained { read, messages, next }, self.io.clone(), self.shared.clone());
        match self.shared.borrow_mut().searches.delay((to, read), spent) {
            None => io.send_to(to, frame),
            Some(delay) => self.io.deps.tasks.spawn(async move {
                sleep(delay).await;
                shared.borrow_mut().searches.delayed.remove(&(to, read));
                io.send_to(to, frame);
            }),
        }
        true
    }

    /// Answers the barriers whose messages have left the outboxes.
    pub(super) fn answer_barriers(&mut self) {
        let has_left = |(to, last): &(Destination, u64)| self.group.with(|state| state.first_leaving(*to)) > *last;
        for ((to, number), _) in self.queries.barriers.extract_if(.., |_, outboxes| outboxes.iter().all(has_left)) {
            self.io.send_to(to, ShardFrame::OutboxesKept { shard: self.shard, number });
        }
    }

    /// A node asks for the first `count` sessions after a client id. The search passes every session of the shard.
    pub(crate) fn asked_sessions(&mut self, from: NodeIncarnation, read: u64, after: Arc<str>, count: u32) {
        if !self.queries.session_searches.insert((from, read)) {
            return;
        }
        self.spawn(async move |leader| {
            let mut first = BTreeSet::new();
            let search = |leader: &mut Leader, place| {
                leader.read(|state| state.find_sessions(place, &after, count as usize, &mut first))
            };
            leader.in_steps(SessionPlace::default(), search).await;
            let found = |state: &Shard| first.iter().filter_map(|client_id| state.stored_session(client_id)).collect();
            leader.with(|leader| {
                leader.queries.session_searches.remove(&(from, read));
                leader
                    .io
                    .send_to(from, ShardFrame::Sessions { shard: leader.shard, read, sessions: leader.read(found) });
            });
        });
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

    #[test]
    fn k9_a_leader_drops_requests_beyond_the_bound() {
        let mut queries = Queries::default();
        for read in 0..=RETAINED_QUESTIONS_MAX as u64 {
            ask(&mut queries, read);
        }
        assert_eq!(queries.next_round().unwrap().len(), RETAINED_QUESTIONS_MAX);
    }

    #[test]
    fn requests_that_come_during_a_round_share_the_next() {
        let mut queries = Queries::default();
        assert!(ask(&mut queries, 1));
        assert_eq!(queries.next_round().unwrap().len(), 1);
        assert_eq!([1, 1, 2].map(|read| ask(&mut queries, read)), [false; 3]);
        assert_eq!(queries.next_round().unwrap().len(), 2, "a repeated one counts once");
        assert_eq!(queries.next_round(), None);
        assert!(ask(&mut queries, 1));
    }
}

//! The decisions about the subscriptions of one connection, by which its messages are checked.

use std::sync::Arc;

use mqtt_model::filters::covers;
use mqtt_model::shared_subscription::shared_filter;

use crate::Decision;

/// The decisions, sorted so that one about a single topic is found at once.
#[derive(Debug, Default)]
pub(super) struct Subscriptions(Vec<Decided>);

#[derive(Debug)]
struct Decided {
    /// It has no wildcard, and is not shared.
    is_topic: bool,
    subscription: Arc<str>,
    /// Where its filter begins, behind `$share/GROUP/`.
    filter_at: u16,
    decision: Box<Decision>,
}

impl Subscriptions {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn get(&self, subscription: &str) -> Option<&Decision> {
        self.position(is_topic(subscription), subscription).ok().map(|at| &*self.0[at].decision)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &Decision)> {
        self.0.iter().map(|one| (&*one.subscription, &*one.decision))
    }

    pub(super) fn put(&mut self, subscription: Arc<str>, decision: Decision) {
        let filter_at = shared_filter(&subscription).map_or(0, |filter| subscription.len() - filter.len()) as u16;
        let decided = Decided { is_topic: is_topic(&subscription), subscription, filter_at, decision: decision.into() };
        match self.position(decided.is_topic, &decided.subscription) {
            Ok(at) => self.0[at] = decided,
            Err(at) => self.0.insert(at, decided),
        }
    }

    pub(super) fn remove(&mut self, subscription: &str) {
        if let Ok(at) = self.position(is_topic(subscription), subscription) {
            self.0.remove(at);
        }
    }

    pub(super) fn retain(&mut self, mut keep: impl FnMut(&str, &mut Decision) -> bool) {
        self.0.retain_mut(|one| keep(&one.subscription, &mut one.decision));
    }

    /// Whether one of the decisions allows a topic, or all topics of a filter.
    #[inline]
    pub(super) fn allow_reading(&self, asked: &str, as_member: bool) -> bool {
        let wide = self.0.iter().take_while(|one| !one.is_topic).filter(|one| as_member || one.filter_at == 0);
        let mut matching = wide.filter(|one| covers(&one.subscription[usize::from(one.filter_at)..], asked));
        matching.any(|one| one.decision.allows_reading(asked))
            || self.position(true, asked).is_ok_and(|at| self.0[at].decision.allows_reading(asked))
    }

    fn position(&self, is_topic: bool, subscription: &str) -> Result<usize, usize> {
        self.0.binary_search_by(|one| (one.is_topic, &*one.subscription).cmp(&(is_topic, subscription)))
    }
}

fn is_topic(subscription: &str) -> bool {
    !subscription.contains(['+', '#']) && shared_filter(subscription).is_none()
}

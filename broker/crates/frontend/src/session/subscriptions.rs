//! The subscriptions of a session, and its requests that are not answered yet.

use std::collections::HashSet;
use std::sync::Arc;

use mqtt_model::message::{Subscription, SubscriptionOptions};
use smallvec::SmallVec;

/// A session's subscriptions, ordered by filter. Most sessions have one, which needs no extra allocation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Subscriptions(SmallVec<[Subscription; 1]>);

impl Subscriptions {
    /// Number of subscriptions.
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// Bytes of their filters.
    pub(crate) fn bytes(&self) -> usize {
        self.0.iter().map(|subscription| subscription.filter.len()).sum()
    }

    /// Whether there is a subscription with this filter.
    pub(crate) fn contains(&self, filter: &str) -> bool {
        self.position(filter).is_ok()
    }

    /// Adds a subscription, or replaces the one with the same filter ([MQTT-3.8.4-3]).
    pub(crate) fn put(&mut self, subscription: Subscription) {
        match self.position(&subscription.filter) {
            Ok(at) => self.0[at].options = subscription.options,
            Err(at) => self.0.insert(at, subscription),
        }
    }

    /// The options of the subscription with this filter.
    pub(crate) fn get(&self, filter: &str) -> Option<&SubscriptionOptions> {
        self.position(filter).ok().map(|at| &self.0[at].options)
    }

    /// Removes a subscription and returns its options.
    pub(crate) fn remove(&mut self, filter: &str) -> Option<SubscriptionOptions> {
        let at = self.position(filter).ok()?;
        Some(self.0.remove(at).options)
    }

    /// Removes all subscriptions.
    pub(crate) fn take_all(&mut self) -> smallvec::IntoIter<[Subscription; 1]> {
        std::mem::take(&mut self.0).into_iter()
    }

    /// All subscriptions.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Subscription> {
        self.0.iter()
    }

    fn position(&self, filter: &str) -> Result<usize, usize> {
        self.0.binary_search_by(|known| (*known.filter).cmp(filter))
    }
}

/// A SUBSCRIBE or UNSUBSCRIBE whose filters are being processed. There may be very many, so this takes several time slices.
#[derive(Debug, Default)]
pub(crate) struct Request {
    /// The packet id.
    pub packet_id: u16,
    /// The subscription identifier.
    pub identifier: Option<u32>,
    /// The reason codes so far.
    pub codes: Vec<u8>,
    /// The filters that the shard is told of, each with its position in `codes`.
    pub filters: Vec<(usize, Arc<str>)>,
    /// The granted subscriptions.
    pub granted: Vec<Subscription>,
    /// Those whose retained messages are to be read.
    pub retained: Vec<(Arc<str>, SubscriptionOptions)>,
    /// The session had one of them with other options, or not at all.
    pub has_news: bool,
    /// How many filters the session did not have.
    pub unknown: usize,
    /// Whether subscriptions move between the worker and the shard.
    pub change: Change,
    /// Bytes of filters that the session may still add; `None` before it was needed.
    pub room: Option<usize>,
    /// Whether the worker serves subscriptions of QoS 0 itself; `None` before it was needed.
    pub serves_live: Option<bool>,
    /// Filters of subscriptions that are still moving to the shard; `None` before they were needed.
    pub upgrading: Option<HashSet<Arc<str>>>,
}

/// A request whose time slice has ended, and the rest of its filters as they are in the packet.
#[derive(Debug)]
pub(crate) enum Interrupted {
    /// A SUBSCRIBE.
    Subscribe(Request, Box<[u8]>),
    /// An UNSUBSCRIBE.
    Unsubscribe(Request, Box<[u8]>),
}

/// A request that cannot be answered yet.
#[derive(Debug, Default)]
pub(crate) struct Awaited {
    /// Token that the answers repeat.
    pub token: u32,
    /// Packet id of the request.
    pub packet_id: u16,
    /// The type of the answer.
    pub kind: AwaitedKind,
    /// Number of route changes that the worker had sent when the request arrived, while some members have not applied them.
    pub settling: Option<u64>,
    /// The shard has not stored the request yet.
    pub storing: bool,
    /// Whether subscriptions move between the worker and the shard, and how far that is.
    pub change: Change,
    /// The change to send to the shard once earlier requests allow it.
    pub deferred: Option<Deferred>,
    /// One reason code per filter, as far as known.
    pub codes: Vec<u8>,
    /// The filters that the shard stores, each with its position in `codes`.
    pub filters: Vec<(usize, Arc<str>)>,
}

/// How a SUBSCRIBE or UNSUBSCRIBE moves subscriptions of a persistent session between the worker, which serves QoS 0,
/// and the shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Change {
    /// No subscription moves, or the move is complete.
    #[default]
    None,
    /// From the worker to the shard, which is storing them.
    Upgrading,
    /// The shard has stored them, and every member has applied the route: earlier messages still have to arrive at the
    /// worker.
    Upgraded,
    /// From the shard to the worker, which already serves them. Earlier messages still have to arrive at the shard. If
    /// true, other subscriptions then move to the shard.
    Downgrading(bool),
    /// The earlier messages have arrived, and the shard is told to stop. If true, other subscriptions then move to the
    /// shard.
    Downgraded(bool),
}

impl Change {
    /// Combines the changes of two filters of one request.
    pub(crate) fn and(self, other: Change) -> Change {
        match (self, other) {
            (Change::None, change) | (change, Change::None) => change,
            (left, right) if left == right => left,
            _ => Change::Downgrading(true),
        }
    }

    /// Whether subscriptions move to the shard.
    pub(crate) fn upgrades(self) -> bool {
        matches!(self, Change::Upgrading | Change::Upgraded | Change::Downgrading(true) | Change::Downgraded(true))
    }
}

/// A change to send to the shard later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Deferred {
    /// Adds subscriptions.
    Subscribe(Vec<Subscription>),
    /// Removes subscriptions.
    Unsubscribe(Vec<Arc<str>>),
}

/// The type of a pending answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum AwaitedKind {
    /// The encoded CONNACK of an existing session.
    Connack(Vec<u8>),
    /// SUBACK.
    #[default]
    Suback,
    /// UNSUBACK.
    Unsuback,
}

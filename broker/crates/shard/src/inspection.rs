//! The administrators' view of a shard's sessions and of their subscriptions.

pub(crate) mod reading;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use mqtt_model::identity::ClientId;
use mqtt_model::message::SubscriptionOptions;
use mqtt_model::shared_subscription::shared_filter;
use serde::{Deserialize, Serialize};

use crate::command::{Evicted, Outcome};
use crate::limits::{ADMIN_GROUP_MEMBERS_MAX, LISTING_STEP_ITEMS};
use crate::queue_policy::QueuePolicy;
use crate::session::Session;
use crate::state_machine::Shard;

/// A session that outlives its connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredSession {
    /// The client id.
    pub client_id: ClientId,
    /// Its client is connected.
    pub connected: bool,
    /// Seconds that the session outlives its connection; 4,294,967,295: forever.
    pub session_expiry_seconds: u32,
    /// Number of subscriptions.
    pub subscriptions: usize,
    /// Messages in its queue.
    pub queued_messages: usize,
    /// Size of the messages in its queue.
    pub queued_bytes: usize,
    /// When the oldest message in its queue was stored (Unix time, to two seconds); `None` if there is none.
    pub oldest_message_at_ms: Option<u64>,
    /// Messages lost other than by their expiry.
    pub dropped_messages: u64,
    /// The reason why its messages wait; `None` if there are none but those that are set aside.
    pub waits_for: Option<WaitsFor>,
    /// Name of its class in `queues.classes`; `None` if no class matches.
    pub queue_class: Option<String>,
}

impl StoredSession {
    pub(crate) fn of(session: &Session, policy: &QueuePolicy) -> StoredSession {
        let waiting = session.durable.queue.waiting();
        StoredSession {
            client_id: session.client_id.clone(),
            connected: session.holder.is_some(),
            session_expiry_seconds: session.expiry_seconds,
            subscriptions: session.durable.subscriptions.len(),
            queued_messages: waiting.items,
            queued_bytes: waiting.bytes,
            oldest_message_at_ms: session.durable.queue.oldest_at_ms(),
            dropped_messages: session.durable.dropped.count(),
            waits_for: (waiting.items > session.durable.queue.aside().waiting().items).then(|| WaitsFor::of(session)),
            queue_class: policy.class(session.class).map(|class| class.name.clone()),
        }
    }
}

/// The reason why the messages in a queue wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WaitsFor {
    /// For the client, which is away.
    Client,
    /// For acknowledgements: there are at least as many messages as the client takes at a time.
    Acknowledgements,
    /// For nothing: they are in flight.
    Delivery,
}

impl WaitsFor {
    fn of(session: &Session) -> WaitsFor {
        match session.holder {
            None => WaitsFor::Client,
            _ if session.durable.queue.in_line().items >= usize::from(session.receive_maximum) => {
                WaitsFor::Acknowledgements
            }
            _ => WaitsFor::Delivery,
        }
    }
}

/// The subscriptions that an administrator asks for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscriptions {
    /// Which ones.
    pub of: SubscriptionsOf,
    /// List only those after this client id; after this filter, if all are of one client.
    pub after: String,
    /// Greatest number of them.
    pub count: usize,
}

/// The criterion that selects subscriptions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SubscriptionsOf {
    /// All of one client.
    Client(Arc<str>),
    /// The subscriptions with exactly this filter.
    Filter(Arc<str>),
    /// The subscriptions that match this topic, in one entry for each client.
    Topic(Arc<str>),
}

/// A client's subscription.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscribed {
    /// The client id.
    pub client_id: Arc<str>,
    /// The topic filter; `None` where only the topic is known that it matches.
    pub filter: Option<Arc<str>>,
    /// The maximum QoS.
    pub qos: u8,
    /// The client is connected.
    pub connected: bool,
}

/// Collects the first subscriptions that were asked for.
pub struct Subscribers<'w> {
    wanted: &'w Subscriptions,
    found: BTreeMap<Arc<str>, Subscribed>,
}

impl<'w> Subscribers<'w> {
    /// An empty collection.
    pub fn new(wanted: &'w Subscriptions) -> Subscribers<'w> {
        Subscribers { wanted, found: BTreeMap::new() }
    }

    /// Whether a subscription belongs to the page: `key` is its client id, or its filter if all are of one client.
    pub fn takes(&self, key: &str) -> bool {
        let full = self.found.len() >= self.wanted.count;
        *key > *self.wanted.after && !(full && self.found.last_key_value().is_some_and(|(last, _)| **last < *key))
    }

    /// Adds a subscription, if it belongs to the page.
    pub fn add(&mut self, found: Subscribed) {
        let key = match (&self.wanted.of, &found.filter) {
            (SubscriptionsOf::Client(_), Some(filter)) => filter.clone(),
            _ => found.client_id.clone(),
        };
        if !self.takes(&key) {
            return;
        }
        let known = self.found.entry(key).or_insert_with(|| found.clone());
        known.qos = known.qos.max(found.qos);
        known.filter = known.filter.take().filter(|_| found.filter.is_some());
        if self.found.len() > self.wanted.count {
            self.found.pop_last();
        }
    }

    /// The results, in order.
    pub fn into_list(self) -> Vec<Subscribed> {
        self.found.into_values().collect()
    }
}

/// The members of a shared subscription, and their queued messages.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedGroup {
    /// `$share/NAME/FILTER`.
    pub group: Arc<str>,
    /// Members whose clients are connected.
    pub connected: usize,
    /// Members whose clients are away; their sessions are persistent.
    pub away: usize,
    /// Messages in the queues of its persistent members. A member of several groups counts in each.
    pub queued_messages: usize,
    /// Client ids of some members.
    pub members: Vec<Arc<str>>,
}

impl SharedGroup {
    /// Adds what another node or shard knows of the same group.
    pub fn merge(&mut self, other: SharedGroup) {
        self.connected += other.connected;
        self.away += other.away;
        self.queued_messages += other.queued_messages;
        self.members.extend(other.members);
        self.members.sort();
        self.members.truncate(ADMIN_GROUP_MEMBERS_MAX);
    }
}

/// Collects the first groups after a name.
#[derive(Debug)]
pub struct SharedGroups {
    after: Box<str>,
    count: usize,
    groups: BTreeMap<Arc<str>, SharedGroup>,
}

impl SharedGroups {
    /// An empty collection.
    pub fn new(after: &str, count: usize) -> SharedGroups {
        SharedGroups { after: after.into(), count, groups: BTreeMap::new() }
    }

    /// Adds a member to its group.
    pub fn add(&mut self, group: &str, client_id: &Arc<str>, connected: bool, queued_messages: usize) {
        if *group <= *self.after {
            return;
        }
        if !self.groups.contains_key(group) {
            let full = self.groups.len() >= self.count;
            if full && self.groups.last_key_value().is_none_or(|(last, _)| **last < *group) {
                return;
            }
            let group: Arc<str> = group.into();
            self.groups.insert(group.clone(), SharedGroup { group, ..SharedGroup::default() });
            if self.groups.len() > self.count {
                self.groups.pop_last();
            }
        }
        let Some(known) = self.groups.get_mut(group) else { return };
        *(if connected { &mut known.connected } else { &mut known.away }) += 1;
        known.queued_messages += queued_messages;
        if known.members.len() < ADMIN_GROUP_MEMBERS_MAX {
            known.members.push(client_id.clone());
        }
    }

    /// The results, in order.
    pub fn into_list(self) -> Vec<SharedGroup> {
        self.groups.into_values().collect()
    }
}

impl Shard {
    /// The stored session of a client id.
    pub fn stored_session(&self, client_id: &str) -> Option<StoredSession> {
        self.sessions
            .get(client_id)
            .filter(|session| session.expiry_seconds > 0)
            .map(|session| StoredSession::of(session, self.queues.policy()))
    }

    /// Deletes a session and closes the connection that holds it (0x98).
    pub(crate) fn delete_session(&mut self, client_id: &ClientId) -> Outcome {
        if !self.sessions.contains_key(client_id) {
            return Outcome::NotFound;
        }
        self.evict(client_id, Evicted::Administrative);
        self.delete(client_id);
        self.wills.fall_due(client_id, self.step.now_ms, &mut self.step.effects);
        Outcome::Done
    }
}

/// One step of the search for the subscriptions of absent sessions. Returns the client id after which to continue; `None` at the end.
pub fn find_absent_subscribers(
    shard: &Shard,
    wanted: &Subscriptions,
    after: Option<&str>,
    found: &mut Subscribers<'_>,
) -> Option<ClientId> {
    let after = after.unwrap_or(&wanted.after);
    let away = |client_id: &str| shard.sessions.get(client_id).filter(|session| session.holder.is_none());
    let (lists, named, may_be_shared) = match &wanted.of {
        SubscriptionsOf::Filter(filter) => {
            (shard.matching.all_of_filter(filter), Some(filter), shared_filter(filter).is_some())
        }
        SubscriptionsOf::Topic(topic) => (shard.matching.all_of_topic(topic), None, true),
        SubscriptionsOf::Client(client_id) => {
            for (filter, options) in away(client_id)?.durable.subscriptions.after(Some(after)).take(wanted.count) {
                found.add(absent(client_id, Some(filter), options));
            }
            return None;
        }
    };
    // The next step continues with the list that is furthest behind. A subscriber that is added twice counts once.
    let mut unfinished = Vec::new();
    for subscribers in lists {
        for (count, (client_id, options)) in subscribers.after(Some(after)).take(LISTING_STEP_ITEMS).enumerate() {
            if !found.takes(client_id) {
                break;
            }
            if away(client_id).is_some() {
                found.add(absent(client_id, named, options));
            }
            unfinished.extend((count + 1 == LISTING_STEP_ITEMS).then(|| client_id.clone()));
        }
    }
    if may_be_shared {
        let last = visit_sharing(shard, Some(after), |session| add_absent_member(session, &wanted.of, found));
        unfinished.extend(last.filter(|last| found.takes(last)));
    }
    unfinished.into_iter().min()
}

/// One step of the search for the shared subscriptions of persistent sessions that are served here: those above QoS 0. Returns the
/// client id after which to continue; `None` at the end.
pub fn find_shared_groups(shard: &Shard, after: Option<&str>, groups: &mut SharedGroups) -> Option<ClientId> {
    visit_sharing(shard, after, |session| {
        for filter in session.memberships() {
            groups.add(filter, &session.client_id, session.holder.is_some(), session.durable.queue.waiting().items);
        }
    })
}

/// Visits some of the sessions with shared subscriptions after a client id. Returns the last one, if more may follow.
fn visit_sharing(shard: &Shard, after: Option<&str>, mut visit: impl FnMut(&Session)) -> Option<ClientId> {
    let (from, mut work) = (after.map_or(Bound::Unbounded, Bound::Excluded), 0);
    for client_id in shard.sharing.range::<str, _>((from, Bound::Unbounded)) {
        let Some(session) = shard.sessions.get(client_id) else { continue };
        visit(session);
        work += 1 + session.durable.subscriptions.len();
        if work >= LISTING_STEP_ITEMS {
            return Some(client_id.clone());
        }
    }
    None
}

/// Adds the wanted ones among the shared subscriptions of a session, if its client is away.
fn add_absent_member(session: &Session, of: &SubscriptionsOf, found: &mut Subscribers<'_>) {
    if session.holder.is_some() || !found.takes(&session.client_id) {
        return;
    }
    for (filter, options) in session.durable.subscriptions.iter() {
        let is_wanted = match of {
            SubscriptionsOf::Filter(wanted) => wanted == filter,
            SubscriptionsOf::Topic(topic) => shared_filter(filter).is_some() && reading::has_topic(filter, topic),
            SubscriptionsOf::Client(_) => false,
        };
        if is_wanted {
            found.add(absent(&session.client_id, Some(filter), options));
        }
    }
}

fn absent(client_id: &ClientId, filter: Option<&Arc<str>>, options: &SubscriptionOptions) -> Subscribed {
    Subscribed { client_id: client_id.clone(), filter: filter.cloned(), qos: options.qos as u8, connected: false }
}

//! A session, as its shard stores it.

pub(crate) mod absence;
pub(crate) mod connections;
pub(crate) mod ended_incarnations;
pub(crate) mod evictions;
pub(crate) mod owner;
pub(crate) mod ranking;
pub(crate) mod session_shares;
pub(crate) mod shared_subscriptions;
pub(crate) mod subscriptions;
pub(crate) mod will_index;
pub(crate) mod wills;

use std::sync::Arc;

use hashbrown::HashTable;
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::flow::Amount;
use mqtt_model::identity::{ClientId, keyed_hash};
use mqtt_model::message::SubscriptionOptions;
use mqtt_model::sparse::{EmptyValue, Sparse};

use crate::command::{Holder, Open, Owner, Will};
use crate::legacy::Capabilities;
use crate::limits;
use crate::outbox::OpenExchanges;
use crate::queue::{Account, Losses, Queue};
use crate::queue_policy::{ClassNumber, QueuePolicy};
use crate::retained::backlog::RetainedBacklog;
use crate::session::session_shares::filter_amount;
use crate::small_map::SmallMap;
use crate::snapshot::originals::OpenSnapshots;

/// A session, or (if `expiry_seconds` is 0) the record of which connection holds a client id.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Session {
    pub client_id: ClientId,
    /// Epoch of the current or last holder.
    pub epoch: u64,
    /// The connection that holds the session; `None` while the client is away.
    pub holder: Option<Holder>,
    pub expiry_seconds: u32,
    pub receive_maximum: u16,
    /// Whether the current holder's CONNACK had Session Present set.
    pub was_present: bool,
    /// The owner of the session; `None`: any user.
    pub owner: Option<Owner>,
    /// The class of its queue. It follows from the policy, so no snapshot has it.
    pub class: ClassNumber,
    /// The parts that may outlive the connection. Most sessions end with their connection and have no will, so they
    /// need none.
    pub durable: Sparse<Durable>,
}

// There is one for every client, and 96 bytes is a size class of the allocator: another field would cost 112 bytes.
const _: () = assert!(size_of::<Session>() <= 96);

/// The parts of a session that may outlive its connection.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Durable {
    pub will: Option<Box<Will>>,
    /// When the session expires; only while no client is connected.
    pub expires_at_ms: Option<u64>,
    /// When the client has left, while it is away from a session that never expires; 0 if that is unknown.
    pub left_at_ms: u64,
    pub subscriptions: SmallMap<SubscriptionOptions>,
    /// The size of their filters, for the limits.
    pub filters_bytes: u32,
    pub queue: Sparse<Queue>,
    /// The highest queue number that an earlier connection may have sent.
    pub sent_to: u64,
    /// The client's open QoS 2 exchanges, by packet id.
    pub exchanges: Sparse<OpenExchanges>,
    /// Retained messages that are not in the queue yet, unless they are packed: see [`Durable::pack_retained_backlog`].
    pub retained_backlog: Sparse<RetainedBacklog>,
    /// The packed form: a bit for each subscription, in order, whose retained messages are all still to be read.
    pub unread_subscriptions: u32,
    pub dropped: Losses,
    /// The user of the latest connection, if the session has no owner.
    pub user: Option<Arc<str>>,
}

const _: () = assert!(size_of::<Durable>() <= 128, "there is one for every device, and this is a size class");

impl EmptyValue for Durable {
    const EMPTY: &'static Self = &Durable {
        will: None,
        expires_at_ms: None,
        left_at_ms: 0,
        subscriptions: SmallMap::Empty,
        filters_bytes: 0,
        queue: Sparse::NONE,
        sent_to: 0,
        exchanges: Sparse::NONE,
        retained_backlog: Sparse::NONE,
        unread_subscriptions: 0,
        dropped: Losses::NONE,
        user: None,
    };
}

impl Durable {
    /// The parts of a session with these subscriptions, and nothing else.
    pub(crate) fn subscribed(subscriptions: SmallMap<SubscriptionOptions>) -> Durable {
        let filters_bytes = subscriptions.iter().map(|(filter, _)| filter_amount(filter).bytes as u32).sum();
        Durable { subscriptions, filters_bytes, ..Durable::default() }
    }
}

/// The sessions of a shard, by client id. Each is allocated separately: a table of whole sessions would reserve memory
/// for up to twice as many.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sessions {
    table: HashTable<Box<Session>>,
    /// How often the table was rehashed, which moves all sessions.
    moves: u64,
    pub snapshots: OpenSnapshots<ClientId, Session>,
}

/// A place among the sessions of a shard, from which a walk through all of them resumes in a later step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SessionPlace {
    at: usize,
    moves: u64,
}

impl SessionPlace {
    /// Places that are visited at once.
    pub(crate) const STEP: usize = 256;
    /// The cost of that, in units of [`limits::APPLY_WORK_MAX`].
    pub(crate) const WORK: usize = Self::STEP / 8;
}

impl Sessions {
    pub(crate) fn len(&self) -> usize {
        self.table.len()
    }

    /// Some sessions from a place on, and the next place; `None` if there are no more. A session that is there from the beginning of a
    /// walk to its end is met at least once.
    pub(crate) fn some(&self, place: SessionPlace) -> (impl Iterator<Item = &Session>, Option<SessionPlace>) {
        let from = if place.moves == self.moves { place.at } else { 0 };
        let to = from + SessionPlace::STEP;
        let next = (to < self.table.num_buckets()).then_some(SessionPlace { at: to, moves: self.moves });
        ((from..to).filter_map(|at| self.table.get_bucket(at)).map(|session| &**session), next)
    }

    /// Whether a walk that has come to this place begins again.
    pub(crate) fn restarts(&self, place: SessionPlace) -> bool {
        place.moves != self.moves
    }

    /// Visits as many sessions from a place on as a query may in one step, and returns the next place.
    pub(crate) fn visit_some(&self, place: SessionPlace, mut visit: impl FnMut(&Session)) -> Option<SessionPlace> {
        (0..limits::APPLY_WORK_MAX / 4).step_by(SessionPlace::WORK).try_fold(place, |place, _| {
            let (some, next) = self.some(place);
            some.for_each(&mut visit);
            next
        })
    }

    /// Changes the sessions at so many places from one on, and returns the next place. No session may be added during such a walk.
    pub(crate) fn change_some(
        &mut self,
        place: SessionPlace,
        places: usize,
        mut change: impl FnMut(&mut Session),
    ) -> Option<SessionPlace> {
        let to = place.at + places;
        for at in place.at..to {
            if let Some(session) = self.table.get_bucket_mut(at) {
                self.snapshots.save(|| session.client_id.clone(), || Some(Session::clone(session)));
                change(session);
            }
        }
        (to < self.table.num_buckets()).then_some(SessionPlace { at: to, moves: self.moves })
    }

    /// Notes that the table grows, or is put in order, if it has no room for one more.
    fn make_room(&mut self) {
        self.moves += u64::from(self.table.len() == self.table.capacity());
    }

    pub(crate) fn contains_key(&self, client_id: &str) -> bool {
        self.get(client_id).is_some()
    }

    pub(crate) fn get(&self, client_id: &str) -> Option<&Session> {
        self.table.find(hash(client_id), |session| *session.client_id == *client_id).map(|session| &**session)
    }

    pub(crate) fn get_mut(&mut self, client_id: &str) -> Option<&mut Session> {
        let session = self.table.find_mut(hash(client_id), |session| *session.client_id == *client_id)?;
        self.snapshots.save(|| session.client_id.clone(), || Some(Session::clone(session)));
        Some(session)
    }

    /// The session of a client id; creates an empty one without a holder if there is none.
    pub(crate) fn get_or_create(&mut self, client_id: &ClientId) -> &mut Session {
        self.make_room();
        let hash_of = hash(client_id);
        let known = || self.table.find(hash_of, |session| session.client_id == *client_id);
        self.snapshots.save(|| client_id.clone(), || known().map(|session| Session::clone(session)));
        let entry =
            self.table.entry(hash_of, |session| session.client_id == *client_id, |session| hash(&session.client_id));
        entry.or_insert_with(|| Box::new(Session { client_id: client_id.clone(), ..Session::default() })).into_mut()
    }

    /// Adds a session that does not exist yet.
    pub(crate) fn insert(&mut self, session: Session) {
        self.make_room();
        self.snapshots.save(|| session.client_id.clone(), || None);
        self.table.insert_unique(hash(&session.client_id), Box::new(session), |session| hash(&session.client_id));
    }

    pub(crate) fn remove(&mut self, client_id: &str) -> Option<Session> {
        let found = self.table.find_entry(hash(client_id), |session| *session.client_id == *client_id).ok()?;
        let session = *found.remove().0;
        self.snapshots.save(|| session.client_id.clone(), || Some(session.clone()));
        Some(session)
    }

    /// All sessions. The order differs between replicas.
    pub(crate) fn values(&self) -> impl Iterator<Item = &Session> {
        self.table.iter().map(|session| &**session)
    }

    pub(crate) fn into_values(self) -> impl Iterator<Item = Box<Session>> {
        self.table.into_iter()
    }
}

/// The size of a session with these topic filters, for the limits.
pub(crate) fn session_amount(client_id: &str, filters_bytes: usize) -> Amount {
    Amount::item(limits::SESSION_BYTES + client_id.len() + filters_bytes)
}

fn hash(client_id: &str) -> u64 {
    keyed_hash(client_id.as_bytes())
}

/// A session whose client is connected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attached {
    /// The client id.
    pub client_id: ClientId,
    /// The connection that holds the session.
    pub holder: Holder,
    /// The holder's epoch.
    pub epoch: u64,
    /// The client's Receive Maximum.
    pub receive_maximum: u16,
    /// The first queue number that is not acknowledged.
    pub first: u64,
    /// The number after the last one in the queue.
    pub next: u64,
    /// Messages from this number on must not be sent yet.
    pub send_bound: u64,
}

impl Session {
    /// Whether its client has been away for too long.
    pub(crate) fn has_expired(&self, now_ms: u64) -> bool {
        self.durable.expires_at_ms.is_some_and(|at_ms| at_ms <= now_ms)
    }

    /// Whether this CONNECT must be refused because the session belongs to another user.
    pub(crate) fn is_denied_to(&self, open: &Open, version: ClusterVersion) -> bool {
        self.owner.as_ref().is_some_and(|owner| match &open.owner {
            Some(claim) => !claim.covers(owner),
            None => version.has_owner_sources() && owner.user().is_some(),
        })
    }

    /// The owner, while no connection holds the session.
    pub(crate) fn absent_owner(&self) -> Option<&Owner> {
        self.owner.as_ref().filter(|_| self.holder.is_none())
    }

    /// The size of the session with its topic filters, for the limits.
    pub(crate) fn amount(&self) -> Amount {
        session_amount(&self.client_id, self.durable.filters_bytes as usize)
    }

    /// Records the owner and the user of a new connection.
    pub(crate) fn set_user(&mut self, owner: Option<Owner>, user: Option<Arc<str>>) {
        self.owner = owner;
        if self.has_queue() && self.durable.user != user {
            self.durable.user = user;
        }
    }

    /// Finds the class of the session's queue.
    pub(crate) fn classify(&mut self, policy: &QueuePolicy) {
        self.class = policy.classify(self.user(), &self.client_id);
    }

    /// The name of its owner, or else of the user who has connected last.
    pub(crate) fn user(&self) -> Option<&str> {
        self.owner.as_ref().and_then(Owner::user).or(self.durable.user.as_deref())
    }

    pub(crate) fn account(&self) -> Account<'_> {
        Account::new(&self.client_id, self.owner.as_ref(), self.class)
    }

    /// Sets the will and returns the previous one.
    pub(crate) fn set_will(&mut self, will: Option<Will>) -> Option<Will> {
        let before = self.durable.if_any().and_then(|durable| durable.will.take());
        if let Some(will) = will {
            self.durable.will = Some(Box::new(will));
        }
        before.map(|will| *will)
    }

    /// The retained messages that are not in the queue yet; `None` if there are none.
    pub(crate) fn retained_backlog_if_any(&mut self) -> Option<&mut RetainedBacklog> {
        let durable = self.durable.if_any()?;
        durable.unpack_retained_backlog();
        durable.retained_backlog.if_any()
    }

    /// Whether messages may ever wait here: the worker alone serves an ephemeral session that began with its
    /// connection.
    pub(crate) fn has_queue(&self) -> bool {
        self.expiry_seconds > 0 || self.was_present
    }

    pub(crate) fn attached(&self) -> Option<Attached> {
        Some(Attached {
            client_id: self.client_id.clone(),
            holder: self.holder?,
            epoch: self.epoch,
            receive_maximum: self.receive_maximum,
            first: self.durable.queue.first(),
            next: self.durable.queue.next(),
            send_bound: self.send_bound(),
        })
    }

    /// Messages up to this number were sent by an earlier connection, so they are sent again whatever their expiry. For those up to
    /// [`Durable::sent_to`], that is only presumed.
    pub(crate) fn surely_sent_to(&self, version: ClusterVersion) -> u64 {
        if version.has_exact_expiry() { self.durable.queue.confirmed_to() } else { self.durable.sent_to }
    }

    /// One past the highest number that is sent before the log has more of the client's acknowledgements. It bounds
    /// the messages that a failed node may have sent, and no packet id stands for two numbers. A message that the
    /// client acknowledges late does not hold up those behind it.
    pub(crate) fn send_bound(&self) -> u64 {
        let queue = &self.durable.queue;
        let ahead = u64::from(self.receive_maximum) + limits::SESSION_ACKS_AHEAD_MAX + queue.over_behind();
        queue.first() + ahead.min(limits::SESSION_SPAN_MAX)
    }
}

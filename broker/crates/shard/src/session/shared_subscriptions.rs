//! Members of shared subscriptions that are persistent sessions, and messages that need another member.
//!
//! A message for a member waits in its session's queue like any other. While it is away or suspended, the shard's leader
//! searches for a connected member anywhere and redistributes the message
//! ([`Command::Redistribute`](crate::Command::Redistribute)): one command takes it out of the queue and puts it
//! into an outbox, so that it is always in exactly one place. A message whose session has ended is *unassigned* until
//! then.

use std::collections::BTreeMap;
use std::io;
use std::ops::Bound;
use std::sync::Arc;

use mqtt_model::flow::Amount;
use mqtt_model::identity::ClientId;
use mqtt_model::message::{Message, QoS};
use mqtt_model::shared_subscription::{Kind, Member, shared_filter};

use crate::command::{Ack, Destination, Effect, NewOwner, Outcome, Redistribute};
use crate::limits;
use crate::outbox::{OnBehalfOf, OutboxEntry};
use crate::queue::overflow::may_drop;
use crate::queue::{Cause, Queued};
use crate::queue_policy::Overflow;
use crate::refusal_cause::Limit;
use crate::restrictions::Restricted;
use crate::session::Session;
use crate::session::subscriptions::filter_work;
use crate::snapshot::Reader;
use crate::snapshot::cow_map::{CowMap, PartDraft};
use crate::space::Assurance;
use crate::state_machine::Shard;

/// Messages without a member, numbered from 1.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Strays {
    last: u64,
    messages: CowMap<u64, Message>,
    bytes: usize,
}

impl Strays {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn messages(&self) -> impl Iterator<Item = &Message> {
        self.messages.values()
    }

    /// Begins a snapshot of the messages as they are now.
    pub(crate) fn draft(shard: &Shard) -> PartDraft {
        let Strays { last, bytes, .. } = shard.unassigned;
        PartDraft::default().with_value(last).with_map(shard, |shard| &shard.unassigned.messages).with_value(bytes)
    }

    /// Restores the messages of a snapshot.
    pub(crate) async fn read(reader: &mut Reader<'_>) -> io::Result<Strays> {
        let (last, messages): (_, BTreeMap<_, _>) = (reader.value().await?, reader.collect().await?);
        Ok(Strays { last, messages: messages.into(), bytes: reader.value().await? })
    }

    /// A message counts for as much as in a queue.
    pub(crate) fn bytes_of(message: &Message) -> usize {
        message.size() + 2 * limits::QUEUE_ENTRY_BYTES
    }

    /// Stores a message whose member has gone.
    pub(crate) fn put(&mut self, message: Message) {
        self.last += 1;
        self.bytes += Strays::bytes_of(&message);
        self.messages.insert(self.last, message);
    }

    fn take(&mut self, number: u64) -> Option<Message> {
        let message = self.messages.remove(&number)?;
        self.bytes -= Strays::bytes_of(&message);
        Some(message)
    }
}

/// A message that another member could get.
#[derive(Clone, Debug, PartialEq)]
pub struct Unassigned {
    /// The session whose queue has the message; `None` if it has no member.
    pub from: Option<ClientId>,
    /// Its number there.
    pub number: u64,
    /// The message, which names its last member.
    pub message: Message,
}

/// Whether a queued message may go to another member of a shared subscription: not a QoS 2 message that may have been sent
/// ([MQTT-4.8.2-4], [MQTT-4.8.2-5]).
pub(crate) fn may_leave(queued: &Queued, number: u64, sent_to: u64) -> bool {
    queued.message.is_for_one() && may_drop(queued, number, sent_to)
}

impl Session {
    /// Announces the session's memberships again, after its client has connected or disconnected or its rights have changed.
    pub(crate) fn tell_members(&self, restricted: Option<&Restricted>, effects: &mut Vec<Effect>) {
        for subscription in self.memberships() {
            let member = |kind| Member { subscription, kind, client_id: &self.client_id }.text();
            let new = self.member_kind(subscription, restricted);
            effects.extend(new.map(member).map(Effect::RouteAdded));
            let old = [Kind::Connected, Kind::Offline].into_iter().filter(|kind| Some(*kind) != new);
            effects.extend(old.map(member).map(Effect::RouteRemoved));
        }
        if self.holder.is_none() && self.durable.queue.has_shared() {
            effects.push(Effect::Unassigned);
        }
    }

    /// Whether other members may get the shared messages that it has set aside: not while its client may be about to get them.
    fn hands_on_aside(&self) -> bool {
        self.holder.is_none() || !self.durable.queue.aside().is_returning()
    }

    /// The cost of announcing or withdrawing its memberships, in units of [`limits::APPLY_WORK_MAX`].
    pub(crate) fn memberships_work(&self) -> usize {
        let shared = self.durable.subscriptions.iter().filter(|(filter, _)| shared_filter(filter).is_some());
        self.durable.subscriptions.len() / 16 + shared.map(|(filter, _)| 2 * filter_work(filter)).sum::<usize>()
    }

    /// The session's memberships, in the form in which they are announced.
    pub(crate) fn members(&self, restricted: Option<&Restricted>) -> impl Iterator<Item = Arc<str>> {
        self.memberships().filter_map(move |subscription| {
            Some(
                Member { subscription, kind: self.member_kind(subscription, restricted)?, client_id: &self.client_id }
                    .text(),
            )
        })
    }

    /// A suspended member counts as offline, so it gets only the messages that no other member can get. `None` once it collects no more.
    fn member_kind(&self, subscription: &str, restricted: Option<&Restricted>) -> Option<Kind> {
        match restricted.filter(|restricted| restricted.restricts(subscription)) {
            Some(restricted) if restricted.is_withdrawn(subscription) => None,
            None if self.holder.is_some() => Some(Kind::Connected),
            _ => Some(Kind::Offline),
        }
    }

    /// The shared subscriptions that the shard serves: those above QoS 0.
    pub(crate) fn memberships(&self) -> impl Iterator<Item = &Arc<str>> {
        let queued = self.durable.subscriptions.iter().filter(|(_, options)| options.qos > QoS::AtMostOnce);
        queued.map(|(filter, _)| filter).filter(|filter| shared_filter(filter).is_some())
    }
}

/// A session has become or ceased to be a member with a QoS above 0.
pub(crate) fn set_member(client_id: &ClientId, subscription: &str, wanted: bool, effects: &mut Vec<Effect>) {
    let member = |kind| Member { subscription, kind, client_id }.text();
    match wanted {
        // A client that subscribes is connected.
        true => effects.push(Effect::RouteAdded(member(Kind::Connected))),
        false => effects.extend([Kind::Connected, Kind::Offline].map(|kind| Effect::RouteRemoved(member(kind)))),
    }
}

impl Shard {
    /// Adds a message to the queue of the member's session. If there is no such member any more, finds another.
    pub(crate) fn dispatch(&mut self, message: Message) -> Outcome {
        let recipient = message.recipient.clone().unwrap_or_default();
        let member = Member::parse(&recipient).and_then(|member| {
            let session = self.sessions.get(member.client_id)?;
            Some((session, *session.durable.subscriptions.get(member.subscription)?))
        });
        let Some((session, options)) = member.filter(|(_, options)| options.qos > QoS::AtMostOnce) else {
            self.unassigned.put(message);
            self.step.effects.push(Effect::Unassigned);
            return Outcome::Stored(1);
        };
        let qos = options.qos.min(message.qos);
        let retain = options.retain_as_published && message.retain;
        let labels = Vec::from_iter(options.identifier).into();
        let message = self.step.store(&message);
        let (client_id, is_held) = (session.client_id.clone(), session.holder.is_some());
        let queued = Queued { message, qos, retain, received: false, labels };
        let is_withheld = self.is_withheld(&client_id, &queued);
        if let Err(overflow) = self.enqueue_for(&client_id, (queued, is_withheld), Assurance::None) {
            return match overflow {
                Overflow::Refuse => Outcome::Refused(Limit::Own.refusal(&client_id, self.step.version)),
                Overflow::DropOldest | Overflow::DropNewest => Outcome::Stored(0),
            };
        }
        // The sender knew no connected member, so the leader does not search again at once.
        if is_held {
            self.step.effects.push(Effect::Deliverable(client_id));
        }
        Outcome::Stored(1)
    }

    /// A session has ended: it is no longer a member of any shared subscription.
    pub(crate) fn end_memberships(&mut self, session: &Session, restricted: Option<&Restricted>) {
        self.step.work += session.memberships_work();
        self.sharing.remove(&session.client_id);
        self.step.effects.extend(session.members(restricted).map(Effect::RouteRemoved));
    }

    /// Moves messages to other members; those that cannot move now stay. Answers with the number of moved messages.
    pub(crate) fn redistribute(&mut self, moves: Vec<Redistribute>) -> Outcome {
        let mut moved = 0;
        for Redistribute { from, number, to } in moves {
            if !self.takes(&to) {
                continue;
            }
            let message = match from {
                None => self.unassigned.take(number),
                Some(client_id) => self.take_shared(&client_id, number),
            };
            let Some(message) = message else { continue };
            moved += 1;
            match to {
                NewOwner::Nowhere => self.queues.end(Cause::NoMember, 1),
                NewOwner::Here(recipient) => {
                    let message = message.with_recipient(recipient);
                    if let Outcome::Refused(_) = self.dispatch(message.clone()) {
                        // The new member's queue is full: do not try again at once.
                        self.unassigned.put(message);
                        moved -= 1;
                    }
                }
                NewOwner::To(Destination::LeaseHolder(node), recipient) => {
                    self.lease_out(node, message.with_recipient(recipient), None);
                }
                NewOwner::To(destination, recipient) => {
                    let message = self.step.store(&message.with_recipient(recipient));
                    let entry = OutboxEntry { message: message.into(), behalf: OnBehalfOf::Nobody };
                    self.traffic.put(destination, entry, self.recoveries());
                    self.step.effects.push(Effect::Relayable(destination));
                }
            }
        }
        Outcome::Stored(moved)
    }

    fn takes(&self, to: &NewOwner) -> bool {
        match to {
            NewOwner::Nowhere | NewOwner::Here(_) => true,
            NewOwner::To(Destination::LeaseHolder(node), recipient) => self.may_redistribute(*node, recipient),
            NewOwner::To(Destination::Node(node), _) if !self.may_act(*node) => false,
            NewOwner::To(..) => self.traffic.bytes() < limits::SHARD_OUTBOX_BYTES_MAX,
        }
    }

    /// Whether a message in the queue of a session may go to another member: its own is away or suspended.
    fn may_move(&self, session: &Session, number: u64, queued: &Queued) -> bool {
        may_leave(queued, number, session.durable.sent_to)
            && (session.holder.is_none() || self.restrictions.is_withheld_from_member(session, number, queued))
    }

    fn take_shared(&mut self, client_id: &ClientId, number: u64) -> Option<Message> {
        let session = self.sessions.get(client_id)?;
        if session.durable.queue.aside().is_movable(number) && session.hands_on_aside() {
            let mut queue = self.edit_queue(client_id)?;
            let queued = queue.take_held(number, Cause::Moved)?;
            queue.plan_refill();
            return Some(queued.message.message());
        }
        session.durable.queue.get(number).filter(|queued| self.may_move(session, number, queued))?;
        let session = self.sessions.get_mut(client_id)?;
        self.step.effects.extend(session.holder.map(|_| Effect::Deliverable(client_id.clone())));
        let queued = self.queues.edit(session, &mut self.step).settle(Ack::Done(number), Cause::Moved)?;
        self.queues.plan_refill(session);
        Some(queued.message.message())
    }
}

/// Queries of the shard's leader.
impl Shard {
    /// Messages without a member, and messages of shared subscriptions that wait for disconnected or suspended members, starting
    /// after a client id; at most `count`. Also returns the client id after which to continue.
    pub fn unassigned_messages(&self, after: Option<&ClientId>, count: usize) -> (Vec<Unassigned>, Option<ClientId>) {
        self.unassigned_batch(after, Amount { items: count, bytes: usize::MAX })
    }

    /// As many of those as `most` allows, not counting the bytes of the last.
    pub fn unassigned_batch(&self, after: Option<&ClientId>, most: Amount) -> (Vec<Unassigned>, Option<ClientId>) {
        let (mut unassigned_messages, mut found) = (Vec::new(), Amount::default());
        let is_full = |found: Amount| found.items >= most.items || found.bytes >= most.bytes;
        for (number, message) in self.unassigned.messages.iter() {
            if is_full(found) {
                break;
            }
            found += Amount::item(message.size());
            unassigned_messages.push(Unassigned { from: None, number: *number, message: message.clone() });
        }
        let from: Bound<&ClientId> = after.map_or(Bound::Unbounded, Bound::Excluded);
        let sharing = self.sharing.range::<ClientId, _>((from, Bound::Unbounded));
        let mut work = 0;
        for client_id in sharing {
            work += 1;
            let Some(session) = self.sessions.get(client_id) else { continue };
            let queue = &session.durable.queue;
            let leaves_head = queue.has_shared() && !self.restrictions.is_reading(session);
            let leaves_aside = queue.aside().has_shared() && session.hands_on_aside();
            if !leaves_head && !leaves_aside {
                continue;
            }
            work += queue.swept_items() / 16;
            let in_head = leaves_head.then(|| queue.numbered(0)).into_iter().flatten();
            let in_head = in_head.filter(|(number, queued)| self.may_move(session, *number, queued));
            for (number, queued) in in_head.chain(queue.aside().movable().take_while(|_| leaves_aside)) {
                if is_full(found) {
                    break;
                }
                let message = queued.message.message();
                found += Amount::item(message.size());
                unassigned_messages.push(Unassigned { from: Some(client_id.clone()), number, message });
            }
            if is_full(found) || work >= limits::SHARING_SESSIONS_PER_LOOK_MAX {
                return (unassigned_messages, Some(client_id.clone()));
            }
        }
        (unassigned_messages, None)
    }

    /// Whether the queue of a session has so many messages or bytes.
    pub fn has_queue_of(&self, client_id: &str, least: Amount) -> bool {
        let amount = self.sessions.get(client_id).map(|session| session.durable.queue.in_line());
        amount.is_some_and(|amount| amount.items >= least.items || amount.bytes >= least.bytes)
    }
}

//! How QoS 2 commands change a shard: exchanges begin and end, and messages and wills leave and arrive, each exactly
//! once.

use std::collections::BTreeMap;
use std::sync::Arc;

use mqtt_model::identity::{ClientId, NodeIncarnation, ShardId};
use mqtt_model::message::{EncodedMessage, Message, MessageView, QoS, WILL_SERIAL};
use mqtt_model::presence;

use crate::command::*;
use crate::legacy::Capabilities;
use crate::legacy::other_receivers::OtherReceiver;
use crate::limits;
use crate::message_queue::PartitionAddress;
use crate::outbox::{Digest, Exchange, OnBehalfOf, OutboxEntry, Pending, RefusedCopy, Requester, Source, member_of};
use crate::publish::Publisher;
use crate::queue::Cause;
use crate::queue::stored::Stored;
use crate::receipts::BATCH_TOPIC;
use crate::recovery::begins_anew;
use crate::refusals::{Flow, Path, Target};
use crate::session::connections::held;
use crate::state_machine::Shard;
use crate::steps::Rest;

/// A copy of so many bytes counts for one in [`limits::APPLY_WORK_MAX`].
const COPIED_BYTES_PER_WORK: usize = 1024;

/// The result of sending a message to its receivers.
#[derive(Default)]
pub(crate) struct RelayResult {
    outstanding: u32,
    stored: u32,
}

impl Shard {
    /// Handles a PUBLISH of QoS 2. `None`: the answer follows when the message has reached all receivers.
    pub(crate) fn publish_once(
        &mut self,
        requester: Requester,
        publish: PublishOnce,
        other_receiver: Option<OtherReceiver>,
    ) -> Option<Outcome> {
        let PublishOnce { client_id, epoch, packet_id, message, fanout } = publish;
        let sent = (&*message.publisher, &*message.topic, QoS::ExactlyOnce);
        let follows_refusal = self.refusals.precede(self.step.version, requester.0, sent, Target::Exchanges);
        let lacks_room_for_lease = self.step.version.has_lossless_space()
            && fanout.recipients.iter().any(|(to, _)| matches!(to, Some(Destination::LeaseHolder(_))))
            && !self.has_room_for_lease(None, message.size());
        let Some(session) = held(&mut self.sessions, &client_id, epoch) else { return Some(Outcome::Stale) };
        if session.durable.exchanges.get(&packet_id).is_some_and(|exchange| !exchange.is_repeated_by(&message)) {
            abandon(&session.durable.exchanges.remove(&packet_id), &mut self.step.effects);
        }
        // Before MQTT 5 no PUBREC can refuse a message, so it comes again. Those who have it must not get it twice.
        let refused = session.durable.exchanges.get(&packet_id).filter(|exchange| exchange.is_refused());
        let refused = refused.and_then(|exchange| exchange.refused.clone());
        let is_new = refused.is_none();
        let fanout = match refused {
            None => fanout,
            Some(refused) if self.step.version.has_lossless_space() => with_members_of(*refused, &fanout),
            Some(refused) => *refused,
        };
        if let Some(exchange) = session.durable.exchanges.get_mut(&packet_id).filter(|_| is_new) {
            // The client has sent it again, and the shard has the message already ([MQTT-4.3.3-10]).
            let Some(pending) = &mut exchange.pending else { return Some(Outcome::Stored(1)) };
            self.step.reply(std::mem::replace(&mut pending.requester, requester), Outcome::Stale);
            return None;
        }
        let bytes = message.size() * (fanout.destinations.len() + fanout.recipients.len());
        if (is_new && session.durable.exchanges.len() >= limits::SESSION_EXCHANGES_MAX)
            || self.traffic.bytes() + bytes > limits::SHARD_OUTBOX_BYTES_MAX
            || follows_refusal
            || lacks_room_for_lease
        {
            let flow = Flow::of_exchange(&message.publisher, &message.topic).filter(|_| !follows_refusal);
            self.refusals.remember(Path::FromNode(requester.0), flow, requester.1, &self.step);
            return Some(Outcome::Refused(Refusal::Quota));
        }
        let number = self.traffic.next_exchange();
        let behalf = OnBehalfOf::Exchange { client_id: client_id.clone(), packet_id, number };
        let digest = self.step.version.has_exchange_digests().then(|| Digest::of(&message));
        let sent = self.fanout(message, fanout, &behalf);
        let stored = sent.stored + u32::from(!is_new);
        let pending = Pending { requester, outstanding: sent.outstanding, stored, refused: None };
        let settled = (pending.outstanding == 0).then(|| pending.outcome());
        if let Some(session) = self.sessions.get_mut(&client_id) {
            let pending = settled.is_none().then_some(pending);
            let other_receiver =
                other_receiver.filter(|_| pending.is_some() && self.step.version.has_other_receivers()).map(Box::new);
            let exchange = Exchange { number, pending, digest, refused: None, other_receiver };
            session.durable.exchanges.insert(packet_id, exchange);
        }
        settled
    }

    /// Publishes a will to its receivers.
    pub(crate) fn fire_will(&mut self, client_id: &ClientId, epoch: u64, mut fanout: Fanout) -> Outcome {
        let Some((mut message, user)) = self.wills.fire(client_id, epoch) else { return Outcome::NotFound };
        if self.step.version.has_pages()
            && fanout.recipients.iter().any(|(_, to)| PartitionAddress::parse(to).is_some())
        {
            message.fields_mut().author = user;
        }
        if self.step.version.has_queue_reserve() {
            message.fields_mut().serial = WILL_SERIAL;
        }
        // Nobody can be told that there is no room.
        let room = limits::SHARD_OUTBOX_BYTES_MAX.saturating_sub(self.traffic.bytes()) / message.size().max(1);
        let copies = room.max(limits::WILL_MEMBERS_MIN);
        self.queues.end(Cause::ReserveFull, fanout.recipients.len().saturating_sub(copies) as u64);
        fanout.recipients.truncate(copies);
        let behalf = OnBehalfOf::Over { client_id: client_id.clone(), epoch };
        let sent = self.fanout(message, fanout, &behalf);
        self.wills.leave(client_id, epoch, sent.outstanding);
        self.admit_waiting(client_id);
        Outcome::Done
    }

    /// Puts a message into the outboxes for all its receivers.
    pub(crate) fn fanout(&mut self, message: Message, fanout: Fanout, behalf: &OnBehalfOf) -> RelayResult {
        let Fanout { here, destinations, recipients } = fanout;
        self.step.work += recipients.len() * (1 + message.size() / COPIED_BYTES_PER_WORK);
        let mut local_copies = Vec::new();
        let mut copies: Vec<(Destination, Stored)> = Vec::new();
        if !destinations.is_empty() {
            let stored = self.step.store(&message);
            copies.extend(destinations.into_iter().map(|to| (to, stored.clone())));
        }
        for (to, recipient) in recipients {
            let copy = message.clone().with_recipient(recipient.clone());
            match to {
                Some(to) => copies.push((to, self.step.store(&copy))),
                None => local_copies.push((copy.into(), Some(recipient))),
            }
        }
        let mut sent = RelayResult::default();
        for (to, message) in copies {
            if let Destination::LeaseHolder(node) = to {
                // The lease is stored here until it ends, so it need not arrive before the message is acknowledged.
                self.lease_out(node, message.message(), None);
                sent.stored += 1;
                continue;
            }
            // The subscribers of an ended incarnation are no longer connected.
            if matches!(to, Destination::Node(node) if !self.may_act(node)) {
                if message.is_for_one() {
                    local_copies.push((message.encoded(), recipient_of(&message)));
                }
                continue;
            }
            sent.outstanding += 1;
            self.traffic.put(to, OutboxEntry { message: message.into(), behalf: behalf.clone() }, self.recoveries());
            self.step.effects.push(Effect::Relayable(to));
        }
        local_copies.extend(here.then(|| (EncodedMessage::from(&message), None)));
        // They arrive in the next steps, the first one first.
        for (message, recipient) in local_copies.into_iter().rev() {
            sent.outstanding += 1;
            self.step.defer(Rest::Publish(message, Publisher::Copy(behalf.clone(), recipient)));
        }
        sent
    }

    /// Handles the same command again from the same node.
    pub(crate) fn once_again(&self, requester: Requester, publish: &PublishOnce) -> Option<Outcome> {
        match self.exchange_of(publish) {
            Some(Exchange { pending: Some(pending), .. }) if pending.requester == requester => None,
            Some(Exchange { pending: None, .. }) => Some(Outcome::Stored(1)),
            // Either a newer command waits for the answer, or this one was refused so long ago that the refusal is
            // forgotten.
            Some(_) => Some(Outcome::Stale),
            None => Some(Outcome::Refused(Refusal::Quota)),
        }
    }

    /// The open exchange that has the message of a PUBLISH, unless it was refused.
    fn exchange_of(&self, publish: &PublishOnce) -> Option<&Exchange> {
        let exchange = self.sessions.get(&publish.client_id)?.durable.exchanges.get(&publish.packet_id);
        exchange.filter(|exchange| exchange.is_repeated_by(&publish.message) && !exchange.is_refused())
    }

    /// Handles a PUBREL.
    pub(crate) fn end_exchange(&mut self, client_id: &ClientId, epoch: u64, packet_id: u16) -> Outcome {
        let Some(session) = held(&mut self.sessions, client_id, epoch) else { return Outcome::Stale };
        let Some(exchange) = session.durable.exchanges.remove(&packet_id) else { return Outcome::NotFound };
        abandon([&exchange], &mut self.step.effects);
        Outcome::Done
    }

    /// Stores the message with this number from the outbox of another shard. `None`: it is answered by its last step.
    pub(crate) fn relay_in(
        &mut self,
        requester: Requester,
        (from, number): (ShardId, u64),
        message: Message,
        kind: Option<RelayKind>,
    ) -> Option<Outcome> {
        let early = || self.message_queues.is_early(&message).then_some(Outcome::Refused(Refusal::Unavailable));
        if let Some(answer) = self.out_of_order((from, false), number).or_else(early) {
            return Some(answer);
        }
        let relay = Publisher::Relay { requester, from, number, is_awaited: kind.is_some() };
        let outcome = match kind {
            Some(RelayKind::Move) if self.has_room_for(message.size()) => self.dispatch(message),
            Some(RelayKind::Move) => Outcome::Refused(Refusal::Quota),
            Some(RelayKind::Exchange { unconfirmed_from, .. })
                if self.refusals.get(Path::FromShard(from), || Flow::of_copy(&message)) >= Some(unconfirmed_from) =>
            {
                Outcome::Refused(Refusal::Quota)
            }
            Some(RelayKind::Exchange { other_receiver, .. }) => {
                self.publish(message.into(), relay, other_receiver.as_deref());
                return None;
            }
            None if *message.topic == *BATCH_TOPIC && self.step.version.has_receipts() => self.store_receipts(&message),
            None => {
                self.publish(message.into(), relay, None);
                return None;
            }
        };
        self.relayed_in((from, false), number, &outcome);
        Some(outcome)
    }

    /// Retains the message with this number from the outbox of another shard.
    pub(crate) fn relay_retained_in(
        &mut self,
        (from, number): (ShardId, u64),
        message: Message,
        sender: Sender,
    ) -> Outcome {
        if let Some(answer) = self.out_of_order((from, true), number) {
            return answer;
        }
        let outcome = match sender {
            Sender::WaitsInOrder { unconfirmed_from, .. }
                if self.refusals.get(Path::FromShard(from), || Flow::to_retained(&message))
                    >= Some(unconfirmed_from) =>
            {
                Outcome::Refused(Refusal::Quota)
            }
            _ => self.keep_relayed(message.clone(), sender),
        };
        if let (Sender::WaitsInOrder { .. }, Outcome::Refused(_)) = (sender, &outcome) {
            self.refusals.remember(Path::FromShard(from), Flow::to_retained(&message), number, &self.step);
        }
        self.relayed_in((from, true), number, &outcome);
        outcome
    }

    /// The exchange on whose behalf a message travels, while that lasts.
    fn exchange_for(&self, behalf: &OnBehalfOf) -> Option<&Exchange> {
        let OnBehalfOf::Exchange { client_id, packet_id, number } = behalf else { return None };
        self.sessions.get(client_id)?.durable.exchanges.get(packet_id).filter(|exchange| exchange.number == *number)
    }

    pub(crate) fn other_receiver_of(&self, behalf: &OnBehalfOf) -> Option<Box<OtherReceiver>> {
        self.exchange_for(behalf)?.other_receiver.clone()
    }

    /// A copy of a message was refused. Its publisher begins no further exchange on that topic until it can know.
    pub(crate) fn stop_exchanges(&mut self, behalf: &OnBehalfOf, message: &MessageView<'_>) {
        if let Some(&Pending { requester: (origin, seq), .. }) =
            self.exchange_for(behalf).and_then(|of| of.pending.as_ref())
        {
            let flow = Flow::of_exchange(message.publisher, message.topic);
            self.refusals.remember(Path::FromNode(origin), flow, seq, &self.step);
        }
    }

    /// Another shard has refused the message of an exchange. It has to refuse those of the flow that are in the outbox now, too.
    fn stop_relays(&mut self, destination: Destination, number: u64, leaving: &OutboxEntry) {
        let encoded = leaving.message.encoded();
        let (to, flow) = match destination {
            Destination::Shard(to) => (to, Flow::to_queues(&encoded.view())),
            Destination::RetainedShard(to) if self.step.version.has_lossless_space() => {
                (to, Flow::to_retained(&encoded.decode()))
            }
            _ => return,
        };
        if self.refusals.get(Path::ToShard(to), || flow).is_none_or(|end| end <= number) {
            let outbox = self.traffic.outboxes.get(&destination);
            let end = outbox.map_or(0, |outbox| outbox.first + outbox.leaving.len() as u64);
            self.refusals.remember(Path::ToShard(to), flow, end, &self.step);
            self.stop_exchanges(&leaving.behalf, &encoded.view());
        }
    }

    /// The answer to a message from the outbox of another shard, unless it is the next one.
    pub(crate) fn out_of_order(&self, from: Source, number: u64) -> Option<Outcome> {
        let last = self.traffic.taken.get(&from).map_or(0, |stream| stream.last);
        if number <= last {
            return Some(self.relayed_before(from, number));
        }
        // The other shard's leader starts with the first message that is not known to have arrived, so there is no
        // gap; if there is one, the leader sends again.
        (number > last + 1 && !begins_anew(number)).then_some(Outcome::Refused(Refusal::Unavailable))
    }

    /// Records the outcome of the next message from the outbox of another shard.
    pub(crate) fn relayed_in(&mut self, from: Source, number: u64, outcome: &Outcome) {
        let stream = self.traffic.taken.entry(from).or_default();
        stream.last = number;
        if matches!(outcome, Outcome::Refused(_)) {
            stream.refuse(number);
        }
    }

    /// The answer to a message that arrived before.
    pub(crate) fn relayed_before(&self, from: Source, number: u64) -> Outcome {
        match self.traffic.taken.get(&from) {
            Some(stream) if number > stream.last => Outcome::Refused(Refusal::Unavailable),
            Some(stream) if !stream.may_have_refused(number) => Outcome::Stored(1),
            Some(_) => Outcome::Refused(Refusal::Quota),
            None => Outcome::Refused(Refusal::Unavailable),
        }
    }

    /// A destination has received a message.
    pub(crate) fn relayed(&mut self, Relayed { to, number, refused }: Relayed) {
        for (at, leaving) in self.traffic.take(to, number) {
            let refused = refused.filter(|_| at == number);
            let waited_for = matches!(leaving.behalf, OnBehalfOf::Exchange { .. });
            if refused.is_some()
                && !waited_for
                && recipient_of(&leaving.message.stored()).as_deref().and_then(member_of).is_some()
            {
                self.unassigned.put(leaving.message.message());
            }
            if refused.is_some() && waited_for {
                self.stop_relays(to, at, &leaving);
            }
            let refused = refused.map(|why| RefusedCopy {
                why,
                to: Some(to),
                recipient: recipient_of(&leaving.message.stored()),
            });
            let stored = u32::from(refused.is_none() || !self.step.version.has_refused_copies());
            self.arrived(leaving.behalf, stored, refused);
        }
        if self.traffic.outboxes.get(&to).is_some_and(|outbox| !outbox.leaving.is_empty()) {
            self.step.effects.push(Effect::Relayable(to));
        }
    }

    /// These incarnations of a node have ended, and with them their subscribers.
    pub(crate) fn forget_destinations(&mut self, gone: NodeIncarnation) {
        for leaving in self.traffic.forget(gone) {
            let shared = leaving.message.stored().is_for_one();
            if shared {
                self.unassigned.put(leaving.message.message());
                self.step.effects.push(Effect::Unassigned);
            }
            self.arrived(leaving.behalf, u32::from(shared), None);
        }
    }

    /// One copy of a message has arrived; the last one answers the publisher.
    pub(crate) fn arrived(&mut self, behalf: OnBehalfOf, stored: u32, refused: Option<RefusedCopy>) {
        let (client_id, packet_id, number) = match behalf {
            OnBehalfOf::Nobody => return,
            OnBehalfOf::Over { client_id, epoch } => {
                self.wills.arrive(&client_id, epoch);
                return self.admit_waiting(&client_id);
            }
            OnBehalfOf::Exchange { client_id, packet_id, number } => (client_id, packet_id, number),
        };
        let Some(session) = self.sessions.get_mut(&client_id) else { return };
        let Some(exchange) = session.durable.exchanges.get_mut(&packet_id) else { return };
        let Some(pending) = exchange.pending.as_mut().filter(|_| exchange.number == number) else { return };
        pending.outstanding -= 1;
        pending.stored += stored;
        pending.refused = pending.refused.or(refused.as_ref().map(|copy| copy.why));
        let Pending { requester, outstanding, stored, .. } = *pending;
        let outcome = pending.outcome();
        if let Some(copy) = refused.filter(|_| self.step.version.has_refused_copies()) {
            exchange.note_refused(copy);
        }
        if outstanding > 0 {
            return;
        }
        (exchange.pending, exchange.other_receiver) = (None, None);
        // PUBREC with an error frees the packet id (section 4.3.3). If some have the message, the client's node ends the exchange then.
        if matches!(outcome, Outcome::Refused(_)) && (stored == 0 || exchange.refused.is_none()) {
            session.durable.exchanges.remove(&packet_id);
        }
        self.step.reply(requester, outcome);
    }
}

/// Queries of the shard's leader.
impl Shard {
    /// Whether a session has an open exchange with this packet id and, if so, whether its message has reached all
    /// receivers.
    pub fn exchange(&self, client_id: &ClientId, packet_id: u16) -> Option<bool> {
        let exchange = self.sessions.get(client_id)?.durable.exchanges.get(&packet_id)?;
        (!exchange.is_refused()).then_some(exchange.pending.is_none())
    }

    /// The same for the message of a PUBLISH; `None` also if its packet id stands for another message.
    pub fn has_message(&self, publish: &PublishOnce) -> Option<bool> {
        self.exchange_of(publish).map(|exchange| exchange.pending.is_none())
    }

    /// All destinations whose outbox is not empty.
    pub fn destinations(&self) -> Vec<Destination> {
        let outboxes = self.traffic.outboxes.iter();
        outboxes.filter(|(_, outbox)| !outbox.leaving.is_empty()).map(|(to, _)| *to).collect()
    }

    /// The outboxes with messages to be retained, by all shards or by one, and the last number in each.
    pub fn to_be_kept(&self, retained_shard: Option<ShardId>) -> Vec<(Destination, u64)> {
        let within = |to: &Destination| matches!(to, Destination::RetainedShard(to) if retained_shard.is_none_or(|retained_shard| retained_shard == *to));
        let outboxes = self.traffic.outboxes.iter();
        let outboxes = outboxes.filter(|(to, outbox)| within(to) && !outbox.leaving.is_empty());
        outboxes.map(|(to, outbox)| (*to, outbox.first + outbox.leaving.len() as u64 - 1)).collect()
    }

    /// The number of the first message in transit to `to`.
    pub fn first_leaving(&self, to: Destination) -> u64 {
        self.traffic.outboxes.get(&to).map_or(1, |outbox| outbox.first)
    }

    /// The connection that published message `number` in the outbox for `to`.
    pub fn sender(&self, to: Destination, number: u64) -> Sender {
        let leaving = self.traffic.outboxes.get(&to).and_then(|outbox| {
            let place = usize::try_from(number.checked_sub(outbox.first)?).ok()?;
            outbox.leaving.get(place)
        });
        match leaving.map(|leaving| &leaving.behalf) {
            None | Some(OnBehalfOf::Nobody) => Sender::Unknown,
            Some(OnBehalfOf::Over { epoch, .. }) => Sender::Over(*epoch),
            Some(OnBehalfOf::Exchange { client_id, packet_id, number }) => {
                let session = self.sessions.get(client_id);
                let waits = session.and_then(|session| {
                    let exchange = session.durable.exchanges.get(packet_id)?;
                    (exchange.number == *number).then_some(session.epoch)
                });
                // The session has ended, and the message was never acknowledged.
                waits.map_or(Sender::Over(0), Sender::Waits)
            }
        }
    }

    /// The same for a message that another shard is to retain now.
    pub fn retaining_sender(&self, to: ShardId, number: u64, message: &Message) -> Sender {
        let destination = Destination::RetainedShard(to);
        match self.sender(destination, number) {
            Sender::Waits(epoch) if self.step.version.has_lossless_space() => {
                let follows_refusal =
                    self.refusals.get(Path::ToShard(to), || Flow::to_retained(message)) > Some(number);
                let unconfirmed_from = if follows_refusal { 0 } else { self.first_leaving(destination) };
                Sender::WaitsInOrder { epoch, unconfirmed_from }
            }
            sender => sender,
        }
    }

    /// Why the message with this number is relayed to a shard; `None` for a will, a presence event or a dead letter.
    pub fn relay_kind(&self, to: ShardId, number: u64, message: &Message) -> Option<RelayKind> {
        let outbox = self.traffic.outboxes.get(&Destination::Shard(to))?;
        match &outbox.leaving.get(usize::try_from(number.checked_sub(outbox.first)?).ok()?)?.behalf {
            OnBehalfOf::Nobody => {
                let is_for_member = message.recipient.as_deref().and_then(member_of).is_some();
                (is_for_member && !presence::is_event(&message.topic)).then_some(RelayKind::Move)
            }
            OnBehalfOf::Over { .. } => None,
            behalf @ OnBehalfOf::Exchange { .. } => {
                let follows_refusal = self.refusals.get(Path::ToShard(to), || Flow::of_copy(message)) > Some(number);
                let unconfirmed_from = if follows_refusal { 0 } else { outbox.first };
                Some(RelayKind::Exchange { unconfirmed_from, other_receiver: self.other_receiver_of(behalf) })
            }
        }
    }

    /// Whether the outbox for a destination has at least so many bytes.
    pub fn has_outbox_of(&self, to: Destination, bytes: usize) -> bool {
        let mut sum = 0;
        self.traffic.outboxes.get(&to).into_iter().flat_map(|outbox| &outbox.leaving).any(|leaving| {
            sum += leaving.message.size() + limits::QUEUE_ENTRY_BYTES;
            sum >= bytes
        })
    }

    /// The messages to `to` from `number` on, up to about `bytes_max`.
    pub fn leaving(&self, to: Destination, number: u64, bytes_max: usize) -> Vec<(u64, Message)> {
        let leaving = self.traffic.leaving(to, number, bytes_max);
        leaving.into_iter().map(|(number, message)| (number, message.decode())).collect()
    }
}

/// [`Shard::leaving`] for a caller that need not decode the messages.
pub fn encoded_leaving(shard: &Shard, to: Destination, number: u64, bytes_max: usize) -> Vec<(u64, EncodedMessage)> {
    shard.traffic.leaving(to, number, bytes_max)
}

/// Answers the commands that wait for these exchanges, which end before their messages have reached all receivers.
pub(crate) fn abandon<'e>(exchanges: impl IntoIterator<Item = &'e Exchange>, effects: &mut Vec<Effect>) {
    for pending in exchanges.into_iter().filter_map(|exchange| exchange.pending.as_ref()) {
        let (origin, seq) = pending.requester;
        effects.push(Effect::Reply { origin, seq, outcome: Outcome::Stale });
    }
}

/// Addresses the refused copies for shared subscriptions to the members that the publisher's node has chosen since.
fn with_members_of(mut refused: Fanout, newer: &Fanout) -> Fanout {
    let by_subscription = newer.recipients.iter().filter_map(|copy| Some((member_of(&copy.1)?.subscription, copy)));
    let by_subscription = BTreeMap::from_iter(by_subscription);
    for copy in &mut refused.recipients {
        if let Some(newer) = member_of(&copy.1).and_then(|member| by_subscription.get(member.subscription).copied()) {
            copy.clone_from(newer);
        }
    }
    refused
}

fn recipient_of(message: &Stored) -> Option<Arc<str>> {
    message.encoded().view().recipient.map(Into::into)
}

//! Shared subscriptions: each message goes to one member, and to another if that one has gone.

use std::cell::OnceCell;
use std::sync::Arc;

use mqtt_model::message::{Message, QoS};
use mqtt_model::shared_subscription::{Member, MessageLease};
use mqtt_shard::bus::{AwaitsTaking, LeaseEnd, PeerMessage, RouteOwner, SelectionRequest, ToCluster};

use super::delivery::Outgoing;
use crate::connection::{Content, Piece};
use crate::router::{Choice, Chosen, Subscriber};
use crate::worker::{Connections, Core};

/// The result of a delivery to one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Handed {
    /// The member is not there.
    Absent,
    /// The member has the message, or it has expired.
    Taken,
    /// The message waits for the member.
    Held,
}

impl Connections {
    /// Delivers to a member on this worker. False if the member is not there; then `lease` stays open.
    pub(super) fn deliver_to_member(
        &mut self,
        source: &Outgoing<'_>,
        topic: &Arc<str>,
        text: &Arc<str>,
        member: &Subscriber,
        lease: Option<MessageLease>,
    ) -> bool {
        self.layouts.begin();
        let is_stored = source.qos > QoS::AtMostOnce && member.qos > QoS::AtMostOnce;
        // Stored until it is acknowledged.
        let message = is_stored.then(|| source.keep(topic).clone().with_recipient(text.clone()));
        let payload = message.as_ref().map_or(source.content.payload, |message| Piece::of(&message.payload));
        let member_source = Outgoing {
            content: Content { payload, ..source.content },
            shared: true,
            lease: if is_stored { lease } else { source.lease },
            kept: message.clone().map_or_else(|| source.kept.clone(), OnceCell::from),
            held: source.held.clone(),
            ..*source
        };
        // At QoS 0 it is a copy of its own: it does not take the place of the shard's copy for a plain subscription that changes.
        let member = Subscriber { persistent: member.persistent && is_stored, ..*member };
        let delivered = self.deliver(&member_source, topic, &member, member.identifiers());
        if let Some(lease) = lease.filter(|_| delivered && !is_stored) {
            self.turn.end_lease(lease, LeaseEnd::Done);
        }
        if let Some(held) = member_source.held.get() {
            // If several copies wait for slow members, they delay the publisher together.
            let _ = source.held.set(held.clone());
        }
        delivered
    }
}

impl Core {
    /// Delivers a message to a member that was on this worker when it was sent. True if the sender in `awaits` must
    /// wait for the member.
    pub(super) fn forward_to_member(&mut self, message: Message, awaits: Option<AwaitsTaking>) -> bool {
        let text = message.recipient.clone().unwrap_or_default();
        match self.router.member(&text).copied() {
            Some(member) => self.hand_to(message, &text, &member, None, awaits) == Handed::Held,
            None => {
                self.pass_on(message);
                false
            }
        }
    }

    /// Delivers a leased message to a member that was on this worker when it was sent.
    pub(crate) fn lease_out(&mut self, lease: MessageLease, message: Message) {
        let text = message.recipient.clone().unwrap_or_default();
        match self.router.member(&text).copied() {
            Some(member) if member.qos.min(message.qos) == QoS::ExactlyOnce => {
                // Once it has begun, no other member can get it, and no publisher waits for it.
                let end = if self.connections.is_slow(&member) { LeaseEnd::Unwanted } else { LeaseEnd::Begun(message) };
                self.connections.turn.end_lease(lease, end);
            }
            Some(member) if self.hand_to(message, &text, &member, Some(lease), None) != Handed::Absent => {}
            _ => self.connections.turn.end_lease(lease, LeaseEnd::Returned),
        }
    }

    /// Leaves the messages of a member to the others: through their shard if they are leased, and otherwise from here.
    pub(crate) fn pass_on_unfinished(&mut self, messages: Vec<(Message, Option<MessageLease>)>) {
        for (message, lease) in messages {
            match lease {
                Some(lease) => self.connections.turn.end_lease(lease, LeaseEnd::Returned),
                None => self.pass_on(message),
            }
        }
    }

    /// Finds another member for a message whose member has gone.
    pub(crate) fn pass_on(&mut self, message: Message) {
        let text = message.recipient.clone().unwrap_or_default();
        let subscription = Member::parse(&text).map_or("", |member| member.subscription);
        let (topic, publisher) = (&message.topic, &message.publisher);
        let (index, node) = (self.index, self.node);
        match self.choose_one(subscription, topic, publisher, message.qos, false) {
            None => self.await_member(subscription, message),
            Some(Chosen { owner: RouteOwner::Worker(worker), text, fallback: None }) if worker == index => {
                let text = text.clone();
                if let Some(member) = self.router.member(&text).copied() {
                    self.hand_to(message, &text, &member, None, None);
                }
            }
            Some(Chosen { owner: RouteOwner::Worker(worker), text, fallback: None }) => {
                let text = text.clone();
                if let Some(peer) = self.peers.get(worker) {
                    let message = PeerMessage { message: message.with_recipient(text), publisher: None };
                    peer.hand(message, None, &mut self.connections);
                }
            }
            Some(chosen) => {
                let member = chosen.recipient(node);
                self.publish_to(member, message);
            }
        }
    }

    /// Chooses members for messages of the cluster thread.
    pub(crate) fn choose(&mut self, token: u64, wanted: &[SelectionRequest]) {
        let mut chosen = Vec::with_capacity(wanted.len());
        let wanted = if self.availability.is_serving() { wanted } else { &[] };
        for SelectionRequest { subscription, topic, publisher, qos, connected_only, unless_connected } in wanted {
            let group = self.router.group(subscription);
            if group.zip(unless_connected.as_deref()).is_some_and(|(group, member)| group.is_connected(member)) {
                chosen.push(None);
                continue;
            }
            let node = self.node;
            let member = self.choose_one(subscription, topic, publisher, *qos, *connected_only);
            chosen.push(member.map(|member| member.recipient(node)));
        }
        self.tell(ToCluster::Chosen { token, chosen });
    }

    fn choose_one(
        &mut self,
        subscription: &str,
        topic: &str,
        publisher: &str,
        qos: QoS,
        connected_only: bool,
    ) -> Option<Chosen<'_>> {
        let Core { router, policy, random, .. } = self;
        let lagging = router.lagging_members();
        let mut choice = Choice { strategy: policy.strategy, qos, topic, publisher, connected_only, lagging, random };
        router.group(subscription)?.choose(&mut choice)
    }

    /// Delivers a message to a member. If the member is not there, `lease` stays open.
    fn hand_to(
        &mut self,
        message: Message,
        text: &Arc<str>,
        member: &Subscriber,
        lease: Option<MessageLease>,
        awaits: Option<AwaitsTaking>,
    ) -> Handed {
        let now_ms = self.now_ms();
        let message = &self.sendable(message);
        let Some(source) = Outgoing::of(message, now_ms) else {
            self.connections.counters.dropped_expired += 1;
            if let Some(lease) = lease {
                self.connections.turn.end_lease(lease, LeaseEnd::Done);
            }
            return Handed::Taken;
        };
        let is_kept_up_with = self.is_kept_up_with(&message.topic, message.qos, &message.publisher);
        let source = Outgoing { awaits, is_kept_up_with, ..source };
        let delivered = self.connections.deliver_to_member(&source, &message.topic, text, member, lease);
        self.observers.delivered(&message.properties, &message.topic, message.serial, || delivered.into());
        match delivered {
            false => Handed::Absent,
            true if source.is_held() => Handed::Held,
            true => Handed::Taken,
        }
    }
}

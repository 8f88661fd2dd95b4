//! Finds the receivers of a message that is published on this worker.

use mqtt_model::identity::ConnectionId;
use mqtt_model::message::{Message, MessageFields, QoS};
use mqtt_model::protocol::{Publish, ReasonCode};
use mqtt_model::shared_subscription::Strategy;
use mqtt_shard::bus::{Patience, PeerMessage, Recipients, RouteOwner, Targets, ToCluster};
use rand::rngs::SmallRng;

use super::Publisher;
use super::commands::address_command;
use super::delivery::Outgoing;
use super::passing_on::OWN_SLOT;
use crate::connection::ConnectionKey;
use crate::router::{Choice, Found};
use crate::worker::{Connections, Core};

/// A message with its receivers beyond the workers of this node.
pub(crate) struct Routed {
    pub message: Message,
    /// Nodes and shards.
    pub targets: Targets,
    /// Members of shared subscriptions, and partitions of message queues.
    pub recipients: Recipients,
}

impl Routed {
    fn into_publish(self, connection: ConnectionId, token: u64, patience: Patience, epoch: u64) -> ToCluster {
        let Routed { message, targets, recipients } = self;
        ToCluster::Publish { connection, token, patience, epoch, message, targets, recipients }
    }

    /// Whether shards store the message, for persistent sessions, for a member that gets it on lease, or in message queues.
    pub(super) fn is_stored(&self) -> bool {
        let is_shard = |owner: &RouteOwner| matches!(owner, RouteOwner::Shard(_));
        self.targets.iter().any(is_shard)
            || self.recipients.iter().any(|recipient| is_shard(&recipient.owner) || recipient.fallback.is_some())
    }
}

/// The receivers that a message has reached.
#[derive(Default)]
pub(crate) struct Fanout {
    /// A connected subscriber of this node gets the message.
    pub here: bool,
    /// Set if the cluster thread must pass the message on.
    pub beyond: Option<Routed>,
    /// Number of workers on this node that will confirm the delivery later: other workers, and this one if a subscriber
    /// is slow.
    pub awaited: u16,
    /// It is a command or a cancel, and has no receiver unless a shard finds one.
    pub may_match_nothing: bool,
}

impl Core {
    /// Passes a client's message to all its receivers, and adds its receipt.
    #[inline]
    pub(super) fn distribute(&mut self, publisher: &Publisher, publish: &Publish<'_>, source: &Outgoing<'_>) {
        let fanout = self.fan_out(source);
        self.observers.topics.count(publish.payload.len());
        if publish.qos > QoS::AtMostOnce {
            let is_wanted = fanout.here || fanout.beyond.is_some();
            let reason = if is_wanted { ReasonCode::SUCCESS } else { ReasonCode::NO_MATCHING_SUBSCRIBERS };
            self.add_receipt(publisher.key, publish, &fanout, reason);
        }
        if let Some(mut routed) = fanout.beyond {
            if publish.retain && self.is_administrator(publisher.key) {
                return self.send_without_publisher(publisher, routed);
            }
            self.name_author(publisher.key, &mut routed);
            self.send_routed(publisher.key, publisher.token.unwrap_or(0), publisher.epoch, routed);
        }
    }

    fn is_administrator(&mut self, key: ConnectionKey) -> bool {
        self.connections.get(key).is_some_and(|connection| connection.listener_state.is_of_administrators())
    }

    /// No rule withholds a retained message that has no publisher. All such messages must have epoch 0, or a shard would take some
    /// for those of an older connection.
    #[cold]
    fn send_without_publisher(&mut self, publisher: &Publisher, routed: Routed) {
        let message = Message::new(MessageFields { publisher: "".into(), ..routed.message.into_fields() });
        self.send_routed(publisher.key, publisher.token.unwrap_or(0), 0, Routed { message, ..routed });
    }

    /// Delivers to this worker's subscribers and to other workers; returns the other receivers.
    fn fan_out(&mut self, source: &Outgoing<'_>) -> Fanout {
        let Core { router, connections, peers, index, node, policy, random, observers, ids, .. } = self;
        let found = router.find(source.content.topic);
        observers.topics.note(found, source, connections);
        let mut here = connections.deliver_to_all(source, found);
        let mut workers = 0;
        let mut hand_to_worker = |worker, message, connections: &mut Connections| {
            if let Some(peer) = peers.get(worker) {
                peer.hand(PeerMessage { message, publisher: source.publisher_awaits() }, source.publisher, connections);
                connections.counters.forwarded_to_workers += 1;
                workers += 1;
            }
        };
        let mut targets = Targets::new();
        for owner in found.targets(source.qos) {
            match owner {
                RouteOwner::Worker(worker) if worker == index => {}
                RouteOwner::Worker(worker) => hand_to_worker(*worker, source.keep(found.topic()).clone(), connections),
                // Shards store only messages above QoS 0.
                RouteOwner::Shard(_) if source.qos == QoS::AtMostOnce => {}
                RouteOwner::Node(_) | RouteOwner::Shard(_) => targets.push(*owner),
            }
        }
        let mut recipients = Recipients::new();
        for partition in found.partitions(source.qos) {
            connections.work += 1;
            recipients.push(partition.recipient());
        }
        for group in found.shared() {
            connections.work += group.work();
            let Some(chosen) = group.choose(&mut choice(policy.strategy, source, found, random)) else { continue };
            match chosen.owner {
                RouteOwner::Worker(worker) if worker == *index && chosen.fallback.is_none() => {
                    let Some(member) = found.member(chosen.text) else { continue };
                    let delivered = connections.deliver_to_member(source, found.topic(), chosen.text, member, None);
                    here |= delivered;
                    observers.delivered(source.content.properties.bytes(), found.topic(), source.serial, || {
                        delivered.into()
                    });
                }
                RouteOwner::Worker(worker) if chosen.fallback.is_none() => {
                    let message = source.keep(found.topic()).clone().with_recipient(chosen.text.clone());
                    hand_to_worker(worker, message, connections);
                }
                _ => recipients.push(chosen.recipient(*node)),
            }
        }
        let (here, awaited) = (here || workers > 0, workers + u16::from(source.is_held()));
        let mut result = Fanout { here, awaited, ..Fanout::default() };
        if let Some(address) = found.command().filter(|_| source.publisher.is_some()) {
            result.may_match_nothing = address_command(address, source, here, (&mut targets, &mut recipients), ids);
        }
        // The shard of its topic retains it, even without subscribers.
        if !targets.is_empty() || !recipients.is_empty() || source.retain {
            connections.counters.forwarded_to_cluster += 1;
            result.beyond = Some(Routed { message: source.keep(found.topic()).clone(), targets, recipients });
        }
        result
    }

    /// Passes a client's message to the cluster thread, which confirms it with `token`.
    pub(crate) fn send_routed(&mut self, key: ConnectionKey, token: u64, epoch: u64, routed: Routed) {
        self.count_publish(key, &routed);
        let publish = routed.into_publish(self.id_of(key), token, self.patience(key), epoch);
        self.tell(publish);
    }

    /// Publishes a message of the broker itself, at QoS 0.
    pub(crate) fn publish_own(&mut self, message: Message) {
        if !self.availability.is_serving() {
            return;
        }
        let now_ms = self.now_ms();
        let Some(source) = Outgoing::of(&message, now_ms) else { return };
        if let Some(routed) = self.fan_out(&source).beyond {
            // Nobody waits for an answer.
            let connection = ConnectionId { worker: self.index, slot: OWN_SLOT, generation: 0 };
            self.tell(routed.into_publish(connection, 0, Patience::None, 0));
        }
    }

    /// The receivers of a message that a shard delivers: shards and nodes, including this one. Delivers nothing.
    pub(crate) fn find_receivers(&mut self, source: &Outgoing<'_>) -> Routed {
        let Core { router, connections, node, policy, random, ids, .. } = self;
        let found = router.find(source.content.topic);
        let mut here = found.local().flatten().any(|subscriber| subscriber.is_served_by_worker(source.qos));
        let mut targets = Targets::new();
        for owner in found.targets(source.qos) {
            match owner {
                RouteOwner::Worker(_) => here = true,
                RouteOwner::Node(_) | RouteOwner::Shard(_) => targets.push(*owner),
            }
        }
        if here {
            targets.push(RouteOwner::Node(*node));
        }
        let mut recipients = Recipients::new();
        for partition in found.partitions(source.qos) {
            connections.work += 1;
            recipients.push(partition.recipient());
        }
        for group in found.shared() {
            connections.work += group.work();
            let chosen = group.choose(&mut choice(policy.strategy, source, found, random));
            recipients.extend(chosen.map(|chosen| chosen.recipient(*node)));
        }
        // A will is no command.
        if let Some(address) = found.command().filter(|_| source.publisher.is_some()) {
            address_command(address, source, false, (&mut targets, &mut recipients), ids);
        }
        Routed { message: source.keep(found.topic()).clone(), targets, recipients }
    }
}

/// The arguments for choosing a member.
fn choice<'c>(strategy: Strategy, source: &Outgoing<'c>, found: Found<'c>, random: &'c mut SmallRng) -> Choice<'c> {
    let (qos, topic, publisher) = (source.qos, source.content.topic, &**source.publisher_id);
    Choice { strategy, qos, topic, publisher, connected_only: false, lagging: found.lagging_members(), random }
}

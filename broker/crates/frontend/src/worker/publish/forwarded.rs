//! Delivers the messages of other workers and nodes to this worker's subscribers.
//!
//! Each batch is delivered until the worker's work reaches `ends`; the rest is returned as a command for the next time slice.

use mqtt_model::message::Message;
use mqtt_shard::bus::{AwaitsTaking, ForwardedAs, PeerMessage, ToWorker};

use super::delivery::{Outgoing, topic_work};
use crate::router::Subscriber;
use crate::worker::Core;
use crate::worker::observe::spans::count_receivers;

impl Core {
    /// Messages of the cluster thread for this worker's subscribers; nobody waits until they are taken.
    pub(crate) fn forward(&mut self, messages: Vec<Message>, ends: u64) -> Option<ToWorker> {
        let now_ms = self.now_ms();
        let mut messages = messages.into_iter();
        for message in messages.by_ref() {
            self.forward_one(message, None, now_ms);
            if self.work() > ends {
                break;
            }
        }
        (messages.len() > 0).then(|| ToWorker::Forward(messages.collect()))
    }

    /// Delivers messages from another node to this worker's subscribers.
    pub(crate) fn forward_batch(&mut self, batch: u64, messages: Vec<(u32, Message)>, ends: u64) -> Option<ToWorker> {
        let now_ms = self.now_ms();
        let mut messages = messages.into_iter();
        for (place, message) in messages.by_ref() {
            let awaits = AwaitsTaking::Cluster(ForwardedAs { batch, place });
            if self.forward_one(message, Some(awaits), now_ms) {
                self.cluster.hold(place);
            }
            if self.work() > ends {
                break;
            }
        }
        if messages.len() > 0 {
            return Some(ToWorker::ForwardBatch { batch, messages: messages.collect() });
        }
        self.cluster.confirm(batch, &mut self.connections.turn);
        None
    }

    /// Delivers messages from another worker to this worker's subscribers.
    pub(crate) fn forward_from_peer(&mut self, peer: u16, messages: Vec<PeerMessage>, ends: u64) -> Option<ToWorker> {
        let now_ms = self.now_ms();
        let mut taken = Vec::new();
        let mut messages = messages.into_iter();
        for PeerMessage { message, publisher } in messages.by_ref() {
            let awaits = publisher.map(|(connection, token)| AwaitsTaking::Worker { connection, token });
            if !self.forward_one(message, awaits, now_ms) {
                taken.extend(publisher);
            }
            if self.work() > ends {
                break;
            }
        }
        let left = messages.len() > 0;
        if let Some(peer) = self.peers.get(peer) {
            peer.report(u32::from(!left), &taken);
        }
        self.connections.turn.ask();
        left.then(|| ToWorker::FromPeer { peer, messages: messages.collect() })
    }

    /// Delivers one message. True if the sender in `awaits` must wait for a slow subscriber.
    fn forward_one(&mut self, message: Message, awaits: Option<AwaitsTaking>, now_ms: u64) -> bool {
        self.connections.work += topic_work(&message.topic);
        if message.is_placeholder() {
            return awaits.is_some_and(|awaits| self.hold_place(&message, awaits));
        }
        if message.recipient.is_some() {
            return self.forward_to_member(message, awaits);
        }
        let Some(source) = Outgoing::of(&message, now_ms) else {
            self.connections.counters.dropped_expired += 1;
            return false;
        };
        let is_kept_up_with = self.is_kept_up_with(&message.topic, message.qos, &message.publisher);
        let source = Outgoing { awaits, is_kept_up_with, ..source };
        let found = self.router.find(&message.topic);
        self.connections.deliver_to_all(&source, found);
        let is_echo = |subscriber: &Subscriber| self.connections.is_echo(&source, subscriber);
        let count = || count_receivers(found, message.qos, is_echo);
        self.observers.delivered(&message.properties, &message.topic, message.serial, count);
        source.is_held()
    }
}

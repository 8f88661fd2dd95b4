//! The way of a forwarded PUBLISH, in the order of its steps: from a worker to a peer, to that node's workers, and back as an answer.
//!
//! Both nodes run this code. A worker's publish comes by way of the shard host, which waits for all of its destinations.

use mqtt_model::identity::{NodeId, NodeIncarnation};
use mqtt_model::message::Message;
use mqtt_shard::bus::ToWorker;

use crate::host::ports::Forwarder;
use crate::limits::PUBLISHES_BYTES_MAX;
use crate::links::frames::Frame;
use crate::node::ClusterNode;

impl Forwarder for ClusterNode {
    /// The sender queues the message. One for its own subscribers needs no link.
    fn forward(&self, to: NodeId, message: Message, key: Option<u64>) {
        let me = self.myself();
        match key {
            // A batch of one message, whose number is its key.
            Some(key) if to == me.node => self.deliver_batch(me, key, vec![message]),
            None if to == me.node => self.deliver_unanswered(message),
            _ => self.forwards.borrow_mut().forward(to, message, key),
        }
        self.end_of_turn.ask();
    }

    fn give_up(&self, keys: &[u64]) {
        self.forwards.borrow_mut().withdraw(keys);
    }
}

impl ClusterNode {
    /// At the end of the turn, the sender sends each peer the batches that its windows have room for.
    pub(super) fn send_forwards(&self) {
        let mut forwards = self.forwards.borrow_mut();
        for (node, frame) in forwards.flush() {
            self.links.send(node, &frame);
            forwards.sent(node, frame);
        }
    }

    /// The receiver delivers a batch, unless it has had it over an earlier link.
    pub(super) fn receive_forward(&self, from: NodeIncarnation, number: u64, messages: Vec<Message>) {
        if self.inbound.borrow_mut().accept(from, number) {
            self.deliver_batch(from, number, messages);
        }
    }

    /// Each worker gets the messages that its subscribers want, and answers with `Took`, then with `Taken` for those that it held.
    fn deliver_batch(&self, from: NodeIncarnation, number: u64, messages: Vec<Message>) {
        let parts = self.workers.borrow_mut().split(messages);
        let batch = self.inbound.borrow_mut().begin(from, number, parts.len() as u32);
        for (worker, messages) in parts {
            self.to_worker(worker, ToWorker::ForwardBatch { batch, messages });
        }
    }

    /// Delivers a message of this node that nothing waits for.
    pub(super) fn deliver_unanswered(&self, message: Message) {
        let parts = self.workers.borrow_mut().split(vec![message]);
        for (worker, part) in parts {
            self.to_worker(worker, ToWorker::Forward(part.into_iter().map(|(_, message)| message).collect()));
        }
    }

    /// At the end of the turn, the receiver tells each sender what the subscribers have taken.
    pub(super) fn answer_forwards(&self) {
        let answers = self.inbound.borrow_mut().take_answers();
        let me = self.myself().node;
        for (to, answer) in answers {
            match answer {
                Frame::Forwarded { number, held } if to.node == me => match held.is_empty() {
                    true => self.host().forwarded(number, Some(me)),
                    false => self.host().forward_arrived(number),
                },
                Frame::Taken { number, .. } if to.node == me => self.host().forward_taken(number, me),
                // Another incarnation would misunderstand the frame.
                _ if self.links.peer(to.node) != Some(to.incarnation) => {}
                answer => drop(self.links.send(to.node, &answer)),
            }
        }
    }

    /// The sender passes the answers to its shard host, which acknowledges the publish, and the wills that waited for these messages.
    pub(super) fn report_forwards(&self) {
        let news = self.forwards.borrow_mut().take_news();
        let closes = self.forwards.borrow_mut().take_closes();
        let host = self.host();
        closes.into_iter().for_each(|close| host.worker(close));
        news.unassigned.into_iter().for_each(|(key, message)| host.member_lost(key, message));
        news.unconfirmed.into_iter().for_each(|key| host.forward_unconfirmed(key));
        news.arrived.into_iter().for_each(|key| host.forward_arrived(key));
        news.taken.into_iter().for_each(|(key, node)| host.forward_taken(key, node));
        news.finished.into_iter().for_each(|(key, reached)| host.forwarded(key, reached));
    }

    /// The sender's workers resume their publishers, unless too many of their publishes still wait for a peer or a shard.
    pub(super) fn grant_credit(&self) {
        if !self.workers.borrow().has_credit_requests() {
            return;
        }
        let forwarded_bytes = self.forwards.borrow().waiting_bytes();
        if forwarded_bytes + self.host().unanswered_bytes() < PUBLISHES_BYTES_MAX && !self.host().is_behind() {
            self.workers.borrow_mut().grant_credit(self.forwards.borrow().is_behind_at_qos0());
        }
    }
}

//! Passes each message of the cluster thread or of another worker to its handler.

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::{ConnectionId, Principal};
use mqtt_model::message::Message;
use mqtt_shard::Outcome;
use mqtt_shard::bus::{RouteChange, RouteOwner, ToCluster, ToWorker};
use mqtt_shard::message_queue::LeaseAddress;

use super::publish::delivery::Outgoing;
use super::publish::fanout::Routed;
use super::publish::passing_on::OWN_SLOT;
use super::rebalance::BARRIER_PACKET_ID;
use super::subscribe::filter_work;
use super::{Core, Ending};
use crate::worker::members::HANDOVER_TOKEN;

impl Core {
    /// Carries out a command. Returns its remaining messages if the work has reached `ends`.
    pub(crate) fn run_command(&mut self, command: ToWorker, ends: u64) -> Option<ToWorker> {
        if self.observers.is_tracing() {
            self.trace_command(&command);
        }
        match command {
            ToWorker::Opened { connection, outcome } => {
                self.opening_ended(connection.into());
                self.opened(connection.into(), outcome);
                self.restore(ends);
            }
            ToWorker::Subscribed { connection, token, outcome } => self.subscribed(connection.into(), token, outcome),
            ToWorker::Published { connection, token, outcome } => {
                match connection.slot {
                    OWN_SLOT => self.passed_on(token, &outcome),
                    _ => self.published(connection.into(), token, &outcome),
                }
                if let Outcome::Refused(_) = outcome {
                    self.tell(ToCluster::HeardRefusal { connection, token });
                }
            }
            ToWorker::AwaitReaders { connection, token } | ToWorker::AwaitRoom { connection, token, .. }
                if connection.slot == OWN_SLOT =>
            {
                self.passing_on.await_more(token)
            }
            ToWorker::AwaitReaders { connection, token } => {
                self.connections.session(connection.into())?.receipts.await_readers(token)
            }
            ToWorker::AwaitRoom { connection, token, held_bytes } => {
                self.await_room(connection.into(), token, held_bytes)
            }
            ToWorker::AwaitWills { connection } => self.connections.set_awaits_wills(connection.into(), true),
            ToWorker::WillsArrived { connection } => self.connections.set_awaits_wills(connection.into(), false),
            ToWorker::ExchangeEnded { connection, packet_id: BARRIER_PACKET_ID, .. } => {
                self.release_close(connection.into())
            }
            ToWorker::ExchangeEnded { connection, packet_id, outcome } => {
                self.exchange_ended(connection.into(), packet_id, &outcome)
            }
            ToWorker::Acknowledged { connection, epoch, received } if self.holds(connection, epoch) => {
                self.received(connection.into(), &received)
            }
            ToWorker::Deliver { connection, epoch, deliveries } if self.holds(connection, epoch) => {
                self.deliver_queued(connection.into(), deliveries)
            }
            ToWorker::Acknowledged { .. } | ToWorker::Deliver { .. } => {}
            ToWorker::Settled { connection, token } => self.settled(connection.into(), token),
            ToWorker::Unsettled { connection, token } => self.unsettled(connection.into(), token),
            ToWorker::Arrived { connection, token: HANDOVER_TOKEN } => self.handover_answered(connection.into(), None),
            ToWorker::CountedOlder { connection, count } => self.handover_answered(connection.into(), count),
            ToWorker::Arrived { connection, token } => self.arrived(connection.into(), token),
            ToWorker::Echo { token } => {
                self.peers.hurry();
                self.tell(ToCluster::Echoed { token });
            }
            ToWorker::Attach { connection, client_id, epoch } => self.attach(connection.into(), client_id, epoch),
            ToWorker::AskRights { connection, epoch } if self.holds(connection, epoch) => {
                self.report_all_rights(connection.into())
            }
            ToWorker::Unsubscribed { connection, epoch, filter } if self.holds(connection, epoch) => {
                self.end_suspended(connection.into(), &filter)
            }
            ToWorker::AskRights { .. } | ToWorker::Unsubscribed { .. } => {}
            ToWorker::RoutesKnown { connection, epoch } => {
                if self.holds(connection, epoch) {
                    self.connections.session(connection.into())?.params.has_known_routes = true;
                }
            }
            ToWorker::RightsReported { connection } => self.finish_report(connection.into()),
            ToWorker::Retained { connection, token, messages, next } => {
                self.retained(connection.into(), token, messages, next)
            }
            ToWorker::Enqueued { connection, token, outcome } => self.enqueued(connection.into(), token, outcome),
            ToWorker::Forward(messages) => return self.forward(messages, ends),
            ToWorker::ForwardBatch { batch, messages } => return self.forward_batch(batch, messages, ends),
            ToWorker::FromPeer { peer, messages } => return self.forward_from_peer(peer, messages, ends),
            ToWorker::Credit { flow, bytes } => self.credited(flow, bytes),
            ToWorker::PeerTook { peer, batches, taken } => self.peer_took(peer, batches, taken),
            ToWorker::LeaseOut { lease, message } => match message.recipient.as_deref().and_then(LeaseAddress::parse) {
                Some(address) => self.take_lease(address, lease, message),
                None => self.lease_out(lease, message),
            },
            ToWorker::Routes { number, changes } => self.apply_routes(number, &changes),
            ToWorker::Evict { connection, client_id, epoch, why } => self.evict(connection, client_id, epoch, why),
            ToWorker::Originate { token, message, author } => self.originate(token, message, &author),
            ToWorker::FindReceivers { token, messages } => self.find_all_receivers(token, &messages),
            ToWorker::Choose { token, wanted } => self.choose(token, &wanted),
            ToWorker::Bans { number, bans } => self.follow_bans(number, bans),
            ToWorker::ReviewUsers(receipt) => self.begin_user_review(receipt),
            ToWorker::Serving(serving) => self.availability.set_serving(serving, self.now()),
            ToWorker::Fenced => {
                if !faults::has(Bug::IgnoreEviction) {
                    // Members still report that they leave: a Join may have reached the next incarnation.
                    self.close_sessions(Ending::Evicted);
                }
                self.connections.promises.fenced();
            }
            ToWorker::Revoked(connections) => {
                for (connection, why) in connections {
                    self.close_evicted(connection.into(), why, Ending::Evicted);
                }
                self.connections.promises.fenced();
            }
            ToWorker::CutOffAfter { ms } => self.availability.set_cut_off_ms(ms),
            ToWorker::Reader { connection, number, answer } => self.reader_answered(connection.into(), number, *answer),
            ToWorker::Drain { rate, has_peers } => self.begin_drain(rate, has_peers),
        }
        None
    }

    /// Whether this connection has a session of that epoch.
    pub(crate) fn holds(&mut self, connection: ConnectionId, epoch: u64) -> bool {
        self.connections.session(connection.into()).is_some_and(|session| session.params.epoch == epoch)
    }

    /// Finds the receivers of a message that the broker itself publishes, such as a will.
    fn originate(&mut self, token: u64, message: Message, author: &Principal) {
        let now_ms = self.now_ms();
        // Only a backup has a will without a publisher. Its author is unknown, so no rule can be asked.
        let permitted =
            message.publisher.is_empty() || self.policy.may_publish_will(author, &message.publisher, &message.topic);
        if !permitted {
            self.connections.counters.dropped_not_authorized += 1;
            self.observers.log_withheld("will", author.user.as_deref(), &message);
        }
        let permitted = permitted && !self.is_will_banned(&message, author) && !self.withholds_topic(&message.topic);
        let mut resolved = Some(Default::default());
        if let Some(source) = Outgoing::of(&message, now_ms) {
            let Routed { targets, recipients, .. } = self.find_receivers(&source);
            resolved = Some((targets, recipients));
            if permitted && self.availability.is_serving() {
                self.record_topic(&source);
            }
        }
        let resolved = resolved.filter(|_| self.may_route());
        self.tell(ToCluster::Originated { token, permitted, receivers: resolved });
    }

    fn apply_routes(&mut self, number: u64, changes: &[RouteChange]) {
        self.connections.work += changes.iter().map(|change| filter_work(&change.filter)).sum::<u64>();
        for change in changes {
            let own = match change.owner {
                RouteOwner::Worker(worker) => worker == self.index,
                RouteOwner::Node(node) => node == self.node,
                RouteOwner::Shard(_) => false,
            };
            if !own {
                self.router.apply(change);
            }
        }
        self.join_new_groups();
        self.tell(ToCluster::RoutesApplied { worker: self.index, number });
    }
}

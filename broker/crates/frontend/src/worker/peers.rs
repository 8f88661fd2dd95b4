//! The other workers of the node: one batch for each in a turn, and a bound on the batches in flight.

use mqtt_model::identity::ConnectionId;
use mqtt_shard::bus::{PeerMessage, ToWorker};
use tokio::sync::mpsc;

use super::Connections;
use crate::connection::{ConnectionKey, Pause};

/// The workers by number; a worker's own entry is unused.
pub(crate) struct Peers {
    senders: Vec<mpsc::WeakUnboundedSender<Vec<ToWorker>>>,
    peers: Vec<Peer>,
}

/// Another worker.
#[derive(Default)]
pub(crate) struct Peer {
    /// The next batch for it.
    messages: Vec<PeerMessage>,
    /// Number of batches that it has not confirmed.
    in_flight: usize,
    /// It does not keep up: the next batch waits.
    is_behind: bool,
    /// The next batch is sent even so.
    is_urgent: bool,
    /// Publishers that are paused until it keeps up.
    publishers: Vec<ConnectionKey>,
    /// Number of its batches that this worker has processed in this turn.
    processed: u32,
    /// Receipts of its publishers whose messages were taken in this turn.
    taken: Vec<(ConnectionId, u64)>,
}

impl Peers {
    pub(crate) fn new(senders: Vec<mpsc::WeakUnboundedSender<Vec<ToWorker>>>) -> Peers {
        Peers { peers: senders.iter().map(|_| Peer::default()).collect(), senders }
    }

    /// Number of workers of the node, including this one.
    pub(crate) fn workers(&self) -> usize {
        self.peers.len().max(1)
    }

    pub(crate) fn get(&mut self, worker: u16) -> Option<&mut Peer> {
        self.peers.get_mut(usize::from(worker))
    }

    /// Whether the other workers have processed all messages of this one.
    pub(crate) fn are_idle(&self) -> bool {
        self.peers.iter().all(|peer| peer.messages.is_empty() && peer.in_flight == 0)
    }

    /// Makes the next flush send all batches, also to workers that do not keep up.
    pub(crate) fn hurry(&mut self) {
        self.peers.iter_mut().for_each(|peer| peer.is_urgent = true);
    }

    /// Sends each worker the results of its batches, and its next batch if it keeps up; then resumes the publishers that waited for it.
    pub(crate) fn flush(&mut self, own: u16, connections: &mut Connections) {
        for (peer, sender) in self.peers.iter_mut().zip(&self.senders) {
            let is_urgent = std::mem::take(&mut peer.is_urgent);
            let has_results = peer.processed > 0 || !peer.taken.is_empty();
            if peer.messages.is_empty() && !has_results {
                continue;
            }
            let mut out = Vec::new();
            if has_results {
                let (batches, taken) = (std::mem::take(&mut peer.processed), std::mem::take(&mut peer.taken));
                out.push(ToWorker::PeerTook { peer: own, batches, taken });
            }
            if !peer.messages.is_empty() {
                peer.is_behind = peer.in_flight >= connections.limits.peer_batches_max && !is_urgent;
                if !peer.is_behind {
                    peer.in_flight += 1;
                    out.push(ToWorker::FromPeer { peer: own, messages: std::mem::take(&mut peer.messages) });
                }
            }
            // If the other worker has ended, this node is ending.
            if !out.is_empty()
                && let Some(sender) = sender.upgrade()
            {
                let _ = sender.send(out);
            }
            if !peer.is_behind {
                connections.resume_all(std::mem::take(&mut peer.publishers), Pause::Peer);
            }
        }
    }
}

impl Peer {
    /// Adds a message to the next batch, and schedules the flush. Its publisher is paused if the worker does not keep up.
    #[inline]
    pub(crate) fn hand(
        &mut self,
        message: PeerMessage,
        publisher: Option<ConnectionKey>,
        connections: &mut Connections,
    ) {
        self.messages.push(message);
        connections.turn.ask();
        if let Some(publisher) = publisher.filter(|_| self.is_behind) {
            self.publishers.push(publisher);
            connections.pause_publisher(publisher, Pause::Peer);
        }
    }

    /// Notes for the next flush that batches of the worker were processed, and that subscribers have taken messages of its publishers.
    pub(crate) fn report(&mut self, batches: u32, taken: &[(ConnectionId, u64)]) {
        self.processed += batches;
        self.taken.extend_from_slice(taken);
    }

    /// The worker has processed batches. True if another one waits for that.
    pub(crate) fn confirmed(&mut self, batches: u32) -> bool {
        self.in_flight = self.in_flight.saturating_sub(batches as usize);
        self.is_behind
    }
}

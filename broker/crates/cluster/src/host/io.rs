//! The ways out of a part of the shard host: frames to other nodes and to this one, and messages to the workers.
//!
//! Deliberately absent: the state of any shard or request. Nothing here calls a part.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use mqtt_model::identity::{ConnectionId, Incarnation, NodeId, NodeIncarnation, ShardId};
use mqtt_shard::bus::ToWorker;
use mqtt_shard::limits::ANSWER_WITHIN;
use mqtt_shard::{FullHolder, Limit, Outcome, Refusal};

use crate::host::frames::ShardFrame;
use crate::host::losses::Losses;
use crate::host::origin::LeaderRequest;
use crate::host::ports::ShardHostDeps;
use crate::limits::{ENDINGS_IN_FLIGHT_MAX, SHARD_ENDINGS_IN_FLIGHT_MIN};
use crate::links::tasks::EndOfTurn;

/// The precision of [`Io::until_overdue`].
const DEADLINE_STEP: Duration = Duration::from_millis(50);

/// What has no room while the store of this node is full.
pub(super) const OWN_STORE: FullHolder = FullHolder::unknown(Limit::Store);

/// The node's ports, and the inbox for messages between its own parts.
pub(super) struct Io {
    pub deps: ShardHostDeps,
    pub keys: Keys,
    pub end_of_turn: EndOfTurn,
    /// A message has found this node's store full since that was last measured.
    pub has_refused: Cell<bool>,
    /// A store is so full that its queues may soon have no room, by this node's last plans.
    pub is_space_short: Cell<bool>,
    /// No request is refused for being late, because a node may only have paused.
    pub holds_deadlines: Cell<bool>,
    inbox: RefCell<VecDeque<Mail>>,
    /// The incarnations of other nodes that are linked, or were last.
    peers: RefCell<BTreeMap<NodeId, Incarnation>>,
    pub losses: RefCell<Losses>,
}

/// A message of this node to itself, handled before the turn ends.
pub(super) enum Mail {
    Frame(ShardFrame),
    /// The outcome of a command that the leader of this shard has submitted.
    Answer(ShardId, LeaderRequest, Outcome),
}

/// Numbers requests, from 1. Clones share the counter, and it outlives incarnations, so a late answer never matches a new request.
#[derive(Clone, Debug, Default)]
pub(super) struct Keys(Rc<Cell<u64>>);

impl Keys {
    pub(super) fn next(&self) -> u64 {
        self.0.update(|last| last + 1);
        self.0.get()
    }
}

impl Io {
    pub(super) fn new(deps: ShardHostDeps) -> Io {
        let (keys, end_of_turn, has_refused, is_space_short, holds_deadlines, inbox, peers) = Default::default();
        let losses = RefCell::new(Losses::new());
        Io { deps, keys, end_of_turn, has_refused, is_space_short, holds_deadlines, inbox, peers, losses }
    }

    /// Refuses a new message if this node's store is full, and notes that for the space rule.
    pub(super) fn admit_message(&self) -> Result<(), Refusal> {
        if self.deps.log.is_full() {
            self.has_refused.set(true);
            return Err(Refusal::Full(OWN_STORE));
        }
        Ok(())
    }

    /// Ready when a request that begins now is late (K3). Counts in steps, so that a pause of this node is one step.
    pub(super) async fn until_overdue(&self) {
        let mut waited = Duration::ZERO;
        while waited < ANSWER_WITHIN || self.holds_deadlines.get() {
            tokio::time::sleep(DEADLINE_STEP).await;
            waited += DEADLINE_STEP;
        }
    }

    pub(super) fn me(&self) -> NodeIncarnation {
        self.deps.mesh.me()
    }

    /// The shard of a session; `None` until the cluster is known.
    pub(super) fn shard_of_client(&self, client_id: &str) -> Option<ShardId> {
        let shards = self.deps.directory.shards();
        (shards > 0).then(|| ShardId::of_client(client_id, shards))
    }

    /// The shard that retains a topic; `None` until the cluster is known.
    pub(super) fn shard_of_topic(&self, topic: &str) -> Option<ShardId> {
        let shards = self.deps.directory.shards();
        (shards > 0).then(|| ShardId::of_topic(topic, shards))
    }

    pub(super) fn link_up(&self, peer: NodeIncarnation) {
        self.peers.borrow_mut().insert(peer.node, peer.incarnation);
    }

    /// Since when, by the cluster's clock, this node has not reached an incarnation; `None` while it does.
    pub(super) fn lost_at_ms(&self, peer: NodeIncarnation) -> Option<u64> {
        let since = self.losses.borrow().time(peer.node, self.is_linked(peer))?;
        Some(self.deps.clock.cluster_ms().saturating_sub(since.elapsed().as_millis() as u64))
    }

    /// The share of one shard in [`ENDINGS_IN_FLIGHT_MAX`].
    pub(super) fn endings_max(&self) -> usize {
        (ENDINGS_IN_FLIGHT_MAX / usize::from(self.deps.directory.shards().max(1))).max(SHARD_ENDINGS_IN_FLIGHT_MIN)
    }

    /// The incarnation of a node that a frame reaches now.
    pub(super) fn linked(&self, node: NodeId) -> Option<Incarnation> {
        let me = self.me();
        if node == me.node { Some(me.incarnation) } else { self.deps.mesh.peer(node) }
    }

    pub(super) fn is_linked(&self, to: NodeIncarnation) -> bool {
        self.linked(to.node) == Some(to.incarnation)
    }

    /// The incarnation of a node that is linked, or was last.
    pub(super) fn last_linked(&self, node: NodeId) -> Option<NodeIncarnation> {
        let incarnation = self.linked(node).or_else(|| self.peers.borrow().get(&node).copied())?;
        Some(NodeIncarnation { node, incarnation })
    }

    /// Sends a frame to a node, which may be this one.
    pub(super) fn send(&self, to: NodeId, frame: ShardFrame) {
        if to == self.me().node {
            self.post(Mail::Frame(frame));
        } else {
            // If there is no link, the frame is sent again when the link is back.
            let _ = self.deps.mesh.send_shard(to, frame.encode());
        }
    }

    /// The same for a frame that nobody waits for.
    pub(super) fn piggyback(&self, to: NodeId, frame: ShardFrame) {
        if to == self.me().node {
            self.post(Mail::Frame(frame))
        } else {
            self.deps.mesh.piggyback_shard(to, frame.encode())
        }
    }

    /// Sends to a node only while it is in this incarnation: a later one would misunderstand.
    pub(super) fn send_to(&self, to: NodeIncarnation, frame: ShardFrame) {
        if self.is_linked(to) {
            self.send(to.node, frame);
        }
    }

    /// Sends to all nodes, including this one.
    pub(super) fn broadcast(&self, frame: &ShardFrame) {
        for node in self.peers.borrow().keys().copied().chain([self.me().node]) {
            self.send(node, frame.clone());
        }
    }

    pub(super) fn post(&self, mail: Mail) {
        self.inbox.borrow_mut().push_back(mail);
        self.end_of_turn.ask();
    }

    pub(super) fn next_mail(&self) -> Option<Mail> {
        self.inbox.borrow_mut().pop_front()
    }

    pub(super) fn to_worker(&self, connection: ConnectionId, message: ToWorker) {
        if connection.worker < self.deps.workers.count() {
            self.deps.workers.send(connection.worker, message);
        }
    }
}

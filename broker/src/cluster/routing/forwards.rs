//! Publishes on their way to the connected subscribers of other nodes.
//!
//! Messages for one node go in numbered batches, and only as many as its workers keep up with: the rest waits here. Batches
//! above QoS 0 are kept until its subscribers have taken them, and sent again over a new link to the same run of it. They are
//! given up when that run is over: then its subscribers are no longer connected. Publishers of QoS 0 wait for a node that is
//! behind only while it makes progress; the oldest of their messages is dropped when too much waits.
//!
//! Pure: frames come out, links are told to it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::cluster::routing::fair_queue::{FairQueue, Waiting};
use crate::cluster::transport::frames::Frame;
use crate::encoding::encoded_bytes;
use crate::faults::{self, Bug};
use crate::identity::{Incarnation, NodeId, NodeIncarnation};
use crate::limits::{FORWARD_BATCH_BYTES_MAX, FORWARD_WINDOW_BYTES, FORWARDS_QOS0_BYTES_MAX};
use crate::message::Message;

/// Calls of [`Forwards::tick`] without an answer of a node, after which publishers of QoS 0 no longer wait for it.
const STALLED_TICKS: u32 = 5;

/// The messages in transit to each other node, and the last batches received from them.
#[derive(Default)]
pub(crate) struct Forwards {
    outgoing: BTreeMap<NodeId, Outgoing>,
    /// The last batch accepted from each incarnation.
    taken: BTreeMap<NodeId, (Incarnation, u64)>,
    over: Vec<(u64, Option<NodeId>)>,
    /// Keys of messages that have arrived but wait for a slow subscriber.
    arrived: Vec<u64>,
    /// Messages that were held at a node that is no longer linked.
    out_of_sight: Vec<u64>,
    /// Keys of such messages that have been taken since.
    taken_late: Vec<(u64, NodeId)>,
    /// Messages for members of shared subscriptions whose incarnation has ended: they need another member.
    unassigned: Vec<(u64, Message)>,
    dropped: u64,
}

#[derive(Default)]
struct Outgoing {
    /// The incarnation that is linked, or was last.
    run: Option<Incarnation>,
    linked: bool,
    /// The number of the last batch.
    sent: u64,
    /// Messages that somebody waits for.
    awaited: Queue,
    /// QoS 0 messages, and messages that no client waits for.
    unawaited: Queue,
    /// The batches, by number.
    unacknowledged: VecDeque<Batch>,
    /// Calls of [`Forwards::tick`] for which messages of QoS 0 have been on their way, and the node has answered nothing.
    silent_ticks: u32,
}

/// Messages that are not sent yet, in order. Once there are more than go into a batch, those that somebody waits for are in a
/// [`FairQueue`] behind them.
#[derive(Default)]
struct Queue {
    messages: VecDeque<Waiting>,
    bytes: usize,
    behind: FairQueue,
    /// Bytes of the batches from this queue that the node's workers have not gone through.
    in_flight_bytes: usize,
}

struct Batch {
    number: u64,
    /// Those that somebody waits for; at QoS 0 none are kept.
    messages: Vec<Message>,
    /// The keys of the messages; `None` once a message is taken.
    keys: Vec<Option<u64>>,
    bytes: usize,
    state: BatchState,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum BatchState {
    /// Sent, or to be sent again.
    Sent,
    /// The node's workers have gone through it.
    Arrived,
    /// They had, before the link was lost.
    OutOfSight,
}

impl Forwards {
    /// Queues a message for a node. If it has a key, [`Forwards::take_over`] returns the key exactly once.
    pub(crate) fn forward(&mut self, to: NodeId, message: Message, key: Option<u64>) {
        let outgoing = self.outgoing.entry(to).or_default();
        let bytes = encoded_bytes(&message);
        let waiting = Waiting { message, key, bytes };
        match key {
            Some(_) => outgoing.awaited.push_fairly(waiting),
            None if outgoing.linked => {
                outgoing.unawaited.push(waiting);
                while outgoing.unawaited.bytes > FORWARDS_QOS0_BYTES_MAX && outgoing.unawaited.pop().is_some() {
                    self.dropped += 1;
                }
            }
            None => self.dropped += 1,
        }
    }

    /// The publishers of these keys no longer wait: drops what was not sent yet.
    pub(crate) fn withdraw(&mut self, keys: &[u64]) {
        let keys: BTreeSet<u64> = keys.iter().copied().collect();
        for outgoing in self.outgoing.values_mut() {
            let Queue { messages, bytes, behind, .. } = &mut outgoing.awaited;
            let mut is_wanted = |waiting: &Waiting| {
                let wanted = waiting.key.is_none_or(|key| !keys.contains(&key));
                *bytes -= if wanted { 0 } else { waiting.bytes };
                wanted
            };
            messages.retain(&mut is_wanted);
            behind.retain(is_wanted);
        }
    }

    /// The frames of this turn: as much as each node keeps up with.
    pub(crate) fn flush(&mut self) -> Vec<(NodeId, Frame)> {
        let mut frames = Vec::new();
        for (&node, outgoing) in self.outgoing.iter_mut().filter(|(_, outgoing)| outgoing.linked) {
            for awaited in [true, false] {
                frames.extend(std::iter::from_fn(|| outgoing.next_batch(awaited)).map(|frame| (node, frame)));
            }
        }
        frames
    }

    /// Bytes of messages that somebody waits for and that are not sent.
    pub(crate) fn waiting_bytes(&self) -> usize {
        self.outgoing.values().map(|outgoing| outgoing.awaited.bytes).sum()
    }

    /// Whether publishers of QoS 0 should wait: a node takes their messages, but not as fast as they come.
    pub(crate) fn is_behind_at_qos0(&self) -> bool {
        let is_behind = |to: &Outgoing| to.unawaited.bytes >= FORWARD_WINDOW_BYTES && to.silent_ticks < STALLED_TICKS;
        self.outgoing.values().any(is_behind)
    }

    /// Called every 100 ms.
    pub(crate) fn tick(&mut self) {
        for to in self.outgoing.values_mut() {
            to.silent_ticks = if to.unawaited.in_flight_bytes > 0 { to.silent_ticks.saturating_add(1) } else { 0 };
        }
    }

    /// Handles a new link: returns the frames that the same incarnation has not acknowledged; messages for an earlier
    /// incarnation are finished.
    pub(crate) fn link_up(&mut self, peer: NodeIncarnation) -> Vec<Frame> {
        let outgoing = self.outgoing.entry(peer.node).or_default();
        if outgoing.run != Some(peer.incarnation) {
            if outgoing.run.is_some() {
                outgoing.give_up(&mut self.over, &mut self.unassigned);
            }
            outgoing.run = Some(peer.incarnation);
        }
        outgoing.linked = true;
        outgoing.awaited.in_flight_bytes = outgoing.unacknowledged.iter().map(Batch::in_flight_bytes).sum();
        outgoing.unacknowledged.iter().map(Batch::frame).collect()
    }

    /// Handles the loss of a link.
    pub(crate) fn link_down(&mut self, node: NodeId) {
        if let Some(outgoing) = self.outgoing.get_mut(&node) {
            outgoing.linked = false;
            self.dropped += outgoing.unawaited.messages.len() as u64;
            outgoing.unawaited = Queue::default();
            outgoing.unacknowledged.retain(|batch| !batch.keys.is_empty());
            for batch in &mut outgoing.unacknowledged {
                if batch.state == BatchState::Arrived {
                    batch.state = BatchState::OutOfSight;
                    self.out_of_sight.extend(batch.keys.iter().flatten());
                }
            }
            if faults::has(Bug::ForgetForwards) {
                outgoing.give_up(&mut self.over, &mut self.unassigned);
            }
        }
    }

    /// Handles the end of an incarnation.
    pub(crate) fn ended(&mut self, origin: NodeIncarnation) {
        if let Some(outgoing) = self.outgoing.get_mut(&origin.node)
            && outgoing.run.is_none_or(|run| run <= origin.incarnation)
        {
            outgoing.give_up(&mut self.over, &mut self.unassigned);
        }
    }

    /// This node starts a new incarnation: the publishers of the old one no longer wait.
    pub(crate) fn begin_run(&mut self) {
        for outgoing in self.outgoing.values_mut() {
            outgoing.give_up(&mut self.over, &mut self.unassigned);
        }
    }

    /// The workers of a node have gone through a batch; its subscribers have taken it, but for the messages at these places.
    pub(crate) fn acknowledged(&mut self, node: NodeId, number: u64, held: &[u32]) {
        if let Some(outgoing) = self.outgoing.get_mut(&node)
            && let Ok(at) = outgoing.unacknowledged.binary_search_by_key(&number, |batch| batch.number)
            && let Some(batch) = outgoing.unacknowledged.get_mut(at)
            && batch.state != BatchState::Arrived
        {
            outgoing.silent_ticks = 0;
            let queue = if batch.keys.is_empty() { &mut outgoing.unawaited } else { &mut outgoing.awaited };
            queue.in_flight_bytes = queue.in_flight_bytes.saturating_sub(batch.in_flight_bytes());
            batch.state = BatchState::Arrived;
            let keys = batch.keys.iter().enumerate().filter(|(place, _)| held.contains(&(*place as u32)));
            self.arrived.extend(keys.filter_map(|(_, key)| *key));
        }
        self.over_of(node, number, |place| !held.contains(&place));
    }

    /// Keys of messages that have arrived since the last call and wait for a slow subscriber.
    pub(crate) fn take_arrived(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.arrived)
    }

    /// Keys of which this was said, and is not known any more since the link was lost.
    pub(crate) fn take_out_of_sight(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.out_of_sight)
    }

    /// The subscribers have now taken these messages too.
    pub(crate) fn taken(&mut self, node: NodeId, number: u64, places: &[u32]) {
        let over = std::mem::take(&mut self.over);
        self.over_of(node, number, |place| places.contains(&place));
        let taken = std::mem::replace(&mut self.over, over);
        self.taken_late.extend(taken.into_iter().map(|(key, _)| (key, node)));
    }

    /// Keys of messages that had to wait for a slow subscriber and have been taken since the last call, and the node of each.
    pub(crate) fn take_taken(&mut self) -> Vec<(u64, NodeId)> {
        std::mem::take(&mut self.taken_late)
    }

    fn over_of(&mut self, node: NodeId, number: u64, is_over: impl Fn(u32) -> bool) {
        let Some(outgoing) = self.outgoing.get_mut(&node) else { return };
        let found = outgoing.unacknowledged.binary_search_by_key(&number, |batch| batch.number);
        let Ok(at) = found else { return };
        let Some(batch) = outgoing.unacknowledged.get_mut(at) else { return };
        for (place, key) in batch.keys.iter_mut().enumerate() {
            if is_over(place as u32) {
                self.over.extend(key.take().map(|key| (key, Some(node))));
            }
        }
        if batch.keys.iter().all(Option::is_none) {
            outgoing.unacknowledged.remove(at);
        }
    }

    /// Accepts a batch; false if it was accepted before.
    pub(crate) fn take(&mut self, from: NodeIncarnation, number: u64) -> bool {
        let last = self.taken.entry(from.node).or_default();
        let new = *last < (from.incarnation, number);
        if new {
            *last = (from.incarnation, number);
        }
        new
    }

    /// Keys of messages that are finished since the last call, and the node that has received each, if it has.
    pub(crate) fn take_over(&mut self) -> Vec<(u64, Option<NodeId>)> {
        std::mem::take(&mut self.over)
    }

    /// Messages that need another member of their shared subscription, with their keys.
    pub(crate) fn take_unassigned(&mut self) -> Vec<(u64, Message)> {
        std::mem::take(&mut self.unassigned)
    }

    /// QoS 0 messages that were dropped because there was no link, or the node did not keep up.
    pub(crate) fn dropped(&self) -> u64 {
        self.dropped
    }
}

impl Queue {
    fn push(&mut self, waiting: Waiting) {
        self.bytes += waiting.bytes;
        self.messages.push_back(waiting);
    }

    fn push_fairly(&mut self, waiting: Waiting) {
        if self.behind.is_empty() && self.bytes < FORWARD_BATCH_BYTES_MAX {
            return self.push(waiting);
        }
        self.bytes += waiting.bytes;
        self.behind.push(waiting);
    }

    fn is_empty(&self) -> bool {
        self.messages.is_empty() && self.behind.is_empty()
    }

    fn front(&self) -> Option<&Waiting> {
        self.messages.front().or_else(|| self.behind.front())
    }

    fn pop(&mut self) -> Option<Waiting> {
        let first = self.messages.pop_front().or_else(|| self.behind.pop())?;
        self.bytes -= first.bytes;
        Some(first)
    }
}

impl Outgoing {
    /// The next batch, of messages that somebody waits for or of others; `None` if there are none of them, or their window is full.
    fn next_batch(&mut self, awaited: bool) -> Option<Frame> {
        let queue = if awaited { &mut self.awaited } else { &mut self.unawaited };
        if queue.is_empty() || queue.in_flight_bytes >= FORWARD_WINDOW_BYTES {
            return None;
        }
        let expected = queue.messages.len().min(FORWARD_BATCH_BYTES_MAX / queue.front()?.bytes);
        let (mut messages, mut keys, mut bytes) = (Vec::with_capacity(expected), Vec::new(), 0);
        while let Some(first) = queue.front()
            && (messages.is_empty() || bytes + first.bytes <= FORWARD_BATCH_BYTES_MAX)
            && let Some(Waiting { message, key, bytes: message_bytes }) = queue.pop()
        {
            bytes += message_bytes;
            keys.extend(key.map(Some));
            messages.push(message);
        }
        self.sent += 1;
        queue.in_flight_bytes += bytes;
        let frame = Frame::Forward { number: self.sent, messages };
        let kept = match &frame {
            Frame::Forward { messages, .. } if awaited => messages.clone(),
            _ => Vec::new(),
        };
        self.unacknowledged.push_back(Batch {
            number: self.sent,
            messages: kept,
            keys,
            bytes,
            state: BatchState::Sent,
        });
        Some(frame)
    }

    fn give_up(&mut self, over: &mut Vec<(u64, Option<NodeId>)>, unassigned: &mut Vec<(u64, Message)>) {
        let sent = self.unacknowledged.drain(..).flat_map(|batch| batch.keys.into_iter().zip(batch.messages));
        let sent = sent.filter_map(|(key, message)| Some((key?, message)));
        let Queue { messages, behind, .. } = std::mem::take(&mut self.awaited);
        let waiting = messages.into_iter().chain(behind.into_messages());
        for (key, message) in sent.chain(waiting.filter_map(|waiting| Some((waiting.key?, waiting.message)))) {
            match message.recipient {
                None => over.push((key, None)),
                Some(_) => unassigned.push((key, message)),
            }
        }
        self.unawaited = Queue::default();
    }
}

impl Batch {
    fn in_flight_bytes(&self) -> usize {
        if self.state == BatchState::Sent { self.bytes } else { 0 }
    }

    /// What is sent of it over a new link. The same run of the node has the messages if it has ever said so.
    fn frame(&self) -> Frame {
        let messages = if self.state == BatchState::Sent { self.messages.clone() } else { Vec::new() };
        Frame::Forward { number: self.number, messages }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::MessageFields;

    fn origin(node: u64, run: u64) -> NodeIncarnation {
        NodeIncarnation { node: NodeId(node), incarnation: Incarnation(run) }
    }

    fn message(topic: &str) -> Message {
        Message::new(MessageFields { topic: topic.into(), ..Default::default() })
    }

    fn numbers(frames: &[Frame]) -> Vec<u64> {
        let number = |frame: &Frame| match frame {
            Frame::Forward { number, .. } => *number,
            _ => panic!("not a forward"),
        };
        frames.iter().map(number).collect()
    }

    fn flush(forwards: &mut Forwards) -> Vec<Frame> {
        forwards.flush().into_iter().map(|(_, frame)| frame).collect()
    }

    #[test]
    fn what_one_turn_forwards_to_a_node_is_one_batch() {
        let mut forwards = Forwards::default();
        forwards.link_up(origin(2, 1));
        forwards.forward(NodeId(2), message("a"), Some(1));
        forwards.forward(NodeId(2), message("b"), Some(2));
        forwards.forward(NodeId(2), message("c"), None);
        assert_eq!(numbers(&flush(&mut forwards)), [1, 2]);
        forwards.acknowledged(NodeId(2), 1, &[1]);
        assert_eq!(forwards.take_over(), [(1, Some(NodeId(2)))]);
        forwards.acknowledged(NodeId(2), 2, &[]);
        assert_eq!(forwards.take_arrived(), [2]);
        forwards.link_down(NodeId(2));
        assert_eq!(forwards.take_out_of_sight(), [2]);
        let again = forwards.link_up(origin(2, 1));
        assert_eq!(again, [Frame::Forward { number: 1, messages: vec![] }], "something of it is held");
        forwards.acknowledged(NodeId(2), 1, &[1]);
        forwards.taken(NodeId(2), 1, &[1]);
        assert!(forwards.link_up(origin(2, 1)).is_empty());
        assert_eq!(
            (forwards.take_over(), forwards.take_taken(), forwards.take_arrived()),
            (vec![], vec![(2, NodeId(2))], vec![2])
        );
    }

    #[test]
    fn a_batch_is_sent_again_to_the_same_run_and_taken_once() {
        let mut forwards = Forwards::default();
        forwards.link_up(origin(2, 1));
        forwards.forward(NodeId(2), message("a"), Some(1));
        flush(&mut forwards);
        forwards.link_down(NodeId(2));
        forwards.forward(NodeId(2), message("b"), Some(2));
        forwards.forward(NodeId(2), message("c"), None);
        assert!(numbers(&flush(&mut forwards)).is_empty());
        assert_eq!(numbers(&forwards.link_up(origin(2, 1))), [1]);
        assert_eq!(numbers(&flush(&mut forwards)), [2]);
        assert_eq!((forwards.take_over(), forwards.dropped()), (vec![], 1));
        let mut receiver = Forwards::default();
        assert!(receiver.take(origin(1, 1), 1) && !receiver.take(origin(1, 1), 1) && receiver.take(origin(1, 2), 1));
    }

    #[test]
    fn what_a_run_was_sent_is_over_with_it() {
        let mut forwards = Forwards::default();
        forwards.link_up(origin(2, 1));
        forwards.forward(NodeId(2), message("a"), Some(1));
        flush(&mut forwards);
        forwards.forward(NodeId(2), message("b"), Some(2));
        assert!(numbers(&forwards.link_up(origin(2, 2))).is_empty());
        assert_eq!(forwards.take_over(), [(1, None), (2, None)]);
        forwards.forward(NodeId(2), message("c"), Some(3));
        forwards.ended(origin(2, 1));
        assert_eq!(forwards.take_over(), [], "another run");
        forwards.ended(origin(2, 2));
        assert_eq!(forwards.take_over(), [(3, None)]);
    }

    #[test]
    fn what_nobody_waits_for_any_more_is_not_sent() {
        let mut forwards = Forwards::default();
        for (topic, key) in [("a", 1), ("b", 2), ("c", 3)] {
            forwards.forward(NodeId(2), message(topic), Some(key));
        }
        forwards.withdraw(&[1, 3, 9]);
        forwards.link_up(origin(2, 1));
        let [Frame::Forward { messages, .. }] = &flush(&mut forwards)[..] else { panic!("one batch") };
        assert_eq!(messages[..], [message("b")]);
        forwards.acknowledged(NodeId(2), 1, &[]);
        assert_eq!(forwards.take_over(), [(2, Some(NodeId(2)))]);
    }

    fn large() -> Message {
        Message::new(MessageFields { payload: vec![0; FORWARD_BATCH_BYTES_MAX].into(), ..Default::default() })
    }

    #[test]
    fn a_node_is_sent_no_more_than_its_workers_keep_up_with() {
        let mut forwards = Forwards::default();
        forwards.link_up(origin(2, 1));
        for key in 0..100 {
            forwards.forward(NodeId(2), large(), Some(key));
        }
        let mut sent = numbers(&flush(&mut forwards));
        let window = sent.len();
        assert!(window <= FORWARD_WINDOW_BYTES / FORWARD_BATCH_BYTES_MAX + 1);
        assert!(flush(&mut forwards).is_empty());
        // Subscribers that do not keep up are their publishers' matter alone.
        for number in 1..=100 {
            forwards.acknowledged(NodeId(2), number, &[0]);
            sent.extend(numbers(&flush(&mut forwards)));
        }
        assert_eq!(sent, (1..=100).collect::<Vec<u64>>());
        assert_eq!(forwards.waiting_bytes(), 0);
    }

    #[test]
    fn k13_who_publishes_little_does_not_wait_for_all_that_others_publish() {
        let mut forwards = Forwards::default();
        forwards.link_up(origin(2, 1));
        for key in 0..100 {
            forwards.forward(
                NodeId(2),
                Message::new(MessageFields { publisher: format!("{key}").into(), ..large().into_fields() }),
                Some(key),
            );
        }
        let mut sent = flush(&mut forwards).len() as u64;
        forwards.forward(
            NodeId(2),
            Message::new(MessageFields { publisher: "little".into(), ..message("a").into_fields() }),
            Some(100),
        );
        let is_little = |frame: &Frame| matches!(frame, Frame::Forward { messages, .. } if messages[0] == Message::new(MessageFields { publisher: "little".into(), ..message("a").into_fields() }));
        forwards.acknowledged(NodeId(2), 1, &[]);
        let next = flush(&mut forwards);
        assert!(next.iter().any(is_little), "it is next");
        sent += next.len() as u64;
        for number in 2.. {
            if number > sent {
                break;
            }
            forwards.acknowledged(NodeId(2), number, &[]);
            sent += flush(&mut forwards).len() as u64;
        }
        assert_eq!((forwards.take_over().len(), forwards.waiting_bytes()), (101, 0));
    }

    #[test]
    fn what_waited_for_a_link_goes_in_batches_within_the_bound() {
        let mut forwards = Forwards::default();
        for key in 0..120 {
            forwards.forward(
                NodeId(2),
                Message::new(MessageFields { payload: vec![0; 900_000].into(), ..Default::default() }),
                Some(key),
            );
        }
        forwards.link_up(origin(2, 1));
        let mut over = 0;
        while over < 120 {
            for frame in flush(&mut forwards) {
                assert!(encoded_bytes(&frame) < 1_000_000);
                forwards.acknowledged(NodeId(2), numbers(&[frame])[0], &[]);
            }
            over += forwards.take_over().len();
        }
    }

    #[test]
    fn at_qos_0_the_oldest_is_dropped_when_too_much_waits() {
        let mut forwards = Forwards::default();
        forwards.link_up(origin(2, 1));
        for _ in 0..100 {
            forwards.forward(NodeId(2), large(), None);
        }
        forwards.forward(NodeId(2), message("newest"), None);
        let dropped = forwards.dropped();
        assert!(dropped >= 100 - (FORWARDS_QOS0_BYTES_MAX / FORWARD_BATCH_BYTES_MAX) as u64);
        let mut messages = Vec::new();
        for frame in std::iter::from_fn(|| {
            let frames = flush(&mut forwards);
            frames
                .iter()
                .for_each(|frame| forwards.acknowledged(NodeId(2), numbers(std::slice::from_ref(frame))[0], &[]));
            (!frames.is_empty()).then_some(frames)
        }) {
            for frame in frame {
                let Frame::Forward { messages: sent, .. } = frame else { unreachable!() };
                messages.extend(sent);
            }
        }
        assert_eq!(messages.len() as u64, 101 - dropped);
        assert_eq!(messages.last(), Some(&message("newest")));
        assert!(forwards.link_up(origin(2, 1)).is_empty(), "they are not sent twice");
    }

    /// More messages of QoS 0 wait for node 2 than may be on their way.
    fn flooded() -> Forwards {
        let mut forwards = Forwards::default();
        forwards.link_up(origin(2, 1));
        (0..20).for_each(|_| forwards.forward(NodeId(2), large(), None));
        flush(&mut forwards);
        forwards
    }

    #[test]
    fn k13_a_flood_at_qos_0_leaves_the_window_of_acknowledged_messages_open() {
        let mut forwards = flooded();
        forwards.forward(NodeId(2), message("awaited"), Some(1));
        let [Frame::Forward { messages, .. }] = &flush(&mut forwards)[..] else { panic!("one batch") };
        assert_eq!(messages[..], [message("awaited")]);
    }

    #[test]
    fn publishers_of_qos_0_wait_for_a_node_only_while_it_makes_progress() {
        let mut forwards = flooded();
        assert!(forwards.is_behind_at_qos0());
        (0..STALLED_TICKS).for_each(|_| forwards.tick());
        assert!(!forwards.is_behind_at_qos0());
        forwards.acknowledged(NodeId(2), 1, &[]);
        assert!(forwards.is_behind_at_qos0());
        forwards.link_down(NodeId(2));
        assert!(!forwards.is_behind_at_qos0());
    }
}

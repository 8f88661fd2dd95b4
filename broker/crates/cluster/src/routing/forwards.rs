//! Publishes on their way to the connected subscribers of other nodes.
//!
//! Messages for one node go in numbered batches, and only as many as its workers keep up with: the rest waits here. Batches
//! above QoS 0 are kept until its subscribers have taken them, and sent again over a new link to the same incarnation of it. They are
//! given up when that incarnation ends: then its subscribers are no longer connected. Publishers of QoS 0 wait for a node that is
//! behind only while it makes progress; the oldest of their messages is dropped when too much waits.
//!
//! The two kinds have a queue and a window each, so that neither waits for a flood of the other. One publisher's messages keep their
//! order (K5): while one of them waits above QoS 0, all of them are in that queue.
//!
//! Pure: frames come out, links are told to it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use mqtt_model::encoding::encoded_bytes;
use mqtt_model::faults::{self, Bug};
use mqtt_model::flow::Window;
use mqtt_model::identity::{ClientId, Incarnation, Map, NodeId, NodeIncarnation};
use mqtt_model::message::Message;
use mqtt_shard::bus::ToCluster;

use crate::limits::{FORWARD_BATCH_BYTES_MAX, FORWARD_WINDOW_BYTES};
use crate::links::frames::Frame;
use crate::routing::fair_queue::Waiting;
use crate::routing::forward_queue::Queue;

/// Calls of [`Forwards::tick`] without an answer of a node, after which publishers of QoS 0 no longer wait for it.
const STALLED_TICKS: u32 = 5;
/// Calls of [`Forwards::tick`] for which a will waits for the earlier messages of its client.
const WILL_TICKS: u32 = 20;

/// The messages in flight to each other node.
#[derive(Default)]
pub(crate) struct Forwards {
    outgoing: BTreeMap<NodeId, Outgoing>,
    news: ForwardNews,
    /// The ends of connections whose messages have not all arrived, and the ticks for which each has waited.
    closes: Vec<(ClientId, ToCluster, u32)>,
    dropped: u64,
}

/// The outcomes of forwarded messages, by their keys.
#[derive(Default)]
pub(crate) struct ForwardNews {
    /// Messages that are finished, and the node that has received each, if it has.
    pub finished: Vec<(u64, Option<NodeId>)>,
    /// Messages that have arrived but wait for a slow subscriber.
    pub arrived: Vec<u64>,
    /// Messages that were held at a node that is no longer linked.
    pub unconfirmed: Vec<u64>,
    /// Held messages that have been taken since, and the node of each.
    pub taken: Vec<(u64, NodeId)>,
    /// Messages for members of shared subscriptions whose incarnation has ended: they need another member.
    pub unassigned: Vec<(u64, Message)>,
}

#[derive(Default)]
struct Outgoing {
    /// The incarnation that is linked, or was last.
    incarnation: Option<Incarnation>,
    linked: bool,
    /// The last incarnation that has ended, or is certain to.
    ended: Option<Incarnation>,
    /// The number of the last batch.
    sent: u64,
    /// Messages whose arrival a client waits for, and other messages of the same publishers, which must stay in order with them.
    awaited: Queue,
    /// QoS 0 messages, and messages that no client waits for.
    unawaited: Queue,
    /// Publishers that have added a message of the first kind behind their others in `unawaited`, until [`Outgoing::promote`].
    promoted: BTreeSet<ClientId>,
    /// The batches, by number.
    unacknowledged: VecDeque<Batch>,
    /// Calls of [`Forwards::tick`] for which messages of QoS 0 have been on their way, and the node has answered nothing.
    silent_ticks: u32,
    /// The last batch of each publisher, among those up to `counted`. They are counted only when somebody asks.
    last_batches: Map<ClientId, u64>,
    counted: u64,
}

struct Batch {
    number: u64,
    /// Those that somebody waits for; at QoS 0 none are kept.
    messages: Vec<Message>,
    /// Its frame's messages, until they have arrived.
    in_transit: Vec<Message>,
    /// The keys of the messages; `None` once a message is taken.
    keys: Vec<Option<u64>>,
    bytes: usize,
    /// It counts for the window of [`Outgoing::awaited`].
    is_of_awaited: bool,
    state: BatchState,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum BatchState {
    /// Sent, or to be sent again.
    Sent,
    /// The node's workers have gone through it.
    Arrived,
    /// They had, before the link was lost.
    Unconfirmed,
}

impl Forwards {
    /// Queues a message for a node. If it has a key, the key is in the [`ForwardNews`] as finished exactly once.
    pub(crate) fn forward(&mut self, to: NodeId, message: Message, key: Option<u64>) {
        let outgoing = self.outgoing.entry(to).or_default();
        // The worker still has routes of the node. A member's message waits for the next tick, since that member may be chosen again.
        if outgoing.has_ended() && message.recipient.is_none() {
            return match key {
                Some(key) => self.news.finished.push((key, None)),
                None => self.dropped += 1,
            };
        }
        let bytes = encoded_bytes(&message);
        let waiting = Waiting { message, key, bytes };
        let publisher = &waiting.message.publisher;
        match key {
            Some(_) if outgoing.unawaited.has_from(publisher) => {
                outgoing.promoted.insert(publisher.clone());
                outgoing.unawaited.push(waiting);
            }
            Some(_) => outgoing.awaited.push_fairly(waiting),
            None if !outgoing.linked => self.dropped += 1,
            None if outgoing.awaited.has_from(publisher) => outgoing.push_awaited(waiting, &mut self.dropped),
            None => {
                outgoing.unawaited.push(waiting);
                let bytes_max = outgoing.unawaited.keyless_bytes_max();
                if outgoing.unawaited.bytes() > bytes_max {
                    outgoing.promote(&mut self.dropped);
                }
                while outgoing.unawaited.bytes() > bytes_max && outgoing.unawaited.pop().is_some() {
                    self.dropped += 1;
                }
            }
        }
    }

    /// The publishers of these keys no longer wait: drops what was not sent yet.
    pub(crate) fn withdraw(&mut self, keys: &[u64]) {
        let keys: BTreeSet<u64> = keys.iter().copied().collect();
        for outgoing in self.outgoing.values_mut() {
            outgoing.promote(&mut self.dropped);
            outgoing.awaited.retain(|waiting| waiting.key.is_none_or(|key| !keys.contains(&key)));
        }
    }

    /// Returns the end of a connection, unless its will would overtake messages of the client that have not arrived. Then
    /// [`Forwards::take_closes`] returns it later.
    pub(crate) fn close(&mut self, client_id: ClientId, close: ToCluster) -> Option<ToCluster> {
        if !is_under_way(&mut self.outgoing, &client_id) {
            return Some(close);
        }
        self.closes.push((client_id, close, 0));
        None
    }

    /// The ends of connections that need not wait any longer.
    pub(crate) fn take_closes(&mut self) -> Vec<ToCluster> {
        let Forwards { closes, outgoing, .. } = self;
        let due =
            closes.extract_if(.., |(client_id, _, ticks)| *ticks >= WILL_TICKS || !is_under_way(outgoing, client_id));
        due.map(|(_, close, _)| close).collect()
    }

    /// The frames of this turn: as much as each node keeps up with.
    pub(crate) fn flush(&mut self) -> Vec<(NodeId, Frame)> {
        let mut frames = Vec::new();
        for (&node, outgoing) in self.outgoing.iter_mut().filter(|(_, to)| to.linked && !to.has_ended()) {
            outgoing.promote(&mut self.dropped);
            for awaited in [true, false] {
                frames.extend(std::iter::from_fn(|| outgoing.next_batch(awaited)).map(|frame| (node, frame)));
            }
        }
        frames
    }

    /// Takes back a frame of [`Forwards::flush`] that is on its link. A will comes over another link, and must wait for its messages.
    pub(crate) fn sent(&mut self, node: NodeId, frame: Frame) {
        if let Frame::Forward { number, messages } = frame
            && let Some((outgoing, at)) = find(&mut self.outgoing, node, number)
        {
            outgoing.unacknowledged[at].in_transit = messages;
        }
    }

    /// Bytes of messages that somebody waits for and that are not sent.
    pub(crate) fn waiting_bytes(&self) -> usize {
        self.outgoing.values().map(|outgoing| outgoing.awaited.bytes()).sum()
    }

    /// Whether publishers of QoS 0 should wait: a node takes their messages, but not as fast as they come.
    pub(crate) fn is_behind_at_qos0(&self) -> bool {
        let is_behind = |to: &Outgoing| {
            to.unawaited.bytes() + to.awaited.keyless_bytes() >= FORWARD_WINDOW_BYTES && to.silent_ticks < STALLED_TICKS
        };
        self.outgoing.values().any(is_behind)
    }

    /// Called every 100 ms. True if there may be closes or news to take.
    pub(crate) fn tick(&mut self) -> bool {
        for to in self.outgoing.values_mut() {
            let is_awaiting = to.unawaited.window.in_flight() > 0 || to.awaited.keyless_bytes() > 0;
            to.silent_ticks = if is_awaiting { to.silent_ticks.saturating_add(1) } else { 0 };
            (to.last_batches, to.counted) = Default::default();
            if to.has_ended() {
                to.give_up(&mut self.news);
            }
        }
        self.closes.iter_mut().for_each(|(_, _, ticks)| *ticks += 1);
        !self.closes.is_empty() || !self.news.unassigned.is_empty()
    }

    /// Handles a new link: returns the frames that the same incarnation has not acknowledged; messages for an earlier
    /// incarnation are finished.
    pub(crate) fn link_up(&mut self, peer: NodeIncarnation) -> Vec<Frame> {
        let outgoing = self.outgoing.entry(peer.node).or_default();
        if outgoing.incarnation.replace(peer.incarnation).is_some_and(|earlier| earlier != peer.incarnation) {
            outgoing.give_up(&mut self.news);
        }
        outgoing.linked = true;
        outgoing.awaited.window = Window::default();
        outgoing.awaited.window.acquire(outgoing.unacknowledged.iter().map(Batch::in_flight_bytes).sum());
        outgoing.unacknowledged.iter().map(Batch::frame).collect()
    }

    /// Handles the loss of a link.
    pub(crate) fn link_down(&mut self, node: NodeId) {
        if let Some(outgoing) = self.outgoing.get_mut(&node) {
            outgoing.linked = false;
            outgoing.promote(&mut self.dropped);
            self.dropped +=
                outgoing.unawaited.retain(|_| false) + outgoing.awaited.retain(|waiting| waiting.key.is_some());
            outgoing.unawaited = Queue::default();
            outgoing.unacknowledged.retain(|batch| !batch.keys.is_empty());
            for batch in &mut outgoing.unacknowledged {
                if batch.state == BatchState::Arrived {
                    batch.state = BatchState::Unconfirmed;
                    self.news.unconfirmed.extend(batch.keys.iter().flatten());
                }
            }
            if faults::has(Bug::ForgetForwards) {
                outgoing.give_up(&mut self.news);
            }
        }
    }

    /// An incarnation has ended, or is certain to: nothing waits for it, and it gets no further message.
    pub(crate) fn ended(&mut self, origin: NodeIncarnation) {
        if let Some(outgoing) = self.outgoing.get_mut(&origin.node)
            && outgoing.incarnation.is_none_or(|linked| linked <= origin.incarnation)
        {
            outgoing.ended = outgoing.ended.max(Some(origin.incarnation));
            outgoing.give_up(&mut self.news);
        }
    }

    /// This node starts a new incarnation: the publishers of the old one no longer wait.
    pub(crate) fn begin_incarnation(&mut self) {
        self.closes.clear();
        for outgoing in self.outgoing.values_mut() {
            outgoing.give_up(&mut self.news);
        }
    }

    /// The workers of a node have gone through a batch; its subscribers have taken it, but for the messages at these places.
    pub(crate) fn acknowledged(&mut self, node: NodeId, number: u64, held: &[u32]) {
        let Some((outgoing, at)) = find(&mut self.outgoing, node, number) else { return };
        let batch = &mut outgoing.unacknowledged[at];
        if batch.state != BatchState::Arrived {
            outgoing.silent_ticks = 0;
            let queue = if batch.is_of_awaited { &mut outgoing.awaited } else { &mut outgoing.unawaited };
            queue.window.release(batch.in_flight_bytes());
            (batch.state, batch.in_transit) = (BatchState::Arrived, Vec::new());
            let keys = batch.keys.iter().enumerate().filter(|(place, _)| held.contains(&(*place as u32)));
            self.news.arrived.extend(keys.filter_map(|(_, key)| *key));
        }
        outgoing.finish(at, |place| !held.contains(&place), |key| self.news.finished.push((key, Some(node))));
    }

    /// The subscribers have now taken these messages too.
    pub(crate) fn taken(&mut self, node: NodeId, number: u64, places: &[u32]) {
        let Some((outgoing, at)) = find(&mut self.outgoing, node, number) else { return };
        outgoing.finish(at, |place| places.contains(&place), |key| self.news.taken.push((key, node)));
    }

    /// The outcomes since the last call.
    pub(crate) fn take_news(&mut self) -> ForwardNews {
        std::mem::take(&mut self.news)
    }

    /// QoS 0 messages that were dropped because there was no link, or the node did not keep up.
    pub(crate) fn dropped(&self) -> u64 {
        self.dropped
    }
}

/// Whether messages of a publisher have yet to arrive at a linked node.
fn is_under_way(outgoing: &mut BTreeMap<NodeId, Outgoing>, publisher: &str) -> bool {
    let mut linked = outgoing.values_mut().filter(|to| to.linked);
    linked.any(|to| to.awaited.has_from(publisher) || to.unawaited.has_from(publisher) || to.has_in_transit(publisher))
}

/// The position of a batch among the unacknowledged ones of its node.
fn find(outgoing: &mut BTreeMap<NodeId, Outgoing>, node: NodeId, number: u64) -> Option<(&mut Outgoing, usize)> {
    let outgoing = outgoing.get_mut(&node)?;
    let at = outgoing.unacknowledged.binary_search_by_key(&number, |batch| batch.number).ok()?;
    Some((outgoing, at))
}

impl Outgoing {
    fn has_ended(&self) -> bool {
        self.ended.is_some() && self.ended >= self.incarnation
    }

    /// Whether a batch with a message of this publisher was sent and has not arrived.
    fn has_in_transit(&mut self, publisher: &str) -> bool {
        let counted = std::mem::replace(&mut self.counted, self.sent);
        let first = self.unacknowledged.partition_point(|batch| batch.number <= counted);
        for batch in self.unacknowledged.range(first..) {
            self.last_batches.extend(batch.in_transit.iter().map(|message| (message.publisher.clone(), batch.number)));
        }
        let Some(last) = self.last_batches.get(publisher) else { return false };
        let at = self.unacknowledged.binary_search_by_key(last, |batch| batch.number);
        at.is_ok_and(|at| self.unacknowledged[at].state == BatchState::Sent)
    }

    /// Adds a message to `awaited`. One that nobody waits for is dropped if there are too many of them.
    fn push_awaited(&mut self, waiting: Waiting, dropped: &mut u64) {
        if waiting.key.is_none() && self.awaited.keyless_bytes() >= self.awaited.keyless_bytes_max() {
            *dropped += 1;
        } else {
            self.awaited.push_fairly(waiting);
        }
    }

    /// Moves the messages of the promoted publishers to `awaited`: all in one pass, since there may be thousands of each.
    fn promote(&mut self, dropped: &mut u64) {
        if self.promoted.is_empty() {
            return;
        }
        let promoted = std::mem::take(&mut self.promoted);
        for waiting in self.unawaited.take_all() {
            match promoted.contains(&waiting.message.publisher) {
                true => self.push_awaited(waiting, dropped),
                false => self.unawaited.push(waiting),
            }
        }
    }

    /// The next batch, of messages that somebody waits for or of others; `None` if there are none of them, or their window is full.
    fn next_batch(&mut self, awaited: bool) -> Option<Frame> {
        let queue = if awaited { &mut self.awaited } else { &mut self.unawaited };
        if queue.is_empty() || queue.window.is_full() {
            return None;
        }
        let expected = queue.len().min(FORWARD_BATCH_BYTES_MAX / queue.front()?.bytes);
        // A batch has one kind only: the node's workers treat the two differently.
        let has_keys = queue.front()?.key.is_some();
        let (mut messages, mut keys, mut bytes) = (Vec::with_capacity(expected), Vec::new(), 0);
        while let Some(first) = queue.front()
            && first.key.is_some() == has_keys
            && (messages.is_empty() || bytes + first.bytes <= FORWARD_BATCH_BYTES_MAX)
            && let Some(Waiting { message, key, bytes: message_bytes }) = queue.pop()
        {
            bytes += message_bytes;
            keys.extend(key.map(Some));
            messages.push(message);
        }
        self.sent += 1;
        queue.window.acquire(bytes);
        let kept = if has_keys { messages.clone() } else { Vec::new() };
        self.unacknowledged.push_back(Batch {
            number: self.sent,
            messages: kept,
            in_transit: Vec::new(),
            keys,
            bytes,
            is_of_awaited: awaited,
            state: BatchState::Sent,
        });
        Some(Frame::Forward { number: self.sent, messages })
    }

    /// Reports the keys of a batch's finished messages, and forgets the batch with the last of them.
    fn finish(&mut self, at: usize, is_finished: impl Fn(u32) -> bool, report: impl FnMut(u64)) {
        let keys = &mut self.unacknowledged[at].keys;
        (0..).zip(keys.iter_mut()).filter_map(|(place, key)| key.take_if(|_| is_finished(place))).for_each(report);
        if keys.iter().all(Option::is_none) {
            self.unacknowledged.remove(at);
        }
    }

    fn give_up(&mut self, news: &mut ForwardNews) {
        let sent = self.unacknowledged.drain(..).flat_map(|batch| batch.keys.into_iter().zip(batch.messages));
        let sent = sent.filter_map(|(key, message)| Some((key?, message)));
        let waiting = self.awaited.take_all().chain(self.unawaited.take_all());
        for (key, message) in sent.chain(waiting.filter_map(|waiting| Some((waiting.key?, waiting.message)))) {
            match message.recipient {
                None => news.finished.push((key, None)),
                Some(_) => news.unassigned.push((key, message)),
            }
        }
        (self.awaited, self.unawaited, self.promoted) = Default::default();
    }
}

impl Batch {
    fn in_flight_bytes(&self) -> usize {
        if self.state == BatchState::Sent { self.bytes } else { 0 }
    }

    /// What is sent of it over a new link. The same incarnation of the node has the messages if it has ever said so.
    fn frame(&self) -> Frame {
        let messages = if self.state == BatchState::Sent { self.messages.clone() } else { Vec::new() };
        Frame::Forward { number: self.number, messages }
    }
}

#[cfg(test)]
mod tests {
    use std::mem::take;

    use mqtt_model::message::MessageFields;

    use super::*;
    use crate::limits::{FORWARDS_QOS0_BYTES_MAX, LARGEST_PACKET_BYTES};

    fn origin(node: u64, incarnation: u64) -> NodeIncarnation {
        NodeIncarnation { node: NodeId(node), incarnation: Incarnation(incarnation) }
    }

    fn message(topic: &str) -> Message {
        Message::new(MessageFields { topic: topic.into(), ..Default::default() })
    }

    #[test]
    fn an_ended_incarnation_gets_no_later_message_even_over_a_new_link_but_its_successor_does() {
        let mut forwards = Forwards::default();
        forwards.link_up(origin(2, 1));
        forwards.ended(origin(2, 1));
        forwards.link_up(origin(2, 1));
        forwards.forward(NodeId(2), message("late"), Some(7));
        assert_eq!((forwards.flush().len(), forwards.take_news().finished), (0, vec![(7, None)]));

        forwards.forward(NodeId(2), message("job").with_recipient("member".into()), Some(9));
        assert!(forwards.flush().is_empty() && forwards.take_news().unassigned.is_empty());
        assert!(forwards.tick() && forwards.take_news().unassigned.len() == 1);

        forwards.link_up(origin(2, 2));
        forwards.ended(origin(2, 1));
        forwards.forward(NodeId(2), message("new"), Some(8));
        assert_eq!((forwards.flush().len(), forwards.take_news().finished), (1, vec![]));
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
        assert_eq!(take(&mut forwards.news.finished), [(1, Some(NodeId(2)))]);
        forwards.acknowledged(NodeId(2), 2, &[]);
        assert_eq!(take(&mut forwards.news.arrived), [2]);
        forwards.link_down(NodeId(2));
        assert_eq!(take(&mut forwards.news.unconfirmed), [2]);
        let again = forwards.link_up(origin(2, 1));
        assert_eq!(again, [Frame::Forward { number: 1, messages: vec![] }], "something of it is held");
        forwards.acknowledged(NodeId(2), 1, &[1]);
        forwards.taken(NodeId(2), 1, &[1]);
        assert!(forwards.link_up(origin(2, 1)).is_empty());
        assert_eq!(
            (take(&mut forwards.news.finished), take(&mut forwards.news.taken), take(&mut forwards.news.arrived)),
            (vec![], vec![(2, NodeId(2))], vec![2])
        );
    }

    #[test]
    fn a_batch_is_sent_again_to_the_same_incarnation_and_taken_once() {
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
        assert_eq!((take(&mut forwards.news.finished), forwards.dropped()), (vec![], 1));
        let mut receiver = crate::routing::inbound::Inbound::default();
        assert_eq!([1, 1, 2].map(|incarnation| receiver.accept(origin(1, incarnation), 1)), [true, false, true]);
    }

    #[test]
    fn what_an_incarnation_was_sent_is_finished_with_it() {
        let mut forwards = Forwards::default();
        forwards.link_up(origin(2, 1));
        forwards.forward(NodeId(2), message("a"), Some(1));
        flush(&mut forwards);
        forwards.forward(NodeId(2), message("b"), Some(2));
        assert!(numbers(&forwards.link_up(origin(2, 2))).is_empty());
        assert_eq!(take(&mut forwards.news.finished), [(1, None), (2, None)]);
        forwards.forward(NodeId(2), message("c"), Some(3));
        forwards.ended(origin(2, 1));
        assert_eq!(take(&mut forwards.news.finished), [], "another incarnation");
        forwards.ended(origin(2, 2));
        assert_eq!(take(&mut forwards.news.finished), [(3, None)]);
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
        assert_eq!(take(&mut forwards.news.finished), [(2, Some(NodeId(2)))]);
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
        assert_eq!((take(&mut forwards.news.finished).len(), forwards.waiting_bytes()), (101, 0));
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
            over += take(&mut forwards.news.finished).len();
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

    #[test]
    fn at_qos_0_a_message_of_any_permitted_size_is_sent_with_those_around_it() {
        let largest =
            Message::new(MessageFields { payload: vec![0; LARGEST_PACKET_BYTES].into(), ..Default::default() });
        for first_key in [None, Some(1)] {
            let mut forwards = Forwards::default();
            forwards.link_up(origin(2, 1));
            forwards.forward(NodeId(2), message("a"), first_key);
            for message in [largest.clone(), message("b"), largest.clone(), message("c")] {
                forwards.forward(NodeId(2), message, None);
            }
            let mut sent = Vec::new();
            for number in 1..=5 {
                sent.extend(topics(&mut forwards));
                forwards.acknowledged(NodeId(2), number, &[]);
            }
            assert_eq!((sent.join(","), forwards.dropped()), ("a,,b,,c".to_owned(), 0));
            (0..100).for_each(|_| forwards.forward(NodeId(2), large(), None));
            assert!(forwards.dropped() > 30, "the limit is the usual one again");
        }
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
        forwards.forward(NodeId(2), from("other", "awaited"), Some(1));
        let [Frame::Forward { messages, .. }] = &flush(&mut forwards)[..] else { panic!("one batch") };
        assert_eq!(messages[..], [from("other", "awaited")]);
    }

    fn from(publisher: &str, topic: &str) -> Message {
        Message::new(MessageFields { publisher: publisher.into(), ..message(topic).into_fields() })
    }

    /// The topics of each batch that is sent now.
    fn topics(forwards: &mut Forwards) -> Vec<String> {
        let topics = |frame| match frame {
            Frame::Forward { messages, .. } => messages.iter().map(|message| &*message.topic).collect(),
            _ => panic!("not a forward"),
        };
        flush(forwards).into_iter().map(topics).collect()
    }

    #[test]
    fn k5_the_messages_of_a_publisher_keep_their_order_and_wait_for_no_flood_of_another() {
        let mut forwards = flooded();
        for (topic, key) in [("a", None), ("b", None), ("c", Some(1)), ("d", None), ("e", Some(2)), ("f", Some(3))] {
            forwards.forward(NodeId(2), from("mixed", topic), key);
        }
        assert_eq!(topics(&mut forwards), ["ab", "c", "d", "ef"]);
        forwards.forward(NodeId(2), from("mixed", "g"), Some(4));
        forwards.forward(NodeId(2), from("mixed", "h"), None);
        assert_eq!(topics(&mut forwards), ["g", "h"]);
        forwards.forward(NodeId(2), from("mixed", "i"), None);
        forwards.forward(NodeId(2), from("mixed", "j"), Some(5));
        forwards.link_down(NodeId(2));
        assert_eq!(forwards.link_up(origin(2, 1)).len(), 3, "those above QoS 0 are sent again");
        assert_eq!(topics(&mut forwards), ["j"]);
    }

    #[test]
    fn k9_messages_of_qos_0_behind_an_acknowledged_one_are_bounded() {
        let mut forwards = Forwards::default();
        forwards.link_up(origin(2, 1));
        forwards.forward(NodeId(2), large(), Some(1));
        (0..200).for_each(|_| forwards.forward(NodeId(2), large(), None));
        assert!(forwards.is_behind_at_qos0() && forwards.dropped() > 100);
        assert!(forwards.waiting_bytes() < FORWARDS_QOS0_BYTES_MAX + 3 * FORWARD_BATCH_BYTES_MAX);
    }

    #[test]
    fn k5_a_will_waits_for_the_messages_of_its_client_but_not_for_long() {
        let close = || ToCluster::Echoed { token: 0 };
        let mut forwards = flooded();
        assert!(forwards.close("other".into(), close()).is_some());
        for (publisher, key) in [("behind the flood", None), ("next", Some(1))] {
            forwards.forward(NodeId(2), from(publisher, "a"), key);
            assert!(forwards.close(publisher.into(), close()).is_none());
        }
        assert!(forwards.take_closes().is_empty());
        flush(&mut forwards);
        assert_eq!(forwards.take_closes().len(), 1);
        (0..WILL_TICKS).for_each(|_| assert!(forwards.tick()));
        assert_eq!(forwards.take_closes().len(), 1);
    }

    #[test]
    fn k5_a_will_waits_for_the_messages_of_its_client_that_are_on_a_link() {
        for key in [None, Some(1)] {
            let (mut forwards, close) = (Forwards::default(), || ToCluster::Echoed { token: 0 });
            forwards.link_up(origin(2, 1));
            forwards.forward(NodeId(2), from("mortal", "a"), key);
            flush(&mut forwards).into_iter().for_each(|frame| forwards.sent(NodeId(2), frame));
            assert!(forwards.close("other".into(), close()).is_some());
            assert!(forwards.close("mortal".into(), close()).is_none());
            assert!(forwards.tick() && forwards.take_closes().is_empty());
            forwards.acknowledged(NodeId(2), 1, &[0]);
            assert_eq!(forwards.take_closes().len(), 1);
        }
    }

    #[test]
    fn publishers_of_qos_0_wait_for_a_node_only_while_it_makes_progress() {
        let mut forwards = flooded();
        assert!(forwards.is_behind_at_qos0());
        (0..STALLED_TICKS).for_each(|_| assert!(!forwards.tick()));
        assert!(!forwards.is_behind_at_qos0());
        forwards.acknowledged(NodeId(2), 1, &[]);
        assert!(forwards.is_behind_at_qos0());
        forwards.link_down(NodeId(2));
        assert!(!forwards.is_behind_at_qos0());
    }
}

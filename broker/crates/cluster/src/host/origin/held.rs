//! The messages that this node holds until there is room for them, and the order in which they are repeated. Pure.
//!
//! A *part* is what one shard is to store of a message. The held parts of one connection, topic and receiver are a *flow*, and are repeated
//! in order (K5). A flow either stands in the *line* of the holder that has no room, or has repetitions in flight. Only the first of a line is tried.
//! A persistent session has two *ways*, one for QoS 1 and one for QoS 2, so a flow may also stand *behind* a held message of the other way.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;

use mqtt_model::identity::{ConnectionId, ShardId, keyed_hash};
use mqtt_shard::{Command, FullHolder, Limit};

use super::command_stream::command_bytes;
use super::publishes::{Publisher, Receipt};
use crate::control::status::Waiting;

/// The memory of a held part beside its message.
const PART_BYTES: usize = 512;

/// The parts that have to keep their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FlowKey {
    pub connection: ConnectionId,
    pub shard: ShardId,
    /// A hash of the topic and of the receivers in the shard.
    pub hash: u64,
}

/// The messages of a connection on one topic that are relayed by its shard, or those that are not.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Way {
    connection: ConnectionId,
    topic_hash: u64,
    is_relayed: bool,
}

impl Way {
    fn of(receipt: &Receipt, is_relayed: bool) -> Way {
        Way { connection: receipt.publisher.connection, topic_hash: keyed_hash(receipt.topic.as_bytes()), is_relayed }
    }

    /// The way that a part does not take.
    fn beside(receipt: &Receipt, command: &Command) -> Way {
        Way::of(receipt, command.as_publish_once().is_none())
    }
}

/// The flows that wait for one holder in one shard.
pub(super) type Line = (ShardId, FullHolder);

pub(super) struct Part {
    pub receipt: Receipt,
    pub command: Command,
}

#[derive(Default)]
pub(super) struct Held {
    flows: BTreeMap<FlowKey, HeldFlow>,
    lines: BTreeMap<Line, VecDeque<FlowKey>>,
    /// The line that was tried last.
    last_tried: Option<Line>,
    /// The flow whose members were checked last.
    last_checked: Option<FlowKey>,
    /// The messages with parts that are held or being repeated, by connection and token.
    messages: BTreeMap<(ConnectionId, u64), HeldMessage>,
    /// The memory of those.
    bytes: usize,
    /// Their tokens.
    tokens: BTreeSet<(Way, u64)>,
    /// The flows that stand behind a message of each way.
    behind: BTreeMap<Way, BTreeSet<FlowKey>>,
}

#[derive(Default)]
pub(super) struct HeldFlow {
    /// By their tokens.
    pub parts: VecDeque<Part>,
    /// The holder in whose line it stands.
    pub waits_for: Option<FullHolder>,
    /// The last number in the shard's stream when it joined the line. Parts up to that may still return.
    pub behind: u64,
    /// Its parts that are stored by now. Their publisher hears of them only when the flow is through or has to wait again, or it could
    /// add new parts as fast as the old ones leave.
    pub stored: Vec<Receipt>,
    /// Its connection has ended. It stays until its turn, so that no part that returns is stored without the discarded ones before it.
    is_abandoned: bool,
}

struct HeldMessage {
    way: Way,
    parts: u32,
    bytes: usize,
    since_ms: u64,
}

impl Held {
    /// A message whose last repetition is in flight has no flow, and the other way could still pass it.
    pub(super) fn is_empty(&self) -> bool {
        self.flows.is_empty() && self.messages.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn flow(&mut self, key: FlowKey) -> Option<&mut HeldFlow> {
        self.flows.get_mut(&key)
    }

    /// Counts a further part of a message. True if it is the only one.
    pub(super) fn begin_part(&mut self, receipt: &Receipt, command: &Command, now_ms: u64) -> bool {
        let (publisher, way) = (receipt.publisher, Way::of(receipt, command.as_publish_once().is_some()));
        let new = HeldMessage { way, parts: 0, bytes: 0, since_ms: now_ms };
        let message = self.messages.entry((publisher.connection, publisher.token)).or_insert(new);
        self.tokens.insert((message.way, publisher.token));
        // All parts share the bytes of the message.
        let bytes = PART_BYTES + if message.parts == 0 { command_bytes(command) } else { 0 };
        (message.parts, message.bytes) = (message.parts + 1, message.bytes + bytes);
        self.bytes += bytes;
        message.parts == 1
    }

    /// A part has ended. True if that ends the wait of its message: it was the last, or was refused for good.
    pub(super) fn end_part(&mut self, publisher: Publisher, is_refused: bool) -> bool {
        let key = (publisher.connection, publisher.token);
        let Some(message) = self.messages.get_mut(&key) else { return false };
        message.parts -= 1;
        let is_over = message.parts == 0 || is_refused;
        if is_over {
            self.bytes -= message.bytes;
            self.tokens.remove(&(message.way, publisher.token));
            self.messages.remove(&key);
        }
        is_over
    }

    /// Whether the publisher of a message still waits for held parts.
    pub(super) fn is_awaited(&self, publisher: Publisher) -> bool {
        self.messages.contains_key(&(publisher.connection, publisher.token))
    }

    /// Whether an earlier message of a part's topic is held on the other way. If so, the part's flow stands behind it from now on.
    pub(super) fn stays_behind(&mut self, key: FlowKey, receipt: &Receipt, command: &Command) -> bool {
        let other = Way::beside(receipt, command);
        let is_behind = self.tokens.range((other, 0)..(other, receipt.publisher.token)).next().is_some();
        if is_behind {
            self.behind.entry(other).or_default().insert(key);
        }
        is_behind
    }

    /// Takes the flows that have stood behind a message of this connection and topic.
    pub(super) fn take_flows_behind(&mut self, receipt: &Receipt) -> Vec<FlowKey> {
        let ways = self.behind.extract_if(Way::of(receipt, false)..=Way::of(receipt, true), |_, _| true);
        ways.flat_map(|(_, flows)| flows).collect()
    }

    /// Puts a part in its place in its flow.
    pub(super) fn insert(&mut self, key: FlowKey, part: Part) {
        let HeldFlow { parts, is_abandoned, .. } = self.flows.entry(key).or_default();
        if !*is_abandoned {
            let token = part.receipt.publisher.token;
            parts.insert(parts.partition_point(|earlier| earlier.receipt.publisher.token <= token), part);
        }
    }

    /// Has a flow wait for a holder, unless it waits already. Returns its stored parts.
    pub(super) fn join_line(&mut self, key: FlowKey, holder: FullHolder, behind: u64) -> Vec<Receipt> {
        let Some(flow) = self.flows.get_mut(&key) else { return Vec::new() };
        if flow.waits_for.is_none() {
            (flow.waits_for, flow.behind) = (Some(holder), behind);
            self.lines.entry((key.shard, holder)).or_default().push_back(key);
        }
        std::mem::take(&mut flow.stored)
    }

    /// Takes the first flow out of a line.
    pub(super) fn leave_line(&mut self, line: Line) -> Option<FlowKey> {
        let flows = self.lines.get_mut(&line)?;
        let key = flows.pop_front()?;
        if flows.is_empty() {
            self.lines.remove(&line);
        }
        self.flows.get_mut(&key)?.waits_for = None;
        Some(key)
    }

    /// Removes a flow if nothing of it is left to repeat, and returns its stored parts.
    pub(super) fn end_flow(&mut self, key: FlowKey) -> Vec<Receipt> {
        let is_through = self.flows.get(&key).is_some_and(|flow| flow.parts.is_empty() && flow.waits_for.is_none());
        is_through.then(|| self.flows.remove(&key)).flatten().map_or_else(Vec::new, |flow| flow.stored)
    }

    pub(super) fn line_count(&self) -> usize {
        self.lines.len()
    }

    pub(super) fn has_line(&self, line: Line) -> bool {
        self.lines.contains_key(&line)
    }

    pub(super) fn has_line_in(&self, shard: ShardId) -> bool {
        self.lines.range((shard, FullHolder::FIRST)..).next().is_some_and(|((of, _), _)| *of == shard)
    }

    /// The lines in rotation.
    pub(super) fn next_line(&mut self) -> Option<Line> {
        let after = self.last_tried.map_or(Bound::Unbounded, Bound::Excluded);
        let following = self.lines.range((after, Bound::Unbounded)).next();
        self.last_tried = following.or(self.lines.first_key_value()).map(|(line, _)| *line);
        self.last_tried
    }

    /// Goes through the next so many flows in rotation. Returns those that stand in a line, with their first parts.
    pub(super) fn next_in_lines(&mut self, count: usize) -> impl Iterator<Item = (FlowKey, &Part)> {
        let after = self.last_checked.map_or(Bound::Unbounded, Bound::Excluded);
        let next = Vec::from_iter(self.flows.range((after, Bound::Unbounded)).take(count));
        self.last_checked = next.get(count - 1).map(|(key, _)| **key);
        let in_lines = next.into_iter().filter(|(_, flow)| flow.waits_for.is_some());
        in_lines.filter_map(|(key, flow)| Some((*key, flow.parts.front()?)))
    }

    pub(super) fn connections(&self) -> Vec<ConnectionId> {
        let mut connections = Vec::from_iter(self.flows.keys().map(|key| key.connection));
        connections.dedup();
        connections
    }

    /// Takes the chosen parts of a connection out of their flows, and returns them with the keys of those.
    pub(super) fn take_parts(
        &mut self,
        connection: ConnectionId,
        is_chosen: impl Fn(&Receipt) -> bool,
    ) -> Vec<(FlowKey, Receipt)> {
        let mut taken = Vec::new();
        for (key, flow) in self.flows_of(connection) {
            flow.parts.retain(|Part { receipt, .. }| {
                taken.extend(is_chosen(receipt).then(|| (*key, receipt.clone())));
                !is_chosen(receipt)
            });
        }
        taken
    }

    /// Discards all that is held for a connection that has ended.
    pub(super) fn abandon(&mut self, connection: ConnectionId) {
        for (_, flow) in self.flows_of(connection) {
            (flow.parts, flow.stored, flow.is_abandoned) = (VecDeque::new(), Vec::new(), true);
        }
        let ended = self.messages.extract_if((connection, 0)..=(connection, u64::MAX), |_, _| true);
        for ((_, token), HeldMessage { way, bytes, .. }) in Vec::from_iter(ended) {
            self.bytes -= bytes;
            self.tokens.remove(&(way, token));
            // They stand in no line, so their turn would never come.
            self.behind.remove(&way).into_iter().flatten().for_each(|key| drop(self.end_flow(key)));
        }
    }

    fn flows_of(&mut self, connection: ConnectionId) -> impl Iterator<Item = (&FlowKey, &mut HeldFlow)> {
        let first = FlowKey { connection, shard: ShardId(0), hash: 0 };
        self.flows.range_mut(first..).take_while(move |(key, _)| key.connection == connection)
    }

    /// Counts those who stand in a line.
    pub(super) fn waiting(&self) -> Waiting {
        let mut waiting = Waiting { bytes: self.bytes as u64, ..Waiting::default() };
        let (mut last, mut last_for_store) = (None, None);
        for (&FlowKey { connection, .. }, flow) in &self.flows {
            let Some((holder, first)) = flow.waits_for.zip(flow.parts.front()) else { continue };
            waiting.publishers += u64::from(last.replace(connection) != Some(connection));
            if holder.limit == Limit::Store {
                waiting.publishers_for_store += u64::from(last_for_store.replace(connection) != Some(connection));
            }
            let since_ms = self.messages.get(&(connection, first.receipt.publisher.token)).map(|of| of.since_ms);
            waiting.since_ms = waiting.since_ms.into_iter().chain(since_ms).min();
        }
        waiting
    }
}

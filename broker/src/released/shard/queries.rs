//! The methods of a shard that only delegate.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;

use crate::identity::{ClientId, NodeId, NodeIncarnation, ShardId};
use crate::message::Message;
use crate::shard::backup::ShardPosition;
use crate::shard::message_queue::pages::{NextPage, PageQuery, UnreadPage};
use crate::shard::message_queue::{PageRead, PartitionId, PartitionStatus, Start};
use crate::shard::presence::{Listing, Wanted};
use crate::shard::space::quota::{QuotaLimits, QuotaUsage, Quotas};
use crate::shard::space::{Limits, SessionSizes, Usage};
use crate::shard::*;
use crate::trie::LevelPage;

impl Shard {
    /// The next command expected from `origin`.
    pub fn expected(&self, origin: NodeIncarnation) -> Expected {
        self.0.expected(origin)
    }

    /// Whether commands or connections of this incarnation may still exist: it has not ended, and no later one is
    /// known.
    pub fn may_act(&self, origin: NodeIncarnation) -> bool {
        self.0.may_act(origin)
    }

    /// A session whose client is connected and is the only holder of its client id.
    pub fn attached(&self, client_id: &str) -> Option<Attached> {
        self.0.attached(client_id)
    }

    /// Some of the sessions with a connected client and messages for it, from a place on; and the next place, if there is one.
    pub fn awaited(&self, place: SessionPlace) -> (Vec<Attached>, Option<SessionPlace>) {
        self.0.awaited(place)
    }

    /// Unacknowledged messages of `client_id` from queue number `from` on; at most `count`, about `bytes_max`.
    pub fn deliveries(&self, client_id: &str, from: u64, count: usize, bytes_max: usize) -> Vec<Delivery> {
        self.0.deliveries(client_id, from, count, bytes_max)
    }

    /// Messages on disk in the queue of `client_id` from number `from` on, checking about `bytes_max`; and the number
    /// after the last one checked.
    pub fn ahead(&self, client_id: &str, from: u64, bytes_max: usize) -> (Vec<Bytes>, u64) {
        self.0.ahead(client_id, from, bytes_max)
    }

    /// Filters that this shard wants, in order and after one of them, as many as fit into one step; and whether they are the last.
    pub fn routes(&self, after: Option<&str>) -> (Vec<Arc<str>>, bool) {
        self.0.routes(after)
    }

    /// The queue numbers up to `to` that are not acknowledged.
    pub fn unacknowledged(&self, client_id: &str, to: u64) -> Vec<u64> {
        self.0.unacknowledged(client_id, to)
    }

    /// Whether a message in the queue of `client_id` may have expired.
    pub fn may_have_expired(&self, client_id: &str, now_ms: u64) -> bool {
        self.0.may_have_expired(client_id, now_ms)
    }

    /// Whether a queue number is not acknowledged.
    pub fn is_queued(&self, client_id: &str, number: u64) -> bool {
        self.0.is_queued(client_id, number)
    }

    /// Some of the evicted connections that have not closed yet, in order and after one of them, for a new leader to tell them
    /// again.
    pub fn evictions(&self, after: Option<&ClientEpoch>) -> Vec<Effect> {
        self.0.evictions(after)
    }

    /// Some of the wills that are due and not published yet, in order and after one of them.
    pub fn due_wills(&self, after: Option<&ClientEpoch>) -> Vec<Effect> {
        self.0.due_wills(after)
    }

    /// The retained messages that match `filter`, after a topic.
    pub fn retained(&self, filter: &str, after: Option<&str>) -> Page {
        self.0.retained(filter, after)
    }

    /// When a [`Command::Tick`] will have something to do, in milliseconds of the shard's clock.
    pub fn next_due_ms(&self) -> Option<u64> {
        self.0.next_due_ms()
    }

    /// Whether the shard was told that memory is scarce.
    pub fn is_memory_scarce(&self) -> bool {
        self.0.is_memory_scarce()
    }

    /// The time of the last entry.
    pub fn now_ms(&self) -> u64 {
        self.0.now_ms()
    }

    /// The shard's figures.
    pub fn totals(&self) -> Totals {
        self.0.totals()
    }

    /// Whether a session has a subscription with this topic filter.
    pub fn is_subscribed(&self, client_id: &str, filter: &str) -> bool {
        self.0.is_subscribed(client_id, filter)
    }

    /// The position of this state, which has applied the entries below `next_index`.
    pub fn position(&self, leader: NodeId, next_index: u64) -> ShardPosition {
        self.0.position(leader, next_index)
    }

    /// Searches for the first `count` stored sessions after a client id, in order, among some sessions from a place on; returns the next
    /// place, if there is one.
    pub fn find_sessions(
        &self,
        place: SessionPlace,
        after: &str,
        count: usize,
        first: &mut BTreeSet<ClientId>,
    ) -> Option<SessionPlace> {
        self.0.find_sessions(place, after, count, first)
    }

    /// The stored session of a client id.
    pub fn stored_session(&self, client_id: &str) -> Option<StoredSession> {
        self.0.stored_session(client_id)
    }

    /// Finds the subscriptions of sessions whose clients are away; by filter and by topic, only those above QoS 0.
    pub fn absent_subscribers(&self, wanted: &Subscriptions, found: &mut Subscribers<'_>) {
        self.0.absent_subscribers(wanted, found);
    }

    /// Finds the shared subscriptions of persistent sessions that are served here: those above QoS 0.
    pub fn shared_groups(&self, groups: &mut SharedGroups) {
        self.0.shared_groups(groups);
    }

    /// The disk budget that was set last, also if a setting is the limit.
    pub fn last_queue_budget(&self) -> Option<u64> {
        self.0.last_queue_budget()
    }

    /// Whether the queues are beyond the disk budget, and some can shrink.
    pub fn is_over_budget(&self) -> bool {
        self.0.is_over_budget()
    }

    /// The disk that the queues take.
    pub fn queue_usage(&self) -> QueueUsage {
        self.0.queue_usage()
    }

    /// Whether there is a page for a reader on this node.
    #[doc(hidden)]
    pub fn next_page(&self, node: NodeIncarnation, query: &PageQuery) -> NextPage {
        self.0.next_page(node, query)
    }

    /// Begins to read a page that is [ready](NextPage::Ready). Messages that have expired at `now_ms` are left out.
    #[doc(hidden)]
    pub fn read_page(&self, query: PageQuery, now_ms: u64) -> Option<UnreadPage> {
        self.0.read_page(query, now_ms)
    }

    /// The revision of the catalog that the shard has.
    pub fn catalog_revision(&self) -> u64 {
        self.0.catalog_revision()
    }

    /// The shard's partitions.
    pub fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.0.partitions()
    }

    /// The status of a partition. Its leader adds whether it is routed, and when it will be full.
    pub fn partition_status(&self, id: PartitionId) -> Option<PartitionStatus> {
        self.0.partition_status(id)
    }

    /// Begins to read up to `count` messages of a partition, or of the backlog of one of its groups. `None` if there is no such.
    pub fn read_partition(&self, id: PartitionId, from: Start, group: Option<&str>, count: usize) -> Option<PageRead> {
        self.0.read_partition(id, from, group, count)
    }

    /// Whether a member connected to `node` may get a lease for one more redistributed message.
    pub fn may_redistribute(&self, node: NodeIncarnation, holder: &str) -> bool {
        self.0.may_redistribute(node, holder)
    }

    /// Whether a session has an open exchange with this packet id and, if so, whether its message has reached all
    /// receivers.
    pub fn exchange(&self, client_id: &ClientId, packet_id: u16) -> Option<bool> {
        self.0.exchange(client_id, packet_id)
    }

    /// The same for the message of a PUBLISH; `None` also if its packet id stands for another message.
    pub fn has_message(&self, publish: &PublishOnce) -> Option<bool> {
        self.0.has_message(publish)
    }

    /// All destinations whose outbox is not empty.
    pub fn destinations(&self) -> Vec<Destination> {
        self.0.destinations()
    }

    /// The outboxes with messages to be retained, by all shards or by one, and the last number in each.
    pub fn to_be_kept(&self, retained_shard: Option<ShardId>) -> Vec<(Destination, u64)> {
        self.0.to_be_kept(retained_shard)
    }

    /// The number of the first message in transit to `to`.
    pub fn first_leaving(&self, to: Destination) -> u64 {
        self.0.first_leaving(to)
    }

    /// The connection that published message `number` in the outbox for `to`.
    pub fn sender(&self, to: Destination, number: u64) -> Sender {
        self.0.sender(to, number)
    }

    /// The messages to `to` from `number` on, up to about `bytes_max`.
    pub fn leaving(&self, to: Destination, number: u64, bytes_max: usize) -> Vec<(u64, Message)> {
        self.0.leaving(to, number, bytes_max)
    }

    /// Searches some states after a topic. Returns the topic after which to continue; `None` at the end, or once `found` is full.
    #[doc(hidden)]
    pub fn list_presence(&self, wanted: &Wanted, after: Option<&str>, found: &mut Listing) -> Option<Arc<str>> {
        self.0.list_presence(wanted, after, found)
    }

    /// The next batch of due events, as sequence numbers and messages. While the outboxes are crowded, events wait for a while.
    #[doc(hidden)]
    pub fn due_presence(&self, now_ms: impl Fn() -> u64) -> Vec<(u64, Message)> {
        self.0.due_presence(now_ms)
    }

    /// The disk budget, unless a setting is the limit.
    pub fn queue_budget(&self) -> Option<u64> {
        self.0.queue_budget()
    }

    /// The queue of a session, if it is long and its client is connected.
    pub fn long_queue(&self, client_id: &str) -> Option<LongQueue> {
        self.0.long_queue(client_id)
    }

    /// The sessions among `sessions` that get a publisher's message by an ordinary subscription; each once.
    pub fn subscribers_among<T>(
        &self,
        sessions: &BTreeMap<ClientId, T>,
        topic: &str,
        publisher: &str,
    ) -> Vec<ClientId> {
        self.0.subscribers_among(sessions, topic, publisher)
    }

    /// The policy in force.
    pub fn queue_policy(&self) -> QueuePolicy {
        self.0.queue_policy()
    }

    /// The name of a session's class, if it has one, and the limits of its queue.
    pub fn queue_limits(&self, client_id: &str) -> (Option<String>, QueueLimits) {
        self.0.queue_limits(client_id)
    }

    /// The messages that were lost to full queues: in the whole shard, and by this session.
    pub fn dropped_messages(&self, client_id: &str) -> (u64, u64) {
        self.0.dropped_messages(client_id)
    }

    /// Begins to read the next messages of a queue from a place on, about as many as a run has. The current connection was sent those
    /// up to `sent_to`. `None` if there is no such session.
    pub fn read_queue(&self, client_id: &str, from: QueuePlace, sent_to: u64) -> Option<QueueRead> {
        self.0.read_queue(client_id, from, sent_to)
    }

    /// The stubs in a queue from number `from` on that a connection can pass over, if it was sent none of them.
    pub fn needless_stubs(&self, client_id: &str, from: u64) -> Vec<u64> {
        self.0.needless_stubs(client_id, from)
    }

    /// How often the cluster was recovered, as far as this shard was told.
    pub fn recoveries(&self) -> u32 {
        self.0.recoveries()
    }

    /// False if a short search shows that no retained message matches `filter`.
    #[doc(hidden)]
    pub fn may_have_retained(&self, filter: &str) -> bool {
        self.0.may_have_retained(filter)
    }

    /// The figures of the shard without the retained messages of the probe, of which each node has one in it.
    pub fn totals_of_clients(&self) -> Totals {
        self.0.totals_of_clients()
    }

    /// Adds the levels that follow `prefix`, which is empty or ends with `/`.
    pub fn retained_levels(&self, prefix: &str, page: &mut LevelPage<RetainedLevel>) {
        self.0.retained_levels(prefix, page);
    }

    /// Visits some of the topics after `after` that match `filter`. Returns the topic after which to continue; `None` at the end.
    pub fn retained_topics(
        &self,
        filter: &str,
        after: Option<&str>,
        visit: impl FnMut(&Arc<str>) -> ControlFlow<()>,
    ) -> Option<Arc<str>> {
        self.0.retained_topics(filter, after, visit)
    }

    /// Searches some sessions from a place on; returns the next place, if there is one. `before` is what other shards have contributed
    /// to `found`, to which a search goes back when the sessions have moved.
    #[doc(hidden)]
    pub fn find_absent(
        &self,
        place: SessionPlace,
        wanted: &AbsentWanted,
        before: &AbsentSessions,
        found: &mut AbsentSessions,
    ) -> Option<SessionPlace> {
        self.0.find_absent(place, wanted, before, found)
    }

    /// Offers some stored sessions from a place on to a ranking; returns the next place, if there is one.
    pub fn rank_sessions(&self, place: SessionPlace, ranking: &mut SessionRanking) -> Option<SessionPlace> {
        self.0.rank_sessions(place, ranking)
    }

    /// The stored session of a client id.
    pub fn listed_session(&self, client_id: &str) -> Option<ListedSession> {
        self.0.listed_session(client_id)
    }

    /// Messages without a member, and messages of shared subscriptions that wait for disconnected clients, starting
    /// after a client id; at most `count`. Also returns the client id after which to continue.
    pub fn unassigned_messages(&self, after: Option<&ClientId>, count: usize) -> (Vec<Unassigned>, Option<ClientId>) {
        self.0.unassigned_messages(after, count)
    }

    /// The places of the wills on a topic whose connections began before an epoch, each once, however many wills share the topic.
    #[doc(hidden)]
    pub fn will_places(&self, topic: WillTopic, before_epoch: u64) -> impl Iterator<Item = WillPlace> {
        self.0.will_places(topic, before_epoch)
    }

    /// The epoch that the next connection gets.
    #[doc(hidden)]
    pub fn next_epoch(&self) -> u64 {
        self.0.next_epoch()
    }

    /// The node that had the connection of a will in flight, if this replica knows it.
    #[doc(hidden)]
    pub fn node_of_will(&self, epoch: u64) -> Option<NodeIncarnation> {
        self.0.node_of_will(epoch)
    }

    /// The limits that were set last.
    #[doc(hidden)]
    pub fn space_limits(&self) -> Option<&Limits> {
        self.0.space_limits()
    }

    /// The quotas in force.
    #[doc(hidden)]
    pub fn quotas(&self) -> &Quotas {
        self.0.quotas()
    }

    /// The limits that were set last for the quota with this index.
    #[doc(hidden)]
    pub fn quota_limits(&self, number: usize) -> Option<&QuotaLimits> {
        self.0.quota_limits(number)
    }

    /// The name of the quota of a session.
    #[doc(hidden)]
    pub fn quota_of_session(&self, client_id: &str) -> Option<&str> {
        self.0.quota_of_session(client_id)
    }

    /// The live bytes of the quota with this index.
    #[doc(hidden)]
    pub fn quota_bytes(&self, number: usize) -> u64 {
        self.0.quota_bytes(number)
    }

    /// The usage of the quota with this index at a time of the cluster's clock; `None` while the shard counts anew.
    #[doc(hidden)]
    pub fn quota_usage(&self, number: usize, now_ms: u64) -> Option<QuotaUsage> {
        self.0.quota_usage(number, now_ms)
    }

    /// The usage at a time of the cluster's clock.
    #[doc(hidden)]
    pub fn usage(&self, now_ms: u64) -> Usage {
        self.0.usage(now_ms)
    }

    /// See [`Usage::live_bytes`].
    #[doc(hidden)]
    pub fn live_bytes(&self) -> u64 {
        self.0.live_bytes()
    }

    /// See [`Usage::session_bytes`].
    #[doc(hidden)]
    pub fn session_bytes(&self) -> u64 {
        self.0.session_bytes()
    }

    /// See [`Usage::garbage_bytes`].
    #[doc(hidden)]
    pub fn garbage_bytes(&self) -> u64 {
        self.0.garbage_bytes()
    }

    /// The live bytes that are in segments. The others are in snapshots.
    #[doc(hidden)]
    pub fn sealed_live_bytes(&self) -> u64 {
        self.0.sealed_live_bytes()
    }

    /// Adds some sessions from a place on to `sizes`; returns the next place, if there is one.
    #[doc(hidden)]
    pub fn measure_sessions(&self, place: SessionPlace, sizes: &mut SessionSizes) -> Option<SessionPlace> {
        self.0.measure_sessions(place, sizes)
    }
}

//! The requests of administrators that the shard host passes to a leader on this node, or sends to a shard as a command.

use std::sync::Arc;

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::{ClientId, ShardId};
use mqtt_model::message::Message;
use mqtt_shard::backup::{CaptureAnswer, CaptureRequest, Failure, RestoreBatch, Restored, ShardPosition};
use mqtt_shard::message_queue::{Change, PartitionId, PartitionStatus, QueueCommand};
use mqtt_shard::users::{UserAnswer, UserCommand, UserQuery};
use mqtt_shard::{Command, Outcome, Page, StoredSession};
use tokio::sync::oneshot;

use super::ShardHost;
use super::admin::Listing;
use super::ports::LocalFuture;

impl ShardHost {
    /// The stored session of a client id, if this node leads its shard.
    pub(crate) fn stored_session(&self, client_id: &str) -> Option<StoredSession> {
        let shard = self.io.shard_of_client(client_id)?;
        self.leaders.with(shard, |leader| leader.read(|state| state.stored_session(client_id)))?
    }

    /// Deletes a session and returns whether it existed. Not answered if this incarnation ends before.
    pub(crate) fn end_session(&self, client_id: ClientId, answer: oneshot::Sender<bool>) {
        let shard = self.io.shard_of_client(&client_id);
        self.origin()
            .administer(shard, Command::DeleteSession { client_id }, answer, |outcome| outcome != Outcome::NotFound);
    }

    /// Lists at most `count` retained messages of all shards that match a filter, after a topic. Not answered if a
    /// shard has no leader.
    pub(crate) fn list_retained(
        &self,
        filter: Arc<str>,
        after: Option<Arc<str>>,
        count: usize,
        answer: oneshot::Sender<Page>,
    ) {
        self.receiver().list_retained(Listing::new(count, answer), filter, after);
    }

    /// Reads a shard if this node leads it, without a confirmation of its leadership. False if it does not.
    pub(crate) fn read_led(&self, shard: ShardId, read: &mut dyn FnMut(&mqtt_shard::Shard)) -> bool {
        self.leaders.with(shard, |leader| leader.read(read)).is_some()
    }

    /// Stores a retained message, or deletes that of its topic if it has no payload; answers once that is so. Unless it `replaces`,
    /// a topic keeps its message, and the answer is false. Not answered if this incarnation ends before, or the shard refuses.
    pub(crate) fn set_retained(&self, message: Message, replaces: bool, answer: oneshot::Sender<bool>) {
        let shard = self.io.shard_of_topic(&message.topic);
        let command =
            if replaces { Command::Retain { message, publisher_epoch: 0 } } else { Command::RetainIfAbsent(message) };
        self.origin().administer(shard, command, answer, |outcome| matches!(outcome, Outcome::Stored(_)));
    }

    /// Changes a partition. Not answered if this incarnation ends before.
    pub(crate) fn change_partition(
        &self,
        shard: Option<ShardId>,
        partition: PartitionId,
        change: Change,
        answer: oneshot::Sender<Outcome>,
    ) {
        let command = Command::MessageQueues(QueueCommand::Change(partition, change));
        self.origin().administer(shard, command, answer, std::convert::identity);
    }

    /// Answers a question about users, if a majority confirms that this node leads their shard.
    pub(crate) fn query_users(&self, shard: ShardId, query: UserQuery) -> LocalFuture<Option<UserAnswer>> {
        if faults::has(Bug::ReadStaleUsers) && matches!(query, UserQuery::Rows(_)) {
            return Box::pin(std::future::ready(
                self.replicas.group(shard).map(|group| group.with(|state| query.answer(state))),
            ));
        }
        let answer = self.leaders.with(shard, |leader| leader.asked_users(query));
        Box::pin(async move { answer?.await })
    }

    /// Changes users. Not answered if this incarnation ends before, or the shard refuses.
    pub(crate) fn change_users(&self, shard: ShardId, command: UserCommand, answer: oneshot::Sender<()>) {
        self.origin().administer(Some(shard), Command::Users(Box::new(command)), answer, drop);
    }

    /// The partitions of the shards that this node leads.
    pub(crate) fn partitions(&self) -> Vec<PartitionStatus> {
        let mut partitions = Vec::new();
        self.leaders.each(|leader| partitions.extend(leader.partitions()));
        partitions
    }

    /// The position of a shard after everything that it has acknowledged, if this node leads it. Pauses or resumes its relays.
    pub(crate) fn position(&self, shard: ShardId, pauses: bool) -> LocalFuture<Option<ShardPosition>> {
        let position = self.leaders.with(shard, |leader| leader.position(pauses));
        Box::pin(async move { position?.await })
    }

    /// Answers a request about this node's captures for a backup.
    pub(crate) fn capture(&self, backup: u64, request: CaptureRequest) -> LocalFuture<Result<CaptureAnswer, Failure>> {
        self.captures.borrow_mut().answer(&self.replicas, backup, request)
    }

    /// Gives a shard records of a backup. Answered once all nodes have their routes; not if this incarnation ends before.
    pub(crate) fn restore(&self, shard: ShardId, batch: RestoreBatch, answer: oneshot::Sender<Option<Restored>>) {
        let restored = |outcome| if let Outcome::Restored(restored) = outcome { Some(restored) } else { None };
        self.origin().administer(Some(shard), Command::Restore(batch), answer, restored);
    }
}

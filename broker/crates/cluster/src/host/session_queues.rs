//! The requests of administrators about the queues of sessions. A node reads only the shards that it leads; it can change any.

use futures_util::future::join_all;
use mqtt_model::identity::{ClientId, ShardId};
use mqtt_shard::{
    AbsentSessions, AbsentWanted, ClientEpoch, Command, ListedSession, Outcome, PeekedMessage, QueuePlace, Removal,
    SessionRanking, SessionRights, SessionsWanted, SharedGroups, Subscribed, Subscribers, SubscriptionChoice,
    Subscriptions, find_absent_subscribers, find_shared_groups, session_rights,
};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::ShardHost;
use super::leader::SessionReader;
use super::suspensions::SuspensionRequest;

/// An administrator's request about the queues of sessions.
#[derive(Debug)]
pub enum SessionRequest {
    /// The first sessions of the shards that this node leads.
    List(SessionsWanted, oneshot::Sender<LedSessions>),
    /// One session, if this node leads its shard; without a confirmation of its leadership.
    Describe(ClientId, oneshot::Sender<Option<ListedSession>>),
    /// Some subscriptions of one session with its user and its read rules, in the same way.
    Rights(ClientId, SubscriptionChoice, oneshot::Sender<Option<SessionRights>>),
    /// Up to so many messages of a session's queue, from a place on.
    Peek(ClientId, QueuePlace, usize, oneshot::Sender<Peek>),
    /// Drops messages from a session's queue.
    Remove(ClientId, Removal, oneshot::Sender<Outcome>),
    /// The shards that this node has searched as their confirmed leader, and their absent sessions.
    FindAbsent(AbsentWanted, oneshot::Sender<(Vec<ShardId>, AbsentSessions)>),
    /// Deletes sessions that such a search has found, unless their clients have returned. The answer is how many it has deleted.
    DeleteAbsent(Vec<ClientEpoch>, oneshot::Sender<usize>),
    /// A request about suspended subscriptions.
    Suspensions(SuspensionRequest),
}

/// The first sessions that one node has found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LedSessions {
    /// The shards that it has searched as their confirmed leader.
    pub shards: Vec<ShardId>,
    /// The sessions with their ranks, in order.
    pub sessions: Vec<(u64, ListedSession)>,
}

/// The result of a look into a queue.
#[derive(Clone, Debug, PartialEq)]
pub enum Peek {
    /// This node does not lead the session's shard, or cannot read the queue now.
    Unknown,
    /// There is no such session.
    NoSession,
    /// Some of its messages.
    Page {
        /// The oldest first.
        messages: Vec<PeekedMessage>,
        /// Others follow them.
        has_more: bool,
        /// Messages in the whole queue.
        queued_messages: usize,
    },
}

impl ShardHost {
    /// Every requester may have gone before its answer. A change is not answered if this incarnation ends before.
    pub(crate) fn serve_session_request(&self, request: SessionRequest) {
        match request {
            SessionRequest::List(wanted, answer) => self.io.deps.tasks.spawn(list(self.readers(), wanted, answer)),
            SessionRequest::FindAbsent(wanted, answer) => {
                self.io.deps.tasks.spawn(find_absent(self.readers(), wanted, answer))
            }
            SessionRequest::DeleteAbsent(sessions, answer) => {
                let delete = |(client_id, epoch): ClientEpoch| {
                    (self.io.shard_of_client(&client_id), Command::DeleteAbsent { client_id, epoch })
                };
                self.count_done(sessions.into_iter().map(delete), |sessions, _| _ = answer.send(sessions));
            }
            SessionRequest::Suspensions(request) => self.serve_suspension_request(request),
            SessionRequest::Describe(client_id, answer) => {
                let read =
                    |shard| self.leaders.with(shard, |leader| leader.read(|state| state.listed_session(&client_id)));
                let _ = answer.send(self.io.shard_of_client(&client_id).and_then(read).flatten());
            }
            SessionRequest::Rights(client_id, choice, answer) => {
                let read = |shard| {
                    self.leaders.with(shard, |leader| leader.read(|state| session_rights(state, &client_id, &choice)))
                };
                let _ = answer.send(self.io.shard_of_client(&client_id).and_then(read).flatten());
            }
            SessionRequest::Peek(client_id, from, count, answer) => {
                let reader = self.io.shard_of_client(&client_id).and_then(|shard| self.reader(shard));
                self.io.deps.tasks.spawn(async move {
                    let peek = match reader {
                        Some(reader) if reader.confirm().await => reader.peek(&client_id, from, count).await,
                        _ => None,
                    };
                    let _ = answer.send(peek.unwrap_or(Peek::Unknown));
                });
            }
            SessionRequest::Remove(client_id, removal, answer) => {
                let shard = self.io.shard_of_client(&client_id);
                self.origin().administer(shard, Command::DropQueued { client_id, removal }, answer, |outcome| outcome);
            }
        }
    }

    /// Lists the subscriptions of absent sessions in the shards that this node leads.
    pub(crate) fn list_absent_subscribers(&self, wanted: Subscriptions, answer: oneshot::Sender<Vec<Subscribed>>) {
        let readers = self.readers();
        self.io.deps.tasks.spawn(async move {
            let mut found = Subscribers::new(&wanted);
            for (_, reader) in readers {
                reader.search(|state, after| find_absent_subscribers(state, &wanted, after, &mut found)).await;
            }
            let _ = answer.send(found.into_list());
        });
    }

    /// Adds the shared subscriptions of persistent sessions in those shards.
    pub(crate) fn list_shared_groups(&self, mut groups: SharedGroups, answer: oneshot::Sender<SharedGroups>) {
        let readers = self.readers();
        self.io.deps.tasks.spawn(async move {
            for (_, reader) in readers {
                reader.search(|state, after| find_shared_groups(state, after, &mut groups)).await;
            }
            let _ = answer.send(groups);
        });
    }

    fn reader(&self, shard: ShardId) -> Option<SessionReader> {
        self.leaders.with(shard, |leader| leader.session_reader())
    }

    /// The readers of the shards that this node leads.
    pub(super) fn readers(&self) -> Vec<(ShardId, SessionReader)> {
        let shards = (0..self.io.deps.directory.shards()).map(ShardId);
        shards.filter_map(|shard| Some((shard, self.reader(shard)?))).collect()
    }

    /// Sends each command to its shard, and answers with the number of those that were done, and of the messages that they name.
    pub(super) fn count_done(
        &self,
        commands: impl Iterator<Item = (Option<ShardId>, Command)>,
        answer: impl FnOnce(usize, u64) + 'static,
    ) {
        let send = |(shard, command)| {
            let (done, outcome) = oneshot::channel();
            self.origin().administer(shard, command, done, |outcome| outcome);
            outcome
        };
        let outcomes: Vec<_> = commands.map(send).collect();
        self.io.deps.tasks.spawn(async move {
            let (mut done, mut messages) = (0, 0);
            for outcome in outcomes {
                match outcome.await {
                    Ok(Outcome::Done) => done += 1,
                    Ok(Outcome::Stored(count)) => (done, messages) = (done + 1, messages + u64::from(count)),
                    Ok(_) => {}
                    // The requester must not take a refusal for the end of its work.
                    Err(_) => return,
                }
            }
            answer(done, messages);
        });
    }
}

/// Searches one shard after the other, so that a turn of the cluster thread has one step at most.
async fn list(led: Vec<(ShardId, SessionReader)>, wanted: SessionsWanted, answer: oneshot::Sender<LedSessions>) {
    let confirmed = join_all(led.iter().map(|(_, reader)| reader.confirm())).await;
    let (mut ranking, mut shards) = (SessionRanking::new(wanted), Vec::new());
    for ((shard, reader), is_confirmed) in led.iter().zip(confirmed) {
        if is_confirmed
            && !answer.is_closed()
            && reader.visit(|state, place| state.rank_sessions(place, &mut ranking)).await
        {
            shards.push(*shard);
        }
    }
    let _ = answer.send(LedSessions { shards, sessions: ranking.into_list() });
}

async fn find_absent(
    led: Vec<(ShardId, SessionReader)>,
    wanted: AbsentWanted,
    answer: oneshot::Sender<(Vec<ShardId>, AbsentSessions)>,
) {
    let confirmed = join_all(led.iter().map(|(_, reader)| reader.confirm())).await;
    let (mut shards, mut found) = (Vec::new(), AbsentSessions::default());
    for ((shard, reader), is_confirmed) in led.iter().zip(confirmed) {
        if is_confirmed && !answer.is_closed() && reader.find_absent(&wanted, &mut found).await {
            shards.push(*shard);
        }
    }
    let _ = answer.send((shards, found));
}

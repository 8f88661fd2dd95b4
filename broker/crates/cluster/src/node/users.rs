//! Stored users and roles, as administrators and logins reach them through any node: `docs/internals/users.md`.
//!
//! `reads` asks the leaders of the shards, `changes` answers a change once it holds everywhere (K20), and `watching` keeps the records
//! of this node's clients up to date.

mod changes;
mod reads;
mod watching;

use std::cell::{Cell, OnceCell};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use mqtt_model::identity::ShardId;
use mqtt_model::users::cache::{HashSamples, UserCache, Watched};
use mqtt_shard::users::{CHANGES_MAX, Change, Key, Outcome, Page, Row, Search};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use crate::node::ClusterNode;
use crate::node::admin::send;
use crate::node::api::ClusterRequest;

/// How long a request may take: enough for an election and the eviction of a node.
const REQUEST_WAIT: Duration = Duration::from_secs(9);
/// The pause before a leader or a member is asked again.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The users and roles of the cluster, from any thread.
#[derive(Clone, Debug)]
pub struct UserStore(mpsc::Sender<ClusterRequest>);

/// Why users were not read or changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UserFailure {
    /// Nothing was done.
    #[error("{why}")]
    Invalid {
        /// The first invalid change.
        index: usize,
        /// Its fault, with the remedy.
        why: String,
    },
    /// A change may still take effect.
    #[error("a shard or a node has not answered; see `mqtt-broker ctl status`, and repeat the request")]
    Unavailable,
}

/// What the functions of [`UserStore`] send to the cluster thread.
#[derive(Debug)]
pub struct UserRequest(Request);

#[derive(Debug)]
enum Request {
    Get(Vec<Key>, Answer<Vec<Option<Row>>>),
    Change(Vec<Change>, Answer<Vec<Outcome>>),
    Search(Search, Answer<Page>),
    Serve(Logins, mpsc::UnboundedReceiver<Lookup>),
}

type Answer<T> = oneshot::Sender<Result<T, UserFailure>>;

/// A record to be read. The sender is dropped if its shard does not answer.
pub type Lookup = (Arc<Watched>, oneshot::Sender<HashSamples>);

/// What the cluster thread knows of this node's logins.
pub struct Logins {
    /// The records that its clients depend on.
    pub cache: Arc<UserCache>,
    /// Whether the sessions of a name outlast the deletion of its stored user, because another source has that user now.
    pub keeps_sessions: Box<dyn Fn(&str) -> bool + Send + Sync>,
}

/// The node's state.
#[derive(Default)]
pub(super) struct Users {
    /// Set if `auth.stored_users` is.
    logins: OnceCell<Logins>,
    watchers: watching::Watchers,
    last_batch: Cell<u64>,
}

impl UserStore {
    /// Asks through the node that takes these requests.
    pub fn new(requests: mpsc::Sender<ClusterRequest>) -> UserStore {
        UserStore(requests)
    }

    /// Reads rows, with every change that was answered before.
    ///
    /// # Errors
    /// If there are too many keys, or a shard does not answer.
    pub async fn get(&self, keys: Vec<Key>) -> Result<Vec<Option<Row>>, UserFailure> {
        check_count(keys.len())?;
        self.ask(|answer| Request::Get(keys, answer)).await
    }

    /// Applies changes in order, each by itself, and returns once they hold on every node (K20).
    ///
    /// # Errors
    /// If one is invalid, or a shard or a node does not answer.
    pub async fn change(&self, changes: Vec<Change>) -> Result<Vec<Outcome>, UserFailure> {
        check_count(changes.len())?;
        for (index, change) in changes.iter().enumerate() {
            change.check().map_err(|why| UserFailure::Invalid { index, why })?;
        }
        self.ask(|answer| Request::Change(changes, answer)).await
    }

    /// Reads a page of records. It may be short although more follow.
    ///
    /// # Errors
    /// If a shard does not answer.
    pub async fn search(&self, search: Search) -> Result<Page, UserFailure> {
        let count = search.count.clamp(1, CHANGES_MAX as u32);
        self.ask(|answer| Request::Search(Search { count, ..search }, answer)).await
    }

    /// Has the node answer the lookups of its logins from now on.
    pub async fn serve(&self, logins: Logins, lookups: mpsc::UnboundedReceiver<Lookup>) {
        // If the cluster thread has ended, the lookups fail.
        let _ = self.0.send(ClusterRequest::Users(UserRequest(Request::Serve(logins, lookups)))).await;
    }

    async fn ask<T>(&self, request: impl FnOnce(Answer<T>) -> Request) -> Result<T, UserFailure> {
        let (answer, answered) = oneshot::channel();
        let request = ClusterRequest::Users(UserRequest(request(answer)));
        in_time(async {
            self.0.send(request).await.map_err(|_| UserFailure::Unavailable)?;
            answered.await.map_err(|_| UserFailure::Unavailable)?
        })
        .await
    }
}

impl ClusterNode {
    pub(super) async fn user_request(&self, UserRequest(request): UserRequest) {
        match request {
            Request::Get(keys, answer) => send(answer, in_time(self.get_users(keys)).await),
            Request::Change(changes, answer) => send(answer, in_time(self.change_users(changes)).await),
            Request::Search(search, answer) => send(answer, in_time(self.search_users(search)).await),
            Request::Serve(logins, lookups) => {
                if self.users.logins.set(logins).is_ok() {
                    self.spawn(|this| this.dispatch_lookups(lookups));
                }
            }
        }
    }
}

impl fmt::Debug for Logins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Logins")
    }
}

fn check_count(count: usize) -> Result<(), UserFailure> {
    if count > CHANGES_MAX {
        let why = format!("the request has {count} records; send at most {CHANGES_MAX} at a time");
        return Err(UserFailure::Invalid { index: CHANGES_MAX, why });
    }
    Ok(())
}

async fn in_time<T>(request: impl Future<Output = Result<T, UserFailure>>) -> Result<T, UserFailure> {
    timeout(REQUEST_WAIT, request).await.unwrap_or(Err(UserFailure::Unavailable))
}

/// Repeats an attempt until it succeeds, for at most `wait`.
async fn retry<T>(wait: Duration, attempt: impl AsyncFn() -> Option<T>) -> Result<T, UserFailure> {
    let attempts = async {
        loop {
            match attempt().await {
                Some(result) => return result,
                None => sleep(RETRY_PAUSE).await,
            }
        }
    };
    timeout(wait, attempts).await.map_err(|_| UserFailure::Unavailable)
}

/// Groups items by their shards, in order.
fn by_shard<T>(items: impl IntoIterator<Item = T>, shard_of: impl Fn(&T) -> ShardId) -> BTreeMap<ShardId, Vec<T>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    items.into_iter().for_each(|item| groups.entry(shard_of(&item)).or_default().push(item));
    groups
}

//! Reads the records that this node's clients depend on: for a login, and again when the change feed of their shard names them.
//!
//! One task for each shard makes all these reads, one batch at a time. So no answer replaces a newer one, and however many strangers try
//! to log in, a shard has one read of this node to answer (K13).

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use mqtt_model::identity::ShardId;
use mqtt_model::users::cache::{UserCache, Watched};
use mqtt_shard::bus::ToWorker;
use mqtt_shard::limits::ANSWER_WITHIN;
use mqtt_shard::users::{CHANGES_MAX, Key, UserAnswer, UserQuery};
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

use super::{Lookup, UserFailure};
use crate::node::ClusterNode;

/// The pause after a batch of reads.
const READ_PAUSE: Duration = Duration::from_millis(5);
/// How often a change feed is read unasked: the node that has made a change may have failed before it told the others.
const FEED_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between two checks whether the workers have reviewed their connections.
const REVIEW_POLL: Duration = Duration::from_millis(2);

/// The shards from which this node has read records.
#[derive(Default)]
pub(super) struct Watchers(RefCell<BTreeMap<ShardId, Rc<Watcher>>>);

struct Watcher {
    /// The logins that may wait for sources bound it.
    lookups: mpsc::UnboundedSender<Lookup>,
    /// All changes up to this position of the feed hold for the connections of this node.
    position: Mutex<u64>,
}

impl ClusterNode {
    pub(super) async fn dispatch_lookups(self: Rc<Self>, mut lookups: mpsc::UnboundedReceiver<Lookup>) {
        while let Some(lookup) = lookups.recv().await {
            self.look_up(lookup);
        }
    }

    /// Applies the changes of a shard to this node's connections, at least up to a position. False if that has to be asked again.
    pub(in crate::node) async fn follow_users(&self, shard: ShardId, wanted: u64) -> bool {
        let watcher = self.users.watchers.0.borrow().get(&shard).cloned();
        let cache = self.users.logins.get().map(|logins| &logins.cache).filter(|cache| !cache.is_empty());
        let Some((watcher, cache)) = watcher.zip(cache) else { return true };
        let Ok(mut position) = timeout(ANSWER_WITHIN, watcher.position.lock()).await else { return false };
        if *position < wanted
            && let Some(reached) = self.apply_feed(cache, shard, *position).await
        {
            *position = reached;
        }
        *position >= wanted
    }

    /// The incarnation has ended. Its sessions are closed, but a login may be under way with a record that has changed since.
    pub(in crate::node) fn invalidate_users(&self) {
        if let Some(logins) = self.users.logins.get() {
            logins.cache.invalidate();
            self.to_all_workers(|| ToWorker::ReviewUsers(Arc::default()));
        }
    }

    fn shard_of_user(&self, key: &Key) -> Option<ShardId> {
        self.control().filter(|control| control.shards > 0).map(|control| key.shard(control.shards))
    }

    fn look_up(&self, lookup: Lookup) {
        let Some(shard) = self.shard_of_user(&lookup.0.key) else { return };
        let mut watchers = self.users.watchers.0.borrow_mut();
        let watcher = watchers.entry(shard).or_insert_with(|| {
            let (lookups, waiting) = mpsc::unbounded_channel();
            self.spawn(|this| this.read_loop(shard, waiting));
            self.spawn(|this| this.feed_loop(shard));
            Rc::new(Watcher { lookups, position: Mutex::new(0) })
        });
        // The task ends only with the node.
        let _ = watcher.lookups.send(lookup);
    }

    async fn read_loop(self: Rc<Self>, shard: ShardId, mut waiting: mpsc::UnboundedReceiver<Lookup>) {
        let mut batch = Vec::new();
        while waiting.recv_many(&mut batch, CHANGES_MAX).await > 0 {
            if timeout(ANSWER_WITHIN, self.read_batch(shard, std::mem::take(&mut batch))).await != Ok(Ok(())) {
                // Those behind the batch would be refused too late (K3).
                (0..waiting.len()).for_each(|_| drop(waiting.try_recv()));
            }
            sleep(READ_PAUSE).await;
        }
    }

    async fn read_batch(&self, shard: ShardId, batch: Vec<Lookup>) -> Result<(), UserFailure> {
        let (mut records, answers): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
        records.sort_by(|left, right| left.key.cmp(&right.key));
        records.dedup_by(|left, right| Arc::ptr_eq(left, right));
        let keys = Vec::from_iter(records.iter().map(|record| record.key.clone()));
        self.user_shards().await?;
        let (rows, samples) = self.read_rows(shard, &keys).await?;
        records.iter().zip(rows).for_each(|(record, row)| record.set(row.map(|row| row.state)));
        answers.into_iter().for_each(|answer| drop(answer.send(samples.clone())));
        Ok(())
    }

    async fn feed_loop(self: Rc<Self>, shard: ShardId) {
        loop {
            sleep(FEED_INTERVAL).await;
            self.follow_users(shard, u64::MAX).await;
        }
    }

    /// Returns the position that is reached.
    async fn apply_feed(&self, cache: &UserCache, shard: ShardId, after: u64) -> Option<u64> {
        // Boxed, since a node answers requests with this function.
        let answer = Box::pin(self.query_users(shard, UserQuery::Changes(after))).await;
        let Ok(UserAnswer::Changes(position, keys)) = answer else { return None };
        let changed = match keys {
            Some(keys) => keys.iter().filter_map(|key| cache.get(key)).collect(),
            None => self.all_watched(cache, shard).await,
        };
        if changed.is_empty() {
            return Some(position);
        }
        let mut is_complete = true;
        for records in changed.chunks(CHANGES_MAX) {
            is_complete = is_complete
                && self.read_again(records.iter().cloned()).await
                && self.read_again(records.iter().flat_map(|record| record.unread_roles())).await;
        }
        // Also if the shard of a role is silent, which must not keep a revoked user connected.
        let receipt = Arc::new(());
        self.to_all_workers(|| ToWorker::ReviewUsers(receipt.clone()));
        while Arc::strong_count(&receipt) > 1 {
            sleep(REVIEW_POLL).await;
        }
        is_complete.then_some(position)
    }

    async fn all_watched(&self, cache: &UserCache, shard: ShardId) -> Vec<Arc<Watched>> {
        let (mut found, mut page) = (Vec::new(), cache.page(None, CHANGES_MAX));
        while let Some(last) = page.last().map(|last| last.key.clone()) {
            found.extend(page.into_iter().filter(|one| self.shard_of_user(&one.key).is_none_or(|own| own == shard)));
            yield_now().await;
            page = cache.page(Some(&last), CHANGES_MAX);
        }
        found
    }

    /// False if a shard has not answered.
    async fn read_again(&self, records: impl Iterator<Item = Arc<Watched>>) -> bool {
        let ask = |record| {
            let (answer, answered) = oneshot::channel();
            self.look_up((record, answer));
            answered
        };
        futures_util::future::try_join_all(records.map(ask)).await.is_ok()
    }
}

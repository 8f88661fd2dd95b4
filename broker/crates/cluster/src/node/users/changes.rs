//! The way of a change: its shard stores it, every member applies it to its connections or is evicted, and the sessions of deleted users
//! end. A repeated request takes all steps again, since the first may have ended after any of them.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::try_join_all;
use mqtt_model::encoding::pieces;
use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::{NodeIncarnation, ShardId};
use mqtt_shard::users::{Applied, Change, Deletion, Key, Outcome, UserAnswer, UserCommand, UserQuery};
use tokio::sync::oneshot;

use super::{REQUEST_WAIT, UserFailure, by_shard, retry};
use crate::control::rpc::{ControlRequest, ControlResponse};
use crate::limits::LIST_BYTES_MAX;
use crate::node::ClusterNode;

/// After this time a member is asked again, unless it was evicted meanwhile.
const MEMBER_WAIT: Duration = Duration::from_secs(2);

/// A change with its index in the request.
type Indexed = (usize, Change);

impl ClusterNode {
    pub(super) async fn change_users(&self, changes: Vec<Change>) -> Result<Vec<Outcome>, UserFailure> {
        let shards = self.user_shards().await?;
        let mut outcomes = vec![Outcome::NotFound; changes.len()];
        let mut left = Vec::from_iter(changes.into_iter().enumerate());
        while !left.is_empty() {
            // A round has each key once, so that a change which has to be repeated is not overtaken.
            let mut keys = BTreeSet::new();
            let round = left.extract_if(.., |(_, change)| keys.insert(change.key.clone()));
            let parts = by_shard(round, |(_, change)| change.key.shard(shards));
            let results = try_join_all(parts.into_iter().map(|(shard, part)| self.change_shard(shard, part))).await?;
            let mut deletions = Vec::new();
            for ((index, change), Applied { outcome, deletion }) in results.into_iter().flatten() {
                deletions.extend(deletion.map(|revision| (revision, change.key.name.clone())));
                match outcome {
                    Some(outcome) => outcomes[index] = outcome,
                    None => left.insert(0, (index, change)),
                }
            }
            self.finish_deletions(deletions, shards).await?;
        }
        Ok(outcomes)
    }

    /// Stores changes in one shard, and waits until they hold for all connections.
    async fn change_shard(&self, shard: ShardId, part: Vec<Indexed>) -> Result<Vec<(Indexed, Applied)>, UserFailure> {
        let (mut results, mut last_position) = (Vec::new(), 0);
        for piece in pieces(part, LIST_BYTES_MAX) {
            self.users.last_batch.update(|last| last + 1);
            let batch = (self.myself(), self.users.last_batch.get());
            let changes = piece.iter().map(|(_, change)| change.clone()).collect();
            self.submit_users(shard, UserCommand::Change { batch, changes, is_store_full: self.log.is_full() }).await?;
            let answer = self.query_users(shard, UserQuery::Results(batch)).await?;
            let UserAnswer::Results(position, Some(applied)) = answer else { return Err(UserFailure::Unavailable) };
            results.extend(piece.into_iter().zip(applied));
            last_position = position;
        }
        let concerns_connections = |((_, change), applied): &(Indexed, Applied)| {
            applied.outcome.is_none_or(|outcome| change.concerns_connections(outcome))
        };
        if results.iter().any(concerns_connections) {
            // A node that joins after this read has yet to read any record.
            let control = retry(REQUEST_WAIT, async || self.confirmed_control().await.ok()).await?;
            try_join_all(control.reachable().map(|member| self.await_member(member.origin, shard, last_position)))
                .await?;
        }
        Ok(results)
    }

    /// Waits until a member has followed the change feed of a shard to this position, or its incarnation has ended with its lease.
    async fn await_member(&self, member: NodeIncarnation, shard: ShardId, position: u64) -> Result<(), UserFailure> {
        let request = ControlRequest::FollowUsers(shard, position);
        retry(REQUEST_WAIT, async || {
            let is_done = !self.current_control()?.reachable().any(|known| known.origin == member)
                || (faults::has(Bug::RevokeLocally) && member != self.myself())
                || self.ask_node(member.node, &request, MEMBER_WAIT).await? == ControlResponse::FollowedUsers(true);
            is_done.then_some(())
        })
        .await
    }

    async fn finish_deletions(&self, deletions: Vec<Deletion>, shards: u16) -> Result<(), UserFailure> {
        let keeps_sessions = |name: &str| self.users.logins.get().is_some_and(|logins| (logins.keeps_sessions)(name));
        let owners = Vec::from_iter(deletions.iter().filter(|(_, name)| !keeps_sessions(name)).cloned());
        if !owners.is_empty() {
            let end = |shard| self.submit_users(ShardId(shard), UserCommand::EndSessions(owners.clone()));
            try_join_all((0..shards).map(end)).await?;
        }
        let parts = by_shard(deletions, |(_, name)| Key::user(name.clone()).shard(shards));
        let finish = |(shard, part)| self.submit_users(shard, UserCommand::FinishDeletions(part));
        try_join_all(parts.into_iter().map(finish)).await.map(drop)
    }

    async fn submit_users(&self, shard: ShardId, command: UserCommand) -> Result<(), UserFailure> {
        let (answer, answered) = oneshot::channel();
        self.host().change_users(shard, command, answer);
        answered.await.map_err(|_| UserFailure::Unavailable)
    }
}

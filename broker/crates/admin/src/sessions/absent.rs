//! Sessions whose clients stay away: `/api/v1/absent-sessions` counts and deletes them, and `sessions.absence_seconds_max` has each node
//! delete those of the shards that it leads.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::extract::{Query, State};
use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json};
use mqtt_admin_api::sessions::{self, AbsentQuery, Deleted};
use mqtt_cluster::node::api::SessionRequest;
use mqtt_model::identity::ShardId;
use mqtt_shard::{AbsentSessions, AbsentWanted};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::{MemberQuestion, ask_host, ask_leaders};
use crate::audit_notes::Audited;
use crate::limits::PATTERN_LENGTH_MAX;
use crate::{Answer, Parameters, Shared, SharedState, bad_request, unavailable};

/// Client ids that a count names.
const EXAMPLES_MAX: usize = 5;
/// A node searches so often within the longest absence, within the following bounds.
const SEARCHES_PER_ABSENCE: u32 = 20;
const SEARCH_INTERVAL_MIN: Duration = Duration::from_secs(1);
const SEARCH_INTERVAL_MAX: Duration = Duration::from_secs(60);

/// What one node has found.
#[derive(Serialize, Deserialize)]
pub(super) struct Found {
    shards: Vec<ShardId>,
    sessions: AbsentSessions,
}

pub(super) async fn count(
    State(shared): SharedState,
    query: Parameters<AbsentQuery>,
) -> Answer<sessions::AbsentSessions> {
    let (wanted, as_of) = read_selection(&shared, query)?;
    let found = find_everywhere(&shared, AbsentWanted { counts_all: true, ..wanted }).await?;
    let sum = |figure: fn(&AbsentSessions) -> usize| found.iter().map(figure).sum::<usize>();
    let mut examples: Vec<_> =
        found.iter().flat_map(|part| &part.batch).map(|(client_id, _)| client_id.to_string()).collect();
    examples.sort();
    examples.truncate(EXAMPLES_MAX);
    Ok(Json(sessions::AbsentSessions {
        count: sum(|part| part.count),
        queued_messages: sum(|part| part.queued_messages),
        queued_bytes: sum(|part| part.queued_bytes),
        examples,
        as_of,
    }))
}

pub(super) async fn delete(State(shared): SharedState, query: Parameters<AbsentQuery>) -> Result<Response, Response> {
    let found = find_everywhere(&shared, read_selection(&shared, query)?.0).await?;
    let more = found.iter().any(AbsentSessions::is_batch_full);
    let batch = found.into_iter().flat_map(|part| part.batch).collect();
    let deleted = ask_host(&shared, |answer| SessionRequest::DeleteAbsent(batch, answer)).await?;
    let action = Audited(format!("deleted {deleted} of the absent sessions"));
    Ok((Extension(action), Json(Deleted { deleted, more })).into_response())
}

/// Enforces `sessions.absence_seconds_max` until the process ends.
pub(crate) async fn end_abandoned(shared: Arc<Shared>) {
    let mut searched_at = Instant::now();
    loop {
        sleep(SEARCH_INTERVAL_MIN).await;
        let Some(absence) = absence_max(&shared) else { continue };
        if searched_at.elapsed() < (absence / SEARCHES_PER_ABSENCE).min(SEARCH_INTERVAL_MAX) {
            continue;
        }
        let mut sessions = 0;
        while let Some(deleted @ 1..) = delete_abandoned(&shared).await {
            sessions += deleted;
        }
        searched_at = Instant::now();
        if sessions > 0 {
            let absence_seconds_max = absence.as_secs();
            tracing::info!(sessions, absence_seconds_max, "ended sessions whose clients were away for too long");
        }
    }
}

/// The setting, while this node can enforce it.
fn absence_max(shared: &Shared) -> Option<Duration> {
    let (seconds, status) =
        (shared.node.absence_seconds_max.load(Ordering::Relaxed), shared.node.cluster.status.borrow());
    let can_enforce = status.serving && !status.restoring;
    (seconds > 0 && can_enforce).then(|| Duration::from_secs(seconds.into()))
}

/// Deletes one batch. After a failure, the next search finds the same sessions.
async fn delete_abandoned(shared: &Shared) -> Option<usize> {
    let left_before_ms = shared.node.clock.cluster_ms().saturating_sub(absence_max(shared)?.as_millis() as u64);
    let found = find(shared, AbsentWanted { left_before_ms, client_id: "*".into(), counts_all: false }).await.ok()?;
    ask_host(shared, |answer| SessionRequest::DeleteAbsent(found.sessions.batch, answer)).await.ok()
}

/// Searches the shards that this node leads.
pub(super) async fn find(shared: &Shared, wanted: AbsentWanted) -> Result<Found, Response> {
    let (shards, sessions) = ask_host(shared, |answer| SessionRequest::FindAbsent(wanted, answer)).await?;
    Ok(Found { shards, sessions })
}

/// Fails unless each shard was searched once: a count that is too low would mislead whoever confirms it.
async fn find_everywhere(shared: &Arc<Shared>, wanted: AbsentWanted) -> Result<Vec<AbsentSessions>, Response> {
    let shards = shared.node.cluster.status.borrow().shards;
    let parts: Vec<Found> = ask_leaders(shared, MemberQuestion::Absent(wanted)).await?;
    let mut searched: Vec<u16> = parts.iter().flat_map(|part| &part.shards).map(|shard| shard.0).collect();
    searched.sort_unstable();
    if shards == 0 || !searched.into_iter().eq(0..shards) {
        let what = "the leader of a shard has not answered, and nothing is changed; try again, or see in `mqtt-broker ctl status` \
                    which nodes to start";
        return Err(unavailable(what));
    }
    Ok(parts.into_iter().map(|part| part.sessions).collect())
}

/// The search that a query asks for, and the cluster time at which it measures absences.
fn read_selection(shared: &Shared, query: Parameters<AbsentQuery>) -> Result<(AbsentWanted, u64), Response> {
    let fits = |pattern: &String| (1..=PATTERN_LENGTH_MAX).contains(&pattern.chars().count());
    let Some(Query(selection)) = query.ok().filter(|query| query.client_id.as_ref().is_none_or(fits)) else {
        let what = format!(
            "write ?absent_seconds=N, and optionally &client_id=PATTERN, of 1 to {PATTERN_LENGTH_MAX} characters with * for any text, \
             and the &as_of=N of a count"
        );
        return Err(bad_request(&what));
    };
    let as_of = selection.as_of.unwrap_or(u64::MAX).min(shared.node.clock.cluster_ms());
    let left_before_ms = as_of.saturating_sub(u64::from(selection.absent_seconds) * 1000);
    let client_id = selection.client_id.unwrap_or_else(|| "*".into());
    Ok((AbsentWanted { left_before_ms, client_id, counts_all: false }, as_of))
}

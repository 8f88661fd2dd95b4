//! `GET /api/v1/retained-count` and `DELETE /api/v1/retained`: count and delete the retained messages that match a filter.
//!
//! The leaders of the shards search, and send no payloads. The probe's messages never match: it would report them as lost.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Query, State};
use axum::response::{IntoResponse as _, Response};
use futures_util::future::join_all;
use mqtt_admin_api::retained::{CountQuery, Matching, RetainedCount};
use mqtt_admin_api::sessions::Deleted;
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_cluster::node::retained::{RetainedSearch, Searched};
use mqtt_model::identity::ShardId;
use mqtt_shard::RetainedPosition;
use tokio::time::{Instant, sleep, timeout};

use super::{everything, plain};
use crate::audit_notes::Audited;
use crate::limits::{RETAINED_DELETE_TIME, RETAINED_DELETES_MAX, RETAINED_REQUEST_WAIT, RETAINED_SEARCH_WAIT};
use crate::members::ask_cluster;
use crate::topics::{MemberQuestion, ask_nodes};
use crate::{Parameters, Shared, SharedState, bad_request, unavailable};

/// The pause before shards are asked again that have no leader.
const LEADER_PAUSE: Duration = Duration::from_millis(100);

const NO_ANSWER: &str = "a shard has not answered in time; see `mqtt-broker ctl status`, and try again";
const NO_MAJORITY: &str =
    "this node is not in touch with a majority of the cluster; `mqtt-broker ctl status` says which nodes to start";

pub(super) async fn count(State(shared): SharedState, wanted: Parameters<CountQuery>) -> Response {
    let filter = wanted.ok().map(|Query(wanted)| wanted.filter.unwrap_or_else(everything));
    let Some(filter) = filter.filter(|filter| plain(filter)) else {
        return bad_request("write ?filter=FILTER, with a percent-encoded topic filter: # is %23");
    };
    let mut search = Search::new(&shared, filter, false);
    let counted = async {
        let mut count = 0;
        loop {
            count += search.advance().await?.iter().map(|searched| searched.count).sum::<u64>();
            if search.has_ended() {
                return Ok(count);
            }
        }
    };
    match timeout(RETAINED_REQUEST_WAIT, counted).await.unwrap_or_else(|_| Err(NO_ANSWER.to_owned())) {
        Ok(count) => Json(RetainedCount { count }).into_response(),
        Err(why) => unavailable(&format!("the number of retained messages is unknown: {why}")),
    }
}

/// Deletes for a while. Subscribers are not told.
pub(super) async fn end(State(shared): SharedState, wanted: Parameters<Matching>) -> Response {
    let Some(filter) = wanted.ok().map(|Query(wanted)| wanted.filter).filter(|filter| plain(filter)) else {
        let what = "say which retained messages to delete: write ?filter=FILTER, with a percent-encoded topic filter: # is %23";
        return bad_request(what);
    };
    let (mut search, mut deleted) = (Search::new(&shared, filter, true), 0);
    let ended = timeout(RETAINED_REQUEST_WAIT, delete_some(&mut search, &mut deleted)).await;
    let mut response = match ended.unwrap_or_else(|_| Err(NO_ANSWER.to_owned())) {
        Ok(more) => Json(Deleted { deleted, more }).into_response(),
        Err(why) => {
            let what = format!("at least {deleted} retained messages are deleted, and others may be left: {why}");
            unavailable(&what)
        }
    };
    response.extensions_mut().insert(Audited(format!("deleted {deleted} retained messages")));
    response
}

/// Counts the confirmed deletions in `deleted`. Returns whether more may be left.
async fn delete_some(search: &mut Search<'_>, deleted: &mut usize) -> Result<bool, String> {
    loop {
        let mut topics = Vec::new();
        for searched in search.advance().await? {
            topics.extend(searched.topics);
        }
        for batch in topics.chunks(RETAINED_DELETES_MAX) {
            let mut deletions = Vec::new();
            for topic in batch {
                deletions.push(delete(search.shared, topic));
            }
            let confirmed = join_all(deletions).await.into_iter().filter(|is_confirmed| *is_confirmed).count();
            *deleted += confirmed;
            if confirmed < batch.len() {
                return Err(NO_ANSWER.to_owned());
            }
            // The next request finds the rest again.
            if search.begun.elapsed() >= RETAINED_DELETE_TIME {
                return Ok(true);
            }
        }
        if search.has_ended() {
            return Ok(false);
        }
    }
}

async fn delete(shared: &Shared, topic: &str) -> bool {
    ask_cluster(shared, |answer| ClusterRequest::DeleteRetained { topic: topic.to_owned(), answer }).await.is_ok()
}

/// One pass through all shards.
pub(crate) struct Search<'s> {
    shared: &'s Arc<Shared>,
    filter: String,
    wants_topics: bool,
    /// The shards that are left, each with the topic after which to continue.
    places: BTreeMap<ShardId, Option<Arc<str>>>,
    begun: Instant,
}

impl Search<'_> {
    pub(crate) fn new(shared: &Arc<Shared>, filter: String, wants_topics: bool) -> Search<'_> {
        let places = (0..shared.node.cluster.status.borrow().shards).map(|shard| (ShardId(shard), None)).collect();
        Search { shared, filter, wants_topics, places, begun: Instant::now() }
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.places.is_empty()
    }

    /// Has all nodes search for a moment; waits for a leader if need be. The error says why there is no answer.
    pub(crate) async fn advance(&mut self) -> Result<Vec<Searched>, String> {
        let seconds = RETAINED_SEARCH_WAIT.as_secs();
        if self.begun.elapsed() >= RETAINED_SEARCH_WAIT {
            return Err(format!("the search has not ended within {seconds} s; try again, or give a narrower filter"));
        }
        loop {
            let places = self.places.iter().map(|(&shard, after)| RetainedPosition { shard, after: after.clone() });
            let search = RetainedSearch {
                filter: self.filter.clone(),
                places: places.collect(),
                wants_topics: self.wants_topics,
            };
            let Ok((answers, _)) = ask_nodes::<Vec<Searched>>(self.shared, MemberQuestion::Retained(search)).await
            else {
                let is_serving = self.shared.node.cluster.status.borrow().serving;
                return Err(if is_serving { NO_ANSWER } else { NO_MAJORITY }.to_owned());
            };
            // While a leadership moves, two nodes may answer for a shard.
            let found: BTreeMap<ShardId, Searched> =
                answers.into_iter().flatten().map(|searched| (searched.shard, searched)).collect();
            for (shard, searched) in &found {
                match &searched.after {
                    Some(after) => self.places.insert(*shard, Some(after.clone())),
                    None => self.places.remove(shard),
                };
            }
            if !found.is_empty() {
                return Ok(found.into_values().collect());
            }
            if self.begun.elapsed() >= RETAINED_SEARCH_WAIT {
                let silent: Vec<String> = self.places.keys().map(|shard| shard.0.to_string()).collect();
                return Err(format!(
                    "no leader of shard {} has answered within {seconds} s; see `mqtt-broker ctl status`, and try again",
                    silent.join(", ")
                ));
            }
            sleep(LEADER_PAUSE).await;
        }
    }
}

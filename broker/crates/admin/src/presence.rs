//! `/api/v1/presence` and `/api/v1/presence-count`: the retained states of clients, from the leaders of their shards.

use std::sync::Arc;

use axum::extract::{Query, State};
use axum::response::Response;
use axum::routing::get;
use axum::{Json, Router};
use mqtt_admin_api::presence::{Presence, PresenceCount, PresencePage, PresenceQuery, PresenceState};
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_cluster::node::retained::RetainedRequest;
use mqtt_model::identity::ShardId;
use mqtt_model::presence::topic;
use mqtt_shard::presence::{self, Listing, Payload, Wanted};
use serde::{Deserialize, Serialize};

use crate::limits::ADMIN_PAGE_MAX;
use crate::members::{List, Part, Question, ask_cluster, gather, join_leaders};
use crate::pages::size;
use crate::{Answer, Parameters, Shared, SharedState, bad_request, unavailable, walks};

pub(super) fn routes() -> Router<Arc<Shared>> {
    Router::new().route("/presence", get(list)).route("/presence-count", get(count))
}

/// What one node has found.
#[derive(Serialize, Deserialize)]
struct Found {
    shards: Vec<ShardId>,
    listing: Listing,
}

async fn list(State(shared): SharedState, query: Parameters<PresenceQuery>) -> Answer<PresencePage> {
    let query = query.ok().filter(|query| query.state != Some(PresenceState::Unknown));
    let Some((limit, query)) = query.and_then(|Query(query)| Some((size(query.limit)?, query))) else {
        let what = format!(
            "write ?state=STATE&search=TEXT&after=NEXT&limit=N, with online or offline, and a limit from 1 to {ADMIN_PAGE_MAX}"
        );
        return Err(bad_request(&what));
    };
    let state = query.state.map(|state| match state {
        PresenceState::Online => presence::State::Online,
        _ => presence::State::Offline,
    });
    let after = if query.after.is_empty() { String::new() } else { topic(&query.after) };
    let list = format!("{state:?} {}", query.search);
    let page = walks::Wanted { list, place: &place, after: &after, count: limit };
    let (shared, count) = (&shared, limit + 1);
    let read = |after: String| async move {
        let wanted =
            Wanted { state, search: query.search, after: (!after.is_empty()).then(|| after.into()), limit: count };
        let found = find(shared, wanted).await?.into_iter();
        let found = found.map(|Found { shards, listing }| (shards, listing.states.into_values().collect()));
        join_leaders(shared, found, count, place).ok_or_else(unknown)
    };
    let mut found = page.gather(shared, read).await?;
    found.next = found.next.and(found.items.last()).map(|last| last.client_id.to_string());
    Ok(found.page(shown))
}

async fn count(State(shared): SharedState) -> Answer<PresenceCount> {
    let found = find(&shared, Wanted::default()).await?;
    let mut shards = Vec::from_iter(found.iter().flat_map(|part| &part.shards).map(|shard| shard.0));
    shards.sort_unstable();
    // A shard whose leadership moves may be there twice.
    if shards.is_empty() || !shards.into_iter().eq(0..shared.node.cluster.status.borrow().shards) {
        return Err(unknown());
    }
    let sum = |count: fn(&Listing) -> u64| found.iter().map(|part| count(&part.listing)).sum();
    Ok(Json(PresenceCount { online: sum(|listing| listing.online), offline: sum(|listing| listing.offline) }))
}

/// Searches the shards that this node leads.
impl Question for Wanted {
    const NAME: &str = "presence";

    async fn answer(self, shared: &Arc<Shared>) -> Result<Part, Response> {
        let shards = shared.node.cluster.status.borrow().shards;
        let ask = |answer| ClusterRequest::LedRetained(RetainedRequest::Presence { wanted: self, shards, answer });
        let (listing, shards) = ask_cluster(shared, ask).await?;
        Ok(Part::of(vec![Found { shards, listing }], 1))
    }
}

async fn find(shared: &Arc<Shared>, wanted: Wanted) -> Result<Vec<Found>, Response> {
    Ok(gather(shared, wanted, usize::MAX, List::unordered()).await?.items)
}

fn place(state: &Payload) -> String {
    topic(&state.client_id)
}

fn unknown() -> Response {
    let what = "the presence is unknown: the leader of a shard has not answered; try again, or see in `mqtt-broker ctl status` \
                which nodes to start";
    unavailable(what)
}

fn shown(payload: Payload) -> Presence {
    let text = |text: Option<Arc<str>>| text.as_deref().map(str::to_owned);
    Presence {
        client_id: payload.client_id.to_string(),
        state: match payload.state {
            presence::State::Online => PresenceState::Online,
            presence::State::Offline => PresenceState::Offline,
        },
        since_ms: payload.time_ms().unwrap_or_default(),
        reason: payload.reason,
        detail: text(payload.detail),
        user: text(payload.user),
        address: text(payload.address),
    }
}

//! `/api/v1/presence` and `/api/v1/presence-count`: the retained states of clients, from the leaders of their shards.

use std::sync::Arc;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::StatusCode;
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
use crate::members::{List, Part, Question, ask_cluster, gather};
use crate::pages::size;
use crate::{Shared, refuse};

pub(super) fn routes() -> Router<Arc<Shared>> {
    Router::new().route("/presence", get(list)).route("/presence-count", get(count))
}

/// What one node or all have found.
#[derive(Default, Serialize, Deserialize)]
struct Found {
    /// A shard whose leadership moves may be here twice.
    shards: Vec<ShardId>,
    listing: Listing,
}

async fn list(
    State(shared): State<Arc<Shared>>,
    query: Result<Query<PresenceQuery>, QueryRejection>,
) -> Result<Json<PresencePage>, Response> {
    let query = query.ok().filter(|query| query.state != Some(PresenceState::Unknown));
    let Some((limit, query)) = query.and_then(|Query(query)| Some((size(query.limit)?, query))) else {
        let what = format!(
            "write ?state=STATE&search=TEXT&after=NEXT&limit=N, with online or offline, and a limit from 1 to {ADMIN_PAGE_MAX}"
        );
        return Err(refuse(StatusCode::BAD_REQUEST, &what));
    };
    let state = query.state.map(|state| match state {
        PresenceState::Online => presence::State::Online,
        _ => presence::State::Offline,
    });
    let after = (!query.after.is_empty()).then(|| topic(&query.after).into());
    let Found { shards, listing } =
        find(&shared, Wanted { state, search: query.search, after, limit: limit + 1 }).await?;
    let has_more = listing.states.len() > limit;
    let clients: Vec<Presence> = listing.states.into_values().take(limit).map(shown).collect();
    let next = clients.last().filter(|_| has_more).map(|last| last.client_id.clone());
    let missing = all_shards(&shared).filter(|shard| !shards.contains(shard));
    Ok(Json(PresencePage { clients, next, missing: missing.map(|shard| format!("shard {}", shard.0)).collect() }))
}

async fn count(State(shared): State<Arc<Shared>>) -> Result<Json<PresenceCount>, Response> {
    let Found { mut shards, listing } = find(&shared, Wanted::default()).await?;
    shards.sort_unstable();
    if !shards.into_iter().eq(all_shards(&shared)) {
        return Err(unknown());
    }
    Ok(Json(PresenceCount { online: listing.online, offline: listing.offline }))
}

/// Searches the shards that this node leads.
impl Question for Wanted {
    const NAME: &str = "presence";

    async fn answer(self, shared: &Arc<Shared>) -> Result<Part, Response> {
        let (limit, shards) = (self.limit, shared.node.cluster.status.borrow().shards);
        let ask = |answer| ClusterRequest::LedRetained(RetainedRequest::Presence { wanted: self, shards, answer });
        let mut found = Found::default();
        for (shard, listing) in ask_cluster(shared, ask).await? {
            found.shards.push(shard);
            found.listing.merge(listing, limit);
        }
        Ok(Part::of(vec![found], 1))
    }
}

/// Asks all nodes, and fails if no shard has answered.
async fn find(shared: &Arc<Shared>, wanted: Wanted) -> Result<Found, Response> {
    let (limit, mut all) = (wanted.limit, Found::default());
    for part in gather::<Found>(shared, wanted, usize::MAX, List::unordered()).await?.items {
        all.shards.extend(part.shards);
        all.listing.merge(part.listing, limit);
    }
    if all.shards.is_empty() { Err(unknown()) } else { Ok(all) }
}

fn all_shards(shared: &Shared) -> impl Iterator<Item = ShardId> {
    (0..shared.node.cluster.status.borrow().shards).map(ShardId)
}

fn unknown() -> Response {
    let what = "the presence is unknown: the leader of a shard has not answered; try again, or see in `mqtt-broker ctl status` \
                which nodes to start";
    refuse(StatusCode::SERVICE_UNAVAILABLE, what)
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

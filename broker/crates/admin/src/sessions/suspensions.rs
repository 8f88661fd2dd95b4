//! `/api/v1/suspensions`: lists the suspended subscriptions, and ends those of a session or of a user.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use mqtt_admin_api::suspensions::{Suspension, SuspensionPage, SuspensionQuery, SuspensionsEnded, SuspensionsOf};
use mqtt_cluster::node::api::{LedSuspensions, SessionRequest, SuspensionRequest, SuspensionsWanted};
use mqtt_model::identity::{ClientId, ShardId};
use mqtt_shard::SuspendedSubscription;
use tokio::sync::oneshot;

use super::{MemberQuestion, ask_host, ask_leaders};
use crate::audit_notes::Audited;
use crate::limits::ADMIN_PAGE_MAX;
use crate::pages::size;
use crate::{Shared, refuse};

/// Stands between the client id and the filter in a `next`. Neither may contain it.
const SEPARATOR: char = '\0';

pub(super) async fn list(
    State(shared): State<Arc<Shared>>,
    query: Result<Query<SuspensionQuery>, QueryRejection>,
) -> Result<Json<SuspensionPage>, Response> {
    let query = query.ok().and_then(|Query(query)| Some((size(query.limit)?, query)));
    let Some((count, SuspensionQuery { client_id, user, after, .. })) = query else {
        let what = format!("write ?client_id=ID&user=NAME&after=NEXT&limit=N, with a limit from 1 to {ADMIN_PAGE_MAX}");
        return Err(refuse(StatusCode::BAD_REQUEST, &what));
    };
    let (after_client_id, after_filter) = after.split_once(SEPARATOR).unwrap_or((&after, ""));
    let after = (after_client_id.to_owned(), after_filter.to_owned());
    Ok(Json(find(&shared, SuspensionsWanted { client_id, user, after, count }).await?))
}

pub(super) async fn end(
    State(shared): State<Arc<Shared>>,
    query: Result<Query<SuspensionsOf>, QueryRejection>,
) -> Result<Response, Response> {
    let query = query.ok().filter(|of| of.client_id.is_some() || of.user.is_some());
    let Some(Query(SuspensionsOf { client_id, user })) = query else {
        let what = "write ?client_id=ID or ?user=NAME; GET /api/v1/suspensions lists the suspended subscriptions";
        return Err(refuse(StatusCode::BAD_REQUEST, what));
    };
    let is_one_session = client_id.is_some();
    // A session may have messages set aside without a suspension, for a topic that only a removed subscription could read.
    let named = client_id.as_deref().filter(|_| user.is_none()).map(ClientId::from);
    let page =
        find(&shared, SuspensionsWanted { client_id, user, count: ADMIN_PAGE_MAX, ..Default::default() }).await?;
    let is_complete = page.missing.is_empty() || (is_one_session && !page.suspensions.is_empty());
    if !is_complete {
        let what = "the leader of a shard has not answered, and nothing is changed; try again, or see in `mqtt-broker ctl status` \
                    which nodes to start";
        return Err(refuse(StatusCode::SERVICE_UNAVAILABLE, what));
    }
    let mut client_ids =
        Vec::from_iter(page.suspensions.iter().map(|one| ClientId::from(one.client_id.as_str())).chain(named));
    client_ids.dedup();
    let (sessions, messages) =
        ask_about_suspensions(&shared, |answer| SuspensionRequest::End(client_ids, answer)).await?;
    let mut response = Json(SuspensionsEnded { sessions, messages, more: page.next.is_some() }).into_response();
    response.extensions_mut().insert(Audited(format!("{sessions} of the sessions had some")));
    Ok(response)
}

/// Sends a request to this node's cluster thread.
pub(crate) async fn ask_about_suspensions<T>(
    shared: &Shared,
    request: impl FnOnce(oneshot::Sender<T>) -> SuspensionRequest,
) -> Result<T, Response> {
    ask_host(shared, |answer| SessionRequest::Suspensions(request(answer))).await
}

/// For each of these sessions that has suspended subscriptions and is led by this node, their number and the oldest.
pub(super) async fn of_sessions(
    shared: &Shared,
    client_ids: Vec<ClientId>,
) -> Result<Vec<(usize, Suspension)>, Response> {
    let found = ask_about_suspensions(shared, |answer| SuspensionRequest::OfSessions(client_ids, answer)).await?;
    Ok(found.into_iter().map(|(count, oldest)| (count, shown(shared, oldest))).collect())
}

async fn find(shared: &Arc<Shared>, wanted: SuspensionsWanted) -> Result<SuspensionPage, Response> {
    let shards = shared.node.cluster.status.borrow().shards;
    let limit = wanted.count;
    let question = MemberQuestion::Suspensions(SuspensionsWanted { count: limit + 1, ..wanted });
    let parts: Vec<LedSuspensions> = ask_leaders(shared, question).await?;
    let searched: BTreeSet<ShardId> = parts.iter().flat_map(|part| &part.shards).copied().collect();
    if searched.is_empty() {
        let what = "the suspended subscriptions are unknown, because no shard has a leader that a majority confirms; \
                    `mqtt-broker ctl status` shows which nodes to start";
        return Err(refuse(StatusCode::SERVICE_UNAVAILABLE, what));
    }
    let missing =
        (0..shards).filter(|shard| !searched.contains(&ShardId(*shard))).map(|shard| format!("shard {shard}"));
    let mut found = Vec::from_iter(parts.into_iter().flat_map(|part| part.suspensions));
    found.sort_by_cached_key(place);
    // A shard may have changed its leader during the search.
    found.dedup_by_key(|one| place(one));
    let next = (found.len() > limit).then(|| place(&found[limit - 1]));
    let suspensions = found.into_iter().take(limit).map(|one| shown(shared, one)).collect();
    Ok(SuspensionPage { suspensions, next, missing: missing.collect() })
}

fn place(one: &SuspendedSubscription) -> String {
    format!("{}{SEPARATOR}{}", one.client_id, one.filter)
}

fn shown(shared: &Shared, one: SuspendedSubscription) -> Suspension {
    let clock = &shared.node.clock;
    Suspension {
        client_id: one.client_id.to_string(),
        user: one.user.map(|user| user.to_string()),
        filter: one.filter.to_string(),
        why: one.why.to_string(),
        partial: one.is_partial,
        connected: one.is_connected,
        since_ms: clock.wall_at_ms(one.since_ms),
        ends_at_ms: one.ends_at_ms.map(|at_ms| clock.wall_at_ms(at_ms)),
        queued_messages: one.queued_messages,
        withheld_messages: one.withheld_messages,
        stopped: one.has_stopped,
    }
}

//! `/api/v1/suspensions`: lists the suspended subscriptions, and ends those of a session or of a user.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use axum::response::{IntoResponse as _, Response};
use mqtt_admin_api::suspensions::{Suspension, SuspensionPage, SuspensionQuery, SuspensionsEnded, SuspensionsOf};
use mqtt_cluster::node::api::{LedSuspensions, SessionRequest, SuspensionRequest, SuspensionsWanted};
use mqtt_model::identity::ClientId;
use mqtt_shard::SuspendedSubscription;
use tokio::sync::oneshot;

use super::{MemberQuestion, ask_host, ask_leaders};
use crate::audit_notes::Audited;
use crate::limits::ADMIN_PAGE_MAX;
use crate::members::join_leaders;
use crate::pages::size;
use crate::walks::{IN_STEPS, Stretch, Wanted};
use crate::{Answer, Parameters, Shared, SharedState, bad_request, unavailable};

/// Stands between the client id and the filter in a `next`. Neither may contain it.
const SEPARATOR: char = '\0';

pub(super) async fn list(State(shared): SharedState, query: Parameters<SuspensionQuery>) -> Answer<SuspensionPage> {
    let query = query.ok().and_then(|Query(query)| Some((size(query.limit)?, query)));
    let Some((count, SuspensionQuery { client_id, user, after, .. })) = query else {
        let what = format!("write ?client_id=ID&user=NAME&after=NEXT&limit=N, with a limit from 1 to {ADMIN_PAGE_MAX}");
        return Err(bad_request(&what));
    };
    find(&shared, SuspensionsOf { client_id, user }, &after, count).await
}

pub(super) async fn end(State(shared): SharedState, query: Parameters<SuspensionsOf>) -> Result<Response, Response> {
    let query = query.ok().filter(|of| of.client_id.is_some() || of.user.is_some());
    let Some(Query(SuspensionsOf { client_id, user })) = query else {
        let what = "write ?client_id=ID or ?user=NAME; GET /api/v1/suspensions lists the suspended subscriptions";
        return Err(bad_request(what));
    };
    let is_one_session = client_id.is_some();
    // A session may have messages set aside without a suspension, for a topic that only a removed subscription could read.
    let named = client_id.as_deref().filter(|_| user.is_none()).map(ClientId::from);
    let Json(page) = find(&shared, SuspensionsOf { client_id, user }, "", ADMIN_PAGE_MAX).await?;
    let is_complete = page.missing.is_empty() || (is_one_session && !page.suspensions.is_empty());
    if !is_complete {
        let what = "the leader of a shard has not answered, and nothing is changed; try again, or see in `mqtt-broker ctl status` \
                    which nodes to start";
        return Err(unavailable(what));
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

/// Searches the shards that this node leads.
pub(super) async fn of_node(shared: &Shared, wanted: SuspensionsWanted) -> Result<LedSuspensions, Response> {
    let (list, after) = (
        format!("{:?}", (&wanted.client_id, &wanted.user)),
        format!("{}{SEPARATOR}{}", wanted.after.0, wanted.after.1),
    );
    let page = Wanted { list, place: &place, after: &after, count: wanted.count };
    let read = |count| async move {
        let ask = |answer| SuspensionRequest::List(SuspensionsWanted { count, ..wanted }, answer);
        let led = ask_about_suspensions(shared, ask).await?;
        Ok(Stretch::of(led.suspensions, count).with(led.shards))
    };
    let Stretch { items, about: shards, .. } = page.read_ahead(shared, IN_STEPS, read).await?;
    Ok(LedSuspensions { shards, suspensions: items.into() })
}

async fn find(shared: &Arc<Shared>, of: SuspensionsOf, after: &str, limit: usize) -> Answer<SuspensionPage> {
    let page = Wanted { list: format!("{of:?}"), place: &place, after, count: limit };
    let read = |after: String| async move {
        let (client_id, filter) = after.split_once(SEPARATOR).unwrap_or((&after, ""));
        let (after, count) = ((client_id.to_owned(), filter.to_owned()), limit + 1);
        let question =
            MemberQuestion::Suspensions(SuspensionsWanted { client_id: of.client_id, user: of.user, after, count });
        let parts: Vec<LedSuspensions> = ask_leaders(shared, question).await?;
        join_leaders(shared, parts.into_iter().map(|part| (part.shards, part.suspensions)), count, place).ok_or_else(|| {
            let what = "the suspended subscriptions are unknown, because no shard has a leader that a majority confirms; \
                        `mqtt-broker ctl status` shows which nodes to start";
            unavailable(what)
        })
    };
    Ok(page.gather(shared, read).await?.page(|one| shown(shared, one)))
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
        ends_at_ms: clock.wall_at_ms(one.ends_at_ms),
        queued_messages: one.queued_messages,
        withheld_messages: one.withheld_messages,
        stopped: one.has_stopped,
    }
}

//! `GET /api/v1/sessions`: the leaders give their first sessions in the order that was asked for, and these become one page.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use mqtt_admin_api::sessions::{Session, SessionPage, SessionQuery, SessionSort};
use mqtt_admin_api::suspensions::Suspension;
use mqtt_cluster::node::api::{LedSessions, SessionRequest};
use mqtt_model::identity::ShardId;
use mqtt_shard::{ListedSession, SessionOrder, SessionsWanted, StoredSession};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{MemberQuestion, ask_host, ask_leaders, suspensions};
use crate::limits::ADMIN_PAGE_MAX;
use crate::members::{Part, Question};
use crate::pages::size;
use crate::{Shared, refuse};

/// Sessions with their ranks, and the shards whose sessions are not among them.
struct Found {
    sessions: Vec<(u64, ListedSession)>,
    missing: Vec<ShardId>,
    /// As in [`OfNode`], by client id.
    suspensions: BTreeMap<String, (usize, Suspension)>,
}

/// What one node has found.
#[derive(Serialize, Deserialize)]
pub(super) struct OfNode {
    #[serde(flatten)]
    led: LedSessions,
    /// For each of its sessions with suspended subscriptions, their number and the oldest.
    suspensions: Vec<(usize, Suspension)>,
}

pub(super) async fn list(
    State(shared): State<Arc<Shared>>,
    query: Result<Query<SessionQuery>, QueryRejection>,
) -> Result<Json<SessionPage>, Response> {
    let query = query.ok().and_then(|Query(query)| Some((size(query.limit)?, query)));
    let Some((limit, SessionQuery { search, sort, after, .. })) = query else {
        let what = format!(
            "write ?search=TEXT&sort=KEY&after=NEXT&limit=N, with a limit from 1 to {ADMIN_PAGE_MAX}; sort is client_id, \
             queued_messages, queued_bytes, dropped_messages or oldest_message_at_ms"
        );
        return Err(refuse(StatusCode::BAD_REQUEST, &what));
    };
    let order = match sort.unwrap_or(SessionSort::ClientId) {
        SessionSort::ClientId => SessionOrder::ClientId,
        SessionSort::QueuedMessages => SessionOrder::QueuedMessages,
        SessionSort::QueuedBytes => SessionOrder::QueuedBytes,
        SessionSort::DroppedMessages => SessionOrder::DroppedMessages,
        SessionSort::OldestMessageAtMs => SessionOrder::OldestMessageAtMs,
    };
    let Some(after) = read_cursor(order, &after) else {
        let what =
            format!("there is no page after {after:?}; give the `next` of a page in the same order, or no `after`");
        return Err(refuse(StatusCode::NOT_FOUND, &what));
    };
    let Found { mut sessions, missing, mut suspensions } =
        find(&shared, SessionsWanted { order, search, after, count: limit + 1 }).await?;
    sessions.sort_by(|left, right| (left.0, &left.1.stored.client_id).cmp(&(right.0, &right.1.stored.client_id)));
    let has_more = sessions.len() > limit;
    sessions.truncate(limit);
    let next = sessions.last().filter(|_| has_more).map(|(rank, last)| cursor(order, *rank, &last.stored.client_id));
    // A shard may have changed its leader during the search.
    let mut seen = BTreeSet::new();
    sessions.retain(|(_, session)| seen.insert(session.stored.client_id.clone()));
    let show = |(_, session): (u64, ListedSession)| {
        let suspended = suspensions.remove(&*session.stored.client_id);
        shown(&shared, session, suspended)
    };
    let sessions: Vec<_> = sessions.into_iter().map(show).collect();
    let missing: Vec<String> = missing.iter().map(|shard| format!("shard {}", shard.0)).collect();
    Ok(Json(SessionPage { sessions, next, missing }))
}

/// Asks for the stored session of a client id, which the leader of its shard knows.
#[derive(Serialize, Deserialize)]
pub(crate) struct StoredSessionOf(pub String);

impl Question for StoredSessionOf {
    const NAME: &str = "session";

    async fn answer(self, shared: &Arc<Shared>) -> Result<Part, Response> {
        let session = ask_host(shared, |answer| SessionRequest::Describe(self.0.into(), answer)).await?;
        let Some(session) = session else { return Ok(Part::default()) };
        let suspended = suspensions::of_sessions(shared, vec![session.stored.client_id.clone()]).await?.pop();
        Ok(Part::of(vec![shown(shared, session, suspended)], 1))
    }
}

/// Searches the shards that this node leads.
pub(super) async fn of_node(shared: &Shared, wanted: SessionsWanted) -> Result<OfNode, Response> {
    let led = ask_host(shared, |answer| SessionRequest::List(wanted, answer)).await?;
    let client_ids = led.sessions.iter().map(|(_, session)| session.stored.client_id.clone()).collect();
    Ok(OfNode { suspensions: suspensions::of_sessions(shared, client_ids).await?, led })
}

async fn find(shared: &Arc<Shared>, wanted: SessionsWanted) -> Result<Found, Response> {
    let answers: Vec<OfNode> = ask_leaders(shared, MemberQuestion::List(wanted)).await?;
    let (parts, suspensions): (Vec<_>, Vec<_>) = answers.into_iter().map(|one| (one.led, one.suspensions)).unzip();
    let suspensions = suspensions.into_iter().flatten().map(|one| (one.1.client_id.clone(), one)).collect();
    let shards = shared.node.cluster.status.borrow().shards;
    let searched: BTreeSet<ShardId> = parts.iter().flat_map(|part| &part.shards).copied().collect();
    let missing = (0..shards).map(ShardId).filter(|shard| !searched.contains(shard)).collect();
    let found = Found { sessions: parts.into_iter().flat_map(|part| part.sessions).collect(), missing, suspensions };
    if found.missing.len() >= usize::from(shards) {
        let what = "the sessions are unknown, because no shard has a leader that a majority confirms; `mqtt-broker ctl status` \
                    shows which nodes to start";
        return Err(refuse(StatusCode::SERVICE_UNAVAILABLE, what));
    }
    Ok(found)
}

fn shown(
    shared: &Shared,
    ListedSession { stored, expires_at_ms }: ListedSession,
    suspended: Option<(usize, Suspension)>,
) -> Session {
    let StoredSession {
        client_id,
        connected,
        session_expiry_seconds,
        subscriptions,
        queued_messages,
        queued_bytes,
        oldest_message_at_ms,
        dropped_messages,
        waits_for,
        queue_class,
    } = stored;
    Session {
        client_id: client_id.to_string(),
        connected,
        session_expiry_seconds,
        expires_at_ms: expires_at_ms.map(|at_ms| shared.node.clock.wall_at_ms(at_ms)),
        subscriptions,
        queued_messages,
        queued_bytes,
        oldest_message_at_ms,
        dropped_messages,
        // The shard does not export this type, whose values have the names of the API.
        waits_for: serde_json::from_value(json!(waits_for)).unwrap_or_default(),
        queue_class,
        suspended_subscriptions: suspended.as_ref().map_or(0, |(count, _)| *count),
        suspension: suspended.map(|(_, oldest)| oldest),
    }
}

/// The `next` of a page that ends with this session.
fn cursor(order: SessionOrder, rank: u64, client_id: &str) -> String {
    if order == SessionOrder::ClientId { client_id.to_owned() } else { format!("{rank:x}:{client_id}") }
}

fn read_cursor(order: SessionOrder, text: &str) -> Option<(u64, String)> {
    if order == SessionOrder::ClientId || text.is_empty() {
        return Some((0, text.to_owned()));
    }
    let (rank, client_id) = text.split_once(':')?;
    Some((u64::from_str_radix(rank, 16).ok()?, client_id.to_owned()))
}

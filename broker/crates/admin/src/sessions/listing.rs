//! `GET /api/v1/sessions`: the leaders give their first sessions in the order that was asked for, and these become one page.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use mqtt_admin_api::sessions::{Session, SessionPage, SessionQuery, SessionSort};
use mqtt_admin_api::suspensions::Suspension;
use mqtt_cluster::node::api::{LedSessions, SessionRequest};
use mqtt_shard::{ListedSession, SessionOrder, SessionsWanted};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{MemberQuestion, ask_host, ask_leaders, suspensions};
use crate::limits::ADMIN_PAGE_MAX;
use crate::members::{Gathered, Part, Question, join_leaders};
use crate::pages::size;
use crate::walks::{IN_STEPS, Stretch, Wanted};
use crate::{Answer, Parameters, Shared, SharedState, bad_request, refuse, unavailable};

/// What one node has found.
#[derive(Serialize, Deserialize)]
pub(super) struct OfNode {
    #[serde(flatten)]
    led: LedSessions,
    /// For each of its sessions with suspended subscriptions, their number and the oldest.
    suspensions: Vec<(usize, Suspension)>,
}

pub(super) async fn list(State(shared): SharedState, query: Parameters<SessionQuery>) -> Answer<SessionPage> {
    let query = query.ok().and_then(|Query(query)| Some((size(query.limit)?, query)));
    let Some((limit, SessionQuery { search, sort, after, .. })) = query else {
        let what = format!(
            "write ?search=TEXT&sort=KEY&after=NEXT&limit=N, with a limit from 1 to {ADMIN_PAGE_MAX}; sort is client_id, \
             queued_messages, queued_bytes, dropped_messages or oldest_message_at_ms"
        );
        return Err(bad_request(&what));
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
    let after = cursor(order, after.0, &after.1);
    let place = |(rank, session): &(u64, Session)| cursor(order, *rank, &session.client_id);
    let page = Wanted { list: format!("{order:?} {search}"), place: &place, after: &after, count: limit };
    let read = |after: String| {
        let after = read_cursor(order, &after).unwrap_or_default();
        find(&shared, SessionsWanted { order, search, after, count: limit + 1 })
    };
    let mut found = page.gather(&shared, read).await?;
    // The rank of a session may have changed during the search.
    let mut seen = HashSet::new();
    found.items.retain(|(_, session)| seen.insert(session.client_id.clone()));
    Ok(found.page(|(_, session)| session))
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
    let (order, after) = (wanted.order, cursor(wanted.order, wanted.after.0, &wanted.after.1));
    let place = |(rank, session): &(u64, ListedSession)| cursor(order, *rank, &session.stored.client_id);
    let page =
        Wanted { list: format!("{order:?} {}", wanted.search), place: &place, after: &after, count: wanted.count };
    let read = |count| async move {
        let led = ask_host(shared, |answer| SessionRequest::List(SessionsWanted { count, ..wanted }, answer)).await?;
        Ok(Stretch::of(led.sessions, count).with(led.shards))
    };
    let Stretch { items, about: shards, .. } = page.read_ahead(shared, IN_STEPS, read).await?;
    let led = LedSessions { shards, sessions: items.into() };
    let client_ids = led.sessions.iter().map(|(_, session)| session.stored.client_id.clone()).collect();
    Ok(OfNode { suspensions: suspensions::of_sessions(shared, client_ids).await?, led })
}

async fn find(shared: &Arc<Shared>, wanted: SessionsWanted) -> Result<Gathered<(u64, Session)>, Response> {
    let count = wanted.count;
    let show = |OfNode { led, suspensions }| {
        let mut suspensions = BTreeMap::from_iter(suspensions.into_iter().map(|one| (one.1.client_id.clone(), one)));
        let sessions = led.sessions.into_iter().map(|(rank, session)| {
            let suspended = suspensions.remove(&*session.stored.client_id);
            (rank, shown(shared, session, suspended))
        });
        (led.shards, sessions.collect())
    };
    let found = ask_leaders(shared, MemberQuestion::List(wanted)).await?.into_iter().map(show);
    join_leaders(shared, found, count, |(rank, session)| ranked(*rank, &session.client_id)).ok_or_else(|| {
        let what = "the sessions are unknown, because no shard has a leader that a majority confirms; `mqtt-broker ctl status` \
                    shows which nodes to start";
        unavailable(what)
    })
}

fn shown(
    shared: &Shared,
    ListedSession { stored, expires_at_ms }: ListedSession,
    suspended: Option<(usize, Suspension)>,
) -> Session {
    Session {
        client_id: stored.client_id.to_string(),
        connected: stored.connected,
        session_expiry_seconds: stored.session_expiry_seconds,
        expires_at_ms: expires_at_ms.map(|at_ms| shared.node.clock.wall_at_ms(at_ms)),
        subscriptions: stored.subscriptions,
        queued_messages: stored.queued_messages,
        queued_bytes: stored.queued_bytes,
        oldest_message_at_ms: stored.oldest_message_at_ms,
        dropped_messages: stored.dropped_messages,
        // The shard does not export this type, whose values have the names of the API.
        waits_for: serde_json::from_value(json!(stored.waits_for)).unwrap_or_default(),
        queue_class: stored.queue_class,
        suspended_subscriptions: suspended.as_ref().map_or(0, |(count, _)| *count),
        suspension: suspended.map(|(_, oldest)| oldest),
    }
}

/// The `next` of a page that ends with this session.
fn cursor(order: SessionOrder, rank: u64, client_id: &str) -> String {
    if order == SessionOrder::ClientId { client_id.to_owned() } else { ranked(rank, client_id) }
}

fn ranked(rank: u64, client_id: &str) -> String {
    format!("{rank:016x}:{client_id}")
}

fn read_cursor(order: SessionOrder, text: &str) -> Option<(u64, String)> {
    if order == SessionOrder::ClientId || text.is_empty() {
        return Some((0, text.to_owned()));
    }
    let (rank, client_id) = text.split_once(':')?;
    Some((u64::from_str_radix(rank, 16).ok()?, client_id.to_owned()))
}

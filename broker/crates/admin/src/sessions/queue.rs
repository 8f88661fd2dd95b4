//! The queue of one session: a look at its messages, dropping one, and purging it.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use mqtt_admin_api::clients::OfClient;
use mqtt_admin_api::sessions::{
    DropQuery, Dropped, SessionMessage, SessionMessagePage, SessionMessageQuery, SessionPurged,
};
use mqtt_cluster::node::api::{Peek, SessionRequest};
use mqtt_shard::{Outcome, PeekedMessage, QueuePlace, QueuedId, Removal};
use serde::{Deserialize, Serialize};

use super::{MemberQuestion, ask_host, ask_leaders, no_session, unnamed};
use crate::audit_notes::Audited;
use crate::limits::{ADMIN_PAGE_MAX, MEMBER_ANSWER_BYTES_MAX};
use crate::message::show;
use crate::pages::size;
use crate::{Answer, Parameters, Shared, SharedState, bad_request, refuse, unavailable};

/// Bytes of each payload on a page of messages.
const PAYLOAD_BYTES_MAX: usize = 4 << 10;

/// The messages that the leader of a session's shard is asked for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct MessagesWanted {
    client_id: String,
    from: QueuePlace,
    count: usize,
    payload_bytes_max: usize,
}

/// The answer of that leader; without a page if there is no such session.
#[derive(Serialize, Deserialize)]
pub(super) struct Peeked {
    page: Option<SessionMessagePage>,
}

pub(super) async fn peek(
    State(shared): SharedState,
    query: Parameters<SessionMessageQuery>,
) -> Answer<SessionMessagePage> {
    let query = query.ok().and_then(|Query(query)| Some((size(query.limit)?, query)));
    let Some((count, SessionMessageQuery { client_id, after, id, .. })) = query else {
        let what = format!("write ?client_id=ID&after=NEXT&limit=N, with a limit from 1 to {ADMIN_PAGE_MAX}");
        return Err(bad_request(&what));
    };
    let after = read_id(Some(after).filter(|after| !after.is_empty()))?;
    let Some(id) = read_id(id)? else {
        let from = after.map_or(QueuePlace::FRONT, |after| after.place.next());
        let wanted = MessagesWanted { client_id, from, count, payload_bytes_max: PAYLOAD_BYTES_MAX };
        return ask_leader(&shared, wanted).await.map(Json);
    };
    let wanted = MessagesWanted { client_id, from: id.place, count: 1, payload_bytes_max: usize::MAX };
    let page = ask_leader(&shared, wanted).await?;
    if page.messages.first().is_none_or(|first| first.id != id.to_string()) {
        let what =
            format!("message {id} has left the queue, or has moved up and has a new id; list the messages again");
        return Err(refuse(StatusCode::NOT_FOUND, &what));
    }
    Ok(Json(SessionMessagePage { next: None, ..page }))
}

pub(super) async fn drop_first(State(shared): SharedState, query: Parameters<DropQuery>) -> Result<Response, Response> {
    let Ok(Query(DropQuery { client_id, id })) = query else { return Err(unnamed()) };
    let id = read_id(id)?;
    let (dropped, may_have_arrived) = remove(&shared, client_id, Removal::First(id)).await?;
    match (dropped, id) {
        (Some(0), Some(id)) => {
            let what = format!(
                "message {id} is not the first of the queue, nor near the front of an absent client's queue, and nothing \
                 is dropped; list the messages again"
            );
            Err(refuse(StatusCode::CONFLICT, &what))
        }
        _ => {
            let may_have_arrived = (dropped != Some(0)).then_some(may_have_arrived);
            Ok(removed("dropped", dropped, Dropped { dropped, may_have_arrived }))
        }
    }
}

pub(super) async fn purge(State(shared): SharedState, query: Parameters<OfClient>) -> Result<Response, Response> {
    let Ok(Query(OfClient { client_id })) = query else { return Err(unnamed()) };
    let (purged, _) = remove(&shared, client_id, Removal::All).await?;
    Ok(removed("purged", purged, SessionPurged { purged }))
}

/// Reads a queue, if this node leads its shard.
pub(super) async fn read(shared: &Shared, wanted: MessagesWanted) -> Result<Option<Peeked>, Response> {
    let MessagesWanted { client_id, from, count, payload_bytes_max } = wanted;
    let (found, has_more, queued_messages) =
        match ask_host(shared, |answer| SessionRequest::Peek(client_id.into(), from, count, answer)).await? {
            Peek::Unknown => return Ok(None),
            Peek::NoSession => return Ok(Some(Peeked { page: None })),
            Peek::Page { messages, has_more, queued_messages } => (messages, has_more, queued_messages),
        };
    let (mut messages, mut bytes, clock) = (Vec::new(), 0, &shared.node.clock);
    for PeekedMessage { id, message, stored_at_ms, in_flight } in &found {
        let message = show(message, Some(*stored_at_ms), payload_bytes_max, clock);
        let shown = SessionMessage { id: id.to_string(), in_flight: *in_flight, message };
        bytes += serde_json::to_vec(&shown).map_or(0, |encoded| encoded.len());
        if bytes > MEMBER_ANSWER_BYTES_MAX && !messages.is_empty() {
            break;
        }
        messages.push(shown);
    }
    let last = found[..messages.len()].last().filter(|_| has_more || messages.len() < found.len());
    let next = last.map(|last| last.id.to_string());
    Ok(Some(Peeked { page: Some(SessionMessagePage { messages, next, queued_messages }) }))
}

async fn ask_leader(shared: &Arc<Shared>, wanted: MessagesWanted) -> Result<SessionMessagePage, Response> {
    let Some(Peeked { page }) = ask_leaders(shared, MemberQuestion::Peek(wanted)).await?.pop() else {
        let what = "no leader of the session's shard has answered, and nothing is changed; try again, or see in `mqtt-broker ctl \
                    status` which nodes to start";
        return Err(unavailable(what));
    };
    page.ok_or_else(no_session)
}

/// Returns the number of dropped messages, unless it was lost with a leader, and whether any may have reached the client.
async fn remove(shared: &Arc<Shared>, client_id: String, removal: Removal) -> Result<(Option<u64>, bool), Response> {
    // A command would wait for a leader however long it takes, and then drop messages that nobody has seen.
    let nothing =
        MessagesWanted { client_id: client_id.clone(), from: QueuePlace::FRONT, count: 0, payload_bytes_max: 0 };
    ask_leader(shared, nothing).await?;
    match ask_host(shared, |answer| SessionRequest::Remove(client_id.into(), removal, answer)).await? {
        Outcome::Dropped(count) => Ok((Some(count), true)),
        Outcome::DroppedUnsent(count) => Ok((Some(count), false)),
        Outcome::NotFound => Err(no_session()),
        _ => Ok((None, true)),
    }
}

fn removed(verb: &str, count: Option<u64>, answer: impl Serialize) -> Response {
    let mut response = Json(answer).into_response();
    if let Some(count) = count {
        response.extensions_mut().insert(Audited(format!("{verb} {count} of the session's messages")));
    }
    response
}

fn read_id(text: Option<String>) -> Result<Option<QueuedId>, Response> {
    let Some(text) = text else { return Ok(None) };
    QueuedId::parse(&text).map(Some).ok_or_else(|| {
        let what = format!("{text:?} is not an id of a message; GET /api/v1/session/messages?client_id=ID lists them");
        bad_request(&what)
    })
}

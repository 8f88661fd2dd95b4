//! `/api/v1/sessions` and `/api/v1/session`: the persistent sessions of the whole cluster, and their queues.

mod absent;
mod listing;
mod queue;
mod suspensions;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{delete, get, post};
use mqtt_admin_api::clients::OfClient;
use mqtt_cluster::node::api::{ClusterRequest, SessionRequest, SuspensionsWanted};
use mqtt_shard::{AbsentWanted, SessionsWanted};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::time::timeout;

pub(super) use self::absent::end_abandoned;
pub(super) use self::listing::StoredSessionOf;
pub(super) use self::suspensions::ask_about_suspensions;
use super::cluster::has_contact;
use super::members::{List, Part, Question, ask_cluster, gather};
use super::{Name, Parameters, Shared, SharedState, bad_request, not_utf8, refuse, unavailable};
use crate::limits::MEMBER_ANSWER_WAIT;

pub(super) fn routes() -> Router<Arc<Shared>> {
    Router::new()
        .route("/sessions", get(listing::list))
        .route("/sessions/{client_id}", delete(end_by_path))
        .route("/absent-sessions", get(absent::count).delete(absent::delete))
        .route("/session", delete(end_by_query))
        .route("/session/messages", get(queue::peek))
        .route("/session/drop", post(queue::drop_first))
        .route("/session/purge", post(queue::purge))
        .route("/suspensions", get(suspensions::list).delete(suspensions::end))
}

/// A question that every node answers about the shards that it leads, with one item at most.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum MemberQuestion {
    /// Their first sessions.
    List(SessionsWanted),
    /// Messages of a session's queue.
    Peek(queue::MessagesWanted),
    /// Their sessions whose clients are away.
    Absent(AbsentWanted),
    /// Their first suspended subscriptions.
    Suspensions(SuspensionsWanted),
}

impl Question for MemberQuestion {
    const NAME: &str = "sessions";

    async fn answer(self, shared: &Arc<Shared>) -> Result<Part, Response> {
        Ok(match self {
            MemberQuestion::List(wanted) => Part::of(vec![listing::of_node(shared, wanted).await?], 1),
            MemberQuestion::Suspensions(wanted) => Part::of(vec![suspensions::of_node(shared, wanted).await?], 1),
            MemberQuestion::Absent(wanted) => Part::of(vec![absent::find(shared, wanted).await?], 1),
            MemberQuestion::Peek(wanted) => Part::of(Vec::from_iter(queue::read(shared, wanted).await?), 1),
        })
    }
}

/// The answers of all nodes that have one.
async fn ask_leaders<T: DeserializeOwned>(shared: &Arc<Shared>, question: MemberQuestion) -> Result<Vec<T>, Response> {
    Ok(gather(shared, question, usize::MAX, List::unordered()).await?.items)
}

async fn ask_host<T>(
    shared: &Shared,
    request: impl FnOnce(oneshot::Sender<T>) -> SessionRequest,
) -> Result<T, Response> {
    ask_cluster(shared, |answer| ClusterRequest::SessionQueues(request(answer))).await
}

async fn end_by_path(State(shared): SharedState, client_id: Name) -> Response {
    let Ok(Path(client_id)) = client_id else { return not_utf8() };
    end(&shared, client_id).await
}

async fn end_by_query(State(shared): SharedState, query: Parameters<OfClient>) -> Response {
    let Ok(Query(OfClient { client_id })) = query else { return unnamed() };
    // The command would wait for a majority however long it takes, and end the session when nobody expects it any more.
    let mut status = shared.node.cluster.status.clone();
    let is_in_contact = timeout(MEMBER_ANSWER_WAIT, status.wait_for(has_contact)).await.is_ok();
    if !is_in_contact {
        let what = "this node has no contact with a majority, and nothing is changed; `mqtt-broker ctl status` shows which \
                    nodes to start";
        return unavailable(what);
    }
    end(&shared, client_id).await
}

async fn end(shared: &Shared, client_id: String) -> Response {
    match ask_cluster(shared, |answer| ClusterRequest::EndSession { client_id, answer }).await {
        Ok(true) => StatusCode::NO_CONTENT.into_response(),
        Ok(false) => no_session(),
        Err(refusal) => refusal,
    }
}

fn unnamed() -> Response {
    bad_request("write ?client_id=ID; GET /api/v1/sessions lists the sessions")
}

fn no_session() -> Response {
    refuse(StatusCode::NOT_FOUND, "there is no such session; GET /api/v1/sessions lists them")
}

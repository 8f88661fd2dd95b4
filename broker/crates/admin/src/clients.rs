//! `/api/v1/clients`: the clients that are connected to any node, and what is known of one of them.

mod listing;

use std::sync::Arc;

use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use mqtt_admin_api::clients::{ConnectedClient, KnownClient, LastDisconnect, OfClient, Scope, Scoped, ScopedClient};
use mqtt_frontend::worker::{AdminRequest, ClientOrder, ClientsWanted};
use mqtt_model::identity::ShardId;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::members::{Gathered, List, Part, Question, ask_workers, gather, gather_within};
use super::sessions::StoredSessionOf;
use super::{Answer, Name, Parameters, Shared, SharedState, bad_request, not_utf8, refusals, refuse, unavailable};
use crate::limits::WILL_CHECK_WAIT;

pub(super) fn routes() -> Router<Arc<Shared>> {
    Router::new()
        .route("/clients", get(listing::list))
        .route("/clients/{client_id}", get(describe_by_path).delete(disconnect_by_path))
        .route("/client", get(describe_by_query).delete(disconnect_by_query))
        .route("/refusals", get(refusals::list))
}

pub(super) type ScopeQuery = Parameters<Scoped>;

pub(super) fn read_scope(query: ScopeQuery) -> Result<Scope, Response> {
    query.map(|Query(Scoped { scope })| scope.unwrap_or_default()).map_err(|_| unknown_scope())
}

fn unknown_scope() -> Response {
    bad_request("write ?scope=node for this node's clients, or ?scope=cluster for all")
}

pub(super) const BY_CLIENT: List<ConnectedClient> = List::by(|client| client.client_id.clone());

type NamedQuery = Parameters<OfClient>;

fn unnamed() -> Response {
    bad_request("write ?client_id=ID; GET /api/v1/clients lists the clients")
}

async fn describe_by_path(State(shared): SharedState, client_id: Name) -> Answer<KnownClient> {
    describe(&shared, client_id.map_err(|_| not_utf8())?.0).await
}

async fn describe_by_query(State(shared): SharedState, named: NamedQuery) -> Answer<KnownClient> {
    describe(&shared, named.map_err(|_| unnamed())?.0.client_id).await
}

/// Everything that is known of one client id: where it is connected, its stored session, its last disconnect and its refusals.
async fn describe(shared: &Arc<Shared>, client_id: String) -> Answer<KnownClient> {
    let wanted = ClientsWanted { client_id: Some(client_id.clone()), limit: 1, ..ClientsWanted::default() };
    let refused = refusals::Wanted { client_id: Some(client_id.clone()), ..Default::default() };
    let ended = MemberQuestion::LastDisconnect(client_id.clone());
    let (mut clients, mut sessions, refusals, mut ends) = tokio::try_join!(
        gather(shared, wanted, 1, BY_CLIENT),
        gather(shared, StoredSessionOf(client_id.clone()), 1, List::unordered()),
        refusals::find(shared, refused, REFUSALS_SHOWN),
        gather(shared, ended, 1, List::by(|end: &LastDisconnect| refusals::newest_first(end.at_ms))),
    )?;
    let shard = sessions.items.is_empty().then(|| silent_shard(shared, &client_id, &sessions.missing)).flatten();
    let mut missing = [clients.missing, sessions.missing, refusals.missing, ends.missing].concat();
    missing.sort();
    missing.dedup();
    missing.extend(shard.map(|shard| format!("shard {}", shard.0)));
    let (client, session, last_disconnect) = (clients.items.pop(), sessions.items.pop(), ends.items.pop());
    let refusals = refusals.items.into_iter().map(|placed| placed.item).collect();
    Ok(Json(KnownClient { client_id, client, session, last_disconnect, refusals, missing }))
}

/// The shard of a client id, unless its leader is known and not among the `missing` nodes. Only that leader knows the session.
fn silent_shard(shared: &Shared, client_id: &str, missing: &[String]) -> Option<ShardId> {
    let status = shared.node.cluster.status.borrow();
    let shard = ShardId::of_client(client_id, status.shards.max(1));
    let leader =
        status.leaders.get(&shard).and_then(|(id, _)| status.members.iter().find(|member| member.origin.node == *id));
    let has_answered = status.serving && leader.is_some_and(|leader| !missing.contains(&leader.name));
    (!has_answered).then_some(shard)
}

/// Refusals of one client, each for another reason or at another address.
const REFUSALS_SHOWN: usize = 50;

async fn disconnect_by_path(State(shared): SharedState, client_id: Name, scope: ScopeQuery) -> Response {
    let Ok(Path(client_id)) = client_id else { return not_utf8() };
    let Ok(Query(Scoped { scope })) = scope else { return unknown_scope() };
    disconnect(&shared, ScopedClient { client_id, scope }).await
}

async fn disconnect_by_query(
    State(shared): SharedState,
    named: NamedQuery,
    query: Parameters<ScopedClient>,
) -> Response {
    match query {
        Ok(Query(client)) => disconnect(&shared, client).await,
        Err(_) if named.is_err() => unnamed(),
        Err(_) => unknown_scope(),
    }
}

async fn disconnect(shared: &Arc<Shared>, ScopedClient { client_id, scope }: ScopedClient) -> Response {
    let scope = scope.unwrap_or_default();
    match gather_within::<OfClient>(scope, shared, Disconnect(client_id), 1, List::unordered()).await {
        Ok(Gathered { items, .. }) if !items.is_empty() => StatusCode::NO_CONTENT.into_response(),
        Ok(Gathered { missing, .. }) if !missing.is_empty() => {
            let what = format!(
                "no such client is connected to the nodes that answer; it may be connected to {}, which did not: try again",
                missing.join(", ")
            );
            unavailable(&what)
        }
        Ok(_) => not_connected(scope, &[]),
        Err(refusal) => refusal,
    }
}

/// Disconnects a client, whose node answers with its id. Its will is published unless a source of rights now denies that.
#[derive(Serialize, Deserialize)]
pub(super) struct Disconnect(String);

impl Question for Disconnect {
    const NAME: &str = "disconnect";

    async fn answer(self, shared: &Arc<Shared>) -> Result<Part, Response> {
        let Disconnect(client_id) = self;
        let ask = |answer| AdminRequest::AskAboutWill { client_id: client_id.clone(), answer };
        let mut is_will_denied = false;
        if let Some(asked) = ask_workers(shared, ask).await?.into_iter().flatten().next()
            && let Ok(Ok(Ok(decisions))) = timeout(WILL_CHECK_WAIT, asked).await
        {
            is_will_denied = !decisions.allow_all();
        }
        let ask = |answer| AdminRequest::Disconnect { client_id: client_id.clone(), is_will_denied, answer };
        let done = ask_workers(shared, ask).await?.contains(&true);
        Ok(Part::of(done.then_some(OfClient { client_id }).into_iter().collect(), 1))
    }
}

/// The answer about a client that none of the nodes of `scope` has, as far as they are not `missing`.
pub(super) fn not_connected(scope: Scope, missing: &[String]) -> Response {
    let place = match (scope, missing) {
        (Scope::Node, _) => " to this node".to_owned(),
        (Scope::Cluster, []) => String::new(),
        (Scope::Cluster, _) => format!(", unless to {}, which did not answer", missing.join(", ")),
    };
    refuse(StatusCode::NOT_FOUND, &format!("no such client is connected{place}; GET /api/v1/clients lists them"))
}

/// A question that every node answers about itself.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum MemberQuestion {
    /// Its clients in this order, after a rank and a client id.
    Sorted { wanted: ClientsWanted, order: ClientOrder, after: Option<(u64, String)> },
    /// How its last connection with this client id has ended.
    LastDisconnect(String),
}

impl Question for MemberQuestion {
    const NAME: &str = "traffic";

    async fn answer(self, shared: &Arc<Shared>) -> Result<Part, Response> {
        match self {
            MemberQuestion::Sorted { wanted, order, after } => listing::own_sorted(shared, wanted, order, after).await,
            MemberQuestion::LastDisconnect(client_id) => {
                Ok(Part::of(shared.node.client_log.last_disconnect(&client_id).into_iter().collect(), 1))
            }
        }
    }
}

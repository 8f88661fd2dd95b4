//! `GET /api/v1/clients`: the connected clients of all nodes with their traffic, by client id or the busiest first.

use std::sync::Arc;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use mqtt_frontend::limits::SEARCH_SLOTS_MAX;
use mqtt_frontend::worker::{AdminRequest, ClientOrder, ClientSearch, ClientTraffic, ClientsWanted, MeteredClient};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{BY_CLIENT, MemberQuestion, Page, Placed, ScopeQuery, Scoped, remove_place, unknown_scope};
use crate::members::{List, Part, Question, ask_workers, gather_within, text};
use crate::{Shared, refuse};

/// The query `?sort=KEY`.
#[derive(Deserialize)]
pub(super) struct Sorted {
    #[serde(default)]
    sort: ClientOrder,
}

pub(super) async fn list(
    State(shared): State<Arc<Shared>>,
    scope: ScopeQuery,
    sorted: Result<Query<Sorted>, QueryRejection>,
    page: Result<Query<Page>, QueryRejection>,
) -> Result<Response, Response> {
    let Query(Scoped { scope }) = scope.map_err(|_| unknown_scope())?;
    let Ok(Query(Sorted { sort: order })) = sorted else {
        let what = "write ?sort= with client_id, received_per_second, bytes_received_per_second, sent_per_second, \
                    bytes_sent_per_second, waiting, subscriptions or connected_at_ms";
        return Err(refuse(StatusCode::BAD_REQUEST, what));
    };
    let (Page { after, search, .. }, limit) = Page::bounded(page)?;
    let wanted = ClientsWanted { search, limit, ..ClientsWanted::default() };
    let (question, list) = match order {
        // Members of an older release answer this, too.
        ClientOrder::ClientId => (Question::Clients(ClientsWanted { after, ..wanted }), BY_CLIENT),
        _ => {
            let after = after.split_once(':').and_then(|(rank, id)| Some((rank.parse().ok()?, id.to_owned())));
            (Question::Traffic(MemberQuestion::Sorted { wanted, order, after }), List::by(|item| text(item, "place")))
        }
    };
    let mut clients = gather_within(scope, &shared, question, limit, list).await?;
    clients.items.iter_mut().for_each(complete);
    Ok(clients.respond("clients"))
}

/// Gives a client the keys of the API. What a member of an older release does not count is null.
pub(super) fn complete(client: &mut Value) {
    remove_place(client);
    if let Value::Object(fields) = client
        && !fields.contains_key("messages_received")
        && let Value::Object(traffic) = json!(ClientTraffic::default())
    {
        fields.extend(traffic.into_iter().map(|(key, _)| (key, Value::Null)));
    }
}

/// This node's clients, ordered by client id.
pub(crate) async fn own_by_id(shared: &Shared, wanted: ClientsWanted) -> Result<Part, Response> {
    let limit = wanted.limit;
    let found = search(shared, wanted, ClientOrder::ClientId, None).await?;
    Ok(Part::of(found.into_iter().map(|(_, client)| client).collect(), limit))
}

/// This node's clients in another order.
pub(super) async fn own_sorted(
    shared: &Shared,
    wanted: ClientsWanted,
    order: ClientOrder,
    after: Option<(u64, String)>,
) -> Result<Part, Response> {
    let limit = wanted.limit;
    let placed =
        |(rank, item): (u64, MeteredClient)| Placed { place: format!("{rank:020}:{}", item.client.client_id), item };
    Ok(Part::of(search(shared, wanted, order, after).await?.into_iter().map(placed).collect(), limit))
}

/// Finds one client more than is wanted. The workers search their tables in parts, and serve their clients in between.
async fn search(
    shared: &Shared,
    wanted: ClientsWanted,
    order: ClientOrder,
    after: Option<(u64, String)>,
) -> Result<Vec<(u64, MeteredClient)>, Response> {
    let wanted = ClientsWanted { limit: wanted.limit + 1, ..wanted };
    let mut search = ClientSearch { wanted, order, after, slots: 0..SEARCH_SLOTS_MAX };
    let mut first = Vec::new();
    loop {
        let parts = ask_workers(shared, |answer| AdminRequest::Traffic { search: search.clone(), answer }).await?;
        let has_more_slots = parts.iter().any(|part| part.has_more_slots);
        first.extend(parts.into_iter().flat_map(|part| part.clients));
        first.sort_by(|left, right| (left.0, &left.1.client.client_id).cmp(&(right.0, &right.1.client.client_id)));
        first.truncate(search.wanted.limit);
        if !has_more_slots {
            return Ok(first);
        }
        search.slots = search.slots.end..search.slots.end + SEARCH_SLOTS_MAX;
    }
}

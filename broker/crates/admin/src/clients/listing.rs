//! `GET /api/v1/clients`: the connected clients of all nodes with their traffic, by client id or the busiest first.

use std::convert::identity;
use std::sync::Arc;

use axum::extract::{Query, State};
use axum::response::Response;
use mqtt_admin_api::clients::{ClientPage, ClientQuery, ClientSort, ConnectedClient};
use mqtt_frontend::limits::SEARCH_SLOTS_MAX;
use mqtt_frontend::worker::{AdminRequest, ClientOrder, ClientSearch, ClientsWanted, MeteredClient};

use super::{BY_CLIENT, MemberQuestion, ScopeQuery, read_scope};
use crate::members::{List, Part, Placed, Question, ask_workers, gather_page};
use crate::pages::{PagingQuery, bounded};
use crate::walks::{IN_STEPS, Stretch, Wanted};
use crate::{Answer, Parameters, Shared, SharedState, bad_request};

pub(super) async fn list(
    State(shared): SharedState,
    scope: ScopeQuery,
    paging: PagingQuery,
    query: Parameters<ClientQuery>,
) -> Answer<ClientPage> {
    // Each part of the query has an error of its own.
    let scope = read_scope(scope)?;
    let (after, limit) = bounded(paging)?;
    let Ok(Query(ClientQuery { search, sort, .. })) = query else {
        let what = "write ?sort= with client_id, received_per_second, bytes_received_per_second, sent_per_second, \
                    bytes_sent_per_second, waiting, subscriptions or connected_at_ms";
        return Err(bad_request(what));
    };
    let name = format!("{sort:?} {search}");
    let wanted = ClientsWanted { search, limit, ..ClientsWanted::default() };
    let order = match sort {
        None | Some(ClientSort::ClientId) => {
            let question = |after| ClientsWanted { after, ..wanted };
            return Ok(gather_page((scope, &shared), (name, BY_CLIENT), (&after, limit), question)
                .await?
                .page(identity));
        }
        Some(ClientSort::ReceivedPerSecond) => ClientOrder::ReceivedPerSecond,
        Some(ClientSort::BytesReceivedPerSecond) => ClientOrder::BytesReceivedPerSecond,
        Some(ClientSort::SentPerSecond) => ClientOrder::SentPerSecond,
        Some(ClientSort::BytesSentPerSecond) => ClientOrder::BytesSentPerSecond,
        Some(ClientSort::Waiting) => ClientOrder::Waiting,
        Some(ClientSort::Subscriptions) => ClientOrder::Subscriptions,
        Some(ClientSort::ConnectedAtMs) => ClientOrder::ConnectedAtMs,
    };
    let question = |after: String| {
        let after = after.split_once(':').and_then(|(rank, id)| Some((rank.parse().ok()?, id.to_owned())));
        MemberQuestion::Sorted { wanted, order, after }
    };
    let by_place = List::by(|client: &Placed<ConnectedClient>| client.place.clone());
    Ok(gather_page((scope, &shared), (name, by_place), (&after, limit), question).await?.page(|client| client.item))
}

/// Asks for a node's clients, ordered by client id.
impl Question for ClientsWanted {
    const NAME: &str = "clients";

    async fn answer(self, shared: &Arc<Shared>) -> Result<Part, Response> {
        let limit = self.limit;
        let found = search(shared, self, ClientOrder::ClientId, None).await?;
        Ok(Part::of(found.into_iter().map(|(_, client)| client).collect(), limit))
    }
}

/// This node's clients in another order.
pub(super) async fn own_sorted(
    shared: &Shared,
    wanted: ClientsWanted,
    order: ClientOrder,
    after: Option<(u64, String)>,
) -> Result<Part, Response> {
    let limit = wanted.limit;
    let placed = |(rank, item): (u64, MeteredClient)| Placed { place: place(rank, &item.client.client_id), item };
    Ok(Part::of(search(shared, wanted, order, after).await?.into_iter().map(placed).collect(), limit))
}

fn place(rank: u64, client_id: &str) -> String {
    format!("{rank:020}:{client_id}")
}

/// Finds one client more than is wanted.
async fn search(
    shared: &Shared,
    wanted: ClientsWanted,
    order: ClientOrder,
    after: Option<(u64, String)>,
) -> Result<Vec<(u64, MeteredClient)>, Response> {
    let begin = match &after {
        Some((rank, client_id)) => place(*rank, client_id),
        // In that order, all have this rank.
        None if order == ClientOrder::ClientId => place(u64::MAX, &wanted.after),
        None => String::new(),
    };
    let page = Wanted {
        list: format!("{order:?} {:?} {}", wanted.client_id, wanted.search),
        place: &|(rank, found): &(u64, MeteredClient)| place(*rank, &found.client.client_id),
        after: &begin,
        count: wanted.limit + 1,
    };
    let read = |limit| {
        // A worker describes each client that it takes, which for many pages are most of those that it meets.
        let slots = 0..if limit > wanted.limit + 1 { SEARCH_SLOTS_MAX / 8 } else { SEARCH_SLOTS_MAX };
        search_workers(shared, ClientSearch { wanted: ClientsWanted { limit, ..wanted }, order, after, slots })
    };
    Ok(page.read_ahead(shared, IN_STEPS, read).await?.items.into())
}

/// The workers search their tables in parts, and serve their clients in between.
async fn search_workers(shared: &Shared, mut search: ClientSearch) -> Result<Stretch<(u64, MeteredClient)>, Response> {
    let (mut first, count) = (Vec::new(), search.wanted.limit);
    loop {
        let parts = ask_workers(shared, |answer| AdminRequest::Traffic { search: search.clone(), answer }).await?;
        let has_more_slots = parts.iter().any(|part| part.has_more_slots);
        first.extend(parts.into_iter().flat_map(|part| part.clients));
        if !has_more_slots || first.len() >= 2 * count {
            first.sort_by_cached_key(|(rank, found)| (*rank, found.client.client_id.clone()));
            first.truncate(count);
        }
        if !has_more_slots {
            return Ok(Stretch::of(first, count));
        }
        search.slots = search.slots.end..search.slots.end + search.slots.len();
    }
}

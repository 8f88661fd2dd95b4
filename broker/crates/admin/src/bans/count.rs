//! `GET /api/v1/ban-count`: how many connected clients a ban would disconnect.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::response::Response;
use mqtt_frontend::worker::{AdminRequest, ClientOrder, ClientSearch, ClientsWanted, ConnectedClient};
use mqtt_shard::ban::{BanKind, Network};
use serde_json::{Value, json};

use super::{Named, unnamed};
use crate::Shared;
use crate::members::{List, Part, Question, ask_workers, gather, text};

/// Clients that a worker describes at a time, while its other work waits.
const STEP_CLIENTS: usize = 2_048;

pub(super) async fn of_cluster(
    State(shared): State<Arc<Shared>>,
    named: Result<Query<Named>, QueryRejection>,
) -> Result<Json<Value>, Response> {
    let Query(Named { kind, value }) = named.map_err(|_| unnamed())?;
    // What cannot be banned names nobody.
    let invalid = kind.canonical(&value).err().map(|error| error.to_string());
    let by_node = List::by(|item| text(item, "node"));
    let nodes = gather(&shared, Question::BanCount(Named { kind, value }), usize::MAX, by_node).await?;
    let sum = |key: &str| nodes.items.iter().filter_map(|node| node[key].as_u64()).sum::<u64>();
    let (count, connected) = (sum("count"), sum("connected"));
    Ok(Json(json!({ "count": count, "connected": connected, "invalid": invalid, "missing": nodes.missing })))
}

pub(crate) async fn of_node(shared: &Shared, Named { kind, value }: Named) -> Result<Part, Response> {
    let network = Network::parse(&value);
    let is_named = |client: &ConnectedClient| match kind {
        BanKind::ClientId => client.client_id == value,
        BanKind::User => client.user.as_ref() == Some(&value),
        BanKind::Address => {
            let address = client.address.as_deref().and_then(|address| address.parse::<SocketAddr>().ok());
            network.zip(address).is_some_and(|(network, address)| network.has_in_family(address.ip()))
        }
    };
    let wanted = ClientsWanted { limit: STEP_CLIENTS, ..ClientsWanted::default() };
    let mut search = ClientSearch { wanted, order: ClientOrder::ClientId, after: None, slots: 0..STEP_CLIENTS };
    let (mut count, mut connected) = (0, 0_u64);
    loop {
        let parts = ask_workers(shared, |answer| AdminRequest::Traffic { search: search.clone(), answer }).await?;
        for (_, found) in parts.iter().flat_map(|part| &part.clients) {
            count += u64::from(is_named(&found.client));
            connected += 1;
        }
        if !parts.iter().any(|part| part.has_more_slots) {
            return Ok(Part::of(vec![json!({ "count": count, "connected": connected })], 1));
        }
        search.slots = search.slots.end..search.slots.end + STEP_CLIENTS;
    }
}

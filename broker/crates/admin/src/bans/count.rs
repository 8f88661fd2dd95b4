//! `GET /api/v1/ban-count`: how many connected clients a ban would disconnect.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use mqtt_admin_api::bans::{BanCount, Banned};
use mqtt_frontend::worker::{AdminRequest, ClientOrder, ClientSearch, ClientsWanted, ConnectedClient};
use mqtt_shard::ban::{BanKind, Network};
use serde::{Deserialize, Serialize};

use super::{BannedQuery, read_query, unnamed};
use crate::members::{List, Part, Question, ask_workers, gather};
use crate::{Answer, Shared, SharedState};

/// Clients that a worker describes at a time, while its other work waits.
const STEP_CLIENTS: usize = 2_048;

/// The answer of one node.
#[derive(Serialize, Deserialize)]
struct Counted {
    count: u64,
    connected: u64,
}

pub(super) async fn of_cluster(State(shared): SharedState, banned: BannedQuery) -> Answer<BanCount> {
    let (kind, banned) = read_query(banned).ok_or_else(unnamed)?;
    // What cannot be banned names nobody.
    let invalid = kind.canonical(&banned.value).err().map(|error| error.to_string());
    let nodes = gather::<Counted>(&shared, banned, usize::MAX, List::unordered()).await?;
    let sum = |figure: fn(&Counted) -> u64| nodes.items.iter().map(figure).sum();
    let (count, connected) = (sum(|node| node.count), sum(|node| node.connected));
    Ok(Json(BanCount { count, connected, invalid, missing: nodes.missing }))
}

impl Question for Banned {
    const NAME: &str = "ban_count";

    async fn answer(self, shared: &Arc<Shared>) -> Result<Part, Response> {
        let Banned { kind, value } = self;
        let kind = BanKind::named(kind.name()).ok_or_else(unnamed)?;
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
                return Ok(Part::of(vec![Counted { count, connected }], 1));
            }
            search.slots = search.slots.end..search.slots.end + STEP_CLIENTS;
        }
    }
}

//! `GET /api/v1/refusals`: what clients were refused last, and why. What several nodes have refused alike is one item.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::{Query, State};
use axum::response::Response;
use mqtt_admin_api::clients::{ClientRefusal, RefusalPage, RefusalQuery};
use mqtt_frontend::client_log::Refusal;
use serde::{Deserialize, Serialize};

use super::members::{Gathered, List, Part, Placed, Question, gather};
use super::pages::{PagingQuery, bounded};
use super::walks::{self, AT_ONCE, Stretch};
use super::{Answer, Parameters, Shared, SharedState, bad_request};

/// The refusals that are asked for.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Wanted {
    pub client_id: Option<String>,
    pub address: Option<IpAddr>,
    /// A part of the client id, user, topic or reason, or the address.
    pub search: String,
    pub after: String,
    /// Only those with one of these digests.
    pub digests: Option<BTreeSet<u64>>,
}

/// Asks what a node has refused. It shares its name with the questions about clients.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum MemberQuestion {
    Refusals { wanted: Wanted, limit: usize },
}

impl Question for MemberQuestion {
    const NAME: &str = "traffic";

    async fn answer(self, shared: &Arc<Shared>) -> Result<Part, Response> {
        let MemberQuestion::Refusals { wanted, limit } = self;
        Ok(own(shared, &wanted, limit))
    }
}

/// The place of a time in a list that begins with the newest.
pub(super) fn newest_first(at_ms: u64) -> String {
    format!("{:020}", u64::MAX - at_ms)
}

fn place(refusal: &Placed<ClientRefusal>) -> String {
    refusal.place.clone()
}

pub(super) async fn list(
    State(shared): SharedState,
    paging: PagingQuery,
    query: Parameters<RefusalQuery>,
) -> Answer<RefusalPage> {
    let (after, limit) = bounded(paging)?;
    let Ok(Query(RefusalQuery { client_id, address, search, .. })) = query else {
        let what = "write ?client_id=ID&address=IP, both optional, with an address that has no port";
        return Err(bad_request(what));
    };
    let (list, shared) = (format!("{client_id:?} {address:?} {search}"), &shared);
    let wanted = Wanted { client_id, address, search, after: after.clone(), digests: None };
    let read = |count| async move {
        let Gathered { items, next, missing } = find(shared, wanted, count).await?;
        Ok(Stretch { items: items.into(), has_more: next.is_some(), about: (next, missing) })
    };
    let page = walks::Wanted { list, place: &place, after: &after, count: limit };
    let Stretch { items, has_more, about: (end, missing) } = page.read_ahead(shared, AT_ONCE, read).await?;
    let next = items.get(limit - 1).filter(|_| has_more).map(place).or(end);
    Ok(Gathered { items: items.into(), next, missing }.page(|placed| placed.item))
}

/// A page of the refusals of all nodes. Each stands where its latest occurrence belongs.
pub(super) async fn find(
    shared: &Arc<Shared>,
    wanted: Wanted,
    limit: usize,
) -> Result<Gathered<Placed<ClientRefusal>>, Response> {
    // Each node may have each of them.
    let count = limit * shared.node.cluster.status.borrow().members.len().max(1);
    let after = wanted.after.clone();
    let question = MemberQuestion::Refusals { wanted, limit: count };
    let Gathered { mut items, next, mut missing } = gather(shared, question, count, List::by(place)).await?;
    if !items.is_empty() && (next.is_some() || !after.is_empty()) {
        // Other nodes may have the same refusals beyond this page, or before it.
        let wanted = Wanted {
            digests: Some(items.iter().map(|placed| digest(texts(&placed.item))).collect()),
            ..Wanted::default()
        };
        let question = MemberQuestion::Refusals { wanted, limit: count };
        let alike = gather(shared, question, usize::MAX, List::by(place)).await?;
        items.extend(alike.items);
        missing.extend(alike.missing);
        missing.sort();
        missing.dedup();
    }
    let mut items = join(items);
    items.retain(|item| place(item) > after && next.as_ref().is_none_or(|next| place(item) <= *next));
    let next = if items.len() > limit { Some(place(&items[limit - 1])) } else { next };
    items.truncate(limit);
    Ok(Gathered { items, next, missing })
}

/// Makes one item of equal refusals: the latest, with the `times` of all and their `nodes`. Newest first.
fn join(mut items: Vec<Placed<ClientRefusal>>) -> Vec<Placed<ClientRefusal>> {
    items.sort_by_cached_key(place);
    let (mut joined, mut known) = (Vec::new(), BTreeMap::new());
    for placed in items {
        let alike = (texts(&placed.item).map(str::to_owned), placed.item.event.clone());
        let (node, times) = (placed.item.node.clone(), placed.item.times);
        let at = *known.entry(alike).or_insert_with(|| {
            joined.push((placed, BTreeMap::new()));
            joined.len() - 1
        });
        // A node that was asked twice counts once.
        joined[at].1.entry(node).or_insert(times);
    }
    let total = |(mut placed, by_node): (Placed<ClientRefusal>, BTreeMap<String, u64>)| {
        placed.item.times = by_node.values().sum();
        placed.item.nodes = by_node.into_keys().collect();
        placed
    };
    joined.into_iter().map(total).collect()
}

/// Refusals of the same event are equal if these are.
fn texts(ClientRefusal { client_id, address, user, topic, why, .. }: &ClientRefusal) -> [&str; 5] {
    [client_id, address.as_deref().unwrap_or_default(), user, topic, why]
}

/// A short name for the [`texts`] of a refusal that is the same on all nodes (FNV-1a). A collision only makes an answer longer.
fn digest(texts: [&str; 5]) -> u64 {
    let bytes = texts.into_iter().flat_map(|text| text.bytes().chain([0]));
    bytes.fold(0xcbf2_9ce4_8422_2325, |digest, byte| (digest ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3))
}

/// What this node has refused, newest first.
fn own(shared: &Shared, wanted: &Wanted, limit: usize) -> Part {
    let node = shared.node.cluster.status.borrow().name.clone();
    let all = shared.node.client_log.refusals(wanted.client_id.as_deref(), wanted.address, usize::MAX);
    let placed = all.iter().filter(|refusal| wanted.takes(refusal)).map(|refusal| Placed {
        place: format!("{:020}:{node}:{:020}", u64::MAX - refusal.at_ms, u64::MAX - refusal.number),
        item: &**refusal,
    });
    let mut placed: Vec<_> = placed.filter(|placed| placed.place > wanted.after).collect();
    // The wall clock may have been set back.
    placed.sort_by(|left, right| left.place.cmp(&right.place));
    Part::of(placed, limit)
}

impl Wanted {
    fn takes(&self, refusal: &Refusal) -> bool {
        let Refusal { client_id, user, topic, why, .. } = refusal;
        let address = || refusal.address.map(|address| address.to_string()).unwrap_or_default();
        let is_found = [&**client_id, user, topic, why].iter().any(|text| text.contains(&self.search))
            || self.search.parse::<IpAddr>().is_ok_and(|address| refusal.address == Some(address.to_canonical()));
        let is_among = |digests: &BTreeSet<u64>| digests.contains(&digest([client_id, &address(), user, topic, why]));
        is_found && self.digests.as_ref().is_none_or(is_among)
    }
}

//! `GET /api/v1/refusals`: what clients were refused last, and why. What several nodes have refused alike is one item.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use mqtt_frontend::client_log::Refusal;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::clients::{MemberQuestion, Page, Placed, remove_place};
use super::members::{Gathered, List, Part, Question, gather, text};
use super::{Shared, refuse};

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

/// The query `?client_id=ID&address=IP`.
#[derive(Deserialize)]
pub(super) struct Asked {
    client_id: Option<String>,
    address: Option<IpAddr>,
}

pub(super) const NEWEST_FIRST: List = List::by(place);

/// Members of an older release give no place.
fn place(item: &Value) -> String {
    let by_time = || format!("{:020}", u64::MAX - item["at_ms"].as_u64().unwrap_or_default());
    item["place"].as_str().map_or_else(by_time, str::to_owned)
}

pub(super) async fn list(
    State(shared): State<Arc<Shared>>,
    asked: Result<Query<Asked>, QueryRejection>,
    page: Result<Query<Page>, QueryRejection>,
) -> Result<Response, Response> {
    let Ok(Query(Asked { client_id, address })) = asked else {
        let what = "write ?client_id=ID&address=IP, both optional, with an address that has no port";
        return Err(refuse(StatusCode::BAD_REQUEST, what));
    };
    let (Page { after, search, .. }, limit) = Page::bounded(page)?;
    let wanted = Wanted { client_id, address, search, after, digests: None };
    Ok(find(&shared, wanted, limit).await?.respond("refusals"))
}

/// A page of the refusals of all nodes. Each stands where its latest occurrence belongs.
pub(super) async fn find(shared: &Arc<Shared>, wanted: Wanted, limit: usize) -> Result<Gathered, Response> {
    // Each node may have each of them.
    let count = limit * shared.node.cluster.status.borrow().members.len().max(1);
    let after = wanted.after.clone();
    let question = match wanted {
        // Members of an older release answer this, too.
        Wanted { client_id, address, ref search, .. } if search.is_empty() && after.is_empty() => {
            Question::Refusals { client_id, address, limit: count }
        }
        wanted => Question::Traffic(MemberQuestion::Refusals { wanted, limit: count }),
    };
    let Gathered { mut items, next, mut missing } = gather(shared, question, count, NEWEST_FIRST).await?;
    if !items.is_empty() && (next.is_some() || !after.is_empty()) {
        // Other nodes may have the same refusals beyond this page, or before it.
        let wanted = Wanted { digests: Some(items.iter().map(digest_of_item).collect()), ..Wanted::default() };
        let question = Question::Traffic(MemberQuestion::Refusals { wanted, limit: count });
        let alike = gather(shared, question, usize::MAX, NEWEST_FIRST).await?;
        items.extend(alike.items);
        missing.extend(alike.missing);
        missing.sort();
        missing.dedup();
    }
    let mut items = join(items);
    items.retain(|item| place(item) > after && next.as_ref().is_none_or(|next| place(item) <= *next));
    let next = if items.len() > limit { Some(place(&items[limit - 1])) } else { next };
    items.truncate(limit);
    items.iter_mut().for_each(remove_place);
    Ok(Gathered { items, next, missing })
}

/// Makes one item of equal refusals: the latest, with the `times` of all and their `nodes`. Newest first.
fn join(mut items: Vec<Value>) -> Vec<Value> {
    items.sort_by_cached_key(place);
    let (mut joined, mut known) = (Vec::new(), BTreeMap::new());
    for item in items {
        let identity = (IDENTITY.map(|key| text(&item, key)), text(&item, "event"));
        let (node, times) = (text(&item, "node"), item["times"].as_u64().unwrap_or_default());
        let at = *known.entry(identity).or_insert_with(|| {
            joined.push((item, BTreeMap::new()));
            joined.len() - 1
        });
        // A node that was asked twice counts once.
        joined[at].1.entry(node).or_insert(times);
    }
    let total = |(mut item, by_node): (Value, BTreeMap<String, u64>)| {
        if let Value::Object(fields) = &mut item {
            fields.insert("times".to_owned(), by_node.values().sum::<u64>().into());
            fields.insert("nodes".to_owned(), json!(by_node.keys().collect::<Vec<_>>()));
        }
        item
    };
    joined.into_iter().map(total).collect()
}

/// Refusals of the same event are equal if these are.
const IDENTITY: [&str; 5] = ["client_id", "address", "user", "topic", "why"];

/// A short name for the texts of [`IDENTITY`] that is the same on all nodes (FNV-1a). A collision only makes an answer longer.
fn digest(texts: [&str; 5]) -> u64 {
    let bytes = texts.into_iter().flat_map(|text| text.bytes().chain([0]));
    bytes.fold(0xcbf2_9ce4_8422_2325, |digest, byte| (digest ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3))
}

fn digest_of_item(item: &Value) -> u64 {
    digest(IDENTITY.map(|key| item[key].as_str().unwrap_or_default()))
}

/// What this node has refused, newest first.
pub(super) fn own(shared: &Shared, wanted: &Wanted, limit: usize) -> Part {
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

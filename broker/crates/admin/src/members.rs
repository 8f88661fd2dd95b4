//! What each node knows of itself alone, asked from all nodes: every member gets the same question, and the answers become one
//! list. A member that does not answer in time is named in the list as missing.
//!
//! Questions and answers travel as JSON on the links between nodes, so that neighbouring versions understand each other. Deliberately absent:
//! any particular question. Each is defined beside its answer, and `inquiries` hands those of other members to them.

use std::sync::Arc;

use axum::Json;
use axum::response::Response;
use bytes::Bytes;
use mqtt_admin_api::Page;
use mqtt_admin_api::clients::Scope;
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_frontend::worker::AdminRequest;
use mqtt_model::identity::ShardId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::{Shared, ending, exchange, no_answer};
use crate::limits::{ADMIN_REQUEST_WAIT, MEMBER_ANSWER_BYTES_MAX};
use crate::walks::Wanted;

/// A question that every node answers about itself, with a list. It reaches other members only if `inquiries` lists it.
pub(super) trait Question: Serialize + DeserializeOwned + Send {
    /// Members of other releases know it by this name, so that never changes.
    const NAME: &str;

    /// What this node knows.
    fn answer(self, shared: &Arc<Shared>) -> impl Future<Output = Result<Part, Response>> + Send;
}

/// The answer of one node. Its items are JSON until whoever has asked reads them.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Part<T = Value> {
    items: Vec<T>,
    /// The node has more items, which follow the last one.
    cut: bool,
}

impl Part {
    pub(super) fn of<T: Serialize>(all: Vec<T>, limit: usize) -> Part {
        let (mut items, mut bytes, count) = (Vec::new(), 0, all.len());
        for item in all.into_iter().take(limit) {
            // Plain data can always be JSON.
            let item = serde_json::to_value(item).unwrap_or_default();
            bytes += item.to_string().len();
            if bytes > MEMBER_ANSWER_BYTES_MAX && !items.is_empty() {
                break;
            }
            items.push(item);
        }
        let cut = items.len() < count;
        Part { items, cut }
    }

    /// Reads the items, each with the name of its node as `node`. `None` if one of them is no `T`.
    fn read<T: DeserializeOwned>(self, node: &str) -> Option<Part<T>> {
        let items = self.items.into_iter().map(|mut item| {
            if let Value::Object(fields) = &mut item {
                fields.insert("node".to_owned(), node.into());
            }
            serde_json::from_value(item).ok()
        });
        Some(Part { items: items.collect::<Option<_>>()?, cut: self.cut })
    }
}

/// An item that holds the whole answer of a node.
#[derive(Serialize, Deserialize)]
pub(super) struct Answered<T> {
    #[serde(skip_serializing)]
    pub node: String,
    pub answer: T,
}

impl<T: Serialize> Answered<T> {
    pub(super) fn part(answer: T) -> Part {
        Part::of(vec![Answered { node: String::new(), answer }], 1)
    }
}

/// An item with the text by which its list is ordered and paged. Only members see that text in the item.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Placed<T> {
    pub place: String,
    #[serde(flatten)]
    pub item: T,
}

/// What all nodes know together.
pub(super) struct Gathered<T> {
    /// Ordered.
    pub items: Vec<T>,
    /// Where the next page begins; `None` on the last.
    pub next: Option<String>,
    /// The members that gave no answer, or one that cannot be read.
    pub missing: Vec<String>,
}

impl<T> Gathered<T> {
    /// The answer to a request for a list.
    pub(super) fn page<P: Page>(self, show: impl FnMut(T) -> P::Item) -> Json<P> {
        Json(P::new(self.items.into_iter().map(show).collect(), self.next, self.missing))
    }
}

impl<T> Default for Gathered<T> {
    fn default() -> Gathered<T> {
        Gathered { items: Vec::new(), next: None, missing: Vec::new() }
    }
}

/// How the lists of several nodes become one.
pub(super) struct List<T> {
    /// By what it is ordered; also what its `next` is.
    pub key: fn(&T) -> String,
    /// Adds what another node knows of the same item; `None` if each item is of one node.
    pub join: Option<fn(&mut T, &T)>,
}

impl<T> List<T> {
    /// A list of items that are each of one node.
    pub(super) const fn by(key: fn(&T) -> String) -> List<T> {
        List { key, join: None }
    }

    /// A list whose order does not matter.
    pub(super) const fn unordered() -> List<T> {
        List::by(|_| String::new())
    }
}

/// Asks all nodes; gives the first `limit` items.
pub(super) async fn gather<T: DeserializeOwned>(
    shared: &Arc<Shared>,
    question: impl Question,
    limit: usize,
    list: List<T>,
) -> Result<Gathered<T>, Response> {
    gather_within(Scope::Cluster, shared, question, limit, list).await
}

/// Like [`gather`], for the nodes of `scope`.
pub(super) async fn gather_within<T: DeserializeOwned>(
    scope: Scope,
    shared: &Arc<Shared>,
    question: impl Question,
    limit: usize,
    list: List<T>,
) -> Result<Gathered<T>, Response> {
    let encoded = encode(&question);
    let others = async { if scope == Scope::Cluster { ask_others(shared, encoded).await } else { Vec::new() } };
    let (own, others) = tokio::join!(question.answer(shared), others);
    let own_name = shared.node.cluster.status.borrow().name.clone();
    let (mut parts, mut missing) = (Vec::new(), Vec::new());
    for (name, part) in [(own_name, Some(own?))].into_iter().chain(others) {
        match part.and_then(|part| part.read(&name)) {
            Some(part) => parts.push(part),
            None => missing.push(name),
        }
    }
    let (items, next) = merge(parts, limit, list);
    Ok(Gathered { items, next, missing })
}

/// One page of a list that is named `name` in its order and with its filters. `question` asks for the page after a place.
pub(super) async fn gather_page<T: DeserializeOwned + Clone + Send + 'static, Q: Question>(
    (scope, shared): (Scope, &Arc<Shared>),
    (name, list): (String, List<T>),
    (after, count): (&str, usize),
    question: impl FnOnce(String) -> Q,
) -> Result<Gathered<T>, Response> {
    let place = list.key;
    let wanted = Wanted { list: format!("{scope:?} {name}"), place: &place, after, count };
    wanted.gather(shared, |after| gather_within(scope, shared, question(after), usize::MAX, list)).await
}

/// One list of what the leaders of shards have found: for each node, its shards, and at most `count` items in order.
pub(super) fn join_leaders<T>(
    shared: &Shared,
    found: impl IntoIterator<Item = (Vec<ShardId>, Vec<T>)>,
    count: usize,
    key: fn(&T) -> String,
) -> Option<Gathered<T>> {
    let (searched, lists): (Vec<_>, Vec<_>) = found.into_iter().unzip();
    let (searched, shards) = (searched.concat(), shared.node.cluster.status.borrow().shards);
    let missing =
        (0..shards).filter(|shard| !searched.contains(&ShardId(*shard))).map(|shard| format!("shard {shard}"));
    let parts = lists.into_iter().map(|items| Part { cut: items.len() >= count, items });
    // A shard may have changed its leader during the search.
    let (items, next) = merge(parts.collect(), usize::MAX, List { key, join: Some(|_, _| ()) });
    (!searched.is_empty()).then(|| Gathered { items, next, missing: missing.collect() })
}

/// The only item of one other member, if it answers.
pub(super) async fn ask_member<T: DeserializeOwned>(
    shared: &Shared,
    member: &str,
    question: &impl Question,
) -> Option<T> {
    let (name, question) = (member.to_owned(), encode(question));
    let answer = ask_cluster(shared, |answer| ClusterRequest::AskMember { name, question, answer }).await.ok()??;
    serde_json::from_slice::<Part>(&answer).ok()?.read(member)?.items.pop()
}

/// A question as members send it: `{"NAME": CONTENT}`, or only its name if it has no content.
pub(super) fn encode<Q: Question>(question: &Q) -> Bytes {
    let content = serde_json::to_value(question).unwrap_or_default();
    let whole = if content.is_null() { json!(Q::NAME) } else { json!({ Q::NAME: content }) };
    whole.to_string().into()
}

/// Every other member, with its answer if there is one.
async fn ask_others(shared: &Shared, question: Bytes) -> Vec<(String, Option<Part>)> {
    if let Ok(answers) = ask_cluster(shared, |answer| ClusterRequest::AskMembers { question, answer }).await {
        let read = |bytes: Bytes| serde_json::from_slice(&bytes).ok();
        return answers.into_iter().map(|member| (member.name, member.answer.and_then(read))).collect();
    }
    let status = shared.node.cluster.status.borrow();
    let others = status.members.iter().filter(|member| member.name != status.name);
    others.map(|member| (member.name.clone(), None)).collect()
}

/// Makes one page of the pages of all nodes. What a node has left out follows its last item, so nothing beyond that is complete.
fn merge<T>(parts: Vec<Part<T>>, limit: usize, List { key, join }: List<T>) -> (Vec<T>, Option<String>) {
    let complete_to = parts.iter().filter(|part| part.cut).filter_map(|part| part.items.last()).map(key).min();
    let mut items: Vec<(String, T)> =
        parts.into_iter().flat_map(|part| part.items).map(|item| (key(&item), item)).collect();
    items.sort_by(|left, right| left.0.cmp(&right.0));
    if let Some(join) = join {
        items.dedup_by(|next, kept| {
            let same = next.0 == kept.0;
            if same {
                join(&mut kept.1, &next.1);
            }
            same
        });
    }
    let complete = items.partition_point(|(key, _)| complete_to.as_ref().is_none_or(|end| key <= end));
    let kept = complete.min(limit);
    let more = kept < items.len() || complete_to.is_some();
    items.truncate(kept);
    let next = items.last().filter(|_| more).map(|(key, _)| key.clone());
    (items.into_iter().map(|(_, item)| item).collect(), next)
}

/// Sends a request to every worker, and waits for all answers.
pub(super) async fn ask_workers<T>(
    shared: &Shared,
    ask: impl Fn(oneshot::Sender<T>) -> AdminRequest,
) -> Result<Vec<T>, Response> {
    let answered = async {
        let mut waits = Vec::new();
        for worker in &shared.node.workers {
            let (answer, wait) = oneshot::channel();
            worker.admin_requests.send(ask(answer)).await.map_err(|_| ending())?;
            waits.push(wait);
        }
        let mut answers = Vec::new();
        for wait in waits {
            answers.push(wait.await.map_err(|_| ending())?);
        }
        Ok(answers)
    };
    timeout(ADMIN_REQUEST_WAIT, answered).await.map_err(|_| no_answer())?
}

/// Sends a request to the cluster thread, and waits for its answer.
pub(super) async fn ask_cluster<T>(
    shared: &Shared,
    request: impl FnOnce(oneshot::Sender<T>) -> ClusterRequest,
) -> Result<T, Response> {
    exchange(&shared.node.cluster.requests, request, no_answer).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pages_of_all_nodes_together_have_each_item_once() {
        // One node has many, one has few, one has none; their own pages end elsewhere than the common ones.
        let nodes: [Vec<u32>; 3] = [(0..50).step_by(2).collect(), vec![1, 3, 47], Vec::new()];
        let named = |number: &u32| format!("{number:02}");
        let mut all: Vec<String> = nodes.iter().flatten().map(named).collect();
        all.sort();
        for (limit, of_node) in [(1, 1), (3, 2), (4, 10), (100, 7), (100, 100)] {
            let (mut after, mut seen) = (String::new(), Vec::new());
            loop {
                let part = |numbers: &Vec<u32>| {
                    let left = numbers.iter().map(named).filter(|name| *name > after);
                    Part::of(left.collect(), of_node).read::<String>("node").unwrap()
                };
                let (items, next) = merge(nodes.iter().map(part).collect(), limit, List::by(String::clone));
                assert!(items.len() <= limit);
                seen.extend(items);
                match next {
                    Some(next) => after = next,
                    None => break,
                }
            }
            assert_eq!(seen, all, "{limit} {of_node}");
        }
    }
}

//! `/api/v1/topics` and `/api/v1/topic`: which topics exist, their values, and the busiest.
//!
//! Retained messages come from the leaders of the shards. Other messages are known only to the worker of their publisher, which keeps
//! the latest of each topic. So every node answers for its shards and its workers, and the node that is asked joins the answers.

mod busiest;
mod counts;
mod scan;
mod search;
mod tree;
mod value;

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::response::Response;
use axum::routing::get;
use axum::{Extension, Router};
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_cluster::node::retained::{RetainedRequest, RetainedSearch};
use mqtt_frontend::worker::TopicOrder;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::members::{Answered, Gathered, List, Part, Question, ask_cluster, gather};
use super::{Shared, unavailable};

pub(super) fn routes() -> Router<Arc<Shared>> {
    Router::new()
        .route("/topics", get(tree::list))
        .route("/topics/busiest", get(busiest::list))
        .route("/topics/counts", get(counts::list))
        .route("/topics/search", get(search::list))
        .route("/topic", get(value::describe))
        .route_layer(Extension(Arc::new(scan::Scanner::new())))
}

/// A question that every node answers about itself.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum MemberQuestion {
    /// The levels that follow a prefix.
    Levels { prefix: String, after: Option<String>, count: usize },
    /// The latest message and the rate of a topic.
    Topic(String),
    /// Its busiest topics.
    Busiest(TopicOrder),
    /// Go on with this search in the shards that it leads.
    Retained(RetainedSearch),
    /// The topics of its workers below a prefix, after the one that is given for its name.
    Names { prefix: String, after: BTreeMap<String, String> },
}

impl Question for MemberQuestion {
    const NAME: &str = "topics";

    async fn answer(self, shared: &Arc<Shared>) -> Result<Part, Response> {
        Ok(match self {
            MemberQuestion::Levels { prefix, after, count } => {
                Answered::part(tree::of_node(shared, prefix, after, count).await?)
            }
            MemberQuestion::Topic(topic) => Answered::part(value::of_node(shared, &topic).await?),
            MemberQuestion::Busiest(order) => Answered::part(busiest::of_node(shared, order).await?),
            MemberQuestion::Names { prefix, after } => Answered::part(scan::of_node(shared, prefix, after).await?),
            MemberQuestion::Retained(search) => {
                let ask = |answer| ClusterRequest::LedRetained(RetainedRequest::Search(search, answer));
                Answered::part(ask_cluster(shared, ask).await?)
            }
        })
    }
}

/// The answers of all nodes, and the names of the members that gave none. Without a majority, most would be unknown.
pub(super) async fn ask_nodes<T: DeserializeOwned>(
    shared: &Arc<Shared>,
    question: MemberQuestion,
) -> Result<(Vec<T>, Vec<String>), Response> {
    if !shared.node.cluster.status.borrow().serving {
        let what = "the topics are unknown: this node is not in touch with a majority of the cluster; `mqtt-broker ctl status` \
                    says which nodes to start";
        return Err(unavailable(what));
    }
    let by_node = List::by(|item: &Answered<T>| item.node.clone());
    let Gathered { items, missing, .. } = gather(shared, question, usize::MAX, by_node).await?;
    Ok((items.into_iter().map(|item| item.answer).collect(), missing))
}

/// A rate without digits that mean nothing.
fn rounded(per_second: f64) -> f64 {
    (per_second * 100.0).round() / 100.0
}

//! `GET /api/v1/users`: how many connections each user has to all nodes together.

use std::collections::BTreeMap;
use std::convert::identity;
use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use mqtt_admin_api::clients::Scope;
use mqtt_admin_api::subscriptions::{User, UserPage};
use mqtt_frontend::worker::{AdminRequest, UserConnections};
use serde::{Deserialize, Serialize};

use super::members::{List, Part, Question, ask_workers, gather_page};
use super::pages::{PagingQuery, bounded};
use super::{Answer, Shared, SharedState};

pub(super) const LIST: List<User> = List { key: |user| user.user.clone(), join: Some(add) };

/// Asks for the users with connections to a node, and the number of these.
#[derive(Serialize, Deserialize)]
pub(super) struct ConnectedUsers {
    pub after: String,
    pub limit: usize,
}

impl Question for ConnectedUsers {
    const NAME: &str = "users";

    async fn answer(self, shared: &Arc<Shared>) -> Result<Part, Response> {
        let ConnectedUsers { after, limit } = self;
        let ask = |answer| AdminRequest::Users { after: after.clone(), count: limit + 1, answer };
        let mut users = BTreeMap::<Arc<str>, u64>::new();
        for of_worker in ask_workers(shared, ask).await?.into_iter().flatten() {
            *users.entry(of_worker.user).or_default() += of_worker.connections;
        }
        let users = users.into_iter().take(limit + 1);
        Ok(Part::of(users.map(|(user, connections)| UserConnections { user, connections }).collect(), limit))
    }
}

pub(super) async fn list(State(shared): SharedState, paging: PagingQuery) -> Answer<UserPage> {
    let (after, limit) = bounded(paging)?;
    let question = |after| ConnectedUsers { after, limit };
    Ok(gather_page((Scope::Cluster, &shared), (String::new(), LIST), (&after, limit), question).await?.page(identity))
}

/// The clients of a user are connected to several nodes.
fn add(known: &mut User, other: &User) {
    known.connections = known.connections.saturating_add(other.connections);
}

//! `GET /api/v1/users`: how many connections each user has to all nodes together.

use std::convert::identity;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use mqtt_admin_api::subscriptions::{User, UserPage};

use super::Shared;
use super::members::{List, Question, gather};
use super::pages::{PagingQuery, bounded};

pub(super) const LIST: List<User> = List { key: |user| user.user.clone(), join: Some(add) };

pub(super) async fn list(State(shared): State<Arc<Shared>>, paging: PagingQuery) -> Result<Json<UserPage>, Response> {
    let (after, limit) = bounded(paging)?;
    Ok(gather(&shared, Question::Users { after, limit }, limit, LIST).await?.page(identity))
}

/// The clients of a user are connected to several nodes.
fn add(known: &mut User, other: &User) {
    known.connections = known.connections.saturating_add(other.connections);
}

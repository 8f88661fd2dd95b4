//! `/api/v1/topics`.

use std::sync::Arc;

use axum::Router;

use super::Shared;

pub(super) fn routes() -> Router<Arc<Shared>> {
    Router::new()
}

/// A question that every node answers about itself.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum MemberQuestion {}

/// What this node knows.
pub(super) async fn answer(
    _: &Arc<Shared>,
    question: MemberQuestion,
) -> Result<super::members::Part, axum::response::Response> {
    match question {}
}

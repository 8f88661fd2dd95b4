//! `GET /api/v1/node`: the state of this node, even if it cannot reach any other.

use axum::Json;
use axum::extract::State;
use mqtt_admin_api::node::Node;

use super::figures::{shortages, storage};
use super::{SharedState, health, monitoring};

pub(super) async fn describe(State(shared): SharedState) -> Json<Node> {
    let (not_ready, faults) = (health::why_not_ready(&shared), monitoring::faults(&shared));
    let status = shared.node.cluster.status.borrow();
    Json(Node {
        name: status.name.clone(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        ready: not_ready.is_none(),
        not_ready: not_ready.unwrap_or_default(),
        cluster_id: Some(status.cluster).filter(|id| *id != 0).map(|id| format!("{id:016x}")).unwrap_or_default(),
        empty: Some(status.empty),
        left: status.left,
        restoring: status.restoring,
        engine: shared.node.engine.to_owned(),
        storage: storage(&status.storage),
        shortages: shortages(&shared, &status),
        faults,
    })
}

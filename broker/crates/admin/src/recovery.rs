//! `/api/v1/recovery`: what would be lost if the cluster went on without members that are gone for good, and the order to do so.

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use mqtt_admin_api::recovery::{RecoveryOrder, RecoveryPlan, ShardLosses};
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_cluster::node::recovery;

use super::{Answer, SharedState, bad_request, command, refuse};

pub(super) async fn plan(State(shared): SharedState) -> Answer<RecoveryPlan> {
    let plan = command(&shared, ClusterRequest::PlanRecovery).await?;
    let description = plan.describe();
    let recovery::RecoveryPlan { refusal, survivors, given_up, shards: total, whole, incomplete, lost } = plan;
    let shards = ShardLosses { total, whole, incomplete, lost };
    Ok(Json(RecoveryPlan { needed: refusal.is_empty(), description, survivors, give_up: given_up, shards }))
}

pub(super) async fn begin(State(shared): SharedState, body: Bytes) -> Result<StatusCode, Response> {
    let begun = match serde_json::from_slice(&body) {
        Ok(RecoveryOrder { give_up: None, begin_anew: true }) => command(&shared, ClusterRequest::BeginAnew).await?,
        Ok(RecoveryOrder { give_up: Some(given_up), begin_anew: false }) => {
            command(&shared, |answer| ClusterRequest::Recover { given_up, answer }).await?
        }
        Ok(_) => return Err(bad_request("give either give_up, with names, or begin_anew")),
        Err(error) => {
            let what = format!("the body must be {{\"give_up\": [NAME, …]}} or {{\"begin_anew\": true}}: {error}");
            return Err(bad_request(&what));
        }
    };
    begun.map(|()| StatusCode::ACCEPTED).map_err(|why| refuse(StatusCode::CONFLICT, &why))
}

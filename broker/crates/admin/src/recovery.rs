//! `/api/v1/recovery`: what would be lost if the cluster went on without members that are gone for good, and the order to do so.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_cluster::node::recovery::RecoveryPlan;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::{Shared, ask, ending, no_answer, refuse};
use crate::limits;

#[derive(Serialize)]
struct Plan {
    /// There is something to recover.
    needed: bool,
    /// What would be lost, or why nothing is to be recovered here.
    description: String,
    survivors: Vec<String>,
    /// The members that would be given up.
    give_up: Vec<String>,
    shards: Shards,
}

/// How many keep everything, may lack the last messages, and are lost.
#[derive(Serialize)]
struct Shards {
    total: usize,
    whole: usize,
    incomplete: usize,
    lost: usize,
}

/// The body of the order.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Wish {
    /// All members that can't be reached, by name: none, if only volumes are lost.
    give_up: Option<Vec<String>>,
    /// Instead: nothing is left of the cluster, and this node shall found an empty one.
    #[serde(default)]
    begin_anew: bool,
}

pub(super) async fn plan(State(shared): State<Arc<Shared>>) -> Response {
    let (answer, wait) = oneshot::channel();
    answered(&shared, ClusterRequest::PlanRecovery(answer), wait, |plan| Json(Plan::of(&plan)).into_response()).await
}

pub(super) async fn begin(State(shared): State<Arc<Shared>>, body: Bytes) -> Response {
    let (answer, wait) = oneshot::channel();
    let request = match serde_json::from_slice::<Wish>(&body) {
        Ok(Wish { give_up: None, begin_anew: true }) => ClusterRequest::BeginAnew(answer),
        Ok(Wish { give_up: Some(given_up), begin_anew: false }) => ClusterRequest::Recover { given_up, answer },
        Ok(_) => return refuse(StatusCode::BAD_REQUEST, "give either give_up, with names, or begin_anew"),
        Err(error) => {
            let what = format!("the body must be {{\"give_up\": [NAME, …]}} or {{\"begin_anew\": true}}: {error}");
            return refuse(StatusCode::BAD_REQUEST, &what);
        }
    };
    let tell = |outcome: Result<(), String>| match outcome {
        Ok(()) => StatusCode::ACCEPTED.into_response(),
        Err(why) => refuse(StatusCode::CONFLICT, &why),
    };
    answered(&shared, request, wait, tell).await
}

async fn answered<T>(
    shared: &Shared,
    request: ClusterRequest,
    wait: oneshot::Receiver<T>,
    tell: impl FnOnce(T) -> Response,
) -> Response {
    let answered = async {
        if let Err(refusal) = ask(shared, request).await {
            return refusal;
        }
        wait.await.map_or_else(|_| ending(), tell)
    };
    timeout(limits::ADMIN_REQUEST_WAIT, answered).await.unwrap_or_else(|_| no_answer())
}

impl Plan {
    fn of(plan: &RecoveryPlan) -> Plan {
        let RecoveryPlan { refusal, survivors, given_up, shards, whole, incomplete, lost } = plan;
        Plan {
            needed: refusal.is_empty(),
            description: plan.describe(),
            survivors: survivors.clone(),
            give_up: given_up.clone(),
            shards: Shards { total: *shards, whole: *whole, incomplete: *incomplete, lost: *lost },
        }
    }
}

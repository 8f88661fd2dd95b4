//! The status of a resource that this operator can't read. Only its conditions are written: what else the status says is still needed
//! when the resource can be read again.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{
    Api, Client, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::json;

use super::conditions::whole_seconds;
use crate::{
    broker::{
        names::OPERATOR,
        stored::{Stored, Unreadable},
    },
    resources::condition,
};

/// The reason of every condition.
pub(crate) const UNREADABLE: &str = "Unreadable";

/// The conditions: the fault is certain, and nobody knows the rest.
fn conditions(unreadable: &Unreadable, now: Timestamp) -> Vec<Condition> {
    let state = |type_: &str| match type_ {
        condition::DEGRADED => "True",
        condition::READY | condition::CONFIG_APPLIED | condition::PROGRESSING => "False",
        _ => "Unknown",
    };
    let condition = |type_: &str| {
        let before = unreadable.conditions.iter().find(|before| before.type_ == type_ && before.status == state(type_));
        Condition {
            type_: type_.to_owned(),
            status: state(type_).to_owned(),
            reason: UNREADABLE.to_owned(),
            message: format!("nothing is done about this resource: {}", unreadable.why),
            observed_generation: unreadable.metadata.generation,
            last_transition_time: before
                .map_or_else(|| Time(whole_seconds(now)), |before| before.last_transition_time.clone()),
        }
    };
    condition::ALL.into_iter().map(condition).collect()
}

/// Patches the conditions if they say anything new; says whether it did.
pub(crate) async fn publish(client: &Client, unreadable: &Unreadable, now: Timestamp) -> Result<bool, kube::Error> {
    let conditions = conditions(unreadable, now);
    if conditions == unreadable.conditions {
        return Ok(false);
    }
    let stored = Stored::Unreadable(unreadable.clone().into());
    let api: Api<Stored> = Api::namespaced(client.clone(), &stored.namespace().unwrap_or_default());
    let patch = json!({ "status": { "conditions": conditions, "observedGeneration": unreadable.metadata.generation } });
    let parameters = PatchParams { field_manager: Some(OPERATOR.to_owned()), ..PatchParams::default() };
    api.patch_status(&stored.name_any(), &parameters, &Patch::Merge(&patch)).await?;
    Ok(true)
}

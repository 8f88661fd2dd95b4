//! The status of a resource that this operator can't read. Only its conditions are written: what else the status says is still needed
//! when the resource can be read again.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{
    Api, Client, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::json;

use crate::{
    broker::{
        names::OPERATOR,
        stored::{Stored, Unreadable},
    },
    kubernetes::verdict::Verdict,
    resources::condition,
};

/// The reason of every condition.
pub(crate) const UNREADABLE: &str = "Unreadable";

/// The conditions: the fault is certain, and nobody knows the rest.
fn conditions(unreadable: &Unreadable, now: Timestamp) -> Vec<Condition> {
    let message = format!("nothing is done about this resource: {}", unreadable.why);
    let condition = |type_: &str| {
        let verdict = match type_ {
            condition::DEGRADED => Verdict::yes(UNREADABLE, &message),
            condition::READY | condition::CONFIG_APPLIED | condition::PROGRESSING => Verdict::no(UNREADABLE, &message),
            _ => Verdict::unknown(UNREADABLE, &message),
        };
        verdict.condition(type_, &unreadable.conditions, unreadable.metadata.generation, now)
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

//! Writes the status of a resource.

use kube::{
    Api,
    api::{Patch, PatchParams},
};
use serde::Serialize;
use serde_json::json;

use crate::{broker::names::OPERATOR, controller::Child};

/// The fields of statuses that the definition of an earlier release may lack.
const LATER_FIELDS: [&str; 3] = ["references", "clusterVersion", "stores"];

/// Applies a status. With a `version`, the API server refuses it if the resource has changed since.
pub(crate) async fn apply<K: Child>(
    api: &Api<K>,
    name: &str,
    version: Option<String>,
    status: &impl Serialize,
) -> Result<K, kube::Error> {
    let mut patch = json!({ "apiVersion": K::api_version(&()), "kind": K::kind(&()), "status": status });
    if let Some(version) = version {
        patch["metadata"] = json!({ "resourceVersion": version });
    }
    loop {
        let written = api.patch_status(name, &PatchParams::apply(OPERATOR).force(), &Patch::Apply(&patch)).await;
        // `helm upgrade` leaves the definitions of the previous release, and scaling in depends on the status.
        let Err(kube::Error::Api(refusal)) = &written else { return written };
        let is_unknown = |field: &&str| refusal.message.contains(&format!("{field}: field not declared in schema"));
        let unknown = LATER_FIELDS.into_iter().find(is_unknown);
        if unknown.and_then(|field| patch["status"].as_object_mut()?.remove(field)).is_none() {
            return written;
        }
        tracing::warn!(name, "the CustomResourceDefinition is outdated, so the status is incomplete: apply crds/");
    }
}

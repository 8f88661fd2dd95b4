//! Brings the inherited labels and annotations of existing pods and claims up to date. Their templates reach only new ones.

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::{
    Api, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::json;

use crate::{
    broker::{apply::ApplyError, observe::Observed, validate::ValidBroker},
    controller::{Child, Context},
    resources::InheritedMetadata,
};

/// Returns the failures, which brokers can run with.
pub(super) async fn patch_pods_and_claims(
    set: &StatefulSet,
    valid: &ValidBroker,
    observed: &Observed,
    context: &Context,
) -> Vec<ApplyError> {
    // The template lacks the keys that `podTemplate` sets.
    let template = set.spec.as_ref().and_then(|spec| spec.template.metadata.as_ref());
    let of_pods = template.map(InheritedMetadata::of).unwrap_or_default();
    let mut failures = Vec::new();
    for (_, pod) in &observed.pods {
        failures.extend(patch(&**pod, &of_pods, context).await.err());
    }
    for (_, claim) in &observed.claims {
        failures.extend(patch(&**claim, &valid.spec.inherited_metadata, context).await.err());
    }
    failures
}

async fn patch<K: Child>(object: &K, inherited: &InheritedMetadata, context: &Context) -> Result<(), ApplyError> {
    let changes = inherited.changes_for(object.meta());
    if changes.is_empty() || object.meta().deletion_timestamp.is_some() {
        return Ok(());
    }
    let (kind, name) = (K::kind(&()).into_owned(), object.name_any());
    let api: Api<K> = Api::namespaced(context.client.clone(), &object.namespace().unwrap_or_default());
    match api.patch(&name, &PatchParams::default(), &Patch::Merge(json!({ "metadata": changes }))).await {
        Ok(_) => context.metrics.wrote(&kind),
        Err(kube::Error::Api(status)) if status.code == 404 => {}
        Err(source) => return Err(ApplyError::Api { kind, name, source: Box::new(source) }),
    }
    Ok(())
}

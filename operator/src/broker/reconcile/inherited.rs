//! Brings the inherited labels and annotations of existing pods and claims up to date. Their templates reach only new ones.

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt;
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
    match context.merge(object, json!({ "metadata": changes })).await {
        Ok(_) => Ok(()),
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
        Err(source) => Err(ApplyError::api::<K>(&object.name_any(), source)),
    }
}

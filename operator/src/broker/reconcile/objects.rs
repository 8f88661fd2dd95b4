//! Checks and writes the objects that were built, and patches the claims, which the StatefulSet makes.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{
    ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::Value;

use super::Error;
use crate::{
    broker::{
        apply::{Applier, ApplyError, Owned},
        build::{Applied, BuildInput, Prepared, Resources, users_sha256},
        config_files, image,
        mounted::{self, Files},
        observe::Observed,
        plan::{Plan, claims::ClaimPatch},
        validate::{Invalid, ValidBroker, ValidationError},
    },
    broker_client::BrokerClient,
    controller::Context,
};

/// Fails if the brokers would not start with the new configuration file.
pub(super) async fn check_config(
    prepared: &Resources<Prepared>,
    input: &BuildInput<'_>,
    brokers: &BrokerClient,
) -> Result<(), Invalid> {
    let Some(why) = config_error(prepared, input, brokers).await else { return Ok(()) };
    let message = format!("the brokers would not start with it, correct the field of spec that it names: {why}");
    Err(Invalid(vec![ValidationError { field: "spec".to_owned(), message }]))
}

/// Why the brokers would refuse the new configuration file. Only brokers of the version that will read it are asked; if
/// there are none, the first new pod will tell.
async fn config_error(
    prepared: &Resources<Prepared>,
    input: &BuildInput<'_>,
    brokers: &BrokerClient,
) -> Option<String> {
    let BuildInput { plan, observed, credentials, .. } = *input;
    let text =
        config_files::of_template(&prepared.config_map, &plan.restart_hash).filter(|_| plan.rolled_back().is_none())?;
    if observed.config_map.as_deref().and_then(|map| config_files::of_template(map, &plan.restart_hash)) == Some(text) {
        return None;
    }
    let wanted = image::of_stateful_set(&prepared.stateful_set);
    let pods = observed.pods.iter().filter(|(_, pod)| image::of_pod(pod, observed.stateful_set.as_deref()) == wanted);
    let addresses: Vec<_> = pods.filter_map(|(_, pod)| observed.broker(&pod.name_any())).collect();
    let mut ready_first = observed.brokers();
    ready_first.retain(|address| addresses.contains(address));
    brokers.refusal_of(&ready_first, &observed.access_with(&credentials.admin_token), text).await
}

/// Applies the objects, and has the kubelets refresh the files that have changed. Returns the objects as the API server has them, and the
/// failures that brokers can run with.
pub(super) async fn apply(
    prepared: Resources<Prepared>,
    plan: &Plan,
    valid: &ValidBroker,
    observed: &Observed,
    context: &Context,
) -> Result<(Resources<Applied>, Vec<ApplyError>), Error> {
    let applier = Applier { keeps_services: plan.holds_removals, ..Applier::new(valid, context) };
    let (applied, failures) = applier.apply(prepared, observed).await?;
    let files = Files { config_map: &applied.config_map, users_sha256: users_sha256(&applied.users) };
    mounted::hurry(&files, observed, context).await;
    Ok((applied, failures))
}

/// Writes the plan's patches of claims, before its step uses them. A claim that has changed meanwhile is left to the next reconcile.
pub(super) async fn patch_claims(plan: &Plan, valid: &ValidBroker, context: &Context) -> Result<(), Error> {
    for ClaimPatch { claim, patch } in &plan.claim_patches {
        let write = |patch| patch_claim(claim, patch, valid, context);
        let mut rest = patch.clone();
        if rest["metadata"].as_object_mut().and_then(|metadata| metadata.remove("ownerReferences")).is_none() {
            write(rest).await?;
            continue;
        }
        let owned = Owned::of::<PersistentVolumeClaim>(valid, &valid.names.namespace);
        context.owner_refusals.write(owned, write(patch.clone()), write(rest)).await?;
    }
    Ok(())
}

async fn patch_claim(claim: &str, patch: Value, valid: &ValidBroker, context: &Context) -> Result<(), ApplyError> {
    let api = context.api::<PersistentVolumeClaim>(&valid.names.namespace);
    match api.patch(claim, &PatchParams::default(), &Patch::Merge(patch)).await {
        Ok(_) => context.metrics.wrote("PersistentVolumeClaim"),
        Err(kube::Error::Api(status)) if status.code == 404 || status.code == 409 => {}
        Err(source) => return Err(ApplyError::api::<PersistentVolumeClaim>(claim, source)),
    }
    Ok(())
}

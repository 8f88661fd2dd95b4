//! Acts on the running cluster: takes the one step of the plan, such as restarting a pod, and finalizes an upgrade.
//!
//! A step that can't be undone is first confirmed against the API server, since the plan was made from caches.

use futures_util::future::join_all;
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret},
};
use kube::{
    Api, ResourceExt,
    api::{DeleteParams, Preconditions},
};
use mqtt_admin_api::{auth::probe_auth_sources, cluster};

use crate::{
    broker::{
        build::{names_in_database, nodes_in_database},
        cluster_record::ClusterRecord,
        names::Names,
        observe::{Observed, is_ready, present_claims, present_pods},
        peer_pki::Credentials,
        plan::{Plan, Step, finalization, founding::ClaimId, gate::SOURCE_UNAVAILABLE, places},
        queue_limits,
        validate::ValidBroker,
    },
    broker_client::{AdminAccess, BrokerError, Engine, Node},
    controller::{Child, Context},
    kubernetes::{api_error, event::Event},
    resources::MqttBroker,
};

/// Takes the step of the plan, sets the limits of sessions' queues, and finalizes an upgrade that is due. Returns why one of the first
/// two has failed, which fails no reconcile.
pub(super) async fn advance_cluster(
    plan: &Plan,
    valid: &ValidBroker,
    broker: &MqttBroker,
    observed: &Observed,
    credentials: &Credentials,
    context: &Context,
) -> Option<String> {
    let access = observed.access_with(&credentials.admin_token);
    let step_failure = take_step(plan, valid, broker, observed, &access, context).await.err();
    let queues_failure = queue_limits::keep(broker, &plan.record, observed, &access, context).await.err();
    let step_failure = step_failure.or(queues_failure);
    if let Some(failure) = &step_failure {
        tracing::warn!(name = valid.names.broker, namespace = valid.names.namespace, failure, "a step failed");
    }
    if finalization::is_due(&valid.spec.upgrade, plan, observed, (context.now)()) {
        finalize(broker, observed, &access, context).await;
    }
    step_failure
}

/// Takes the step of the plan. A step that fails now is tried again by the next reconcile.
async fn take_step(
    plan: &Plan,
    valid: &ValidBroker,
    broker: &MqttBroker,
    observed: &Observed,
    access: &AdminAccess,
    context: &Context,
) -> Result<(), String> {
    let addresses = observed.brokers();
    let event = match &plan.step {
        Step::None => return Ok(()),
        Step::Found { pod, claim } => {
            if !is_bootstrap_confirmed(plan, valid, claim.as_ref(), context).await.map_err(|error| error.to_string())? {
                return Ok(());
            }
            let Some(address) = observed.broker(pod) else { return Ok(()) };
            let answer = context.brokers.found(address, access).await;
            return answer.map_err(|error| format!("{pod} can't be told to found the cluster: {error}"));
        }
        Step::SetFactor { factor } => {
            // The brokers refuse a factor that is out of range.
            let wanted = cluster::Replication { factor: factor.map(|factor| u8::try_from(factor).unwrap_or(u8::MAX)) };
            let answer = context.brokers.first_to_accept(&addresses, access, &cluster::set_replication(&wanted)).await;
            answer.map_err(|error| format!("the brokers can't be told how many copies to keep: {error}"))?;
            let copies =
                factor.map_or("as many as there are brokers for, up to three".to_owned(), |one| one.to_string());
            Event::normal("CopiesChanged", format!("copies of each shard from now on: {copies}"))
        }
        Step::Leave { member } => {
            let answer = context.brokers.first_to_accept(&addresses, access, &cluster::leave_cluster(member)).await;
            answer.map_err(|error| format!("{member} can't be asked to leave: {error}"))?;
            Event::normal("MemberLeaving", format!("{member} hands over its shards and leaves the cluster"))
        }
        Step::CancelLeave { member } => {
            let answer = context.brokers.first_to_accept(&addresses, access, &cluster::stay_in_cluster(member)).await;
            answer.map_err(|error| format!("{member} can't be kept in the cluster: {error}"))?;
            Event::normal("MemberKept", format!("{member} stays in the cluster"))
        }
        Step::ReplacePod { pod, version, moves } => {
            if valid.spec.auth.asks_servers()
                && observed.ready_brokers().contains_key(pod)
                && let Some(outage) = unnoticed_outage(observed, access, context).await
            {
                return Err(format!("{pod} is not replaced yet, since {outage}"));
            }
            if *moves && !is_move_confirmed(plan, valid, context).await.map_err(|error| error.to_string())? {
                return Ok(());
            }
            if !delete::<Pod>(context, &valid.names, pod, version).await? {
                return Ok(());
            }
            match moves {
                true => Event::normal(
                    "BrokerMoves",
                    format!("{pod} moves its state, and copies everything from the others"),
                ),
                false => Event::normal(
                    "PodReplaced",
                    format!("{pod} is replaced, it ran something else than the resource says"),
                ),
            }
        }
        Step::FreeNode { pod, version } => {
            if !delete::<Pod>(context, &valid.names, pod, version).await? {
                return Ok(());
            }
            Event::normal("NodeFreed", format!("{pod} is beyond replicas, and gives up its node for a pod that stays"))
        }
        Step::DropClaim { claim, version } => {
            if !is_claim_unused(claim, valid, observed, context).await.map_err(|error| error.to_string())? {
                return Ok(());
            }
            if !delete::<PersistentVolumeClaim>(context, &valid.names, claim, version).await? {
                return Ok(());
            }
            let why = match valid.spec.database() {
                Some(_) => "its broker has its state in the database",
                None => "its broker has left the cluster",
            };
            Event::normal("ClaimDeleted", format!("{claim} is deleted, {why}"))
        }
    };
    context.record(broker, event).await;
    Ok(())
}

/// Raises the cluster version. A refusal leaves a healthy cluster at its version, and the next reconcile asks again.
async fn finalize(broker: &MqttBroker, observed: &Observed, access: &AdminAccess, context: &Context) {
    let event = match context.brokers.finalize(&observed.brokers(), access).await {
        Ok(version) => Event::normal(
            "Finalized",
            format!("the cluster version is {version}: brokers that support only older ones can't run any more"),
        ),
        Err(error) => Event::warning("FinalizeFailed", format!("the cluster version can't be raised: {error}")),
    };
    context.record(broker, event).await;
}

/// Reads past the caches, which may lag: the broker of the claim that the record names, and no other, bootstraps the cluster.
async fn is_bootstrap_confirmed(
    plan: &Plan,
    valid: &ValidBroker,
    claim: Option<&ClaimId>,
    context: &Context,
) -> Result<bool, kube::Error> {
    let stored = context.api::<Secret>(&valid.names.namespace).get_opt(&valid.names.cluster_secret()).await?;
    let is_stored = stored.and_then(|secret| ClusterRecord::read(&secret)).as_ref() == Some(&plan.record);
    let Some(claim) = claim else { return Ok(is_stored) };
    let claims = present_claims(&valid.names, &context.client).await?;
    let is_named = |one: &PersistentVolumeClaim| one.name_any() == claim.name && one.uid().as_ref() == Some(&claim.uid);
    Ok(is_stored && claims.iter().any(|(_, one)| is_named(one)))
}

/// Has the brokers repeat a login, since a fleet that stays connected shows no outage. One that fails reports the fault from then on, and
/// the gate decides again. All are asked, so that old and new pods know the same.
async fn unnoticed_outage(observed: &Observed, access: &AdminAccess, context: &Context) -> Option<String> {
    let is_unaware = |node: &Node| node.faults.iter().all(|fault| fault.kind != SOURCE_UNAVAILABLE);
    let (client, request) = (context.brokers.patient(), probe_auth_sources());
    let mut brokers = observed.ready_brokers();
    brokers.retain(|pod, _| observed.nodes.get(pod).is_some_and(is_unaware));
    let mut probes = Vec::new();
    for address in brokers.values() {
        probes.push(client.ask(*address, access, &request));
    }
    let answers = join_all(probes).await;
    brokers.keys().zip(answers).find_map(|(pod, answer)| match answer {
        Ok(probe) => probe.unavailable.first().map(|source| format!("the auth source {source} does not answer {pod}")),
        Err(BrokerError::Timeout(..)) => Some(format!("{pod} still waits for its sources of logins")),
        Err(_) => None,
    })
}

/// Reads past the caches: all pods are there, and the list of those with their state in the database is the one that was decided on.
async fn is_move_confirmed(plan: &Plan, valid: &ValidBroker, context: &Context) -> Result<bool, kube::Error> {
    let pods = present_pods(&valid.names, &context.client).await?;
    let list = context.api::<ConfigMap>(&valid.names.namespace).get_opt(&valid.names.config_map()).await?;
    let is_published =
        list.as_ref().and_then(nodes_in_database) == Some(&names_in_database(&plan.record, &valid.names));
    let are_there = i32::try_from(pods.len()) == Ok(plan.replicas) && pods.iter().all(|(_, pod)| is_ready(pod));
    Ok(is_published && are_there)
}

/// Reads past the caches, which may show the time before a new pod of the claim's ordinal: no broker has its state on the claim.
async fn is_claim_unused(
    claim: &str,
    valid: &ValidBroker,
    observed: &Observed,
    context: &Context,
) -> Result<bool, kube::Error> {
    let set = context.api::<StatefulSet>(&valid.names.namespace).get_opt(&valid.names.stateful_set()).await?;
    let gives_volumes = set.as_ref().is_none_or(places::gives_volumes);
    let pods = set.and_then(|set| set.spec?.replicas).unwrap_or(0);
    let is_used = |ordinal| {
        let is_elsewhere = |node: &Node| node.left || Engine::of(node) == Engine::Database;
        let node = observed.nodes.get(&valid.names.pod(ordinal));
        ordinal < pods && gives_volumes && !node.is_some_and(is_elsewhere)
    };
    Ok(valid.names.claim_ordinal(claim).is_some_and(|ordinal| !is_used(ordinal)))
}

/// Deletes an object if it has not changed since it was read: a pod that has become ready, or a new one with the same
/// name, needs another decision. Returns whether it was deleted.
pub(super) async fn delete<K: Child>(
    context: &Context,
    names: &Names,
    name: &str,
    version: &str,
) -> Result<bool, String> {
    let api: Api<K> = Api::namespaced(context.client.clone(), &names.namespace);
    let same = Preconditions { uid: None, resource_version: Some(version.to_owned()) };
    match api.delete(name, &DeleteParams::default().preconditions(same)).await {
        Ok(_) => {
            context.metrics.wrote(&K::kind(&()));
            Ok(true)
        }
        Err(kube::Error::Api(status)) if status.code == 404 || status.code == 409 => Ok(false),
        Err(error) => Err(format!("{name} can't be deleted: {}", api_error::in_words(&error))),
    }
}

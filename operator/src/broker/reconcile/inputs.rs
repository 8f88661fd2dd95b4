//! Gathers what the plan and the objects need, and what only a valid resource can name. Deliberately absent: any decision about a pod.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::ResourceExt;

use super::{Abort, Error};
use crate::{
    backups::{self, advice::Advice},
    broker::{
        cluster_record::ClusterRecord,
        observe::{
            Observed, look_for_ending_pods, look_for_named_secrets, look_for_secrets, look_for_warnings, present_claims,
        },
        peer_pki::{Credentials, new_token},
        plan::{
            addresses,
            founding::{self, FoundingStep, FoundingView, Home},
            places::{self, Places},
        },
        pod_ids, queue_limits,
        validate::ValidBroker,
        velero,
    },
    controller::Context,
    kubernetes::api_error,
    resources::MqttBroker,
    users::{self, Verdicts},
};

/// What the plan and the objects are made from, beside the observed state.
pub(super) struct Inputs {
    /// The resource, with the database that brokers are leaving.
    pub valid: ValidBroker,
    /// The brokers' certificates, keys and tokens.
    pub credentials: Credentials,
    /// The certificates in `credentials` replace those that the brokers have.
    pub renews_certificates: bool,
    /// What is remembered of the cluster, and whether to bootstrap one.
    pub foundation: (ClusterRecord, FoundingStep),
    /// The `MqttUser`s, each with its account or the reason why it has none.
    pub users: Verdicts,
}

/// Completes `observed`, and derives the inputs from it.
pub(super) async fn gather(
    valid: ValidBroker,
    broker: &MqttBroker,
    observed: &mut Observed,
    context: &Context,
) -> Result<Inputs, Abort> {
    look_for_secrets(observed, &valid, &context.client).await.map_err(Error::observe)?;
    let keys = observed.cluster_record.as_deref().map(ClusterRecord::unreadable_keys).unwrap_or_default();
    if !keys.is_empty() {
        return Err(Error::Record { secret: valid.names.cluster_secret(), keys }.into());
    }
    if let Some(object) = velero::awaited(broker, &valid, observed, (context.now)()) {
        return Err(Error::Restoring(object).into());
    }
    read_uncached(&valid, observed, context).await?;

    let stored = observed.record();
    let valid = places::with_the_one_they_leave(&valid, observed, stored.as_ref())?.into_owned();
    look_for_named_secrets(observed, &valid, &context.client).await.map_err(Error::observe)??;
    let (credentials, renews_certificates) = complete_credentials(&valid, observed, context)?;
    let salt_key = stored.and_then(|record| record.salt_key).map_or_else(new_token, Ok).map_err(Error::Pki)?;
    let foundation = complete_record(&valid, broker, &salt_key, observed, context).await?;
    let users = users::reconcile(&valid, observed, &salt_key, context).await?;
    Ok(Inputs { valid, credentials, renews_certificates, foundation, users })
}

/// Reads what no cache has: terminating pods, the issuer of ServiceAccount tokens, and warning Events.
async fn read_uncached(valid: &ValidBroker, observed: &mut Observed, context: &Context) -> Result<(), Error> {
    look_for_ending_pods(observed, &valid.names, &context.client, (context.now)()).await.map_err(Error::observe)?;
    users::look_for_issuer(observed, valid, &context.client).await;
    if let Err(error) = look_for_warnings(observed, &valid.names, &context.client, (context.now)()).await {
        let (name, error) = (&valid.names.broker, api_error::in_words(&error));
        tracing::warn!(name, error, "Events can't be read, so the status can't say why pods are not made");
    }
    Ok(())
}

/// The brokers' credentials, with those made that are missing or expire, and whether existing certificates are replaced.
fn complete_credentials(
    valid: &ValidBroker,
    observed: &Observed,
    context: &Context,
) -> Result<(Credentials, bool), Error> {
    let kept = observed.credentials(&valid.names);
    let known = kept.peers.clone().filter(|_| kept.peer_keys.is_some());
    let domains = addresses::certified_domains(&valid.names, observed, &context.settings.cluster_domain);
    let credentials = Credentials::complete(kept, &valid.names, &domains, (context.now)())?;
    let is_renewed = known.is_some_and(|known| known != credentials.peers);
    Ok((credentials, is_renewed))
}

/// The cluster record as it is to be stored, and whether to bootstrap a cluster.
async fn complete_record(
    valid: &ValidBroker,
    broker: &MqttBroker,
    salt_key: &str,
    observed: &mut Observed,
    context: &Context,
) -> Result<(ClusterRecord, FoundingStep), Error> {
    let (record, founding) = decide_founding(valid, observed, context).await?;
    let stored_defaults = Some(queue_limits::stored_defaults(broker, observed));
    let restore = backups::restore::stage(valid.spec.restore_from.is_some(), &record, &founding, observed);
    let pod_ids = pod_ids::find(valid, observed, &context.client).await.map_err(Error::observe)?;
    let record = ClusterRecord {
        disruption_budget: valid.spec.pod_disruption_budget.clone(),
        pod_ids,
        stored_defaults,
        salt_key: Some(salt_key.to_owned()),
        restore,
        ..record
    };
    Ok((record, founding))
}

/// Finds where the brokers have data, and decides from that whether to bootstrap a cluster.
async fn decide_founding(
    valid: &ValidBroker,
    observed: &mut Observed,
    context: &Context,
) -> Result<(ClusterRecord, FoundingStep), Error> {
    let record = observed.record();
    let may_begin_anew = !valid.wants_database() && record.as_ref().is_none_or(|record| record.resource != valid.uid);
    let is_stopped = observed.stateful_set.as_ref().and_then(|set| set.spec.as_ref()?.replicas) == Some(0);
    if may_begin_anew || (is_stopped && valid.spec.replicas > 0) {
        // The record is begun anew only where there is really no volume, and a stopped cluster resumes from all of its volumes.
        observed.claims = present_claims(&valid.names, &context.client).await.map_err(Error::observe)?;
    }
    if backups::restore::may_be_needed(observed) {
        observed.newest_backup = backups::advice::find_newest(&valid.names, &context.client).await;
    }
    let is_terminating = |metadata: &ObjectMeta| metadata.deletion_timestamp.is_some();
    let in_database = Places::find(valid, observed, record.as_ref()).in_database;
    let on_volumes = observed.claims.iter().filter(|(ordinal, claim)| {
        let was_left = in_database.contains(ordinal);
        !is_terminating(&claim.metadata) && !was_left
    });
    let on_volumes = on_volumes.map(|(ordinal, claim)| Home::of_claim(*ordinal, claim));
    let mut homes: Vec<Home> = on_volumes.chain(in_database.iter().copied().map(Home::in_database)).collect();
    homes.sort_by_key(|home| home.ordinal);
    // What a terminating pod reports of its volume may not hold for the pod that replaces it.
    let ending =
        |name: &String| observed.pods.iter().any(|(_, pod)| pod.name_any() == *name && is_terminating(&pod.metadata));
    let nodes =
        observed.nodes.iter().filter(|(name, _)| !ending(name)).map(|(name, node)| (name.clone(), node.clone()));
    let nodes = nodes.collect();
    let view = FoundingView {
        names: &valid.names,
        resource: &valid.uid,
        homes: &homes,
        nodes: &nodes,
        cluster: observed.cluster.as_ref().ok().filter(|cluster| cluster.initialised),
        begin_anew: valid.begin_anew.as_deref(),
        advice: Advice { named: valid.spec.restore_from.as_ref(), newest: &observed.newest_backup },
    };
    Ok(founding::decide(record, &view, new_token)?)
}

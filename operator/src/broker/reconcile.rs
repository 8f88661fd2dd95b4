//! A reconcile with its five steps: observe, validate, plan and build, apply, status.

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret},
    },
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{DeleteParams, Patch, PatchParams, Preconditions},
    runtime::{controller::Action, reflector::ObjectRef},
};
use serde_json::{Value, json};
use tracing::Instrument as _;

use crate::{
    api::{MqttBroker, MqttBrokerStatus, condition},
    backups::{self, advice::Advice},
    broker::{
        apply::{AppliedVersions, Applier, ApplyError, Owned, OwnerRefusals},
        build::{
            BuildInput, Prepared, Resources, build, config_sha256, config_text, names_in_database, nodes_in_database,
            users_sha256,
        },
        cluster_record::ClusterRecord,
        image,
        legacy::{self, LegacyPods},
        mounted::{self, Files},
        names::Names,
        observe::{
            Caches, Memory, Observed, is_ready, look_for_ending_pods, look_for_named_secrets, look_for_secrets,
            look_for_warnings, observe, present_claims, present_pods,
        },
        peer_pki::{Credentials, new_token},
        plan::{
            Plan, Step, addresses,
            claims::ClaimPatch,
            finalization,
            founding::{self, ClaimId, FoundingStep, FoundingView, Home},
            places::{self, Places},
            plan,
        },
        pod_ids, queue_limits, rebalance,
        rival::{self, Rival},
        status::{self, Outcome},
        stored::{Stored, Unreadable},
        validate::{Invalid, ValidBroker, ValidationError, permit, validate},
        velero,
    },
    broker_client::{BrokerClient, Engine, Node},
    kubernetes::{
        api_error,
        event::{Event, Recorder},
    },
    queues::{self, Schedule},
    settings::Settings,
    telemetry::Metrics,
    users::{self, Account, Connections, Hashes},
};

/// Wait until the next reconcile while waiting for something that no watch reports.
const WAITING_INTERVAL: Duration = Duration::from_secs(1);
/// Wait after the API server has refused a change, such as increasing a volume that cannot grow.
const REFUSED_INTERVAL: Duration = Duration::from_secs(60);
/// Wait while something is wrong or the cluster is not ready for a failover, although there is nothing to do.
pub(crate) const RECOVERING_INTERVAL: Duration = Duration::from_secs(3);
/// Wait at rest, to update the numbers in the status.
pub(crate) const REST_INTERVAL: Duration = Duration::from_secs(30);

/// Everything that a reconcile depends on.
pub(crate) struct Context {
    /// The client of the API server.
    pub client: Client,
    /// The caches, filled by the watches.
    pub caches: Caches,
    /// The client of the brokers.
    pub brokers: BrokerClient,
    /// The settings of the operator.
    pub settings: Settings,
    /// Writes Events.
    pub recorder: Arc<Recorder>,
    /// What the looks before have seen.
    pub memory: Memory,
    /// The versions that were applied before.
    pub applied_versions: AppliedVersions,
    /// The changes of owners that the API server has refused.
    pub owner_refusals: OwnerRefusals,
    /// The passwords of users, and their hashes.
    pub hashes: Hashes,
    /// The connections of users that their statuses are still to say.
    pub connections: Connections,
    /// When the message queues of each broker are looked after next.
    pub queue_schedule: Schedule,
    /// The metrics of the operator.
    pub metrics: Metrics,
    /// The clock.
    pub now: fn() -> Timestamp,
}

/// Why a reconcile has failed and must be repeated.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The current state could not be read.
    #[error("cannot read the current state: {}", api_error::in_words(.0))]
    Observe(#[source] Box<kube::Error>),
    /// An object could not be applied.
    #[error(transparent)]
    Apply(#[from] ApplyError),
    /// Credentials could not be created.
    #[error(transparent)]
    Pki(#[from] crate::broker::peer_pki::PkiError),
    /// An object of a restored resource has yet to come.
    #[error("waiting up to a minute for Velero to restore {0}")]
    Restoring(String),
    /// The status could not be written.
    #[error("cannot write the status of {name}: {}", api_error::in_words(source))]
    Status { name: String, source: Box<kube::Error> },
}

impl Error {
    /// A short reason for metrics and conditions.
    pub(crate) fn reason(&self) -> &'static str {
        match self {
            Self::Observe(_) => "ObserveFailed",
            Self::Apply(error) => error.reason(),
            Self::Pki(_) => "CertificateFailed",
            Self::Restoring(_) => "Restoring",
            Self::Status { .. } => "StatusFailed",
        }
    }

    /// Whether the reconcile was only based on outdated objects.
    pub(crate) fn is_conflict(&self) -> bool {
        matches!(self, Self::Apply(error) if error.is_conflict())
    }
}

/// Reconciles one resource.
pub(crate) async fn reconcile(broker: Arc<MqttBroker>, context: Arc<Context>) -> Result<Action, Error> {
    let span = tracing::info_span!("reconcile", name = broker.metadata.name, namespace = broker.metadata.namespace);
    // On the heap, because the steps together need much of a thread's stack.
    Box::pin(take_steps(broker, context)).instrument(span).await
}

async fn take_steps(broker: Arc<MqttBroker>, context: Arc<Context>) -> Result<Action, Error> {
    if broker.metadata.deletion_timestamp.is_some() {
        // The garbage collector deletes all objects by their owner references, so no finalizer is needed.
        queues::tell_orphans(&Names::of(&*broker), &context).await;
        return Ok(Action::await_change());
    }
    let rival = rival(&broker, &context).await?;
    if let Rival::Runs(other) = &rival {
        let own = &context.settings.release;
        let note = format!(
            "the operator {other} looks after this resource, so {own} leaves it alone: uninstall one of them, or give them different namespaces"
        );
        let event = Event::warning("OtherOperator", note);
        context.recorder.tell(&broker.object_ref(&()), event, &context.metrics, (context.now)()).await;
        return Ok(Action::requeue(REST_INTERVAL));
    }
    let mut observed = observe(&broker, &context.caches, &context.brokers).await;
    observed.at = (context.now)();
    if let Rival::Unknown(other) = rival {
        observed.other_release = Some(other);
    }
    observed.since = context.memory.compare(&broker.uid().unwrap_or_default(), &observed, (context.now)());

    let valid = validate(&broker).and_then(|valid| permit(&valid, &context.settings).map(|()| valid));
    let (outcome, failure) = match valid {
        Err(invalid) => (Outcome::Invalid(invalid), None),
        Ok(valid) if valid.paused => (Outcome::Paused, None),
        Ok(valid) => match carry_out(valid, &broker, &mut observed, &context).await {
            Ok(outcome) => (outcome, None),
            // Someone else has changed an object: not worth an Event, only another reconcile.
            Err(error) if error.is_conflict() => return Err(error),
            Err(error) => (Outcome::Failed { reason: error.reason(), message: error.to_string() }, Some(error)),
        },
    };

    let mut broker = broker;
    if legacy::stays_open(&broker.spec, &broker.uid().unwrap_or_default(), &observed) {
        Arc::make_mut(&mut broker).spec.auth.allow_anonymous = Some(true);
    }
    let now = (context.now)();
    let mut status = status::status_of(&broker, &observed, &outcome, &context.settings, now);
    status.conditions.extend(queues::condition(&broker, &context));
    publish(&broker, &status, status::course(&broker, &observed, now), &context).await?;
    if let Some(event) = status::overflow(&observed) {
        context.recorder.tell(&broker.object_ref(&()), event, &context.metrics, now).await;
    }
    let queues_due = queues::look_after(&broker, &observed, &outcome, &status, &context).await;
    let is_rebalancing = rebalance::look_after(&broker, &observed, &outcome, &status, &context).await;
    let wait = match failure {
        Some(error) => return Err(error),
        None if broker.spec.replicas == 0 && observed.pods.is_empty() => REST_INTERVAL,
        None if observed.users_wait && !status::is_hindered(&status) => WAITING_INTERVAL,
        None if observed.since.has_fault() || is_rebalancing => interval(&outcome, &status).min(RECOVERING_INTERVAL),
        None => interval(&outcome, &status),
    };
    Ok(Action::requeue(queues_due.map_or(wait, |due| wait.min(due))))
}

async fn rival(broker: &MqttBroker, context: &Context) -> Result<Rival, Error> {
    let names = Names::of(broker);
    let set = context.caches.stateful_sets.get(&ObjectRef::new(&names.stateful_set()).within(&names.namespace));
    let rival = rival::of(set.as_deref(), &context.settings.release, &context.client, (context.now)());
    rival.await.map_err(|error| Error::Observe(Box::new(error)))
}

/// Says in the status and by an Event why a resource can't be read. What belongs to it stays as it is.
pub(crate) async fn tell_unreadable(unreadable: &Unreadable, context: &Context) -> Result<Action, Error> {
    let stored = Stored::Unreadable(Arc::new(unreadable.clone()));
    if unreadable.metadata.deletion_timestamp.is_some() {
        queues::tell_orphans(&Names::of(&stored), context).await;
        return Ok(Action::await_change());
    }
    queues::tell_unknown(&Names::of(&stored), &unreadable.why, context).await;
    let now = (context.now)();
    let changed = status::unreadable::publish(&context.client, unreadable, now)
        .await
        .map_err(|source| Error::Status { name: stored.name_any(), source: Box::new(source) })?;
    if changed {
        context.metrics.wrote("MqttBroker");
        let event = Event::warning(status::unreadable::UNREADABLE, unreadable.why.clone());
        context.recorder.tell(&stored.object_ref(&()), event, &context.metrics, now).await;
    }
    Ok(Action::await_change())
}

/// Builds and applies the objects of a valid resource, and takes the step of the plan.
async fn carry_out(
    mut valid: ValidBroker,
    broker: &MqttBroker,
    observed: &mut Observed,
    context: &Context,
) -> Result<Outcome, Error> {
    legacy::label(observed, &valid.names, context).await?;
    look_for_secrets(observed, &valid, &context.client).await.map_err(|error| Error::Observe(Box::new(error)))?;
    if let Some(object) = velero::awaited(broker, &valid, observed, (context.now)()) {
        return Err(Error::Restoring(object));
    }
    let stays_open = legacy::stays_open(&valid.spec, &valid.uid, observed);
    if stays_open {
        valid.spec.auth.allow_anonymous = Some(true);
    }
    let valid = &valid;
    look_for_ending_pods(observed, &valid.names, &context.client, (context.now)())
        .await
        .map_err(|error| Error::Observe(Box::new(error)))?;
    users::look_for_issuer(observed, valid, &context.client).await;
    if let Err(error) = look_for_warnings(observed, &valid.names, &context.client, (context.now)()).await {
        let (name, error) = (&valid.names.broker, api_error::in_words(&error));
        tracing::warn!(name, error, "Events can't be read, so the status can't say why pods are not made");
    }
    let record = observed.cluster_record.as_deref().and_then(ClusterRecord::read);
    let valid = match places::with_the_one_they_leave(valid, observed, record.as_ref()) {
        Ok(valid) => valid,
        Err(invalid) => return Ok(Outcome::Invalid(invalid)),
    };
    let valid = &*valid;
    look_for_named_secrets(observed, valid, &context.client).await.map_err(|error| Error::Observe(Box::new(error)))?;
    let kept = observed.credentials(&valid.names);
    let known = kept.peers.clone().filter(|_| kept.peer_keys.is_some());
    let domains = addresses::certified_domains(&valid.names, observed, &context.settings.cluster_domain);
    let credentials = Credentials::complete(kept, &valid.names, &domains, (context.now)())?;
    let salt_key = record.and_then(|record| record.salt_key).map_or_else(new_token, Ok)?;
    let (record, founding) = foundation(valid, observed, context).await?;
    let unlimited_queues = queue_limits::unset_is_unlimited(&valid.spec.queues, &record, observed);
    let restore = backups::restore::stage(valid.spec.restore_from.is_some(), &record, &founding, observed);
    let legacy_pods = record.legacy_pods.or_else(|| LegacyPods::find(valid, observed));
    let pod_ids =
        pod_ids::find(valid, observed, &context.client).await.map_err(|error| Error::Observe(Box::new(error)))?;
    let record = ClusterRecord {
        pod_ids,
        unlimited_queues,
        stays_open,
        legacy_pods,
        salt_key: Some(salt_key.clone()),
        restore,
        ..record
    };
    let foundation = (record, founding);
    let users = users::look_after(valid, observed, &salt_key, context).await?;
    let accounts: Vec<Account> = users.iter().filter_map(|(_, verdict)| verdict.clone().ok()).collect();
    let plan =
        plan(valid, observed, broker.status.as_ref(), foundation, &credentials.peer_keys_hash(), &context.settings);
    if let Some(Err(invalid)) = plan.legacy_pods().map(|pods| pods.check(&valid.spec)) {
        return Ok(Outcome::Invalid(invalid));
    }
    let prepared = build(&BuildInput {
        broker: valid,
        plan: &plan,
        credentials: &credentials,
        observed,
        settings: &context.settings,
        accounts: &accounts,
    });
    let config_sha256 = config_sha256(&prepared.config_map);
    let files = Files { config_sha256: config_sha256.clone(), users_sha256: users_sha256(&prepared.users) };
    if let Some(why) = refusal(&prepared, observed, &credentials, context).await {
        let message = format!("the brokers would not start with it, correct the field of spec that it names: {why}");
        return Ok(Outcome::Invalid(Invalid(vec![ValidationError { field: "spec".to_owned(), message }])));
    }

    let applier = Applier {
        client: &context.client,
        broker: valid,
        applied_versions: &context.applied_versions,
        owner_refusals: &context.owner_refusals,
        metrics: &context.metrics,
    };
    let (resources, failures) = applier.apply(prepared, observed).await?;
    mounted::hurry(&files, valid, observed, context).await;
    observed.users_wait =
        users::tell(&users, observed, files.users_sha256.as_deref().unwrap_or_default(), context).await;
    users::count(&users, valid, observed, context).await;
    patch_claims(&plan, valid, context).await?;
    if let Some(event) = context.owner_refusals.warning(&valid.uid) {
        context.recorder.tell(&broker.object_ref(&()), event, &context.metrics, (context.now)()).await;
    }
    if known.is_some_and(|known| known != credentials.peers) {
        let event = Event::normal("CertificateRenewed", "the brokers get new certificates for each other");
        context.recorder.tell(&broker.object_ref(&()), event, &context.metrics, (context.now)()).await;
    }
    tell_of_replicas(broker, observed, &plan, context).await;
    for event in status::warnings(broker, observed, &plan, &context.settings) {
        context.recorder.tell(&broker.object_ref(&()), event, &context.metrics, (context.now)()).await;
    }

    observed.restore = backups::restore::look_after(broker, &plan, observed, context).await;
    let step_failure = take_step(&plan, valid, broker, observed, &credentials, context).await.err();
    let queues_failure =
        queue_limits::keep(broker, &plan.record, observed, &credentials.admin_token, context).await.err();
    let step_failure = step_failure.or(queues_failure);
    if let Some(failure) = &step_failure {
        tracing::warn!(name = valid.names.broker, namespace = valid.names.namespace, failure, "a step failed");
    }
    if finalization::is_due(&valid.spec.upgrade, &plan, observed, (context.now)()) {
        finalize(broker, observed, &credentials, context).await;
    }
    let plan = Box::new(plan);
    Ok(Outcome::Applied { plan, resources: Box::new(resources), config_sha256, failures, step_failure })
}

/// What is remembered of the cluster, and whether one is to be founded.
async fn foundation(
    valid: &ValidBroker,
    observed: &mut Observed,
    context: &Context,
) -> Result<(ClusterRecord, FoundingStep), Error> {
    let record = observed.cluster_record.as_deref().and_then(ClusterRecord::read);
    if !valid.wants_database() && record.as_ref().is_none_or(|record| record.resource != valid.uid) {
        // The record is begun anew only where there is really no volume.
        observed.claims =
            present_claims(&valid.names, &context.client).await.map_err(|error| Error::Observe(Box::new(error)))?;
    }
    if backups::restore::may_be_needed(observed) {
        observed.newest_backup = backups::advice::find_newest(&valid.names, &context.client).await;
    }
    let is_going = |metadata: &ObjectMeta| metadata.deletion_timestamp.is_some();
    let in_database = Places::find(valid, observed, record.as_ref()).in_database;
    let on_volumes = observed.claims.iter().filter(|(ordinal, claim)| {
        let was_left = in_database.contains(ordinal);
        !is_going(&claim.metadata) && !was_left
    });
    let on_volumes = on_volumes.map(|(ordinal, claim)| Home::of_claim(*ordinal, claim));
    let mut homes: Vec<Home> = on_volumes.chain(in_database.iter().copied().map(Home::in_database)).collect();
    homes.sort_by_key(|home| home.ordinal);
    // What a pod that ends says of its volume is no word about its successor's.
    let ending =
        |name: &String| observed.pods.iter().any(|(_, pod)| pod.name_any() == *name && is_going(&pod.metadata));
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

/// Claims say what they are before anything else is done with them. One that has changed meanwhile is looked at again.
async fn patch_claims(plan: &Plan, valid: &ValidBroker, context: &Context) -> Result<(), Error> {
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
    let kind = "PersistentVolumeClaim";
    let api: Api<PersistentVolumeClaim> = Api::namespaced(context.client.clone(), &valid.names.namespace);
    match api.patch(claim, &PatchParams::default(), &Patch::Merge(patch)).await {
        Ok(_) => context.metrics.wrote(kind),
        Err(kube::Error::Api(status)) if status.code == 404 || status.code == 409 => {}
        Err(source) => {
            return Err(ApplyError::Api { kind: kind.to_owned(), name: claim.to_owned(), source: Box::new(source) });
        }
    }
    Ok(())
}

/// Why the brokers would refuse the new configuration file. Only brokers of the version that will read it are asked; if
/// there are none, the first new pod will tell.
async fn refusal(
    prepared: &Resources<Prepared>,
    observed: &Observed,
    credentials: &Credentials,
    context: &Context,
) -> Option<String> {
    let text = config_text(&prepared.config_map)?;
    if observed.config_map.as_deref().and_then(config_text) == Some(text) {
        return None;
    }
    let wanted = image::of_stateful_set(&prepared.stateful_set);
    let pods = observed.pods.iter().filter(|(_, pod)| image::of_pod(pod, observed.stateful_set.as_deref()) == wanted);
    let addresses: Vec<_> = pods.filter_map(|(_, pod)| observed.broker(&pod.name_any())).collect();
    let mut ready_first = observed.brokers();
    ready_first.retain(|address| addresses.contains(address));
    context.brokers.refusal_of(&ready_first, &credentials.admin_token, text).await
}

/// Takes the step of the plan. A step that fails now is tried again by the next reconcile.
async fn take_step(
    plan: &Plan,
    valid: &ValidBroker,
    broker: &MqttBroker,
    observed: &Observed,
    credentials: &Credentials,
    context: &Context,
) -> Result<(), String> {
    let addresses = observed.brokers();
    let token = &credentials.admin_token;
    let event = match &plan.step {
        Step::None => return Ok(()),
        Step::Found { pod, claim } => {
            if !may_found(plan, valid, claim.as_ref(), context).await.map_err(|error| error.to_string())? {
                return Ok(());
            }
            let Some(address) = observed.broker(pod) else { return Ok(()) };
            let told = context.brokers.found(address, token).await;
            return told.map_err(|error| format!("{pod} can't be told to found the cluster: {error}"));
        }
        Step::SetFactor { factor } => {
            let told = context.brokers.set_factor(&addresses, token, *factor).await;
            told.map_err(|error| format!("the brokers can't be told how many copies to keep: {error}"))?;
            let copies =
                factor.map_or("as many as there are brokers for, up to three".to_owned(), |one| one.to_string());
            Event::normal("CopiesChanged", format!("copies of each shard from now on: {copies}"))
        }
        Step::Leave { member } => {
            context
                .brokers
                .leave(&addresses, token, member)
                .await
                .map_err(|error| format!("{member} can't be asked to leave: {error}"))?;
            Event::normal("MemberLeaving", format!("{member} hands over its shards and leaves the cluster"))
        }
        Step::CancelLeave { member } => {
            context
                .brokers
                .cancel_leave(&addresses, token, member)
                .await
                .map_err(|error| format!("{member} can't be kept in the cluster: {error}"))?;
            Event::normal("MemberKept", format!("{member} stays in the cluster"))
        }
        Step::ReplacePod { pod, version, moves } => {
            if *moves && !may_move(plan, valid, context).await.map_err(|error| error.to_string())? {
                return Ok(());
            }
            if !delete::<Pod>(context, valid, pod, version).await? {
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
        Step::GrowClaim { claim, size } => {
            grow(context, valid, claim, size).await?;
            Event::normal("VolumeGrowing", format!("{claim} asks for {size}"))
        }
        Step::DropClaim { claim, version } => {
            // A cache that lags may show the time before a new pod of this ordinal.
            let sets: Api<StatefulSet> = Api::namespaced(context.client.clone(), &valid.names.namespace);
            let set = sets.get_opt(&valid.names.stateful_set()).await.map_err(|error| error.to_string())?;
            let gives_volumes = set.as_ref().is_none_or(places::gives_volumes);
            let pods = set.and_then(|set| set.spec?.replicas).unwrap_or(0);
            let is_used = |ordinal| {
                let is_elsewhere = |node: &Node| node.left || matches!(node.engine, Engine::Postgres | Engine::Redis);
                let node = observed.nodes.get(&valid.names.pod(ordinal));
                ordinal < pods && gives_volumes && !node.is_some_and(is_elsewhere)
            };
            if valid.names.claim_ordinal(claim).is_none_or(is_used) {
                return Ok(());
            }
            if !delete::<PersistentVolumeClaim>(context, valid, claim, version).await? {
                return Ok(());
            }
            let why = match valid.spec.database() {
                Some(_) => "its broker has its state in the database",
                None => "its broker has left the cluster",
            };
            Event::normal("ClaimDeleted", format!("{claim} is deleted, {why}"))
        }
    };
    context.recorder.tell(&broker.object_ref(&()), event, &context.metrics, (context.now)()).await;
    Ok(())
}

/// Raises the cluster version. A refusal leaves a healthy cluster at its version, and the next reconcile asks again.
async fn finalize(broker: &MqttBroker, observed: &Observed, credentials: &Credentials, context: &Context) {
    let event = match context.brokers.finalize(&observed.brokers(), &credentials.admin_token).await {
        Ok(version) => Event::normal(
            "Finalized",
            format!("the cluster version is {version}: brokers that support only older ones can't run any more"),
        ),
        Err(error) => Event::warning("FinalizeFailed", format!("the cluster version can't be raised: {error}")),
    };
    context.recorder.tell(&broker.object_ref(&()), event, &context.metrics, (context.now)()).await;
}

/// Looks past the caches, which may lag: the broker of the claim that the record names, and no other, founds the cluster.
async fn may_found(
    plan: &Plan,
    valid: &ValidBroker,
    claim: Option<&ClaimId>,
    context: &Context,
) -> Result<bool, kube::Error> {
    let secrets: Api<Secret> = Api::namespaced(context.client.clone(), &valid.names.namespace);
    let stored = secrets.get_opt(&valid.names.cluster_secret()).await?;
    let is_stored = stored.and_then(|secret| ClusterRecord::read(&secret)).as_ref() == Some(&plan.record);
    let Some(claim) = claim else { return Ok(is_stored) };
    let claims = present_claims(&valid.names, &context.client).await?;
    let is_it = |one: &PersistentVolumeClaim| one.name_any() == claim.name && one.uid().as_ref() == Some(&claim.uid);
    Ok(is_stored && claims.iter().any(|(_, one)| is_it(one)))
}

/// Looks past the caches: all pods are there, and the list of those with their state in the database is the one that was decided on.
async fn may_move(plan: &Plan, valid: &ValidBroker, context: &Context) -> Result<bool, kube::Error> {
    let pods = present_pods(&valid.names, &context.client).await?;
    let lists: Api<ConfigMap> = Api::namespaced(context.client.clone(), &valid.names.namespace);
    let list = lists.get_opt(&valid.names.config_map()).await?;
    let is_told = list.as_ref().and_then(nodes_in_database) == Some(&names_in_database(&plan.record, &valid.names));
    let are_there = i32::try_from(pods.len()) == Ok(plan.replicas) && pods.iter().all(|(_, pod)| is_ready(pod));
    Ok(is_told && are_there)
}

/// Deletes an object if it has not changed since it was read: a pod that has become ready, or a new one with the same
/// name, needs another decision. Returns whether it was deleted.
async fn delete<K>(context: &Context, valid: &ValidBroker, name: &str, version: &str) -> Result<bool, String>
where
    K: Resource<DynamicType = (), Scope = k8s_openapi::NamespaceResourceScope>
        + Clone
        + std::fmt::Debug
        + serde::de::DeserializeOwned,
{
    let api: Api<K> = Api::namespaced(context.client.clone(), &valid.names.namespace);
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

async fn grow(context: &Context, valid: &ValidBroker, claim: &str, size: &str) -> Result<(), String> {
    let api: Api<PersistentVolumeClaim> = Api::namespaced(context.client.clone(), &valid.names.namespace);
    let patch = json!({ "spec": { "resources": { "requests": { "storage": size } } } });
    match api.patch(claim, &PatchParams::default(), &Patch::Merge(&patch)).await {
        Ok(_) => {
            context.metrics.wrote("PersistentVolumeClaim");
            Ok(())
        }
        Err(error) => {
            let why = api_error::in_words(&error);
            Err(format!(
                "{claim} can't grow to {size}: {why}; lower persistence.size again, or have its storage class allow it"
            ))
        }
    }
}

async fn tell_of_replicas(broker: &MqttBroker, observed: &Observed, plan: &Plan, context: &Context) {
    let before = observed.stateful_set.as_ref().and_then(|set| set.spec.as_ref()).and_then(|spec| spec.replicas);
    let event = match before {
        // It is stopped, or waits for the pods of the one before.
        None | Some(0) if plan.replicas == 0 => return,
        // It takes over the pods of the one before.
        None if !observed.pods.is_empty() => return,
        Some(_) if broker.spec.replicas == 0 => Event::normal("Stopping", "all brokers end, and their data is kept"),
        Some(0) if broker.status.as_ref().is_some_and(|status| status.initialised) => {
            Event::normal("Resuming", format!("{} brokers start with the data that was kept", plan.replicas))
        }
        None | Some(0) => Event::normal("Created", format!("{} brokers are made", plan.replicas)),
        Some(before) if before < plan.replicas => {
            Event::normal("ScalingOut", format!("from {before} to {} pods", plan.replicas))
        }
        Some(before) if before > plan.replicas => {
            Event::normal("ScalingIn", format!("from {before} to {} pods", plan.replicas))
        }
        Some(_) => return,
    };
    context.recorder.tell(&broker.object_ref(&()), event, &context.metrics, (context.now)()).await;
}

async fn publish(
    broker: &MqttBroker,
    status: &MqttBrokerStatus,
    course: status::Course,
    context: &Context,
) -> Result<(), Error> {
    let changed = status::publish(&context.client, broker, status)
        .await
        .map_err(|source| Error::Status { name: broker.name_any(), source: Box::new(source) })?;
    if changed {
        context.metrics.wrote("MqttBroker");
        for event in status::news(broker.status.as_ref(), status, course) {
            context.recorder.tell(&broker.object_ref(&()), event, &context.metrics, (context.now)()).await;
        }
    }
    Ok(())
}

fn interval(outcome: &Outcome, status: &MqttBrokerStatus) -> Duration {
    match outcome {
        Outcome::Applied { plan, step_failure: Some(_), .. } if matches!(plan.step, Step::GrowClaim { .. }) => {
            REFUSED_INTERVAL
        }
        // What is wrong is known, and its mending is seen by a watch or soon enough.
        Outcome::Applied { plan, step_failure, .. }
            if (plan.waiting.is_some() || step_failure.is_some()) && !status::is_hindered(status) =>
        {
            WAITING_INTERVAL
        }
        Outcome::Applied { .. }
            if status.is_true(condition::DEGRADED)
                || !(status.is_true(condition::FAILOVER_READY) && status.is_true(condition::CONFIG_APPLIED)) =>
        {
            RECOVERING_INTERVAL
        }
        _ => REST_INTERVAL,
    }
}

#[cfg(test)]
mod tests;

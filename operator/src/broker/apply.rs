//! Step four: writes the objects to the API server, by server-side apply with one field manager.
//!
//! An object is written only if its desired content has changed since it was last applied, or if someone else has
//! changed a field that the operator sets. Objects that do not belong to the resource are never taken over.
//! Deliberately absent: decisions.

mod drift;
mod owners;

use std::{marker::PhantomData, sync::Arc};

use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{Secret, Service},
};
use kube::{
    Api, Resource, ResourceExt,
    api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions, PropagationPolicy},
};
use serde::Serialize;
use serde_json::{Value, json};

pub(crate) use self::{
    drift::is_as_wanted,
    owners::{Owned, OwnerRefusals},
};
use crate::{
    broker::{
        build::{Applied, Prepared, Resources},
        listeners::Listeners,
        names::{APPLIED_HASH_ANNOTATION, BROKER_LABEL, OPERATOR, WATCH_SELECTOR},
        observe::Observed,
        plan::storage::is_same_template,
        validate::ValidBroker,
    },
    controller::{Child, Context},
    kubernetes::{api_error, certificate::Certificate, content_hash},
    recent::RecentMap,
    resources::MqttBroker,
};

/// Why an object could not be applied.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ApplyError {
    /// The API server has refused the request or cannot be reached.
    #[error("{kind} {name} cannot be written: {}{}", api_error::in_words(source), exemption(kind, source))]
    Api { kind: String, name: String, source: Box<kube::Error> },
    /// Another object has the name.
    #[error("{kind} {name} exists and does not belong to this MqttBroker: delete or rename one of them")]
    Foreign { kind: String, name: String },
    /// An object cannot be encoded as JSON.
    #[error("{kind} cannot be encoded as JSON: {source}")]
    Serialise { kind: String, source: serde_json::Error },
}

impl ApplyError {
    /// The failure of a request for the object with this name.
    pub(crate) fn api<K: Child>(name: &str, source: kube::Error) -> Self {
        Self::Api { kind: K::kind(&()).into_owned(), name: name.to_owned(), source: Box::new(source) }
    }

    /// A short reason for conditions and metrics.
    pub(crate) fn reason(&self) -> &'static str {
        match self {
            Self::Api { .. } | Self::Serialise { .. } => "ApplyFailed",
            Self::Foreign { .. } => "NameTaken",
        }
    }

    /// Whether someone else changed the object after it was read: reading it again solves that.
    pub(crate) fn is_conflict(&self) -> bool {
        self.code() == Some(409)
    }

    /// Whether it is about the Service of one of these listeners, which then may not lead to the pods.
    pub(crate) fn is_about_service_of(&self, listeners: &Listeners) -> bool {
        let (Self::Api { kind, name, .. } | Self::Foreign { kind, name }) = self else { return false };
        *kind == Service::kind(&()) && listeners.published().any(|one| one.service == *name)
    }

    /// Whether the API server knows no such object, or no such kind.
    fn is_not_found(&self) -> bool {
        self.code() == Some(404)
    }

    fn code(&self) -> Option<u16> {
        match self {
            Self::Api { source, .. } if let kube::Error::Api(status) = &**source => Some(status.code),
            _ => None,
        }
    }
}

/// The remedy if an admission policy refuses the disruption budget. Stock policies forbid one that allows no eviction.
fn exemption(kind: &str, error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) if kind == "PodDisruptionBudget" && status.message.contains("denied") => format!(
            "; the budget has maxUnavailable: 0 while a broker is away or catches up, so a policy against that must exempt budgets with \
             the label {WATCH_SELECTOR}"
        ),
        _ => String::new(),
    }
}

/// The resource version of each applied object. If the API server stores something differently from how it was written,
/// it looks changed although its version has not moved: remembering the version prevents endless writes.
#[derive(Debug, Default)]
pub(crate) struct AppliedVersions(RecentMap<(String, String)>);

/// Applies the objects of one resource.
pub(crate) struct Applier<'a> {
    /// The resource that the objects belong to.
    pub broker: &'a ValidBroker,
    pub context: &'a Context,
    /// Services that are no longer wanted stay for now.
    pub keeps_services: bool,
}

impl<'a> Applier<'a> {
    pub(crate) fn new(broker: &'a ValidBroker, context: &'a Context) -> Self {
        Self { broker, context, keeps_services: false }
    }

    /// Applies everything, the StatefulSet last: its pods need the rest. What running pods can do without doesn't stop the others:
    /// its failures are given back beside what was applied.
    pub(crate) async fn apply(
        &self,
        prepared: Resources<Prepared>,
        observed: &Observed,
    ) -> Result<(Resources<Applied>, Vec<ApplyError>), ApplyError> {
        let mut failures = Vec::new();
        // No `..`: forgetting an object here does not compile.
        let resources = Resources {
            service_account: self.put(prepared.service_account, observed.service_account.as_ref()).await?,
            peer_ca: self.put(prepared.peer_ca, observed.peer_ca.as_ref()).await?,
            peer_keys: self.put(prepared.peer_keys, observed.peer_keys.as_ref()).await?,
            peer_tls: self.put(prepared.peer_tls, observed.peer_tls.as_ref()).await?,
            admin_token: self.put(prepared.admin_token, observed.admin_token.as_ref()).await?,
            cluster_record: self.put(prepared.cluster_record, observed.cluster_record.as_ref()).await?,
            user: match prepared.user {
                Some(user) => Some(self.put(user, observed.user.as_ref()).await?),
                // What was written before stays: a password may be needed again.
                None => None,
            },
            users: self.put_users(prepared.users, observed).await?,
            config_map: self.put(prepared.config_map, observed.config_map.as_ref()).await?,
            peers_service: self.put(prepared.peers_service, observed.peers_service.as_ref()).await?,
            client_services: self.put_client_services(prepared.client_services, observed, &mut failures).await?,
            disruption_budget: or_present(
                self.put_or_remove(prepared.disruption_budget, observed.disruption_budget.as_ref()).await,
                Some(observed.disruption_budget.as_deref().cloned()),
                &mut failures,
            )?,
            surplus_budget: or_present(
                self.put_or_remove(prepared.surplus_budget, observed.surplus_budget.as_ref()).await,
                Some(observed.surplus_budget.as_deref().cloned()),
                &mut failures,
            )?,
            network_policy: or_present(
                self.put_or_remove(prepared.network_policy, observed.network_policy.as_ref()).await,
                observed.network_policy.as_deref().filter(|present| self.is_ours(*present)).cloned().map(Some),
                &mut failures,
            )?,
            pod_monitor: or_present(
                match self.put_or_remove(prepared.pod_monitor, observed.pod_monitor.as_ref()).await {
                    // The kind was removed, and its watch will find that out.
                    Err(error) if error.is_not_found() => Ok(None),
                    written => written,
                },
                Some(observed.pod_monitor.as_deref().cloned()),
                &mut failures,
            )?,
            certificates: self.put_certificates(prepared.certificates, observed, &mut failures).await?,
            stateful_set: self.put_stateful_set(prepared.stateful_set, observed.stateful_set.as_ref()).await?,
            state: PhantomData,
        };
        Ok((resources, failures))
    }

    /// Writes the Certificates of listeners, and deletes those that nobody needs any more. cert-manager leaves their Secrets.
    async fn put_certificates(
        &self,
        wanted: Vec<Certificate>,
        observed: &Observed,
        failures: &mut Vec<ApplyError>,
    ) -> Result<Vec<Certificate>, ApplyError> {
        let mut present = observed.issued.clone();
        let mut applied = Vec::new();
        for certificate in wanted {
            let before = present.remove(&certificate.name_any());
            match self.put(certificate, before.as_ref()).await {
                Ok(certificate) => applied.push(certificate),
                Err(error) if error.is_conflict() => return Err(error),
                // The kind was removed, and its watch will find that out.
                Err(error) if error.is_not_found() => {}
                Err(error) => failures.push(error),
            }
        }
        for stale in present.values().filter(|_| observed.knows_certificates) {
            failures.extend(self.remove(Some(stale)).await.err());
        }
        Ok(applied)
    }

    /// Writes the StatefulSet. Its claim template can't be changed: then it is deleted without its pods, and the next reconcile
    /// makes another that takes them over.
    async fn put_stateful_set(
        &self,
        desired: StatefulSet,
        observed: Option<&Arc<StatefulSet>>,
    ) -> Result<StatefulSet, ApplyError> {
        let other = observed.filter(|present| self.is_ours(&***present) && !is_same_template(present, &desired));
        let Some(present) = other else { return self.put(desired, observed).await };
        if present.metadata.deletion_timestamp.is_none() {
            self.try_out(desired).await?;
            let same = Preconditions { uid: present.uid(), resource_version: present.resource_version() };
            let without_pods =
                DeleteParams { propagation_policy: Some(PropagationPolicy::Orphan), ..DeleteParams::default() };
            self.delete(&**present, &without_pods.preconditions(same)).await?;
        }
        Ok((**present).clone())
    }

    /// Fails if the API server would refuse to create this StatefulSet after the present one is deleted.
    async fn try_out(&self, mut desired: StatefulSet) -> Result<(), ApplyError> {
        self.broker.spec.inherited_metadata.add_to(desired.meta_mut());
        let dry_run = PostParams { dry_run: true, field_manager: Some(OPERATOR.to_owned()) };
        match self.api::<StatefulSet>().create(&dry_run, &desired).await {
            // The name is checked after all policies. The deletion frees it, and so it does a quota of StatefulSets.
            Err(kube::Error::Api(status)) if status.code == 409 || status.message.contains("exceeded quota") => Ok(()),
            Err(source) => Err(ApplyError::api::<StatefulSet>(&desired.name_any(), source)),
            Ok(_) => Ok(()),
        }
    }

    /// Writes the files of all users. Those that were written before stay if people make the users now.
    pub(crate) async fn put_users(&self, wanted: Vec<Secret>, observed: &Observed) -> Result<Vec<Secret>, ApplyError> {
        let mut applied = Vec::new();
        for (index, secret) in wanted.into_iter().enumerate() {
            applied.push(self.put(secret, observed.users.get(index).and_then(Option::as_ref)).await?);
        }
        Ok(applied)
    }

    /// Writes the Services for clients and deletes those of listeners that are gone. Brokers need none of them.
    async fn put_client_services(
        &self,
        wanted: Vec<Service>,
        observed: &Observed,
        failures: &mut Vec<ApplyError>,
    ) -> Result<Vec<Service>, ApplyError> {
        let mut present = observed.client_services.clone();
        let mut applied = Vec::new();
        for service in wanted {
            let before = present.remove(&service.name_any());
            match self.put(service, before.as_ref()).await {
                Ok(service) => applied.push(service),
                Err(error) if error.is_conflict() => return Err(error),
                // Clients would be told the address of somebody else.
                Err(error @ ApplyError::Foreign { .. }) if observed.stateful_set.is_none() => return Err(error),
                Err(error) => failures.push(error),
            }
        }
        let is_owned =
            |service: &&Arc<Service>| service.owner_references().iter().any(|owner| owner.uid == self.broker.uid);
        for stale in present.values().filter(is_owned).filter(|_| !self.keeps_services) {
            failures.extend(self.remove(Some(stale)).await.err());
        }
        Ok(applied)
    }

    /// Writes an object, or deletes it if it is no longer wanted.
    async fn put_or_remove<K: Child + Serialize>(
        &self,
        desired: Option<K>,
        observed: Option<&Arc<K>>,
    ) -> Result<Option<K>, ApplyError> {
        match desired {
            Some(desired) => self.put(desired, observed).await.map(Some),
            None => self.remove(observed).await.map(|()| None),
        }
    }

    /// Writes an object if necessary; returns it as the API server has it.
    async fn put<K: Child + Serialize>(&self, desired: K, observed: Option<&Arc<K>>) -> Result<K, ApplyError> {
        let brokers = |object: &K| -> Vec<_> {
            object.owner_references().iter().filter(|owner| owner.kind == MqttBroker::kind(&())).cloned().collect()
        };
        let present = observed.map(|observed| brokers(observed)).filter(|present| *present != brokers(&desired));
        let Some(present) = present else { return Box::pin(self.write(desired, observed)).await };
        let mut unchanged = desired.clone();
        unchanged.meta_mut().owner_references = Some(present).filter(|present| !present.is_empty());
        let owned = Owned::of::<K>(self.broker, &self.broker.names.namespace);
        // On the heap, because a reconcile needs much of a thread's stack.
        let (change, keep) = (Box::pin(self.write(desired, observed)), Box::pin(self.write(unchanged, observed)));
        self.context.owner_refusals.write(owned, change, keep).await
    }

    /// The same with exactly the owner that `desired` has.
    async fn write<K: Child + Serialize>(&self, mut desired: K, observed: Option<&Arc<K>>) -> Result<K, ApplyError> {
        let kind = K::kind(&()).into_owned();
        let name = desired.name_any();
        let json = |object: &K| {
            serde_json::to_value(object).map_err(|source| ApplyError::Serialise { kind: kind.clone(), source })
        };
        // Here, so that no kind of object is missed.
        self.broker.spec.inherited_metadata.add_to(desired.meta_mut());
        let hash = content_hash::of(&json(&desired)?);
        desired.annotations_mut().insert(APPLIED_HASH_ANNOTATION.to_owned(), hash.clone());
        let desired_json = json(&desired)?;

        match observed.map(Arc::as_ref) {
            Some(present) if !self.is_ours(present) => return Err(ApplyError::Foreign { kind, name }),
            Some(present) if is_as_wanted(&desired_json, &json(present)?) => return Ok(present.clone()),
            Some(present) if self.is_answer_to(&kind, &hash, present) => return Ok(present.clone()),
            Some(_) => {}
            None => self.refuse_foreign::<K>(&name).await?,
        }

        let applied = self.patch(&name, desired_json, observed).await;
        let applied = applied.map_err(|source| ApplyError::api::<K>(&name, source))?;
        self.context.metrics.wrote(&kind);
        tracing::info!(kind, name, namespace = self.broker.names.namespace, "applied");
        self.remember(&kind, hash, &applied);
        Ok(applied)
    }

    async fn patch<K: Child>(
        &self,
        name: &str,
        mut desired: Value,
        observed: Option<&Arc<K>>,
    ) -> Result<K, kube::Error> {
        // With the version that was read, the API server refuses a decision based on an outdated object.
        if let Some(version) = observed.and_then(|observed| observed.resource_version()) {
            desired["metadata"]["resourceVersion"] = Value::String(version);
        }
        let api = self.api::<K>();
        let apply = PatchParams::apply(OPERATOR).force();
        match api.patch(name, &apply, &Patch::Apply(&desired)).await {
            // If someone else has changed elements of a list, they may conflict with ours, such as two ports with one
            // name. Then the whole lists are replaced first.
            Err(kube::Error::Api(status)) if status.code == 422 && observed.is_some() => {
                let merged: K = api.patch(name, &PatchParams::default(), &Patch::Merge(&desired)).await?;
                desired["metadata"]["resourceVersion"] = json!(merged.resource_version());
                api.patch(name, &apply, &Patch::Apply(&desired)).await
            }
            answer => answer,
        }
    }

    /// Deletes an object that is no longer wanted, if it belongs to the resource.
    async fn remove<K: Child>(&self, observed: Option<&Arc<K>>) -> Result<(), ApplyError> {
        let Some(observed) = observed.filter(|observed| self.is_ours(&***observed)) else {
            return Ok(());
        };
        let same = Preconditions { uid: observed.uid(), resource_version: None };
        self.delete(&**observed, &DeleteParams::default().preconditions(same)).await
    }

    async fn delete<K: Child>(&self, object: &K, parameters: &DeleteParams) -> Result<(), ApplyError> {
        let (name, kind) = (object.name_any(), K::kind(&()).into_owned());
        match self.api::<K>().delete(&name, parameters).await {
            Ok(_) => {
                self.context.metrics.wrote(&kind);
                tracing::info!(kind, name, namespace = self.broker.names.namespace, "deleted");
                Ok(())
            }
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
            Err(source) => Err(ApplyError::api::<K>(&name, source)),
        }
    }

    /// The caches only contain objects with the operator's label, so the name is checked once before an object is
    /// created.
    async fn refuse_foreign<K: Child>(&self, name: &str) -> Result<(), ApplyError> {
        let kind = K::kind(&()).into_owned();
        match self.api::<K>().get_metadata_opt(name).await {
            Ok(None) => Ok(()),
            Ok(Some(present)) if self.is_ours(&present) => Ok(()),
            Ok(Some(_)) => Err(ApplyError::Foreign { kind, name: name.to_owned() }),
            Err(source) => Err(ApplyError::api::<K>(name, source)),
        }
    }

    /// Whether the object belongs to this resource: the resource controls it, or nothing controls it but it has the
    /// right labels (an orphan).
    fn is_ours(&self, object: &impl Resource) -> bool {
        let controller = object.meta().owner_references.iter().flatten().find(|owner| owner.controller == Some(true));
        match controller {
            Some(owner) => owner.uid == self.broker.uid,
            None => object.meta().labels.as_ref().is_some_and(|labels| {
                labels.get(BROKER_LABEL) == Some(&self.broker.names.broker)
                    && labels.get("app.kubernetes.io/managed-by").is_some_and(|by| by == OPERATOR)
            }),
        }
    }

    fn api<K: Child>(&self) -> Api<K> {
        self.context.api(&self.broker.names.namespace)
    }

    /// Whether the object is unchanged since the same content was applied.
    fn is_answer_to(&self, kind: &str, hash: &str, observed: &impl Resource<DynamicType = ()>) -> bool {
        let answer = self.context.applied_versions.0.get(&self.version_key(kind, observed));
        answer.is_some_and(|(known, version)| known == hash && observed.meta().resource_version == Some(version))
    }

    fn remember(&self, kind: &str, hash: String, applied: &impl Resource<DynamicType = ()>) {
        let version = applied.meta().resource_version.clone().unwrap_or_default();
        self.context.applied_versions.0.insert(self.version_key(kind, applied), (hash, version));
    }

    fn version_key(&self, kind: &str, object: &impl Resource<DynamicType = ()>) -> String {
        format!("{kind}/{}/{}", self.broker.names.namespace, object.meta().name.as_deref().unwrap_or_default())
    }
}

/// Where an object can't be written, the one that is there stays, and the failure is noted. A conflict ends the reconcile all the
/// same, because the next one comes at once and looks anew.
fn or_present<T>(
    written: Result<T, ApplyError>,
    present: Option<T>,
    failures: &mut Vec<ApplyError>,
) -> Result<T, ApplyError> {
    match (written, present) {
        (Err(error), Some(present)) if !error.is_conflict() => {
            failures.push(error);
            Ok(present)
        }
        (written, _) => written,
    }
}

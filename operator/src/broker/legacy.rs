//! Clusters that the operator of release 0.1 has made.
//!
//! Newer brokers can't open their data, and their brokers can't start with today's pod template and configuration file. So both are
//! saved in the cluster record, and used whenever the resource has the image of that time: the cluster keeps running and scales, and a
//! roll to another image can be taken back. No claim of such a cluster is deleted.
//!
//! Deliberately absent: a migration of the data.

use std::fmt::Debug;

use k8s_openapi::{NamespaceResourceScope, api::core::v1::PodTemplateSpec};
use kube::{
    Api, Resource, ResourceExt,
    api::{Patch, PatchParams},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::json;

use crate::{
    broker::{
        apply::ApplyError,
        build::config_text,
        cluster_record::ClusterRecord,
        names::{BROKER_LABEL, Names, RESTART_HASH_ANNOTATION},
        observe::Observed,
        plan::restart,
        validate::{Invalid, ValidBroker, ValidationError},
    },
    controller::Context,
    kubernetes::content_hash,
    resources::{Auth, MqttBrokerSpec},
};

/// The pods of such a cluster, as they were found.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct LegacyPods {
    pub template: PodTemplateSpec,
    /// Their configuration file; none if its ConfigMap was gone.
    pub config: Option<String>,
    /// Hash of the fields of the resource that both were made from.
    settings_hash: String,
}

impl LegacyPods {
    /// The pods of a StatefulSet that no newer operator has written yet.
    pub(crate) fn find(broker: &ValidBroker, observed: &Observed) -> Option<Self> {
        let set = observed.stateful_set.as_deref().filter(|set| is_legacy(*set, &broker.uid))?;
        Some(Self {
            template: set.spec.as_ref()?.template.clone(),
            config: observed.config_map.as_deref().and_then(config_text).cloned(),
            settings_hash: settings_hash(&broker.spec),
        })
    }

    /// Whether their brokers have this image.
    pub(crate) fn have_image(&self, image: &str) -> bool {
        let container = self.template.spec.as_ref().and_then(|spec| spec.containers.first());
        container.is_some_and(|container| container.image.as_deref() == Some(image))
    }

    /// The restart hash that they carry.
    pub(crate) fn restart_hash(&self) -> Option<&String> {
        self.template.metadata.as_ref()?.annotations.as_ref()?.get(RESTART_HASH_ANNOTATION)
    }

    /// Refuses a change that would not reach them.
    pub(crate) fn check(&self, spec: &MqttBrokerSpec) -> Result<(), Invalid> {
        if self.settings_hash == settings_hash(spec) && spec.storage.is_none() {
            return Ok(());
        }
        let message = "changes the pods or settings of brokers of release 0.1, which this operator only scales: take the \
                       change back, or move the clients to a new MqttBroker";
        Err(Invalid(vec![ValidationError { field: "spec".to_owned(), message: message.to_owned() }]))
    }
}

/// Whether anonymous clients are admitted although the resource does not ask for it, which was the default of that release. It lasts
/// until the resource says how clients log in.
pub(crate) fn stays_open(spec: &MqttBrokerSpec, uid: &str, observed: &Observed) -> bool {
    let names_no_login = spec.auth == Auth { acls: spec.auth.acls.clone(), ..Auth::default() }
        && spec.listeners.iter().all(|listener| listener.allow_anonymous.is_none());
    let record = observed.cluster_record.as_deref().and_then(ClusterRecord::read);
    let config = observed.config_map.as_deref().filter(|map| is_legacy(*map, uid)).and_then(config_text);
    let is_open = record.is_some_and(|record| record.stays_open && record.resource == uid)
        || config.is_some_and(|config| config.contains("allow_anonymous: true"));
    names_no_login && is_open
}

/// Gives pods and claims the label by which Services select them now. It must come before the Services are applied.
pub(crate) async fn label(observed: &Observed, names: &Names, context: &Context) -> Result<(), ApplyError> {
    for (_, pod) in &observed.pods {
        label_one(&**pod, names, context).await?;
    }
    for (_, claim) in &observed.claims {
        label_one(&**claim, names, context).await?;
    }
    Ok(())
}

async fn label_one<K>(object: &K, names: &Names, context: &Context) -> Result<(), ApplyError>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + DeserializeOwned,
{
    if object.labels().contains_key(BROKER_LABEL) {
        return Ok(());
    }
    let (kind, name) = (K::kind(&()).into_owned(), object.name_any());
    let api: Api<K> = Api::namespaced(context.client.clone(), &names.namespace);
    let patch = json!({ "metadata": { "labels": { BROKER_LABEL: names.broker } } });
    match api.patch(&name, &PatchParams::default(), &Patch::Merge(&patch)).await {
        Ok(_) => context.metrics.wrote(&kind),
        Err(kube::Error::Api(status)) if status.code == 404 => {}
        Err(source) => return Err(ApplyError::Api { kind, name, source: Box::new(source) }),
    }
    Ok(())
}

/// Whether an object belongs to the resource with this uid, and was last written by that release.
pub(crate) fn is_legacy(object: &impl Resource, uid: &str) -> bool {
    !object.labels().contains_key(BROKER_LABEL) && object.owner_references().iter().any(|owner| owner.uid == uid)
}

fn settings_hash(spec: &MqttBrokerSpec) -> String {
    let restart_hash = restart::hash(spec, "", "", None, None);
    let logins = json!([spec.auth.jwt, spec.auth.http]);
    content_hash::of(&json!([restart_hash, logins, spec.limits, spec.log, spec.shared_subscriptions]))
}

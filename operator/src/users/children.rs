//! The objects that belong to a user, its Secret or its Certificate, and their adoption after a restore has removed their owner.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::{
    Resource, ResourceExt,
    api::{Patch, PatchParams},
};
use serde::Serialize;

use crate::{
    broker::{
        apply::{ApplyError, Owned},
        names::{BROKER_LABEL, OPERATOR},
        validate::ValidBroker,
    },
    controller::{Child, Context},
    resources::MqttUser,
};

/// On an object outside the namespace of its broker: that namespace.
pub(super) const BROKER_NAMESPACE_ANNOTATION: &str = "mqttbroker.dev/broker-namespace";

/// Whose an object is that is called like a user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Owner {
    User,
    /// It has no owner, and the labels of the user's broker.
    Nobody,
    Other,
}

pub(super) fn owner(object: &impl Resource, user: &MqttUser, broker: &ValidBroker) -> Owner {
    let has_label = |key: &str, value: &str| object.labels().get(key).is_some_and(|found| found == value);
    match object.owner_references() {
        owners if owners.iter().any(|owner| Some(&owner.uid) == user.metadata.uid.as_ref()) => Owner::User,
        [] if has_label(BROKER_LABEL, &broker.names.broker) && has_label("app.kubernetes.io/managed-by", OPERATOR) => {
            Owner::Nobody
        }
        _ => Owner::Other,
    }
}

/// Whether an object has the labels and annotations that the broker passes on.
pub(super) fn has_inherited(object: &impl Resource, broker: &ValidBroker) -> bool {
    broker.spec.inherited_metadata.changes_for(object.meta()).is_empty()
}

/// Whether it is worth a request to give an object of this kind its owner.
pub(super) fn may_adopt<K: Child>(user: &MqttUser, broker: &ValidBroker, context: &Context) -> bool {
    !context.owner_refusals.is_refused(&owned::<K>(user, broker))
}

/// Writes the content of `object` under the user's name, with the user as its owner if the API server allows that.
pub(super) async fn write<K: Child + Serialize>(
    mut object: K,
    present: Option<&K>,
    user: &MqttUser,
    broker: &ValidBroker,
    context: &Context,
) -> Result<(), ApplyError> {
    *object.meta_mut() = metadata(present, user, broker);
    let mut with_owner = object.clone();
    with_owner.owner_references_mut().extend(user.controller_owner_ref(&()));
    if present.is_some_and(|present| present.owner_references().is_empty()) {
        let (adopt, leave) = (apply(&with_owner, true, context), apply(&object, true, context));
        return context.owner_refusals.write(owned::<K>(user, broker), adopt, leave).await;
    }
    // The caches have no object without the operator's label, so one that is missing there may be somebody else's.
    apply(&with_owner, present.is_some(), context).await
}

/// The same without an owner, so that it outlives the user.
pub(super) async fn write_to_stay<K: Child + Serialize>(
    mut object: K,
    present: Option<&K>,
    user: &MqttUser,
    broker: &ValidBroker,
    context: &Context,
) -> Result<(), ApplyError> {
    *object.meta_mut() = metadata(present, user, broker);
    apply(&object, present.is_some(), context).await
}

fn metadata<K: Child>(present: Option<&K>, user: &MqttUser, broker: &ValidBroker) -> ObjectMeta {
    let mut metadata = ObjectMeta {
        name: Some(user.name_any()),
        namespace: user.namespace(),
        labels: Some(broker.names.selector_labels()),
        annotations: (user.metadata.namespace.as_ref() != Some(&broker.names.namespace))
            .then(|| [(BROKER_NAMESPACE_ANNOTATION.to_owned(), broker.names.namespace.clone())].into()),
        // The API server refuses the write if the object is no longer the one that was judged.
        resource_version: present.and_then(ResourceExt::resource_version),
        ..ObjectMeta::default()
    };
    broker.spec.inherited_metadata.add_to(&mut metadata);
    metadata
}

async fn apply<K: Child + Serialize>(object: &K, force: bool, context: &Context) -> Result<(), ApplyError> {
    let (api, name) = (context.beside::<K>(object), object.name_any());
    let applied = api.patch(&name, &PatchParams { force, ..PatchParams::apply(OPERATOR) }, &Patch::Apply(object)).await;
    applied.map_err(|source| ApplyError::api::<K>(&name, source))?;
    context.metrics.wrote(&K::kind(&()));
    Ok(())
}

fn owned<K: Child>(user: &MqttUser, broker: &ValidBroker) -> Owned {
    Owned::of::<K>(broker, &user.namespace().unwrap_or_default())
}

//! Writes the objects that belong to a bridge, by server-side apply and only where something differs. An object of somebody else is
//! never taken over; one that has lost its owner in a restore is.

use kube::{
    Api, Resource, ResourceExt,
    api::{Patch, PatchParams},
};
use serde::Serialize;
use serde_json::{Value, json};

use super::names::{BRIDGE_LABEL, BridgeNames};
use crate::{
    broker::{
        apply::is_as_wanted,
        names::{APPLIED_HASH_ANNOTATION, OPERATOR},
    },
    controller::{Child, Context},
    kubernetes::{api_error, content_hash, verdict::Verdict},
    resources::{InheritedMetadata, MqttBridge},
};

/// The objects of one bridge.
pub(super) struct Children<'a> {
    pub bridge: &'a MqttBridge,
    pub names: &'a BridgeNames,
    /// That of its broker.
    pub inherited: &'a InheritedMetadata,
    /// Why nothing may change.
    pub frozen: Option<&'a Verdict>,
    pub context: &'a Context,
}

impl Children<'_> {
    /// The objects of a kind in the bridge's namespace.
    pub(super) fn api<K: Child>(&self) -> Api<K> {
        self.context.beside(self.bridge)
    }

    /// The object with this name, unless it is `cached`. It is an error if it is not the bridge's own.
    pub(super) async fn get<K: Child>(&self, name: &str, cached: Option<K>) -> Result<Option<K>, Verdict> {
        let kind = K::kind(&());
        let present = match cached {
            Some(cached) => Some(cached),
            None => self.api().get_opt(name).await.map_err(|error| unreadable(&format!("{kind} {name}"), &error))?,
        };
        let Some(object) = &present else { return Ok(None) };
        let is_labelled = object.labels().get(BRIDGE_LABEL) == Some(&self.names.resource);
        let owner = object.owner_references().iter().find(|owner| owner.controller == Some(true));
        if !is_labelled && owner.is_none_or(|owner| Some(&owner.uid) != self.bridge.metadata.uid.as_ref()) {
            let message =
                format!("{kind} {name} exists and does not belong to this MqttBridge: delete or rename one of them");
            return Err(Verdict::no("NameTaken", message));
        }
        let is_of_earlier = owner.is_some_and(|owner| Some(&owner.uid) != self.bridge.metadata.uid.as_ref());
        if is_of_earlier || object.meta().deletion_timestamp.is_some() {
            return Err(Verdict::not_yet("Pending", format!("{kind} {name} is being deleted, and will be made again")));
        }
        Ok(present)
    }

    /// Gives the object that [`Self::get`] has found this content. Returns it as the API server has it.
    pub(super) async fn put<K: Child + Serialize>(
        &self,
        name: &str,
        present: Option<K>,
        content: Value,
    ) -> Result<K, Verdict> {
        let kind = K::kind(&());
        let refused = |why: String| Verdict::no("ApplyFailed", format!("{kind} {name} can't be written: {why}"));
        let mut desired = self.complete::<K>(name, content).map_err(|error| refused(error.to_string()))?;
        let version = match present {
            Some(present)
                if is_as_wanted(&desired, &json!(present)) && self.inherited.changes_for(present.meta()).is_empty() =>
            {
                return Ok(present);
            }
            present => present.and_then(|present| present.resource_version()),
        };
        if let Some(frozen) = self.frozen {
            return Err(frozen.clone());
        }
        // The API server refuses the write if the object has changed since it was judged, or somebody else has made it meanwhile.
        let parameters = PatchParams { force: version.is_some(), ..PatchParams::apply(OPERATOR) };
        if let Some(version) = version {
            desired["metadata"]["resourceVersion"] = json!(version);
        }
        match self.api::<K>().patch(name, &parameters, &Patch::Apply(&desired)).await {
            Ok(applied) => {
                self.context.metrics.wrote(&kind);
                tracing::info!(%kind, name, namespace = self.bridge.namespace(), "applied");
                Ok(applied)
            }
            Err(kube::Error::Api(status)) if status.code == 409 => {
                Err(Verdict::not_yet("Pending", format!("{kind} {name} has changed meanwhile, and is read again")))
            }
            Err(error) => Err(refused(api_error::in_words(&error))),
        }
    }

    /// Adds the metadata and the defaults of the type. The hash tells when a field is no longer set.
    fn complete<K: Child + Serialize>(&self, name: &str, mut object: Value) -> Result<Value, serde_json::Error> {
        let owner = self.bridge.controller_owner_ref(&());
        let hash = content_hash::of(&object);
        let mut annotations = object["metadata"]["annotations"].take();
        annotations[APPLIED_HASH_ANNOTATION] = json!(hash);
        object["metadata"] = json!({
            "name": name, "namespace": self.bridge.namespace(), "labels": self.names.labels(), "ownerReferences": owner.as_slice(),
            "annotations": annotations,
        });
        self.inherited.add_to_json(&mut object);
        (object["apiVersion"], object["kind"]) = (json!(K::api_version(&())), json!(K::kind(&())));
        serde_json::to_value(serde_json::from_value::<K>(object)?)
    }
}

/// The verdict while the API server does not show something.
pub(super) fn unreadable(what: &str, error: &kube::Error) -> Verdict {
    let message = format!("{what} can't be read: {}", api_error::in_words(error));
    Verdict::unknown("ObserveFailed", message)
}

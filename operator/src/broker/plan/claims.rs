//! What volume claims say about themselves, so that they can be judged without their MqttBroker: the cluster whose data they
//! hold, and, if they are to go with the MqttBroker, that it owns them.
//!
//! Not the StatefulSet: whoever deletes that must not lose the data.

use k8s_openapi::{api::core::v1::PersistentVolumeClaim, apimachinery::pkg::apis::meta::v1::OwnerReference};
use kube::{Resource, ResourceExt};
use serde_json::{Value, json};

use crate::{
    broker::{names::CLUSTER_ID_ANNOTATION, validate::ValidBroker},
    resources::{DeletionPolicy, MqttBroker},
};

/// A change of a volume claim's metadata.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ClaimPatch {
    /// Its name.
    pub claim: String,
    /// A merge patch, for the version that was looked at.
    pub patch: Value,
}

/// What is to be changed of a claim, if anything; `cluster_id` is that of the cluster in which its broker is a member now.
pub(crate) fn patch(
    broker: &ValidBroker,
    claim: &PersistentVolumeClaim,
    cluster_id: Option<&String>,
) -> Option<ClaimPatch> {
    let mut metadata = json!({});
    if cluster_id.is_some() && claim.annotations().get(CLUSTER_ID_ANNOTATION) != cluster_id {
        metadata["annotations"] = json!({ CLUSTER_ID_ANNOTATION: cluster_id });
    }
    let kind = MqttBroker::kind(&());
    let mut owners: Vec<OwnerReference> =
        claim.owner_references().iter().filter(|owner| owner.kind != kind).cloned().collect();
    if broker.spec.persistence.deletion_policy == DeletionPolicy::Delete {
        owners.push(OwnerReference {
            api_version: MqttBroker::api_version(&()).into_owned(),
            kind: kind.into_owned(),
            name: broker.names.broker.clone(),
            uid: broker.uid.clone(),
            // The StatefulSet takes a claim with another controller for somebody else's.
            controller: None,
            block_owner_deletion: None,
        });
    }
    if claim.owner_references() != owners {
        metadata["ownerReferences"] = json!(owners);
    }
    if metadata.as_object().is_none_or(serde_json::Map::is_empty) {
        return None;
    }
    metadata["resourceVersion"] = json!(claim.resource_version());
    Some(ClaimPatch { claim: claim.name_any(), patch: json!({ "metadata": metadata }) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::valid;

    #[test]
    fn claims_go_with_the_resource_only_if_it_says_so() {
        let (retain, delete) = (valid("{image: i}"), valid("{image: i, persistence: {deletionPolicy: Delete}}"));
        let claim = |metadata: Value| serde_json::from_value(json!({ "metadata": metadata })).unwrap();
        let new: PersistentVolumeClaim = claim(json!({"name": "data-mqtt-0", "resourceVersion": "7"}));
        assert_eq!(patch(&retain, &new, None), None);

        let patched = patch(&delete, &new, Some(&"c1".to_owned())).unwrap();
        let metadata = &patched.patch["metadata"];
        assert_eq!((patched.claim.as_str(), &metadata["resourceVersion"]), ("data-mqtt-0", &json!("7")));
        assert_eq!(metadata["annotations"][CLUSTER_ID_ANNOTATION], "c1");
        assert_eq!(metadata["ownerReferences"][0]["uid"], "uid-mqtt");

        let owned: PersistentVolumeClaim = claim(metadata.clone());
        assert_eq!(patch(&delete, &owned, Some(&"c1".to_owned())), None, "once");
        let kept = patch(&retain, &owned, None).unwrap();
        assert_eq!(kept.patch["metadata"]["ownerReferences"], json!([]), "the policy has changed");
    }
}

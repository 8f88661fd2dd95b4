//! An `MqttBridge` with the fields for which the exported type has no room.

use std::ops::Deref;

use kube::{CustomResourceExt, Resource, api::ObjectMeta};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{MqttBridge, MqttBridgeSpec, MqttBridgeStatus, schema::rules};
use crate::resources::PodTemplate;

/// The container of a bridge's pod.
pub(crate) const BRIDGE_CONTAINER: &str = "mqtt-bridge";

#[derive(Resource, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[resource(inherit = MqttBridge)]
pub(crate) struct BridgeResource {
    pub metadata: ObjectMeta,
    pub spec: BridgeSpec,
    pub status: Option<MqttBridgeStatus>,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BridgeSpec {
    #[serde(flatten)]
    released: MqttBridgeSpec,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub each: Option<String>,
    #[serde(default, skip_serializing_if = "crate::resources::is_default")]
    pub pod_template: PodTemplate,
}

impl Deref for BridgeSpec {
    type Target = MqttBridgeSpec;

    fn deref(&self) -> &MqttBridgeSpec {
        &self.released
    }
}

impl BridgeResource {
    /// The CustomResourceDefinition.
    pub(crate) fn crd() -> Value {
        let mut crd = json!(MqttBridge::crd());
        let spec = &mut crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
        spec["properties"]["each"] = json!({
            "description": "A CEL expression that gives a list, such as `json.readings`. Each element becomes a row, a record or a line, and is \
                            the variable `item`. Unset: each message becomes one.",
            "type": "string", "minLength": 1, "maxLength": 4096,
        });
        spec["properties"]["podTemplate"] = PodTemplate::schema(Some(BRIDGE_CONTAINER));
        let added = rules([(
            "!has(self.each) || has(self.to) && (has(self.to.postgres) || has(self.to.kafka) || has(self.to.http) && \
             has(self.to.http.format) && self.to.http.format != 'single')",
            "each needs to.postgres, to.kafka, or to.http with the format jsonLines or lineProtocol",
        )]);
        if let (Value::Array(present), Value::Array(added)) = (&mut spec["x-kubernetes-validations"], added) {
            present.extend(added);
        }
        crd
    }
}

//! The `podTemplate` of a bridge or a Job: the part of a pod template that gives no identity and no access to a node. Pure.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Affinity, Toleration};
use schemars::{Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{BRIDGE_CONTAINER, Variable, is_default};

/// Selectors tell the pods of brokers, bridges and Jobs apart by labels that begin so.
const OWN_LABELS: [&str; 3] = ["mqttbroker.dev/", "app.kubernetes.io/name", "app.kubernetes.io/managed-by"];

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(default)]
pub(crate) struct PodTemplate {
    #[serde(skip_serializing_if = "is_default")]
    metadata: Metadata,
    #[serde(skip_serializing_if = "is_default")]
    spec: Spec,
}

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(default)]
struct Metadata {
    #[serde(skip_serializing_if = "is_default")]
    labels: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "is_default")]
    annotations: BTreeMap<String, String>,
}

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    #[serde(skip_serializing_if = "is_default")]
    node_selector: Option<BTreeMap<String, String>>,
    #[serde(skip_serializing_if = "is_default")]
    affinity: Option<Affinity>,
    #[serde(skip_serializing_if = "is_default")]
    tolerations: Vec<Toleration>,
    #[serde(skip_serializing_if = "is_default")]
    priority_class_name: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    containers: Vec<Container>,
}

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(default)]
struct Container {
    name: String,
    #[serde(skip_serializing_if = "is_default")]
    env: Vec<Variable>,
}

impl PodTemplate {
    /// Adds the settings, other than variables, to a pod template. The error names a setting that is not allowed.
    pub(crate) fn apply(&self, template: &mut Value) -> Result<(), String> {
        let Self { metadata: Metadata { labels, annotations }, spec } = self;
        if let Some(key) = labels.keys().find(|key| OWN_LABELS.iter().any(|own| key.starts_with(own))) {
            return Err(format!("podTemplate: the label {key:.100} is the operator's: remove it"));
        }
        if let Some(key) = annotations.keys().find(|key| key.contains("apparmor.security")) {
            return Err(format!("podTemplate: the annotation {key:.100} could weaken the pod's profile: remove it"));
        }
        if let Some(name) = spec.priority_class_name.as_ref().filter(|name| name.starts_with("system-")) {
            return Err(format!("podTemplate: the priority class {name:.100} is for the system: choose another"));
        }
        for (kind, written) in [("labels", labels), ("annotations", annotations)] {
            for (key, value) in written {
                let present = &mut template["metadata"][kind][key];
                if present.is_null() {
                    *present = json!(value);
                }
            }
        }
        let pod = &mut template["spec"];
        let replacements = [
            ("nodeSelector", json!(spec.node_selector)),
            ("affinity", json!(spec.affinity)),
            ("priorityClassName", json!(spec.priority_class_name)),
        ];
        replacements.into_iter().filter(|(_, value)| !value.is_null()).for_each(|(key, value)| pod[key] = value);
        if !spec.tolerations.is_empty() {
            // Of several tolerations of a taint, Kubernetes takes the first.
            let present = pod["tolerations"].as_array().cloned().unwrap_or_default();
            pod["tolerations"] = spec.tolerations.iter().map(|one| json!(one)).chain(present).collect();
        }
        Ok(())
    }

    pub(crate) fn variables(&self) -> impl Iterator<Item = &Variable> {
        self.spec.containers.iter().flat_map(|container| &container.env)
    }

    pub(super) fn job_schema(_: &mut SchemaGenerator) -> Schema {
        Self::schema(None)
    }

    pub(super) fn bridge_schema(_: &mut SchemaGenerator) -> Schema {
        Self::schema(Some(BRIDGE_CONTAINER))
    }

    /// With the name of a `container`, the template takes variables.
    fn schema(container: Option<&str>) -> Schema {
        let text = json!({ "type": "string", "maxLength": 317 });
        let texts = json!({ "type": "object", "maxProperties": 64, "additionalProperties": { "type": "string", "maxLength": 4096 } });
        let list = |items: Value| json!({ "type": "array", "maxItems": 64, "items": items });
        let requirements =
            list(object(json!({ "key": text, "operator": text, "values": list(text.clone()) }), &["key", "operator"]));
        let term = object(json!({ "matchExpressions": requirements, "matchFields": requirements }), &[]);
        let weight = json!({ "type": "integer", "minimum": 1, "maximum": 100 });
        let node_affinity = json!({
            "requiredDuringSchedulingIgnoredDuringExecution": object(json!({ "nodeSelectorTerms": list(term.clone()) }), &["nodeSelectorTerms"]),
            "preferredDuringSchedulingIgnoredDuringExecution":
                list(object(json!({ "weight": weight, "preference": term }), &["weight", "preference"])),
        });
        let seconds = json!({ "type": "integer", "format": "int64" });
        let toleration =
            json!({ "key": text, "operator": text, "value": text, "effect": text, "tolerationSeconds": seconds });
        let mut spec = json!({
            "nodeSelector": described("Labels of the nodes on which the pod may run. It replaces that of the brokers.", texts.clone()),
            "affinity": described("The pod's `nodeAffinity`.", object(json!({ "nodeAffinity": object(node_affinity, &[]) }), &[])),
            "tolerations": described("Further tolerations.", list(object(toleration, &[]))),
            "priorityClassName": described("The pod's priority class, which may not be one of the system.", text.clone()),
        });
        if let Some(name) = container {
            let key = object(json!({ "name": text, "key": text }), &["name", "key"]);
            let variable = json!({
                "name": { "type": "string", "maxLength": 253, "pattern": "^[A-Za-z_][A-Za-z0-9_]*$" },
                "value": { "type": "string", "maxLength": 8192 },
                "valueFrom": object(json!({ "configMapKeyRef": key, "secretKeyRef": key }), &[]),
            });
            let container =
                json!({ "name": { "type": "string", "enum": [name] }, "env": list(object(variable, &["name"])) });
            let containers = json!({ "type": "array", "maxItems": 1, "items": object(container, &["name"]) });
            spec["containers"] =
                described(&format!("The container `{name}` with its `env`, such as `HTTPS_PROXY`."), containers);
        }
        let metadata = json!({ "labels": described("Further labels.", texts.clone()), "annotations": described("Further annotations.", texts) });
        let template = json!({
            "metadata": described("Labels and annotations of the pod.", object(metadata, &[])),
            "spec": described("Settings of the pod.", object(spec, &[])),
        });
        json_schema!({ "type": "object", "properties": template })
    }
}

fn object(properties: Value, required: &[&str]) -> Value {
    let mut schema = json!({ "type": "object", "properties": properties });
    if !required.is_empty() {
        schema["required"] = json!(required);
    }
    schema
}

fn described(description: &str, mut schema: Value) -> Value {
    schema["description"] = json!(description);
    schema
}

/// Whether a variable with this name can make a program load other code.
pub(crate) fn loads_code(variable: &str) -> bool {
    let upper = variable.to_ascii_uppercase();
    upper.starts_with("LD_") || ["GCONV_PATH", "PATH"].contains(&upper.as_str())
}

/// A variable as a container has it. Kubernetes would replace `$(NAME)` in its value.
pub(crate) fn literal_variable(variable: &Variable) -> Value {
    json!(Variable { value: variable.value.as_ref().map(|value| value.replace('$', "$$")), ..variable.clone() })
}

//! What a resource may set on the Jobs of backups and restores. Deliberately absent: which of it is allowed (`backups::needs`).

use mqtt_settings_macro::api_fields;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{PodTemplate, Resources};

/// Variables and resources of a Job.
#[api_fields]
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct JobSettings {
    /// Variables, such as `HTTPS_PROXY` or `AWS_SERVER_SIDE_ENCRYPTION`. Those that could give away the admin token are refused.
    #[schemars(length(max = 64))]
    pub env: Vec<Variable>,

    /// ConfigMaps and Secrets whose keys all become variables.
    #[schemars(length(max = 16))]
    pub env_from: Vec<VariablesSource>,

    /// CPU and memory. Where nothing is set, a Job requests 100m CPU and 256Mi, and has the limits of a broker.
    #[serde(default, skip_serializing_if = "Resources::is_empty")]
    pub resources: Resources,

    /// Labels and placement of the pod, as in a pod template of Kubernetes.
    #[schemars(schema_with = "PodTemplate::job_schema")]
    pub pod_template: Option<PodTemplate>,
}

impl JobSettings {
    pub(crate) fn without_pod_template(&self) -> Self {
        Self { pod_template: None, ..self.clone() }
    }
}

/// An environment variable.
#[api_fields]
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
pub(crate) struct Variable {
    /// Name of the variable.
    #[schemars(length(max = 253), regex(pattern = r"^[A-Za-z_][A-Za-z0-9_]*$"))]
    pub name: String,

    /// Its value. `$(NAME)` is not replaced.
    #[schemars(length(max = 8192))]
    pub value: Option<String>,

    /// Where its value is, instead of `value`.
    pub value_from: Option<ValueSource>,
}

/// Where the value of a variable is.
#[api_fields]
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[schemars(extend("minProperties" = 1, "maxProperties" = 1))]
pub(crate) struct ValueSource {
    /// A key of a ConfigMap.
    pub config_map_key_ref: Option<KeyRef>,

    /// A key of a Secret, which needs the label `mqttbroker.dev/backups: "true"`.
    pub secret_key_ref: Option<KeyRef>,
}

/// An object whose keys all become variables.
#[api_fields]
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[schemars(extend("minProperties" = 1, "maxProperties" = 1))]
pub(crate) struct VariablesSource {
    /// A ConfigMap.
    pub config_map_ref: Option<NameRef>,

    /// A Secret, which needs the label `mqttbroker.dev/backups: "true"`.
    pub secret_ref: Option<NameRef>,
}

/// A key of an object in the same namespace.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
pub(crate) struct KeyRef {
    /// Name of the object.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,

    /// Key in the object.
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

/// An object in the same namespace.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
pub(crate) struct NameRef {
    /// Name of the object.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

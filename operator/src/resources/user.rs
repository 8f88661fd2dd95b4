//! The `MqttUser` resource: a user of an `MqttBroker` that names no password file of its own. Deliberately absent: what becomes of it
//! (`users`).

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use mqtt_settings_macro::api_fields;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    IssuerRef,
    status::{Binding, conditions},
};

/// A user of an MQTT broker.
#[api_fields]
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "mqttbroker.dev",
    version = "v1alpha1",
    kind = "MqttUser",
    plural = "mqttusers",
    shortname = "mqu",
    category = "mqtt",
    namespaced,
    doc = "A user of an MQTT broker",
    status = "MqttUserStatus",
    derive = "PartialEq",
    validation = Rule::new("self.spec.brokerRef == oldSelf.spec.brokerRef")
        .message("brokerRef can't change: make a new MqttUser for another broker"),
    validation = Rule::new("!has(self.spec.serviceAccountRef) || !(has(self.spec.username) || has(self.spec.password))")
        .message("serviceAccountRef names the user and replaces the password: remove username and password"),
    validation = Rule::new("!has(self.spec.certificate) || !(has(self.spec.password) || has(self.spec.serviceAccountRef))")
        .message("certificate replaces the password: remove password and serviceAccountRef"),
    printcolumn(name = "Broker", type_ = "string", json_path = ".spec.brokerRef.name"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
    printcolumn(name = "Connections", type_ = "integer", json_path = ".status.connections"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
pub(crate) struct MqttUserSpec {
    /// The broker that knows this user.
    pub broker_ref: BrokerRef,

    /// Name with which clients connect. Defaults to the name of the resource.
    #[schemars(length(min = 1, max = 128))]
    #[x_kube(
        validation = Rule::new("self.matches('^[^#: ]([^:]*[^: ])?$')")
            .message("username must have no colon, no space at either end and no '#' in front")
    )]
    pub username: Option<String>,

    /// Secret with the password. Without it, the operator makes a password and puts it into a Secret that is called like this
    /// resource, together with the address of the broker.
    pub password: Option<PasswordSecret>,

    /// What happens to the Secret with a generated password when this resource is deleted. With `Retain`, a new resource of the same name
    /// has the same password; until then, nobody can log in with it. Defaults to `Delete`.
    pub secret_deletion_policy: Option<SecretDeletionPolicy>,

    /// Name of the listener whose address the generated Secret has, with a host that its certificate covers. It does not keep the user
    /// from other listeners. Defaults to the first that needs no client certificate and no PROXY protocol, with TLS if there is one.
    #[schemars(length(min = 1, max = 15))]
    pub listener: Option<String>,

    /// For how many seconds the previous password stays valid after a change. Lower or remove it to end that early. Defaults to 0.
    #[schemars(range(min = 0, max = 31_536_000))]
    pub previous_password_seconds: Option<i64>,

    /// ServiceAccount whose tokens are the password; the broker needs `auth.serviceAccounts`. The user name is
    /// `system:serviceaccount:NAMESPACE:NAME` then, whatever a client sends.
    pub service_account_ref: Option<ServiceAccountRef>,

    /// The user proves who it is with a certificate, whose common name is the user name, and has no password. The broker needs a listener
    /// with `tls.clientCA` and `tls.userFrom: CommonName`.
    pub certificate: Option<ClientCertificate>,

    /// What the user may do. Without any rule, it may connect and nothing else.
    #[schemars(length(max = 64))]
    pub allow: Vec<Permission>,

    /// Topic filters that the user may neither publish to nor receive from, whatever `allow` says.
    #[schemars(length(max = 64))]
    pub deny: Vec<String>,

    /// What the clients of this user may use, all together, of each broker.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub limits: UserLimits,
}

/// What the clients of a user may use of each broker.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct UserLimits {
    /// Messages per second that they may publish. Clients that send more are read more slowly.
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub messages_per_second: Option<i64>,
    /// Bytes per second that they may send.
    #[schemars(range(min = 1, max = 1_000_000_000_000_i64))]
    pub bytes_per_second: Option<i64>,
    /// Clients that may be connected at the same time.
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub connections: Option<i64>,
}

/// The certificate of a user.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct ClientCertificate {
    /// Issuer of cert-manager that is to make and renew the certificate, in a Secret that is called like this resource. It must be the
    /// authority that the listener's `clientCA` names. Unset: the certificate is made elsewhere.
    pub issuer_ref: Option<IssuerRef>,
}

/// Names an `MqttBroker`.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
pub(crate) struct BrokerRef {
    /// Name of the `MqttBroker`.
    #[schemars(length(min = 1, max = 63))]
    pub name: String,

    /// Its namespace, if it is another than that of this resource. The broker must list the latter in `auth.allowedNamespaces`.
    #[schemars(length(min = 1, max = 63))]
    pub namespace: Option<String>,
}

/// Names a ServiceAccount.
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
pub(crate) struct ServiceAccountRef {
    /// Name of the ServiceAccount, in the namespace of the user.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// A Secret with a password.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
pub(crate) struct PasswordSecret {
    /// Name of the Secret, in the namespace of the user.
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: String,
    /// Key of the password in the Secret.
    #[serde(default = "default_password_key")]
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
    /// The key holds the hash of the password, as a password file has it behind the user name: Mosquitto's `$6$` or `$7$`, or argon2id.
    /// It may also be bcrypt or a hash of `ctl import emqx`.
    pub hashed: Option<bool>,
}

impl PasswordSecret {
    /// Whether the Secret has the hash instead of the password.
    pub(crate) fn is_hashed(&self) -> bool {
        self.hashed == Some(true)
    }
}

/// What happens to a generated Secret when its user is deleted.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SecretDeletionPolicy {
    /// The Secret is deleted too.
    Delete,
    /// The Secret stays.
    Retain,
}

/// What a user may do with some topics.
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
pub(crate) struct Permission {
    /// Topic filter, such as `home/+/light`. An `MqttUser` that works for a message queue needs `$share/GROUP/FILTER`.
    #[schemars(length(min = 1, max = 1024))]
    pub topic: String,
    /// What is allowed.
    #[serde(default)]
    pub access: Access,
}

/// What may be done with a topic.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Access {
    /// Publish and subscribe.
    #[default]
    All,
    /// Publish only.
    Publish,
    /// Subscribe only.
    Subscribe,
}

impl Access {
    /// The word for it in the rules of brokers.
    pub(crate) fn of_broker(self) -> &'static str {
        match self {
            Self::All => "readwrite",
            Self::Publish => "write",
            Self::Subscribe => "read",
        }
    }
}

/// Observed state of a user.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct MqttUserStatus {
    /// The condition `Ready`: clients can connect as this user.
    #[serde(default)]
    #[schemars(schema_with = "conditions")]
    pub conditions: Vec<Condition>,

    /// Generation of the resource that this status describes; -1 until an operator has seen it.
    pub observed_generation: Option<i64>,

    /// Connections that clients have as this user now, to all brokers together. Unset while no broker can be asked.
    pub connections: Option<i64>,

    /// The Secret with the password and the address, if the operator makes it.
    pub binding: Option<Binding>,

    /// The objects in its namespace that the resource refers to, such as `Secret/tls`. `kubectl mqtt save-resources` saves them.
    pub references: Vec<String>,
}

fn default_password_key() -> String {
    "password".to_owned()
}

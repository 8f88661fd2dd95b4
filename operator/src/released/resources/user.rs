//! The released `MqttUser`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::CustomResource;
use serde::{Deserialize, Serialize};

use super::{Binding, IssuerRef, Released};

/// A user of an MQTT broker.
#[derive(CustomResource, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "mqttbroker.dev",
    version = "v1alpha1",
    kind = "MqttUser",
    plural = "mqttusers",
    shortname = "mqu",
    category = "mqtt",
    namespaced,
    schema = "manual",
    doc = "A user of an MQTT broker",
    status = "MqttUserStatus",
    derive = "PartialEq",
    printcolumn(name = "Broker", type_ = "string", json_path = ".spec.brokerRef.name"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
    printcolumn(name = "Connections", type_ = "integer", json_path = ".status.connections"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(
        name = "Message",
        type_ = "string",
        priority = 1,
        json_path = ".status.conditions[?(@.type==\"Ready\")].message"
    )
)]
#[serde(rename_all = "camelCase")]
pub struct MqttUserSpec {
    /// The broker that knows this user.
    pub broker_ref: BrokerRef,

    /// Name with which clients connect. Defaults to the name of the resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,

    /// Secret with the password. Without it, the operator makes a password and puts it into a Secret that is called like this
    /// resource, together with the address of the broker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<PasswordSecret>,

    /// For how many seconds the previous password stays valid after a change. Lower or remove it to end that early. Defaults to 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub previous_password_seconds: Option<i64>,

    /// ServiceAccount whose tokens are the password; the broker needs `auth.serviceAccounts`. The user name is
    /// `system:serviceaccount:NAMESPACE:NAME` then, whatever a client sends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_account_ref: Option<ServiceAccountRef>,

    /// The user proves who it is with a certificate, whose common name is the user name, and has no password. The broker needs a listener
    /// with `tls.clientCA` and `tls.userFrom: CommonName`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<ClientCertificate>,

    /// What the user may do. Without any rule, it may connect and nothing else.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allow: Vec<Permission>,

    /// Topic filters that the user may neither publish to nor receive from, whatever `allow` says.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deny: Vec<String>,

    /// What the clients of this user may use, all together, of each broker.
    #[serde(default, skip_serializing_if = "UserLimits::is_empty")]
    pub limits: UserLimits,
}

/// What the clients of a user may use of each broker.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct UserLimits {
    /// Messages per second that they may publish. Clients that send more are read more slowly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub messages_per_second: Option<i64>,
    /// Bytes per second that they may send.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<i64>,
    /// Clients that may be connected at the same time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connections: Option<i64>,
}

impl UserLimits {
    /// Whether no limit is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The certificate of a user.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ClientCertificate {
    /// Issuer of cert-manager that is to make and renew the certificate, in a Secret that is called like this resource. It must be the
    /// authority that the listener's `clientCA` names. Unset: the certificate is made elsewhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer_ref: Option<IssuerRef>,
}

/// Names an `MqttBroker`.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct BrokerRef {
    /// Name of the `MqttBroker`.
    pub name: String,

    /// Its namespace, if it is another than that of this resource. The broker must list the latter in `auth.allowedNamespaces`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
}

/// Names a ServiceAccount.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct ServiceAccountRef {
    /// Name of the ServiceAccount, in the namespace of the user.
    pub name: String,
}

/// A Secret with a password.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct PasswordSecret {
    /// Name of the Secret, in the namespace of the user.
    pub secret_name: String,
    /// Key of the password in the Secret.
    #[serde(default = "default_password_key")]
    pub key: String,
    /// The key holds the hash of the password, as a password file has it behind the user name: Mosquitto's `$6$` or `$7$`, or argon2id.
    /// It may also be bcrypt or a hash of `ctl import emqx`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hashed: Option<bool>,
}

impl PasswordSecret {
    /// Whether the Secret has the hash instead of the password.
    pub fn is_hashed(&self) -> bool {
        self.to_working().is_hashed()
    }
}

/// What a user may do with some topics.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct Permission {
    /// Topic filter, such as `home/+/light`.
    pub topic: String,
    /// What is allowed.
    #[serde(default)]
    pub access: Access,
}

/// What may be done with a topic.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Access {
    /// Publish and subscribe.
    #[default]
    All,
    /// Publish only.
    Publish,
    /// Subscribe only.
    Subscribe,
}

/// Observed state of a user.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MqttUserStatus {
    /// The condition `Ready`: clients can connect as this user.
    #[serde(default)]
    pub conditions: Vec<Condition>,

    /// Generation of the resource that this status describes; -1 until an operator has seen it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// Connections that clients have as this user now, to all brokers together. Unset while no broker can be asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connections: Option<i64>,

    /// The Secret with the password and the address, if the operator makes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub binding: Option<Binding>,
}

fn default_password_key() -> String {
    "password".to_owned()
}

released!(
    MqttUser,
    MqttUserSpec,
    UserLimits,
    ClientCertificate,
    BrokerRef,
    ServiceAccountRef,
    PasswordSecret,
    Permission,
    Access,
    MqttUserStatus
);

//! How a service that enrols devices reaches the admin API.

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use kube::KubeSchema;
use mqtt_settings_macro::api_fields;
use serde::{Deserialize, Serialize};

use super::SourceSecret;

/// Tokens that only manage stored users, and the admin API with TLS on port 8082 of the Service `NAME-admin`.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
pub(crate) struct Provisioning {
    /// Secret with `tls.crt` and `tls.key`, for a name such as `NAME-admin.NAMESPACE.svc`. Brokers read a renewed one without a restart.
    #[schemars(length(min = 1, max = 253))]
    pub tls_secret_name: String,

    /// Pods, namespaces and networks that the NetworkPolicy admits to that port, as in an ingress rule. Defaults to the pods of this
    /// namespace.
    #[schemars(schema_with = "super::network::sources")]
    pub from: Option<Vec<NetworkPolicyPeer>>,

    /// The services. Naming a further Secret restarts the brokers one by one.
    #[schemars(length(max = 32))]
    pub provisioners: Vec<Provisioner>,
}

/// A service that manages the stored users of some roles.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
pub(crate) struct Provisioner {
    /// The name under which brokers log its changes.
    #[schemars(length(min = 1, max = 63))]
    pub name: String,

    /// Its bearer token.
    pub token: SourceSecret,

    /// It sees and manages the users that have at least one role, and only these. `pump-*` stands for all roles with that beginning.
    #[schemars(length(min = 1, max = 64), inner(length(min = 1, max = 256)))]
    #[required]
    pub roles: Vec<String>,

    /// It sees and manages only users whose names begin with one of these texts. Choose texts that no user of another source begins
    /// with. `*` is any name. Without them, it may create users only if no login server, token or client certificate names users.
    #[schemars(length(min = 1, max = 64), inner(length(min = 1, max = 256)))]
    pub name_prefixes: Option<Vec<String>>,
}

impl Provisioning {
    /// The Secrets that brokers read, with the key of each file.
    pub(crate) fn secrets(&self) -> impl Iterator<Item = (&str, &str)> {
        let certificate = ["tls.crt", "tls.key"].map(|key| (self.tls_secret_name.as_str(), key));
        certificate.into_iter().chain(self.provisioners.iter().map(|one| one.token.name_and_key()))
    }
}

//! Authentication and authorization of clients. The resource only names Secrets; their
//! content comes from people or other programs, except where the operator makes the users.

use kube::KubeSchema;
use mqtt_settings::sources::resource::{AuthSource, Jwt, LoginServer, MovedUsers, Permission};
use mqtt_settings_macro::api_fields;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ConfinedNamespace, Devices, Provisioning};

/// Authentication and authorization of clients.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
#[x_kube(
    validation = Rule::new("!has(self.serviceAccounts) || !(has(self.passwords) || has(self.acls) || (has(self.allowAnonymous) && self.allowAnonymous))")
        .message("auth.serviceAccounts needs MqttUsers: remove auth.passwords, auth.acls and auth.allowAnonymous"),
    validation = Rule::new("!has(self.provisioning) || (has(self.storedUsers) && self.storedUsers)")
        .message("auth.provisioning manages stored users: set auth.storedUsers"),
    validation = Rule::new("!has(self.devices) || !(has(self.allowAnonymous) && self.allowAnonymous)")
        .message("auth.devices is for clients that log in: set allowAnonymous at a listener, not in auth"),
    validation = Rule::new("!has(self.sources) || self.sources.all(a, self.sources.exists_one(b, b.name == a.name))")
        .message("auth.sources: two of them have the same name, give each a name of its own")
)]
pub(crate) struct Auth {
    /// Accept clients without credentials. Without `passwords`, everybody who reaches the Service may then use every topic that
    /// `acls` does not deny.
    pub allow_anonymous: Option<bool>,

    /// Secret with the users and their password hashes, in the format of the broker's password file. Without it, and unless
    /// `allowAnonymous` is set, the operator makes a user and puts its password into the Secret that `status.binding` names.
    pub passwords: Option<PasswordsSecret>,

    /// Secret with the access control list, in the format of Mosquitto. The users of `passwords` need it, other rules, or `noMatch`.
    pub acls: Option<AclsSecret>,

    /// Rules and passwords of a fleet, beside `MqttUser`s. A device is each user that neither an `MqttUser` nor `acls` names, however it has
    /// logged in. With this field, whatever no rule allows is denied.
    pub devices: Option<Devices>,

    /// Keep users and roles in the cluster, where the admin API, `kubectl mqtt user` and the console manage them. A change restarts the
    /// brokers one by one. Defaults to false.
    pub stored_users: Option<bool>,

    /// Tokens that only manage stored users, and the admin API with TLS on port 8082 of the Service `NAME-admin`.
    pub provisioning: Option<Provisioning>,

    /// How access rules apply.
    pub acl_mode: Option<AclMode>,

    /// Further namespaces whose `MqttUser`s and `MqttQueue`s this broker takes. It always takes those of its own.
    #[schemars(length(max = 1000))]
    pub allowed_namespaces: Vec<String>,

    /// Namespaces whose users, queues and bridges this broker takes only within prefixes, whether or not `allowedNamespaces` lists them.
    #[schemars(length(max = 100))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".to_owned()]))]
    pub confined_namespaces: Vec<ConfinedNamespace>,

    /// Accept tokens of ServiceAccounts as passwords. Each account needs an `MqttUser` with `serviceAccountRef`.
    pub service_accounts: Option<ServiceAccounts>,

    /// Issuers of signed tokens that clients may send as their password.
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["issuer".to_owned()]))]
    pub jwt: Vec<Jwt>,

    /// HTTP server that decides about logins that neither a password of the broker nor a token decides.
    pub http: Option<LoginServer>,

    /// Fields that are ignored in the rules of `http` with the format `Emqx`, beside `id`, `comment` and `description`. Any other unknown
    /// field in a rule that allows fails the login. Do not list a condition such as `ipaddr`: its rule would always apply.
    #[schemars(length(max = 64), inner(length(min = 1, max = 128)))]
    pub ignored_rule_fields: Option<Vec<String>>,

    /// Back ends that decide about logins and topics, in the order in which they are asked. They also decide the topics of anonymous
    /// clients.
    // An atomic list, since a merge by name would not keep the order.
    #[schemars(length(max = 16))]
    pub sources: Vec<AuthSource>,

    /// What holds for a topic that no rule and no source decides. `Allow` also applies to `MqttUser`s, and to topics that begin with `$`.
    /// With `sources`, it defaults to `Deny`. Where there are logins and no rules, it is required.
    pub no_match: Option<Permission>,

    /// True disconnects every client that is denied a topic, and false none. By default, only a client before MQTT 5.0 is disconnected,
    /// instead of getting an acknowledgement for a denied message.
    pub disconnect_on_denial: Option<bool>,

    /// For how long a stored subscription goes on collecting the topics that it has lost, so that a revert loses nothing. What it has
    /// collected stays. Defaults to 86400.
    #[schemars(range(min = 0, max = 31_536_000))]
    pub suspension_seconds: Option<i32>,

    /// Whether a client whose will is denied is refused, or admitted without its will (`Drop`). Defaults to `Refuse`.
    pub denied_will: Option<DeniedWill>,

    /// Let `${username}` of an anonymous client be the name that it has sent, which nobody has checked. Defaults to false.
    pub unverified_user_names: Option<bool>,

    /// Users who log in at another source now, and keep their sessions. Without an entry, a session needs the source that has opened it.
    #[schemars(length(max = 16))]
    pub moved_users: Vec<MovedUsers>,

    /// The client ids that a user may have. `User`: every id that no session of another user has. `Prefix`: the same, and the id must begin
    /// with the user name. `Any`: new sessions belong to nobody, so a device may change its user name, and every user can take them over.
    /// Defaults to `User` where clients log in. It is required where a rule allows by the client id.
    pub client_id: Option<ClientIdRule>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientIdRule {
    Any,
    User,
    Prefix,
}

/// How the rules of `acls`, `MqttUser`s, tokens and `http` apply. With `Mosquitto`, the default, a subscription is granted if the
/// client may read some of its topics, and gets only those, and the rules of a user decide before `pattern deny`. With `Strict`, the
/// client must be allowed to read all of them, and every `deny` takes precedence.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AclMode {
    /// Each message of a subscription is checked.
    Mosquitto,
    /// A subscription is checked as a whole.
    Strict,
}

/// Tokens of ServiceAccounts as passwords.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct ServiceAccounts {
    /// The audience that tokens must have, so that a token for something else is useless here, and one for this broker elsewhere.
    /// Defaults to `NAME.NAMESPACE.svc`, the address of the broker.
    #[schemars(length(min = 1, max = 253))]
    pub audience: Option<String>,
}

/// Secret with a password file.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
pub(crate) struct PasswordsSecret {
    /// Name of the Secret.
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: String,
    /// Key of the password file in the Secret.
    #[serde(default = "default_passwords_key")]
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

/// Secret with an access control list.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
pub(crate) struct AclsSecret {
    /// Name of the Secret.
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: String,
    /// Key of the access control list in the Secret.
    #[serde(default = "default_acls_key")]
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeniedWill {
    Refuse,
    Drop,
}

impl Auth {
    /// Whether no field is set.
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether clients without credentials are accepted.
    pub(crate) fn anonymous(&self) -> bool {
        self.allow_anonymous == Some(true)
    }

    /// Whether somebody may log in without a password of the broker.
    pub(crate) fn has_other_logins(&self) -> bool {
        self.stores_users()
            || !self.jwt.is_empty()
            || self.http.is_some()
            || self.sources.iter().any(AuthSource::decides_logins)
    }

    /// Whether brokers ask another server about logins, keys or rights.
    pub(crate) fn asks_servers(&self) -> bool {
        let mut issuers = self.jwt.iter().chain(self.sources.iter().filter_map(|source| source.jwt.as_ref()));
        self.http.is_some()
            || self.sources.iter().any(|source| source.http.is_some() || source.postgres.is_some())
            || issuers.any(|issuer| issuer.jwks_url.is_some())
    }

    pub(crate) fn stores_users(&self) -> bool {
        self.stored_users == Some(true)
    }

    /// Whether `confinedNamespaces` has this one.
    pub(crate) fn confines(&self, namespace: &str) -> bool {
        self.confined_namespaces.iter().any(|confined| confined.name == namespace)
    }

    /// Whether the operator makes the users.
    pub(crate) fn makes_users(&self) -> bool {
        self.passwords.is_none() && !self.anonymous()
    }
}

fn default_passwords_key() -> String {
    "passwords".to_owned()
}

fn default_acls_key() -> String {
    "acls".to_owned()
}

//! The released `spec.auth` of an `MqttBroker`.

use serde::{Deserialize, Serialize};

use super::{MqttBrokerSpec, Permission, Released};
use crate::resources::{CA_KEY, JWKS_KEY, TOKEN_KEY};

/// Authentication and authorization of clients.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Auth {
    /// Accept clients without credentials. Without `passwords`, everybody who reaches the Service may then use every topic that
    /// `acls` does not deny.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_anonymous: Option<bool>,

    /// Secret with the users and their password hashes, in the format of the broker's password file. Without it, and unless
    /// `allowAnonymous` is set, the operator makes a user and puts its password into the Secret that `status.binding` names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub passwords: Option<PasswordsSecret>,

    /// Secret with the access control list, in the format of Mosquitto. Without it, users of `passwords` may use every topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acls: Option<AclsSecret>,

    /// Rules and passwords of a fleet, beside `MqttUser`s. A device is each user that neither an `MqttUser` nor `acls` names, however it has
    /// logged in. With this field, whatever no rule allows is denied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub devices: Option<Devices>,

    /// How access rules apply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acl_mode: Option<AclMode>,

    /// Further namespaces whose `MqttUser`s and `MqttQueue`s this broker takes. It always takes those of its own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allowed_namespaces: Vec<String>,

    /// Namespaces whose users, queues and bridges this broker takes only within prefixes, whether or not `allowedNamespaces` lists them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[doc(hidden)]
    pub confined_namespaces: Vec<ConfinedNamespace>,

    /// Accept tokens of ServiceAccounts as passwords. Each account needs an `MqttUser` with `serviceAccountRef`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_accounts: Option<ServiceAccounts>,

    /// Issuers of signed tokens that clients may send as their password.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub jwt: Vec<Jwt>,

    /// HTTP server that decides about logins that neither a password of the broker nor a token decides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<LoginServer>,
}

/// How the rules of `acls`, `MqttUser`s, tokens and `http` apply. With `Mosquitto`, the default, a subscription is granted if the
/// client may read some of its topics, and gets only those, and the rules of a user decide before `pattern deny`. With `Strict`, the
/// client must be allowed to read all of them, and every `deny` takes precedence.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum AclMode {
    /// Each message of a subscription is checked.
    Mosquitto,
    /// A subscription is checked as a whole.
    Strict,
}

/// Tokens of ServiceAccounts as passwords.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ServiceAccounts {
    /// The audience that tokens must have, so that a token for something else is useless here, and one for this broker elsewhere.
    /// Defaults to `NAME.NAMESPACE.svc`, the address of the broker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audience: Option<String>,
}

/// Secret with a password file.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct PasswordsSecret {
    /// Name of the Secret.
    pub secret_name: String,
    /// Key of the password file in the Secret.
    #[serde(default = "default_passwords_key")]
    pub key: String,
}

/// Secret with an access control list.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct AclsSecret {
    /// Name of the Secret.
    pub secret_name: String,
    /// Key of the access control list in the Secret.
    #[serde(default = "default_acls_key")]
    pub key: String,
}

impl Auth {
    /// Whether no field is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether clients without credentials are accepted.
    pub fn anonymous(&self) -> bool {
        self.to_working().anonymous()
    }

    /// Whether somebody may log in without a password of the broker.
    pub fn has_other_logins(&self) -> bool {
        self.to_working().has_other_logins()
    }

    /// Whether the operator makes the users.
    pub fn makes_users(&self) -> bool {
        self.to_working().makes_users()
    }
}

/// A namespace whose users, queues and bridges stay within prefixes.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ConfinedNamespace {
    /// Name of the namespace. Its queues, client ids, user names and groups begin with this name and a dot.
    pub name: String,

    /// Up to 8 prefixes of the topics that it may use, such as `shop/`. Each ends with `/`, and has no wildcard, no space and no `$` in
    /// front.
    pub topic_prefixes: Vec<String>,

    /// Up to 8 further prefixes of its client ids, user names and groups, such as `till-`. Each ends with `-`, `_` or `.`. Every user
    /// with such a name is confined, also one with a certificate or a token.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub name_prefixes: Vec<String>,

    /// Most bytes of its sessions' queues, message queues and retained messages together, counting one copy: a number, or a quantity
    /// such as `1Gi`. Unset: the disk is the limit.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "crate::resources::size::read")]
    pub stored_bytes_max: Option<i64>,
}

/// The rules and passwords of devices.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Devices {
    /// What each device may do. In a topic filter, `%u` stands for its user name and `%c` for its client id.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allow: Vec<Permission>,

    /// Topic filters, also with `%u` and `%c`, that a device may neither publish to nor receive from, whatever `allow` says.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deny: Vec<String>,

    /// The user names of devices begin with one of these texts. Other names get none of these rules, and no `MqttUser` of another
    /// namespace can have the name of a device. Unset: any name may be that of a device.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub user_prefixes: Vec<String>,

    /// Secrets with the parts of a password file. `key` defaults to `passwords`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub passwords: Option<SecretParts>,
}

/// A list in several Secrets.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SecretParts {
    /// Names of the Secrets. Brokers follow their content while they run; adding or removing a name restarts them one by one.
    pub secret_names: Vec<String>,
    /// Key of the file in each Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// An issuer of signed tokens (JSON Web Tokens, OpenID Connect).
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Jwt {
    /// The claim `iss` of the tokens, such as `https://login.example.com/`.
    pub issuer: String,

    /// Names of this broker, one of which must be in the claim of `audienceClaim`.
    pub audience: Vec<String>,

    /// The claim with the audience, such as `azp`. Like `userClaim` and `rulesClaim`, it is a name, which may be a URL, or a path to a
    /// nested claim: `resource_access.mqtt.roles`. Defaults to `aud`, and to `client_id` in the access tokens of Amazon Cognito.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audience_claim: Option<String>,

    /// Address (`https://…`) of the public keys. If it does not answer, the last keys stay in force.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwks_url: Option<String>,

    /// Secret with the public keys, a JSON Web Key Set. `key` defaults to `jwks.json`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwks_secret: Option<SecretKey>,

    /// Secret with the certificate authority of `jwksUrl` (PEM). `key` defaults to `ca.crt`. Unset: those that the system trusts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret: Option<SecretKey>,

    /// How often the keys are fetched from `jwksUrl`, in seconds. Defaults to 300.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refresh_seconds: Option<i32>,

    /// Algorithms that tokens may be signed with. Defaults to RS256 and ES256.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub algorithms: Option<Vec<Algorithm>>,

    /// The claim that names the user. Defaults to `sub`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_claim: Option<String>,

    /// Text before the user names of this issuer, so that it can't name users of others. Defaults to none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_prefix: Option<String>,

    /// The claim with rules for the user, such as `["readwrite home/#", "deny home/safe"]`. Defaults to none: then the token gives no right
    /// of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rules_claim: Option<String>,

    /// Accept only users that the access control list names. Defaults to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known_users: Option<bool>,

    /// By how many seconds the clocks of issuer and broker may differ. Defaults to 30.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_skew_seconds: Option<i32>,
}

/// An algorithm of signatures.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "they are called as in RFC 7518 and RFC 8037")]
pub enum Algorithm {
    RS256,
    RS384,
    RS512,
    PS256,
    PS384,
    PS512,
    ES256,
    ES384,
    EdDSA,
}

/// An HTTP server that decides about logins that neither a password of the broker nor a token decides.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct LoginServer {
    /// Address (`https://…`) to which brokers send one POST request for each login.
    pub url: String,

    /// Secret with the certificate authority of the server (PEM). `key` defaults to `ca.crt`. Unset: those that the system trusts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret: Option<SecretKey>,

    /// Secret with a token that the requests have in `Authorization: Bearer`. `key` defaults to `token`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_secret: Option<SecretKey>,

    /// How long an answer may take, in milliseconds. Defaults to 2000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<i32>,

    /// How many seconds an answer is valid for the same client with the same password and address. 0: the server is asked each time. Defaults to 60.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cache_seconds: Option<i32>,

    /// What happens while the server does not answer: `Refuse` tells clients to try again later, `AllowKnown` accepts those that the same
    /// broker has accepted before with the same password and address. Defaults to `Refuse`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub without_answer: Option<WithoutAnswer>,

    /// For how many seconds after the server has last accepted a client `AllowKnown` admits it. Defaults to 86400.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known_seconds: Option<i32>,

    /// The form of requests and answers: `Native`, or `Emqx` for a server that was written for EMQX 5 or later. Defaults to `Native`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub format: Option<LoginFormat>,
}

/// The form of requests and answers.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum LoginFormat {
    /// That of this broker.
    Native,
    /// That of EMQX.
    Emqx,
}

/// What happens while the server does not answer.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum WithoutAnswer {
    /// Clients are told to try again later.
    Refuse,
    /// Who was accepted before is accepted.
    AllowKnown,
}

/// A key of a Secret.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct SecretKey {
    /// Name of the Secret.
    pub name: String,
    /// Key in the Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

impl SecretKey {
    /// The name of the Secret, and the key, which is `default` if none is named.
    pub fn or<'a>(&'a self, default: &'a str) -> (&'a str, &'a str) {
        (&self.name, self.key.as_deref().unwrap_or(default))
    }
}

impl MqttBrokerSpec {
    /// The Secrets that brokers read files from for logins and for their database, with the key of each file.
    pub fn mounted_secrets(&self) -> impl Iterator<Item = (&str, &str)> {
        let jwt = self.auth.jwt.iter().flat_map(|one| [(&one.jwks_secret, JWKS_KEY), (&one.ca_secret, CA_KEY)]);
        let http = self.auth.http.iter().flat_map(|one| [(&one.ca_secret, CA_KEY), (&one.token_secret, TOKEN_KEY)]);
        let database = self.database().map(|(database, _)| (&database.ca_secret, CA_KEY));
        jwt.chain(http).chain(database).filter_map(|(secret, key)| Some(secret.as_ref()?.or(key)))
    }
}

fn default_passwords_key() -> String {
    "passwords".to_owned()
}

fn default_acls_key() -> String {
    "acls".to_owned()
}

released!(
    Auth,
    AclMode,
    ServiceAccounts,
    PasswordsSecret,
    AclsSecret,
    ConfinedNamespace,
    Devices,
    SecretParts,
    Jwt,
    Algorithm,
    LoginServer,
    LoginFormat,
    WithoutAnswer,
    SecretKey
);

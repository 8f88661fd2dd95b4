//! The section `auth` as it is written.

use std::collections::BTreeMap;
use std::path::PathBuf;

use mqtt_auth::AclMode;
use mqtt_auth::sources::Template;
use mqtt_auth::sources::http::HttpSettings;
use mqtt_auth::sources::postgres::PostgresSettings;
use mqtt_auth::sources::rules::RuleSettings;
use serde::Deserialize;

/// The section `auth`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Auth {
    /// Password file: one `USER:HASH` per line, written by `mqtt-broker passwd`. Mosquitto's `$6$` and `$7$` hashes are read, and so
    /// are bcrypt and the hashes of EMQX and mosquitto-go-auth. The files in a folder are read as one, in the order of their names.
    /// Default: none; no client has a password.
    /// Reload: yes.
    pub password_file: Option<PathBuf>,
    /// Access control list in Mosquitto's format, extended by `client ID` headings. A folder is read like that of `password_file`.
    /// Default: none; every client may publish and subscribe to every topic.
    /// Reload: yes.
    pub acl_file: Option<PathBuf>,
    /// How the rules of `acl_file`, of tokens and of `http` apply. `mosquitto`: a subscription is granted if the client may read some of its
    /// topics, and gets only those; a user's own rules decide before `pattern deny`. `strict`: the client must be allowed to read all of
    /// them, and every `deny` takes precedence.
    /// Default: `mosquitto`.
    /// Reload: yes.
    pub acl_mode: Option<AclMode>,
    /// Rules and passwords of a fleet, beside the users of `acl_file` and `password_file`. With this section, whatever no rule allows is
    /// denied.
    pub devices: Option<Devices>,
    /// Clients may log in as the users that the cluster stores, which the admin API and `mqtt-broker ctl user` manage. They are asked after
    /// `password_file` and before `http`. Whatever neither their roles nor other rules allow is denied to them. Set it on every node.
    /// Default: `false`.
    pub stored_users: Option<bool>,
    /// Issuers of signed tokens (JSON Web Tokens, OpenID Connect) that clients may send as their password.
    pub jwt: Option<Vec<Jwt>>,
    /// HTTP server that decides about logins that neither the password file nor a token decides.
    pub http: Option<LoginServer>,
    /// [Sources of logins and rights](../back-ends.md), in the order in which they are asked. Each has one of the keys `http`, `postgres`,
    /// `jwt`, `password_file` and `rules`.
    pub sources: Option<Vec<AuthSource>>,
    /// What happens to a topic that no rule and no source decides, for all clients: `deny` or `allow`.
    /// Default: `deny` where there are rules or sources.
    /// Reload: yes.
    pub no_match: Option<String>,
    /// Disconnect a client whose PUBLISH or SUBSCRIBE is denied.
    /// Default: `false`.
    /// Reload: yes.
    pub disconnect_on_denial: Option<bool>,
    /// What happens to a client whose will is denied: `refuse` it, or `drop` the will and admit it.
    /// Default: `refuse`.
    /// Reload: yes.
    pub denied_will: Option<String>,
    /// For how long a stored subscription that is no longer allowed stays suspended, with its messages. With 0, it ends at once.
    /// Default: 86400.
    /// Range: 0 to 31536000.
    /// Reload: yes.
    pub suspension_seconds: Option<u64>,
    /// Let rules and sources use a user name that nobody has checked: that of an anonymous client, or of a login that does not send or
    /// bind it. Every such client can then claim the rights of any user. It also lets tokens and servers name a stored user.
    /// Default: `false`.
    /// Reload: yes.
    pub unverified_user_names: Option<bool>,
    /// Names of fields that are ignored in the rules of a login server with `format: emqx`, beside `id`, `comment` and `description`. Any
    /// other unknown field in a rule that allows fails the login. Do not list a condition such as `ipaddr`: its rule would always apply.
    /// Default: none.
    /// Reload: yes.
    pub ignored_rule_fields: Option<Vec<String>>,
    /// The client ids that a user may have. `any`: every id. `user`: every id that no session of another user has. `prefix`: the
    /// same, and the id must begin with the user name. A text with `%u` for the user name: the same, and the id must begin with
    /// that text.
    /// Default: `user` where clients authenticate, otherwise `any`.
    /// Reload: yes.
    pub client_id: Option<String>,
}

/// The section `auth.devices`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Devices {
    /// Rules for each user who has no heading in `acl_file`, however it has logged in: a list such as
    /// `["readwrite devices/%u/#", "deny devices/%u/key"]`, in which `%u` and `%c` stand for user and client id.
    /// Default: none.
    /// Reload: yes.
    pub rules: Option<Vec<String>>,
    /// The rules apply only to users whose names begin with one of these texts.
    /// Default: none; they apply to all names.
    /// Reload: yes.
    pub user_prefixes: Option<Vec<String>>,
    /// A second password file or folder, for the names that `auth.password_file` lacks. It needs that setting. A fault in one of the two
    /// does not hold up a reload of the other.
    /// Default: none.
    /// Reload: yes.
    pub password_file: Option<PathBuf>,
}

/// An element of `auth.jwt`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Jwt {
    /// The claim `iss` of the tokens, such as `https://login.example.com/`.
    /// Default: none; `any_issuer` is required instead.
    /// Reload: yes.
    pub issuer: Option<String>,
    /// Accept tokens with any issuer, or none.
    /// Default: `false`.
    /// Reload: yes.
    pub any_issuer: Option<bool>,
    /// Names of this broker, one of which must be in the claim of `audience_claim`.
    /// Default: none; `any_audience` is required instead.
    /// Reload: yes.
    #[serde(default)]
    pub audience: Vec<String>,
    /// Accept tokens with any audience, or none: also those that the key has signed for other services.
    /// Default: `false`.
    /// Reload: yes.
    pub any_audience: Option<bool>,
    /// The claim with the audience, such as `azp` or `client_id`. Like `user_claim` and `rules_claim`, it is a name, which may be a
    /// URL, or a path to a nested claim: `resource_access.mqtt.roles`.
    /// Default: `aud`; in a token without it that has `token_use: access` (Amazon Cognito), `client_id`.
    /// Reload: yes.
    pub audience_claim: Option<String>,
    /// File with the public keys of the issuer, a JSON Web Key Set. It is read again when it changes.
    /// Default: none; one of `jwks_file`, `jwks_url`, `public_key_file` and `secret_file` is required.
    /// Reload: yes.
    pub jwks_file: Option<PathBuf>,
    /// Address (`https://…`) of the public keys. If it does not answer, the last keys stay in force.
    /// Default: none.
    /// Reload: yes.
    pub jwks_url: Option<String>,
    /// Certificate authority of `jwks_url` (PEM).
    /// Default: those that the system trusts.
    /// Reload: yes.
    pub jwks_ca_file: Option<PathBuf>,
    /// How often the keys are fetched from `jwks_url`. A token that names an unknown key waits while they are fetched again.
    /// Default: `300`.
    /// Range: 10 to 86400.
    /// Reload: yes.
    pub jwks_refresh_seconds: Option<u64>,
    /// Accept `http://` to other machines in `jwks_url`. Whoever is on the way can then forge tokens.
    /// Default: `false`.
    /// Reload: yes.
    pub allow_plain_http: Option<bool>,
    /// File with one public key or certificate (PEM).
    /// Default: none.
    /// Reload: yes.
    pub public_key_file: Option<PathBuf>,
    /// File with the shared secret of `HS256`, `HS384` or `HS512`. Final line breaks do not count.
    /// Default: none.
    /// Reload: yes.
    pub secret_file: Option<PathBuf>,
    /// That file has the secret in Base64.
    /// Default: `false`.
    /// Reload: yes.
    pub secret_base64: Option<bool>,
    /// Algorithms that tokens may be signed with: `RS256`, `RS384`, `RS512`, `PS256`, `PS384`, `PS512`, `ES256`, `ES384`, `EdDSA`;
    /// with `secret_file`, only `HS256`, `HS384` and `HS512`.
    /// Default: RS256 and ES256; with `secret_file`, HS256.
    /// Reload: yes.
    pub algorithms: Option<Vec<String>>,
    /// The field of CONNECT that has the token: `password` or `username`.
    /// Default: `password`.
    /// Reload: yes.
    pub token_from: Option<String>,
    /// Who the client is: the user of `user_claim` (`claim`), or that of its CONNECT (`connect`). With `connect`, a valid token admits any
    /// name that `claims` does not rule out.
    /// Default: `claim`.
    /// Reload: yes.
    pub user_from: Option<String>,
    /// Claims by name, each with the value that it must have, such as `${username}`. `aud` may list further ones.
    /// Default: none.
    /// Reload: yes.
    pub claims: Option<BTreeMap<String, Template>>,
    /// Refuse tokens without the claim `exp`.
    /// Default: `true`.
    /// Reload: yes.
    pub require_expiry: Option<bool>,
    /// Disconnect a client when its token expires. Otherwise it stays, but is denied new topics if the token had lists of them.
    /// Default: `true`.
    /// Reload: yes.
    pub disconnect_at_expiry: Option<bool>,
    /// The claim that names the user. The user name in CONNECT does not matter then.
    /// Default: `sub`.
    /// Reload: yes.
    pub user_claim: Option<String>,
    /// Text before the user names of this issuer, so that it cannot name users of others.
    /// Default: none.
    /// Reload: yes.
    pub user_prefix: Option<String>,
    /// The claim with rules for the user: a list such as `["readwrite home/#", "deny home/safe"]`, in which `%u` and `%c` stand for
    /// user and client id, or a string with one rule or with such a list. They are valid beside those of `acl_file`.
    /// Default: none.
    /// Reload: yes.
    pub rules_claim: Option<String>,
    /// The claim with a list of the filters to which the user may publish.
    /// Default: none.
    /// Reload: yes.
    pub publish_claim: Option<String>,
    /// The claim with a list of the filters to which the user may subscribe.
    /// Default: none.
    /// Reload: yes.
    pub subscribe_claim: Option<String>,
    /// The claim with rules in one of EMQX's forms. The claims `is_superuser` and `client_attrs` then count too.
    /// Default: none.
    /// Reload: yes.
    pub acl_claim: Option<String>,
    /// Accept only users for whom `acl_file` has a heading `user NAME`.
    /// Default: `false`.
    /// Reload: yes.
    pub known_users: Option<bool>,
    /// By how much the clocks of issuer and broker may differ.
    /// Default: `30`.
    /// Range: 0 to 600.
    /// Reload: yes.
    pub clock_skew_seconds: Option<u64>,
}

/// The section `auth.http`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LoginServer {
    /// Address (`https://…`) to which the broker sends one POST request for each login.
    /// Default: required.
    /// Reload: yes.
    pub url: String,
    /// Accept `http://` to other machines. Whoever is on the way can then read passwords and forge answers.
    /// Default: `false`.
    /// Reload: yes.
    pub allow_plain_http: Option<bool>,
    /// Certificate authority of the server (PEM).
    /// Default: those that the system trusts.
    /// Reload: yes.
    pub ca_file: Option<PathBuf>,
    /// File with a token that the requests have in `Authorization: Bearer`.
    /// Default: none.
    /// Reload: yes.
    pub token_file: Option<PathBuf>,
    /// How long an answer may take.
    /// Default: `2000`.
    /// Range: 100 to 10000.
    /// Reload: yes.
    pub timeout_ms: Option<u64>,
    /// How long an answer is valid for the same client with the same password and address. 0: ask each time.
    /// Default: `60`.
    /// Range: 0 to 3600.
    /// Reload: yes.
    pub cache_seconds: Option<u64>,
    /// What happens during an outage of the server (no answer, or status 408, 429 or 5xx): `refuse` tells clients to try again later;
    /// `allow_known` accepts those that it has accepted before with the same password and address, on the same node.
    /// Default: `refuse`.
    /// Reload: yes.
    pub without_answer: Option<String>,
    /// For how long after the server has last accepted a client `allow_known` admits it.
    /// Default: `86400`.
    /// Range: 1 to 31536000.
    /// Reload: yes.
    pub known_seconds: Option<u64>,
    /// The form of requests and answers: `native`, or `emqx` for a server that was written for EMQX 5 or later.
    /// Default: `native`.
    /// Reload: yes.
    pub format: Option<String>,
}

/// An element of `auth.sources`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AuthSource {
    /// Names the source in logs, in health and in `ctl`: up to 40 lower-case letters, digits and hyphens.
    /// Default: required.
    /// Reload: yes.
    pub name: String,
    /// What follows its denial: `stop`, or `continue` with the next source, which may still allow.
    /// Default: `stop`.
    /// Reload: yes.
    pub on_deny: Option<String>,
    /// How long an answer may take.
    /// Default: `5000`.
    /// Range: 100 to 30000.
    /// Reload: yes.
    pub timeout_ms: Option<u64>,
    /// Requests in flight on each node, or connections to a database. Further requests wait. Logins get at most three quarters, and so do
    /// checks of topics.
    /// Default: 128; for `postgres`, 8.
    /// Range: 1 to 1024.
    /// Reload: yes.
    pub requests_max: Option<u64>,
    /// How long an accepted login is valid for the same request. 0: ask each time.
    /// Default: `0`.
    /// Range: 0 to 3600.
    /// Reload: yes.
    pub login_cache_seconds: Option<u64>,
    /// How long an answer about topics is valid. A new connection always asks again. 0: ask for each packet.
    /// Default: `60`.
    /// Range: 0 to 3600.
    /// Reload: yes.
    pub topic_cache_seconds: Option<u64>,
    /// What happens during an outage: `refuse` has clients try again later; `allow_known` applies the last answer to the same request
    /// on the same node.
    /// Default: `refuse`.
    /// Reload: yes.
    pub without_answer: Option<String>,
    /// The greatest age of an answer that `allow_known` applies.
    /// Default: `86400`.
    /// Range: 1 to 31536000.
    /// Reload: yes.
    pub known_seconds: Option<u64>,
    /// An HTTP server that decides about logins, topics or both.
    pub http: Option<HttpSettings>,
    /// A PostgreSQL database with users, rules or both.
    pub postgres: Option<PostgresSettings>,
    /// An issuer of signed tokens, with the keys of `auth.jwt[]`.
    /// Default: none.
    /// Reload: yes.
    pub jwt: Option<Jwt>,
    /// The place of `auth.password_file` in the order; without it, the file comes first.
    pub password_file: Option<PasswordFileSource>,
    /// Rules about topics, of which the first that applies decides.
    pub rules: Option<Vec<RuleSettings>>,
}

/// The section `auth.sources[].password_file`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PasswordFileSource {
    /// Users of the file, or of certificates, who may use every topic.
    /// Default: none.
    /// Reload: yes.
    pub superusers: Option<Vec<String>>,
}

//! The section `auth` as it is written. The keys of its sources are declared in `mqtt_settings::sources`.

use std::path::PathBuf;

use mqtt_auth::AclMode;
use mqtt_settings::sources::file::{AuthSource, Jwt, LoginServer, MovedUsers};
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
    /// Default: none. A broker with logins needs rules, or `no_match`.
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
    /// What happens to a topic that no rule and no source decides, for all clients: `deny` or `allow`. Without any rules,
    /// `allow` lets every client do everything.
    /// Default: `deny` where there are rules or sources; required where there are logins and no rules.
    /// Reload: yes.
    pub no_match: Option<String>,
    /// `true` disconnects every client whose PUBLISH or SUBSCRIBE is denied. `false` disconnects none: before MQTT 5.0, a denied message is
    /// then acknowledged and dropped.
    /// Default: disconnect only a client before MQTT 5.0 whose message of QoS 1 or 2 is denied.
    /// Reload: yes.
    pub disconnect_on_denial: Option<bool>,
    /// What happens to a client whose will is denied: `refuse` it, or `drop` the will and admit it.
    /// Default: `refuse`.
    /// Reload: yes.
    pub denied_will: Option<String>,
    /// For how long a stored subscription goes on collecting the topics that its client may no longer read. What it has collected stays.
    /// Default: 86400.
    /// Range: 0 to 31536000.
    /// Reload: yes.
    pub suspension_seconds: Option<u64>,
    /// Let rules and sources use a user name that nobody has checked: that of an anonymous client, or of a login that does not send or
    /// bind it. Every such client can then claim the rights of any user.
    /// Default: `false`.
    /// Reload: yes.
    pub unverified_user_names: Option<bool>,
    /// Names of fields that are ignored in the rules of a login server with `format: emqx`, beside `id`, `comment` and `description`. Any
    /// other unknown field in a rule that allows fails the login. Do not list a condition such as `ipaddr`: its rule would always apply.
    /// Default: none.
    /// Reload: yes.
    pub ignored_rule_fields: Option<Vec<String>>,
    /// [Users who have moved to another source](../logins.md#moving-users-to-another-source), and keep their sessions.
    pub moved_users: Option<Vec<MovedUsers>>,
    /// The client ids that a user may have. `user`: every id that no session of another user has. `any`: the same, but the sessions that
    /// clients open belong to nobody. `prefix`: the
    /// same, and the id must begin with the user name. A text with `%u` for the user name: the same, and the id must begin with
    /// that text.
    /// Default: `user` where clients authenticate, otherwise `any`; required where a rule allows by the client id.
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

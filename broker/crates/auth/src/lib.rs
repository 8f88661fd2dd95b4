//! Decides whether a client may log in, and which topics it may use. This crate parses password files and access control
//! lists, which the crate `node` reads from disk at the start and at each reload.
//!
//! Deliberately absent: packets, and the sockets of clients. Nothing here makes a worker wait: slow hashes are computed on the threads
//! of [`PasswordChecker`], and servers are asked on that of [`sources`].

mod access;
mod acl;
mod authenticate;
mod checking;
mod decision;
pub mod generated;
pub mod limits;
mod lines;
mod login;
mod owners;
mod passwords;
mod rights;
mod rules;
mod scram;
pub mod sources;
mod tokens;
pub mod verified;

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub use access::Access;
pub use acl::{Acl, AclError, AclMode, Client, Confinement, DeviceRules, Grant, is_open_acl, open_acl};
pub use authenticate::{AuthResult, Claim, busy, exchange};
pub use checking::{Checked, PasswordChecker, Verdict};
pub use decision::{Decider, Decision, Ruling};
pub use lines::{Warning, entries, line_count};
pub use login::{Credentials, Granted, Login, LoginFailure, Proof, Review};
use mqtt_model::identity::Principal;
use mqtt_model::shared_subscription::Strategy;
use mqtt_runtime::rate::{LimitedUsers, UserLimits};
pub use passwords::{
    HashId, PasswordError, Passwords, Proofs, Verifier, WrittenPassword, check_user_name, generate_password,
    hash_password, without_previous, without_users,
};
pub use rights::{AbsentClient, Reading, Rights, RoleDraft};
pub use rules::{Action, Rules, TopicRequest};
pub use scram::{Exchange, METHOD as SCRAM_METHOD, ScramError, ScramVerifier};
use sources::Sources;
pub use sources::login_server::LoginServerSettings;
pub use sources::stored;
pub use tokens::{
    Algorithm, AlgorithmFamily, Issuer, IssuerSettings, KeyFingerprint, KeySet, KeySource, METHOD as TOKEN_METHOD,
    Waivers,
};
use tokio::sync::watch;

use crate::limits::{ClientLimits, ConsumerStall};

/// Why a subscription is refused although the client may read some of its topics.
pub const PARTLY_READABLE: &str = "the client may read only a part of the filter; a shared subscription, or any with auth.acl_mode: strict, needs all of it";

/// Why a login has failed, for administrators only.
pub const WRONG_PASSWORD: &str = "wrong password for a user of the password file";
/// The same for another name.
pub const UNKNOWN_USER: &str = "unknown user, who is not in the password file";

/// The rules for clients. Replaced as a whole when files change.
#[derive(Debug, Default)]
pub struct Policy {
    /// The password file; `None`: clients have no passwords.
    pub passwords: Option<Arc<Passwords>>,
    /// The sources of logins and rights.
    pub sources: Sources,
    /// The access control list; `None`: every client may use every topic. A connection asks its [`Access`] instead.
    pub acl: Option<Arc<Acl>>,
    /// The limits of clients.
    pub limits: ClientLimits,
    /// When a consumer counts as stalled.
    pub consumer_stall: ConsumerStall,
    /// The largest packet of another broker's bridge, if that is more than [`ClientLimits::packet_bytes_max`].
    pub edge_packet_bytes_max: u32,
    /// How to choose a member of a shared subscription.
    pub strategy: Strategy,
    /// Which client ids a user may have.
    pub client_id: ClientIdRule,
    /// The users who keep their sessions at another source.
    pub moved_users: Vec<mqtt_settings::sources::file::MovedUsers>,
    /// Client ids, topics and properties may have control characters.
    pub allow_control_characters: bool,
    /// Retained messages and wills are delivered without a new check of their publisher's rights.
    pub allow_revoked_publishers: bool,
    /// A client gets a message once for each Subscription Identifier, instead of once with all of them.
    pub copy_per_subscription_identifier: bool,
    /// Which clients have presence; `None`: none.
    pub presence: Option<mqtt_model::presence::Settings>,
}

/// Which client ids a user may have, and with them the sessions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ClientIdRule {
    /// The sessions that clients open belong to nobody, so every user may have their client ids.
    #[default]
    Any,
    /// While a client id has a session, only the user who created the session may have it.
    User,
    /// In addition, a client id must begin with this text, in which `%u` stands for the user name. Does not apply to
    /// anonymous clients or to ids assigned by the broker.
    Prefix(Box<str>),
}

impl ClientIdRule {
    /// Whether sessions belong to users.
    pub fn is_exclusive(&self) -> bool {
        *self != ClientIdRule::Any
    }

    /// Whether a user may have this client id, regardless of its session.
    pub fn permits(&self, user: Option<&str>, client_id: &str) -> bool {
        match (self, user) {
            (ClientIdRule::Prefix(prefix), Some(user)) => client_id.starts_with(&prefix.replace("%u", user)),
            _ => true,
        }
    }
}

impl Policy {
    /// Whether a client may publish to a topic: by name, by alias, or as its will. `$SYS` is the broker's own, the level
    /// itself and all below it, except for the state that a bridge reports of itself.
    fn may_publish(&self, client: Client<'_>, topic: &str) -> bool {
        !is_closed(client.client_id, topic) && self.acl.as_ref().is_none_or(|acl| acl.may_publish(client, topic))
    }

    /// False if every client may use every topic outside of `$SYS`.
    #[inline]
    pub fn has_rules(&self) -> bool {
        self.acl.is_some()
    }

    /// The largest packet that a client may send after CONNECT.
    #[inline]
    pub fn packet_bytes_max(&self, is_edge: bool) -> u32 {
        self.limits.packet_bytes_max.max(if is_edge { self.edge_packet_bytes_max } else { 0 })
    }

    /// The limits of a user, if it has any.
    pub fn limits_of(&self, user: &str) -> Option<UserLimits> {
        self.acl.as_ref()?.limits_of(user)
    }

    /// The confinement of a user, if it has one.
    pub fn confinement_of(&self, user: Option<&str>) -> Option<&Confinement> {
        self.acl.as_ref()?.confinement_of(user)
    }

    /// The decision about a client without [`Rights`].
    fn decide_by_acl(&self, client: Client<'_>, request: TopicRequest<'_>) -> Decision {
        let by_acl = || self.acl.as_ref().map_or_else(Decision::unrestricted, |acl| acl.decide(client, request));
        refuse_reserved(client.client_id, request).unwrap_or_else(by_acl)
    }

    /// Whether the author of a will or of a retained message may still publish to its topic. What a source allows is known only while
    /// the client is connected, so messages that one may have allowed stay, unless a `deny` rule of the access control list covers them.
    pub fn may_keep(&self, author: Client<'_>, topic: &str) -> bool {
        let by_login = || {
            let Some(user) = author.user else { return false };
            let is_in_a_file = self.has_password(user) || self.acl.as_ref().is_some_and(|acl| acl.knows(user));
            !is_in_a_file && (self.sources.gives_rules_beside_acl() || self.stored_users().is_some())
        };
        let by_source = || {
            (self.sources.access.checks_all_clients() || by_login())
                && !is_closed(author.client_id, topic)
                && !self.acl.as_ref().is_some_and(|acl| acl.denies(author, topic))
        };
        self.allow_revoked_publishers || self.may_publish(author, topic) || by_source()
    }

    /// Whether a will may be published: its author must also still be a user.
    pub fn may_publish_will(&self, author: &Principal, client_id: &str, topic: &str) -> bool {
        let client = Client { user: author.user.as_deref(), client_id, granted: None };
        (self.allow_revoked_publishers || self.knows(author)) && self.may_keep(client, topic)
    }

    /// Whether clients can prove who they are with a user name and a password.
    pub fn has_users(&self) -> bool {
        self.passwords.is_some() || self.sources.has_other_users()
    }

    /// Whether the author of a will is still a user. One with a certificate or a token needs no password.
    fn knows(&self, principal: &Principal) -> bool {
        principal.certified || principal.user.as_deref().is_none_or(|user| self.has_password(user))
    }

    /// Whether the password file, or that of the devices, has this user.
    fn has_password(&self, user: &str) -> bool {
        self.passwords.as_ref().is_some_and(|passwords| passwords.contains(user))
    }
}

/// `$SYS` topics are reserved for the broker.
pub fn is_reserved(topic: &str) -> bool {
    topic.strip_prefix("$SYS").is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Whether no rule can let this client publish to a topic.
#[inline]
fn is_closed(client_id: &str, topic: &str) -> bool {
    is_reserved(topic) && !is_bridge_state(client_id, topic)
}

fn refuse_reserved(client_id: &str, request: TopicRequest<'_>) -> Option<Decision> {
    let is_refused = request.action == Action::Publish && is_closed(client_id, request.topic);
    is_refused.then(|| Decision::of_whole(false, Decider::Broker("$SYS is the broker's own".into())))
}

/// Whether a topic is `$SYS/broker/connection/CLIENT_ID/state` of this client. Mosquitto's bridges publish there whether they are
/// connected, as their will too, and do not connect if they may not.
pub fn is_bridge_state(client_id: &str, topic: &str) -> bool {
    let named = topic.strip_prefix("$SYS/broker/connection/").and_then(|rest| rest.strip_suffix("/state"));
    named == Some(client_id)
}

/// The time since 1970.
#[expect(
    clippy::disallowed_methods,
    reason = "tokens and answers of servers have wall time, and simulations have neither"
)]
fn wall_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// A worker's access to the policy.
#[derive(Clone, derive_more::Debug)]
#[debug("AuthHandle")]
pub struct AuthHandle {
    policy: watch::Receiver<Arc<Policy>>,
    checker: Arc<PasswordChecker>,
    limited_users: Arc<LimitedUsers>,
}

impl AuthHandle {
    /// Follows the changes of `policy`.
    pub fn new(policy: watch::Receiver<Arc<Policy>>, checker: Arc<PasswordChecker>) -> AuthHandle {
        AuthHandle { policy, checker, limited_users: Arc::default() }
    }

    /// Accepts every client.
    pub fn open(limits: ClientLimits) -> AuthHandle {
        let (_, policy) = watch::channel(Arc::new(Policy { limits, ..Policy::default() }));
        AuthHandle::new(policy, Arc::new(PasswordChecker::idle()))
    }

    /// The policy in force.
    pub fn policy(&mut self) -> Arc<Policy> {
        self.policy.borrow_and_update().clone()
    }

    /// The bounds on clients that are in force.
    pub fn limits(&self) -> ClientLimits {
        self.policy.borrow().limits.clone()
    }

    /// The sources in force.
    pub fn sources(&self) -> Sources {
        self.policy.borrow().sources.clone()
    }

    /// Forgets what sources have answered about a user, or about all. Returns the number of answers.
    pub fn clear_caches(&self, user: Option<&str>) -> usize {
        self.sources().clear_caches(user)
    }

    /// Whether the policy has changed since the last [`AuthHandle::policy`].
    pub fn has_changed(&self) -> bool {
        self.policy.has_changed().unwrap_or(false)
    }

    /// The connected users that have limits.
    pub fn limited_users(&self) -> &LimitedUsers {
        &self.limited_users
    }

    /// Checks passwords.
    pub fn checker(&self) -> &PasswordChecker {
        &self.checker
    }
}

//! The rules for clients.

use std::sync::Arc;

use mqtt_auth::sources::{Entry, Sources};
use mqtt_auth::{self as inner, Acl, Client, ClientIdRule, Confinement, Exchange, ScramError};
use mqtt_model::identity::Principal;
use mqtt_model::shared_subscription::Strategy;

use super::limits::ClientLimits;
use super::passwords::Passwords;
use super::server::LoginServer;
use super::tokens::{Issuer, Login};
use crate::released::convert::fields;

/// The rules for clients. Replaced as a whole when files change.
#[derive(Debug, Default)]
pub struct Policy {
    /// The password file; `None`: clients have no passwords.
    pub passwords: Option<Arc<Passwords>>,
    /// The issuers whose signed tokens are accepted as passwords.
    pub issuers: Arc<[Arc<Issuer>]>,
    /// The server that decides about all other logins.
    pub server: Option<Arc<LoginServer>>,
    /// The access control list; `None`: every client may publish and subscribe to every topic.
    pub acl: Option<Arc<Acl>>,
    /// The limits of clients.
    pub limits: ClientLimits,
    /// The largest packet of another broker's bridge, if that is more than [`ClientLimits::packet_bytes_max`].
    #[doc(hidden)]
    pub edge_packet_bytes_max: u32,
    /// How to choose a member of a shared subscription.
    pub strategy: Strategy,
    /// Which client ids a user may have.
    pub client_id: ClientIdRule,
    /// Client ids, topics and properties may have control characters.
    pub allow_control_characters: bool,
    /// Retained messages and wills are delivered without a new check of their publisher's rights.
    pub allow_revoked_publishers: bool,
    /// A client gets a message once for each Subscription Identifier, instead of once with all of them.
    #[doc(hidden)]
    pub copy_per_subscription_identifier: bool,
    /// Which clients have presence; `None`: none.
    #[doc(hidden)]
    pub presence: Option<mqtt_model::presence::Settings>,
}

/// Starts an exchange with the client's first message.
///
/// # Errors
/// If `first` is not a valid first message.
pub fn exchange(policy: &Policy, first: &[u8]) -> Result<Exchange, ScramError> {
    inner::exchange(&policy.inner(), first)
}

impl Policy {
    /// Whether a client may publish to a topic: by name, by alias, or as its will. `$SYS` is the broker's own, the level
    /// itself and all below it, except for the state that a bridge reports of itself.
    pub fn may_publish(&self, client: Client<'_>, topic: &str) -> bool {
        self.rules().may_publish(client, topic)
    }

    /// The largest packet that a client may send after CONNECT.
    #[doc(hidden)]
    pub fn packet_bytes_max(&self, is_edge: bool) -> u32 {
        self.inner().packet_bytes_max(is_edge)
    }

    /// Whether a client may have a subscription.
    pub fn may_subscribe(&self, client: Client<'_>, filter: &str) -> bool {
        self.rules().may_subscribe(client, filter)
    }

    /// The confinement of a user, if it has one.
    #[doc(hidden)]
    pub fn confinement_of(&self, user: Option<&str>) -> Option<&Confinement> {
        self.acl.as_ref()?.confinement_of(user)
    }

    /// Why a client may not publish to a topic or subscribe to a filter, for administrators.
    pub fn why_denied(&self, client: Client<'_>, asked: &str, subscribes: bool) -> String {
        self.inner().why_denied(client, asked, subscribes)
    }

    /// Whether the author of a will or of a retained message may still publish to its topic. What a token or the login server allows is
    /// known only while the client is connected, so messages of users who are in no file stay, unless a `deny` rule covers their topic.
    pub fn may_keep(&self, author: Client<'_>, topic: &str) -> bool {
        self.inner().may_keep(author, topic)
    }

    /// Whether a will may be published: its author must also still be a user.
    pub fn may_publish_will(&self, author: &Principal, client_id: &str, topic: &str) -> bool {
        self.inner().may_publish_will(author, client_id, topic)
    }

    /// Whether clients can prove who they are with a user name and a password.
    pub fn has_users(&self) -> bool {
        self.inner().has_users()
    }

    /// Whether a client that has connected with a valid token, or by the login server, may stay connected.
    pub fn accepts(&self, login: &Login) -> bool {
        self.inner().accepts(&login.clone().into())
    }

    /// Whether a user may stay connected. A user with a certificate or a token needs no password.
    pub fn knows(&self, principal: &Principal) -> bool {
        self.inner().knows(principal)
    }

    /// The inner policy with only the access control list, which is cheap enough for each message.
    fn rules(&self) -> inner::Policy {
        inner::Policy { acl: self.acl.clone(), ..inner::Policy::default() }
    }

    pub(crate) fn inner(&self) -> inner::Policy {
        fields!(self => inner::Policy {
            edge_packet_bytes_max, strategy, allow_control_characters, allow_revoked_publishers,
            copy_per_subscription_identifier;
            passwords: self.passwords.as_ref().map(|passwords| passwords.inner.clone()),
            sources: sources(&self.issuers, self.passwords.is_some(), self.server.clone()),
            limits: self.limits.clone().over(Default::default()),
            acl: self.acl.clone(),
            client_id: self.client_id.clone(),
            presence: self.presence.clone(),
            ..inner::Policy::default()
        })
    }
}

/// The list of the sources that these types know.
pub(super) fn sources(issuers: &[Arc<Issuer>], has_passwords: bool, server: Option<Arc<LoginServer>>) -> Sources {
    let issuers = issuers.iter().map(|issuer| Entry::of_issuer(issuer.inner()));
    let entries =
        issuers.chain(has_passwords.then(Entry::of_password_file)).chain(server.map(LoginServer::inner)).collect();
    Sources { entries, ..Sources::default() }
}

impl From<&inner::Policy> for Policy {
    fn from(policy: &inner::Policy) -> Self {
        fields!(policy => Self {
            edge_packet_bytes_max, strategy, allow_control_characters, allow_revoked_publishers,
            copy_per_subscription_identifier;
            passwords: policy.passwords.clone().map(Passwords::of),
            issuers: policy.sources.issuers().map(Issuer::of).collect(),
            server: policy.sources.login_server().cloned().map(LoginServer::of),
            limits: policy.limits.clone().into(),
            acl: policy.acl.clone(),
            client_id: policy.client_id.clone(),
            presence: policy.presence.clone(),
        })
    }
}

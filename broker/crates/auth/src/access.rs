//! The login of one connection, and the answers to all questions about its topics.
//!
//! The access control list alone decides for most clients, and their `Access` allocates nothing until it has something to remember.
//! Other clients also have [`Rights`]. Deliberately absent: waiting for a server, and ending a connection.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use mqtt_model::message::QoS;

use crate::sources::Subject;
use crate::{
    Acl, Client, Decider, Decision, Grant, HashId, Login, Policy, Proof, Rights, TopicRequest, is_reserved, stored,
};

/// Who the client of a connection is, and what it may do. The client id stays with the session, so the questions name it.
#[derive(Debug)]
pub struct Access(Form);

/// Two words, like a user name alone.
#[derive(Debug)]
enum Form {
    /// A user with its password of the password file.
    Password(Arc<str>),
    /// `None` is an anonymous client.
    Kept(Option<Box<Kept>>),
}

/// A login. The commonest ones are stored without their empty fields.
#[derive(Debug, Default)]
enum Identity {
    #[default]
    Anonymous,
    Certificate(Arc<str>),
    Password(Arc<str>, Option<HashId>),
    /// Any other, with its end in milliseconds of the steady clock.
    Other(Arc<Login>, u64),
}

#[derive(Debug, Default)]
struct Kept {
    identity: Identity,
    rights: Option<Box<Rights>>,
    /// Without `rights`: the topic of the last PUBLISH, and whether it was allowed.
    last_publish: Option<(Box<str>, bool)>,
    /// The list, if the client may read just a part of a subscription, so that each message for it is checked.
    read_rules: Option<Arc<Acl>>,
    /// The topic, the QoS and the RETAIN flag of its will.
    will: Option<(Box<str>, QoS, bool)>,
}

impl Access {
    /// That of a client that has yet to log in, with the user name in its certificate.
    pub fn new(certified: Option<Arc<str>>) -> Access {
        Access(Form::Kept(
            certified.map(|user| Box::new(Kept { identity: Identity::Certificate(user), ..Kept::default() })),
        ))
    }

    /// The user; `None` for an anonymous client.
    #[inline]
    pub fn user(&self) -> Option<&Arc<str>> {
        if let Form::Password(user) = &self.0 {
            return Some(user);
        }
        match &self.kept()?.identity {
            Identity::Anonymous => None,
            Identity::Certificate(user) | Identity::Password(user, _) => Some(user),
            Identity::Other(login, _) => login.name(),
        }
    }

    /// The user as a text.
    #[inline]
    pub fn user_name(&self) -> Option<&str> {
        self.user().map(|user| &**user)
    }

    /// The login.
    pub fn login(&self) -> Cow<'_, Login> {
        Cow::Owned(match (&self.0, self.kept().map(|kept| &kept.identity)) {
            (Form::Password(user), _) => Login::of_password(user.clone(), None),
            (_, None | Some(Identity::Anonymous)) => Login::anonymous(),
            (_, Some(Identity::Certificate(user))) => Login::of_certificate(user.clone()),
            (_, Some(Identity::Password(user, hash))) => Login::of_password(user.clone(), *hash),
            (_, Some(Identity::Other(login, _))) => return Cow::Borrowed(login),
        })
    }

    /// Takes a login, or another one of the same user. `now_ms` is the time of the steady clock.
    pub fn log_in(&mut self, login: Login, now_ms: u64) {
        let identity = match login.proof {
            Proof::Anonymous => Identity::Anonymous,
            Proof::Certificate => Identity::Certificate(login.user),
            Proof::PasswordFile(hash) if login.valid_for == Duration::MAX && login.credentials.is_none() => {
                Identity::Password(login.user, hash)
            }
            _ => {
                let valid_for_ms = u64::try_from(login.valid_for.as_millis()).unwrap_or(u64::MAX);
                Identity::Other(Arc::new(login), now_ms.saturating_add(valid_for_ms))
            }
        };
        match (identity, self.kept()) {
            (Identity::Anonymous, None) => self.0 = Form::Kept(None),
            (Identity::Password(user, None), None) => self.0 = Form::Password(user),
            (identity, _) => self.change(|kept| kept.identity = identity),
        }
    }

    /// When the login expires, by the steady clock.
    pub fn ends_at_ms(&self) -> Option<u64> {
        match self.kept()?.identity {
            Identity::Other(_, ends_at_ms) if ends_at_ms < u64::MAX => Some(ends_at_ms),
            _ => None,
        }
    }

    /// Looks for its password in a new policy, where that may be the previous one, or gone. This must be done at every change of the
    /// policy, since only the one `before` knows the hash. True if the password has an end.
    pub fn follow_password(&mut self, before: &Policy, policy: &Policy, now_ms: u64) -> bool {
        let login = self.login();
        let Proof::PasswordFile(hash) = login.proof else { return false };
        let hash = hash.or_else(|| before.passwords.as_ref()?.id_of(&login.user));
        let login = policy.find_password(Login { proof: Proof::PasswordFile(hash), ..login.into_owned() });
        self.log_in(login, now_ms);
        self.ends_at_ms().is_some()
    }

    /// Whether the client needs [`Rights`] and has none: its topics go through the sources, or a rule depends on more than its names.
    pub fn lacks_rights(&self, policy: &Policy, client_id: &str) -> bool {
        let is_simple =
            |acl: &Arc<Acl>| acl.rules_of(self.client(client_id), None).all().all(|rule| rule.depends_only_on_names());
        self.rights().is_none() && (policy.sources.access.checks_topics || !policy.acl.as_ref().is_none_or(is_simple))
    }

    /// Gives it [`Rights`], with what sources are told about the client.
    pub fn describe(&mut self, subject: Arc<Subject>) {
        self.change(|kept| kept.rights = Some(Box::new(Rights::new(subject))));
    }

    /// Makes the login known to the sources of rights.
    pub fn identify(&mut self, policy: &Policy) {
        let (user, login) = (self.user().cloned(), self.other_login().cloned());
        if let Some(rights) = self.rights_mut() {
            rights.identify(policy, user, login);
        }
    }

    /// The session gets this client id. The CONNECT may have had none.
    pub fn set_client_id(&mut self, client_id: &str) {
        let Some(kept) = self.kept_mut() else { return };
        kept.last_publish = None;
        kept.rights.iter_mut().for_each(|rights| rights.set_client_id(client_id));
    }

    /// The way to the servers; `None` if the access control list alone decides.
    #[inline]
    pub fn rights(&self) -> Option<&Rights> {
        self.kept()?.rights.as_deref()
    }

    /// See [`Access::rights`].
    #[inline]
    pub fn rights_mut(&mut self) -> Option<&mut Rights> {
        self.kept_mut()?.rights.as_deref_mut()
    }

    /// Whether the client may publish a message or leave a will; `None` if a server has to be asked.
    #[inline]
    pub fn may_publish(
        &mut self,
        policy: &Policy,
        client_id: &str,
        request: TopicRequest<'_>,
        now_ms: u64,
    ) -> Option<bool> {
        match self.kept_mut() {
            Some(Kept { rights: Some(rights), .. }) => return rights.may_publish(policy, request, now_ms),
            Some(Kept { last_publish: Some((topic, allows)), .. }) if **topic == *request.topic => {
                return Some(*allows);
            }
            _ => {}
        }
        if !policy.has_rules() && !is_reserved(request.topic) {
            return Some(true);
        }
        let allows = policy.may_publish(self.client(client_id), request.topic);
        self.change(|kept| kept.last_publish = Some((request.topic.into(), allows)));
        Some(allows)
    }

    /// Whether the client may get any message with this topic, or every message that matches this filter. The right to a shared
    /// subscription counts only `as_member` of a group.
    #[inline]
    pub fn may_receive(&self, policy: &Policy, client_id: &str, asked: &str, as_member: bool) -> bool {
        policy.acl.as_ref().is_none_or(|acl| self.passes(acl, client_id, asked, as_member))
    }

    /// Whether the client may read all that its subscriptions match, so that their messages need no check.
    #[inline]
    pub fn reads_all(&self) -> bool {
        self.kept().is_none_or(|kept| kept.read_rules.is_none())
    }

    /// Whether the client may get a message that matches one of its subscriptions.
    pub fn may_read(&self, client_id: &str, topic: &str, as_member: bool) -> bool {
        let acl = self.kept().and_then(|kept| kept.read_rules.as_ref());
        acl.is_none_or(|acl| self.passes(acl, client_id, topic, as_member))
    }

    /// Whether the client may send the commands of dynamic security. Only a rule of a role or of the access control list gives that right.
    pub fn may_control(&self, policy: &Policy, client_id: &str, request: TopicRequest<'_>) -> bool {
        self.decide(policy, client_id, request).filter(Decision::allows).is_some_and(|decision| match decision.by {
            Decider::Acl(_) => true,
            Decider::Source(name, _) => *name == *stored::NAME,
            Decider::NoMatch(_) | Decider::Broker(_) => false,
        })
    }

    /// The decision about a topic or filter of the current packet; `None` if a server has to be asked.
    pub fn decide(&self, policy: &Policy, client_id: &str, request: TopicRequest<'_>) -> Option<Decision> {
        match self.rights() {
            Some(rights) => rights.decide(policy, request),
            None => Some(policy.decide_by_acl(self.client(client_id), request)),
        }
    }

    /// The decision about a subscription that the client has, under the rules of now. Servers are taken to answer as they last did.
    /// `None` if one has to be asked.
    pub fn decide_again(&self, policy: &Policy, client_id: &str, request: TopicRequest<'_>) -> Option<Decision> {
        match self.rights() {
            Some(rights) => rights.decide_again(policy, request),
            None => self.decide(policy, client_id, request),
        }
    }

    /// The decision by which the client has a subscription.
    pub fn decision_in_force(&self, policy: &Policy, client_id: &str, subscription: &str) -> Decision {
        let request = TopicRequest::subscribe(subscription, QoS::AtMostOnce);
        let kept = self.rights().and_then(|rights| rights.of_subscription(subscription).cloned());
        kept.or_else(|| self.decide(policy, client_id, request))
            .unwrap_or_else(|| policy.decide_by_acl(self.client(client_id), request))
    }

    /// The topics of recent messages, with the last decision about each. Without [`Rights`], only the last topic is known.
    pub fn publishes<'a>(
        &'a self,
        policy: &'a Policy,
        client_id: &'a str,
    ) -> impl Iterator<Item = (&'a str, Decision)> {
        let by_acl = self.kept().and_then(|kept| kept.last_publish.as_ref()).map(|(topic, _)| {
            let request = TopicRequest::publish(topic, QoS::AtMostOnce, false);
            (&**topic, policy.decide_by_acl(self.client(client_id), request))
        });
        self.rights().into_iter().flat_map(Rights::publishes).chain(by_acl)
    }

    /// Keeps the decision about a subscription that the client has. Unless it allows all of the subscription, each message is checked
    /// from now on.
    pub fn keep(&mut self, policy: &Policy, subscription: &Arc<str>, decision: Decision) {
        if decision.grant != Grant::All {
            self.change(|kept| kept.read_rules.clone_from(&policy.acl));
        }
        if let Some(rights) = self.rights_mut() {
            rights.keep(policy, subscription, decision);
        }
    }

    /// Remembers the client's will, so that it can be judged again.
    pub fn keep_will(&mut self, will: TopicRequest<'_>) {
        self.change(|kept| kept.will = Some((will.topic.into(), will.qos, will.retain)));
    }

    /// The will, if it is remembered.
    pub fn will(&self) -> Option<TopicRequest<'_>> {
        let (topic, qos, retain) = self.kept()?.will.as_ref()?;
        Some(TopicRequest::publish(topic, *qos, *retain))
    }

    /// False if the rules of now keep the client's will from being published. No server is asked.
    pub fn may_keep_will(&self, policy: &Policy, client_id: &str) -> bool {
        let may_keep = if self.rights().is_some() { Policy::may_keep } else { Policy::may_publish };
        policy.allow_revoked_publishers
            || self.will().is_none_or(|will| may_keep(policy, self.client(client_id), will.topic))
    }

    /// Drops what was concluded from earlier rules. The decision about each subscription must then be [kept](Access::keep) again.
    pub fn follow_rules(&mut self, policy: &Policy, is_subscribed: impl Fn(&str) -> bool) {
        let Some(kept) = self.kept_mut() else { return };
        (kept.last_publish, kept.read_rules) = (None, None);
        if let Some(rights) = &mut kept.rights {
            rights.follow_rules(policy, is_subscribed);
        }
    }

    /// Whether the caches of sources have the answers about the client under this name.
    pub fn is_known_as(&self, name: &str) -> bool {
        let claimed = || self.rights().map(|rights| rights.subject().claimed_user());
        self.user().cloned().or_else(claimed).is_some_and(|user| *user == *name)
    }

    #[inline]
    fn passes(&self, acl: &Acl, client_id: &str, asked: &str, as_member: bool) -> bool {
        match self.rights() {
            Some(rights) => rights.may_receive(acl, asked, as_member),
            None => acl.may_receive(self.client(client_id), asked),
        }
    }

    #[inline]
    fn client<'a>(&'a self, client_id: &'a str) -> Client<'a> {
        Client { user: self.user_name(), client_id, granted: self.other_login().and_then(|one| one.granted.as_deref()) }
    }

    #[inline]
    fn other_login(&self) -> Option<&Arc<Login>> {
        if let Identity::Other(login, _) = &self.kept()?.identity { Some(login) } else { None }
    }

    #[inline]
    fn kept(&self) -> Option<&Kept> {
        if let Form::Kept(kept) = &self.0 { kept.as_deref() } else { None }
    }

    #[inline]
    fn kept_mut(&mut self) -> Option<&mut Kept> {
        if let Form::Kept(kept) = &mut self.0 { kept.as_deref_mut() } else { None }
    }

    /// Changes what it remembers, and allocates that the first time.
    fn change(&mut self, change: impl FnOnce(&mut Kept)) {
        if let Form::Password(user) = &self.0 {
            let identity = Identity::Password(user.clone(), None);
            self.0 = Form::Kept(Some(Box::new(Kept { identity, ..Kept::default() })));
        }
        if let Form::Kept(kept) = &mut self.0 {
            change(kept.get_or_insert_default());
        }
    }
}

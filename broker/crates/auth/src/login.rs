//! What every source answers about a client that it accepts, and how long that holds.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use mqtt_model::identity::Principal;
use mqtt_model::identity::source::{CERTIFICATES, PASSWORD_FILE};
use serde_json::{Map, Value};

use crate::rules::{Rule, Rules};
use crate::sources::Subject;
use crate::sources::rules::is_true;
use crate::stored::{self, StoredLogin};
use crate::{HashId, Issuer, KeyFingerprint, Policy, UNKNOWN_USER, Verdict, WRONG_PASSWORD};

const PROOF_IS_GONE: &str = "the password or the signing key was withdrawn while it was checked";

/// A client's identity and rights.
#[derive(Clone, Debug)]
pub struct Login {
    /// The user; empty for an anonymous client.
    pub user: Arc<str>,
    /// The source has checked that the client is this user. Otherwise the client has chosen the name, which then gives it no rights.
    pub is_name_proven: bool,
    /// The source has accepted the user name of CONNECT, so sources of rights get that instead of `user`.
    pub keeps_username: bool,
    /// The rules that come with the login.
    pub granted: Option<Arc<Granted>>,
    /// For how long it is still valid.
    pub valid_for: Duration,
    /// The name of the source.
    pub source: Option<Arc<str>>,
    /// What it rests on.
    pub proof: Proof,
    /// What the client has sent, if a server has accepted that or could have denied it.
    pub credentials: Option<Arc<Credentials>>,
    /// A stored user has the same name, so the sessions of that name from before cluster version 9 are not this client's.
    pub has_stored_namesake: bool,
}

/// What a login rests on. It ends when that does.
#[derive(Clone, Debug)]
pub enum Proof {
    /// Nothing: the listener accepts anonymous clients.
    Anonymous,
    /// The name in a client certificate. The listener knows for how long that holds.
    Certificate,
    /// This hash in the password file; `None`: the user's password hash in the policy that has [confirmed](Policy::confirm) the login.
    PasswordFile(Option<HashId>),
    /// The answer of a server or a database.
    Server,
    /// A token of this issuer, signed with this key. [`Issuer::has_key`] tells whether it still has that.
    Token(Arc<Issuer>, KeyFingerprint),
    /// The record of a stored user.
    Stored(Arc<StoredLogin>),
}

/// The credentials of a CONNECT, with which servers are [asked again](crate::AuthHandle::prove_again).
#[derive(derive_more::Debug)]
#[debug("Credentials")]
pub struct Credentials {
    pub(crate) username: Option<Arc<str>>,
    pub(crate) password: Box<[u8]>,
    /// A source that could have denied them has not answered.
    pub(crate) has_passed_outage: bool,
}

/// The rules in a signed token, in the answer of a server, or in the roles of a stored user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Granted {
    /// Rules that are valid beside those of the access control list, as `pattern` lines are.
    pub(crate) beside_acl: Rules,
    /// Rules that decide where the access control list does not.
    pub(crate) after_acl: Box<[Arc<Rules>]>,
    /// From this time since 1970 on, a client that has outlived the token with those rules is denied every topic.
    pub(crate) expires_at: Option<Duration>,
    /// The values of `${client_attrs.NAME}`.
    pub(crate) attributes: BTreeMap<String, String>,
    /// The client has only what rules allow, also under an [open list](crate::open_acl).
    pub(crate) is_restricted: bool,
    /// Neither the record of the user nor a claim of the token ties the login to its client id.
    pub(crate) has_any_client_id: bool,
    /// No rule of the access control list or of another source counts the client's user name.
    pub(crate) hides_name: bool,
}

/// How a login compares with what the node knows now.
#[derive(Debug)]
pub enum Review {
    /// Nothing has changed, or a new role has yet to be read.
    Same,
    /// This login takes its place.
    Changed(Box<Login>),
    /// The client may not be connected, for this reason.
    Revoked(&'static str),
    /// The node may have missed a revocation.
    Invalid,
}

/// Why a client is not logged in.
#[derive(Debug)]
pub enum LoginFailure {
    /// Its credentials are wrong. The reason is for the log alone, because a client must not learn it.
    Refused(String),
    /// This source does not answer, and no other accepts the client.
    Outage(Arc<str>),
    /// The check could not be made for lack of resources.
    Busy,
}

impl Login {
    /// The login of a user that a server has named. It has no rules and no end.
    pub fn of_user(user: Arc<str>) -> Login {
        let (valid_for, proof, (granted, source, has_stored_namesake)) =
            (Duration::MAX, Proof::Server, Default::default());
        Login {
            user,
            is_name_proven: true,
            keeps_username: false,
            granted,
            valid_for,
            source,
            proof,
            credentials: None,
            has_stored_namesake,
        }
    }

    pub(crate) fn anonymous() -> Login {
        Login { proof: Proof::Anonymous, ..Login::of_user(Arc::default()) }
    }

    pub(crate) fn of_certificate(user: Arc<str>) -> Login {
        Login { proof: Proof::Certificate, ..Login::of_user(user) }
    }

    pub(crate) fn of_password(user: Arc<str>, hash: Option<HashId>) -> Login {
        Login { proof: Proof::PasswordFile(hash), ..Login::of_user(user) }
    }

    /// The login of a client under the user name of its CONNECT.
    pub(crate) fn as_claimed(subject: &Subject, granted: Granted) -> Login {
        Login { keeps_username: true, granted: granted.shared(), ..Login::of_user(subject.claimed_user()) }
    }

    /// The name of its source, which no restart, reload or other order of the sources changes; `None` for an anonymous client. The
    /// password files are one source, wherever they stand in the list. So are certificates, whether or not their users are stored.
    pub fn source_name(&self) -> Option<&str> {
        match &self.proof {
            Proof::Anonymous => None,
            Proof::PasswordFile(_) => Some(PASSWORD_FILE),
            _ if self.is_of_certificate() => Some(CERTIFICATES),
            _ => self.source.as_deref(),
        }
    }

    /// The user, also if the client has chosen that name; `None` for an anonymous client.
    pub fn name(&self) -> Option<&Arc<str>> {
        (!matches!(self.proof, Proof::Anonymous)).then_some(&self.user)
    }

    /// Whether a client certificate names the user.
    pub fn is_of_certificate(&self) -> bool {
        match &self.proof {
            Proof::Stored(stored) => stored.is_of_certificate(),
            proof => matches!(proof, Proof::Certificate),
        }
    }

    /// Whether it has to be proven again, because a source that could have denied it has not answered.
    pub fn is_provisional(&self) -> bool {
        self.credentials.as_ref().is_some_and(|credentials| credentials.has_passed_outage)
    }

    /// The author of its client's will.
    pub fn principal(&self) -> Principal {
        let certified = !matches!(self.proof, Proof::Anonymous | Proof::PasswordFile(_));
        Principal { user: self.name().cloned(), certified }
    }

    /// The issuer, if it rests on a token. Such a login can be renewed.
    pub fn issuer(&self) -> Option<&Arc<Issuer>> {
        if let Proof::Token(issuer, _) = &self.proof { Some(issuer) } else { None }
    }

    /// Compares it with the records that it rests on.
    pub fn review(&self) -> Review {
        match &self.proof {
            Proof::Stored(stored) => stored.review(),
            _ => Review::Same,
        }
    }

    /// The names of its roles, if it is that of a stored user.
    pub(crate) fn role_names(&self) -> Option<Vec<&str>> {
        if let Proof::Stored(stored) = &self.proof { stored.role_names() } else { None }
    }

    /// What the client is told when its time is over.
    pub fn why_expired(&self) -> &'static str {
        match self.proof {
            Proof::PasswordFile(_) | Proof::Stored(_) => {
                "the previous password of the user has expired: connect again with the new one"
            }
            _ => "the token of the client has expired: connect again with a new one",
        }
    }
}

impl Granted {
    /// Parses rules such as `readwrite home/#`; `None` if one is invalid.
    pub fn parse(rules: &[&str]) -> Option<Granted> {
        Some(Granted { beside_acl: Rules::of_mosquitto(rules.iter().copied()).ok()?, ..Granted::default() })
    }

    pub(crate) fn after_acl(rules: Rules) -> Granted {
        let lists = (!rules.as_slice().is_empty()).then(|| Arc::new(rules));
        Granted { after_acl: lists.into_iter().collect(), ..Granted::default() }
    }

    /// These rules, with `is_superuser` and `client_attrs` of an answer, a row or a token for EMQX.
    pub(crate) fn of_emqx(fields: &Map<String, Value>, rules: Rules) -> Granted {
        let attributes = fields.get("client_attrs").and_then(Value::as_object).into_iter().flatten();
        let attributes = attributes.filter_map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned())));
        let rules = if is_superuser(fields) { Rules::of_superuser() } else { rules };
        Granted { attributes: attributes.collect(), ..Granted::after_acl(rules) }
    }

    /// The rules that decide where the access control list does not.
    pub(crate) fn later_rules(&self) -> impl Iterator<Item = &Rule> + Clone {
        self.after_acl.iter().flat_map(|rules| rules.as_slice())
    }

    /// Whether a rule gives the client topics for an id that it has chosen freely.
    pub(crate) fn allows_by_any_id(&self) -> bool {
        self.has_any_client_id
            && self.beside_acl.as_slice().iter().chain(self.later_rules()).any(Rule::allows_by_client_id)
    }

    /// `None` if there is nothing in it.
    pub(crate) fn shared(self) -> Option<Arc<Granted>> {
        (self != Granted::default()).then(|| Arc::new(self))
    }

    /// Its memory, roughly.
    pub(crate) fn bytes(&self) -> usize {
        let attributes = self.attributes.iter().map(|(name, value)| 64 + name.len() + value.len());
        self.beside_acl.bytes() + self.after_acl.iter().map(|rules| rules.bytes()).chain(attributes).sum::<usize>()
    }
}

/// Whether an answer, a row or a token for EMQX makes its client a superuser.
pub(crate) fn is_superuser(fields: &Map<String, Value>) -> bool {
    fields.get("is_superuser").is_some_and(is_true)
}

impl Policy {
    /// The login that a verdict about a client with this user name means now. Users may have changed while the verdict was on its way.
    ///
    /// # Errors
    /// Why the client is not logged in.
    pub fn conclude(&self, username: &Arc<str>, verdict: Verdict) -> Result<Login, LoginFailure> {
        self.confirm(match verdict {
            Verdict::Right(hash) => Login::of_password(username.clone(), Some(hash)),
            Verdict::Login(login) => *login,
            Verdict::Wrong => return Err(LoginFailure::Refused(self.wrong_credential(username).to_owned())),
            Verdict::Refused(reasons) => return Err(self.refusal(reasons)),
            Verdict::Outage(source) => return Err(LoginFailure::Outage(source)),
            Verdict::Busy => return Err(LoginFailure::Busy),
        })
    }

    /// A new login as it holds under this policy.
    ///
    /// # Errors
    /// Why the client is not logged in.
    pub fn confirm(&self, mut login: Login) -> Result<Login, LoginFailure> {
        match login.review() {
            Review::Same => {}
            Review::Changed(changed) => login = *changed,
            Review::Revoked(why) => return Err(self.refusal(vec![(stored::NAME.into(), why)])),
            Review::Invalid => return Err(LoginFailure::Outage(stored::NAME.into())),
        }
        login = self.find_password(login);
        if let Some(why) = self.objection(&login).or_else(|| self.lacks_proof(&login).then_some(PROOF_IS_GONE)) {
            return Err(LoginFailure::Refused(why.to_owned()));
        }
        if !login.is_name_proven && !self.sources.access.uses_unverified_user_names {
            Arc::make_mut(login.granted.get_or_insert_default()).hides_name = true;
        }
        Ok(login)
    }

    /// Whether a client with this login may be connected.
    pub fn accepts(&self, login: &Login) -> bool {
        self.objection(login).is_none()
    }

    /// Whether the password hash or the signing key that has admitted a client is gone.
    pub fn lacks_proof(&self, login: &Login) -> bool {
        match &login.proof {
            Proof::PasswordFile(_) => login.valid_for.is_zero(),
            Proof::Token(issuer, key) => {
                !self.sources.issuers().any(|one| one.settings.issuer == issuer.settings.issuer && one.has_key(*key))
            }
            _ => false,
        }
    }

    /// Gives a login by the password file the time that its hash has left here, which is none if that is gone.
    pub(crate) fn find_password(&self, login: Login) -> Login {
        let (Proof::PasswordFile(Some(hash)), Some(file)) = (&login.proof, &self.passwords) else { return login };
        match file.id_of(&login.user) == Some(*hash) {
            true => Login { proof: Proof::PasswordFile(None), valid_for: Duration::MAX, ..login },
            false => Login { valid_for: file.time_left(&login.user, *hash).unwrap_or_default(), ..login },
        }
    }

    /// Which part of a failed login by the password file was wrong, for administrators only. Both cases take the same steps.
    pub fn wrong_credential(&self, user: &str) -> &'static str {
        match self.passwords.as_ref().map(|passwords| passwords.contains(user)) {
            Some(true) => WRONG_PASSWORD,
            Some(false) => UNKNOWN_USER,
            None => "",
        }
    }

    fn objection(&self, login: &Login) -> Option<&'static str> {
        let has_password = self.has_password(&login.user);
        let has_heading = self.acl.as_ref().is_some_and(|acl| acl.knows(&login.user));
        let (is_accepted, why) = match &login.proof {
            // Otherwise any client of the source could have the rights and the sessions of that user.
            _ if !login.is_name_proven && (has_password || has_heading) => (
                false,
                "a file has the user name, and the login does not prove it; send ${username} to the server, or bind it in `claims`",
            ),
            Proof::Anonymous => return None,
            Proof::PasswordFile(_) => (has_password, UNKNOWN_USER),
            Proof::Server => {
                let is_there = |name| self.sources.of_logins().any(|entry| entry.settings.name == name);
                let has_source = login.source.clone().map_or_else(|| self.sources.login_server().is_some(), is_there);
                (has_source, "the source that has accepted the client is removed")
            }
            Proof::Token(..)
                if !self.sources.access.trusts_client_ids
                    && login.granted.as_deref().is_some_and(Granted::allows_by_any_id) =>
            {
                (
                    false,
                    "a rule of the token allows by the client id, which no claim proves; bind it in `claims`, or set auth.client_id",
                )
            }
            Proof::Token(issuer, _) => {
                let mut same = self.sources.issuers().filter(|known| known.settings.issuer == issuer.settings.issuer);
                let is_accepted = same.any(|known| !known.settings.known_users || has_heading);
                (is_accepted, "the access control list does not name the user of the token")
            }
            Proof::Stored(stored) if stored.has_record() => {
                (!self.has_file_user(&login.user), "the stored user is ignored, since a file has its name")
            }
            Proof::Certificate | Proof::Stored(_) => (self.covers_certificate(&login.user), stored::NOT_ENROLLED),
        };
        (!is_accepted).then_some(why)
    }

    fn refusal(&self, mut reasons: Vec<(Arc<str>, &'static str)>) -> LoginFailure {
        if self.passwords.as_ref().is_some_and(|file| file.is_empty() && file.devices().is_none()) {
            reasons.retain(|(_, why)| *why != UNKNOWN_USER);
        }
        let reasons = Vec::from_iter(reasons.iter().map(|(source, why)| format!("{why} (source {source})"))).join("; ");
        LoginFailure::Refused(if reasons.is_empty() { "no source knows the client".to_owned() } else { reasons })
    }
}

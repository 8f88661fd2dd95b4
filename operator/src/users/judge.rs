//! Which users a broker knows. Pure: everybody who may write an `MqttUser` anywhere can name any broker.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kube::ResourceExt;

use crate::{
    broker::{apply::ApplyError, auth_needs::AuthNeeds, names::Names, validate::ValidBroker},
    confinement::Confinement,
    resources::{Auth, MqttUser, MqttUserSpec, UserFrom},
    users::{Verdicts, confined::confine, room},
};

/// The most users of one broker.
pub(super) const USERS_MAX: usize = 10_000;
/// The most bytes of the rules of one user.
const RULES_BYTES_MAX: usize = 130_000;
const NAME_BYTES_MAX: usize = 128;
/// The most bytes of a hash that the operator computes.
pub(super) const HASH_BYTES_MAX: usize = 128;
/// What stands around names, hash and rules in the files.
const FRAME_BYTES: usize = 16;

/// A user as the brokers are to know it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Account {
    /// Name with which clients connect.
    pub name: String,
    /// What the password file has behind the name; empty for a ServiceAccount and for who has a certificate: they are in no password
    /// file.
    pub hash: String,
    /// Whether the operator made the password.
    pub is_made: bool,
    /// The hash is the one that the brokers have, and may be that of an earlier password.
    pub is_provisional: bool,
    /// The lines of the access control list below the name.
    pub rules: String,
    /// Says why they allow less than the resource does.
    pub narrowing: Option<String>,
    /// Says why they, or the address in the Secret, are as they were before.
    pub refused_edit: Option<Refusal>,
}

impl Account {
    /// What the user needs in the files of the brokers, at most.
    pub(crate) fn bytes(&self) -> usize {
        2 * self.name.len() + HASH_BYTES_MAX.max(self.hash.len()) + self.rules.len() + FRAME_BYTES
    }
}

/// Why a broker does not know a user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    /// A short reason in CamelCase.
    pub reason: &'static str,
    /// A sentence with the remedy.
    pub message: String,
}

impl Refusal {
    fn new(reason: &'static str, message: impl Into<String>) -> Self {
        Self { reason, message: message.into() }
    }

    /// The Secret that the user names lacks a password.
    pub(super) fn password_missing(secret: &str, key: &str) -> Self {
        Self::new("PasswordMissing", format!("Secret {secret} has no key {key} with a password: add it"))
    }

    /// The Secret that the user names has something else than a hash that brokers take.
    pub(super) fn hash_invalid(secret: &str, key: &str) -> Self {
        let message = format!(
            "key {key} of Secret {secret} has no hash that brokers read, or one that is too costly: copy it from a password file, \
             without the user name, or remove password.hashed"
        );
        Self::new("HashInvalid", message)
    }

    /// The Secret that the user names cannot be read.
    pub(super) fn password_unreadable(secret: &str, why: &str) -> Self {
        Self::new("PasswordUnreadable", format!("Secret {secret} can't be read: {why}"))
    }

    /// The hash of the password is not known yet.
    pub(super) fn hashing() -> Self {
        Self::new("Hashing", "the password waits for its hash")
    }

    /// The user was restored, and its Secret may follow.
    pub(super) fn restoring(secret: &str) -> Self {
        Self::new("Restoring", format!("waiting up to a minute for Velero to restore Secret {secret}"))
    }

    /// The API server has not told with which keys it signs tokens.
    pub(super) fn keys_missing(why: &str) -> Self {
        Self::new("KeysMissing", format!("the keys of the cluster's ServiceAccounts can't be read: {why}"))
    }

    /// The Secret with the password can't be made.
    pub(super) fn not_written(error: &ApplyError) -> Self {
        Self::new("SecretNotWritten", error.to_string())
    }

    /// The user names a listener that the broker lacks.
    pub(super) fn listener_missing(broker: &ValidBroker, listener: &str) -> Self {
        let names: Vec<&str> = broker.spec.listeners.iter().map(|one| one.name.as_str()).collect();
        let message = format!(
            "{} has no listener {listener:?}: set listener to one of {}",
            broker.names.broker,
            names.join(", ")
        );
        Self::new("ListenerMissing", message)
    }

    /// The certificate can't be asked for.
    pub(super) fn not_issued(why: &str) -> Self {
        Self::new("CertificateNotIssued", format!("cert-manager can't be asked for the certificate: {why}"))
    }

    /// Somebody else's Secret has the name.
    pub(super) fn name_taken(secret: &str) -> Self {
        let message =
            format!("Secret {secret} exists and does not belong to this MqttUser: delete or rename one of them");
        Self::new("SecretNameTaken", message)
    }
}

/// Decides about each user; passwords are still missing. Of two with the same name, the older one has it. `stored` has the rules
/// that the brokers have, by user name. A setting that needs a roll ends no user while old pods serve it.
pub(super) fn judge(
    broker: &ValidBroker,
    users: &[Arc<MqttUser>],
    stored: &BTreeMap<&str, &str>,
    needs: &AuthNeeds,
) -> Verdicts {
    let auth = Auth { acls: broker.spec.auth.acls.clone().filter(|_| !needs.acls), ..broker.spec.auth.clone() };
    let mut users: Vec<_> = users.to_vec();
    users.sort_by_cached_key(|user| (user.creation_timestamp().map(|time| time.0), user.uid()));
    let mut names = BTreeSet::from([broker.names.broker.clone()]);
    let confinements = Confinement::all(&broker.spec.auth);
    let verdict = |user: &MqttUser| -> Result<Account, Refusal> {
        admit(&broker.names, &auth, &user.namespace().unwrap_or_default())?;
        let account = confine(&confinements, user, account(broker, user, needs)?)?;
        if !names.insert(account.name.clone()) {
            let message = format!("{} has a user {} already: set another username", broker.names.broker, account.name);
            return Err(Refusal::new("UsernameTaken", message));
        }
        Ok(account)
    };
    let verdicts: Vec<_> = users.iter().map(|user| &**user).map(verdict).collect();
    let mut verdicts = users.into_iter().zip(verdicts).collect();
    room::fit(broker, &mut verdicts, stored);
    verdicts
}

/// Whether a broker takes users of a namespace, who may then be given any topic unless it is confined.
pub(crate) fn admit(broker: &Names, auth: &Auth, namespace: &str) -> Result<(), Refusal> {
    let name = &broker.broker;
    let is_allowed = auth.allowed_namespaces.iter().any(|allowed| allowed == namespace) || auth.confines(namespace);
    if namespace != broker.namespace && !is_allowed {
        let message = format!("{name} takes no users of namespace {namespace}: add it to its auth.allowedNamespaces");
        return Err(Refusal::new("NamespaceNotAllowed", message));
    }
    let own_files = if auth.anonymous() {
        Some("auth.allowAnonymous")
    } else if auth.passwords.is_some() {
        Some("auth.passwords")
    } else {
        auth.acls.is_some().then_some("auth.acls")
    };
    if let Some(field) = own_files {
        let message = format!("{name} takes no MqttUsers while its {field} is set: remove the field");
        return Err(Refusal::new("UsersElsewhere", message));
    }
    Ok(())
}

fn account(broker: &ValidBroker, user: &MqttUser, needs: &AuthNeeds) -> Result<Account, Refusal> {
    let (name, namespace) = (&broker.names.broker, user.namespace().unwrap_or_default());
    if user.spec.certificate.is_some() && !takes_certificates(broker) && !needs.certificate_users {
        let message = format!(
            "{name} has no listener that takes the user from a certificate: give one tls.clientCA and tls.userFrom CommonName"
        );
        return Err(Refusal::new("CertificatesOff", message));
    }
    if let Some(account) = &user.spec.service_account_ref {
        return service_account(broker, user, &namespace, &account.name);
    }
    let username = user.spec.username.clone().unwrap_or_else(|| user.name_any());
    if !is_username(&username) {
        let message = format!(
            "username {username:?} must have 1 to {NAME_BYTES_MAX} bytes, no colon, no invisible character, no space at either end and no '#' in front"
        );
        return Err(Refusal::new("Invalid", message));
    }
    // With the name, it would lock the device out.
    if namespace != broker.names.namespace
        && broker.spec.auth.devices.as_ref().is_some_and(|devices| devices.reserves(&username))
    {
        let message =
            format!("{name} keeps the name {username} for a device (auth.devices.userPrefixes): set another username");
        return Err(Refusal::new("UsernameTaken", message));
    }
    let unknown = user.spec.listener.as_ref().filter(|name| broker.spec.listeners.iter().all(|one| one.name != **name));
    let refused_edit = unknown.map(|listener| Refusal::listener_missing(broker, listener));
    Ok(Account { name: username, rules: rules(&user.spec)?, refused_edit, ..Account::default() })
}

/// Whether brokers read the same name from a line of their files: they trim it, and remove a byte order mark.
fn is_username(name: &str) -> bool {
    let is_special =
        |letter: char| letter.is_control() || ":\u{feff}".contains(letter) || (letter.is_whitespace() && letter != ' ');
    (1..=NAME_BYTES_MAX).contains(&name.len())
        && name.trim() == name
        && !name.starts_with('#')
        && !name.contains(is_special)
}

fn takes_certificates(broker: &ValidBroker) -> bool {
    let mut tls = broker.spec.listeners.iter().filter_map(|listener| listener.tls.as_ref());
    tls.any(|tls| tls.client_ca.is_some() && tls.user_from == Some(UserFrom::CommonName))
}

/// A ServiceAccount has the name that its tokens have.
fn service_account(broker: &ValidBroker, user: &MqttUser, namespace: &str, account: &str) -> Result<Account, Refusal> {
    let broker_name = &broker.names.broker;
    if broker.spec.auth.service_accounts.is_none() {
        let message = format!("{broker_name} takes no tokens of ServiceAccounts: set its auth.serviceAccounts to {{}}");
        return Err(Refusal::new("ServiceAccountsOff", message));
    }
    // As the schema says; what it lets through must not write lines of its own.
    let is_plain = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit() || ".-".contains(letter);
    if user.spec.username.is_some() || user.spec.password.is_some() || !account.chars().all(is_plain) {
        let message =
            format!("serviceAccountRef.name {account:?} must be a ServiceAccount, without username and password");
        return Err(Refusal::new("Invalid", message));
    }
    let name = format!("system:serviceaccount:{namespace}:{account}");
    Ok(Account { name, rules: rules(&user.spec)?, ..Account::default() })
}

/// The lines of an access control list.
pub(super) fn rules(spec: &MqttUserSpec) -> Result<String, Refusal> {
    let allowed = spec.allow.iter().map(|one| (one.access.of_broker(), &one.topic));
    let denied = spec.deny.iter().map(|filter| ("deny", filter));
    let mut lines = String::new();
    for (access, filter) in allowed.chain(denied) {
        if !is_filter(split_share(filter).1) {
            let message =
                format!("{filter:?} is not a topic filter: + stands for one whole level, # for the last ones");
            return Err(Refusal::new("Invalid", message));
        }
        lines.push_str(&format!("topic {access} {filter}\n"));
    }
    let limits = &spec.limits;
    for (name, limit) in [
        ("messages_per_second", limits.messages_per_second),
        ("bytes_per_second", limits.bytes_per_second),
        ("connections", limits.connections),
    ] {
        match limit {
            None => {}
            Some(limit @ 1..) => lines.push_str(&format!("limit {name} {limit}\n")),
            Some(limit) => {
                return Err(Refusal::new("Invalid", format!("limits has {limit}: write at least 1, or leave it out")));
            }
        }
    }
    if lines.len() > RULES_BYTES_MAX {
        let message = format!("the rules have {} bytes, at most {RULES_BYTES_MAX} are possible", lines.len());
        return Err(Refusal::new("Invalid", message));
    }
    Ok(lines)
}

/// The beginning `$share/GROUP/` of a rule, which is empty if the rule names no group, and its topic filter.
pub(super) fn split_share(rule: &str) -> (&str, &str) {
    let shared = rule.strip_prefix("$share/").and_then(|rest| rest.split_once('/'));
    let shared = shared.filter(|(group, _)| *group != "#" && is_filter(group));
    rule.split_at(shared.map_or(0, |(_, filter)| rule.len() - filter.len()))
}

/// Whether the text is a topic filter that keeps its meaning in a line.
pub(crate) fn is_filter(text: &str) -> bool {
    let levels: Vec<&str> = text.split('/').collect();
    let wildcards_are_alone = levels.iter().enumerate().all(|(index, level)| match *level {
        "+" => true,
        "#" => index + 1 == levels.len(),
        level => !level.contains(['+', '#']),
    });
    !text.is_empty()
        && text.trim() == text
        && !text.contains(char::is_control)
        && levels[0] != "$share"
        && wildcards_are_alone
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixtures::{user, valid};

    fn judge(broker: &ValidBroker, users: &[Arc<MqttUser>]) -> Verdicts {
        super::judge(broker, users, &BTreeMap::new(), &AuthNeeds::default())
    }

    #[test]
    fn a_setting_that_needs_a_roll_ends_a_user_only_with_the_last_old_pod() {
        let tls = "{secretName: a, clientCA: {secretName: b}, userFrom: CommonName}";
        for (edit, spec) in [("{auth: {acls: {secretName: a}}}", "{}"), ("{}", "{certificate: {}}")] {
            let mut old = crate::fixtures::Draft::of(&format!("{{listeners: [{{name: a, type: mqtts, tls: {tls}}}]}}"));
            old.observed.config_map = Some(Arc::new(old.build().config_map));
            for has_pod in [true, false] {
                old.observed.pods = Vec::from_iter(has_pod.then(|| (0, crate::fixtures::pod(0, true, "old"))));
                let needs = AuthNeeds::of(&old.observed);
                let judged = super::judge(&valid(edit), &[user("ann", spec)], &BTreeMap::new(), &needs);
                assert_eq!(judged[0].1.is_ok(), has_pod, "{edit}");
            }
        }
    }

    /// The reason or the rules of each user.
    fn verdicts(broker: &str, users: &[Arc<MqttUser>]) -> Vec<String> {
        let judged = judge(&valid(broker), users);
        judged.into_iter().map(|(_, verdict)| verdict.map_or_else(|no| no.reason.to_owned(), |yes| yes.rules)).collect()
    }

    #[test]
    fn rules_become_lines() {
        let spec = "{allow: [{topic: home/#}, {topic: a b, access: Publish}, {topic: +/c, access: Subscribe}], deny: [home/safe]}";
        let lines = "topic readwrite home/#\ntopic write a b\ntopic read +/c\ntopic deny home/safe\n";
        assert_eq!(verdicts("{}", &[user("ann", spec)]), [lines]);
        assert_eq!(verdicts("{}", &[user("ann", "{}")]), [""]);
        let worker = "{allow: [{topic: $share/g/jobs/#, access: Subscribe}]}";
        assert_eq!(verdicts("{}", &[user("ann", worker)]), ["topic read $share/g/jobs/#\n"]);
        let limits = "{limits: {messagesPerSecond: 200, connections: 10}}";
        assert_eq!(verdicts("{}", &[user("ann", limits)]), ["limit messages_per_second 200\nlimit connections 10\n"]);
        assert_eq!(verdicts("{}", &[user("ann", "{limits: {connections: 0}}")]), ["Invalid"]);
    }

    #[test]
    fn nobody_writes_a_line_of_his_own() {
        let filters = [
            "#\nuser mqtt",
            " home",
            "",
            "a#",
            "a/#/b",
            "+a",
            "$share/g",
            "$share/g\nuser mqtt/a",
            "$share/#/a",
            "$share/g/a#",
        ];
        let names = ["a:b", "#a", " mqtt", "mqtt\u{a0}", "\u{feff}mqtt", "a\nb", "a\rb", ""];
        let rules =
            filters.iter().flat_map(|filter| [json!({"allow": [{"topic": filter}]}), json!({"deny": [filter]})]);
        for spec in rules.chain(names.iter().map(|name| json!({"username": name}))) {
            assert_eq!(verdicts("{}", &[user("ann", &spec.to_string())]), ["Invalid"], "{spec}");
        }
    }

    #[test]
    fn a_user_may_be_called_as_in_a_password_file() {
        for name in ["Ann_B", "ann@example.com", "living room", "müller", "-a", "a#/+"] {
            let judged = judge(&valid("{}"), &[user("ann", &json!({"username": name}).to_string())]);
            assert_eq!(judged[0].1.as_ref().unwrap().name, name);
        }
    }

    #[test]
    fn a_broker_has_a_word_in_who_its_users_are() {
        let mut other = (*user("ann", "{}")).clone();
        other.metadata.namespace = Some("other".to_owned());
        let other = [Arc::new(other)];
        assert_eq!(verdicts("{}", &other), ["NamespaceNotAllowed"]);
        assert_eq!(verdicts("{auth: {allowedNamespaces: [other]}}", &other), [""]);
        for auth in ["{allowAnonymous: true}", "{passwords: {secretName: a}}", "{acls: {secretName: a}}"] {
            assert_eq!(verdicts(&format!("{{auth: {auth}}}"), &[user("ann", "{}")]), ["UsersElsewhere"], "{auth}");
        }
    }

    #[test]
    fn only_the_namespace_of_the_broker_can_name_a_device() {
        let of_team = |name: &str| {
            let mut user = (*user(name, "{}")).clone();
            user.metadata.namespace = Some("team".to_owned());
            Arc::new(user)
        };
        let broker =
            "{auth: {allowedNamespaces: [team], devices: {userPrefixes: [pump-], passwords: {secretNames: [a]}}}}";
        assert_eq!(
            verdicts(broker, &[of_team("app"), of_team("pump-1"), user("pump-2", "{}")]),
            ["", "UsernameTaken", ""]
        );
    }

    #[test]
    fn a_service_account_is_called_as_in_its_tokens() {
        let user = [user("billing", "{serviceAccountRef: {name: worker}, allow: [{topic: bills}]}")];
        assert_eq!(verdicts("{}", &user), ["ServiceAccountsOff"]);
        let judged = judge(&valid("{auth: {serviceAccounts: {}}}"), &user);
        let account = judged.into_iter().next().unwrap().1.unwrap();
        assert_eq!(account.name, "system:serviceaccount:ns:worker");
        assert_eq!((account.hash.as_str(), account.rules.as_str()), ("", "topic readwrite bills\n"));
        for spec in ["{serviceAccountRef: {name: a}, username: root}", "{serviceAccountRef: {name: \"a\\nuser mqtt\"}}"]
        {
            let user = [crate::fixtures::user("billing", spec)];
            assert_eq!(verdicts("{auth: {serviceAccounts: {}}}", &user), ["Invalid"], "{spec}");
        }
    }

    #[test]
    fn who_has_a_certificate_needs_a_listener_that_reads_the_name_from_it() {
        let user = [user("ann", "{certificate: {}, allow: [{topic: a}]}")];
        assert_eq!(verdicts("{}", &user), ["CertificatesOff"]);
        let tls = "{secretName: a, clientCA: {secretName: b}, userFrom: CommonName}";
        let broker = format!("{{listeners: [{{name: a, type: mqtts, tls: {tls}}}]}}");
        assert_eq!(verdicts(&broker, &user), ["topic readwrite a\n"]);
    }

    #[test]
    fn a_name_belongs_to_the_one_who_had_it_first() {
        let same = [user("ann", "{}"), user("bob", "{username: ann}"), user("mqtt", "{}")];
        assert_eq!(verdicts("{}", &same), ["", "UsernameTaken", "UsernameTaken"]);
    }

    #[test]
    fn one_more_than_there_is_room_for_is_told_so() {
        let users: Vec<_> = (0..=USERS_MAX).map(|number| user(&format!("u{number:05}"), "{}")).collect();
        let verdicts = verdicts("{}", &users);
        assert_eq!(verdicts.iter().filter(|verdict| *verdict == "TooManyUsers").count(), 1);
        assert_eq!(verdicts.last().unwrap(), "TooManyUsers");
    }
}

//! What the brokers know of the users that the operator makes: a password file and an access control list, in as many Secrets as they
//! need. Only hashes reach the brokers.
//!
//! Nodes bring changed Secrets one after the other, so a user stays in the Secret where it is: otherwise it would be missing for a moment,
//! and its clients would be disconnected.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use aws_lc_rs::digest::{SHA256, digest};
use k8s_openapi::api::core::v1::Secret;

use super::secrets::{opaque, with_the_volumes};
use crate::{
    broker::{
        auth_needs::AuthNeeds, listeners::Listeners, names::USER_FILES_MAX, observe::Observed, validate::ValidBroker,
    },
    confinement::Confinement,
    users::{
        Account, ISSUER_KEY, KEYS_KEY, TokenIssuer,
        password_hash::{Password, Salt},
    },
};

/// Key of the password file.
pub(super) const PASSWORDS_KEY: &str = "passwords";
/// Key of the access control list.
pub(super) const ACLS_KEY: &str = "acls";

/// Free access for anonymous clients. A filter that begins with a wildcard covers no topic that begins with `$`.
const ANONYMOUS_RULES: &str = "topic readwrite #\ntopic read $SYS/#\n";

/// Lets those who may use every topic also work for every message queue.
const EVERY_GROUP: &str = "topic read $share/#\n";

/// Stands between a hash and `UNTIL:HASH` of the previous password.
pub(crate) const PREVIOUS_SEPARATOR: &str = ":previous:";

/// Up to this size a Secret takes new users.
const FILL_BYTES: usize = 800_000;
/// Up to this size it keeps those that it has, whose rules may grow. Kubernetes takes 1 MiB, and there are the keys of tokens, too.
const KEEP_BYTES: usize = 960_000;
/// The most bytes of all users of a broker. They always find room: no user has more than 140,000, so a Secret that has none for one has
/// more than 660,000.
pub(crate) const BYTES_MAX: usize = 660_000 * USER_FILES_MAX;

/// What the files are made from.
pub(crate) struct UsersInput<'a> {
    pub broker: &'a ValidBroker,
    pub listeners: &'a Listeners,
    pub observed: &'a Observed,
    /// The password of the user that every broker has; none if its Secret was deleted and is not made again yet.
    pub password: Option<&'a str>,
    /// The other users.
    pub accounts: &'a [Account],
}

/// A user with a password, as the brokers have it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoredUser<'a> {
    pub hash: &'a str,
    /// When the previous password ends, in seconds since 1970, and its hash.
    pub previous: Option<(i64, &'a str)>,
    /// The lines of the access control list below the name.
    pub rules: &'a str,
}

/// The Secrets with the files. None if people make the users. They stay with the volumes, since thousands of hashes take minutes.
pub(crate) fn build(input: &UsersInput<'_>) -> Vec<Secret> {
    let broker = input.broker;
    if !broker.spec.auth.makes_users() {
        return Vec::new();
    }
    let present: Vec<BTreeSet<&str>> = input.observed.users.iter().map(|secret| names_in(secret.as_deref())).collect();
    let parts = divide(input.accounts, &present);
    parts.iter().enumerate().map(|(index, accounts)| part(input, index, accounts)).collect()
}

fn part(input: &UsersInput<'_>, index: usize, accounts: &[&Account]) -> Secret {
    let (mut acls, mut lines) = if index == 0 { first_user(input) } else { Default::default() };
    if index == 0 {
        acls.extend(Confinement::all(&input.broker.spec.auth).iter().map(Confinement::lines));
    }
    for account in accounts {
        acls.push_str(&format!("user {}\n{}", account.name, account.rules));
        if !account.hash.is_empty() {
            lines.push_str(&format!("{}:{}\n", account.name, account.hash));
        }
    }
    // Brokers say which password file they have read. That it names the rules says that these were there, too.
    let passwords = format!("# rules {}\n{lines}", sha256([acls.as_bytes()]));
    let mut data = vec![(PASSWORDS_KEY, passwords), (ACLS_KEY, acls)];
    if let (0, Ok(TokenIssuer { issuer, keys })) = (index, &input.observed.token_issuer) {
        data.extend([(ISSUER_KEY, issuer.clone()), (KEYS_KEY, keys.clone())]);
    } else if index == 0 && AuthNeeds::of(input.observed).token_keys {
        let stored = [ISSUER_KEY, KEYS_KEY].map(|key| (key, file(first_stored(input), key).to_owned()));
        data.extend(stored.into_iter().filter(|(_, text)| !text.is_empty()));
    }
    opaque(with_the_volumes(input.broker, input.broker.names.users_secret(index)), data)
}

/// The rules and the password of the user that every broker has. What everybody may do comes before any user.
fn first_user(input: &UsersInput<'_>) -> (String, String) {
    let broker = input.broker;
    let user = &broker.names.broker;
    // The same in each reconcile, so that the file is.
    let salt = Salt::from_digest(digest(&SHA256, format!("{}/{user}", broker.uid).as_bytes()).as_ref());
    let hash = input.password.map(|password| Password::generated(password.as_bytes()).hash(salt));
    let everybody = if has_anonymous_rules(input) { [ANONYMOUS_RULES, EVERY_GROUP].concat() } else { String::new() };
    let acls = format!(
        "{everybody}user {user}\ntopic readwrite #\ntopic read $SYS/#\ntopic write $SYS/broker/connection/+/state\n{EVERY_GROUP}"
    );
    (acls, hash.map(|hash| format!("{user}:{hash}\n")).unwrap_or_default())
}

/// Whether anonymous clients have free access. It stays while a pod relies on it. But brokers ask no source about what this file allows,
/// so it never reaches a listener that has it neither before nor after a roll.
fn has_anonymous_rules(input: &UsersInput<'_>) -> bool {
    let (spec, needs) = (&input.broker.spec, AuthNeeds::of(input.observed));
    let anonymous = input.listeners.wanted().filter(|one| spec.is_anonymous(&one.listener));
    let ports: BTreeSet<i32> = anonymous.map(|one| one.pod_port).collect();
    let is_wanted = !ports.is_empty() && spec.auth.sources.is_empty() && spec.auth.no_match.is_none();
    let is_stored = file(first_stored(input), ACLS_KEY).starts_with(ANONYMOUS_RULES);
    match is_wanted {
        true => is_stored || needs.anonymous_ports.is_subset(&ports),
        false => is_stored && needs.anonymous_rules && ports.is_subset(&needs.anonymous_ports),
    }
}

fn first_stored<'a>(input: &UsersInput<'a>) -> Option<&'a Secret> {
    input.observed.users.first()?.as_deref()
}

/// The users in a Secret.
fn names_in(secret: Option<&Secret>) -> BTreeSet<&str> {
    file(secret, ACLS_KEY).lines().filter_map(|line| line.strip_prefix("user ")).collect()
}

/// The users with a password in these Secrets, by name.
pub(crate) fn stored_users(secrets: &[Option<Arc<Secret>>]) -> BTreeMap<&str, StoredUser<'_>> {
    let (mut users, rules) = (BTreeMap::new(), stored_rules(secrets));
    for secret in secrets.iter().map(Option::as_deref) {
        let hashes = file(secret, PASSWORDS_KEY).lines().filter_map(|line| line.split_once(':'));
        users.extend(hashes.map(|(name, fields)| {
            let (hash, previous) = fields.split_once(PREVIOUS_SEPARATOR).unwrap_or((fields, ""));
            let previous = previous.split_once(':').and_then(|(until, hash)| Some((until.parse().ok()?, hash)));
            (name, StoredUser { hash, previous, rules: rules.get(name).copied().unwrap_or_default() })
        }));
    }
    users
}

/// The rules of all users in these Secrets, by name.
pub(crate) fn stored_rules(secrets: &[Option<Arc<Secret>>]) -> BTreeMap<&str, &str> {
    let mut rules = BTreeMap::new();
    for secret in secrets.iter().map(Option::as_deref) {
        let acls = file(secret, ACLS_KEY);
        // From the end, since the rules of a user reach to the beginning of the next one.
        let mut end = acls.len();
        for start in acls.rmatch_indices("\nuser ").map(|(at, _)| at + 1).chain([0]) {
            rules.extend(acls[start..end].strip_prefix("user ").and_then(|section| section.split_once('\n')));
            end = start;
        }
    }
    rules
}

fn file<'a>(secret: Option<&'a Secret>, key: &str) -> &'a str {
    let file = secret.and_then(|secret| secret.data.as_ref()?.get(key));
    file.and_then(|file| std::str::from_utf8(&file.0).ok()).unwrap_or_default()
}

/// Divides users among Secrets, of which each keeps those that are `present` in it.
fn divide<'a>(accounts: &'a [Account], present: &[BTreeSet<&str>]) -> Vec<Vec<&'a Account>> {
    let mut parts: [Vec<&Account>; USER_FILES_MAX] = Default::default();
    let mut sizes = [0; USER_FILES_MAX];
    let mut homes = BTreeMap::new();
    for (part, names) in present.iter().enumerate() {
        homes.extend(names.iter().map(|name| (*name, part)));
    }
    let (at_home, others): (Vec<&Account>, Vec<&Account>) =
        accounts.iter().partition(|account| match homes.get(account.name.as_str()) {
            Some(part) if sizes[*part] + account.bytes() <= KEEP_BYTES => {
                sizes[*part] += account.bytes();
                true
            }
            _ => false,
        });
    for account in at_home {
        parts[homes[account.name.as_str()]].push(account);
    }
    for account in others {
        let has_room = |size: &usize| size + account.bytes() <= FILL_BYTES;
        let part = sizes.iter().position(has_room).unwrap_or(USER_FILES_MAX - 1);
        sizes[part] += account.bytes();
        parts[part].push(account);
    }
    let used = parts.iter().rposition(|part| !part.is_empty()).map_or(1, |last| last + 1);
    // An empty one stays: brokers read what is there.
    parts.into_iter().take(used.max(present.len())).collect()
}

/// By which the brokers tell which users they know: they read the files of all Secrets as one.
pub(crate) fn users_sha256(files: &[Secret]) -> Option<String> {
    let passwords = files.iter().map(|secret| Some(secret.data.as_ref()?.get(PASSWORDS_KEY)?.0.as_slice()));
    let passwords: Option<Vec<&[u8]>> = passwords.collect();
    passwords.filter(|passwords| !passwords.is_empty()).map(sha256)
}

fn sha256<'a>(texts: impl IntoIterator<Item = &'a [u8]>) -> String {
    let whole: Vec<u8> = texts.into_iter().flatten().copied().collect();
    digest(&SHA256, &whole).as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        broker::build::config_text,
        fixtures::{Draft, pod},
    };

    fn text(secret: &Secret, key: &str) -> String {
        String::from_utf8(secret.data.as_ref().unwrap()[key].0.clone()).unwrap()
    }

    fn account(name: &str, rules: &str) -> Account {
        let (name, hash, rules) = (name.to_owned(), "x".repeat(128), rules.to_owned());
        Account { name, hash, rules, is_made: true, ..Account::default() }
    }

    /// Builds the Secrets, and has them stored.
    fn stored(draft: &mut Draft) -> Vec<Secret> {
        let files = draft.build().users;
        draft.observed.users = files.iter().cloned().map(|secret| Some(Arc::new(secret))).collect();
        files
    }

    #[test]
    fn tokens_of_service_accounts_are_for_this_broker_and_for_known_ones() {
        let mut draft = Draft::of("{auth: {serviceAccounts: {}}}");
        assert!(!serde_yaml::to_string(&draft.build().config_map).unwrap().contains("jwt"), "nobody knows the issuer");
        let (issuer, keys) = ("https://kubernetes.default.svc".to_owned(), "{\"keys\":[]}".to_owned());
        draft.observed.token_issuer = Ok(TokenIssuer { issuer, keys });
        draft.accounts = vec![Account { name: "system:serviceaccount:ns:worker".to_owned(), ..Account::default() }];
        let built = draft.build();
        let config: serde_json::Value = serde_yaml::from_str(config_text(&built.config_map).unwrap()).unwrap();
        assert_eq!(
            config["auth"]["jwt"],
            serde_json::json!([{
                "issuer": "https://kubernetes.default.svc", "audience": ["mqtt.ns.svc"], "known_users": true,
                "jwks_file": "/etc/mqtt-broker/users/token-keys.json",
            }])
        );
        let users = &built.users[0];
        assert_eq!(text(users, KEYS_KEY), "{\"keys\":[]}");
        assert!(text(users, ACLS_KEY).ends_with("user system:serviceaccount:ns:worker\n"));
        assert!(!text(users, PASSWORDS_KEY).contains("serviceaccount"));
    }

    #[test]
    fn the_keys_of_tokens_stay_while_a_pod_names_them() {
        let mut before = Draft::of("{auth: {serviceAccounts: {}}}");
        before.observed.token_issuer = Ok(TokenIssuer { issuer: "a".to_owned(), keys: "keys".to_owned() });
        stored(&mut before);
        let mut draft = Draft::of("{}");
        draft.observed.config_map = Some(Arc::new(before.build().config_map));
        draft.observed.users = before.observed.users;
        draft.observed.pods = vec![(0, pod(0, true, "old"))];
        assert_eq!(text(&stored(&mut draft)[0], KEYS_KEY), "keys");
        draft.observed.pods.clear();
        assert_eq!(file(stored(&mut draft).first(), KEYS_KEY), "");
    }

    #[test]
    fn hashes_and_rules_are_read_as_they_were_stored() {
        let mut draft = Draft::of("{listeners: [{name: a, type: mqtt, allowAnonymous: true}]}");
        draft.accounts = vec![
            account("ann", "topic read user a\ntopic deny b\n"),
            Account { hash: String::new(), ..account("token", "topic read c\n") },
            account("bob", ""),
            account("eve", "limit connections 1\n"),
        ];
        stored(&mut draft);
        let users = stored_users(&draft.observed.users);
        assert_eq!(Vec::from_iter(users.keys().copied()), ["ann", "bob", "eve", "mqtt"]);
        for Account { name, hash, rules, .. } in draft.accounts.iter().filter(|account| !account.hash.is_empty()) {
            assert_eq!(users[name.as_str()], StoredUser { hash, previous: None, rules });
        }
    }

    #[test]
    fn a_changed_rule_changes_what_brokers_say_they_have_read() {
        let said = |rules: &str| {
            let mut draft = Draft::of("{}");
            draft.accounts = vec![account("ann", rules)];
            let users = draft.build().users;
            assert!(text(&users[0], ACLS_KEY).ends_with(&format!("user ann\n{rules}")));
            users_sha256(&users)
        };
        assert_eq!(said("topic read a\n"), said("topic read a\n"));
        assert_ne!(said("topic read a\n"), said("topic read b\n"));
    }

    #[test]
    fn ten_thousand_users_fit_and_each_stays_in_its_secret() {
        let mut draft = Draft::of("{}");
        let rules = "topic readwrite site/1234/device/567890/#\n".repeat(3);
        draft.accounts = (0..10_000).map(|number| account(&format!("device-{number:05}"), &rules)).collect();
        let before = stored(&mut draft);
        let size = |secret: &Secret| secret.data.as_ref().unwrap().values().map(|value| value.0.len()).sum::<usize>();
        assert!(before.len() > 2 && before.iter().all(|secret| size(secret) < 1 << 20), "{} Secrets", before.len());
        let whole: String = before.iter().map(|secret| text(secret, PASSWORDS_KEY)).collect();
        assert_eq!(whole.lines().filter(|line| line.starts_with("device-")).count(), 10_000);

        // One goes, one comes, and one may do more.
        draft.accounts.remove(17);
        let changed = |before: &[Secret], after: &[Secret]| before.iter().zip(after).filter(|(a, b)| a != b).count();
        let after = stored(&mut draft);
        assert_eq!((after.len(), changed(&before, &after)), (before.len(), 1));
        draft.accounts.insert(0, account("a-new-one", ""));
        draft.accounts.last_mut().unwrap().rules.push_str("topic read more\n");
        let last = stored(&mut draft);
        assert!(changed(&after, &last) <= 2);
        draft.accounts.clear();
        assert_eq!(stored(&mut draft).len(), before.len(), "brokers would read what is left");
    }
}

//! The rules of confined namespaces: each prefix ends where a name can, and belongs to one namespace.

use std::collections::BTreeSet;

use crate::{
    broker::names::Names,
    confinement::{BRIDGE_PREFIX, Confinement},
    resources::{Auth, ConfinedNamespace},
};

const FIELD: &str = "spec.auth.confinedNamespaces";
/// The most bytes of all confinements in the access control list. The first Secret of users has so much room beside them.
const LINES_BYTES_MAX: usize = 48 << 10;
/// What the ids begin with that the brokers assign to other clients.
const ASSIGNED_PREFIX: &str = "auto-";

pub(super) fn check(broker: &Names, auth: &Auth, report: &mut impl FnMut(&str, String)) {
    let (confinements, mut names) = (Confinement::all(auth), BTreeSet::new());
    for (index, confinement) in confinements.iter().enumerate() {
        let (field, name) = (format!("{FIELD}[{index}]"), &confinement.spec.name);
        check_spelling(confinement.spec, &mut |key, message| report(&format!("{field}.{key}"), message));
        if *name == broker.namespace {
            report(&field, "is the broker's own namespace, which can't be confined: give the team another".to_owned());
        }
        if !names.insert(name) {
            report(&field, format!("has the name {name:?} of an earlier entry: merge the two"));
        }
        if confinement.has_user(&broker.broker) {
            report(&field, format!("would confine the broker's own user {}: choose other namePrefixes", broker.broker));
        }
    }
    let of_each = |list: for<'c> fn(&'c Confinement<'_>) -> &'c [String]| -> Vec<(&str, &str)> {
        let prefixes = confinements.iter().flat_map(|one| list(one).iter().map(|prefix| (&**prefix, &*one.spec.name)));
        prefixes.collect()
    };
    // The bridges of other namespaces have prefixes too.
    let open = auth.allowed_namespaces.iter().filter(|name| !names.contains(name));
    let bridges: Vec<(String, &str)> = open.map(|name| (format!("{BRIDGE_PREFIX}{name}."), &**name)).collect();
    let mut users = of_each(|one| &one.users);
    users.extend(bridges.iter().map(|(prefix, name)| (&**prefix, *name)));
    if let Some(overlap) = overlap(users).or_else(|| overlap(of_each(|one| &one.topics))) {
        report(FIELD, overlap);
    }
    let bytes: usize = confinements.iter().map(|one| one.lines().len()).sum();
    if bytes > LINES_BYTES_MAX {
        report(
            FIELD,
            format!("needs {bytes} bytes of rules, at most {LINES_BYTES_MAX} are possible: use fewer prefixes"),
        );
    }
}

/// As the schema says, and more: what it lets through must not write lines of its own.
fn check_spelling(spec: &ConfinedNamespace, report: &mut impl FnMut(&str, String)) {
    let ConfinedNamespace { name, topic_prefixes, name_prefixes, stored_bytes_max } = spec;
    let is_of_label = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == '-';
    if name.is_empty() || !name.chars().all(is_of_label) {
        report("name", format!("is {name:?}, which is not a namespace: use lower-case letters, digits and '-'"));
    }
    if topic_prefixes.is_empty() {
        report("topicPrefixes", "is empty: list a prefix such as shop/".to_owned());
    }
    let is_special = |letter: char| letter.is_whitespace() || letter.is_control() || "+#\u{feff}".contains(letter);
    for prefix in topic_prefixes {
        if prefix.len() < 2 || !prefix.ends_with('/') || prefix.starts_with('$') || prefix.contains(is_special) {
            let rule = "a prefix ends with /, and has no wildcard, no space and no $ in front";
            report("topicPrefixes", format!("has {prefix:?}: {rule}"));
        }
    }
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    for prefix in name_prefixes {
        if prefix.len() < 2 || !prefix.ends_with(['-', '_', '.']) || !prefix.chars().all(is_plain) {
            let rule = "a prefix has letters, digits, '-', '_' and '.', and ends with one of these three";
            report("namePrefixes", format!("has {prefix:?}: {rule}"));
        } else if prefix.starts_with(BRIDGE_PREFIX) || prefix == ASSIGNED_PREFIX {
            report("namePrefixes", format!("has {prefix:?}, which bridges or assigned client ids use: choose another"));
        }
    }
    if let Some(bytes) = stored_bytes_max.filter(|bytes| *bytes < 1) {
        report("storedBytesMax", format!("is {bytes}: write at least 1, or leave it out"));
    }
}

/// Says which prefix begins with that of another namespace, if one does. Each comes with its namespace.
fn overlap(mut prefixes: Vec<(&str, &str)>) -> Option<String> {
    prefixes.sort_unstable();
    prefixes.dedup();
    // The prefixes of one namespace do not overlap, so two that do are neighbours.
    let pair = prefixes.windows(2).find(|pair| pair[1].0.starts_with(pair[0].0))?;
    let ((short, one), (long, other)) = (pair[0], pair[1]);
    Some(format!("{short:?} of namespace {one} includes {long:?} of namespace {other}: give each its own prefixes"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::{broker::validate::validate, fixtures::broker};

    fn refusal(confined: Value) -> String {
        let spec = json!({"auth": {"allowedNamespaces": ["a", "open"], "confinedNamespaces": confined}});
        validate(&broker(&spec.to_string())).err().map(|invalid| invalid.to_string()).unwrap_or_default()
    }

    #[test]
    fn a_prefix_ends_with_a_separator_and_belongs_to_one_namespace() {
        for (second, words) in [
            ("{name: b, topicPrefixes: [b/, b/c/, ab/], namePrefixes: [b., b-, b-c-]}", ""),
            ("{name: b, topicPrefixes: []}", "[1].topicPrefixes: is empty"),
            ("{name: b, topicPrefixes: [b]}", "ends with /"),
            ("{name: b, topicPrefixes: [+/b/]}", "no wildcard"),
            ("{name: b, topicPrefixes: [$SYS/]}", "no $ in front"),
            ("{name: b, topicPrefixes: ['b c/']}", "no space"),
            ("{name: b, topicPrefixes: [\"b\\nuser\\tmqtt/\"]}", "no space"),
            ("{name: b, topicPrefixes: [a/b/]}", "\"a/\" of namespace a includes \"a/b/\" of namespace b"),
            ("{name: b, topicPrefixes: [a/]}", "includes \"a/\""),
            ("{name: b, topicPrefixes: [b/], namePrefixes: [b]}", "ends with one of"),
            ("{name: b, topicPrefixes: [b/], namePrefixes: [team-b-]}", "\"team-\" of namespace a includes"),
            ("{name: team-b, topicPrefixes: [b/]}", "includes \"team-b.\""),
            ("{name: b, topicPrefixes: [b/], namePrefixes: [a.b-]}", "\"a.\" of namespace a includes"),
            ("{name: b, topicPrefixes: [b/], namePrefixes: [bridge-x-]}", "bridges or assigned"),
            ("{name: b, topicPrefixes: [b/], namePrefixes: [auto-]}", "bridges or assigned"),
            ("{name: bridge-open, topicPrefixes: [b/]}", "of namespace open"),
            ("{name: a, topicPrefixes: [b/]}", "of an earlier entry"),
            ("{name: ns, topicPrefixes: [b/]}", "the broker's own namespace"),
            ("{name: b.c, topicPrefixes: [b/]}", "not a namespace"),
            ("{name: b, topicPrefixes: [b/], storedBytesMax: 0}", "at least 1"),
        ] {
            let first = json!({"name": "a", "topicPrefixes": ["a/"], "namePrefixes": ["team-"]});
            let refusal = refusal(json!([first, serde_yaml::from_str::<Value>(second).unwrap()]));
            assert!(refusal.contains(words) && refusal.is_empty() == words.is_empty(), "{second}: {refusal}");
        }
    }

    #[test]
    fn the_user_of_the_broker_is_never_confined() {
        let mut resource =
            broker("{auth: {confinedNamespaces: [{name: a, topicPrefixes: [a/], namePrefixes: [shop-]}]}}");
        std::sync::Arc::make_mut(&mut resource).metadata.name = Some("shop-mqtt".to_owned());
        assert!(validate(&resource).unwrap_err().to_string().contains("own user shop-mqtt"));
    }

    #[test]
    fn a_hundred_namespaces_fit_unless_their_prefixes_are_long() {
        let many = |level: &str| {
            let one = |number| json!({"name": format!("department-{number}"), "topicPrefixes": [format!("{number}/{level}/")]});
            refusal((0..100).map(one).collect())
        };
        assert_eq!(many("plant"), "");
        assert!(many(&"ü".repeat(120)).contains("at most 49152"));
    }
}

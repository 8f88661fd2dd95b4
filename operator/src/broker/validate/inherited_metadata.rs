//! The rules of labels and annotations. Kubernetes would refuse every object of the broker for a wrong one.

use crate::resources::InheritedMetadata;

/// The most labels, and the most annotations.
const ENTRIES_MAX: usize = 64;
/// A quarter of what Kubernetes allows an object.
const ANNOTATION_BYTES_MAX: usize = 64 << 10;
/// The longest value of a label, and the longest key behind its prefix.
const NAME_BYTES_MAX: usize = 63;
const PREFIX_BYTES_MAX: usize = 253;

pub(super) fn check(
    InheritedMetadata { labels, annotations }: &InheritedMetadata,
    report: &mut impl FnMut(&str, String),
) {
    let (of_labels, of_annotations) = ("spec.inheritedMetadata.labels", "spec.inheritedMetadata.annotations");
    for (field, entries) in [(of_labels, labels), (of_annotations, annotations)] {
        if entries.len() > ENTRIES_MAX {
            report(field, format!("has {} entries, at most {ENTRIES_MAX} are possible", entries.len()));
        }
        if let Some(key) = entries.keys().find(|key| !is_key(key)) {
            report(
                field,
                format!(
                    "has the key \"{key:.100}\", which Kubernetes refuses: write one such as team or example.com/team"
                ),
            );
        }
    }
    if let Some((key, value)) = labels.iter().find(|(_, value)| !value.is_empty() && !is_name(value)) {
        let rule =
            format!("at most {NAME_BYTES_MAX} letters, digits, '-', '_' and '.', with a letter or digit at both ends");
        report(of_labels, format!("{key:.100} is \"{value:.100}\", must have {rule}"));
    }
    let bytes: usize = annotations.iter().map(|(key, value)| key.len() + value.len()).sum();
    if bytes > ANNOTATION_BYTES_MAX {
        report(of_annotations, format!("has {bytes} bytes, at most {ANNOTATION_BYTES_MAX} are possible"));
    }
    if let Some(key) = annotations.keys().find(|key| key.contains("apparmor.security")) {
        report(of_annotations, format!("{key:.100} could weaken the profile of pods: remove it"));
    }
}

fn is_key(key: &str) -> bool {
    let is_domain = |prefix: &str| {
        let is_label = |label: &str| is_word(label, "-") && !label.contains(|letter: char| letter.is_ascii_uppercase());
        prefix.len() <= PREFIX_BYTES_MAX && prefix.split('.').all(is_label)
    };
    key.split_once('/').map_or_else(|| is_name(key), |(prefix, name)| is_domain(prefix) && is_name(name))
}

fn is_name(name: &str) -> bool {
    name.len() <= NAME_BYTES_MAX && is_word(name, "-_.")
}

/// Whether a text has letters and digits, with these `signs` only between them.
fn is_word(text: &str, signs: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric();
    text.starts_with(is_plain)
        && text.ends_with(is_plain)
        && text.chars().all(|one| is_plain(one) || signs.contains(one))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::{broker::validate::validate, fixtures::broker};

    #[test]
    fn what_kubernetes_would_refuse_is_named() {
        let many = |count: usize| Value::from_iter((0..count).map(|index| (format!("k{index}"), "")));
        for (kind, entries, words) in [
            ("labels", json!({"example.com/Team_1": "a.b", "empty": ""}), None),
            ("labels", many(ENTRIES_MAX), None),
            ("labels", many(ENTRIES_MAX + 1), Some("has 65 entries")),
            ("labels", json!({"team": "a b"}), Some("team is \"a b\"")),
            ("labels", json!({"team": "a".repeat(64)}), Some("at most 63")),
            ("labels", json!({"a/b/c": ""}), Some("the key \"a/b/c\"")),
            ("annotations", json!({"note": "any: text"}), None),
            ("annotations", json!({"example..com/a": ""}), Some("Kubernetes refuses")),
            ("annotations", json!({"a": "x".repeat(ANNOTATION_BYTES_MAX)}), Some("has 65537 bytes")),
            ("annotations", json!({"container.apparmor.security.beta.kubernetes.io/a": ""}), Some("could weaken")),
        ] {
            let said = validate(&broker(&json!({"inheritedMetadata": {kind: entries}}).to_string())).err();
            let said = said.map(|invalid| invalid.to_string());
            assert_eq!(said.is_some(), words.is_some(), "{said:?}");
            assert!(
                said.iter().zip(words).all(|(said, words)| said.contains(words) && said.contains(kind)),
                "{said:?}"
            );
        }
    }
}

//! In YAML, a list whose last item is deleted becomes null, which reads like a key that is left out. A rule without `topics` is about
//! every topic, so that deletion would turn a narrow `allow` rule into the widest.

use mqtt_auth::sources::rules::Permission;
use serde_yaml::Value;

use super::File;

/// Gives the `allow` rules of a parsed file an empty list wherever its text has a list that is null.
pub(super) fn keep_empty(file: &mut File, text: &str) {
    let Some(sources) = file.auth.as_mut().and_then(|auth| auth.sources.as_mut()) else { return };
    let written: Value = serde_yaml::from_str(text).unwrap_or_default();
    for (source_index, source) in sources.iter_mut().enumerate() {
        let rules = source.rules.iter_mut().flatten().enumerate();
        for (index, rule) in rules.filter(|(_, rule)| rule.permission == Permission::Allow) {
            let is_null =
                |key: &str| written["auth"]["sources"][source_index]["rules"][index].get(key) == Some(&Value::Null);
            if is_null("topics") {
                rule.topics = Some(Vec::new());
            }
            if is_null("ipaddr") {
                rule.ipaddr = Some(Vec::new());
            }
            if is_null("qos") {
                rule.qos = Some(Vec::new());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::config::file::parse;

    #[test]
    fn an_allow_rule_whose_last_item_is_deleted_allows_nothing() {
        let rule = |permission: &str, keys: &str| {
            let text = format!(
                "auth:\n  sources:\n    - name: r\n      rules:\n        - permission: {permission}\n          {keys}\n"
            );
            let rule = parse(&text).unwrap().auth.unwrap().sources.unwrap().remove(0).rules.unwrap().remove(0);
            (rule.topics, rule.ipaddr, rule.qos)
        };
        assert_eq!(rule("allow", "topics:"), (Some(Vec::new()), None, None));
        assert_eq!(rule("allow", "ipaddr:"), (None, Some(Vec::new()), None));
        assert_eq!(rule("allow", "qos:"), (None, None, Some(Vec::new())));
        assert_eq!(rule("deny", "topics:"), (None, None, None));
    }
}

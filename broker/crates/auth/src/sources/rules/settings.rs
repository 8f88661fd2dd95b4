//! Reads a rule in the loose forms that servers and tables for EMQX have.

use anyhow::{Context as _, Result, bail, ensure};
use serde::Deserialize as _;
use serde_json::Value;

use super::{Permission, RuleAction, RuleSettings};

/// Fields of a rule that only describe it.
const ANNOTATIONS: [&str; 3] = ["id", "comment", "description"];

/// Reads a rule for EMQX. An unknown field may be a condition: a `deny` with one applies always, and an `allow` is an error.
pub(crate) fn rule_of_json(json: &Value, ignored_fields: &[String]) -> Result<RuleSettings> {
    let permission = Permission::deserialize(&json["permission"]).context("`permission` of a rule")?;
    let action = RuleAction::deserialize(&json["action"]).context("`action` of a rule")?;
    let topics = texts(&json["topic"])?.or(texts(&json["topics"])?).context("a rule has no `topic`")?;
    let mut rule = RuleSettings::new(permission, action, Some(topics));
    for (name, value) in json.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
        let text = || Option::<String>::deserialize(value).with_context(|| format!("`{name}` of a rule"));
        match name.as_str() {
            "permission" | "action" | "topic" | "topics" => {}
            "qos" => rule.qos = qos_levels(value)?,
            "retain" => rule.retain = retain_flag(value)?,
            "username_re" => rule.username_re = text()?,
            "clientid_re" => rule.clientid_re = text()?,
            "ipaddr" => rule.ipaddr = texts(value)?,
            other => ensure!(
                permission == Permission::Deny || ANNOTATIONS.contains(&other) || ignored_fields.contains(name),
                "the broker does not evaluate {name:?} of a rule; if it is no condition, list it in auth.ignored_rule_fields"
            ),
        }
    }
    Ok(rule)
}

/// Servers pass on what their database has, so EMQX takes these too.
pub(crate) fn is_true(value: &Value) -> bool {
    match value {
        Value::String(text) => text == "true" || text.parse::<u64>().is_ok_and(|number| number > 0),
        other => *other == true || other.as_u64().is_some_and(|number| number > 0),
    }
}

/// One text, or a list of them.
pub(crate) fn texts(value: &Value) -> Result<Option<Vec<String>>> {
    match value {
        Value::String(text) => Ok(Some(vec![text.clone()])),
        _ => Option::deserialize(value).context("neither a text nor a list of texts"),
    }
}

/// A number, a list, or a text with commas.
fn qos_levels(value: &Value) -> Result<Option<Vec<u8>>> {
    let text = value.to_string().replace(['[', ']', '"', ' '], "");
    if matches!(value.as_str(), Some("" | "all")) {
        return Ok(None);
    }
    let levels = text.split_terminator(',').map(str::parse).collect::<Result<_, _>>();
    levels.map(Some).context("`qos` of a rule is no list of 0, 1 and 2")
}

fn retain_flag(value: &Value) -> Result<Option<bool>> {
    match value.to_string().trim_matches('"') {
        "true" | "1" => Ok(Some(true)),
        "false" | "0" => Ok(Some(false)),
        "all" | "" => Ok(None),
        _ => bail!("`retain` of a rule is none of true, false and all"),
    }
}

//! The rules in the rows of each layout. A row that cannot be read is left out if it would allow, and otherwise fails the query.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Map, Value};

use super::Layout;
use crate::limits::SOURCE_RULES_MAX;
use crate::rules::EmqxRules;
use crate::sources::rules::{Permission, RuleAction, RuleSettings, rule_of_json};
use crate::{Granted, Rules};

pub(super) struct Row {
    pub(super) columns: Map<String, Value>,
    /// The value of its first column.
    pub(super) first: Value,
}

pub(super) fn login_rights(layout: Layout, row: &Row, ignored_fields: &[String]) -> Result<Granted> {
    let mut rules = EmqxRules::default();
    match layout {
        Layout::Emqx => return Ok(Granted::of_emqx(&row.columns, Rules::default())),
        Layout::Vernemq => add_vernemq(&mut rules, row, ignored_fields)?,
        Layout::GoAuth => {}
    }
    Ok(Granted::after_acl(rules.finish()))
}

/// `publishes` is the action that the query was told, if it has a parameter for that.
pub(super) fn rules(layout: Layout, rows: &[Row], publishes: Option<bool>, ignored_fields: &[String]) -> Result<Rules> {
    ensure!(
        rows.len() <= SOURCE_RULES_MAX,
        "there are more than {SOURCE_RULES_MAX} rows; use wildcards, or select by ${{topic}}"
    );
    let action = publishes
        .map_or(RuleAction::All, |publishes| if publishes { RuleAction::Publish } else { RuleAction::Subscribe });
    let mut rules = EmqxRules::default();
    for row in rows {
        match layout {
            Layout::Emqx => add_emqx(&mut rules, row)?,
            Layout::Vernemq => {
                let has_lists = ["publish_acl", "subscribe_acl"].iter().any(|name| row.columns.contains_key(*name));
                ensure!(has_lists, "select publish_acl and subscribe_acl");
                add_vernemq(&mut rules, row, ignored_fields)?;
            }
            Layout::GoAuth if row.first.is_null() => {}
            Layout::GoAuth => {
                let filter = row.first.as_str().context("its first column is no text; select the topic filter")?;
                let mut rule = allowing(action, filter);
                // For mosquitto-go-auth, `#` also matches every shared subscription.
                rule.topics.get_or_insert_default().extend((filter == "#").then(|| "$share/#".to_owned()));
                leave_out_if_invalid(rules.push(&rule));
            }
        }
    }
    Ok(rules.finish())
}

fn add_emqx(rules: &mut EmqxRules, row: &Row) -> Result<()> {
    let has_all = ["permission", "action", "topic"].iter().all(|name| row.columns.contains_key(*name));
    ensure!(has_all, "select the columns permission, action and topic");
    let column = |name: &str| {
        let value = row.columns.get(name).cloned().unwrap_or_default();
        // A column of the type `character` is padded.
        (name.to_owned(), value.as_str().map(|text| text.trim_end_matches(' ').into()).unwrap_or(value))
    };
    let rule: Value = ["permission", "action", "topic", "qos", "retain"].into_iter().map(column).collect();
    let added = rule_of_json(&rule, &[]).and_then(|rule| rules.push(&rule));
    // An outer join gives a row of nulls to a user without rules.
    if rule["permission"] == "allow" || rule["permission"].is_null() && rule["topic"].is_null() {
        leave_out_if_invalid(added);
        return Ok(());
    }
    added
}

fn add_vernemq(rules: &mut EmqxRules, row: &Row, ignored_fields: &[String]) -> Result<()> {
    for (name, action) in [("publish_acl", RuleAction::Publish), ("subscribe_acl", RuleAction::Subscribe)] {
        let list: Option<Vec<Map<String, Value>>> = match row.columns.get(name) {
            Some(Value::String(text)) => serde_json::from_str(text),
            other => serde_json::from_value(other.cloned().unwrap_or_default()),
        }
        .with_context(|| format!("{name} is no list such as [{{\"pattern\": \"a/#\"}}]"))?;
        for entry in list.iter().flatten() {
            let is_known = |key: &String| {
                ["pattern", "max_qos", "allowed_retain"].contains(&key.as_str()) || ignored_fields.contains(key)
            };
            let unknown = entry.keys().find(|key| !is_known(key));
            ensure!(
                unknown.is_none(),
                "{name}: the broker does not apply {:?}; remove it, or list it in auth.ignored_rule_fields if it restricts nothing",
                unknown.map_or("", |key| key)
            );
            let filter = entry.get("pattern").and_then(Value::as_str).unwrap_or_default().replace("%m", "");
            let qos = entry.get("max_qos").and_then(Value::as_u64).map(|most| (0..=most.min(2) as u8).collect());
            let retain = entry.get("allowed_retain").and_then(Value::as_bool).filter(|is_allowed| !is_allowed);
            leave_out_if_invalid(rules.push(&RuleSettings { qos, retain, ..allowing(action, &filter) }));
        }
    }
    Ok(())
}

/// The rule for a filter with `%u` and `%c`.
fn allowing(action: RuleAction, filter: &str) -> RuleSettings {
    let filter = filter.replace("${", "${$}{").replace("%u", "${username}").replace("%c", "${clientid}");
    RuleSettings::new(Permission::Allow, action, Some(vec![filter]))
}

fn leave_out_if_invalid(added: Result<()>) {
    if let Err(error) = added {
        tracing::debug!(error = format!("{error:#}"), "a rule of the database is left out");
    }
}

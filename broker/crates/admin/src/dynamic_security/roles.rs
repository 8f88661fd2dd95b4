//! The commands about roles and their ACLs, which are rules.

use mqtt_admin_api::roles::{ACL_TYPES, RoleRule, RoleSettings, RuleAction, RulePermission};
use mqtt_shard::users::{Entry, Key, Record, Role, is_rule_topic};
use serde_json::{Value, json};

use super::command::{Command, without_unset};
use crate::stored_users::editor::Edit;
use crate::stored_users::failure::Failure;
use crate::stored_users::roles;

pub(super) fn create(name: &str, command: Command<'_>) -> Result<Edit, Failure> {
    let mut role = RoleSettings::default();
    read(command)?(&mut role)?;
    Ok(roles::edit(name, role).only_new())
}

pub(super) fn modify(name: &str, command: Command<'_>) -> Result<Edit, Failure> {
    Ok(edit(name, read(command)?))
}

pub(super) fn add_acl(name: &str, command: Command<'_>) -> Result<Edit, Failure> {
    let new = rule(command)?;
    Ok(edit(name, move |RoleSettings { rules, .. }| {
        if rules.iter().any(|rule| is_same_acl(rule, &new)) {
            return Err(Failure::invalid("ACL with this topic already exists"));
        }
        rules.insert(
            rules.iter().position(|rule| rule.acl_order() > new.acl_order()).unwrap_or(rules.len()),
            new.clone(),
        );
        Ok(())
    }))
}

pub(super) fn remove_acl(name: &str, command: Command<'_>) -> Result<Edit, Failure> {
    let old = rule(command)?;
    Ok(edit(name, move |RoleSettings { rules, .. }| {
        match rules.extract_if(.., |rule| is_same_acl(rule, &old)).count() {
            0 => Err(Failure::invalid("ACL not found")),
            _ => Ok(()),
        }
    }))
}

pub(super) fn shown(entry: &Entry) -> Value {
    let Some(role) = entry.role().map(with_acls) else { return Value::Null };
    let acls = ACL_TYPES.iter().flat_map(|(name, action)| {
        role.rules.iter().filter(move |rule| rule.action == *action).map(move |RoleRule { topic, priority, permission, .. }| {
            json!({ "acltype": name, "topic": topic, "priority": priority, "allow": *permission == RulePermission::Allow })
        })
    });
    let acls = Vec::from_iter(acls);
    without_unset(
        json!({ "rolename": entry.name, "textname": role.display_name, "textdescription": role.description, "acls": acls }),
    )
}

/// What changes a role.
trait Change: Fn(&mut RoleSettings) -> Result<(), Failure> + Send + Sync + 'static {}

impl<F: Fn(&mut RoleSettings) -> Result<(), Failure> + Send + Sync + 'static> Change for F {}

fn edit(name: &str, change: impl Change) -> Edit {
    let key = Key::role(name);
    Edit::new(key.clone(), move |stored| {
        let Some(Record::Role(role)) = stored else { return Err(Failure::NotFound(key.clone())) };
        let mut role = with_acls(role);
        change(&mut role)?;
        roles::record(&key, &role)
    })
}

/// A rule for all actions is two ACLs.
pub(super) fn with_acls(role: &Role) -> RoleSettings {
    let role = roles::settings(role);
    let split = |rule: RoleRule| match rule.action {
        RuleAction::All => {
            [RuleAction::Publish, RuleAction::Subscribe].map(|action| RoleRule { action, ..rule.clone() }).to_vec()
        }
        _ => vec![rule],
    };
    RoleSettings { rules: role.rules.into_iter().flat_map(split).collect(), ..role }
}

fn read(command: Command<'_>) -> Result<impl Change + use<>, Failure> {
    if command.flag("allowwildcardsubs")? == Some(false) {
        return Err(Failure::invalid("allowwildcardsubs cannot be false; allow each filter with subscribeLiteral"));
    }
    let (display_name, description) = (command.text("textname")?, command.text("textdescription")?);
    let mut rules =
        command.list("acls")?.map(|acls| acls.into_iter().map(rule).collect::<Result<Vec<_>, _>>()).transpose()?;
    rules.iter_mut().for_each(|rules| rules.sort_by_key(RoleRule::acl_order));
    Ok(move |role: &mut RoleSettings| {
        display_name.iter().for_each(|text| role.display_name.clone_from(text));
        description.iter().for_each(|text| role.description.clone_from(text));
        rules.iter().for_each(|rules| role.rules.clone_from(rules));
        Ok(())
    })
}

fn rule(acl: Command<'_>) -> Result<RoleRule, Failure> {
    let (kind, topic) = (acl.required("acltype")?, acl.required("topic")?);
    is_rule_topic(topic).then_some(()).ok_or_else(|| Failure::invalid("Invalid ACL topic"))?;
    let rule = RoleRule::of_acl(kind, topic, acl.flag("allow")? == Some(true), acl.number("priority", 0)?);
    rule.ok_or_else(|| Failure::invalid("Unknown acltype"))
}

fn is_same_acl(one: &RoleRule, other: &RoleRule) -> bool {
    one.action == other.action && one.topic == other.topic
}

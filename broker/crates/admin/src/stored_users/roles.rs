//! `/api/v1/roles`.

use axum::Json;
use axum::body::Bytes;
use axum::response::Response;
use mqtt_admin_api::roles::{
    RoleBatch, RolePage, RoleQuery, RoleRule, RoleSettings, RuleAction, RulePermission, StoredRole,
};
use mqtt_admin_api::stored_users::BatchResults;
use mqtt_admin_api::strict;
use mqtt_shard::users::{self as stored, Entry, Key, Kind, Record, Role, Rule, Search};
use serde_json::Value;

use super::Answer;
use super::editor::{Edit, Editor};
use super::failure::Failure;
use super::request::{self, Target, page_size, tagged};
use crate::Parameters;
use crate::message_queues::position::Times;

const ACTIONS: [(RuleAction, stored::RuleAction); 7] = [
    (RuleAction::Publish, stored::RuleAction::Publish),
    (RuleAction::Subscribe, stored::RuleAction::Subscribe),
    (RuleAction::All, stored::RuleAction::All),
    (RuleAction::SubscribeLiteral, stored::RuleAction::SubscribeLiteral),
    (RuleAction::Receive, stored::RuleAction::Receive),
    (RuleAction::Unsubscribe, stored::RuleAction::Unsubscribe),
    (RuleAction::UnsubscribeLiteral, stored::RuleAction::UnsubscribeLiteral),
];

pub(super) async fn list(editor: Editor, query: Parameters<RoleQuery>) -> Answer<RolePage> {
    let RoleQuery { search, after, limit } = request::query(query)?;
    let all = Search::all(Kind::Role, page_size(limit)? as u32);
    let page =
        editor.search(Search { after: after.into(), contains: search.unwrap_or_default().into(), ..all }).await?;
    let roles = page.entries.iter().filter_map(|entry| shown(&editor, entry)).collect();
    Ok(Json(RolePage { roles, next: page.next.map(|next| next.to_string()), missing: Vec::new() }))
}

pub(super) async fn describe(editor: Editor, target: Target) -> Result<Response, Failure> {
    let entry = editor.get(Key::role(target.name.as_str())).await?;
    Ok(tagged(entry.revision, shown(&editor, &entry)))
}

pub(super) async fn replace(editor: Editor, target: Target, body: Bytes) -> Answer {
    let wanted = read(&body)?;
    let edit = edit(target.named(wanted.name.as_deref())?, wanted);
    editor.make(edit.at(target.revision)).await.map(Json)
}

pub(super) async fn remove(editor: Editor, target: Target) -> Answer {
    editor.make(Edit::delete(Key::role(target.name.as_str())).at(target.revision)).await.map(Json)
}

pub(super) async fn import(editor: Editor, body: Bytes) -> Answer<BatchResults> {
    check_body(&body)?;
    let RoleBatch { roles, replace } = strict(&body).map_err(Failure::invalid)?;
    make_all(&editor, roles, replace).await.map(Json)
}

pub(super) async fn make_all(
    editor: &Editor,
    roles: Vec<RoleSettings>,
    replaces: bool,
) -> Result<BatchResults, Failure> {
    request::check_batch(roles.len())?;
    let edits = roles.into_iter().map(|mut role| edit(&role.name.take().unwrap_or_default(), role));
    request::make_batch(editor, edits.collect(), replaces).await
}

/// `strict` bounds no memory, and takes a list for an object.
fn check_body(body: &[u8]) -> Result<(), Failure> {
    request::read::<Value>(body).map(drop)
}

pub(super) fn read(body: &[u8]) -> Result<RoleSettings, Failure> {
    check_body(body).and_then(|()| strict(body).map_err(Failure::invalid))
}

pub(crate) fn edit(name: &str, wanted: RoleSettings) -> Edit {
    let key = Key::role(name);
    Edit::new(key.clone(), move |_| record(&key, &wanted))
}

/// The default role is stored only while it has rules.
pub(crate) fn record(key: &Key, wanted: &RoleSettings) -> Result<Option<Record>, Failure> {
    let is_stored = !(key.is_default_role() && wanted.rules.is_empty());
    is_stored.then(|| role(wanted).map(Record::Role)).transpose()
}

pub(super) fn role(wanted: &RoleSettings) -> Result<Role, Failure> {
    let rule = |rule: &RoleRule| {
        let (_, action) = ACTIONS.into_iter().find(|(action, _)| *action == rule.action)?;
        Some(Rule {
            allows: rule.permission == RulePermission::Allow,
            action,
            topic: rule.topic.as_str().into(),
            priority: rule.priority,
        })
    };
    let rules = wanted
        .rules
        .iter()
        .map(rule)
        .collect::<Option<_>>()
        .ok_or_else(|| Failure::invalid("a rule has an unknown action"))?;
    Ok(Role {
        rules,
        display_name: wanted.display_name.as_str().into(),
        description: wanted.description.as_str().into(),
    })
}

pub(crate) fn settings(role: &Role) -> RoleSettings {
    let rules = role.rules.iter().map(shown_rule).collect();
    RoleSettings {
        name: None,
        rules,
        display_name: role.display_name.to_string(),
        description: role.description.to_string(),
    }
}

pub(super) fn shown_rule(rule: &Rule) -> RoleRule {
    RoleRule {
        permission: if rule.allows { RulePermission::Allow } else { RulePermission::Deny },
        action: ACTIONS
            .into_iter()
            .find(|(_, action)| *action == rule.action)
            .map_or(RuleAction::Unknown, |(action, _)| action),
        topic: rule.topic.to_string(),
        priority: rule.priority,
    }
}

fn shown(editor: &Editor, entry: &Entry) -> Option<StoredRole> {
    let RoleSettings { rules, display_name, description, .. } = settings(entry.role()?);
    let created_at_ms = Times::of(&editor.shared.node.clock).wall_at_ms(entry.created_at_ms);
    Some(StoredRole {
        name: entry.name.to_string(),
        rules,
        display_name,
        description,
        created_at_ms,
        revision: entry.revision,
    })
}

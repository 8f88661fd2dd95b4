//! The commands about clients, which are stored users.

use std::cmp::Reverse;
use std::sync::Arc;

use mqtt_admin_api::stored_users::{ChangeOutcome, UserSettings};
use mqtt_shard::users::{Entry, Key, RoleBinding};
use serde_json::{Value, json};

use super::command::{self, Command, without_unset};
use crate::stored_users::editor::{Edit, Editor};
use crate::stored_users::failure::Failure;
use crate::stored_users::settings::{self, NO_PRIORITY};

pub(super) async fn create(editor: &Editor, name: &str, command: Command<'_>) -> Result<(), Failure> {
    let wanted = read(command)?;
    let certificate = Some(wanted.password.is_none() && wanted.password_hash.is_none());
    command::create(editor, settings::replace(name, UserSettings { certificate, ..wanted })?).await
}

pub(super) fn modify(name: &str, command: Command<'_>) -> Result<Edit, Failure> {
    settings::change(name, read(command)?)
}

pub(super) fn set_disabled(name: &str, disabled: bool) -> Result<Edit, Failure> {
    settings::change(name, UserSettings { disabled: Some(disabled), ..UserSettings::default() })
}

pub(super) fn set_client_id(name: &str, command: Command<'_>) -> Result<Edit, Failure> {
    settings::change(
        name,
        UserSettings { client_id: Some(command.text("clientid")?.unwrap_or_default()), ..UserSettings::default() },
    )
}

pub(super) fn set_password(name: &str, command: Command<'_>) -> Result<Edit, Failure> {
    match command.required("password")? {
        "" => Err(Failure::invalid("Empty password is not allowed")),
        password => {
            settings::change(name, UserSettings { password: Some(password.to_owned()), ..UserSettings::default() })
        }
    }
}

pub(super) fn add_role(name: &str, command: Command<'_>) -> Result<Edit, Failure> {
    let new = binding(command)?;
    Ok(Edit::of_user(name, move |user| {
        if !user.roles.contains(&new) {
            user.roles.retain(|role| role.name != new.name);
            let place = user.roles.iter().position(|role| order(role) > order(&new)).unwrap_or(user.roles.len());
            user.roles.insert(place, new.clone());
        }
        Ok(())
    }))
}

pub(super) async fn remove_role(editor: &Editor, name: &str, role: &str) -> Result<(), Failure> {
    if editor.make(without_role(name, role)).await?.outcome == ChangeOutcome::Unchanged {
        editor.get(Key::role(role)).await?;
    }
    Ok(())
}

pub(super) fn without_role(name: &str, role: &str) -> Edit {
    let removed = Arc::<str>::from(role);
    Edit::of_user(name, move |user| {
        user.roles.retain(|role| role.name != removed);
        Ok(())
    })
}

pub(super) fn shown(entry: &Entry) -> Value {
    let Some(user) = entry.user() else { return Value::Null };
    let role = |role: &RoleBinding| {
        without_unset(
            json!({ "rolename": role.name, "priority": (role.priority != NO_PRIORITY).then_some(role.priority) }),
        )
    };
    without_unset(json!({
        "username": entry.name,
        "clientid": user.client_id,
        "textname": user.display_name,
        "textdescription": user.description,
        "disabled": user.disabled.then_some(true),
        "roles": Vec::from_iter(user.roles.iter().map(role)),
        "groups": [],
    }))
}

pub(super) fn no_groups() -> Failure {
    Failure::invalid("Groups are not supported; give the roles to the clients")
}

fn read(command: Command<'_>) -> Result<UserSettings, Failure> {
    if command.list("groups")?.is_some_and(|groups| !groups.is_empty()) {
        return Err(no_groups());
    }
    let mut roles = command
        .list("roles")?
        .map(|roles| roles.into_iter().map(binding).collect::<Result<Vec<_>, _>>())
        .transpose()?;
    roles.iter_mut().for_each(|roles| roles.sort_by_key(order));
    Ok(UserSettings {
        password: command.text("password")?.filter(|password| !password.is_empty()),
        password_hash: command.text("encoded_password")?,
        role_priorities: roles.iter().flatten().map(|role| (role.name.to_string(), role.priority)).collect(),
        roles: roles.map(|roles| roles.iter().map(|role| role.name.to_string()).collect()),
        client_id: command.text("clientid")?,
        display_name: command.text("textname")?,
        description: command.text("textdescription")?,
        ..UserSettings::default()
    })
}

fn binding(command: Command<'_>) -> Result<RoleBinding, Failure> {
    Ok(RoleBinding { name: command.required("rolename")?.into(), priority: command.number("priority", NO_PRIORITY)? })
}

fn order(role: &RoleBinding) -> (Reverse<i32>, Arc<str>) {
    (Reverse(role.priority), role.name.clone())
}

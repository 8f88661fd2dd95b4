//! The commands about clients, which are stored users.

use std::cmp::Reverse;
use std::num::NonZeroU32;
use std::sync::Arc;

use aws_lc_rs::digest::SHA512_OUTPUT_LEN;
use aws_lc_rs::{pbkdf2, rand};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use mqtt_admin_api::stored_users::{ChangeOutcome, UserSettings};
use mqtt_shard::users::{Entry, Key, RoleBinding};
use serde_json::{Value, json};

use super::command::{Command, without_unset};
use crate::stored_users::editor::{Edit, Editor};
use crate::stored_users::failure::Failure;
use crate::stored_users::settings::{self, NO_PRIORITY};

/// Back ends send thousands of passwords and wait for seconds, which is too little for argon2id. Mosquitto 2.0 has 101 iterations.
const PBKDF2_ITERATIONS: NonZeroU32 = NonZeroU32::new(1_000).unwrap();

pub(super) fn create(name: &str, command: Command<'_>) -> Result<Edit, Failure> {
    let wanted = read(command)?;
    let certificate = Some(wanted.password.is_none() && wanted.password_hash.is_none());
    Ok(settings::replace(name, UserSettings { certificate, ..wanted }, pbkdf2_hash)?.only_new())
}

pub(super) fn modify(name: &str, command: Command<'_>) -> Result<Edit, Failure> {
    change(name, read(command)?)
}

pub(super) fn set_disabled(name: &str, disabled: bool) -> Result<Edit, Failure> {
    change(name, UserSettings { disabled: Some(disabled), ..UserSettings::default() })
}

pub(super) fn set_client_id(name: &str, command: Command<'_>) -> Result<Edit, Failure> {
    change(
        name,
        UserSettings { client_id: Some(command.text("clientid")?.unwrap_or_default()), ..UserSettings::default() },
    )
}

pub(super) fn set_password(name: &str, command: Command<'_>) -> Result<Edit, Failure> {
    match command.required("password")? {
        "" => Err(Failure::invalid("Empty password is not allowed")),
        password => change(name, UserSettings { password: Some(password.to_owned()), ..UserSettings::default() }),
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

fn without_role(name: &str, role: &str) -> Edit {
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

fn change(name: &str, wanted: UserSettings) -> Result<Edit, Failure> {
    settings::change(name, wanted, pbkdf2_hash)
}

/// The kind of hash that Mosquitto's plugin stores.
fn pbkdf2_hash(password: &[u8]) -> anyhow::Result<String> {
    let (mut salt, mut hash) = ([0; 16], [0; SHA512_OUTPUT_LEN]);
    rand::fill(&mut salt).map_err(|_| anyhow::anyhow!("the system gives no random bytes"))?;
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA512, PBKDF2_ITERATIONS, &salt, password, &mut hash);
    Ok(format!("$7${PBKDF2_ITERATIONS}${}${}", BASE64_STANDARD.encode(salt), BASE64_STANDARD.encode(hash)))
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

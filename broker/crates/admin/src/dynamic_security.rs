//! Mosquitto's dynamic security protocol, translated into edits of stored users and roles. Back ends compare its errors, so those that
//! Mosquitto has are worded alike. Deliberately absent: groups.

mod batch;
mod clients;
mod command;
mod default_access;
mod roles;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use mqtt_frontend::worker::{AdminRequest, ControlRequest};
use mqtt_model::identity::ClientId;
use mqtt_model::message::{Message, MessageFields};
use mqtt_model::users::DEFAULT_ROLE;
use mqtt_shard::Outcome;
use mqtt_shard::bus::ToWorker;
use mqtt_shard::users::{CHANGES_MAX, Entry, Key, Kind, Search};
use serde_json::{Value, json};

use self::batch::{Batch, Reply};
use self::command::Command;
use crate::limits::{CONTROL_CLIENTS_MAX, CONTROL_COMMANDS_MAX, CONTROL_RESPONSE_BYTES_MAX};
use crate::stored_users::editor::{Author, Edit, Editor};
use crate::stored_users::failure::Failure;
use crate::{Shared, large_bodies};

const RESPONSE_TOPIC: &str = "$CONTROL/dynamic-security/v1/response";
/// They may come in any case, and responses have this one.
const COMMANDS: &str = "getClient getRole listClients listRoles getDefaultACLAccess setDefaultACLAccess \
    createClient createRole deleteClient deleteRole modifyClient enableClient disableClient setClientId \
    setClientPassword addClientRole removeClientRole modifyRole addRoleACL removeRoleACL listGroups getAnonymousGroup";
const UNKNOWN: &str = "Unknown command";

/// Answers the requests of this node's clients. Those of one client keep their order, and no client waits for another.
pub(super) async fn serve(shared: Arc<Shared>) {
    let Some(first) = shared.node.workers.first() else { return };
    // Each client that is being served, with its later requests.
    let mut waiting = BTreeMap::<ClientId, VecDeque<ControlRequest>>::new();
    let mut running = FuturesUnordered::new();
    loop {
        tokio::select! {
            Some(request) = first.control.next(), if running.len() < CONTROL_CLIENTS_MAX => {
                if let Some(later) = waiting.get_mut(&request.client_id) {
                    later.push_back(request);
                } else {
                    waiting.insert(request.client_id.clone(), VecDeque::new());
                    running.push(answer(&shared, request));
                }
            }
            Some(client_id) = running.next() => match waiting.get_mut(&client_id).and_then(VecDeque::pop_front) {
                Some(request) => running.push(answer(&shared, request)),
                None => drop(waiting.remove(&client_id)),
            },
            else => return,
        }
    }
}

/// Acknowledges a request and publishes its responses. Returns the id of its client.
async fn answer(shared: &Arc<Shared>, request: ControlRequest) -> ClientId {
    let payload = format!(r#"{{"responses":[{}]}}"#, respond(shared, &request).await.join(","));
    let ControlRequest { connection, token, client_id, .. } = request;
    let Some(worker) = shared.node.workers.get(usize::from(connection.worker)) else { return client_id };
    // Both fail only while the node ends.
    let _ = token
        .map(|token| worker.commands.send(vec![ToWorker::Published { connection, token, outcome: Outcome::Done }]));
    let response = MessageFields { topic: RESPONSE_TOPIC.into(), payload: payload.into(), ..MessageFields::default() };
    let _ = worker.admin_requests.send(AdminRequest::Publish(Message::new(response))).await;
    client_id
}

/// The response to each command, in JSON.
async fn respond(shared: &Arc<Shared>, request: &ControlRequest) -> Vec<String> {
    let unknown = |error: &str| vec![json!({ "command": UNKNOWN, "error": error }).to_string()];
    // Programs in C may send the end of their string too.
    let payload = request.payload.strip_suffix(b"\0").unwrap_or(&request.payload);
    let Ok(document) = large_bodies::json::<Value>(payload) else { return unknown("Payload not valid JSON") };
    let Some(commands) = document["commands"].as_array() else { return unknown("Invalid/missing commands") };
    if commands.len() > CONTROL_COMMANDS_MAX {
        return unknown(&format!("Send at most {CONTROL_COMMANDS_MAX} commands at a time"));
    }
    let author = Author::Client { user: request.user.clone(), client_id: request.client_id.clone() };
    let mut batch = match Editor::new(shared, author, request.address) {
        Ok(editor) => Batch::new(editor),
        Err(failure) => return unknown(&failure.to_string()),
    };
    let mut room = CONTROL_RESPONSE_BYTES_MAX;
    for command in commands.iter().map(Command) {
        match edit_of(command) {
            Ok(Some(edit)) => batch.add(edit, command.role_names()).await,
            Ok(None) => batch.run_alone(async |editor| run(&editor, command, &mut room).await).await,
            Err(failure) => batch.refuse(failure),
        }
    }
    commands.iter().map(Command).zip(batch.finish().await).map(|(command, reply)| response(command, reply)).collect()
}

fn response(command: Command<'_>, reply: Reply) -> String {
    let mut response = json!({ "command": name_of(command).unwrap_or(UNKNOWN) });
    if let Ok(Some(data)) = command.text("correlationData") {
        response["correlationData"] = data.into();
    }
    match reply {
        Ok(None) => {}
        Ok(Some(data)) => response["data"] = data,
        Err(failure) => response["error"] = words(&failure).into(),
    }
    response.to_string()
}

fn name_of(command: Command<'_>) -> Result<&str, Failure> {
    let missing = |_| Failure::invalid(if command.0.is_object() { "Missing command" } else { "Command not an object" });
    let name = command.required("command").map_err(missing)?;
    Ok(COMMANDS.split(' ').find(|known| known.eq_ignore_ascii_case(name)).unwrap_or(name))
}

/// Checks a command, and returns its edit if it is nothing more than that.
fn edit_of(command: Command<'_>) -> Result<Option<Edit>, Failure> {
    let (name, user, role) = (name_of(command)?, command.required("username"), command.required("rolename"));
    command.text("correlationData").map_err(|_| Failure::invalid("Invalid correlationData data type."))?;
    // Mosquitto has no such role. A back end that deletes the roles that it does not know must not end the default access.
    if matches!(role, Ok(DEFAULT_ROLE)) {
        return Err(Failure::Invalid(format!("{DEFAULT_ROLE} is the default access; use setDefaultACLAccess")));
    }
    Ok(Some(match name {
        "createClient" => clients::create(user?, command)?,
        "deleteClient" => Edit::delete(Key::user(user?)),
        "modifyClient" => clients::modify(user?, command)?,
        "enableClient" => clients::set_disabled(user?, false)?,
        "disableClient" => clients::set_disabled(user?, true)?,
        "setClientId" => clients::set_client_id(user?, command)?,
        "setClientPassword" => clients::set_password(user?, command)?,
        "addClientRole" => clients::add_role(user?, command)?,
        "createRole" => roles::create(role?, command)?,
        "deleteRole" => Edit::delete(Key::role(role?)),
        "modifyRole" => roles::modify(role?, command)?,
        "addRoleACL" => roles::add_acl(role?, command)?,
        "removeRoleACL" => roles::remove_acl(role?, command)?,
        _ => return Ok(None),
    }))
}

/// Runs any other command. `room` is the bytes that the data of the responses may still have.
async fn run(editor: &Editor, command: Command<'_>, room: &mut usize) -> Reply {
    let (user, role) = (command.required("username"), command.required("rolename"));
    let data = match name_of(command)? {
        "getClient" => json!({ "client": clients::shown(&editor.get(Key::user(user?)).await?) }),
        "getRole" => json!({ "role": roles::shown(&editor.get(Key::role(role?)).await?) }),
        "listClients" => list(editor, Kind::User, command, *room).await?,
        "listRoles" => list(editor, Kind::Role, command, *room).await?,
        "listGroups" => json!({ "totalCount": 0, "groups": [] }),
        "getAnonymousGroup" => json!({ "group": { "groupname": "" } }),
        "getDefaultACLAccess" => default_access::get(editor).await?,
        "setDefaultACLAccess" => return default_access::set(editor, command).await.map(|()| None),
        "removeClientRole" => return clients::remove_role(editor, user?, role?).await.map(|()| None),
        other if other.to_ascii_lowercase().contains("group") => return Err(clients::no_groups()),
        _ => return Err(Failure::invalid(UNKNOWN)),
    };
    *room = room.checked_sub(data.to_string().len()).ok_or_else(too_large)?;
    Ok(Some(data))
}

async fn list(editor: &Editor, kind: Kind, command: Command<'_>, mut room: usize) -> Result<Value, Failure> {
    let (key, shown): (_, fn(&Entry) -> Value) =
        if kind == Kind::User { ("clients", clients::shown) } else { ("roles", roles::shown) };
    let is_verbose = command.flag("verbose")?.unwrap_or(false);
    let count = usize::try_from(command.number("count", -1)?).ok().filter(|count| *count > 0).unwrap_or(usize::MAX);
    let mut offset = usize::try_from(command.number("offset", 0)?).unwrap_or(0);
    let (mut search, mut items) = (Search::all(kind, CHANGES_MAX as u32), Vec::new());
    let has_hidden_role = kind == Kind::Role && editor.find(Key::role(DEFAULT_ROLE)).await?.is_some();
    loop {
        let mut page = editor.renewed().search(search.clone()).await?;
        page.entries.retain(|entry| kind == Kind::User || *entry.name != *DEFAULT_ROLE);
        for entry in page.entries.iter().skip(offset).take(count - items.len()) {
            let item = if is_verbose { shown(entry) } else { json!(entry.name) };
            room = room.checked_sub(item.to_string().len()).ok_or_else(too_large)?;
            items.push(item);
        }
        offset = offset.saturating_sub(page.entries.len());
        match page.next {
            Some(next) if items.len() < count => search.after = next,
            _ => return Ok(json!({ "totalCount": page.total.saturating_sub(has_hidden_role.into()), key: items })),
        }
    }
}

fn too_large() -> Failure {
    Failure::Invalid(format!(
        "The response has more than {CONTROL_RESPONSE_BYTES_MAX} bytes; ask for less, with count and offset"
    ))
}

fn words(failure: &Failure) -> String {
    let noun = |key: &Key| if key.kind == Kind::User { "Client" } else { "Role" };
    match failure {
        Failure::NotFound(key) => format!("{} not found", noun(key)),
        Failure::Exists(key) => format!("{} already exists", noun(key)),
        Failure::UnknownRole(_) => "Role not found".to_owned(),
        other => other.to_string(),
    }
}

//! Shows stored users, with their connections to all nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::Json;
use axum::response::{Response, Result};
use mqtt_admin_api::stored_users::{CountQuery, StoredUser, StoredUserPage, UserCount, UserQuery};
use mqtt_admin_api::subscriptions::User as Connected;
use mqtt_frontend::worker::{AdminRequest, UserConnections};
use mqtt_shard::users::{CHANGES_MAX, Entry, Key, Kind, Search};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::Answer;
use super::editor::Editor;
use super::request::{self, Target, page_size, tagged};
use super::settings::previous_until_ms;
use crate::limits::USER_SEARCH_TIME;
use crate::members::{Gathered, Part, Question, ask_workers, gather};
use crate::message_queues::position::Times;
use crate::{Parameters, Shared, users};

/// Connected users that a worker lists at a time.
const STEP_USERS: usize = 256;

pub(super) async fn list(editor: Editor, query: Parameters<UserQuery>) -> Result<Json<StoredUserPage>> {
    let mut query = request::query(query)?;
    let (limit, begun, mut users) = (page_size(query.limit)?, Instant::now(), Vec::new());
    loop {
        let mut page = step(&editor, &query, limit).await?;
        users.append(&mut page.users);
        if users.len() > limit {
            users.truncate(limit);
            page.next = users.last().map(|user| user.name.clone());
        }
        match page.next {
            Some(next) if users.len() < limit && page.missing.is_empty() && begun.elapsed() < USER_SEARCH_TIME => {
                query.after = next
            }
            _ => return Ok(Json(StoredUserPage { users, ..page })),
        }
    }
}

pub(super) async fn describe(editor: Editor, target: Target) -> Result<Response> {
    let entry = editor.get(Key::user(target.name.as_str())).await?;
    let connected = connections(&editor.shared, std::slice::from_ref(&entry)).await?;
    Ok(tagged(entry.revision, shown(&editor.shared, &entry, &connected.items)))
}

pub(super) async fn count(editor: Editor, query: Parameters<CountQuery>) -> Answer<UserCount> {
    let Some(role) = request::query(query)?.role else {
        return Ok(Json(UserCount { users: editor.search(Search::all(Kind::User, 1)).await?.total, complete: true }));
    };
    let mut search = Search { role: Some(role.into()), ..Search::all(Kind::User, CHANGES_MAX as u32) };
    let (begun, mut users) = (Instant::now(), 0);
    loop {
        let page = editor.search(search.clone()).await?;
        users += page.entries.len() as u64;
        match page.next {
            Some(next) if begun.elapsed() < USER_SEARCH_TIME => search.after = next,
            next => return Ok(Json(UserCount { users, complete: next.is_none() })),
        }
    }
}

/// Those that match among the next `limit` candidates.
async fn step(editor: &Editor, query: &UserQuery, limit: usize) -> Result<StoredUserPage> {
    let contains = query.search.as_deref().unwrap_or_default().to_ascii_lowercase();
    let (entries, next, connected) = if query.online == Some(true) {
        // Of a sleeping fleet, few are connected.
        let connected =
            gather(&editor.shared, users::ConnectedUsers { after: query.after.clone(), limit }, limit, users::LIST)
                .await?;
        let entries =
            editor.get_all(connected.items.iter().map(|user| Key::user(user.user.as_str())).collect()).await?;
        (entries.into_iter().flatten().collect(), connected.next.clone(), connected)
    } else {
        let search = Search {
            after: query.after.as_str().into(),
            contains: contains.as_str().into(),
            role: query.role.as_deref().map(Into::into),
            disabled: query.disabled,
            ..Search::all(Kind::User, limit as u32)
        };
        let page = editor.search(search).await?;
        let connected = connections(&editor.shared, &page.entries).await?;
        (page.entries, page.next.map(|next| next.to_string()), connected)
    };
    let matches = |user: &StoredUser| {
        user.name.to_ascii_lowercase().contains(&contains)
            && query.role.as_ref().is_none_or(|role| user.roles.contains(role))
            && query.disabled.is_none_or(|disabled| disabled == user.disabled)
            && query.online.is_none_or(|online| online == (user.connections > 0))
    };
    let visible = entries.iter().filter(|entry| editor.check_author(&entry.name, &entry.record).is_ok());
    let users = visible.filter_map(|entry| shown(&editor.shared, entry, &connected.items)).filter(matches).collect();
    Ok(StoredUserPage { users, next, missing: connected.missing })
}

fn shown(shared: &Shared, entry: &Entry, connected: &[Connected]) -> Option<StoredUser> {
    let (user, clock) = (entry.user()?, &shared.node.clock);
    let found = connected.binary_search_by(|other| other.user.as_str().cmp(&entry.name));
    Some(StoredUser {
        name: entry.name.to_string(),
        roles: user.roles.iter().map(|role| role.name.to_string()).collect(),
        client_id: user.client_id.as_deref().map(str::to_owned),
        disabled: user.disabled,
        certificate: user.password.is_none(),
        previous_password_until_ms: previous_until_ms(user, clock.wall_ms()),
        display_name: user.display_name.to_string(),
        description: user.description.to_string(),
        connections: found.map_or(0, |index| connected[index].connections),
        created_at_ms: Times::of(clock).wall_at_ms(entry.created_at_ms),
        revision: entry.revision,
    })
}

async fn connections(shared: &Arc<Shared>, entries: &[Entry]) -> Result<Gathered<Connected>, Response> {
    if entries.is_empty() {
        return Ok(Gathered::default());
    }
    let names = entries.iter().map(|entry| entry.name.clone()).collect();
    gather(shared, ConnectionsOf(names), usize::MAX, users::LIST).await
}

/// Asks for the connections of these users to a node. Workers list their users in order, so the answer skips from name to name.
#[derive(Serialize, Deserialize)]
pub(crate) struct ConnectionsOf(BTreeSet<Arc<str>>);

impl Question for ConnectionsOf {
    const NAME: &str = "connections_of";

    async fn answer(self, shared: &Arc<Shared>) -> Result<Part, Response> {
        let ConnectionsOf(names) = self;
        let (mut counts, mut seen_to) = (BTreeMap::<Arc<str>, u64>::new(), Some(Arc::<str>::from("")));
        while let Some(seen) = seen_to
            && let Some(name) = names.iter().find(|name| **name > seen)
        {
            let after = Ord::max(&name[..name.floor_char_boundary(name.len() - 1)], &*seen);
            let lists = ask_workers(shared, |answer| AdminRequest::Users {
                after: after.to_owned(),
                count: STEP_USERS,
                answer,
            })
            .await?;
            seen_to = lists.iter().filter_map(|list| list.get(STEP_USERS - 1)).map(|last| last.user.clone()).min();
            for UserConnections { user, connections } in lists.into_iter().flatten() {
                if names.contains(&user) && seen_to.as_ref().is_none_or(|end| user <= *end) {
                    *counts.entry(user).or_default() += connections;
                }
            }
        }
        Ok(Part::of(
            counts.into_iter().map(|(user, connections)| UserConnections { user, connections }).collect(),
            usize::MAX,
        ))
    }
}

//! `/api/v1/message-queues`: declares, shows and deletes message queues. The cluster answers for one partition at a time; these
//! modules ask all of them and merge the answers.

pub(super) mod access;
pub(super) mod bridges;
pub(super) mod changes;
mod declaration;
pub(crate) mod description;
pub(super) mod flow;
pub(super) mod groups;
pub(super) mod position;
pub(super) mod receipts;
pub(super) mod replay;
pub(super) mod room;
mod search;
mod spread;
pub(super) mod traced;

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::{JsonRejection, PathRejection, QueryRejection};
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use futures_util::future::join_all;
use mqtt_admin_api::message_queues::{Backlog, Discard, MessageQueue, MessageQueueList, OfGroup};
use mqtt_admin_api::strict;
use mqtt_cluster::node::api::{QueueError, QueueRequest};
use mqtt_shard::message_queue::{CatalogError, Declaration, DeclaredQueue};
use tokio::time::sleep;

use self::access::Access;
use self::description::{group_backlog, messages};
use super::{Name, Parameters, SharedState, refuse};
use crate::limits::{ADMIN_REQUEST_WAIT, QUEUE_POLL_INTERVAL};

/// An error response: its status, and the cause with the remedy.
#[derive(Debug)]
pub(super) struct Failure(StatusCode, String);

pub(super) async fn list(State(shared): SharedState) -> Result<Json<MessageQueueList>, Failure> {
    let access = Access::open(&shared).await?;
    let queues = join_all(access.catalog.queues.values().map(|queue| access.describe(queue))).await;
    Ok(Json(MessageQueueList { queues }))
}

pub(super) async fn describe(State(shared): SharedState, name: Name) -> Result<Json<MessageQueue>, Failure> {
    let (Path(name), access) = (name?, Access::open(&shared).await?);
    Ok(Json(access.describe(access.queue(&name)?).await))
}

/// An autoscaler stops workers when this number falls, so it is an error rather than a sum with a partition missing.
pub(super) async fn backlog(
    State(shared): SharedState,
    name: Name,
    parameters: Parameters<OfGroup>,
) -> Result<Json<Backlog>, Failure> {
    let (Path(name), Query(OfGroup { group }), access) = (name?, parameters?, Access::open(&shared).await?);
    let queue = access.queue(&name)?;
    let group = group.map(|group| group_of(queue, &group)).transpose()?;
    let partitions = access.statuses(queue).await?;
    let backlog = match group {
        Some(group) => group_backlog(&partitions, &group).ok_or_else(|| Failure::not_ready(queue))?,
        None => partitions.iter().map(|partition| partition.backlog).sum(),
    };
    Ok(Json(Backlog { backlog }))
}

pub(super) async fn declare(
    State(shared): SharedState,
    name: Name,
    parameters: Parameters<Discard>,
    body: Bytes,
) -> Result<Json<MessageQueue>, Failure> {
    let (Path(name), Query(Discard { discard })) = (name?, parameters?);
    let (body, access) =
        (strict(&body).map_err(|error| Failure::of_body(&error.to_string()))?, Access::open(&shared).await?);
    let known = access.catalog.queues.get(name.as_str());
    let declaration =
        declaration::with_defaults(body, &name, known.map(|known| &known.declaration)).map_err(Failure::wrong)?;
    declaration.check().map_err(CatalogError::Invalid)?;
    if let Some(known) = known.filter(|_| !discard) {
        check_losses(&access, known, &declaration).await?;
    }
    let queue = access.change_catalog(|answer| QueueRequest::Declare(Box::new(declaration), answer)).await?;
    loop {
        let description = access.describe(&queue).await;
        if description.ready || access.elapsed() >= ADMIN_REQUEST_WAIT {
            return Ok(Json(description));
        }
        sleep(QUEUE_POLL_INTERVAL).await;
    }
}

/// Refuses a declaration that leaves out `receipts`, a group with a backlog, or `keep` while there is a history.
async fn check_losses(access: &Access<'_>, known: &DeclaredQueue, new: &Declaration) -> Result<(), Failure> {
    let removed: Vec<_> = known.declaration.groups.iter().filter(|group| new.group(&group.name).is_none()).collect();
    let keeps = |declaration: &Declaration| declaration.keep_seconds.or(declaration.keep_bytes).is_some();
    let ends_history = keeps(&known.declaration) && !keeps(new);
    let ends_receipts = known.declaration.receipts.is_some() && new.receipts.is_none();
    if removed.is_empty() && !ends_history && !ends_receipts {
        return Ok(());
    }
    // Nobody is advised to discard messages for a declaration that would be refused anyway.
    access.catalog.clone().declare(new.clone(), known.history, 0)?;
    // Commands wait in the sessions of all shards, so the queue cannot tell whether any do.
    if ends_receipts {
        let what = "receipts: it is left out, and commands that still wait would never get their outcome; repeat it, or give those up \
                    with ?discard=true (ctl: --discard)";
        return Err(Failure(StatusCode::CONFLICT, what.to_owned()));
    }
    let partitions = access.settled_statuses(known).await?;
    for name in removed.into_iter().map(|group| &group.name) {
        let backlog = group_backlog(&partitions, name).ok_or_else(|| Failure::not_ready(known))?;
        if backlog > 0 {
            let what = format!(
                "groups: {name} is left out and has a backlog of {backlog} messages; keep the group, or give them up with \
                 ?discard=true (ctl: --discard)"
            );
            return Err(Failure(StatusCode::CONFLICT, what));
        }
    }
    let history = messages(&partitions).saturating_sub(partitions.iter().map(|partition| partition.backlog).sum());
    if ends_history && history > 0 {
        let what = format!(
            "keep: it is left out, and {history} messages are kept for replay; repeat it, set its seconds to 0, or give them up with \
             ?discard=true (ctl: --discard)"
        );
        return Err(Failure(StatusCode::CONFLICT, what));
    }
    Ok(())
}

pub(super) async fn end(
    State(shared): SharedState,
    name: Name,
    parameters: Parameters<Discard>,
) -> Result<StatusCode, Failure> {
    let (Path(name), Query(Discard { discard }), access) = (name?, parameters?, Access::open(&shared).await?);
    let queue = access.queue(&name)?;
    if queue.declaration.receipts.is_some() && !discard {
        let what = format!(
            "queue {name} collects receipts, and commands that still wait would never get their outcome; give those up with \
             ?discard=true (ctl: --discard)"
        );
        return Err(Failure(StatusCode::CONFLICT, what));
    }
    let dead_letters = access.catalog.default_dead_letters(&queue.declaration).map(|queue| &**queue);
    for queue in std::iter::once(queue).chain(dead_letters).filter(|_| !discard) {
        let (name, held) = (&queue.declaration.name, messages(&access.settled_statuses(queue).await?));
        if held > 0 {
            let what = format!(
                "queue {name} holds {held} messages; delete it when it is empty, or give them up with ?discard=true (ctl: --discard)"
            );
            return Err(Failure(StatusCode::CONFLICT, what));
        }
    }
    access.change_catalog(|answer| QueueRequest::Delete(queue.id, answer)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// The name of a group, if the queue has it.
fn group_of(queue: &DeclaredQueue, group: &str) -> Result<Arc<str>, Failure> {
    let name = &queue.declaration.name;
    queue.declaration.group(group).map(|group| group.name.clone()).ok_or_else(|| {
        let what = format!("queue {name} has no group {group:?}; GET /api/v1/message-queues/{name} lists its groups");
        Failure(StatusCode::NOT_FOUND, what)
    })
}

impl Failure {
    fn wrong(what: String) -> Failure {
        Failure(StatusCode::BAD_REQUEST, what)
    }

    fn of_body(cause: &str) -> Failure {
        Failure::wrong(format!("{cause}; GET /api/v1/openapi.json describes the body"))
    }

    fn gone(what: String) -> Failure {
        Failure(StatusCode::GONE, what)
    }

    fn unavailable(why: &str) -> Failure {
        Failure(StatusCode::SERVICE_UNAVAILABLE, format!("{why}; try again"))
    }

    fn not_ready(queue: &DeclaredQueue) -> Failure {
        Failure::unavailable(&format!(
            "not every partition of queue {} has its declaration yet",
            queue.declaration.name
        ))
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        refuse(self.0, &self.1)
    }
}

impl From<QueueError> for Failure {
    fn from(error: QueueError) -> Failure {
        let status = match error {
            QueueError::Refused(CatalogError::Invalid(_)) => StatusCode::BAD_REQUEST,
            QueueError::Refused(CatalogError::Conflict(_)) => StatusCode::CONFLICT,
            QueueError::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        };
        Failure(status, error.to_string())
    }
}

impl From<CatalogError> for Failure {
    fn from(error: CatalogError) -> Failure {
        QueueError::Refused(error).into()
    }
}

impl From<PathRejection> for Failure {
    fn from(_: PathRejection) -> Failure {
        Failure::wrong("a name in the path is not UTF-8; GET /api/v1/message-queues lists queues and groups".to_owned())
    }
}

impl From<QueryRejection> for Failure {
    fn from(rejection: QueryRejection) -> Failure {
        Failure::wrong(format!("{}; GET /api/v1/openapi.json describes the parameters", cause(&rejection.body_text())))
    }
}

impl From<JsonRejection> for Failure {
    fn from(rejection: JsonRejection) -> Failure {
        Failure::of_body(cause(&rejection.body_text()))
    }
}

/// The field and its error, without the preamble of axum.
fn cause(rejection: &str) -> &str {
    rejection.split_once(": ").map_or(rejection, |(_, cause)| cause)
}

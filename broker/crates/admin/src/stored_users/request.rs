//! The parts of an HTTP request about users or roles: its author, its target and its body.

use std::sync::Arc;

use axum::Json;
use axum::extract::{FromRequestParts, Path, Query};
use axum::http::request::Parts;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse as _, Response};
use mqtt_admin_api::Object;
use mqtt_admin_api::stored_users::{BatchResults, ChangeOutcome, Changed, Precondition};
use mqtt_shard::users::CHANGES_MAX;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::editor::{Author, Edit, Editor};
use super::failure::Failure;
use crate::authorization::Caller;
use crate::limits::ADMIN_PAGE_MAX;
use crate::server::RequestAddress;
use crate::{Parameters, Shared, large_bodies, pages};

/// The user or role in the path, and the revision that it must have.
pub(super) struct Target {
    pub name: String,
    pub revision: Option<u64>,
}

impl Target {
    /// The name, which the body may repeat.
    pub(super) fn named(&self, in_body: Option<&str>) -> Result<&str, Failure> {
        match in_body {
            Some(other) if other != self.name => {
                Err(Failure::Invalid(format!("name: {other:?}: a name cannot change; leave it out")))
            }
            _ => Ok(&self.name),
        }
    }
}

impl FromRequestParts<Arc<Shared>> for Target {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, shared: &Arc<Shared>) -> Result<Target, Failure> {
        let name = Path::<String>::from_request_parts(parts, shared).await;
        let Path(name) = name.map_err(|_| Failure::invalid("write the name in percent-encoded UTF-8"))?;
        let Precondition { revision } = query(Query::try_from_uri(&parts.uri))?;
        Ok(Target { name, revision: revision.or(revision_in(&parts.headers)?) })
    }
}

impl FromRequestParts<Arc<Shared>> for Editor {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, shared: &Arc<Shared>) -> Result<Editor, Failure> {
        let author = match parts.extensions.get::<Caller>() {
            Some(Caller::Provisioner(provisioner)) => Author::Provisioner(provisioner.clone()),
            _ => Author::Administrator,
        };
        Editor::new(shared, author, parts.extensions.get::<RequestAddress>().map(|from| from.0))
    }
}

fn revision_in(headers: &HeaderMap) -> Result<Option<u64>, Failure> {
    let revision = match (headers.get(header::IF_MATCH), headers.get(header::IF_NONE_MATCH)) {
        (None, None) => return Ok(None),
        (Some(tag), None) => tag.to_str().ok().and_then(|tag| tag.trim_matches('"').parse().ok()),
        (None, Some(tag)) if tag == "*" => Some(0),
        // A cache asks that way, and gets the whole answer.
        (None, Some(_)) => return Ok(None),
        (Some(_), Some(_)) => None,
    };
    revision.map(Some).ok_or_else(|| Failure::invalid("send either `If-Match` with one ETag, or `If-None-Match: *`"))
}

pub(super) fn query<T>(query: Parameters<T>) -> Result<T, Failure> {
    query.map(|Query(query)| query).map_err(|error| Failure::Invalid(error.body_text()))
}

pub(super) fn page_size(limit: Option<usize>) -> Result<usize, Failure> {
    pages::size(limit).ok_or_else(|| Failure::Invalid(format!("limit: choose 1 to {ADMIN_PAGE_MAX}")))
}

/// An empty body is an empty object.
pub(super) fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, Failure> {
    let read = large_bodies::json(if body.is_empty() { b"{}" } else { body });
    read.map(|Object(value)| value).map_err(|error| Failure::Invalid(format!("the body is not valid: {error:#}")))
}

pub(super) fn tagged(revision: u64, body: impl Serialize) -> Response {
    ([(header::ETAG, format!("\"{revision}\""))], Json(body)).into_response()
}

pub(super) fn check_batch(count: usize) -> Result<(), Failure> {
    match count {
        0..=CHANGES_MAX => Ok(()),
        _ => Err(Failure::Invalid(format!("the batch has {count} items; send at most {CHANGES_MAX} at a time"))),
    }
}

pub(super) async fn make_batch(editor: &Editor, edits: Vec<Edit>, replaces: bool) -> Result<BatchResults, Failure> {
    let names: Vec<String> = edits.iter().map(|edit| edit.key.name.to_string()).collect();
    let made = editor.make_all(edits.into_iter().map(|edit| edit.at((!replaces).then_some(0))).collect()).await?;
    let results = made.into_iter().zip(names).map(|(made, name)| match made {
        Ok(changed) => changed,
        Err(Failure::Exists(_)) => Changed { name, outcome: ChangeOutcome::Exists, ..Changed::default() },
        Err(Failure::Deleted(_)) => Changed { name, outcome: ChangeOutcome::Skipped, ..Changed::default() },
        Err(failure) => {
            Changed { name, outcome: ChangeOutcome::Failed, error: Some(failure.to_string()), ..Changed::default() }
        }
    });
    Ok(BatchResults { results: results.collect() })
}

//! The size of a page of a list.

use axum::extract::Query;
use axum::response::Response;
use mqtt_admin_api::Paging;

use super::{Parameters, bad_request};
use crate::limits::ADMIN_PAGE_MAX;

/// The query `?after=LAST&limit=N`.
pub(super) type PagingQuery = Parameters<Paging>;

/// The size of a page; `None` if it is beyond the limit.
pub(super) fn size(limit: Option<usize>) -> Option<usize> {
    Some(limit.unwrap_or(ADMIN_PAGE_MAX)).filter(|limit| (1..=ADMIN_PAGE_MAX).contains(limit))
}

/// Where a page begins, and its size.
pub(super) fn bounded(paging: PagingQuery) -> Result<(String, usize), Response> {
    paging
        .ok()
        .and_then(|Query(Paging { after, limit })| Some((after, size(limit)?)))
        .ok_or_else(|| bad_request(&format!("write ?after=LAST&limit=N, with a limit from 1 to {ADMIN_PAGE_MAX}")))
}

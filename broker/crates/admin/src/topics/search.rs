//! `GET /api/v1/topics/search`: the topics whose name contains a text, or matches a filter.

use std::sync::Arc;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use axum::{Extension, Json};
use mqtt_model::protocol::parse_filter;
use mqtt_model::trie::{LevelList, LevelPage, Trie};
use serde::Deserialize;
use serde_json::{Value, json};

use super::scan::{Scanner, Sighting};
use crate::limits::ADMIN_PAGE_MAX;
use crate::retained::page_max;
use crate::{Shared, refuse};

#[derive(Deserialize)]
pub(super) struct Wanted {
    #[serde(default)]
    text: String,
    after: Option<String>,
    #[serde(default = "page_max")]
    limit: usize,
}

pub(super) async fn list(
    State(shared): State<Arc<Shared>>,
    Extension(scanner): Extension<Arc<Scanner>>,
    wanted: Result<Query<Wanted>, QueryRejection>,
) -> Result<Json<Value>, Response> {
    let Ok(Query(Wanted { text, after, limit: limit @ 1..=ADMIN_PAGE_MAX })) = wanted else {
        let what = format!("write ?text=TEXT&after=NEXT&limit=N, with a limit from 1 to {ADMIN_PAGE_MAX}");
        return Err(refuse(StatusCode::BAD_REQUEST, &what));
    };
    let wildcard = text.find(['+', '#']).filter(|_| parse_filter(&text).is_some_and(|filter| filter.share.is_none()));
    let (lower_case, mut filter) = (text.to_lowercase(), Trie::new());
    if wildcard.is_some() {
        filter.insert(&text, ());
    }
    let is_wanted = |topic: &str| {
        let mut matches = wildcard.is_none() && topic.to_lowercase().contains(&lower_case);
        filter.for_each_match(topic, |_, ()| matches = true);
        matches
    };
    let (mut count, mut page) = (0, LevelPage::<bool>::new(after.as_deref(), limit));
    let visit = |sighting: Sighting<'_>| {
        if (sighting.is_first || sighting.is_retained) && is_wanted(sighting.topic) {
            count += u64::from(sighting.is_first);
            if let Some(is_retained) = page.entry(sighting.topic) {
                *is_retained |= sighting.is_retained;
            }
        }
    };
    let coverage = scanner.scan(&shared, &text[..wildcard.unwrap_or(0)], visit).await?;
    let LevelList { levels, end } = page.into_list(|is_retained| is_retained);
    let topics: Vec<Value> =
        levels.iter().map(|(topic, retained)| json!({ "topic": topic, "retained": retained })).collect();
    let next = end.and(levels.last()).map(|(topic, _)| topic);
    Ok(Json(json!({
        "topics": topics,
        "count": count,
        "next": next,
        "missing": coverage.missing,
        "complete": coverage.is_complete,
    })))
}

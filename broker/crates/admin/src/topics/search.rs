//! `GET /api/v1/topics/search`: the topics whose name contains a text, or matches a filter.

use std::sync::Arc;

use axum::extract::{Query, State};
use axum::{Extension, Json};
use mqtt_admin_api::topics::{FoundTopic, FoundTopics, SearchQuery};
use mqtt_model::protocol::parse_filter;
use mqtt_model::trie::{LevelList, LevelPage, Trie};

use super::scan::{Scanner, Sighting, read_page};
use crate::limits::ADMIN_PAGE_MAX;
use crate::pages::size;
use crate::{Answer, Parameters, SharedState, bad_request};

pub(super) async fn list(
    State(shared): SharedState,
    Extension(scanner): Extension<Arc<Scanner>>,
    wanted: Parameters<SearchQuery>,
) -> Answer<FoundTopics> {
    let wanted = wanted.ok().and_then(|Query(wanted)| Some((size(wanted.limit)?, wanted)));
    let Some((limit, SearchQuery { text, after, .. })) = wanted else {
        let what = format!("write ?text=TEXT&after=NEXT&limit=N, with a limit from 1 to {ADMIN_PAGE_MAX}");
        return Err(bad_request(&what));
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
    let (scanner, shared, prefix, is_wanted) = (&scanner, &shared, &text[..wildcard.unwrap_or(0)], &is_wanted);
    let scan = |mut page: LevelPage<bool>| async move {
        let mut count = 0;
        let visit = |sighting: Sighting<'_>| {
            if (sighting.is_first || sighting.is_retained) && is_wanted(sighting.topic) {
                count += u64::from(sighting.is_first);
                if let Some(is_retained) = page.entry(sighting.topic) {
                    *is_retained |= sighting.is_retained;
                }
            }
        };
        let coverage = scanner.scan(shared, prefix, visit).await?;
        Ok((page, (count, coverage)))
    };
    let after = Some(after.as_str()).filter(|after| !after.is_empty());
    let (LevelList { levels, end }, (count, coverage)) = read_page(shared, text.clone(), (after, limit), scan).await?;
    let next = end.and(levels.last()).map(|(topic, _)| topic.clone());
    let topics = levels.into_iter().map(|(topic, retained)| FoundTopic { topic, retained }).collect();
    let missing = coverage.missing.into_iter().collect();
    Ok(Json(FoundTopics { topics, count, next, missing, complete: coverage.is_complete }))
}

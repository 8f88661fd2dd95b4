//! `GET /api/v1/topics/counts`: how many topics lie below each branch of one level of the tree.

use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json};
use mqtt_admin_api::topics::{Branch, TopicCount, TopicCounts, TreeQuery};
use mqtt_model::trie::LevelPage;
use mqtt_model::trie::levels::split_level;

use super::rounded;
use super::scan::{Scanner, Sighting, read_page};
use super::tree::{Wanted, next_page};
use crate::{Answer, Parameters, SharedState};

fn add(count: &mut TopicCount, sighting: &Sighting<'_>) {
    count.topics += u64::from(sighting.is_first);
    count.retained += u64::from(sighting.is_retained);
    count.messages_per_second += sighting.messages_per_second;
}

fn shown(count: TopicCount) -> TopicCount {
    TopicCount { messages_per_second: rounded(count.messages_per_second), ..count }
}

pub(super) async fn list(
    State(shared): SharedState,
    Extension(scanner): Extension<Arc<Scanner>>,
    wanted: Parameters<TreeQuery>,
) -> Answer<TopicCounts> {
    let wanted = Wanted::checked(wanted)?;
    let (scanner, shared, prefix) = (&scanner, &shared, &wanted.prefix);
    let scan = |mut page: LevelPage<TopicCount>| async move {
        let mut total = TopicCount::default();
        let visit = |sighting: Sighting<'_>| {
            add(&mut total, &sighting);
            if let Some((name, Some(_))) = sighting.topic.strip_prefix(prefix).map(split_level)
                && let Some(count) = page.entry(name)
            {
                add(count, &sighting);
            }
        };
        let coverage = scanner.scan(shared, prefix, visit).await?;
        Ok((page, (total, coverage)))
    };
    let (list, (total, coverage)) =
        read_page(shared, prefix.clone(), (wanted.after_level(), wanted.limit), scan).await?;
    let next = next_page(&list);
    let branches = list.levels.into_iter().filter(|(_, count)| count.topics > 0);
    Ok(Json(TopicCounts {
        branches: branches.map(|(name, below)| Branch { name, below: shown(below) }).collect(),
        total: shown(total),
        next,
        missing: coverage.missing.into_iter().collect(),
        complete: coverage.is_complete,
    }))
}

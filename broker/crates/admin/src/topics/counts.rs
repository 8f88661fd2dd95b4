//! `GET /api/v1/topics/counts`: how many topics lie below each branch of one level of the tree.

use std::sync::Arc;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::response::Response;
use axum::{Extension, Json};
use mqtt_model::trie::LevelPage;
use mqtt_model::trie::levels::split_level;
use serde_json::{Value, json};

use super::rounded;
use super::scan::{Scanner, Sighting};
use super::tree::{Wanted, next_page};
use crate::Shared;

#[derive(Default)]
struct Count {
    topics: u64,
    retained: u64,
    messages_per_second: f64,
}

impl Count {
    fn add(&mut self, sighting: &Sighting<'_>) {
        self.topics += u64::from(sighting.is_first);
        self.retained += u64::from(sighting.is_retained);
        self.messages_per_second += sighting.messages_per_second;
    }

    /// The schema `TopicCount`.
    fn shown(&self) -> Value {
        json!({ "topics": self.topics, "retained": self.retained, "messages_per_second": rounded(self.messages_per_second) })
    }
}

pub(super) async fn list(
    State(shared): State<Arc<Shared>>,
    Extension(scanner): Extension<Arc<Scanner>>,
    wanted: Result<Query<Wanted>, QueryRejection>,
) -> Result<Json<Value>, Response> {
    let wanted = Wanted::checked(wanted)?;
    let (mut total, mut page) = (Count::default(), LevelPage::<Count>::new(wanted.after_level(), wanted.limit));
    let visit = |sighting: Sighting<'_>| {
        total.add(&sighting);
        if let Some((name, Some(_))) = sighting.topic.strip_prefix(&wanted.prefix).map(split_level)
            && let Some(count) = page.entry(name)
        {
            count.add(&sighting);
        }
    };
    let coverage = scanner.scan(&shared, &wanted.prefix, visit).await?;
    let list = page.into_list(|count| count);
    let branches = list.levels.iter().filter(|(_, count)| count.topics > 0);
    let branches: Vec<Value> = branches.map(|(name, count)| json!({ "name": name, "below": count.shown() })).collect();
    Ok(Json(json!({
        "branches": branches,
        "total": total.shown(),
        "next": next_page(&list),
        "missing": coverage.missing,
        "complete": coverage.is_complete,
    })))
}

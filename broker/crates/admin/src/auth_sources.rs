//! `/api/v1/auth`: the sources of logins and rights on all nodes.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use axum::response::Response;
use mqtt_admin_api::auth::{
    AuthDecision, AuthDecisions, AuthProbe, AuthSource, AuthSources, CacheQuery, ClearedCache, DecisionQuery,
};
use mqtt_auth::sources::{Entry, Role, SourceStatus};
use mqtt_frontend::worker::{AdminRequest, DecisionsRequest};
use mqtt_model::protocol::valid_topic_name;
use serde::{Deserialize, Serialize};

use super::members::{Answered, List, Part, Question, ask_workers, gather};
use super::{Answer, Parameters, Shared, SharedState, bad_request, unavailable};
use crate::limits::AUTH_DECISIONS_MAX;

/// What each node is asked.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum MemberQuestion {
    Sources,
    ClearCache(CacheQuery),
    Decisions(DecisionQuery),
}

pub(super) async fn list(State(shared): SharedState) -> Answer<AuthSources> {
    let order = List::by(|source: &AuthSource| format!("{:04} {}", source.position, source.node));
    let found = gather(&shared, MemberQuestion::Sources, usize::MAX, order).await?;
    Ok(Json(AuthSources { sources: found.items, missing: found.missing }))
}

pub(super) async fn probe(State(shared): SharedState) -> Json<AuthProbe> {
    let sources = shared.node.auth.sources();
    Json(AuthProbe { unavailable: sources.repeat_logins().await })
}

pub(super) async fn clear_cache(State(shared): SharedState, query: Parameters<CacheQuery>) -> Answer<ClearedCache> {
    let Query(query) = query.map_err(|_| bad_request("write ?user=NAME, or nothing for all users"))?;
    let question = MemberQuestion::ClearCache(query);
    let cleared = gather::<Answered<usize>>(&shared, question, usize::MAX, List::unordered()).await?;
    if !cleared.missing.is_empty() {
        let what =
            format!("the cache is cleared except on {}, which did not answer; try again", cleared.missing.join(", "));
        return Err(unavailable(&what));
    }
    Ok(Json(ClearedCache { answers: cleared.items.iter().map(|node| node.answer).sum(), nodes: cleared.items.len() }))
}

pub(super) async fn decisions(State(shared): SharedState, query: Parameters<DecisionQuery>) -> Answer<AuthDecisions> {
    let is_valid =
        |query: &Query<DecisionQuery>| query.topic.as_deref().map_or(query.client_id.is_some(), valid_topic_name);
    let Some(Query(query)) = query.ok().filter(is_valid) else {
        return Err(bad_request("write ?client_id=ID, ?topic=TOPIC or both, with a topic without + and #"));
    };
    if !shared.node.auth.sources().access.checks_topics {
        return Ok(Json(AuthDecisions::default()));
    }
    let order = List::by(|decision: &AuthDecision| decision.client_id.clone());
    let found = gather(&shared, MemberQuestion::Decisions(query), AUTH_DECISIONS_MAX, order).await?;
    Ok(Json(AuthDecisions { decisions: found.items, more: found.next.is_some(), missing: found.missing }))
}

impl Question for MemberQuestion {
    const NAME: &str = "auth";

    async fn answer(self, shared: &Arc<Shared>) -> Result<Part, Response> {
        let auth = &shared.node.auth;
        Ok(match self {
            MemberQuestion::Sources => {
                Part::of((1..).zip(auth.sources().entries.iter()).map(shown).collect(), usize::MAX)
            }
            MemberQuestion::ClearCache(CacheQuery { user }) => {
                let count = auth.clear_caches(user.as_deref());
                ask_workers(shared, |answer| AdminRequest::Recheck { user: user.clone(), answer }).await?;
                Answered::part(count)
            }
            MemberQuestion::Decisions(DecisionQuery { client_id, topic }) => {
                let count = AUTH_DECISIONS_MAX + 1;
                let ask = |answer| {
                    AdminRequest::Decisions(DecisionsRequest {
                        client_id: client_id.clone(),
                        topic: topic.clone(),
                        count,
                        answer,
                    })
                };
                let mut all = ask_workers(shared, ask).await?.concat();
                all.sort_by(|left, right| left.client_id.cmp(&right.client_id));
                Part::of(all, AUTH_DECISIONS_MAX)
            }
        })
    }
}

fn shown((position, entry): (usize, &Arc<Entry>)) -> AuthSource {
    let SourceStatus { outage, requests, failures, in_flight, waiting, cached, .. } = entry.status();
    let (Role { logins, topics, .. }, error) = (entry.role(), outage.map(|outage| outage.error));
    let (node, name, kind) = (String::new(), entry.settings.name.to_string(), entry.settings.kind.name().to_owned());
    AuthSource { node, position, name, kind, logins, topics, error, requests, failures, in_flight, waiting, cached }
}

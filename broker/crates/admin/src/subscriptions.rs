//! `GET /api/v1/subscriptions`, `/clients/ID/subscriptions` and `/groups`: who gets what, and what waits for the members of shared
//! subscriptions.

pub(super) mod of_node;

use std::convert::identity;
use std::sync::Arc;

use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use mqtt_admin_api::clients::{Scope, Scoped};
use mqtt_admin_api::subscriptions::{
    ClientSubscription, ClientSubscriptions, Group, GroupPage, Subscription, SubscriptionPage, SubscriptionQuery,
};
use mqtt_frontend::worker::ClientsWanted;
use mqtt_model::protocol::{parse_filter, valid_topic_name};
use mqtt_shard::{SharedGroup, Subscriptions, SubscriptionsOf};

use super::clients::{BY_CLIENT, ClientId, ScopeQuery, not_connected, not_utf8, unknown_scope};
use super::members::{List, Question, gather, gather_within};
use super::pages::{PagingQuery, bounded, size};
use super::{Shared, refuse};
use crate::limits::ADMIN_PAGE_MAX;

const BY_FILTER: List<Subscription> = List::by(|subscription| subscription.filter.clone().unwrap_or_default());
const BY_SUBSCRIBER: List<Subscription> = List::by(|subscription| subscription.client_id.clone());

/// What a query asks for, if it has exactly one of its three choices.
fn wanted(
    SubscriptionQuery { client_id, filter, topic, after, limit }: SubscriptionQuery,
) -> Option<(Subscriptions, List<Subscription>)> {
    let (of, list) = match (client_id, filter, topic) {
        (Some(client_id), None, None) => (SubscriptionsOf::Client(client_id.into()), BY_FILTER),
        (None, Some(filter), None) if parse_filter(&filter).is_some() => {
            (SubscriptionsOf::Filter(filter.into()), BY_SUBSCRIBER)
        }
        (None, None, Some(topic)) if valid_topic_name(&topic) => (SubscriptionsOf::Topic(topic.into()), BY_SUBSCRIBER),
        _ => return None,
    };
    Some((Subscriptions { of, after, count: size(limit)? }, list))
}

pub(super) async fn list(
    State(shared): State<Arc<Shared>>,
    query: Result<Query<SubscriptionQuery>, QueryRejection>,
) -> Result<Json<SubscriptionPage>, Response> {
    let Some((wanted, list)) = query.ok().and_then(|Query(query)| wanted(query)) else {
        let what = format!(
            "write one of ?client_id=ID, ?filter=FILTER (exactly this one) and ?topic=TOPIC (all that match it), and if there are \
             many, &after=LAST&limit=N with a limit from 1 to {ADMIN_PAGE_MAX}"
        );
        return Err(refuse(StatusCode::BAD_REQUEST, &what));
    };
    let limit = wanted.count;
    Ok(gather(&shared, Question::Subscriptions(wanted), limit, list).await?.page(identity))
}

/// All subscriptions of a connected client, without pages.
pub(super) async fn of_client(State(shared): State<Arc<Shared>>, client_id: ClientId, scope: ScopeQuery) -> Response {
    let Ok(Path(client_id)) = client_id else { return not_utf8() };
    let Ok(Query(Scoped { scope })) = scope else { return unknown_scope() };
    match all_of_client(&shared, &client_id, scope.unwrap_or_default()).await {
        Ok(subscriptions) => Json(ClientSubscriptions { subscriptions }).into_response(),
        Err(refusal) => refusal,
    }
}

async fn all_of_client(
    shared: &Arc<Shared>,
    client_id: &str,
    scope: Scope,
) -> Result<Vec<ClientSubscription>, Response> {
    let find = |scope| {
        let wanted = ClientsWanted { client_id: Some(client_id.to_owned()), limit: 1, ..ClientsWanted::default() };
        gather_within(scope, shared, Question::Clients(wanted), 1, BY_CLIENT)
    };
    // This node first, so that the answer about its own clients never waits for a member that is down.
    let (mut asked, mut found) = (Scope::Node, find(Scope::Node).await?);
    if found.items.is_empty() && scope == Scope::Cluster {
        (asked, found) = (scope, find(scope).await?);
    }
    let node = found.items.pop().ok_or_else(|| not_connected(scope, &found.missing))?.node;
    let (mut all, mut next) = (Vec::new(), Some(String::new()));
    while let Some(after) = next {
        let of = SubscriptionsOf::Client(client_id.into());
        let question = Question::Subscriptions(Subscriptions { of, after, count: ADMIN_PAGE_MAX });
        let page = gather_within(asked, shared, question, ADMIN_PAGE_MAX, BY_FILTER).await?;
        if page.missing.contains(&node) {
            let what = format!("the client is connected to {node}, which did not answer; try again");
            return Err(refuse(StatusCode::SERVICE_UNAVAILABLE, &what));
        }
        let of_connection = page.items.into_iter().filter(|item| item.connected && item.node == node);
        all.extend(
            of_connection.map(|item| ClientSubscription { filter: item.filter.unwrap_or_default(), qos: item.qos }),
        );
        next = page.next;
    }
    Ok(all)
}

pub(super) async fn groups(
    State(shared): State<Arc<Shared>>,
    paging: PagingQuery,
) -> Result<Json<GroupPage>, Response> {
    let (after, limit) = bounded(paging)?;
    // The members of a group are connected to several nodes, and their sessions are in several shards.
    let list = List::<SharedGroup> {
        key: |shared| shared.group.to_string(),
        join: Some(|known, other| known.merge(other.clone())),
    };
    Ok(gather(&shared, Question::SharedGroups { after, limit }, limit, list).await?.page(shown))
}

fn shown(SharedGroup { group, connected, away, queued_messages, members }: SharedGroup) -> Group {
    let members = members.iter().map(ToString::to_string).collect();
    Group { group: group.to_string(), connected, away, queued_messages, members }
}

//! `GET /api/v1/subscriptions`, `/clients/ID/subscriptions` and `/groups`: who gets what, and what waits for the members of shared
//! subscriptions.

mod of_node;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::convert::identity;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::response::Response;
use mqtt_admin_api::clients::Scope;
use mqtt_admin_api::subscriptions::{
    ClientSubscription, ClientSubscriptions, Group, GroupPage, Subscription, SubscriptionPage, SubscriptionQuery,
};
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_frontend::worker::{AdminRequest, ClientsWanted};
use mqtt_model::protocol::{parse_filter, valid_topic_name};
use mqtt_shard::{SharedGroup, SharedGroups, Subscriptions, SubscriptionsOf};
use serde::{Deserialize, Serialize};

use super::clients::{BY_CLIENT, ScopeQuery, not_connected, read_scope};
use super::members::{List, Part, Question, ask_cluster, ask_workers, gather_page, gather_within};
use super::message_queues::groups::add_backlogs;
use super::pages::{PagingQuery, bounded, size};
use super::{Answer, Name, Parameters, Shared, SharedState, bad_request, not_utf8, unavailable};
use crate::limits::ADMIN_PAGE_MAX;
use crate::walks::{AT_ONCE, Stretch, Wanted};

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

pub(super) async fn list(State(shared): SharedState, query: Parameters<SubscriptionQuery>) -> Answer<SubscriptionPage> {
    let Some((wanted, list)) = query.ok().and_then(|Query(query)| wanted(query)) else {
        let what = format!(
            "write one of ?client_id=ID, ?filter=FILTER (exactly this one) and ?topic=TOPIC (all that match it), and if there are \
             many, &after=LAST&limit=N with a limit from 1 to {ADMIN_PAGE_MAX}"
        );
        return Err(bad_request(&what));
    };
    let (Subscriptions { of, after, count }, name) = (&wanted, format!("{:?}", wanted.of));
    let question = |after| Subscriptions { of: of.clone(), after, count: *count };
    Ok(gather_page((Scope::Cluster, &shared), (name, list), (after, *count), question).await?.page(identity))
}

/// All subscriptions of a connected client, without pages.
pub(super) async fn of_client(State(shared): SharedState, id: Name, scope: ScopeQuery) -> Answer<ClientSubscriptions> {
    let Path(client_id) = id.map_err(|_| not_utf8())?;
    let (shared, scope) = (&shared, read_scope(scope)?);
    let find = |scope| {
        let wanted = ClientsWanted { client_id: Some(client_id.clone()), limit: 1, ..ClientsWanted::default() };
        gather_within(scope, shared, wanted, 1, BY_CLIENT)
    };
    // This node first, so that the answer about its own clients never waits for a member that is down.
    let (mut asked, mut found) = (Scope::Node, find(Scope::Node).await?);
    if found.items.is_empty() && scope == Scope::Cluster {
        (asked, found) = (scope, find(scope).await?);
    }
    let node = found.items.pop().ok_or_else(|| not_connected(scope, &found.missing))?.node;
    let (mut all, mut next) = (Vec::new(), Some(String::new()));
    while let Some(after) = next {
        let of = SubscriptionsOf::Client(client_id.as_str().into());
        let question = Subscriptions { of, after, count: ADMIN_PAGE_MAX };
        let page = gather_within(asked, shared, question, ADMIN_PAGE_MAX, BY_FILTER).await?;
        if page.missing.contains(&node) {
            let what = format!("the client is connected to {node}, which did not answer; try again");
            return Err(unavailable(&what));
        }
        let of_connection = page.items.into_iter().filter(|item| item.connected && item.node == node);
        all.extend(
            of_connection.map(|item| ClientSubscription { filter: item.filter.unwrap_or_default(), qos: item.qos }),
        );
        next = page.next;
    }
    Ok(Json(ClientSubscriptions { subscriptions: all }))
}

pub(super) async fn groups(State(shared): SharedState, paging: PagingQuery) -> Answer<GroupPage> {
    let (after, limit) = bounded(paging)?;
    // The members of a group are connected to several nodes, and their sessions are in several shards.
    let list = List::<SharedGroup> {
        key: |shared| shared.group.to_string(),
        join: Some(|known, other| known.merge(other.clone())),
    };
    let question = |after| GroupsWanted { after, limit };
    let found = gather_page((Scope::Cluster, &shared), (String::new(), list), (&after, limit), question).await?;
    let mut page: Json<GroupPage> = found.page(shown);
    add_backlogs(&shared, &mut page.groups).await;
    Ok(page)
}

/// Asks for the shared subscriptions of a node's clients, and of absent clients whose shard it leads.
#[derive(Serialize, Deserialize)]
pub(super) struct GroupsWanted {
    after: String,
    limit: usize,
}

impl Question for GroupsWanted {
    const NAME: &str = "shared_groups";

    async fn answer(self, shared: &Arc<Shared>) -> Result<Part, Response> {
        let GroupsWanted { after, limit } = self;
        let place = |group: &SharedGroup| group.group.to_string();
        let page = Wanted { list: String::new(), place: &place, after: &after, count: limit + 1 };
        let found = page.read_ahead(shared, AT_ONCE, |count| own_groups(shared, &after, count)).await?;
        Ok(Part::of(found.items.into(), limit))
    }
}

async fn own_groups(shared: &Shared, after: &str, count: usize) -> Result<Stretch<SharedGroup>, Response> {
    let ask = |answer| AdminRequest::SharedGroups { after: after.to_owned(), count, answer };
    let mut lists = ask_workers(shared, ask).await?;
    let ask = |answer| ClusterRequest::SharedGroups { after: after.to_owned(), count, answer };
    lists.push(ask_cluster(shared, ask).await?);
    let mut groups = BTreeMap::<Arc<str>, SharedGroup>::new();
    for group in lists.into_iter().flat_map(SharedGroups::into_list) {
        match groups.entry(group.group.clone()) {
            Entry::Vacant(place) => drop(place.insert(group)),
            Entry::Occupied(mut known) => known.get_mut().merge(group),
        }
    }
    Ok(Stretch::of(groups.into_values().take(count).collect(), count))
}

fn shown(SharedGroup { group, connected, away, queued_messages, members }: SharedGroup) -> Group {
    let (members, queued_messages) = (members.iter().map(ToString::to_string).collect(), Some(queued_messages as u64));
    Group { group: group.to_string(), connected, away, queued_messages, queues: Vec::new(), members }
}

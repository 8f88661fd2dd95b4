//! `GET /api/v1/topics`: one level of the topic tree.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use axum::response::Response;
use bytes::Bytes;
use mqtt_admin_api::message::Message as ShownMessage;
use mqtt_admin_api::topics::{TopicLevel, TopicTree, TreeQuery};
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_cluster::node::retained::RetainedRequest;
use mqtt_frontend::worker::{AdminRequest, SeenTopic, TopicsRequest};
use mqtt_model::identity::ShardId;
use mqtt_model::message::Message;
use mqtt_model::protocol::valid_topic_name;
use mqtt_model::trie::levels::split_level;
use mqtt_model::trie::{LevelList, LevelPage};
use mqtt_runtime::clock::Clock;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::value::{Published, join_workers};
use super::{MemberQuestion, ask_nodes, rounded};
use crate::limits::{
    ADMIN_PAGE_MAX, MEMBER_ANSWER_BYTES_MAX, MEMBER_ANSWER_WAIT, SEEN_PAYLOAD_BYTES_MAX, TREE_PAYLOAD_BYTES_MAX,
};
use crate::members::{ask_cluster, ask_workers};
use crate::message::show;
use crate::pages::size;
use crate::walks::{self, AT_ONCE, Stretch};
use crate::{Answer, Parameters, Shared, SharedState, bad_request};

/// First levels with `$` whose retained messages are searched and counted.
const DOLLAR_ROOTS_MAX: usize = 100;

/// The answer of one node.
#[derive(Serialize, Deserialize)]
pub(super) struct NodeLevels {
    list: LevelList<Level>,
    /// The shards whose retained messages it has read.
    shards: Vec<ShardId>,
    /// Its workers know every topic that they have had.
    is_complete: bool,
}

/// What one node knows of a level, or all.
#[derive(Default, Serialize, Deserialize)]
struct Level {
    has_children: bool,
    retained: Option<ShownMessage>,
    published: Option<Published>,
}

/// The same while a node collects it.
#[derive(Clone, Default)]
struct OwnLevel {
    has_children: bool,
    retained: Option<Message>,
    seen: Option<SeenTopic>,
}

impl OwnLevel {
    fn shown(self, clock: &Clock) -> Level {
        let retained = self.retained.map(|mut message| {
            if message.properties.len() > SEEN_PAYLOAD_BYTES_MAX {
                message.fields_mut().properties = Bytes::new();
            }
            show(&message, None, TREE_PAYLOAD_BYTES_MAX, clock)
        });
        let published = self.seen.map(|seen| Published::of(&seen, TREE_PAYLOAD_BYTES_MAX, clock));
        Level { has_children: self.has_children, retained, published }
    }
}

impl Level {
    fn join(&mut self, other: Level) {
        self.has_children |= other.has_children;
        self.retained = self.retained.take().or(other.retained);
        self.published = self.published.take().into_iter().chain(other.published).reduce(Published::join);
    }

    /// `None` if all that is left is the memory of a deleted retained message.
    fn into_item(self, prefix: &str, name: &str) -> Option<TopicLevel> {
        let Level { has_children, mut retained, published } = self;
        let is_retained = retained.is_some();
        if let (Some(published), Some(retained)) = (&published, &mut retained) {
            published.date(retained);
        }
        let message = published.as_ref().and_then(Published::unretained).cloned().or(retained);
        (has_children || message.is_some()).then(|| TopicLevel {
            name: name.to_owned(),
            topic: format!("{prefix}{name}"),
            has_children,
            retained: is_retained,
            message,
            messages_per_second: rounded(published.map_or(0.0, |published| published.messages_per_second)),
        })
    }
}

/// A page of the names after one, from a source that has to look at all. `read` gets the number of names to find.
pub(super) async fn read_levels<T, A, F>(
    shared: &Shared,
    list: String,
    (after, limit): (Option<&str>, usize),
    pages: usize,
    read: impl FnOnce(usize) -> F,
) -> Result<(LevelList<T>, A), Response>
where
    T: Clone + Default + Send + 'static,
    A: Clone + Send + 'static,
    F: Future<Output = Result<(LevelPage<T>, A), Response>>,
{
    // The empty name is a place too.
    let (place, begin) = (|(name, _): &(String, T)| format!("/{name}"), after.map(|name| format!("/{name}")));
    let wanted = walks::Wanted { list, place: &place, after: begin.as_deref().unwrap_or_default(), count: limit + 1 };
    let read = |count| async move {
        let (page, about) = read(count).await?;
        let LevelList { levels, end } = page.into_list(|value| value);
        Ok(Stretch { items: levels.into(), has_more: end.is_some(), about: (end, about) })
    };
    let Stretch { items, about: (end, about), .. } = wanted.read_ahead(shared, pages, read).await?;
    let mut page = LevelPage::new(after, limit);
    page.merge(LevelList { levels: items.into(), end }, |known, value| *known = value);
    Ok((page.into_list(|value| value), about))
}

/// The levels that this node knows, with the shards that it has read and whether its workers know every topic.
async fn find_own(
    shared: &Shared,
    prefix: &str,
    after: &Option<String>,
    count: usize,
) -> Result<(LevelPage<OwnLevel>, (Vec<ShardId>, bool)), Response> {
    let shards = shared.node.cluster.status.borrow().shards;
    let of_shards = ask_cluster(shared, |answer| {
        let page = LevelPage::new(after.as_deref(), count);
        ClusterRequest::LedRetained(RetainedRequest::Levels { prefix: prefix.to_owned(), page, shards, answer })
    });
    let of_workers = ask_workers(shared, |answer| {
        AdminRequest::Topics(TopicsRequest::Levels { prefix: prefix.to_owned(), after: after.clone(), count, answer })
    });
    let ((retained, shards), of_workers) = tokio::try_join!(of_shards, of_workers)?;
    let mut page = LevelPage::<OwnLevel>::new(after.as_deref(), count);
    page.merge(retained.into_list(|level| level), |own, level| {
        (own.has_children, own.retained) = (level.has_children, level.message);
    });
    let is_complete = of_workers.iter().all(|(_, is_complete)| *is_complete);
    for (list, _) in of_workers {
        page.merge(list, |own, level| {
            own.has_children |= level.has_children;
            own.seen = own.seen.take().into_iter().chain(level.topic).reduce(join_workers);
        });
    }
    Ok((page, (shards, is_complete)))
}

pub(super) async fn of_node(
    shared: &Shared,
    prefix: String,
    after: Option<String>,
    count: usize,
) -> Result<NodeLevels, Response> {
    let read = |count| find_own(shared, &prefix, &after, count);
    let (LevelList { levels: own, mut end }, (shards, is_complete)) =
        read_levels(shared, prefix.clone(), (after.as_deref(), count), AT_ONCE, read).await?;
    let (mut levels, mut bytes) = (Vec::new(), 0);
    for (name, own) in own {
        if bytes > MEMBER_ANSWER_BYTES_MAX {
            end = Some(name);
            break;
        }
        let level = (name, own.shown(&shared.node.clock));
        bytes += serde_json::to_vec(&level).map_or(0, |encoded| encoded.len());
        levels.push(level);
    }
    Ok(NodeLevels { list: LevelList { levels, end }, shards, is_complete })
}

/// A query within its limits.
pub(super) struct Wanted {
    pub prefix: String,
    after: String,
    pub limit: usize,
}

impl Wanted {
    pub(super) fn checked(wanted: Parameters<TreeQuery>) -> Result<Wanted, Response> {
        let is_valid =
            |Wanted { prefix, .. }: &Wanted| prefix.is_empty() || prefix.ends_with('/') && valid_topic_name(prefix);
        let bounded = |Query(TreeQuery { prefix, after, limit })| Some(Wanted { prefix, after, limit: size(limit)? });
        let Some(wanted) = wanted.ok().and_then(bounded).filter(is_valid) else {
            let what = format!(
                "write ?prefix=PREFIX&after=NEXT&limit=N, with a prefix that is empty or ends with / and has no wildcards, and a \
                 limit from 1 to {ADMIN_PAGE_MAX}"
            );
            return Err(bad_request(&what));
        };
        Ok(wanted)
    }

    /// The level after which the page begins.
    pub(super) fn after_level(&self) -> Option<&str> {
        (!self.after.is_empty()).then(|| split_level(&self.after).0)
    }
}

/// The name of the last level, if more follow. An empty `after` asks for the first page, so the empty name is written as `/`.
pub(super) fn next_page<T>(LevelList { levels, end }: &LevelList<T>) -> Option<String> {
    end.as_ref().and(levels.last()).map(|(name, _)| if name.is_empty() { "/".to_owned() } else { name.clone() })
}

pub(super) async fn list(State(shared): SharedState, wanted: Parameters<TreeQuery>) -> Answer<TopicTree> {
    let mut wanted = Wanted::checked(wanted)?;
    let begun = Instant::now();
    loop {
        let tree = read(&shared, &wanted).await?;
        match tree.next {
            // The page had only deleted retained messages.
            Some(next) if tree.topics.is_empty() && begun.elapsed() < MEMBER_ANSWER_WAIT => wanted.after = next,
            _ => return Ok(Json(tree)),
        }
    }
}

/// The first levels that begin with `$`, and whether these are all.
pub(super) async fn dollar_roots(shared: &Arc<Shared>) -> Result<(Vec<String>, bool), Response> {
    // `$` follows `#`, with which no topic begins.
    let tree = read(shared, &Wanted { prefix: String::new(), after: "#".to_owned(), limit: DOLLAR_ROOTS_MAX }).await?;
    let names = tree.topics.into_iter().map(|level| level.name).filter(|name| name.starts_with('$')).collect();
    Ok((names, tree.next.is_none_or(|next| !next.starts_with('$'))))
}

async fn read(shared: &Arc<Shared>, wanted: &Wanted) -> Result<TopicTree, Response> {
    let (Wanted { prefix, limit, .. }, after) = (wanted, wanted.after_level());
    let question = MemberQuestion::Levels { prefix: prefix.clone(), after: after.map(str::to_owned), count: *limit };
    let (answers, mut missing) = ask_nodes::<NodeLevels>(shared, question).await?;
    let mut silent: BTreeSet<ShardId> = (0..shared.node.cluster.status.borrow().shards).map(ShardId).collect();
    let (mut page, mut complete) = (LevelPage::<Level>::new(after, *limit), true);
    for NodeLevels { list, shards, is_complete } in answers {
        page.merge(list, Level::join);
        silent.retain(|shard| !shards.contains(shard));
        complete &= is_complete;
    }
    missing.extend(silent.iter().map(|shard| format!("shard {}", shard.0)));
    let list = page.into_list(|level| level);
    let next = next_page(&list);
    let topics = list.levels.into_iter().filter_map(|(name, level)| level.into_item(prefix, &name)).collect();
    Ok(TopicTree { topics, next, complete: complete && missing.is_empty(), missing })
}

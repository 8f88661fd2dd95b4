//! The leader's answers to readers that ask for their next page.
//!
//! No majority confirms the leadership first: the replica has only committed messages, and the commit of a page goes through the log.

use std::collections::BTreeMap;
use std::sync::Arc;

use mqtt_model::identity::{ConnectionId, NodeIncarnation};
use mqtt_shard::message_queue::pages::{NextPage, PageAnswer, PageQuery, with_wall_offset};
use mqtt_shard::message_queue::{Membership, PartitionId};

use super::{Handle, Leader, read_parts};
use crate::host::frames::ShardFrame;

/// The unanswered queries. A group has one reader, so the catalog bounds their number. The query of a reader that peeks is only here
/// while its page is read.
#[derive(Default)]
pub(super) struct PageQueries(BTreeMap<Key, Held>);

/// The partition, the group, and the reader if it peeks.
type Key = (PartitionId, Arc<str>, Option<(NodeIncarnation, Membership)>);

struct Held {
    asked: Asked,
    is_being_read: bool,
}

#[derive(Clone, PartialEq)]
struct Asked {
    node: NodeIncarnation,
    connection: ConnectionId,
    query: PageQuery,
}

impl Asked {
    fn key(&self) -> Key {
        let PageQuery { reader, peeks, .. } = &self.query;
        (reader.partition, reader.group.clone(), peeks.then_some((self.node, reader.membership)))
    }
}

impl Leader {
    /// A reader asks for its next page, perhaps again.
    pub(crate) fn asked_next_page(&mut self, node: NodeIncarnation, connection: ConnectionId, query: PageQuery) {
        let asked = Asked { node, connection, query };
        // A reader that was fenced must not displace the query of its successor.
        if let NextPage::Never(answer) = self.read(|state| state.next_page(node, &asked.query)) {
            return self.send_page(&asked, answer);
        }
        if self.page_queries.0.get(&asked.key()).is_none_or(|held| held.asked != asked) {
            self.page_queries.0.insert(asked.key(), Held { asked, is_being_read: false });
        }
        self.answer_page_queries();
    }

    /// Answers the queries for which there is an answer now, and room on the link.
    pub(crate) fn answer_page_queries(&mut self) {
        if self.page_queries.0.is_empty() {
            return;
        }
        let mut queries = std::mem::take(&mut self.page_queries.0);
        queries.retain(|_, held| held.is_being_read || self.begin_answer(held));
        self.page_queries.0 = queries;
    }

    /// False if the query is not held any longer.
    fn begin_answer(&self, held: &mut Held) -> bool {
        match self.read(|state| state.next_page(held.asked.node, &held.asked.query)) {
            NextPage::Never(answer) => {
                self.send_page(&held.asked, answer);
                return false;
            }
            NextPage::Ready if !self.io.deps.mesh.is_crowded(held.asked.node.node) => {
                held.is_being_read = true;
                let asked = held.asked.clone();
                self.spawn(async move |leader| {
                    let answer = leader.read_next_page(&asked).await;
                    leader.with(|leader| leader.end_read(&asked, answer));
                });
            }
            NextPage::Ready | NextPage::NotYet => return !held.asked.query.peeks,
        }
        true
    }

    /// Without an answer the reader asks again.
    fn end_read(&mut self, asked: &Asked, answer: Option<PageAnswer>) {
        if self.page_queries.0.get(&asked.key()).is_some_and(|held| held.asked == *asked) {
            self.page_queries.0.remove(&asked.key());
            answer.into_iter().for_each(|answer| self.send_page(asked, answer));
        }
    }

    fn send_page(&self, Asked { node, connection, query }: &Asked, answer: PageAnswer) {
        let number = query.reader.membership.number;
        self.io.send_to(*node, ShardFrame::NextPage { connection: *connection, number, answer });
    }
}

impl Handle {
    async fn read_next_page(&self, Asked { node, query, .. }: &Asked) -> Option<PageAnswer> {
        let (shard, replica, now_ms) =
            self.with(|leader| (leader.shard.0, leader.group.clone(), leader.io.deps.clock.cluster_ms()))?;
        // Entries may have been applied since the task was spawned.
        let page = match replica.with(|state| state.next_page(*node, query)) {
            NextPage::Ready => replica.with(|state| state.read_page(query.clone(), now_ms))?,
            NextPage::Never(answer) => return Some(answer),
            NextPage::NotYet => return None,
        };
        let page = with_wall_offset(page, self.with(|leader| leader.io.deps.directory.wall_offset_ms())?);
        let parts = read_parts(&replica, shard, page.needs()).await?;
        page.finish(&parts)
    }
}

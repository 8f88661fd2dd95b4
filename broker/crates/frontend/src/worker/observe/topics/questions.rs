//! What administrators ask a worker about the topics that its clients have published to.

use std::sync::Arc;

use mqtt_model::message::Message;
use mqtt_model::trie::levels::split_level;
use mqtt_model::trie::{LevelList, LevelPage};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::TopicRecorder;
use super::table::Record;

/// A question about the topics of a worker.
#[derive(Debug)]
pub enum TopicsRequest {
    /// Lists the levels that follow a prefix.
    Levels {
        /// Empty, or ending with `/`.
        prefix: String,
        /// List only levels after this one.
        after: Option<String>,
        /// Greatest number of levels.
        count: usize,
        /// Receives the levels, and whether the worker still knows every topic that it has had.
        answer: oneshot::Sender<(LevelList<SeenLevel>, bool)>,
    },
    /// Describes one topic.
    One(String, oneshot::Sender<Option<SeenTopic>>),
    /// Lists the topics with the highest rates, in no order.
    Busiest {
        /// Which rate.
        order: TopicOrder,
        /// Greatest number of topics.
        count: usize,
        /// Receives the topics.
        answer: oneshot::Sender<Vec<(Arc<str>, TopicRate)>>,
    },
    /// Lists the topics that have a rate, or a latest message without RETAIN, in no order.
    Names {
        /// With which they begin.
        prefix: String,
        /// List only topics after this one.
        after: String,
        /// Receives the topics, and whether the worker still knows every topic that it has had.
        answer: oneshot::Sender<(Names, bool)>,
    },
}

/// Topics, each with whether its latest message had RETAIN, and its messages per second.
type Names = Vec<(Arc<str>, bool, f64)>;

/// A level in the tree of a worker's topics.
#[derive(Debug)]
pub struct SeenLevel {
    /// The topic that ends with this level.
    pub topic: Option<SeenTopic>,
    /// A topic below it had a latest message without RETAIN. Whether the others still exist, only their shards know.
    pub has_children: bool,
}

/// A topic with its latest message.
#[derive(Clone, Debug)]
pub struct SeenTopic {
    /// Its payload may be cut, and it has no time of expiry.
    pub message: Message,
    /// Size of the whole payload.
    pub payload_bytes: usize,
    /// The Message Expiry Interval.
    pub expiry_seconds: Option<u32>,
    /// When it arrived, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// The same, to order the messages of one node.
    pub at: Instant,
    /// The rate of the topic.
    pub rate: TopicRate,
}

/// What was published to a topic in the last seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TopicRate {
    /// Messages.
    pub messages_per_second: f64,
    /// Bytes of their payloads.
    pub bytes_per_second: f64,
}

/// The rate by which topics are compared.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TopicOrder {
    /// Messages.
    #[default]
    MessagesPerSecond,
    /// Bytes of their payloads.
    BytesPerSecond,
}

impl TopicRate {
    /// Adds the rate of the same topic elsewhere.
    pub fn add(&mut self, other: TopicRate) {
        self.messages_per_second += other.messages_per_second;
        self.bytes_per_second += other.bytes_per_second;
    }
}

impl TopicOrder {
    /// Puts the higher rate first.
    pub fn compare(self, left: &TopicRate, right: &TopicRate) -> std::cmp::Ordering {
        match self {
            TopicOrder::MessagesPerSecond => right.messages_per_second.total_cmp(&left.messages_per_second),
            TopicOrder::BytesPerSecond => right.bytes_per_second.total_cmp(&left.bytes_per_second),
        }
    }
}

impl TopicRecorder {
    /// Answers a question. The requester may have gone.
    pub(crate) fn answer(&self, request: TopicsRequest) {
        let is_complete = !self.table.has_forgotten() && !self.sampler.has_skipped();
        match request {
            TopicsRequest::Levels { prefix, after, count, answer } => {
                let _ = answer.send((self.levels(&prefix, after.as_deref(), count), is_complete));
            }
            TopicsRequest::One(topic, answer) => {
                let found = self.table.get(&topic);
                let _ =
                    answer.send(found.and_then(|(topic, record)| self.table.describe(topic, record, Instant::now())));
            }
            TopicsRequest::Busiest { order, count, answer } => drop(answer.send(self.busiest(order, count))),
            TopicsRequest::Names { prefix, after, answer } => {
                let _ = answer.send((self.names(&prefix, &after), is_complete));
            }
        }
    }

    fn names(&self, prefix: &str, after: &str) -> Names {
        let (now, mut names) = (Instant::now(), Names::new());
        for (topic, record) in self.table.records().filter(|(topic, _)| topic.starts_with(prefix) && ***topic > *after)
        {
            let (is_retained, rate) = (record.is_retained(), self.table.rate(record, now).messages_per_second);
            if !is_retained || rate > 0.0 {
                names.push((topic.clone(), is_retained, rate));
            }
        }
        names
    }

    fn levels(&self, prefix: &str, after: Option<&str>, count: usize) -> LevelList<SeenLevel> {
        let mut page = LevelPage::<(Option<(&Arc<str>, &Record)>, bool)>::new(after, count);
        for (topic, record) in self.table.records() {
            let Some((name, below)) = topic.strip_prefix(prefix).map(split_level) else { continue };
            if below.is_some() && record.is_retained() {
                continue;
            }
            match (page.entry(name), below) {
                (Some((own, _)), None) => *own = Some((topic, record)),
                (Some((_, has_children)), Some(_)) => *has_children = true,
                (None, _) => {}
            }
        }
        let now = Instant::now();
        page.into_list(|(own, has_children)| SeenLevel {
            topic: own.and_then(|(topic, record)| self.table.describe(topic, record, now)),
            has_children,
        })
    }

    fn busiest(&self, order: TopicOrder, count: usize) -> Vec<(Arc<str>, TopicRate)> {
        let now = Instant::now();
        let rates = self.table.records().map(|(topic, record)| (topic, self.table.rate(record, now)));
        let mut active: Vec<_> = rates.filter(|(_, rate)| rate.messages_per_second > 0.0).collect();
        if active.len() > count {
            active.select_nth_unstable_by(count, |left, right| order.compare(&left.1, &right.1));
        }
        active.into_iter().take(count).map(|(topic, rate)| (topic.clone(), rate)).collect()
    }
}

//! Which topics exist, their values, and the busiest.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::message::Message;
use crate::page::Limit;

schemas! {
    TopicName: { "type": "string", "minLength": 1, "pattern": "^[^+#/]*(/[^+#/]*){0,127}$", "examples": ["status"] }
}

operations! {
    /// One level of the topic tree, with the latest message and the rate of each topic.
    ///
    /// Has the topics with a retained message, and those that were published to without RETAIN and that the nodes still remember. A page may be
    /// shorter than `limit` although another follows.
    list_topics: GET "/topics" {
        query: TreeQuery,
        answer: 200 TopicTree,
    }

    /// The topics with the highest rates in the last 5 to 10 seconds.
    list_busiest_topics: GET "/topics/busiest" {
        query: BusiestQuery,
        answer: 200 BusiestTopics,
    }

    /// The number and the rate of the topics below a prefix, and below each of its branches.
    count_topics: GET "/topics/counts" {
        query: TreeQuery,
        answer: 200 TopicCounts,
    }

    /// The topics whose name contains the text, in upper or lower case.
    ///
    /// A filter with wildcards finds the matching topics below the levels that precede its first wildcard, and reads only these.
    search_topics: GET "/topics/search" {
        query: SearchQuery,
        answer: 200 FoundTopics,
    }

    /// The latest message, the retained message and the rate of a topic.
    get_topic: GET "/topic" {
        query: OfTopic,
        answer: 200 TopicValue,
    }
}

paged_query! {
    /// The level of the topic tree that is asked for.
    TreeQuery {
        /// Empty for the root; otherwise it ends with `/`.
        #[serde(default)]
        #[schemars(regex(pattern = "^([^+#/]*/){0,127}$"))]
        pub prefix: String,
    }
}

/// A page of one level of the topic tree.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TopicTree {
    /// Ordered by name.
    pub topics: Vec<TopicLevel>,
    /// The `after` of the next page; null on the last.
    pub next: Option<String>,
    /// The members or shards that did not answer in time, and are missing here.
    pub missing: Vec<String>,
    /// False if topics may be lacking: something is missing, or a worker has forgotten topics or sampled a flood.
    pub complete: bool,
}

/// A level of the topic tree.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TopicLevel {
    /// The level; it may be empty.
    pub name: String,
    /// The prefix and the name. Add `/` for the prefix of its children.
    pub topic: String,
    /// There are topics below it.
    pub has_children: bool,
    /// The topic has a retained message.
    pub retained: bool,
    /// The latest, cut at 256 bytes, and without properties beyond 16 KiB.
    pub message: Option<Message>,
    /// Of this topic without its children, in the last 5 to 10 seconds.
    pub messages_per_second: f64,
}

/// The busiest topics that are asked for.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct BusiestQuery {
    /// The rate that counts.
    #[schemars(extend("default" = "messages_per_second"))]
    pub sort: Option<TopicSort>,
    /// The most topics of the answer.
    #[schemars(with = "Option<Limit>")]
    pub limit: Option<usize>,
}

/// The order of topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "each is a field of a topic")]
pub enum TopicSort {
    MessagesPerSecond,
    BytesPerSecond,
}

/// The topics with the highest rates.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BusiestTopics {
    /// The busiest first.
    pub topics: Vec<BusyTopic>,
    /// The members or shards that did not answer in time, and are missing here.
    pub missing: Vec<String>,
}

/// The rates of a topic.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BusyTopic {
    /// The topic.
    pub topic: String,
    /// Its messages.
    pub messages_per_second: f64,
    /// The bytes of their payloads.
    pub bytes_per_second: f64,
}

/// The number of topics below a prefix.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TopicCounts {
    /// A page of its branches, ordered by name.
    pub branches: Vec<Branch>,
    /// All topics below the prefix.
    pub total: TopicCount,
    /// The `after` of the next page; null on the last.
    pub next: Option<String>,
    /// The members or shards that did not answer in time, and are missing here.
    pub missing: Vec<String>,
    /// False if topics may be lacking, as in the tree, or because not all were read in time.
    pub complete: bool,
}

/// A level with topics below it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Branch {
    /// The level.
    pub name: String,
    /// The topics below it.
    pub below: TopicCount,
}

/// A number of topics.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TopicCount {
    /// Their number.
    pub topics: u64,
    /// Those of them with a retained message.
    pub retained: u64,
    /// The rate of all together.
    pub messages_per_second: f64,
}

paged_query! {
    /// The topics that are searched for.
    SearchQuery {
        /// A part of their name, or a topic filter with wildcards.
        #[serde(default)]
        pub text: String,
    }
}

/// A page of the topics that were found.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FoundTopics {
    /// Ordered by name.
    pub topics: Vec<FoundTopic>,
    /// Of all pages.
    pub count: u64,
    /// The `after` of the next page; null on the last.
    pub next: Option<String>,
    /// The members or shards that did not answer in time, and are missing here.
    pub missing: Vec<String>,
    /// False if topics may be lacking, as in the tree, or because not all were read in time.
    pub complete: bool,
}

/// A topic that was found.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FoundTopic {
    /// The topic.
    pub topic: String,
    /// It has a retained message.
    pub retained: bool,
}

/// The query that names a topic.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct OfTopic {
    /// The topic.
    #[schemars(with = "TopicName")]
    pub topic: String,
}

/// What is known of a topic.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TopicValue {
    /// The topic.
    pub topic: String,
    /// Its latest message, cut at 16 KiB.
    pub latest: Option<Message>,
    /// Its retained message, whole.
    pub retained: Option<Message>,
    /// Its rate in the last 5 to 10 seconds.
    pub messages_per_second: f64,
    /// The members or shards that did not answer in time, and are missing here.
    pub missing: Vec<String>,
}

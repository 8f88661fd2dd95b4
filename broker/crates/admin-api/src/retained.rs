//! The retained messages of the whole cluster.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::limits::ADMIN_PAGE_MAX;
use crate::publish::BASE64;
use crate::sessions::Deleted;
use crate::topics::TopicName;

schemas! {
    RetainedFilter: { "type": "string", "minLength": 1, "pattern": r"^(?!\$share(/|$))((\+|[^+#/]*)/){0,127}(\+|#|[^+#/]*)$" }
}

operations! {
    /// The retained messages that match the filter (`#` if there is none).
    list_retained: GET "/retained" {
        query: RetainedQuery,
        answer: 200 RetainedPage,
    }

    /// Stores up to 1000 retained messages and delivers them to no present subscriber:
    /// `{"retained": [{"topic": "a", "payload": "BASE64", "qos": 1}]}`.
    ///
    /// After 503 some may be stored.
    store_retained: POST "/retained" {
        body: RetainedBatch,
        answer: 204 (),
    }

    /// The same as POST, but a topic that has a retained message keeps it.
    add_retained: PATCH "/retained" {
        body: RetainedBatch,
        answer: 200 AddedRetained,
    }

    /// Deletes retained messages that match the filter, and tells no subscriber; repeat it while `more` is true.
    ///
    /// The messages of the broker's probe are never deleted. After 503 some may be deleted; the error says how many at least.
    delete_matching_retained: DELETE "/retained" {
        query: Matching,
        answer: 200 Deleted,
    }

    /// The number of retained messages that match the filter (`#` if there is none), without those of the broker's probe.
    count_retained: GET "/retained-count" {
        query: CountQuery,
        answer: 200 RetainedCount,
    }

    /// The payload of a retained message; percent-encode the topic: `a%2Fb`.
    get_retained_payload: GET "/retained/{topic}" {
        path: [topic: TopicName],
        answer: 200 (),
        openapi: { "responses": { "200": { "content": { "application/octet-stream": {} } } } },
    }

    /// Deletes a retained message.
    delete_retained: DELETE "/retained/{topic}" {
        path: [topic: TopicName],
        answer: 204 (),
    }
}

paged_query! {
    /// The retained messages that are asked for.
    RetainedQuery {
        /// A topic filter, but not that of a shared subscription.
        #[schemars(with = "Option<RetainedFilter>")]
        pub filter: Option<String>,
    }
}

/// The retained messages that are to be counted.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CountQuery {
    /// A topic filter, but not that of a shared subscription.
    #[schemars(with = "Option<RetainedFilter>")]
    pub filter: Option<String>,
}

/// The retained messages that are to be deleted.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Matching {
    /// A topic filter, but not that of a shared subscription.
    #[schemars(with = "RetainedFilter")]
    pub filter: String,
}

/// A page of retained messages.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RetainedPage {
    /// The messages, without their payloads.
    pub retained: Vec<Retained>,
    /// The `after` of the next page; null on the last.
    pub next: Option<String>,
}

/// A retained message.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Retained {
    /// Its topic.
    pub topic: String,
    /// Its QoS.
    pub qos: u8,
    /// The size of its payload.
    pub payload_bytes: usize,
    /// Null if it does not expire.
    pub expires_at_ms: Option<u64>,
}

/// A number of retained messages, for which every shard has answered.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RetainedCount {
    /// Their number.
    pub count: u64,
}

/// Retained messages that are to be stored.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RetainedBatch {
    /// The messages.
    #[schemars(length(max = ADMIN_PAGE_MAX))]
    pub retained: Vec<NewRetained>,
}

/// What has become of retained messages that were to replace none.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AddedRetained {
    /// How many are not stored, because their topics have a message. It may be too low if a shard changes its leader meanwhile.
    pub kept: usize,
}

/// A retained message that is to be stored.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewRetained {
    /// A topic outside of `$SYS`.
    #[schemars(length(min = 1, max = 65535), regex(pattern = r"^(?!\$SYS(/|$))[^+#/\x00]*(/[^+#/\x00]*){0,127}$"))]
    pub topic: String,
    /// Its payload in base64.
    #[schemars(length(min = 4), regex(pattern = BASE64))]
    pub payload: String,
    /// Its QoS.
    #[serde(default)]
    #[schemars(extend("enum" = [0, 1, 2]))]
    pub qos: u8,
    /// Its properties: base64 of their MQTT 5.0 encoding, without the length.
    #[serde(default)]
    #[schemars(regex(pattern = BASE64), extend("examples" = ["AQE="]))]
    pub properties: String,
    /// How long it is kept; without it, until it is replaced or deleted.
    #[schemars(range(max = u32::MAX))]
    pub expiry_seconds: Option<u32>,
}

/// No page lacks a shard: the request fails instead.
impl crate::Page for RetainedPage {
    type Item = Retained;

    const KEY: &str = "retained";

    fn new(retained: Vec<Retained>, next: Option<String>, _: Vec<String>) -> RetainedPage {
        RetainedPage { retained, next }
    }

    fn into_parts(self) -> (Vec<Retained>, Option<String>, Vec<String>) {
        (self.retained, self.next, Vec::new())
    }
}

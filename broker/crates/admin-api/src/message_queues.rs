//! Message queues. Their queries refuse unknown parameters: with a misspelt one, a request would do more than was meant.

mod declaration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::declaration::QueueGroupName;
pub use self::declaration::{Declaration, GroupDeclaration, Keep, Order, ReceiptsDeclaration};
use crate::message::{MessageProperties, Payload};
use crate::monitoring::Finding;

const POSITION: &str = "^(earliest|latest|([0-9]{1,19}[smhd])+|[0-9a-f]{16}-(0|[1-9][0-9]{0,3})-(0|[1-9][0-9]{0,18}))$";

schemas! {
    QueueName: { "type": "string", "pattern": "^[A-Za-z0-9][A-Za-z0-9._-]{0,319}(:dead)?$", "examples": ["orders"] }
    QueueMessageId: { "type": "string", "pattern": "^[0-9a-f]{16}-(0|[1-9][0-9]{0,3})-(0|[1-9][0-9]{0,18})$" }
    QueuePosition: { "type": "string", "anyOf": [{ "pattern": POSITION }, { "format": "date-time", "pattern": "^[0-8][0-9]{3}-" }, { "const": "current" }] }
}

operations! {
    /// All message queues, each as below.
    list_message_queues: GET "/message-queues" {
        answer: 200 MessageQueueList,
    }

    /// A message queue with its figures.
    ///
    /// It has its `declaration`, `ready` (if not, the `reason`), `backlog`, `oldest_age_seconds`, `members`, `seconds_until_full`, other
    /// figures, and those of its `groups`. All figures are `null` while a partition does not answer.
    get_message_queue: GET "/message-queues/{name}" {
        path: [name: QueueName],
        answer: 200 MessageQueue,
    }

    /// Declares or changes it: `{"filters": ["orders/#"], "groups": [{"name": "billing"}]}`.
    ///
    /// It waits up to five seconds until the queue is ready. 409 if it has another `owner`, if `partitions` or `dead_letters` would
    /// change, or if `receipts`, `keep` with a history, or a group with a backlog is left out without `discard=true`.
    declare_message_queue: PUT "/message-queues/{name}" {
        path: [name: QueueName],
        query: Discard,
        body: Declaration,
        answer: 200 MessageQueue,
        openapi: { "requestBody": { "content": { "application/json": {
            "example": { "filters": ["orders/#"], "groups": [{ "name": "billing" }] },
        } } } },
    }

    /// Deletes it, and its default dead-letter queue.
    ///
    /// 409 if one of them holds messages or collects receipts without `discard=true`, or is the dead-letter queue of a group.
    delete_message_queue: DELETE "/message-queues/{name}" {
        path: [name: QueueName],
        query: Discard,
        answer: 204 (),
    }

    /// `backlog`: the messages that wait or are in flight, for the `metrics-api` trigger of KEDA.
    ///
    /// 503 while that is unknown.
    get_message_queue_backlog: GET "/message-queues/{name}/backlog" {
        path: [name: QueueName],
        query: OfGroup,
        answer: 200 Backlog,
    }

    /// The `messages` that it keeps, or that a group has not finished; they stay.
    ///
    /// `since` is a duration (`1h`), an RFC 3339 time, an id, `earliest` or `latest`. `next`, given as `after`, continues without gap or
    /// repetition, also with messages that come later; `more` says that there are some already. 410 if the position is gone. With `topic`
    /// or `publisher`, a request searches for two seconds at most, and `searched` counts the messages that it has looked at.
    read_message_queue: GET "/message-queues/{name}/messages" {
        path: [name: QueueName],
        query: ReadQuery,
        answer: 200 QueuedMessages,
    }

    /// Removes the backlog of a group, or else all messages; `purged` counts them.
    purge_message_queue: POST "/message-queues/{name}/purge" {
        path: [name: QueueName],
        query: OfGroup,
        answer: 200 Purged,
    }

    /// Moves the messages of a dead-letter queue back to the groups where they failed.
    ///
    /// It works for two seconds at most, and answers `redriven` and `remaining`. Repeat it with the answer's `until` while some remain.
    /// Those whose group is gone stay.
    redrive_message_queue: POST "/message-queues/{name}/redrive" {
        path: [name: QueueName],
        query: Until,
        answer: 200 Redriven,
    }

    /// Moves one message that a group has not finished to its dead-letter queue: `{"id": "5f0c6e1a9b3d7c42-1-7"}`.
    ///
    /// 409 if the group has no dead-letter queue, or has members and has not read the message yet.
    reject_message_queue_message: POST "/message-queues/{name}/groups/{group}/reject" {
        path: [name: QueueName, group: QueueGroupName],
        body: Reject,
        answer: 200 MessageQueue,
    }

    /// Sets the position of a group: `{"to": "1h"}`, any other value of `since`, or `current`.
    ///
    /// Only `discard` gives up the unfinished messages before it, and `latest` needs that.
    seek_message_queue_group: POST "/message-queues/{name}/groups/{group}/seek" {
        path: [name: QueueName, group: QueueGroupName],
        body: Seek,
        answer: 200 MessageQueue,
    }
}

/// The query that allows a loss.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Discard {
    /// Messages may be lost by this request.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("default" = false))]
    pub discard: bool,
}

/// The query that may name a group.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OfGroup {
    /// A group of the queue.
    pub group: Option<String>,
}

/// All message queues.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct MessageQueueList {
    /// Ordered by name.
    pub queues: Vec<MessageQueue>,
}

/// A message queue. Its figures are null while a partition does not answer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct MessageQueue {
    /// Its name.
    pub name: String,
    /// How it is declared.
    pub declaration: Declaration,
    /// It stores every matching message from now on.
    pub ready: bool,
    /// Why not.
    pub reason: Option<String>,
    /// Some partition has no room for further messages, so `overflow` decides.
    pub full: Option<bool>,
    /// Messages that some group has not finished.
    pub backlog: Option<u64>,
    /// All messages that it keeps.
    pub messages: Option<u64>,
    /// Their size.
    pub bytes: Option<u64>,
    /// The age of the oldest message of the backlog; also null without a backlog.
    pub oldest_age_seconds: Option<u64>,
    /// The members of all its groups.
    pub members: Option<u64>,
    /// Of the first partition to be full; also null if none grows.
    pub seconds_until_full: Option<u64>,
    /// Messages that it has refused because it was full.
    pub refused: Option<u64>,
    /// Messages that it has dropped because it was full.
    pub dropped: Option<u64>,
    /// Messages that have expired in it.
    pub expired: Option<u64>,
    /// The quota for which it counts.
    pub quota: Option<String>,
    /// Why further nodes do not raise its rate, and the remedy; null if it uses all nodes.
    pub bottleneck: Option<String>,
    /// The figures of its groups.
    #[serde(default)]
    pub groups: Vec<GroupFigures>,
}

/// The figures of a consumer group, which are null while a partition does not answer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct GroupFigures {
    /// Its name.
    pub name: String,
    /// Messages that wait or are in flight.
    pub backlog: Option<u64>,
    /// Messages that wait for a member.
    pub waiting: Option<u64>,
    /// Messages that a member has, and has not acknowledged.
    pub in_flight: Option<u64>,
    /// Its connected members.
    pub members: Option<u64>,
    /// The age of the oldest message of the backlog; also null without a backlog.
    pub oldest_age_seconds: Option<u64>,
    /// Messages that its members have acknowledged.
    pub acknowledged: Option<u64>,
    /// Deliveries that have failed.
    pub failed: Option<u64>,
    /// Messages that have moved to its dead-letter queue.
    pub dead_lettered: Option<u64>,
    /// Messages that it has discarded, because of `discard_rejected`.
    pub discarded: Option<u64>,
    /// The bridge that reads it, as known a few seconds ago.
    pub bridge: Option<String>,
    /// What health has found about it or its bridge.
    pub finding: Option<Finding>,
}

/// The backlog of a queue or group.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Backlog {
    /// The messages that wait or are in flight.
    pub backlog: u64,
}

paged_query! {
    /// The messages that are asked for.
    #[serde(deny_unknown_fields)]
    ReadQuery {
        /// Only those that this group has not finished.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        pub group: String,
        /// Where to begin. Ignored with `after`, so a client may keep it in its URL.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        #[schemars(extend("default" = "earliest", "not" = { "const": "current" }, "anyOf" = [{ "$ref": "#/components/schemas/QueuePosition" }, { "const": "" }]))]
        pub since: String,
        /// Only those whose topic this topic filter matches.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        pub topic: String,
        /// Only those from this client id.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        pub publisher: String,
    }
}

/// A page of about 1 MiB at most, which may be short or empty although more messages follow.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct QueuedMessages {
    /// In the order of storing.
    pub messages: Vec<QueuedMessage>,
    /// The `after` of the next request.
    pub next: String,
    /// The queue has stored more already. If not, `next` gives what it stores later.
    pub more: bool,
    /// The messages that it has looked at, also those that `topic` or `publisher` leave out.
    #[serde(default)]
    pub searched: u64,
}

/// A message in a queue.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct QueuedMessage {
    /// No other message ever has it. A dead letter keeps its id and its time.
    pub id: String,
    /// When it was stored, by the cluster's clock.
    pub stored_at_ms: u64,
    /// Its topic.
    pub topic: String,
    /// The client id of its publisher.
    pub publisher: String,
    /// Its QoS.
    pub qos: u8,
    /// Its RETAIN flag.
    pub retain: bool,
    /// Null if it does not expire.
    pub expires_at_ms: Option<u64>,
    /// Its payload.
    #[serde(flatten)]
    pub payload: Payload,
    /// Its MQTT 5.0 properties.
    pub properties: MessageProperties,
    /// Where a dead letter has failed. Once it is redriven, only that group gets it.
    pub failed_in: Option<FailedIn>,
}

/// Where a dead letter has failed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FailedIn {
    /// The queue.
    pub queue: String,
    /// The group.
    pub group: String,
    /// Why a bridge has rejected it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// A queue or a backlog is purged.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Purged {
    /// The number of messages.
    pub purged: u64,
}

/// How far a redrive goes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Until {
    /// The `until` of the answer before, unchanged. Leaves dead letters that came after the first request.
    pub until: Option<String>,
}

/// How far a redrive is.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Redriven {
    /// The messages that this request has moved.
    pub redriven: u64,
    /// So many remain at most.
    pub remaining: u64,
    /// The `until` of the next request.
    pub until: String,
}

/// The message that is to become a dead letter.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object with the key id")]
pub struct Reject {
    /// Its id.
    #[schemars(with = "QueueMessageId")]
    pub id: String,
}

/// The position that a group is to have.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object with the key to")]
pub struct Seek {
    /// A duration, an RFC 3339 time, the id of a message, `earliest`, `latest`, or `current`: where the group is.
    #[schemars(with = "QueuePosition")]
    pub to: String,
    /// The group gives up the unfinished messages before the position.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub discard: Option<bool>,
}

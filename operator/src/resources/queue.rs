//! The `MqttQueue` resource: a message queue of an `MqttBroker`. Its bounds are those of the brokers, which check them again.
//! Deliberately absent: what becomes of it (`queues`).

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use mqtt_settings::schema::FILTERS_RULE;
use mqtt_settings_macro::api_fields;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use super::{
    BrokerRef, Overflow, UNLIMITED,
    status::{conditions, time},
};

/// On an `MqttQueue` in the namespace of its broker: the owner of an existing queue that it is to manage. Empty for a queue without one.
pub(crate) const OWNER_ANNOTATION: &str = "mqttbroker.dev/owner";

/// A message queue of an MQTT broker.
#[api_fields]
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "mqttbroker.dev",
    version = "v1alpha1",
    kind = "MqttQueue",
    plural = "mqttqueues",
    shortname = "mqq",
    category = "mqtt",
    namespaced,
    doc = "A message queue of an MQTT broker",
    status = "MqttQueueStatus",
    derive = "PartialEq",
    validation = Rule::new("self.spec.brokerRef == oldSelf.spec.brokerRef")
        .message("brokerRef can't change: make a new MqttQueue for another broker"),
    printcolumn(name = "Broker", type_ = "string", json_path = ".spec.brokerRef.name"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
    printcolumn(name = "Backlog", type_ = "string", json_path = ".status.columns.backlog"),
    printcolumn(
        name = "Oldest",
        type_ = "date",
        description = "age of the oldest message",
        json_path = ".status.oldestMessageTime"
    ),
    printcolumn(name = "Members", type_ = "string", json_path = ".status.columns.members"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[x_kube(
    validation = Rule::new("self.deadLetters || has(self.receipts) || has(self.filters) && size(self.filters) > 0")
        .message("filters is empty: list a topic filter, or set receipts or deadLetters"),
    validation = Rule::new("!self.deadLetters || !has(self.receipts)")
        .message("receipts: a queue with deadLetters has none, make another MqttQueue for them"),
    validation = Rule::new("!has(self.receipts) || self.overflow != 'Refuse' || !has(self.messagesMax) && !has(self.bytesMax)")
        .message("overflow: a receipt can't be refused, choose DropOldest or DropNewest, or set no limit"),
    validation = Rule::new("!self.deadLetters || !has(self.filters) || size(self.filters) == 0")
        .message("filters: a queue with deadLetters has none, remove them"),
    validation = Rule::new("!self.deadLetters || !has(self.groups) || self.groups.all(one, !has(one.deadLetterQueue))")
        .message("groups: a queue with deadLetters can't have a deadLetterQueue itself, remove it"),
    validation = Rule::new("!has(self.groups) || self.groups.all(one, !has(one.deadLetterQueue) || !has(one.discardRejected) || !one.discardRejected)")
        .message("groups: a group with discardRejected has no deadLetterQueue, remove one of them"),
    validation = Rule::new("!has(self.messagesMax) || self.messagesMax >= self.partitions")
        .message("messagesMax is below partitions: raise it, each partition gets an equal share")
)]
pub(crate) struct MqttQueueSpec {
    /// The broker that has this queue.
    pub broker_ref: BrokerRef,

    /// Up to 16 topic filters. The queue stores each message that matches one of them, once.
    #[schemars(schema_with = "filters")]
    pub filters: Vec<String>,

    /// The queue has no filters, and stores the dead letters of the groups that name it.
    #[serde(default)]
    #[x_kube(validation = Rule::new("self == oldSelf").message("deadLetters can't change: make a new MqttQueue"))]
    pub dead_letters: bool,

    /// The queue collects a receipt when a persistent session stores a command, and one when that leaves. It then needs no filters.
    pub receipts: Option<Receipts>,

    /// Number of partitions, over which topics are spread.
    #[serde(default = "default_partitions")]
    #[schemars(range(min = 1, max = 16))]
    #[x_kube(
        validation = Rule::new("self == oldSelf").message("partitions can't change: make a new MqttQueue to have another number")
    )]
    pub partitions: i32,

    /// Also store messages of QoS 0, on a best-effort basis.
    #[serde(default = "super::yes")]
    pub store_qos0: bool,

    /// Most messages; each partition gets an equal share. Unset: no limit, and publishers wait when the store is full.
    #[schemars(range(min = 1, max = UNLIMITED))]
    pub messages_max: Option<i64>,

    /// The same in bytes: a number, or a quantity such as `1Gi`.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "super::size::read")]
    #[schemars(schema_with = "super::size::positive")]
    pub bytes_max: Option<i64>,

    /// What happens at `messagesMax` or `bytesMax`: `Refuse`, `DropOldest` or `DropNewest`. With `Refuse`, a publisher of MQTT 5.0 gets 0x97
    /// and one of 3.1.1 waits, whatever other queues do. A full store or quota drops nothing.
    #[serde(default = "default_overflow")]
    pub overflow: Overflow,

    /// Messages that stay for replay after all groups have acknowledged them. With both limits, the smaller history holds.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub keep: Keep,

    /// Up to 16 groups. Each gets every message, and shares it out among its members.
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".to_owned()]))]
    pub groups: Vec<Group>,

    /// What deleting this resource does. `WhenEmpty` waits until the queue holds no messages, not even for replay or as default dead letters, and has no
    /// `receipts`. `Discard` deletes it with its messages, and also allows removing `receipts` or a group with a backlog. `Retain` leaves the queue in the
    /// broker, where it goes on storing. If the namespace is deleted, the resource goes at once, and a queue that remains stores nothing new.
    #[serde(default)]
    pub deletion_policy: QueueDeletionPolicy,
}

/// The commands whose receipts a queue collects.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
pub(crate) struct Receipts {
    /// 1 to 16 topic filters. A message is a command if one of them matches it.
    #[schemars(schema_with = "command_filters", length(min = 1))]
    #[required]
    pub of: Vec<String>,

    /// Up to 16 topic filters, each of which overlaps one of `of`. A command that one matches replaces the waiting ones of its topic.
    #[schemars(schema_with = "command_filters")]
    pub latest_only: Vec<String>,
}

/// How much a queue keeps of what was acknowledged.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct Keep {
    /// For how long such messages stay.
    #[schemars(range(min = 0, max = 4_294_967_295_i64))]
    pub seconds: Option<i64>,

    /// How many bytes of them stay: a number, or a quantity such as `1Gi`.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "super::size::read")]
    #[schemars(schema_with = "super::size::or_zero")]
    pub bytes: Option<i64>,
}

/// A group of a message queue.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
pub(crate) struct Group {
    /// Members subscribe to `$share/NAME/FILTER`. On a broker, a name belongs to the namespace that had it first.
    #[schemars(length(min = 1, max = 64))]
    #[x_kube(validation = Rule::new("self.matches('^[^/+#]+$')").message("groups: a name must not hold '/', '+' or '#'"))]
    pub name: String,

    /// `Topic`: the messages of a topic come in order, and are at one member at a time. `None`: any member with room gets the next.
    #[serde(default)]
    pub order: Order,

    /// For how long a message may be the oldest that a member has not acknowledged. Then the member is disconnected.
    #[serde(default = "default_ack_timeout_seconds")]
    #[schemars(range(min = 1, max = 86_400))]
    pub ack_timeout_seconds: i32,

    /// Most messages in flight from each partition to one member. Left out, it follows the pace of each member.
    #[serde(default, skip_serializing_if = "is_unset")]
    #[schemars(range(min = 1, max = 1024))]
    pub prefetch: i32,

    /// After so many failed deliveries a message moves to the dead-letter queue.
    #[serde(default = "default_deliveries_max")]
    #[schemars(range(min = 1, max = 1000))]
    pub deliveries_max: i32,

    /// Name of an `MqttQueue` with `deadLetters`, in the same namespace and of the same broker. Unset: the brokers keep the dead letters
    /// in a queue of their own, `QUEUE:dead`.
    #[schemars(length(min = 1, max = 253))]
    pub dead_letter_queue: Option<String>,

    /// Keep no dead letters: rejected messages are discarded, and failed ones are retried forever.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub discard_rejected: bool,

    /// MQTT 5.0 members get the id, time, publisher and attempt of each message as user properties.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub metadata: bool,
}

/// The order in which a group gets its messages.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Order {
    /// Within each topic.
    #[default]
    Topic,
    /// In none.
    None,
}

/// What becomes of a queue whose resource is deleted.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum QueueDeletionPolicy {
    /// It is deleted when it holds no messages.
    #[default]
    WhenEmpty,
    /// It is deleted with its messages.
    Discard,
    /// It stays in the broker.
    Retain,
}

/// Observed state of a message queue.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct MqttQueueStatus {
    /// The condition `Ready`: the queue is as the resource says, and stores every matching message.
    #[serde(default)]
    #[schemars(schema_with = "conditions")]
    pub conditions: Vec<Condition>,

    /// Generation of the resource that this status describes; -1 until an operator has seen it.
    pub observed_generation: Option<i64>,

    /// Name of the queue in the admin API and in metrics: that of the resource, or `NAMESPACE.NAME` outside of the broker's namespace.
    pub queue_name: Option<String>,

    /// Messages that wait or are in flight. Like all figures, it is unset while unknown, and about ten seconds old at most.
    pub backlog: Option<i64>,

    /// When the oldest message was stored. Unset also where there is none.
    #[schemars(schema_with = "time")]
    pub oldest_message_time: Option<Time>,

    /// Members of all groups.
    pub members: Option<i64>,

    /// The figures of each group.
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".to_owned()]))]
    pub groups: Vec<GroupStatus>,

    /// Where KEDA's `metrics-api` trigger reads the backlog; add `?group=NAME` for that of one group. Unset unless the broker has
    /// `monitoring.apiReaders`.
    pub backlog_url: Option<String>,

    /// Figures as `kubectl get` shows them.
    pub columns: Option<QueueColumns>,
}

/// Observed state of a group.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct GroupStatus {
    /// Name of the group.
    pub name: String,

    /// Messages that wait for it or are in flight.
    pub backlog: Option<i64>,

    /// Its members.
    pub members: Option<i64>,
}

/// Figures as text: an empty cell could be taken for zero.
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct QueueColumns {
    /// A number, or `unknown`.
    pub backlog: String,
    /// A number, or `unknown`.
    pub members: String,
}

pub(super) fn filters(_: &mut SchemaGenerator) -> Schema {
    filters_with(
        "self.all(one, !one.startsWith('$share/') && !one.startsWith('$dead/'))",
        "filters: none may begin with $share/ or $dead/, use groups and their deadLetterQueue",
    )
}

fn command_filters(_: &mut SchemaGenerator) -> Schema {
    filters_with(
        "self.all(one, !one.startsWith('$'))",
        "receipts: no filter may begin with $, name the topics of the commands",
    )
}

fn filters_with(rule: &str, message: &str) -> Schema {
    json_schema!({
        "type": "array",
        "maxItems": 16,
        "items": { "type": "string", "minLength": 1, "maxLength": 512 },
        "x-kubernetes-validations": [
            { "rule": FILTERS_RULE.0, "message": FILTERS_RULE.1 },
            { "rule": rule, "message": message },
        ],
    })
}

fn default_partitions() -> i32 {
    4
}

fn default_overflow() -> Overflow {
    Overflow::Refuse
}

fn default_ack_timeout_seconds() -> i32 {
    30
}

/// The schema allows no prefetch of 0, so that stands for one which was left out.
fn is_unset(prefetch: &i32) -> bool {
    *prefetch == 0
}

fn default_deliveries_max() -> i32 {
    5
}

#[cfg(test)]
mod tests {
    use kube::{CustomResourceExt, core::cel::Validator};
    use serde_json::{Value, json};

    use super::*;

    /// What the API server's rules say of a spec. It sets the defaults before it asks them.
    fn refusal(spec: &str, before: Option<&str>) -> String {
        let resource = |spec: &str| {
            let mut spec: Value = serde_yaml::from_str(spec).unwrap();
            spec.as_object_mut().unwrap().entry("brokerRef").or_insert(json!({"name": "mqtt"}));
            json!(MqttQueue::new("jobs", serde_json::from_value(spec).unwrap()))
        };
        let schema = &json!(MqttQueue::crd())["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        let verdict = Validator::new().validate(schema, &resource(spec), before.map(resource).as_ref());
        verdict.err().map(|errors| format!("{errors:?}")).unwrap_or_default()
    }

    #[test]
    fn each_rule_names_its_field() {
        let plain = Some("{filters: [a]}");
        let rows = [
            (
                "{filters: ['#', +, a/+/b/#, /, $SYS/#], messagesMax: 4, groups: [{name: a, deadLetterQueue: b}]}",
                plain,
                "",
            ),
            ("{deadLetters: true, groups: [{name: a}]}", None, ""),
            ("{receipts: {of: [cmd/#], latestOnly: [cmd/+/limit]}}", plain, ""),
            ("{receipts: {of: [a]}, bytesMax: 9, overflow: DropOldest}", None, ""),
            ("{receipts: {of: [a]}, bytesMax: 9}", None, "overflow: a receipt"),
            ("{receipts: {of: [a]}, deadLetters: true}", None, "receipts: a queue with deadLetters"),
            ("{receipts: {of: [$SYS/#]}}", None, "receipts: no filter may begin"),
            ("{receipts: {of: [a], latestOnly: [a+]}}", None, "one is not a topic filter"),
            ("{}", None, "filters is empty"),
            ("{filters: [a, a/#/b]}", None, "filters: one is not a topic filter"),
            ("{filters: [a+]}", None, "filters: one is not a topic filter"),
            ("{filters: [$share/g/a]}", None, "filters: none may begin"),
            ("{filters: [$dead/#]}", None, "filters: none may begin"),
            ("{deadLetters: true, filters: [a]}", None, "filters: a queue with deadLetters"),
            ("{deadLetters: true, groups: [{name: a, deadLetterQueue: b}]}", None, "groups: a queue with deadLetters"),
            (
                "{filters: [a], groups: [{name: a, deadLetterQueue: b, discardRejected: true}]}",
                None,
                "groups: a group with discardRejected",
            ),
            ("{filters: [a], messagesMax: 3}", None, "messagesMax is below partitions"),
            ("{filters: [a], groups: [{name: a/b}]}", None, "groups: a name"),
            ("{filters: [a], partitions: 5}", plain, "partitions can"),
            ("{deadLetters: true}", plain, "deadLetters can"),
            ("{filters: [a], brokerRef: {name: other}}", plain, "brokerRef can"),
        ];
        for (spec, before, words) in rows {
            let said = refusal(spec, before);
            assert!(said.contains(words) && said.is_empty() == words.is_empty(), "{spec}: {said}");
        }
    }
}

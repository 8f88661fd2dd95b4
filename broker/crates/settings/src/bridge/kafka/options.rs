//! The properties of librdkafka that a user may set. They are listed, since most that would break a promise have several names.

use schemars::{Schema, SchemaGenerator, json_schema};
use serde_json::json;

use crate::schema::rules;

/// The one that names a file. A pod has none of the user's.
const CRL_LOCATION: &str = "ssl.crl.location";

const OF_ALL: &[&str] = &[
    "broker.address.family",
    "broker.address.ttl",
    "client.dns.lookup",
    "client.id",
    "client.rack",
    "connections.max.idle.ms",
    "metadata.max.age.ms",
    "reconnect.backoff.max.ms",
    "reconnect.backoff.ms",
    "retry.backoff.max.ms",
    "retry.backoff.ms",
    "socket.connection.setup.timeout.ms",
    "socket.keepalive.enable",
    "socket.receive.buffer.bytes",
    "socket.send.buffer.bytes",
    "socket.timeout.ms",
    "ssl.cipher.suites",
    CRL_LOCATION,
    "ssl.curves.list",
    "ssl.endpoint.identification.algorithm",
    "ssl.sigalgs.list",
    "topic.metadata.refresh.interval.ms",
];

/// Those of `to.kafka` alone.
pub const OF_PRODUCERS: &[&str] = &[
    "allow.auto.create.topics",
    "batch.num.messages",
    "batch.size",
    "compression.level",
    "compression.type",
    "linger.ms",
    "message.max.bytes",
    "message.timeout.ms",
    "partitioner",
    "request.timeout.ms",
    "transaction.timeout.ms",
];

/// Those of `from.kafka` alone.
pub const OF_CONSUMERS: &[&str] = &["check.crcs", "fetch.min.bytes", "fetch.wait.max.ms", "receive.message.max.bytes"];

/// What a configuration file may set, with the properties of one direction.
pub fn in_file<'a>(own: &'a [&'a str]) -> impl Iterator<Item = &'a str> {
    OF_ALL.iter().chain(own).copied()
}

/// The same for a resource.
pub fn in_resource(own: &'static [&'static str]) -> impl Iterator<Item = &'static str> {
    in_file(own).filter(|name| *name != CRL_LOCATION)
}

pub(super) fn producer_schema(_: &mut SchemaGenerator) -> Schema {
    schema(OF_PRODUCERS)
}

pub(super) fn consumer_schema(_: &mut SchemaGenerator) -> Schema {
    schema(OF_CONSUMERS)
}

fn schema(own: &'static [&'static str]) -> Schema {
    let allowed = Vec::from_iter(in_resource(own));
    let rule = format!("self.all(name, name in {})", json!(allowed));
    let message = format!("options may name no file, command or credential: set only {}", allowed.join(", "));
    json_schema!({
        "type": "object", "maxProperties": 32,
        "additionalProperties": { "x-kubernetes-int-or-string": true, "maxLength": 256 },
        "x-kubernetes-validations": rules([(rule.as_str(), message.as_str())]),
    })
}

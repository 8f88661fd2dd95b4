//! The properties of librdkafka that a user may set. They are listed, since most that would break a promise have several names.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};

use crate::config::suggestion;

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
    "ssl.crl.location",
    "ssl.curves.list",
    "ssl.endpoint.identification.algorithm",
    "ssl.sigalgs.list",
    "topic.metadata.refresh.interval.ms",
];

pub(super) const OF_PRODUCERS: &[&str] = &[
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

pub(super) const OF_CONSUMERS: &[&str] =
    &["check.crcs", "fetch.min.bytes", "fetch.wait.max.ms", "receive.message.max.bytes"];

/// No value is quoted: that of a refused property may be a password.
pub(super) fn checked(options: BTreeMap<String, String>, own: &[&str]) -> Result<BTreeMap<String, String>> {
    let known = || OF_ALL.iter().chain(own).copied();
    for (name, value) in &options {
        let name = name.split([':', '=', ' ']).next().unwrap_or_default();
        ensure!(
            options.contains_key(name) && known().any(|known| known == name),
            "`{name}` is the bridge's to set, or unknown; you may set {}{}",
            known().collect::<Vec<_>>().join(", "),
            suggestion(name, known())
        );
        ensure!((name, value.as_str()) != ("partitioner", "random"), "a random partitioner keeps no order: remove it");
        ensure!((name, value.as_str()) != ("message.timeout.ms", "0"), "message.timeout.ms needs a limit: raise it");
    }
    ensure!(options.keys().all(|name| known().any(|known| known == name)), "write each as `NAME: VALUE`");
    Ok(options)
}

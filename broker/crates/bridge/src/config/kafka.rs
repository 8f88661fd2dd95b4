//! The sections `to.kafka` and `from.kafka` as they are written, and how they become settings.

mod options;

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use mqtt_model::protocol::{has_control_character, valid_topic_name};
use serde::Deserialize;

use super::Credential;
use crate::kafka::{Access, Inbound, Login, Mapping, Outbound, Route, Topic, check_topic_name};
use crate::mapping::Expression;

/// The section `to.kafka`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", expecting = "keys such as `brokers` and `topic`")]
pub(crate) struct ToKafka {
    /// `HOST:PORT` of some of Kafka's brokers.
    brokers: Vec<String>,
    /// Whether connections have TLS.
    /// Default: true if one of the three files is set.
    tls: Option<bool>,
    /// The certificate authorities of Kafka (PEM).
    /// Default: those that the system trusts.
    ca_file: Option<PathBuf>,
    /// The bridge's certificate (PEM), for mutual TLS.
    cert_file: Option<PathBuf>,
    /// The key of that certificate (PEM).
    key_file: Option<PathBuf>,
    /// A login with a password.
    sasl: Option<Sasl>,
    /// Properties of librdkafka.
    #[serde(default)]
    options: BTreeMap<String, String>,
    /// The Kafka topic. It must exist.
    /// Default: the name of the queue.
    topic: Option<String>,
    /// A CEL expression for the Kafka topic, instead of `topic`.
    topic_from: Option<String>,
    /// A CEL expression for the key.
    /// Default: the MQTT topic.
    key: Option<String>,
    /// A CEL expression for the value.
    /// Default: the payload.
    value: Option<String>,
    /// A CEL expression for each header besides `mqtt-id`.
    /// Default: the message's properties.
    headers: Option<BTreeMap<String, String>>,
    /// Default: `exactlyOnce`.
    delivery: Option<Delivery>,
    /// The compacted topic with the positions, for `exactlyOnce`.
    /// Default: `mqtt-bridge-positions`.
    positions_topic: Option<String>,
}

/// The section `from.kafka`. Its first keys are those of `to.kafka`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", expecting = "keys such as `brokers` and `topics`")]
pub(crate) struct FromKafka {
    brokers: Vec<String>,
    tls: Option<bool>,
    ca_file: Option<PathBuf>,
    cert_file: Option<PathBuf>,
    key_file: Option<PathBuf>,
    sasl: Option<Sasl>,
    #[serde(default)]
    options: BTreeMap<String, String>,
    /// The Kafka topics.
    topics: Vec<String>,
    /// The consumer group, which only this bridge uses.
    /// Default: `bridge-NAME`.
    group: Option<String>,
    /// Where a group without offsets begins.
    /// Default: `earliest`.
    start: Option<Start>,
    /// Whether the MQTT topic is the record's key, instead of the name of the Kafka topic.
    #[serde(default)]
    topic_from_key: bool,
    /// Put before the MQTT topic.
    #[serde(default)]
    add_prefix: String,
    /// Whether the messages are retained.
    #[serde(default)]
    retain: bool,
    /// The most messages of a second.
    rate: Option<NonZeroU32>,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "camelCase")]
enum Start {
    Earliest,
    Latest,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", expecting = "the keys `mechanism`, `user` and `password`")]
struct Sasl {
    /// `PLAIN`, `SCRAM-SHA-256` or `SCRAM-SHA-512`.
    mechanism: String,
    user: String,
    password: Option<String>,
    /// A file with the password, instead of `password`.
    password_file: Option<PathBuf>,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "camelCase")]
enum Delivery {
    ExactlyOnce,
    AtLeastOnce,
}

/// The keys that both sections have. Serde's `flatten` would let unknown keys pass.
struct Connection {
    brokers: Vec<String>,
    tls: Option<bool>,
    files: [Option<PathBuf>; 3],
    sasl: Option<Sasl>,
    options: BTreeMap<String, String>,
}

impl ToKafka {
    /// Relative paths begin at `folder`.
    pub(super) fn settings(self, queue: &str, folder: &Path) -> Result<Outbound> {
        let ToKafka { brokers, tls, ca_file, cert_file, key_file, sasl, options, .. } = self;
        let connection = Connection { brokers, tls, files: [ca_file, cert_file, key_file], sasl, options };
        let access = connection.access("to.kafka", "to.kafka.sasl.password", options::OF_PRODUCERS, folder)?;
        let compile = |key: &str, source: &str| Expression::compile(source).context(format!("to.kafka.{key}"));
        let topic = match (self.topic, self.topic_from) {
            (Some(_), Some(_)) => bail!("to.kafka.topic and to.kafka.topicFrom are both set: remove one"),
            (None, Some(source)) => Topic::Computed(compile("topicFrom", &source)?),
            (name, None) => Topic::Named(topic_name("to.kafka.topic", name.unwrap_or_else(|| queue.to_owned()))?),
        };
        let positions_topic = match (self.delivery == Some(Delivery::AtLeastOnce), self.positions_topic) {
            (true, Some(_)) => bail!("to.kafka.positionsTopic is of no use with atLeastOnce: remove it"),
            (true, None) => None,
            (false, name) => Some(name.unwrap_or_else(|| "mqtt-bridge-positions".to_owned())),
        };
        let positions_topic = positions_topic.map(|name| topic_name("to.kafka.positionsTopic", name)).transpose()?;
        ensure!(
            topic.name().is_none_or(|name| Some(name) != positions_topic.as_deref()),
            "to.kafka.topic is the topic of the positions: name another"
        );
        let header = |(name, source): (String, String)| {
            compile(&format!("headers.{name}"), &source).map(|expression| (name, expression))
        };
        let mapping = Mapping {
            topic,
            key: self.key.map(|source| compile("key", &source)).transpose()?,
            value: self.value.map(|source| compile("value", &source)).transpose()?,
            headers: self.headers.map(|headers| headers.into_iter().map(header).collect::<Result<_>>()).transpose()?,
            positions_topic,
        };
        Ok(Outbound { access, mapping })
    }
}

impl FromKafka {
    /// Relative paths begin at `folder`.
    pub(super) fn settings(self, name: &str, folder: &Path) -> Result<Inbound> {
        let FromKafka { brokers, tls, ca_file, cert_file, key_file, sasl, options, .. } = self;
        let connection = Connection { brokers, tls, files: [ca_file, cert_file, key_file], sasl, options };
        let access = connection.access("from.kafka", "from.kafka.sasl.password", options::OF_CONSUMERS, folder)?;
        let FromKafka { mut topics, topic_from_key, add_prefix: prefix, retain, rate, .. } = self;
        ensure!(!topics.is_empty(), "from.kafka.topics is empty: name a topic");
        topics.sort();
        topics.dedup();
        let topics = topics.into_iter().map(|topic| topic_name("from.kafka.topics", topic)).collect::<Result<_>>()?;
        ensure!(
            valid_topic_name(&format!("{prefix}a"))
                && !prefix.starts_with('$')
                && !has_control_character(prefix.as_bytes()),
            "from.kafka.addPrefix: {prefix:?}: write the beginning of a topic name, without $, + and #"
        );
        let group = self.group.unwrap_or_else(|| format!("bridge-{name}"));
        ensure!(!group.is_empty(), "from.kafka.group is empty: name a group, or remove the key");
        let (skips_old, route) = (self.start == Some(Start::Latest), Route { topic_from_key, prefix, retain });
        Ok(Inbound { access, topics, group, skips_old, route, rate })
    }
}

impl Connection {
    fn access(self, section: &str, password_key: &'static str, own_options: &[&str], folder: &Path) -> Result<Access> {
        let Connection { brokers, tls, files, sasl, options } = self;
        ensure!(!brokers.is_empty(), "{section}.brokers is empty: write [HOST:PORT]");
        // The address is not quoted: it may be a URL with a password.
        ensure!(
            brokers.iter().all(|address| is_address(address)),
            "{section}.brokers: write each as HOST:PORT, such as [\"kafka-1:9092\", \"kafka-2:9092\"]"
        );
        let has_files = files.iter().any(Option::is_some);
        ensure!(tls != Some(false) || !has_files, "{section}: caFile, certFile and keyFile need TLS: remove `tls`");
        let [ca_file, cert_file, key_file] = files.map(|file| file.map(|path| folder.join(path)));
        ensure!(
            cert_file.is_some() == key_file.is_some(),
            "{section}.certFile and {section}.keyFile belong together: set both or neither"
        );
        let login = |Sasl { mechanism, user, password, password_file }| {
            let known = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"].into_iter().find(|known| *known == mechanism);
            let password = Credential::either(password_key, password, password_file.map(|path| folder.join(path)))?;
            anyhow::Ok(Login {
                mechanism: known.with_context(|| {
                    format!("{section}.sasl.mechanism: write PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512")
                })?,
                user,
                password: password.with_context(|| format!("{section}.sasl: add `password` or `passwordFile`"))?,
            })
        };
        Ok(Access {
            brokers: brokers.join(","),
            has_tls: tls.unwrap_or(has_files),
            ca_file,
            certificate: cert_file.zip(key_file),
            login: sasl.map(login).transpose()?,
            options: options::checked(options, own_options).with_context(|| format!("{section}.options"))?,
        })
    }
}

fn is_address(text: &str) -> bool {
    let is_host = |host: &str| !host.is_empty() && !host.contains(['/', '@', ',', ' ']);
    text.rsplit_once(':').is_some_and(|(host, port)| is_host(host) && port.parse::<u16>().is_ok())
}

fn topic_name(key: &str, name: String) -> Result<String> {
    check_topic_name(&name).map_err(|error| anyhow!("{key}: {error}"))?;
    Ok(name)
}

#[cfg(test)]
mod tests;

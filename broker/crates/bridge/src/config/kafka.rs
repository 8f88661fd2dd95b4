//! What the sections `to.kafka` and `from.kafka` mean.

mod options;

use std::path::Path;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use mqtt_model::protocol::{has_control_character, valid_topic_name};
use mqtt_settings::bridge::exposure::is_remote;
use mqtt_settings::bridge::file::{KafkaCluster, KafkaSource, KafkaTarget, Sasl};
use mqtt_settings::bridge::kafka::options::{OF_CONSUMERS, OF_PRODUCERS};
use mqtt_settings::bridge::kafka::{Delivery, Start};

use super::{Credential, tls_files};
use crate::kafka::{Access, Inbound, Login, Mapping, Options, Outbound, Route, Topic, check_topic_name};
use crate::mapping::Expression;

/// Relative paths begin at `folder`.
pub(super) fn outbound(section: KafkaTarget, queue: &str, folder: &Path) -> Result<Outbound> {
    let access = access(section.cluster, "to.kafka", section.options, OF_PRODUCERS, folder)?;
    let compile = |key: &str, source: &str| Expression::compile(source).context(format!("to.kafka.{key}"));
    let topic = match (section.topic, section.topic_from) {
        (Some(_), Some(_)) => bail!("to.kafka.topic and to.kafka.topicFrom are both set: remove one"),
        (None, Some(source)) => Topic::Computed(compile("topicFrom", &source)?),
        (name, None) => Topic::Named(topic_name("to.kafka.topic", name.unwrap_or_else(|| queue.to_owned()))?),
    };
    let positions_topic = match (section.delivery == Some(Delivery::AtLeastOnce), section.positions_topic) {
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
        key: section.key.map(|source| compile("key", &source)).transpose()?,
        value: section.value.map(|source| compile("value", &source)).transpose()?,
        headers: section.headers.map(|headers| headers.into_iter().map(header).collect::<Result<_>>()).transpose()?,
        positions_topic,
    };
    Ok(Outbound { access, mapping })
}

/// Relative paths begin at `folder`.
pub(super) fn inbound(section: KafkaSource, folder: &Path) -> Result<Inbound> {
    let access = access(section.cluster, "from.kafka", section.options, OF_CONSUMERS, folder)?;
    let KafkaSource { mut topics, topic_from_key, add_prefix: prefix, retain, rate, .. } = section;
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
    let group = section.group.filter(|group| !group.is_empty());
    let group = group.context("from.kafka.group: write a consumer group that no other bridge has")?;
    let (skips_old, route) = (section.start == Some(Start::Latest), Route { topic_from_key, prefix, retain });
    Ok(Inbound { access, topics, group, skips_old, route, rate })
}

/// Why the section is refused, if its password would go to another machine in readable form, and no `tls: false` asks for that.
pub(super) fn exposure(cluster: &KafkaCluster) -> Option<&'static str> {
    let KafkaCluster { brokers, tls, ca_file, cert_file, sasl, .. } = cluster;
    let has_remote = brokers.iter().any(|address| is_remote(address));
    let is_plain = sasl.as_ref().is_some_and(|sasl| sasl.mechanism == "PLAIN");
    (has_remote && is_plain && tls.is_none() && ca_file.is_none() && cert_file.is_none()).then_some(
        "PLAIN would send the password across the network in readable form; write `tls: true`, use SCRAM-SHA-512, or on a network \
         that you trust write `tls: false`",
    )
}

/// The way to Kafka. `own` names the options that only this direction has.
fn access(cluster: KafkaCluster, section: &str, options: Options, own: &[&str], folder: &Path) -> Result<Access> {
    if let Some(exposure) = exposure(&cluster) {
        bail!("{section}.tls: {exposure}");
    }
    let KafkaCluster { brokers, tls, ca_file, cert_file, key_file, sasl } = cluster;
    ensure!(!brokers.is_empty(), "{section}.brokers is empty: write [HOST:PORT]");
    // The address is not quoted: it may be a URL with a password.
    ensure!(
        brokers.iter().all(|address| is_address(address)),
        "{section}.brokers: write each as HOST:PORT, such as [\"kafka-1:9092\", \"kafka-2:9092\"]"
    );
    let files = [ca_file, cert_file, key_file];
    let has_files = files.iter().any(Option::is_some);
    ensure!(tls != Some(false) || !has_files, "{section}: caFile, certFile and keyFile need TLS: remove `tls`");
    let files = tls_files(section, files, folder)?;
    let login = |Sasl { mechanism, user, password, password_file }| {
        let known = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"].into_iter().find(|known| *known == mechanism);
        let password = Credential::either(&format!("{section}.sasl.password"), password, password_file, folder)?;
        anyhow::Ok(Login {
            mechanism: known
                .with_context(|| format!("{section}.sasl.mechanism: write PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512"))?,
            user,
            password: password.with_context(|| format!("{section}.sasl: add `password` or `passwordFile`"))?,
        })
    };
    let login = sasl.map(login).transpose()?;
    let options = options::checked(options, own).with_context(|| format!("{section}.options"))?;
    Ok(Access { brokers: brokers.join(","), has_tls: tls.unwrap_or(has_files), files, login, options })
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

//! The configuration as it is meant. Everything that can be checked without a file or a server is checked here.

mod credential;
mod error;
mod http;
mod kafka;
mod mqtt;
mod postgres;
mod upgrade_steps;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use mqtt_runtime::limits::CONFIG_BYTES_MAX;
use mqtt_runtime::{bounded_file, yaml_limits};
pub(crate) use mqtt_settings::bridge::{OnMissingPosition, OnUnknownError};
use mqtt_settings::bridge::{Pairs, file};

pub(crate) use self::credential::Credential;
pub(crate) use self::error::suggestion;
use crate::broker::{Broker, TlsFiles};
use crate::http::Format;
use crate::mapping::{Expression, Selection};

/// What every bridge has, whatever its target.
pub(crate) struct Config {
    pub name: String,
    pub broker: Broker,
    /// Empty in an inbound bridge, as is `group`.
    pub queue: String,
    pub group: String,
    pub selection: Selection,
    pub on_missing_position: OnMissingPosition,
    pub on_unknown_error: OnUnknownError,
    pub discards_unstorable: bool,
    pub keeps_nan: bool,
    pub metrics: Option<SocketAddr>,
}

/// The other side and its settings.
pub(crate) enum Destination {
    Postgres(crate::postgres::Settings),
    Http(Box<crate::http::Settings>),
    Mqtt(crate::mqtt::Settings),
    FromMqtt(crate::mqtt::Settings),
    Kafka(Box<crate::kafka::Outbound>),
    #[cfg_attr(not(feature = "kafka"), expect(dead_code, reason = "the program refuses it"))]
    FromKafka(crate::kafka::Inbound),
}

impl Config {
    pub(crate) fn load(path: &Path) -> Result<(Config, Destination)> {
        let text = bounded_file::read_to_string(path, CONFIG_BYTES_MAX).map_err(|error| {
            anyhow!("cannot read the configuration file {}: {error}; check --config", path.display())
        })?;
        let folder = path.parent().unwrap_or(Path::new(""));
        upgrade_steps::CHANGES.check(path, &text, folder)?;
        let parsed = Config::parse(&text, folder);
        parsed.map_err(|failure| anyhow!("{}: {}", path.display(), error::with_line(&format!("{failure:#}"), &text)))
    }

    /// Relative paths begin at `folder`.
    fn parse(text: &str, folder: &Path) -> Result<(Config, Destination)> {
        yaml_limits::check(text).map_err(|excess| anyhow!("line {}: {}", excess.line.unwrap_or(1), excess.what))?;
        let file::File { name, broker, from, to, metrics, handling } =
            serde_yaml::from_str(text).map_err(|failure| anyhow!(error::explain(&failure, text)))?;
        let file::Handling { condition, each, on_missing_position, on_unknown_error, discard_unstorable, keep_nan } =
            handling;
        let name = name.map(|name| level("name", name)).transpose()?;
        let (name, queue, group, destination) = if from.mqtt.is_some() || from.kafka.is_some() {
            ensure!(to.is_none(), "to: an inbound bridge publishes to `broker`: remove `to`");
            ensure!(condition.is_none(), "where: only a bridge from a queue has a condition: remove it");
            ensure!(each.is_none(), "each: only a bridge from a queue splits messages: remove it");
            ensure!(
                on_unknown_error.is_none(),
                "onUnknownError: only a bridge from a queue has dead letters: remove it"
            );
            let name = name.context("missing key `name`; an inbound bridge needs one")?;
            let destination = source(from, folder)?;
            (name, String::new(), String::new(), destination)
        } else {
            let queue = level("from.queue", from.queue.context("from: missing key `queue`; add it")?)?;
            let group = level("from.group", from.group.context("from: missing key `group`; add it")?)?;
            let name = name.unwrap_or_else(|| format!("{queue}.{group}"));
            let destination = target(to, &queue, folder)?;
            (name, queue, group, destination)
        };
        let compile = |key: &'static str, source: Option<String>| {
            source.map(|source| Expression::compile(&source).context(key)).transpose()
        };
        ensure!(
            each.is_none() || destination.takes_elements(),
            "each: it needs a table, Kafka, or the format jsonLines or lineProtocol"
        );
        ensure!(
            on_missing_position.is_none() || matches!(destination, Destination::Postgres(_) | Destination::Kafka(_)),
            "onMissingPosition: only to.postgres and to.kafka store a position: remove it"
        );
        let has_inbound =
            queue.is_empty() || matches!(&destination, Destination::Mqtt(settings) if settings.inbound.is_some());
        ensure!(
            discard_unstorable.is_none() || has_inbound,
            "discardUnstorable: it is about inbound messages: remove it"
        );
        let condition = compile("where", condition)?;
        if let Some(Err(error)) = condition.as_ref().map(Expression::check_as_condition) {
            bail!("where: {error}: write a condition, such as json.temp > 20");
        }
        let config = Config {
            name,
            broker: broker_settings("broker", broker, folder)?.nearby(),
            selection: Selection { condition, each: compile("each", each)? },
            on_missing_position: on_missing_position.unwrap_or_default(),
            on_unknown_error: on_unknown_error.unwrap_or_default(),
            discards_unstorable: discard_unstorable.unwrap_or_default(),
            keeps_nan: keep_nan.unwrap_or_default(),
            metrics: metrics.map(|metrics| listen_address(&metrics.listen)).transpose()?,
            queue,
            group,
        };
        Ok((config, destination))
    }
}

impl Destination {
    /// The expressions of a target, each with its key.
    fn expressions(&self) -> Vec<(String, &Expression)> {
        fn one<'a>(key: &str, expression: Option<&'a Expression>) -> Vec<(String, &'a Expression)> {
            Vec::from_iter(expression.map(|expression| (format!("to.{key}"), expression)))
        }
        fn all<'a>(key: &str, named: &'a [(impl std::fmt::Display, Expression)]) -> Vec<(String, &'a Expression)> {
            Vec::from_iter(named.iter().map(|(name, expression)| (format!("to.{key}.{name}"), expression)))
        }
        match self {
            Destination::Postgres(settings) => all("postgres.columns", settings.columns.as_deref().unwrap_or_default()),
            Destination::Http(settings) => match &settings.format {
                Format::JsonLines { body } => one("http.body", body.as_ref()),
                Format::Single(single) => [
                    one("http.path", single.path.as_ref()),
                    all("http.query", &single.query),
                    all("http.messageHeaders", &single.headers),
                    one("http.body", single.body.as_ref()),
                ]
                .concat(),
                Format::LineProtocol(points) => [
                    one("http.measurement", Some(&points.measurement)),
                    all("http.tags", &points.tags),
                    all("http.fields", &points.fields),
                    one("http.time", points.time.as_ref()),
                ]
                .concat(),
            },
            Destination::Kafka(settings) => {
                let crate::kafka::Mapping { topic, key, value, headers, .. } = &settings.mapping;
                let topic = if let crate::kafka::Topic::Computed(topic) = topic { Some(topic) } else { None };
                [
                    one("kafka.topicFrom", topic),
                    one("kafka.key", key.as_ref()),
                    one("kafka.value", value.as_ref()),
                    all("kafka.headers", headers.as_deref().unwrap_or_default()),
                ]
                .concat()
            }
            Destination::Mqtt(_) | Destination::FromMqtt(_) | Destination::FromKafka(_) => Vec::new(),
        }
    }

    fn takes_elements(&self) -> bool {
        match self {
            Destination::Postgres(_) | Destination::Kafka(_) => true,
            Destination::Http(settings) => !matches!(settings.format, Format::Single(_)),
            _ => false,
        }
    }
}

/// The settings of the one target in `to`.
fn target(to: Option<file::BridgeTarget>, queue: &str, folder: &Path) -> Result<Destination> {
    let file::BridgeTarget { postgres, http, mqtt, kafka } = to.context("missing key `to`; add it")?;
    let targets = [
        postgres.map(|section| postgres::settings(section, queue, folder).map(Destination::Postgres)),
        http.map(|section| http::settings(section, queue, folder).map(Box::new).map(Destination::Http)),
        mqtt.map(|section| mqtt::outbound(section, folder).map(Destination::Mqtt)),
        kafka.map(|section| kafka::outbound(section, queue, folder).map(Box::new).map(Destination::Kafka)),
    ];
    only(targets).context("to: write exactly one of `postgres`, `kafka`, `mqtt` and `http`; a bridge has one target")?
}

/// The settings of the one source in `from`.
fn source(from: file::Origin, folder: &Path) -> Result<Destination> {
    let file::Origin { queue, group, mqtt, kafka } = from;
    let sources = [
        mqtt.map(|section| mqtt::inbound(section, folder).map(Destination::FromMqtt)),
        kafka.map(|section| kafka::inbound(section, folder).map(Destination::FromKafka)),
    ];
    let source = only(sources).filter(|_| queue.is_none() && group.is_none());
    source.context("from: write `queue` and `group`, or `mqtt`, or `kafka`; a bridge has one source")?
}

fn only<T>(choices: impl IntoIterator<Item = Option<T>>) -> Option<T> {
    let mut chosen = choices.into_iter().flatten();
    chosen.next().filter(|_| chosen.next().is_none())
}

/// A name that becomes a level of a topic.
fn level(key: &str, name: String) -> Result<String> {
    let is_valid = !name.is_empty() && !name.contains(|letter: char| "/+#".contains(letter) || letter.is_control());
    ensure!(is_valid, "{key}: {name:?}: write a name without /, +, # and control characters");
    Ok(name)
}

fn listen_address(text: &str) -> Result<SocketAddr> {
    let whole = if text.starts_with(':') { format!("0.0.0.0{text}") } else { text.replace("localhost", "127.0.0.1") };
    whole.parse().map_err(|_| anyhow!("metrics.listen: {text:?}: write ADDRESS:PORT, such as 0.0.0.0:9090"))
}

fn broker_settings(key: &'static str, broker: file::BridgeConnection, folder: &Path) -> Result<Broker> {
    let file::BridgeConnection { url, user, password, password_file, ca_file, cert_file, key_file } = broker;
    let tls = tls_files(key, [ca_file, cert_file, key_file], folder)?;
    let password = Credential::either(&format!("{key}.password"), password, password_file, folder)?;
    Broker::new(key, &url, user, password, tls)
}

/// The keys `caFile`, `certFile` and `keyFile` of a section.
fn tls_files(section: &str, files: [Option<PathBuf>; 3], folder: &Path) -> Result<TlsFiles> {
    let [ca_file, cert_file, key_file] = files.map(|file| file.map(|path| folder.join(path)));
    ensure!(
        cert_file.is_some() == key_file.is_some(),
        "{section}.certFile and {section}.keyFile belong together: set both or neither"
    );
    Ok(TlsFiles { ca_file, client: cert_file.zip(key_file) })
}

/// Errors name the expressions as keys of `section`.
fn compile_all(section: &str, Pairs(written): Pairs) -> Result<Vec<(String, Expression)>> {
    let mut compiled: Vec<(String, Expression)> = Vec::new();
    for (name, source) in written {
        let key = format!("{section}.{name}");
        ensure!(compiled.iter().all(|(earlier, _)| *earlier != name), "{key} is there twice: remove one");
        compiled.push((name, Expression::compile(&source).context(key)?));
    }
    Ok(compiled)
}

#[cfg(test)]
mod tests;

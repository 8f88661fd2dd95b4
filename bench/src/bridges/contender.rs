//! The programs that are compared, and their configurations.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, bail, ensure};
use clap::ValueEnum;

use super::options::{Case, Options, Reader};
use crate::broker;
use crate::running::Running;

const TELEGRAF_BUILD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/peers/telegraf/build");

/// A program that carries messages from a broker to a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Contender {
    Bridge,
    Telegraf,
    Mosquitto,
}

/// One contender in one case.
#[derive(Clone, Copy, Debug)]
pub(super) struct Turn {
    pub(super) case: Case,
    pub(super) contender: Contender,
}

/// Where a contender writes. Its table or its topic of Kafka has the name of the turn.
pub(super) enum Destination {
    /// A database, by its URL.
    Postgres(String),
    Kafka(SocketAddr),
    Mqtt(SocketAddr),
    Http(SocketAddr),
}

/// The paths of the chosen contenders.
pub(super) struct Programs(Vec<(Contender, PathBuf)>);

impl Contender {
    pub(super) fn name(self) -> &'static str {
        match self {
            Contender::Bridge => "mqtt-bridge",
            Contender::Telegraf => "Telegraf",
            Contender::Mosquitto => "Mosquitto",
        }
    }

    fn find(self, options: &Options) -> Result<PathBuf> {
        let path = match (self, &options.bridge, &options.telegraf) {
            (Contender::Bridge, Some(path), _) | (Contender::Telegraf, _, Some(path)) => path.clone(),
            (Contender::Bridge, None, _) => std::env::current_exe()?.with_file_name("mqtt-bridge"),
            (Contender::Telegraf, _, None) => {
                let built = Command::new(TELEGRAF_BUILD).stderr(Stdio::inherit()).output().context(TELEGRAF_BUILD)?;
                ensure!(built.status.success(), "{TELEGRAF_BUILD}: {}", built.status);
                String::from_utf8(built.stdout)?.trim_end().into()
            }
            (Contender::Mosquitto, ..) => broker::mosquitto()?.into(),
        };
        path.canonicalize()
            .with_context(|| format!("{} is not at {}: build it, or name it", self.name(), path.display()))
    }
}

impl Turn {
    /// The name of its group, its client and its table or topic.
    pub(super) fn name(self) -> String {
        format!("{:?}_{:?}", self.case, self.contender).to_lowercase()
    }

    /// The first level of the topics of its messages, and the name of their queue.
    pub(super) fn root(self) -> String {
        if self.case == Case::Delay { self.name() } else { "backlog".into() }
    }

    /// This project's bridge always has a group.
    pub(super) fn reader(self, options: &Options) -> Reader {
        if self.contender == Contender::Bridge { Reader::Member } else { options.peers_read_as }
    }

    /// What an ordinary client subscribes to.
    pub(super) fn filter(self, options: &Options) -> String {
        match self.reader(options) {
            Reader::Member => format!("$share/{}/{}/#", self.name(), self.root()),
            Reader::Session => format!("{}/#", self.root()),
        }
    }
}

impl Programs {
    /// Finds the programs before anything is measured, and compiles Telegraf if it is missing.
    pub(super) fn find(options: &Options) -> Result<Programs> {
        let contenders = options.cases().flat_map(|case| options.turns(case)).map(|turn| turn.contender);
        contenders.map(|contender| Ok((contender, contender.find(options)?))).collect::<Result<_>>().map(Programs)
    }

    pub(super) fn start(&self, turn: Turn, source: SocketAddr, to: &Destination, options: &Options) -> Result<Running> {
        let (_, program) = self.0.iter().find(|(contender, _)| *contender == turn.contender).context("not chosen")?;
        let (flag, config) = match (turn.contender, to) {
            (Contender::Bridge, _) => ("--config", bridge(turn, source, to, options)),
            (Contender::Mosquitto, Destination::Mqtt(target)) => ("-c", mosquitto(turn, source, *target, options)?),
            (Contender::Telegraf, Destination::Postgres(url)) => {
                ("--config", telegraf(turn, source, options) + &telegraf_to_postgres(url))
            }
            (Contender::Telegraf, Destination::Kafka(target)) => {
                ("--config", telegraf(turn, source, options) + &telegraf_to_kafka(turn, *target))
            }
            _ => bail!("{} is not measured {}", turn.contender.name(), turn.case.title()),
        };
        let folder = tempfile::tempdir()?;
        fs::write(folder.path().join("config"), config)?;
        let mut command = Command::new(program);
        command.args([flag, "config"]);
        Running::spawn(turn.contender.name(), vec![command], Vec::new(), folder)
    }
}

fn bridge(turn: Turn, source: SocketAddr, to: &Destination, options: &Options) -> String {
    let (name, queue) = (turn.name(), turn.root());
    let on_conflict = if turn.case == Case::Updates { ", onConflict: update, latestBy: time" } else { "" };
    let to = match to {
        Destination::Postgres(url) => format!(
            "postgres: {{ url: '{url}', table: {name}, columns: {{ time: json.ts, topic: topic, seq: json.seq, temp: json.temp, \
             humidity: json.humidity, pressure: json.pressure, status: json.status, trace: json.trace }}{on_conflict} }}"
        ),
        Destination::Kafka(target) => format!("kafka: {{ brokers: ['{target}'], topic: {name} }}"),
        Destination::Mqtt(target) => {
            format!("mqtt: {{ url: 'mqtt://{target}', clientId: {name}, inFlight: {} }}", options.in_flight)
        }
        Destination::Http(target) => {
            let form = if turn.case == Case::HttpLines { "jsonLines" } else { "single" };
            format!("http: {{ url: 'http://{target}/', format: {form} }}")
        }
    };
    format!("broker: {{ url: 'mqtt://{source}' }}\nfrom: {{ queue: {queue}, group: {name} }}\nto: {{ {to} }}\n")
}

/// The agent, and its input up to the format of the data. Only with `persistent_session` does Telegraf write before it acknowledges.
fn telegraf(turn: Turn, source: SocketAddr, options: &Options) -> String {
    let (name, filter, window, batch) = (turn.name(), turn.filter(options), options.window, options.telegraf_batch);
    // A backlog fills whole batches, which are written at once and which a timer would only split.
    let flush_ms = if turn.case == Case::Delay { 10 } else { 100 };
    format!(
        r#"[agent]
omit_hostname = true
quiet = true
precision = "1ms"
flush_interval = "{flush_ms}ms"
metric_batch_size = {batch}
metric_buffer_limit = 100000
skip_processors_after_aggregators = true

[[inputs.mqtt_consumer]]
name_override = "{name}"
servers = ["tcp://{source}"]
topics = ["{filter}"]
client_id = "{name}"
qos = 1
persistent_session = true
max_undelivered_messages = {window}
"#
    )
}

/// The pool keeps its one connection: with more, Telegraf acknowledges a batch before it is committed.
fn telegraf_to_postgres(url: &str) -> String {
    format!(
        r#"data_format = "json"
json_string_fields = ["status", "trace"]
json_time_key = "ts"
json_time_format = "unix_ms"

[[outputs.postgresql]]
connection = "{url}"
timestamp_column_type = "timestamp with time zone"
"#
    )
}

/// The payload is passed on without being parsed, with the MQTT topic as the key.
fn telegraf_to_kafka(turn: Turn, target: SocketAddr) -> String {
    format!(
        r#"data_format = "value"
data_type = "string"

[[outputs.kafka]]
brokers = ["{target}"]
topic = "{}"
routing_tag = "topic"
required_acks = -1
data_format = "template"
template = '{{{{.Field "value"}}}}'
"#,
        turn.name()
    )
}

/// Two bridges, from the source and to the target. Without a listener of its own, Mosquitto would take port 1883.
fn mosquitto(turn: Turn, source: SocketAddr, target: SocketAddr, options: &Options) -> Result<String> {
    let (name, port, in_flight) = (turn.name(), broker::free_port()?, options.in_flight);
    let connection = |direction: &str, address: SocketAddr, filter: String| {
        format!(
            "connection {direction}\naddress {address}\ntopic {filter} {direction} 1\nremote_clientid {name}\n\
             local_clientid {direction}\ncleansession false\ntry_private false\nnotifications false\n"
        )
    };
    Ok(format!(
        "listener {port} 127.0.0.1\npersistence false\nmax_queued_messages 0\nmax_inflight_messages {in_flight}\n{}{}",
        connection("out", target, format!("{}/#", turn.root())),
        connection("in", source, turn.filter(options))
    ))
}

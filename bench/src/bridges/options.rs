//! The command line of `mqtt-bench bridges`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum, value_parser};

use super::contender::{Contender, Turn};

/// What to measure.
#[derive(Args, Clone, Debug)]
pub struct Options {
    /// Path of this project's broker [default: beside this program]
    #[arg(long)]
    pub broker: Option<PathBuf>,
    /// Path of this project's bridge; the case `kafka` needs its feature `kafka` [default: beside this program]
    #[arg(long)]
    pub(super) bridge: Option<PathBuf>,
    /// Path of Telegraf [default: the one that bench/peers/telegraf/build compiles]
    #[arg(long)]
    pub(super) telegraf: Option<PathBuf>,
    /// Run only these cases
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = Case::value_variants().to_vec())]
    only: Vec<Case>,
    /// Run only these programs
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = Contender::value_variants().to_vec())]
    contenders: Vec<Contender>,
    /// JSON messages of 200 bytes in the backlog
    #[arg(long, value_parser = value_parser!(u32).range(1..=100_000_000), default_value_t = 2_000_000)]
    pub(super) messages: u32,
    /// Seconds of publishing for each contender in the case `delay`
    #[arg(long, value_parser = value_parser!(u32).range(1..=600), default_value_t = 15)]
    pub(super) seconds: u32,
    /// Seconds that the filling, and each contender in each case, may take
    #[arg(long, default_value_t = 180)]
    deadline: u32,
    /// How Telegraf and Mosquitto read their backlog
    #[arg(long, value_enum, default_value_t = Reader::Session)]
    pub(super) peers_read_as: Reader,
    /// Unacknowledged messages that the source sends to Telegraf and Mosquitto at a time
    #[arg(long, value_parser = value_parser!(u16).range(1..=65_000), default_value_t = 10_000)]
    pub(super) window: u16,
    /// Telegraf's `metric_batch_size`
    #[arg(long, value_parser = value_parser!(u16).range(1..), default_value_t = 1000)]
    pub(super) telegraf_batch: u16,
    /// Unacknowledged messages that both bridges send to the other broker at a time
    #[arg(long, value_parser = value_parser!(u16).range(1..=1024), default_value_t = 1024)]
    pub(super) in_flight: u16,
}

/// What is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Case {
    /// A backlog into PostgreSQL, beside Telegraf
    Postgres,
    /// The same as updates of one row for each topic, beside those inserts
    Updates,
    /// A backlog into another broker, beside Mosquitto's bridge
    Mqtt,
    /// A backlog into Kafka, beside Telegraf
    Kafka,
    /// A backlog to an HTTP server, with a request for each message
    Http,
    /// The same in batches of JSON lines
    HttpLines,
    /// From the PUBACK to a visible row at 100 messages a second, beside Telegraf
    Delay,
}

/// Where the broker keeps the backlog of an ordinary client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Reader {
    /// The only member of a group of the message queue
    Member,
    /// A persistent session with its own queue
    Session,
}

impl Case {
    pub(super) fn title(self) -> &'static str {
        match self {
            Case::Postgres => "into PostgreSQL",
            Case::Updates => "updates in PostgreSQL",
            Case::Mqtt => "into another broker",
            Case::Kafka => "into Kafka",
            Case::Http => "to HTTP",
            Case::HttpLines => "to HTTP as JSON lines",
            Case::Delay => "PUBACK to a visible row",
        }
    }
}

impl Options {
    pub(super) fn deadline(&self) -> Duration {
        Duration::from_secs(self.deadline.into())
    }

    /// The chosen cases, each once.
    pub(super) fn cases(&self) -> impl Iterator<Item = Case> {
        Case::value_variants().iter().copied().filter(|case| self.only.contains(case))
    }

    /// The chosen contenders of a case. This project's bridge is the first, so that the other one has the warmer server.
    pub(super) fn turns(&self, case: Case) -> impl Iterator<Item = Turn> + use<> {
        let peer = match case {
            Case::Updates | Case::Http | Case::HttpLines => None,
            Case::Mqtt => Some(Contender::Mosquitto),
            Case::Postgres | Case::Kafka | Case::Delay => Some(Contender::Telegraf),
        };
        let chosen = self.contenders.clone();
        let contenders = std::iter::once(Contender::Bridge).chain(peer);
        let contenders = contenders.filter(move |contender| chosen.contains(contender));
        contenders.map(move |contender| Turn { case, contender })
    }
}

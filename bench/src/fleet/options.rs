//! The command line of `mqtt-bench fleet`.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum as _, value_parser};

use super::contender::Rival;
use super::scenario::Scenario;

/// The longest time that may be asked for.
const SECONDS_MAX: f64 = 3600.0;

/// What to measure.
#[derive(Args, Clone, Debug)]
pub struct Options {
    /// Path of this project's broker [default: beside this program]
    #[arg(long)]
    pub broker: Option<PathBuf>,
    /// Path of another build of it; may be repeated, and ratios are to the first
    #[arg(long, value_name = "PATH")]
    pub(super) baseline: Vec<PathBuf>,
    /// Other brokers to compare with; `mqtt-bench peers nats rabbitmq-4.2` builds them [default: none]
    #[arg(long, value_enum, value_delimiter = ',')]
    pub(super) peers: Vec<Rival>,
    /// Run only these scenarios
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = Scenario::value_variants().to_vec())]
    pub(super) only: Vec<Scenario>,
    /// Messages a second that are offered in the fan-in scenarios; 0 is idle, and `max` as many as the broker takes
    #[arg(long, value_delimiter = ',', value_parser = offer, default_value = "1000,10000,max")]
    pub(super) rates: Vec<Offer>,
    /// Sizes of this project's clusters
    #[arg(long, value_delimiter = ',', value_parser = value_parser!(u16).range(3..=9), default_value = "3")]
    pub(super) nodes: Vec<u16>,
    /// Limit each node to so many percent of a core while devices publish, with a cgroup; needs root
    #[arg(long, value_parser = value_parser!(u8).range(1..=100))]
    pub(super) cpu_percent: Option<u8>,
    /// Members of the shared group, or of the group of the message queue
    #[arg(long, value_parser = value_parser!(u32).range(1..=1000), default_value_t = 5)]
    pub(super) members: u32,
    /// The `prefetch` of the message queue's group; 0 leaves it unset
    #[arg(long, value_parser = value_parser!(u16).range(..=1024), default_value_t = 256)]
    pub(super) prefetch: u16,
    /// Partitions of the message queue [default: the broker's]
    #[arg(long, value_parser = value_parser!(u16).range(1..=16))]
    pub(super) partitions: Option<u16>,
    /// Milliseconds that are added to each fsync and fdatasync of every broker; `0,2` measures both
    #[arg(long, value_delimiter = ',', value_parser = value_parser!(u16).range(..=1000), default_value = "0")]
    pub(super) sync_delay_ms: Vec<u16>,
    /// Values of `replication.commit_delay_ms` for this project's broker, each with turns of its own
    #[arg(long, value_delimiter = ',', value_parser = value_parser!(u16).range(..=100), default_value = "0")]
    pub(super) commit_delay_ms: Vec<u16>,
    /// Number of rounds; the median counts
    #[arg(long, value_parser = value_parser!(u16).range(1..), default_value_t = 5)]
    pub(super) rounds: u16,
    /// Keep all clusters of a round running, and let them take turns so many times for each load; storms and retained reads run once
    // Two clusters would need the same cgroups.
    #[arg(long, value_name = "TIMES", value_parser = value_parser!(u16).range(1..), conflicts_with = "cpu_percent")]
    pub(super) alternate: Option<u16>,
    /// Measured seconds for each rate, broker and round
    #[arg(long, value_parser = seconds, default_value = "4")]
    pub(super) seconds: Duration,
    /// Seconds of load before each measurement; RabbitMQ needs 20 to be at its best
    #[arg(long, value_parser = seconds, default_value = "1")]
    pub(super) warm_up: Duration,
    /// Seconds that a broker may take to let all clients in
    #[arg(long, value_parser = seconds, default_value = "60")]
    pub(super) deadline: Duration,
    /// Devices of the fan-in, retained topics, and the size of the suite's scenarios
    #[arg(long, value_parser = value_parser!(u32).range(1..=60_000), default_value_t = 1000)]
    pub(super) devices: u32,
    /// Pairs of `pairs`, each with two connections; more than the limit of descriptors needs `ulimit -n`
    #[arg(long, value_parser = value_parser!(u32).range(1..=60_000), default_value_t = 4500)]
    pub(super) pairs: u32,
    /// Devices of `storm`
    #[arg(long, value_parser = value_parser!(u32).range(1..=60_000), default_value_t = 5000)]
    pub(super) storm_devices: u32,
    /// Retained topics of `sparse-wildcards`
    #[arg(long, value_parser = value_parser!(u32).range(1..=10_000_000), default_value_t = 100_000)]
    pub(super) retained_topics: u32,
    /// Connections a second in `suite-connections`; the suite has 100, which takes 100 seconds
    #[arg(long, value_parser = value_parser!(u32).range(1..), default_value_t = 1000)]
    pub(super) connect_rate: u32,
    /// Directory for the report, fleet.md, and its charts
    #[arg(long)]
    pub(super) out: Option<PathBuf>,
}

/// The load that is offered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Offer {
    /// The clients are only connected.
    Nothing,
    /// Messages a second of all devices, whatever the broker does.
    Rate(NonZeroU32),
    /// As many as the broker takes and delivers.
    Most,
}

impl Offer {
    /// One message a second from each device.
    pub(super) fn one_each(devices: u32) -> Offer {
        Offer::Rate(NonZeroU32::new(devices).unwrap_or(NonZeroU32::MIN))
    }
}

fn offer(text: &str) -> Result<Offer, &'static str> {
    match text {
        "max" => Ok(Offer::Most),
        "0" => Ok(Offer::Nothing),
        number => number.parse().map(Offer::Rate).map_err(|_| "expected a whole number, or `max`"),
    }
}

fn seconds(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().ok().filter(|seconds| (0.0..=SECONDS_MAX).contains(seconds));
    seconds.map(Duration::from_secs_f64).ok_or_else(|| format!("expected seconds from 0 to {SECONDS_MAX}"))
}

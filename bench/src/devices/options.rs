//! The command line of `mqtt-bench devices`.

use std::path::PathBuf;

use clap::{Args, ValueEnum, value_parser};

pub(super) const DEVICES_DEFAULT: u32 = 100_000;
/// Each device has a loopback address. Those of the other clients follow.
pub(super) const DEVICES_MAX: u32 = 10_000_000;

/// What to measure.
#[derive(Args)]
pub(crate) struct Options {
    #[command(flatten)]
    pub(crate) nodes: NodeOptions,
    /// Path of an older broker to begin with; the first roll upgrades to --broker, and finalizes
    #[arg(long, value_name = "OLD_PROGRAM")]
    pub(super) from: Option<PathBuf>,
    /// Number of devices [default: those kept in --data, or 100000]
    #[arg(long, value_parser = value_parser!(u32).range(1..=i64::from(DEVICES_MAX)))]
    pub(super) devices: Option<u32>,
    /// The rounds, in this order; the cluster is filled first unless --data has a filled one
    #[arg(long, value_enum, value_delimiter = ',')]
    #[arg(default_value = "calm,roll,kill,empty,scale,backup,pause,power-cut,commands,verify")]
    pub(super) rounds: Vec<Round>,
    /// Devices that are awake at a time
    #[arg(long, value_parser = value_parser!(u32).range(1..), default_value_t = 1500)]
    pub(super) awake: u32,
    /// Most devices that wake in a second, except in fill and verify; with 0 all sleep [default: no limit]
    #[arg(long)]
    pub(super) rate: Option<u32>,
    /// Seconds of calm; a quarter of it is also watched after every other event
    #[arg(long, default_value_t = 12)]
    pub(super) seconds: u32,
    /// The node that is killed, emptied or paused
    #[arg(long, value_parser = value_parser!(u16).range(..3), default_value_t = 1)]
    pub(super) node: u16,
}

/// The cluster that is measured.
#[derive(Args)]
pub(crate) struct NodeOptions {
    /// Path of this project's broker [default: beside this program]
    #[arg(long)]
    pub(crate) broker: Option<PathBuf>,
    /// Directory that keeps the logs, and the filled cluster that later runs of `devices` copy [default: a temporary one]
    #[arg(long, value_name = "DIR")]
    pub(super) data: Option<PathBuf>,
    /// Workers of each node
    #[arg(long, default_value_t = 2)]
    pub(super) workers: u16,
    /// `limits.memory_bytes` of each node, in MiB; a fill then ends when no more devices fit
    #[arg(long)]
    pub(super) memory_mib: Option<u32>,
    /// Node i listens on this port + i for MQTT, + 1000 for the admin API, + 2000 for peers
    #[arg(long, value_parser = value_parser!(u16).range(1..=60_000), default_value_t = 18_300)]
    pub(super) port: u16,
    /// Seconds that each wait may take
    #[arg(long, default_value_t = 300)]
    pub(super) deadline: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Round {
    /// Every device connects to a new cluster; this replaces what --data keeps
    Fill,
    /// Devices wake, and nothing else happens
    Calm,
    /// SIGTERM and start of each node, the next when the cluster is ready for failover
    Roll,
    /// SIGKILL and start of a node
    Kill,
    /// SIGKILL of a node, which starts without its data
    Empty,
    /// Two nodes join, and leave one after the other
    Scale,
    /// `ctl backup`
    Backup,
    /// Five commands of 300 bytes to all devices
    Commands,
    /// SIGSTOP of a node for 1.8 seconds
    Pause,
    /// SIGKILL and start of all nodes
    PowerCut,
    /// Checks the session, subscriptions, retained state and commands of each device; every fourth sleeps until then
    Verify,
}

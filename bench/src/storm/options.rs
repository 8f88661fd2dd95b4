//! The command lines of `mqtt-bench storm` and of its load processes.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, ValueEnum, value_parser};

/// What to measure.
#[derive(Args, Clone, Debug)]
pub struct Options {
    /// Path of this project's broker [default: beside this program]
    #[arg(long)]
    pub broker: Option<PathBuf>,
    /// Nodes of the cluster; each holds about 1,000 clients fewer than `ulimit -Hn`
    #[arg(long, value_parser = value_parser!(u16).range(3..=9), default_value_t = 3)]
    pub(super) nodes: u16,
    /// Devices that connect at once
    #[arg(long, value_parser = value_parser!(u32).range(1..=1_000_000), default_value_t = 18_000)]
    pub(super) devices: u32,
    /// Number of rounds, each with a new cluster; the median counts
    #[arg(long, value_parser = value_parser!(u16).range(1..), default_value_t = 3)]
    pub(super) rounds: u16,
    /// Seconds that the storm, and each fault, may take until all devices are in
    #[arg(long, default_value_t = 180)]
    pub(super) timeout: u16,
    /// Connect with a full TLS handshake
    #[arg(long)]
    pub(super) tls: bool,
    /// Give each device a user, whose password is hashed by `mqtt-broker passwd`
    #[arg(long)]
    pub(super) passwords: bool,
    /// Give each device a user with a generated password and a rule, which are kept here
    #[arg(long, value_enum, conflicts_with = "passwords")]
    pub(super) users: Option<Users>,
    /// Turn on presence. A phase then also waits until the admin API counts every client as online
    #[arg(long)]
    pub(super) presence: bool,
    /// Limit each node to so many percent of a core, with a cgroup; needs root
    #[arg(long, value_parser = value_parser!(u8).range(1..=100))]
    pub(super) cpu_percent: Option<u8>,
    /// Faults after all devices are in, one after the other; a fault may be repeated [default: none]
    #[arg(long, value_enum, value_delimiter = ',')]
    pub(super) faults: Vec<Fault>,
    /// Milliseconds for which `stop-one` and `stop-all` stop nodes
    #[arg(long, default_value_t = 2000)]
    pub(super) stop_ms: u16,
    /// Longest of the random pauses before a client connects again, in milliseconds
    #[arg(long, value_parser = value_parser!(u16).range(1..), default_value_t = 1000)]
    pub(super) retry_ms: u16,
    /// Clients that are connected before the storm, each with two QoS 1 messages a second for another's persistent session
    #[arg(long, value_parser = value_parser!(u32).range(..=10_000), default_value_t = 18)]
    pub(super) bystanders: u32,
    /// Leave out the persistent session that counts the wills, so that nobody subscribes to them
    #[arg(long)]
    pub(super) no_will_count: bool,
    /// Devices of each load process; must be below `ulimit -Hn`
    #[arg(long, value_parser = value_parser!(u32).range(1..), default_value_t = 18_000)]
    pub(super) devices_per_process: u32,
    /// Directory that keeps the logs of the nodes, as round-1-node-0.log
    #[arg(long, value_name = "DIR")]
    pub(super) logs: Option<PathBuf>,
}

/// Where users and their rules are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Users {
    /// A password file and an access control list
    File,
    /// Stored users with a role
    Stored,
}

/// What happens to a cluster that has all devices.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Fault {
    /// SIGKILL of one node, which starts again before the next fault
    Kill,
    /// SIGSTOP of one node
    StopOne,
    /// SIGSTOP of all nodes
    StopAll,
    /// All devices close their connections without DISCONNECT, and return
    Cut,
}

/// Some clients, and how they connect.
#[derive(Args, Clone, Debug)]
pub struct Share {
    /// Number of the first client
    #[arg(long)]
    pub(super) first: u32,
    /// Number of clients
    #[arg(long)]
    pub(super) count: u32,
    /// Address of a node; may be repeated
    #[arg(long = "node", required = true)]
    pub(super) nodes: Vec<SocketAddr>,
    /// Longest pause before a client connects again, in milliseconds
    #[arg(long)]
    pub(super) retry_ms: u16,
    /// Certificate of the nodes, if they want TLS
    #[arg(long)]
    pub(super) certificate: Option<PathBuf>,
    /// Password of all users, if the nodes want one
    #[arg(long)]
    pub(super) password: Option<String>,
}

impl Options {
    /// The bystanders, and the client that counts the wills. Their numbers follow those of the devices.
    pub(super) fn early_clients(&self) -> u32 {
        self.bystanders + u32::from(!self.no_will_count)
    }

    pub(super) fn title(&self) -> String {
        format!(
            "{} devices on {} nodes{}{}{}{}. Medians, with the range if the measurements differ.",
            self.devices,
            self.nodes,
            self.cpu_percent.map(|percent| format!(" with {percent} % of a core each")).unwrap_or_default(),
            if self.tls { ", with TLS" } else { "" },
            match self.users {
                Some(Users::File) => ", with users in a file",
                Some(Users::Stored) => ", with stored users",
                None if self.passwords => ", with passwords",
                None => "",
            },
            if self.presence { ", with presence" } else { "" },
        )
    }
}

impl Fault {
    pub(super) fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }
}

impl Share {
    pub(super) fn to_arguments(&self) -> Vec<String> {
        let Share { first, count, nodes, retry_ms, certificate, password } = self;
        let mut all = vec![format!("--first={first}"), format!("--count={count}"), format!("--retry-ms={retry_ms}")];
        all.extend(nodes.iter().map(|node| format!("--node={node}")));
        all.extend(certificate.iter().map(|file| format!("--certificate={}", file.display())));
        all.extend(password.iter().map(|password| format!("--password={password}")));
        all
    }
}

//! The command line of release 0.5, with its own parser. Later commands and flags are only in the program.

pub(crate) mod ctl;
pub(crate) mod passwd;

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Parser, Subcommand};

use self::ctl::{CtlArguments, RecoverArguments};
use crate::cli::Run;

/// A replicated MQTT 3.1.1 and 5.0 broker.
///
/// Without arguments it listens on mqtt://127.0.0.1:1883, accepts clients without credentials and keeps all state in
/// memory. In a cluster, an acknowledgement (PUBACK, PUBREC, PUBCOMP) is sent once a majority of the replicas has stored what
/// it promises.
#[derive(Clone, Debug, Parser)]
#[command(name = "mqtt-broker", version)]
pub struct Cli {
    /// What to do instead of running a broker.
    #[command(subcommand)]
    pub command: Option<Command>,
    /// The options of a broker.
    #[command(flatten)]
    pub run: Run,
}

/// Subcommands: what to do instead of running a broker.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Run a cluster of several nodes on the loopback interface, for trials and tests
    Local(LocalArguments),
    /// Make the certificates by which the nodes of a cluster recognize each other, and their authority; existing files are kept
    Certificates(CertificatesArguments),
    /// Add, change or remove a user in a password file
    #[command(args = passwd::flags(), mut_arg("user", passwd::adapt), mut_arg("delete", passwd::adapt))]
    Passwd(PasswdArguments),
    /// Ask running brokers who is connected, what waits, and why a client was refused
    Ctl(CtlArguments),
    /// Print what a shell needs to complete this program's commands and options
    Completion {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Say what is lost if the cluster goes on without members whose disks are gone for good, and let it go on
    Recover(RecoverArguments),
}

/// The arguments of `mqtt-broker certificates`.
#[derive(Clone, Debug, Args)]
pub struct CertificatesArguments {
    /// Directory for ca.crt, ca.key, NAME.crt and NAME.key
    #[arg(long, value_name = "DIR")]
    pub dir: PathBuf,
    /// How long new certificates of nodes are valid. To renew one, remove NAME.crt and run the command again
    #[arg(long, value_name = "N", default_value_t = 3650, value_parser = clap::value_parser!(u32).range(1..=36_500))]
    pub days: u32,
    /// The name of a node, and the DNS names or IP addresses at which the other nodes reach it
    #[arg(required = true, value_name = "NAME[=HOST,...]")]
    pub nodes: Vec<String>,
}

/// The arguments of `mqtt-broker passwd`. The password is the first line of standard input; on a terminal it is asked for twice
/// and not shown.
#[derive(Clone, Debug, Args)]
pub struct PasswdArguments {
    /// Password file; created if it does not exist
    pub file: PathBuf,
    /// User name
    pub user: String,
    /// Remove the user
    #[arg(long)]
    pub delete: bool,
    /// Also store what SCRAM-SHA-256 (enhanced authentication) needs
    #[arg(long)]
    pub scram: bool,
}

/// The arguments of `mqtt-broker local`.
#[derive(Clone, Debug, Args)]
pub struct LocalArguments {
    /// Number of nodes, 1 to 9
    #[arg(long, default_value_t = 3)]
    pub nodes: u16,
    /// Directory for certificates, configuration files and data. A file that you edit is never overwritten
    #[arg(long, value_name = "DIR")]
    pub data_dir: PathBuf,
    /// Node I listens for clients on PORT + I, for the admin API on PORT + 1000 + I, for other nodes on PORT + 2000 + I
    #[arg(long, default_value_t = 1883)]
    pub port: u16,
    /// Node I also listens for WebSocket clients, at ws://127.0.0.1:PORT+I/mqtt
    #[arg(long, value_name = "PORT")]
    pub websocket_port: Option<u16>,
    /// Password file, written by `mqtt-broker passwd` [default: clients need no password]
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
    /// Access control list (Mosquitto format) [default: every client may use every topic]
    #[arg(long, value_name = "FILE")]
    pub acl_file: Option<PathBuf>,
    /// Start nothing: print one line per node, `HOST:PORT COMMAND`, with the command that starts that node
    #[arg(long)]
    pub print: bool,
}

/// Asks the question and prints the answer.
///
/// # Errors
/// If no broker answers, or it refuses.
pub fn ctl(asked: &CtlArguments) -> Result<()> {
    mqtt_node::cli::ctl(&asked.clone().into())
}

/// Prints what would be lost, or gives the order.
///
/// # Errors
/// If the broker can't be asked, or refuses.
pub fn recover(asked: &RecoverArguments) -> Result<()> {
    mqtt_node::cli::recover(&asked.clone().into())
}

/// Makes the authority and the certificates that do not exist yet.
///
/// # Errors
/// If a name is invalid, a file cannot be written, or an existing file does not fit.
pub fn make(asked: &CertificatesArguments) -> Result<()> {
    let CertificatesArguments { dir, days, nodes } = asked.clone();
    mqtt_node::certificates::make(&mqtt_node::cli::CertificatesArguments { dir, days, nodes })
}

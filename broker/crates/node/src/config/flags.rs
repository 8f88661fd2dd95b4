//! The flags and subcommands of the command line, as they were typed.

mod passwd;

use std::path::PathBuf;

use clap::{Args, FromArgMatches as _, Parser, Subcommand};
use mqtt_ctl::flags::{CtlArguments, RecoverArguments};

pub use self::passwd::PasswdOptions;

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

/// The options of a broker. A flag takes precedence over its environment variable, which takes precedence over the file.
#[derive(Clone, Debug, Default, Args)]
pub struct Run {
    /// Configuration file (YAML)
    #[arg(long, value_name = "FILE", env = "MQTT_BROKER_CONFIG")]
    pub config: Option<PathBuf>,
    /// Address to listen on for clients: mqtt://, mqtts://, ws:// or wss://. Repeat it for several. Replaces the listeners of the
    /// configuration file
    #[arg(long, value_name = "mqtt://HOST:PORT", env = "MQTT_BROKER_LISTEN", value_delimiter = ',')]
    pub listen: Vec<String>,
    /// Address to listen on if neither --listen, its variable nor the configuration file names one
    #[arg(long, value_name = "mqtt://HOST:PORT")]
    pub default_listen: Option<String>,
    /// Certificate for --listen mqtts:// and wss:// (PEM)
    #[arg(long, value_name = "FILE", env = "MQTT_BROKER_TLS_CERT")]
    pub tls_cert: Option<PathBuf>,
    /// Private key of --tls-cert (PEM)
    #[arg(long, value_name = "FILE", env = "MQTT_BROKER_TLS_KEY")]
    pub tls_key: Option<PathBuf>,
    /// Accept clients without credentials on all listeners that do not set `allow_anonymous` themselves [default: only on
    /// loopback addresses, and only without a password file]
    #[arg(long, env = "MQTT_BROKER_ALLOW_ANONYMOUS")]
    pub allow_anonymous: bool,
    /// Password file, written by `mqtt-broker passwd`; Mosquitto's format is read too
    #[arg(long, value_name = "FILE", env = "MQTT_BROKER_PASSWORD_FILE")]
    pub password_file: Option<PathBuf>,
    /// Access control list (Mosquitto format). Without one, every client may publish and subscribe to every topic
    #[arg(long, value_name = "FILE", env = "MQTT_BROKER_ACL_FILE")]
    pub acl_file: Option<PathBuf>,
    /// Directory for durable state. Without one, all state is in memory and is lost when the process stops
    #[arg(long, value_name = "DIR", env = "MQTT_BROKER_DATA_DIR")]
    pub data_dir: Option<PathBuf>,
    /// Where durable state is stored, instead of --data-dir: file:DIR, postgres://USER:PASSWORD@HOST/DATABASE,
    /// redis://:PASSWORD@HOST or memory:. Other users of this machine see flags, so set the environment variable if there is a password
    #[arg(long, value_name = "URL", env = "MQTT_BROKER_STORAGE_URL", hide_env_values = true)]
    pub storage_url: Option<String>,
    /// For a cluster that moves from data directories to a database, or back, with one configuration for all nodes: a file with the
    /// names of the nodes that store their state at the URL, one a line. The others use the directory, although there is a URL
    #[arg(long, value_name = "FILE", env = "MQTT_BROKER_STORAGE_NODES")]
    pub storage_nodes: Option<PathBuf>,
    /// Name of this node, unique within its cluster [default: the host name]
    #[arg(long, value_name = "NAME", env = "MQTT_BROKER_NODE_NAME")]
    pub node_name: Option<String>,
    /// Zone (failure domain) that this node runs in; replicas are spread over zones [default: unknown]
    #[arg(long, value_name = "ZONE", env = "MQTT_BROKER_ZONE")]
    pub zone: Option<String>,
    /// File with the zone, or with `-` for none, if --zone is not given. The start waits up to 5 seconds while it is missing or empty
    #[arg(long, value_name = "FILE", env = "MQTT_BROKER_ZONE_FILE")]
    pub zone_file: Option<PathBuf>,
    /// Address at which the other nodes of the cluster reach this one
    #[arg(long, value_name = "HOST:PORT", env = "MQTT_BROKER_ADVERTISE")]
    pub advertise: Option<String>,
    /// Address of the HTTP server for health, metrics and the admin API
    #[arg(long, value_name = "HOST:PORT", env = "MQTT_BROKER_ADMIN")]
    pub admin: Option<String>,
    /// Serve the admin API without a token to every machine [default: only to this one]
    #[arg(long, env = "MQTT_BROKER_ADMIN_ALLOW_ANONYMOUS")]
    pub admin_allow_anonymous: bool,
    /// Number of worker threads [default: one per core]
    #[arg(long, value_name = "N", env = "MQTT_BROKER_WORKERS")]
    pub workers: Option<u16>,
    /// Check the configuration and the files it names, report the first error, and exit
    #[arg(long)]
    pub check_config: bool,
}

impl Run {
    /// The options of the broker with this configuration file, for a command that runs beside it: in its container, for instance, where the
    /// same environment variables complete the file.
    pub fn beside_broker(config: Option<PathBuf>) -> Result<Run, clap::Error> {
        let matches = Run::augment_args(clap::Command::new("mqtt-broker")).try_get_matches_from(["mqtt-broker"])?;
        let run = Run::from_arg_matches(&matches)?;
        Ok(Run { config: config.or(run.config), ..run })
    }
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

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;
    use mqtt_ctl::flags::Question;

    use super::*;

    #[test]
    fn the_command_line_contradicts_itself_nowhere() {
        Cli::command().debug_assert();
    }

    #[test]
    fn sub_is_a_replay_only_with_a_queue() {
        let question = |flags: &str| match Cli::parse_from(format!("mqtt-broker ctl sub {flags}").split(' ')).command {
            Some(Command::Ctl(asked)) => asked.question,
            other => panic!("{other:?}"),
        };
        // Without `..`: programs name all fields of a released variant.
        assert!(matches!(
            question("a/# --count 2"),
            Question::Sub { filters: _, count: Some(2), seconds: None, to: _ }
        ));
        let Question::Replay(replay) = question("--queue jobs --since 1h --count 2 --for 3") else {
            panic!("no replay")
        };
        assert_eq!((&*replay.queue, replay.since.as_deref()), ("jobs", Some("1h")));
        assert_eq!((replay.count, replay.seconds), (Some(2), Some(3)));
    }

    #[test]
    fn listeners_may_be_given_several_times() {
        let cli = Cli::parse_from(["mqtt-broker", "--listen", "mqtt://127.0.0.1:1", "--listen", "mqtt://127.0.0.1:2"]);
        assert_eq!(cli.run.listen.len(), 2);
    }
}

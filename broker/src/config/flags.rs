//! The flags and subcommands of the command line, as they were typed.

mod backup;
mod bans;
mod clients;
mod confirmation;
mod import;
mod monitoring;
mod passwd;
mod publish;
mod queue;
mod rebalance;
mod sessions;
mod topics;

use std::path::PathBuf;

use clap::{ArgMatches, Args, FromArgMatches, Parser, Subcommand};

pub use self::backup::{BackupAction, BackupArguments};
pub use self::bans::*;
pub use self::clients::*;
pub use self::import::{ImportArguments, ImportFiles, ImportSource, MosquittoFiles};
pub use self::monitoring::*;
pub use self::passwd::GenerateFor;
pub use self::publish::*;
pub use self::queue::{DeclarationFlags, DeclareArguments, QueueQuestion, Replay};
#[doc(hidden)]
pub use self::rebalance::RebalanceArguments;
pub use self::sessions::*;
pub use self::topics::*;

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
    #[command(args = passwd::flags(), mut_arg("user", passwd::optional_with_list))]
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

/// How to reach the admin API of running brokers.
#[derive(Clone, Debug, Args)]
pub struct AdminAccess {
    /// The broker's configuration file, for the address and the token of its admin API
    #[arg(long, global = true, value_name = "FILE", env = "MQTT_BROKER_CONFIG")]
    pub config: Option<PathBuf>,
    /// Address of an admin API, with or without http://; a name stands for all of its addresses. Repeat it to ask several brokers [default: that of the
    /// configuration]
    #[arg(long, global = true, value_name = "HOST:PORT", env = "MQTT_BROKER_ADMIN", value_delimiter = ',')]
    pub admin: Vec<String>,
    /// File with the token of the admin API [default: that of the configuration]
    #[arg(long, global = true, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
}

/// The arguments of `mqtt-broker ctl`.
#[derive(Clone, Debug)]
pub struct CtlArguments {
    /// What to ask.
    pub question: Question,
    /// Whom to ask.
    pub broker: AdminAccess,
    /// Format of the answer.
    pub output: Output,
}

/// The same as clap derives them: without [`Question::Replay`], which shares its subcommand with [`Question::Sub`].
#[derive(Args)]
struct CtlFlags {
    #[command(subcommand)]
    question: Question,
    #[command(flatten)]
    broker: AdminAccess,
    /// Format of the answer
    #[arg(short, long, global = true, value_enum, default_value = "table")]
    output: Output,
}

impl Args for CtlArguments {
    fn augment_args(command: clap::Command) -> clap::Command {
        CtlFlags::augment_args(command)
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        CtlFlags::augment_args(command)
    }
}

impl FromArgMatches for CtlArguments {
    fn from_arg_matches(matches: &ArgMatches) -> Result<CtlArguments, clap::Error> {
        let CtlFlags { question, broker, output } = CtlFlags::from_arg_matches(matches)?;
        let question = RetainedDeletion::asked_by(matches).unwrap_or(question);
        let question = confirmation::wrap_if_given(question, matches);
        let question = SessionListing::asked_by(matches).unwrap_or(question);
        Ok(CtlArguments { question: Replay::asked_by(matches).map_or(question, Question::Replay), broker, output })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        CtlArguments::from_arg_matches(matches).map(|arguments| *self = arguments)
    }
}

/// What `mqtt-broker ctl` can ask.
#[derive(Clone, Debug, Subcommand)]
pub enum Question {
    /// Whether the cluster is healthy, what to do if not, and its nodes. It fails without a majority, or if something is critical
    Status,
    /// The connected clients
    Clients {
        /// Only those whose client id or user contains this text, or that come from this address
        search: Option<String>,
        /// Show at most so many
        #[arg(long, value_name = "N", default_value_t = 1000, value_parser = at_least_one)]
        limit: usize,
    },
    /// The persistent sessions, with what waits in their queues
    #[command(args = SessionListing::flags())]
    Sessions {
        /// Show at most so many
        #[arg(long, value_name = "N", default_value_t = 1000, value_parser = at_least_one)]
        limit: usize,
    },
    /// The subscriptions of a client, or the subscribers of a filter or topic
    Subscriptions {
        /// Which ones.
        #[command(flatten)]
        of: SubscriptionsOf,
        /// Show at most so many
        #[arg(long, value_name = "N", default_value_t = 1000, value_parser = at_least_one)]
        limit: usize,
    },
    /// The shared subscriptions, with what waits for their members
    Groups {
        /// Show at most so many
        #[arg(long, value_name = "N", default_value_t = 1000, value_parser = at_least_one)]
        limit: usize,
    },
    /// List or delete retained messages
    #[command(args = RetainedDeletion::flags())]
    Retained {
        /// Only topics that this filter matches
        #[arg(default_value = "#")]
        filter: String,
        /// Show at most so many
        #[arg(long, value_name = "N", default_value_t = 1000, value_parser = at_least_one)]
        limit: usize,
    },
    /// Whether a client is connected, what waits for it, how it was last disconnected, and what it was refused
    Why {
        /// The client id
        client_id: String,
    },
    /// Follow the packets of a client or the messages of some topics, and say what becomes of each
    Trace {
        /// The client id
        #[arg(required_unless_present = "filter")]
        client_id: Option<String>,
        /// Only messages whose topic this filter matches
        #[arg(long)]
        filter: Option<String>,
        /// End after so many seconds
        #[arg(long = "for", value_name = "SECONDS", default_value_t = 60)]
        seconds: u64,
    },
    /// Publish a message, and wait until the broker has acknowledged it
    Pub {
        /// The topic
        topic: String,
        /// The payload [default: standard input]
        payload: Option<String>,
        /// Quality of service: 0, 1 or 2
        #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(0..=2))]
        qos: u8,
        /// Have the broker keep it for later subscribers
        #[arg(long)]
        retain: bool,
        /// Where to connect.
        #[command(flatten)]
        to: MqttAccess,
    },
    /// Subscribe, and print what arrives
    #[command(args = Replay::flags())]
    Sub {
        /// Topic filters
        #[arg(required_unless_present = "queue")]
        filters: Vec<String>,
        /// End after so many messages
        #[arg(long, value_name = "N")]
        count: Option<usize>,
        /// End after so many seconds
        #[arg(long = "for", value_name = "SECONDS")]
        seconds: Option<u64>,
        /// Where to connect.
        #[command(flatten)]
        to: MqttAccess,
    },
    /// Prove that nothing is lost: publish and subscribe for a while, on topics of its own, and compare what was acknowledged with what
    /// arrived. Kill, drain or scale brokers meanwhile. It ends with an error if an acknowledged message is missing
    Drill {
        /// Publish for so long
        #[arg(long, value_name = "N", default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=3600))]
        seconds: u64,
        /// The first part of its topics, which the user has to be allowed to publish and subscribe to
        #[arg(long, default_value = "drill")]
        topic: String,
        /// Where to connect.
        #[command(flatten)]
        to: MqttAccess,
    },
    /// Write everything that helps somebody else to find a fault into a file: state, figures, limits, metrics and last refusals. It has
    /// names and addresses of clients, but no passwords and no payloads
    SupportBundle {
        /// The file (JSON), or - for standard output
        file: PathBuf,
    },
    /// Disconnect a client; its session continues
    #[command(arg = confirmation::flag())]
    Disconnect {
        /// The client id
        client_id: String,
    },
    /// Have the broker that is asked hand over its shards and ask its clients to go. It takes no clients until it is restarted,
    /// which undoes the drain
    Drain,
    /// `disconnect`, `queue purge` or `queue delete` with `--yes`.
    #[command(skip)]
    Confirmed(Box<Question>),
    /// End an upgrade: raise the cluster version, after which the older release cannot run in this cluster
    Finalize,
    /// Back up the sessions, queues, retained messages and settings of the running cluster, or restore them
    Backup(BackupArguments),
    /// Declare, show and change message queues
    #[command(subcommand)]
    Queue(QueueQuestion),
    /// `sub` with `--queue`.
    #[command(skip)]
    Replay(Replay),
    /// Copy the retained messages of another broker, or turn Mosquitto's users into resources
    Import(Box<ImportArguments>),
    /// See [`TopicQuestion`].
    #[command(flatten)]
    AboutTopics(TopicQuestion),
    /// See [`SessionQuestion`].
    #[command(flatten)]
    AboutSessions(SessionQuestion),
    /// See [`PublishQuestion`].
    #[command(flatten)]
    AboutPublish(PublishQuestion),
    /// See [`MonitoringQuestion`].
    #[command(flatten)]
    AboutMonitoring(MonitoringQuestion),
    /// See [`ClientQuestion`].
    #[command(flatten)]
    AboutClients(ClientQuestion),
    /// See [`BanQuestion`].
    #[command(flatten)]
    AboutBans(BanQuestion),
    /// Even out the connections, as after scaling out: brokers with more than their share disconnect clients, without their wills,
    /// until the load balancer has spread them
    #[doc(hidden)]
    Rebalance(RebalanceArguments),
}

/// How to connect as an MQTT client.
#[derive(Clone, Debug, Args)]
pub struct MqttAccess {
    /// Address of a listener; repeat it for those of other brokers [default: the first one without TLS of the configuration]
    #[arg(long, value_name = "mqtt://HOST:PORT", value_delimiter = ',')]
    pub url: Vec<String>,
    /// User name
    #[arg(long)]
    pub user: Option<String>,
    /// Password; other users of this machine see it on the command line, but not in the variable
    #[arg(long, env = "MQTT_PASSWORD", hide_env_values = true)]
    pub password: Option<String>,
    /// File with the password
    #[arg(long, value_name = "FILE", conflicts_with = "password")]
    pub password_file: Option<PathBuf>,
    /// Authority of the broker's certificate, for mqtts:// (PEM)
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
}

/// Which subscriptions to list.
#[derive(Clone, Debug, Args)]
#[group(required = true, multiple = false)]
pub struct SubscriptionsOf {
    /// All of this client
    #[arg(long, value_name = "ID")]
    pub client: Option<String>,
    /// Those with exactly this filter
    #[arg(long)]
    pub filter: Option<String>,
    /// Those that match this topic
    #[arg(long)]
    pub topic: Option<String>,
}

fn at_least_one(text: &str) -> Result<usize, String> {
    text.parse().ok().filter(|number| *number > 0).ok_or_else(|| "give a number from 1 on".to_owned())
}

/// The format of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Output {
    /// For people
    Table,
    /// For programs
    Json,
}

/// The arguments of `mqtt-broker recover`. It asks the broker that runs on this machine; without --give-up or --begin-anew it changes
/// nothing.
#[derive(Clone, Debug, Args)]
pub struct RecoverArguments {
    /// Whom to ask.
    #[command(flatten)]
    pub broker: AdminAccess,
    /// Go on without these members: all that cannot be reached. Their data is never used again. Without names: all can be reached, but
    /// volumes are lost
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', num_args = 0..)]
    pub give_up: Option<Vec<String>>,
    /// Found an empty cluster with this broker, because nothing is left of the one that it belonged to
    #[arg(long, conflicts_with = "give_up")]
    pub begin_anew: bool,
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

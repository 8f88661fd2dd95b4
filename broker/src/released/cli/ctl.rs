//! The flags and subcommands of `ctl` and `recover` in release 0.5. [`to_inner`] converts them.

mod backup;
mod bans;
mod clients;
mod confirmation;
mod encoded;
mod import;
mod monitoring;
mod publish;
mod queue;
mod sessions;
mod to_inner;
mod topics;

use std::path::PathBuf;

use clap::{ArgMatches, Args, FromArgMatches, Subcommand};
use mqtt_ctl::flags::{Output, PresenceArguments, RebalanceArguments, at_least_one};

pub use self::backup::{BackupAction, BackupArguments};
pub use self::bans::{BanQuestion, Banned};
pub use self::clients::ClientQuestion;
use self::encoded::EncodedQuestion;
pub use self::import::{ImportArguments, ImportFiles};
pub use self::monitoring::MonitoringQuestion;
pub use self::publish::PublishQuestion;
pub use self::queue::{DeclarationFlags, DeclareArguments, QueueQuestion, Replay};
pub use self::sessions::{SessionAction, SessionListing, SessionQuestion};
pub use self::topics::{RetainedDeletion, TopicQuestion};

/// How to reach the admin API of running brokers.
#[derive(Clone, Debug, Args)]
pub struct AdminAccess {
    /// The broker's configuration file, for the address and the token of its admin API
    #[arg(long, global = true, value_name = "FILE", env = "MQTT_BROKER_CONFIG")]
    pub config: Option<PathBuf>,
    /// Address of an admin API, with or without http://; a name stands for all of its addresses. Repeat it to ask several brokers [default: that of the
    /// configuration, or without one 127.0.0.1:2883]
    #[arg(long, global = true, value_name = "HOST:PORT", env = "MQTT_BROKER_ADMIN", value_delimiter = ',')]
    pub admin: Vec<String>,
    /// File with the token of the admin API [default: the token in MQTT_BROKER_ADMIN_TOKEN, or that of the configuration]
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
        EncodedQuestion::augment(CtlFlags::augment_args(command))
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        CtlArguments::augment_args(command)
    }
}

impl FromArgMatches for CtlArguments {
    fn from_arg_matches(matches: &ArgMatches) -> Result<CtlArguments, clap::Error> {
        if let Some((question, output)) = EncodedQuestion::asked_by(matches).zip(matches.get_one("output").copied()) {
            let broker = AdminAccess::from_arg_matches(matches)?;
            return Ok(CtlArguments { question, broker, output });
        }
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
    /// Copy the retained messages of another broker, or turn its files into resources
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
    /// Which clients are online, and since when and why the others are offline. It needs the setting `presence`
    #[doc(hidden)]
    Presence(PresenceArguments),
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

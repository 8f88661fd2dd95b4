//! The flags and subcommands of `ctl` and `recover`, as they were typed.

mod auth;
mod backup;
mod bans;
mod clients;
mod commands;
mod monitoring;
mod presence;
mod publish;
mod queue;
mod rebalance;
mod sessions;
mod topics;
mod users;

use std::path::PathBuf;

use clap::{Args, Subcommand};
pub use mqtt_import::flags::*;
use serde::de::DeserializeOwned;

pub use self::auth::AuthAction;
pub use self::backup::*;
pub use self::bans::*;
pub use self::clients::*;
pub use self::commands::*;
pub use self::monitoring::*;
pub use self::presence::*;
pub use self::publish::*;
pub use self::queue::*;
pub use self::rebalance::*;
pub use self::sessions::*;
pub use self::topics::*;
pub use self::users::*;

/// The place of `help` in the list of commands: at its end, where the order is alphabetical.
const BESIDE_HELP: usize = 999;

/// How to reach the admin API of running brokers.
#[derive(Clone, Debug, Args)]
pub struct AdminAccess {
    /// The broker's configuration file, for the address and the token of its admin API
    #[arg(long, global = true, value_name = "FILE", env = "MQTT_BROKER_CONFIG")]
    pub config: Option<PathBuf>,
    /// Address of an admin API, also as http:// or https://; a name stands for all of its addresses. Repeat it to ask several brokers [default: that of the
    /// configuration, or without one 127.0.0.1:2883]
    #[arg(long, global = true, value_name = "HOST:PORT", env = "MQTT_BROKER_ADMIN", value_delimiter = ',')]
    pub admin: Vec<String>,
    /// File with the token of the admin API [default: the token in MQTT_BROKER_ADMIN_TOKEN, that of the configuration, or the one that a
    /// broker of this machine has generated]
    #[arg(long, global = true, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// Authority of the certificate of an admin API at https:// (PEM) [default: those of the system]
    #[arg(long, global = true, value_name = "FILE")]
    pub admin_ca_file: Option<PathBuf>,
}

/// The arguments of `mqtt-broker ctl`.
#[derive(Clone, Debug, Args)]
pub struct CtlArguments {
    /// What to ask.
    #[command(subcommand)]
    pub question: Question,
    /// Whom to ask.
    #[command(flatten)]
    pub broker: AdminAccess,
    /// Format of the answer
    #[arg(short, long, global = true, value_enum, default_value = "table")]
    pub output: Output,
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
    Sessions {
        /// Show at most so many
        #[arg(long, value_name = "N", default_value_t = 1000, value_parser = at_least_one)]
        limit: usize,
        /// The largest or the oldest first [default: queued_messages in a table, client_id in JSON]
        #[arg(long, value_name = "KEY")]
        #[arg(value_parser = ["client_id", "queued_messages", "queued_bytes", "dropped_messages", "oldest_message_at_ms"])]
        sort: Option<String>,
        /// Only those whose client id contains this text
        #[arg(long, value_name = "TEXT")]
        search: Option<String>,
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
    Retained {
        /// Only topics that this filter matches
        #[arg(default_value = "#")]
        filter: String,
        /// Show at most so many
        #[arg(long, value_name = "N", default_value_t = 1000, value_parser = at_least_one)]
        limit: usize,
        /// Delete them, after showing their number; the filter must be given. Subscribers are not told
        // The default of the filter does not meet `requires`.
        #[arg(long, requires = "filter", conflicts_with = "limit")]
        delete: bool,
        /// Do not ask before deleting
        #[arg(long, short, requires = "delete")]
        yes: bool,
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
        /// Print what this message queue stores, by the admin API instead of a subscription; the messages stay in it
        #[arg(long, value_name = "NAME", conflicts_with_all = ["filters", "url", "user"])]
        queue: Option<String>,
        /// First print its history from here: a duration (1h), an RFC 3339 time, the id of a message, or earliest
        #[arg(long, value_name = "POSITION", requires = "queue", conflicts_with = "filters")]
        since: Option<String>,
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
    /// Write a file for a bug report, with the state, figures, limits, metrics and last refusals of the brokers. It contains the
    /// names and addresses of clients, but no passwords and no payloads
    SupportBundle {
        /// The file (JSON), or - for standard output
        file: PathBuf,
    },
    /// Disconnect a client; its session continues
    Disconnect {
        /// The client id
        client_id: String,
        /// Do not ask first at a terminal
        #[arg(long, short)]
        yes: bool,
    },
    /// Prepare the broker at --admin for maintenance: it hands over its shards and disconnects its clients. It accepts no clients
    /// until you restart it
    Drain,
    /// End an upgrade: raise the cluster version, after which the older release cannot run in this cluster
    Finalize,
    /// Back up the sessions, queues, retained messages and settings of the running cluster, or restore them
    Backup(BackupArguments),
    /// Declare, show and change message queues
    #[command(subcommand)]
    Queue(QueueQuestion),
    /// Copy the retained messages of another broker, or turn its files into resources
    Import(Box<ImportArguments>),
    /// The topics as a tree, with their latest values
    Topics(TopicsArguments),
    /// The latest value of one topic, with its properties
    Topic(TopicArguments),
    /// Look into the queue of a persistent session, drop messages from it, end the session, or prune abandoned ones
    #[command(subcommand)]
    Session(SessionAction),
    /// The subscriptions that are suspended because their clients have lost a right, or end them
    Suspensions(Box<SuspensionArguments>),
    /// Publish a message by the admin API, without an MQTT login, and wait until it is acknowledged
    Publish(Box<PublishArguments>),
    /// See [`MonitoringQuestion`].
    #[command(flatten)]
    AboutMonitoring(MonitoringQuestion),
    /// The busiest clients or topics of the last seconds
    Top(TopArguments),
    /// What clients were refused last and why, newest first
    Refusals(RefusalsArguments),
    /// See [`BanQuestion`].
    #[command(flatten)]
    AboutBans(BanQuestion),
    /// See [`CommandQuestion`].
    #[command(flatten)]
    AboutCommands(CommandQuestion),
    /// Even out the connections, as after scaling out: brokers with more than their share disconnect clients, without their wills,
    /// until the load balancer has spread them
    Rebalance(RebalanceArguments),
    /// Which clients are online, and since when and why the others are offline. It needs the setting `presence`
    Presence(PresenceArguments),
    /// The bridges, with their states, backlogs and counts
    #[command(display_order = BESIDE_HELP)]
    Bridges,
    /// Enrol, rotate, revoke, list and import stored users. It needs the setting `auth.stored_users`
    #[command(subcommand, display_order = BESIDE_HELP)]
    User(UserAction),
    /// The roles that give stored users their rights
    #[command(subcommand, display_order = BESIDE_HELP)]
    Role(RoleAction),
    /// The quotas, and how far each is used up
    #[command(display_order = BESIDE_HELP)]
    Quotas,
    /// The sources of logins and rights, and their caches
    #[command(subcommand, display_order = BESIDE_HELP)]
    Auth(AuthAction),
    /// Where the messages of a topic go, and what has become of the newest in each queue and group
    #[command(display_order = BESIDE_HELP)]
    Follow {
        /// A topic, without wildcards
        topic: String,
        /// Only the messages from this client id
        #[arg(long, value_name = "CLIENT_ID")]
        publisher: Option<String>,
        /// Show at most so many messages of each queue
        #[arg(long, value_name = "N", default_value_t = 20, value_parser = at_least_one)]
        limit: usize,
    },
}

/// How to connect as an MQTT client.
#[derive(Clone, Debug, Default, Args)]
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
    /// File with the password [default: the file that MQTT_PASSWORD_FILE names]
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

/// The value of an enumeration of the admin API that a flag names.
pub(crate) fn variant<T: DeserializeOwned>(name: &str) -> serde_json::Result<T> {
    serde_json::from_value(name.into())
}

/// Reads a number from 1 on.
pub fn at_least_one(text: &str) -> Result<usize, String> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_with_yes_has_the_short_flag() {
        let (mut commands, mut found) = (vec![CtlArguments::augment_args(clap::Command::new("ctl"))], Vec::new());
        while let Some(command) = commands.pop() {
            for flag in command.get_arguments().filter(|flag| flag.get_long() == Some("yes")) {
                assert_eq!(flag.get_short(), Some('y'), "{}", command.get_name());
                found.push(command.get_name().to_owned());
            }
            commands.extend(command.get_subcommands().cloned());
        }
        assert!(found.iter().any(|name| name == "retained"), "{found:?}");
    }
}

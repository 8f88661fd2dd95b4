//! The arguments of `mqtt-broker ctl import`.

mod emqx;

use std::path::PathBuf;

use clap::{Args, Subcommand};

pub use self::emqx::{EmqxConf, EmqxUsers};

/// What to import: from a running broker, unless there are files.
#[derive(Clone, Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct ImportArguments {
    /// The files of another broker.
    #[command(subcommand)]
    pub files: Option<ImportFiles>,
    /// A running broker.
    #[command(flatten)]
    pub source: ImportSource,
}

/// A running broker, and what to copy of it.
#[derive(Clone, Debug, Args)]
pub struct ImportSource {
    /// Address of the other broker; mqtts:// for TLS
    #[arg(required = true, value_name = "mqtt://HOST:PORT")]
    pub url: Option<String>,
    /// Copy its retained messages. A topic that has one here keeps it, and present subscribers do not get them
    #[arg(long, required = true)]
    pub retained: bool,
    /// Replace the retained messages that topics have here, even if those are newer
    #[arg(long)]
    pub replace: bool,
    /// Only topics that this filter matches; repeat it for several
    #[arg(long, default_value = "#")]
    pub filter: Vec<String>,
    /// User name at the other broker
    #[arg(long)]
    pub user: Option<String>,
    /// Its password; other users of this machine see it on the command line, but not in the variable
    #[arg(long, env = "MQTT_PASSWORD", hide_env_values = true)]
    pub password: Option<String>,
    /// File with that password [default: the file that MQTT_PASSWORD_FILE names]
    #[arg(long, value_name = "FILE", conflicts_with = "password")]
    pub password_file: Option<PathBuf>,
    /// Authority of the other broker's certificate, for mqtts:// (PEM)
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// Client id at the other broker [default: a random one]
    #[arg(long, value_name = "ID")]
    pub client_id: Option<String>,
    /// MQTT does not mark the last retained message: it has come when the broker answers pings for so long and sends no other
    #[arg(long, value_name = "SECONDS", default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..=3600))]
    pub wait: u32,
    /// Fail if fewer messages are copied. Exactly so many count as all, whatever the other broker's own count says
    #[arg(long, value_name = "N")]
    pub expect: Option<usize>,
}

/// The files that `mqtt-broker ctl import` can read.
#[derive(Clone, Debug, Subcommand)]
pub enum ImportFiles {
    /// Print MqttUsers and their Secrets with the passwords of EMQX's built-in database, and name superusers and what is left out. It
    /// needs no broker
    Emqx(EmqxUsers),
    /// Print an MqttBroker and Secrets for a whole configuration of EMQX 5, and name each setting that is left out. It needs no broker
    EmqxConf(EmqxConf),
    /// Print MqttUsers and their Secrets with the passwords and rules of Mosquitto's files, and name each line that needs a look. It
    /// needs no broker
    Mosquitto(MosquittoFiles),
    /// Print an MqttBroker, MqttBridges and Secrets for a whole mosquitto.conf, and name each line that is left out. It needs no broker
    MosquittoConf(MosquittoConf),
}

/// The arguments of `mqtt-broker ctl import mosquitto`.
#[derive(Clone, Debug, Args)]
pub struct MosquittoFiles {
    /// The `password_file` of mosquitto.conf
    #[arg(long, value_name = "FILE")]
    pub password_file: PathBuf,
    /// Its `acl_file` [default: every user may use every topic]
    #[arg(long, value_name = "FILE")]
    pub acl_file: Option<PathBuf>,
    /// Where the users go.
    #[command(flatten)]
    pub target: ImportTarget,
}

/// The arguments of `mqtt-broker ctl import mosquitto-conf`.
#[derive(Clone, Debug, Args)]
pub struct MosquittoConf {
    /// The mosquitto.conf
    pub file: PathBuf,
    /// Folder in which to look for the paths that it names, if Mosquitto's files were copied from a machine or a container
    #[arg(long, value_name = "FOLDER")]
    pub root: Option<PathBuf>,
    /// Write DIR/broker.yaml and its files, for `mqtt-broker --config`, instead of printing resources
    #[arg(long, value_name = "DIR", conflicts_with_all = ["broker", "namespace"])]
    pub(crate) out: Option<PathBuf>,
    /// The broker that it becomes.
    #[command(flatten)]
    pub target: ImportTarget,
}

/// The `MqttBroker` that imported resources are for.
#[derive(Clone, Debug, Args)]
pub struct ImportTarget {
    /// Name of the MqttBroker
    #[arg(long, value_name = "NAME", default_value = "mqtt", value_parser = label)]
    pub broker: String,
    /// Its namespace, which the resources get too [default: none; kubectl chooses]
    #[arg(long, value_parser = label)]
    pub namespace: Option<String>,
    /// Succeed even if something is left out
    #[arg(long)]
    pub allow_partial: bool,
}

fn label(text: &str) -> Result<String, String> {
    let is_plain = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == '-';
    match (1..=63).contains(&text.len()) && text.chars().all(is_plain) && text.trim_matches('-') == text {
        true => Ok(text.to_owned()),
        false => Err("give at most 63 lower-case letters, digits and inner hyphens".to_owned()),
    }
}

//! The arguments of `mqtt-broker ctl import`.

use clap::{Args, Subcommand};
use mqtt_ctl::flags::{EmqxUsers, ImportSource, MosquittoConf, MosquittoFiles};

/// What to import: from a running broker, unless there are files.
#[derive(Clone, Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
#[non_exhaustive]
pub struct ImportArguments {
    /// The files of another broker.
    #[command(subcommand)]
    pub files: Option<ImportFiles>,
    /// A running broker.
    #[command(flatten)]
    pub source: ImportSource,
}

/// The files that `mqtt-broker ctl import` can read.
#[derive(Clone, Debug, Subcommand)]
#[non_exhaustive]
pub enum ImportFiles {
    /// Print MqttUsers and their Secrets with the passwords of EMQX's built-in database, and name superusers and what is left out. It
    /// needs no broker
    #[doc(hidden)]
    Emqx(EmqxUsers),
    /// Print MqttUsers and their Secrets with the passwords and rules of Mosquitto's files, and name each line that needs a look. It
    /// needs no broker
    Mosquitto(MosquittoFiles),
    /// Print an MqttBroker, MqttBridges and Secrets for a whole mosquitto.conf, and name each line that is left out. It needs no broker
    #[doc(hidden)]
    MosquittoConf(MosquittoConf),
}

//! The arguments of `mqtt-broker ctl import emqx` and `emqx-conf`.

use std::path::PathBuf;

use clap::Args;

use super::ImportTarget;
use crate::emqx::hash::Hashing;

/// A file with EMQX's users, and the settings of the authenticator that had them.
#[derive(Clone, Debug, Args)]
pub struct EmqxUsers {
    /// CSV or JSON with user_id, password_hash, salt and is_superuser, or with password; or the JSON of EMQX 4's `data export`
    pub file: PathBuf,
    /// How the hashes were made.
    #[command(flatten)]
    pub hashing: Hashing,
    /// The users' rules, in Mosquitto's format [default: only superusers may use a topic]
    #[arg(long, value_name = "FILE")]
    pub acl_file: Option<PathBuf>,
    /// Print a password file instead of resources: without Kubernetes, or for more than 10,000 users
    #[arg(long, conflicts_with_all = ["acl_file", "broker", "namespace"])]
    pub as_password_file: bool,
    /// Where the users go.
    #[command(flatten)]
    pub target: ImportTarget,
}

/// The configuration of an EMQX, and what it keeps elsewhere.
#[derive(Clone, Debug, Args)]
pub struct EmqxConf {
    /// The emqx.conf or cluster.hocon; or YAML with an EMQX resource or a Compose service
    pub(crate) file: PathBuf,
    /// Folder in which to look for the paths that it names [default: this machine, then beside the file]
    #[arg(long, value_name = "FOLDER")]
    pub(crate) root: Option<PathBuf>,
    /// File with EMQX_* variables, as NAME=VALUE; repeat it for several. Those of the environment take precedence
    #[arg(long, value_name = "FILE")]
    pub(crate) env_file: Vec<PathBuf>,
    /// The users of the built-in database, as for `import emqx` [default: its bootstrap_file]
    #[arg(long, value_name = "FILE")]
    pub(crate) built_in_users: Option<PathBuf>,
    /// The rules of the built-in database, written like acl.conf; /dev/null if it has none
    #[arg(long, value_name = "FILE")]
    pub(crate) built_in_rules: Option<PathBuf>,
    /// Write DIR/broker.yaml and its files, for `mqtt-broker --config`, instead of printing resources
    #[arg(long, value_name = "DIR", conflicts_with_all = ["broker", "namespace"])]
    pub(crate) out: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) target: ImportTarget,
}

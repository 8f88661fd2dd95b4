//! The command line, and the commands that work on a node from outside: `ctl`, `passwd` and `recover`.

mod flags;
mod passwd;

use std::path::Path;

use anyhow::Result;
use mqtt_ctl::flags::{CtlArguments, RecoverArguments};
use mqtt_ctl::{LocalBroker, host_and_port};

pub use self::flags::{CertificatesArguments, Cli, Command, LocalArguments, PasswdArguments, seconds_with_unit};
pub use self::passwd::passwd;
pub use crate::config::flags::Run;
use crate::config::{Config, Credentials};

/// Asks the question and prints the answer.
///
/// # Errors
/// If no broker answers, or it refuses.
pub fn ctl(asked: &CtlArguments) -> Result<()> {
    mqtt_ctl::ctl(asked, local_broker)
}

/// Prints what would be lost, or gives the order.
///
/// # Errors
/// If the broker can't be asked, or refuses.
pub fn recover(asked: &RecoverArguments) -> Result<()> {
    mqtt_ctl::recover(asked, local_broker)
}

fn local_broker(config: Option<&Path>) -> Result<LocalBroker> {
    let run = Run::beside_broker(config.map(Path::to_owned))?;
    // The variable of --admin is also that of a broker's own address, which is no URL.
    let listen = run.admin.as_deref().map(|name| host_and_port(name).to_owned());
    // The broker may have its users from flags, without which its listeners would be invalid. Its storage is of no interest.
    let storage_url = Some("memory:".to_owned());
    let run = Run { admin: listen, allow_anonymous: true, storage_url, data_dir: None, storage_nodes: None, ..run };
    let Config { admin, listeners, cluster, node_name, .. } = Config::load(&run)?;
    let peers = cluster.filter(|_| run.admin_cluster_tls);
    Ok(LocalBroker {
        tls: peers.map(|peers| (peers.certified_name(&node_name), peers.tls.ca_file)),
        admin: admin.as_ref().map(|admin| admin.listen),
        token_file: admin.and_then(|admin| admin.without_generated_token().token_file),
        token: Credentials::of_process().admin_token()?,
        listeners: listeners.into_iter().map(|listener| listener.url).collect(),
    })
}

//! A local cluster, which inside is described by the arguments of `mqtt-broker local`.

use std::path::{Path, PathBuf};

use anyhow::Result;
use mqtt_node::cli::LocalArguments;
use mqtt_runtime::stop_signals::StopSignals;

/// The size and the place of a local cluster.
#[derive(Clone, Debug)]
pub struct Local {
    /// Number of nodes, 1 to 9.
    pub nodes: u16,
    /// Directory for certificates, configuration files and data.
    pub data_dir: PathBuf,
    /// Node i listens on `port` + i for MQTT, + 1000 for the admin API, + 2000 for peers.
    pub port: u16,
}

/// How clients get in. By default all may, by TCP only.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// The users.
    pub password_file: Option<PathBuf>,
    /// What they may do.
    pub acl_file: Option<PathBuf>,
    /// Node i listens on this port + i for WebSocket.
    pub websocket_port: Option<u16>,
}

/// A local cluster with everything that can be chosen.
#[derive(Clone, Debug)]
pub struct Cluster {
    local: Local,
    access: Access,
}

impl Local {
    /// The cluster with this access for clients.
    pub fn with(&self, access: Access) -> Cluster {
        Cluster { local: self.clone(), access }
    }

    /// [`Cluster::print`] with the default access.
    pub fn print(&self, program: &Path) -> Result<()> {
        self.with(Access::default()).print(program)
    }

    /// [`Cluster::run`] with the default access.
    pub async fn run(&self, program: &Path, stop: StopSignals) -> Result<()> {
        self.with(Access::default()).run(program, stop).await
    }
}

impl Cluster {
    /// Prints one line per node, `HOST:PORT COMMAND`, with the command that starts or restarts that node.
    pub fn print(&self, program: &Path) -> Result<()> {
        mqtt_node::local::print(&self.arguments(), program)
    }

    /// Runs the nodes until SIGINT or SIGTERM, then ends them.
    pub async fn run(&self, program: &Path, stop: StopSignals) -> Result<()> {
        mqtt_node::local::run(&self.arguments(), program, stop).await
    }

    fn arguments(&self) -> LocalArguments {
        let Local { nodes, data_dir, port } = self.local.clone();
        let Access { password_file, acl_file, websocket_port } = self.access.clone();
        LocalArguments { nodes, data_dir, port, websocket_port, password_file, acl_file, ..LocalArguments::default() }
    }
}

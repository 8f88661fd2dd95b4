//! Connects from this machine to a Service of the cluster, and finds out which pod each connection has reached.
//!
//! Deliberately absent: the protocol on these connections.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use mqtt_client::{Connector, Credentials, Transport};
use tokio::net::TcpStream;
use tokio::sync::oneshot;

use crate::cluster::Cluster;
use crate::mqtt::{self, User};

/// How long a pod may take to accept a connection; a dead one never does.
const CONNECT_DEADLINE: Duration = Duration::from_secs(2);

/// The address of a Service.
#[derive(Clone, Debug)]
pub struct Endpoint {
    /// The address within the network namespace.
    pub address: SocketAddr,
    /// The network namespace that reaches it; `None` if this process does.
    pub namespace: Option<PathBuf>,
    /// Name and password of the user that the operator has made; `None`: nobody needs one, or the test has its own.
    pub user: Option<(String, String)>,
}

impl Endpoint {
    /// The user with which to connect.
    pub fn user(&self) -> Option<User<'_>> {
        self.user.as_ref().map(|(name, password)| (name.as_str(), password.as_str()))
    }

    /// The arguments of Mosquitto's tools for this address and user.
    pub fn arguments(&self) -> Vec<String> {
        let address = [("-h", self.address.ip().to_string()), ("-p", self.address.port().to_string())];
        let user = self.user.iter().flat_map(|(name, password)| [("-u", name.clone()), ("-P", password.clone())]);
        address.into_iter().chain(user).flat_map(|(flag, value)| [flag.to_owned(), value]).collect()
    }

    /// Connects to a pod that the Service chooses.
    ///
    /// A socket belongs to the network namespace in which it was created, so a separate thread enters the namespace,
    /// creates the socket and ends.
    pub async fn connect(&self) -> Result<TcpStream> {
        let (answer, wait) = oneshot::channel();
        let endpoint = self.clone();
        std::thread::Builder::new()
            .name("dial".into())
            // If the receiver is gone, the socket is simply closed.
            .spawn(move || drop(answer.send(endpoint.connect_from_this_thread())))
            .context("starting a thread to connect from")?;
        let stream = wait.await.map_err(|_| anyhow!("the connecting thread died"))??;
        Ok(TcpStream::from_std(stream)?)
    }

    fn connect_from_this_thread(&self) -> Result<std::net::TcpStream> {
        if let Some(path) = &self.namespace {
            enter_network_namespace(path).with_context(|| format!("entering {}", path.display()))?;
        }
        let stream = std::net::TcpStream::connect_timeout(&self.address, CONNECT_DEADLINE)
            .with_context(|| format!("connecting to {}", self.address))?;
        stream.set_nodelay(true)?;
        stream.set_nonblocking(true)?;
        Ok(stream)
    }
}

impl Connector for Endpoint {
    async fn dial(&self, _: usize) -> io::Result<Box<dyn Transport>> {
        Ok(Box::new(self.connect().await.map_err(|error| io::Error::other(format!("{error:#}")))?))
    }

    fn credentials(&self) -> io::Result<Credentials> {
        Ok(mqtt::credentials(self.user()))
    }
}

#[cfg(target_os = "linux")]
fn enter_network_namespace(path: &Path) -> Result<()> {
    use std::os::fd::AsFd as _;

    use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

    Ok(move_into_link_name_space(std::fs::File::open(path)?.as_fd(), Some(LinkNameSpaceType::Network))?)
}

#[cfg(not(target_os = "linux"))]
fn enter_network_namespace(_: &Path) -> Result<()> {
    Err(anyhow!("only Linux has network namespaces"))
}

/// For each open connection to the Service, its local port and the address of its pod, from the kernel's connection
/// tracking.
///
/// Works only on the local cluster: elsewhere the addresses are translated on other machines.
pub async fn pods_reached(cluster: &Cluster, service: SocketAddr) -> Result<BTreeMap<u16, IpAddr>> {
    let (address, port) = (service.ip().to_string(), service.port().to_string());
    let list = ["-L", "-p", "tcp", "--orig-dst", &address, "--orig-port-dst", &port, "--state", "ESTABLISHED"];
    let table = cluster.program("conntrack").args(list).output().await?;
    Ok(table.lines().filter_map(tracked).collect())
}

/// `… src=US dst=SERVICE sport=LOCAL dport=… src=POD dst=US …`
fn tracked(line: &str) -> Option<(u16, IpAddr)> {
    let port = line.split_whitespace().find_map(|word| word.strip_prefix("sport="))?;
    let pod = line.split_whitespace().filter_map(|word| word.strip_prefix("src=")).nth(1)?;
    Some((port.parse().ok()?, pod.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tracked_connection_names_the_pod_behind_the_service() {
        let line = "tcp      6 86397 ESTABLISHED src=172.30.3.1 dst=10.96.12.3 sport=40022 dport=1883 \
                    src=10.244.1.4 dst=172.30.3.1 sport=1883 dport=40022 [ASSURED] mark=0 use=1";
        assert_eq!(tracked(line), Some((40022, IpAddr::from([10, 244, 1, 4]))));
        assert_eq!(tracked("conntrack v1.4.7 (conntrack-tools): 0 flow entries have been shown."), None);
    }
}

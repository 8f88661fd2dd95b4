//! Real broker processes on loopback, started with the commands that `mqtt-broker local --print` prints.

use std::fmt::Debug;
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use mqtt_admin_api::Request as Operation;
use mqtt_admin_api::cluster::{ShardCounts, get_cluster};
use mqtt_admin_api::node::{StorageState, get_node};
use mqtt_test_support::cluster::local_commands;
use mqtt_test_support::http::Request;
use mqtt_test_support::ports::{ADMIN_OFFSET, free_local_port, loopback};
use mqtt_test_support::process::Process;
use serde::de::DeserializeOwned;
use tokio::net::TcpStream;

use crate::client::{Dial, Wire};

/// How long a node may take until it is ready.
pub(crate) const READY_TIMEOUT: Duration = Duration::from_secs(30);

const STOP_TIMEOUT: Duration = Duration::from_secs(60);
const HTTP_TIMEOUT: Duration = Duration::from_secs(10);

/// One node: how to start it, and its process while it runs.
pub(crate) struct Node {
    pub address: SocketAddr,
    admin: SocketAddr,
    data_dir: PathBuf,
    process: Process,
}

/// Prepares a cluster in `directory` and starts its nodes.
pub(crate) fn start(directory: &Path, nodes: u16, environment: &[(&str, &str)]) -> Result<Vec<Node>> {
    prepare(directory, nodes, environment, &[], "")
}

/// The same with further lines in each node's configuration.
pub(crate) fn start_with(directory: &Path, nodes: u16, settings: &str) -> Result<Vec<Node>> {
    prepare(directory, nodes, &[], &[], settings)
}

/// The same, but the nodes in `small` store their data on small file systems.
pub(crate) fn start_on_small_disks(directory: &Path, nodes: u16, small: &[usize]) -> Result<Vec<Node>> {
    prepare(directory, nodes, &[], small, "")
}

/// Mounts a small file system over the first argument, visible only to the broker, and runs the broker.
const ON_SMALL_DISK: &str = "mkdir -p \"$0\" && mount -t tmpfs -o size=32m mqtt \"$0\" && exec \"$@\"";

fn prepare(
    directory: &Path,
    nodes: u16,
    environment: &[(&str, &str)],
    small: &[usize],
    settings: &str,
) -> Result<Vec<Node>> {
    let port = free_local_port();
    let nodes = local_commands(directory, nodes.into(), port)?.into_iter().zip(0..).map(|(words, number): (_, u16)| {
        let data_dir = directory.join(format!("node-{number}"));
        if let Some(file) = words.last().filter(|_| !settings.is_empty()) {
            std::fs::write(file, std::fs::read_to_string(file)? + settings)?;
        }
        let mut command = Command::new(&words[0]);
        if small.contains(&number.into()) {
            command = Command::new("unshare");
            command.args(["--map-root-user", "--mount", "sh", "-c", ON_SMALL_DISK]).arg(&data_dir).arg(&words[0]);
        }
        command.args(&words[1..]).envs(environment.iter().copied()).process_group(0);
        let mut process = Process::new(command, data_dir.with_extension("output"));
        process.start()?;
        Ok(Node { address: loopback(port + number), admin: loopback(port + ADMIN_OFFSET + number), data_dir, process })
    });
    nodes.collect()
}

impl Node {
    /// Connects clients to the node.
    pub(crate) fn dial(&self) -> Dial {
        let address = self.address;
        Rc::new(move || {
            Box::pin(async move {
                let stream = TcpStream::connect(address).await?;
                stream.set_nodelay(true)?;
                let wire: Wire = Box::new(stream);
                Ok(wire)
            })
        })
    }

    pub(crate) async fn until_ready(&mut self) -> Result<Duration> {
        let start = Instant::now();
        loop {
            self.check()?;
            let answer = self.get("/readyz").await;
            if matches!(answer, Ok((200, _))) {
                return Ok(start.elapsed());
            }
            if start.elapsed() > READY_TIMEOUT {
                bail!("{} is not ready after {READY_TIMEOUT:?}: {answer:?}", self.address);
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    pub(crate) fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// A path as the node's process sees it.
    pub(crate) fn inside(&self, path: &Path) -> Result<PathBuf> {
        let root = PathBuf::from(format!("/proc/{}/root", self.process_id().context("it does not run")?));
        Ok(root.join(path.strip_prefix("/")?))
    }

    /// Waits until any one node may fail.
    pub(crate) async fn until_failover_ready(&self) -> Result<()> {
        self.until("it is ready to lose a node", get_cluster(), |cluster| cluster.failover_ready).await
    }

    /// Waits until the node reports this state of its data directory.
    pub(crate) async fn until_storage(&self, state: StorageState) -> Result<()> {
        self.until(&format!("its storage is {}", state.name()), get_node(), |node| node.storage.state == state).await
    }

    pub(crate) async fn shards(&self) -> Result<ShardCounts> {
        Ok(self.answer(&get_cluster()).await?.shards)
    }

    /// Declares a message queue, and waits until it is ready.
    pub(crate) async fn declare(&self, name: &str, declaration: &serde_json::Value) -> Result<()> {
        let start = Instant::now();
        loop {
            let request = Request::new(&format!("PUT /api/v1/message-queues/{name}")).body(declaration.to_string());
            let response = request.timeout(HTTP_TIMEOUT).send_async(self.admin).await?;
            if response.json()["ready"] == true {
                return Ok(());
            }
            let may_pass = response.status / 100 != 4 && start.elapsed() < READY_TIMEOUT;
            ensure!(may_pass, "the queue {name} is not ready: {}", response.text);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Stops it as planned (SIGTERM), and waits for its end.
    pub(crate) async fn stop(&mut self) -> Result<()> {
        let start = Instant::now();
        self.signal(libc::SIGTERM)?;
        while self.try_wait()?.is_none() {
            ensure!(start.elapsed() < STOP_TIMEOUT, "{} has not ended after {STOP_TIMEOUT:?}", self.address);
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }

    async fn until<A: DeserializeOwned + Debug>(
        &self,
        what: &str,
        request: Operation<A>,
        is_met: impl Fn(&A) -> bool,
    ) -> Result<()> {
        let start = Instant::now();
        loop {
            let answer = self.answer(&request).await;
            if answer.as_ref().is_ok_and(&is_met) {
                return Ok(());
            }
            ensure!(start.elapsed() < READY_TIMEOUT, "{} does not say that {what}: {answer:?}", self.address);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    async fn answer<A: DeserializeOwned>(&self, request: &Operation<A>) -> Result<A> {
        let (status, body) = self.get(&request.target).await?;
        ensure!(status == 200, "status {status}: {body}");
        Ok(serde_json::from_str(&body)?)
    }

    /// The value of a metric without labels.
    pub(crate) async fn metric(&self, name: &str) -> Result<u64> {
        let (status, body) = self.get("/metrics").await?;
        ensure!(status == 200, "status {status}: {body}");
        let value = body.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        Ok(value.with_context(|| format!("no {name} in {body}"))?.parse()?)
    }

    /// A plain HTTP request: the status and the body.
    async fn get(&self, path: &str) -> Result<(u16, String)> {
        let response = Request::new(&format!("GET {path}")).timeout(HTTP_TIMEOUT).send_async(self.admin).await?;
        Ok((response.status, response.body))
    }
}

impl std::ops::Deref for Node {
    type Target = Process;

    fn deref(&self) -> &Process {
        &self.process
    }
}

impl std::ops::DerefMut for Node {
    fn deref_mut(&mut self) -> &mut Process {
        &mut self.process
    }
}

//! The demo without Kubernetes: three broker processes behind a load balancer, with the same ledger and the same kill.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result};
use mqtt_drill::Ledger;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::task::JoinSet;

use super::{FOUND_DEADLINE, Outcome, RECOVERY_DEADLINE, TRAFFIC_DEADLINE, back_end_is_away, judge, light_load};
use crate::command::Program;
use crate::progress::Progress;
use crate::service::Endpoint;
use crate::wait;

const NODES: u16 = 3;
/// `mqtt-broker local` puts a node's admin port and its peer port this far above its MQTT port.
const ADMIN_OFFSET: u16 = 1000;
const PEER_OFFSET: u16 = 2000;
/// The first node's MQTT port is one of these; all ports stay below those that the kernel gives to outgoing connections.
const FIRST_PORTS: std::ops::Range<u16> = 21_000..21_900;
const METRICS_DEADLINE: Duration = Duration::from_secs(2);

/// Runs the demo with the programs in this folder. Nothing of it is left afterwards.
pub async fn tell(programs: &Path, progress: &mut Progress) -> Result<Outcome> {
    let program = &programs.join(super::programs::BROKER);
    progress.step("Three brokers that are one, as processes of this machine");
    let folder = tempfile::tempdir().context("making a folder for the brokers' data")?;
    let port = free_ports()?;
    progress.say(format!("mqtt-broker local --nodes {NODES} --port {port} --data-dir {}", folder.path().display()));
    let local = ["local", "--print", "--nodes", &NODES.to_string(), "--port", &port.to_string(), "--data-dir"];
    Program::new(program).args(local).args([folder.path()]).output().await?;
    let nodes: Vec<Node<'_>> = (0..NODES)
        .map(|index| Node { program, config: folder.path().join(format!("node-{index}.yaml")), port: port + index })
        .collect();
    let mut running = nodes.iter().map(Node::start).collect::<Result<Vec<Child>>>()?;
    replicated(&nodes, FOUND_DEADLINE).await?;
    progress.say("every shard has a leader and three replicas");

    progress.step("Publishers and subscribers on all three, and one of them killed");
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let endpoint = Endpoint { address: listener.local_addr()?, namespace: None, user: None };
    let mut balancer = JoinSet::new();
    balancer.spawn(balance(listener, nodes.iter().map(|node| loopback(node.port)).collect()));
    progress.say(format!("a load balancer on {} stands in for the Service", endpoint.address));
    let ledger = Ledger::start(endpoint.clone(), light_load("kill"), TRAFFIC_DEADLINE).await?;
    ledger.more(500, TRAFFIC_DEADLINE).await?;
    progress.say("killing node-0 without grace (SIGKILL)");
    running[0].kill().await?;
    ledger.more(500, TRAFFIC_DEADLINE).await.context("after the kill")?;
    progress.say("the clients go on; starting node-0 again");
    running[0] = nodes[0].start()?;
    replicated(&nodes, RECOVERY_DEADLINE).await?;
    progress.say("node-0 is back, and every shard has all its replicas");
    let rest = async {
        let outcome = judge(progress, "a broker killed", None, ledger).await?;
        back_end_is_away(&endpoint, progress).await?;
        super::bridge::as_process(programs, loopback(port + ADMIN_OFFSET), &endpoint, progress).await?;
        Ok(outcome)
    };
    let outcome = rest.await;
    // Their folder can be removed only when they no longer write to it.
    for process in &mut running {
        process.kill().await?;
    }
    outcome
}

struct Node<'a> {
    program: &'a Path,
    config: PathBuf,
    port: u16,
}

impl Node<'_> {
    fn start(&self) -> Result<Child> {
        let log = std::fs::File::create(self.log())?;
        let mut command = Command::new(self.program);
        command.arg("--config").arg(&self.config).stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        command.kill_on_drop(true).spawn().with_context(|| format!("starting {}", self.program.display()))
    }

    fn log(&self) -> PathBuf {
        self.config.with_extension("log")
    }

    async fn is_replicated(&self) -> Result<bool> {
        let mut stream = TcpStream::connect(loopback(self.port + ADMIN_OFFSET)).await?;
        stream.write_all(b"GET /metrics HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n").await?;
        let mut metrics = String::new();
        tokio::time::timeout(METRICS_DEADLINE, stream.read_to_string(&mut metrics)).await??;
        let wanted = ["serving 1", "replication_factor 3", "shards_under_replicated 0", "shards_without_leader 0"];
        Ok(wanted.iter().all(|line| metrics.contains(&format!("mqtt_broker_{line}\n"))))
    }
}

/// Waits until every node serves clients and sees all replicas.
async fn replicated(nodes: &[Node<'_>], deadline: Duration) -> Result<()> {
    for node in nodes {
        let what = format!("the broker on port {} has all its replicas", node.port);
        wait::until(&what, deadline, async || {
            let last_line = || std::fs::read_to_string(node.log()).ok()?.lines().last().map(str::to_owned);
            Ok(wait::seen(node.is_replicated().await.unwrap_or(false), || last_line().unwrap_or_default()))
        })
        .await?;
    }
    Ok(())
}

/// Relays each connection to the next broker in turn. A client whose broker is down is closed, and reconnects.
async fn balance(listener: TcpListener, brokers: Vec<SocketAddr>) -> std::io::Result<()> {
    let mut relays = JoinSet::new();
    for broker in brokers.into_iter().cycle() {
        let (mut client, _) = listener.accept().await?;
        while relays.try_join_next().is_some() {}
        relays.spawn(async move {
            let mut broker = TcpStream::connect(broker).await?;
            client.set_nodelay(true)?;
            broker.set_nodelay(true)?;
            tokio::io::copy_bidirectional(&mut client, &mut broker).await
        });
    }
    Ok(())
}

/// An MQTT port for the first node with which all ports of all nodes are free.
fn free_ports() -> Result<u16> {
    let is_free = |port: u16| std::net::TcpListener::bind(loopback(port)).is_ok();
    let are_free = |first: &u16| {
        (0..NODES).all(|index| [0, ADMIN_OFFSET, PEER_OFFSET].iter().all(|offset| is_free(first + index + offset)))
    };
    FIRST_PORTS.step_by(NODES.into()).find(are_free).with_context(|| format!("no free ports in {FIRST_PORTS:?}"))
}

fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

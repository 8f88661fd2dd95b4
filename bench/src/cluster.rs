//! Clusters on loopback, with their data on disk.

use std::io::Write as _;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use crate::admin_api::{HTTP, PEERS, is_whole, numbers};
pub(crate) use crate::admin_api::{admin, ask};
use crate::peers::RABBITMQ_NODE;

/// The usual number of nodes.
pub(crate) const NODES: u16 = 3;
/// Ports of clusters start between these, below those that the kernel gives to connections.
const PORTS: std::ops::Range<u16> = 21_000..30_000;
/// How long a new cluster may take until it would survive the end of a node.
pub(crate) const WHOLE_MAX: Duration = Duration::from_secs(60);

/// What to run, and the addresses of the nodes.
pub(crate) type Prepared = (Vec<Command>, Vec<SocketAddr>);

/// This project's broker, each node with one worker for its share of the core; `pinned` begins a command.
pub(crate) fn ours(program: &Path, folder: &Path, pinned: impl Fn() -> Command) -> Result<Prepared> {
    ours_of_size(NODES, program, folder, pinned)
}

/// The same with `count` nodes.
pub(crate) fn ours_of_size(
    count: u16,
    program: &Path,
    folder: &Path,
    pinned: impl Fn() -> Command,
) -> Result<Prepared> {
    let port = free_ports(count)?;
    let printed = Command::new(program)
        .args(["local", "--print", "--nodes", &count.to_string(), "--port", &port.to_string(), "--data-dir"])
        .arg(folder.join("data"))
        .output()?;
    ensure!(printed.status.success(), "mqtt-broker local: {}", String::from_utf8_lossy(&printed.stderr));
    let lines = String::from_utf8(printed.stdout)?;
    let commands = lines.lines().map(|line| {
        let mut command = pinned();
        command.args(line.split_whitespace().skip(1)).args(["--workers", "1"]);
        command
    });
    Ok((commands.collect(), addresses(port, count)))
}

/// The data directory of a node of [`ours`].
pub(crate) fn data_dir(folder: &Path, node: usize) -> PathBuf {
    folder.join(format!("data/node-{node}"))
}

/// Has the nodes of [`ours`], which have not started yet, restore the backup `file`.
pub(crate) fn restore_from(folder: &Path, file: &Path) -> Result<()> {
    let quoted = file.display().to_string().replace('\'', "''");
    configure(folder, NODES, &format!("restore_from: '{quoted}'"))
}

/// Adds a line to the configuration of each node of [`ours_of_size`].
pub(crate) fn configure(folder: &Path, nodes: u16, line: &str) -> Result<()> {
    for node in 0..usize::from(nodes) {
        let mut config = std::fs::File::options().append(true).open(data_dir(folder, node).with_extension("yaml"))?;
        writeln!(config, "{line}")?;
    }
    Ok(())
}

/// RabbitMQ with quorum queues, and the epmd that its nodes find each other by.
pub(crate) fn rabbitmq(packages: &Path, folder: &Path, pinned: impl Fn() -> Command) -> Result<Prepared> {
    let port = free_ports(NODES)?;
    let nodes = addresses(port, NODES);
    let mut commands = vec![pinned()];
    let is_conda = packages.join("conda-meta").exists();
    commands[0].arg(packages.join(if is_conda { "bin/epmd" } else { "usr/bin/epmd" }));
    for number in 0..nodes.len() {
        let mut command = pinned();
        command.arg(RABBITMQ_NODE).arg(packages).arg(folder.join(format!("node-{number}"))).arg(number.to_string());
        command.args(nodes.iter().map(SocketAddr::to_string));
        commands.push(command);
    }
    for command in &mut commands {
        command.env("ERL_EPMD_PORT", (port + NODES).to_string()).env("ERL_EPMD_ADDRESS", "127.0.0.1");
    }
    Ok((commands, nodes))
}

/// NATS with three replicas of its streams. `jetstream` and `mqtt` are further lines for those blocks of its configuration.
pub(crate) fn nats(
    program: &Path,
    folder: &Path,
    jetstream: &str,
    mqtt: &str,
    pinned: impl Fn() -> Command,
) -> Result<Prepared> {
    let nodes = addresses(free_ports(NODES)?, NODES);
    let route = |node: &SocketAddr| SocketAddr::new(node.ip(), node.port() + PEERS);
    let routes = nodes.iter().map(|node| format!("\"nats://{}\"", route(node))).collect::<Vec<_>>().join(", ");
    let mut commands = Vec::new();
    for (number, node) in nodes.iter().enumerate() {
        let config = format!(
            "server_name: node-{number}\nlisten: \"{}\"\njetstream {{\nstore_dir: \"node-{number}\"\n{jetstream}\n}}\n\
             cluster {{\nname: bench\nlisten: \"{}\"\nroutes: [{routes}]\n}}\n\
             mqtt {{\nlisten: \"{node}\"\nstream_replicas: {NODES}\n{mqtt}\n}}\n",
            admin(*node),
            route(node)
        );
        let file = nats_config(folder, number);
        std::fs::write(&file, config)?;
        let mut command = pinned();
        command.arg(program).arg("--config").arg(file);
        commands.push(command);
    }
    Ok((commands, nodes))
}

/// The configuration file of a node of [`nats`].
pub(crate) fn nats_config(folder: &Path, node: usize) -> PathBuf {
    folder.join(format!("node-{node}.conf"))
}

fn addresses(port: u16, count: u16) -> Vec<SocketAddr> {
    (port..port + count).map(|port| SocketAddr::from(([127, 0, 0, 1], port))).collect()
}

/// The first of the ports of a cluster, and one more, that nobody uses.
pub(crate) fn free_ports(count: u16) -> Result<u16> {
    let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    let all_free = |first: &u16| {
        (*first..=first + count).all(|port| [0, HTTP, PEERS].into_iter().all(|more| is_free(port + more)))
    };
    PORTS.step_by(usize::from(count) + 1).find(all_free).context("no free ports for a cluster")
}

/// Waits until every node of ours says that the cluster would survive the end of any one.
pub(crate) fn wait_until_whole(nodes: &[SocketAddr], patience: Duration) -> Result<()> {
    wait_until_all_say(nodes, patience, is_whole).context("waiting for a whole cluster")
}

/// Waits until the cluster is whole, and every node leads its share of the shards.
pub(crate) fn wait_until_all_lead(nodes: &[SocketAddr]) -> Result<()> {
    wait_until_all_say(nodes, WHOLE_MAX, |said| is_whole(said) && all_lead(said))
        .context("waiting for a whole cluster in which every node leads its share")
}

/// Waits until a node of ours says that it serves clients.
pub(crate) fn wait_until_ready(node: SocketAddr, patience: Duration) -> Result<()> {
    let deadline = Instant::now() + patience;
    loop {
        let said = ask(node, "GET /readyz", "");
        if said.as_deref().is_ok_and(|said| said.starts_with("HTTP/1.1 200")) {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "after {patience:?}, {node} says {said:?}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// The number of shards in the cluster of `node`.
pub(crate) fn shards(node: SocketAddr) -> Result<u16> {
    let said = describe(node)?;
    numbers(&said, "total").pop().with_context(|| format!("no number of shards in {said:?}"))
}

fn wait_until_all_say(nodes: &[SocketAddr], patience: Duration, is_wanted: fn(&str) -> bool) -> Result<()> {
    let deadline = Instant::now() + patience;
    for node in nodes {
        loop {
            let said = describe(*node);
            if said.as_deref().is_ok_and(is_wanted) {
                break;
            }
            ensure!(Instant::now() < deadline, "after {patience:?}, {node} says {said:?}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }
    Ok(())
}

fn all_lead(said: &str) -> bool {
    let led = numbers(said, "shards_led");
    let share = led.iter().sum::<u16>() / (led.len() as u16).max(1);
    share > 0 && led.iter().all(|led| *led >= share)
}

fn describe(node: SocketAddr) -> Result<String> {
    ask(node, "GET /api/v1/cluster", "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_has_returned_must_lead_its_share() {
        let said = |led: [u16; 3]| led.map(|led| format!(r#"{{"shards_led":{led},"replicas":16}}"#)).join(",");
        assert!(all_lead(&said([5, 6, 5])));
        assert!(!all_lead(&said([8, 7, 1])));
        assert!(!all_lead(""));
    }

    #[test]
    fn a_node_of_rabbitmq_knows_its_place_and_keeps_queues_on_a_majority() -> Result<()> {
        let folder = tempfile::tempdir()?;
        let server = folder.path().join("usr/lib/rabbitmq/lib/rabbitmq_server-0/sbin");
        std::fs::create_dir_all(&server)?;
        // Instead of a server: what prints its environment.
        std::os::unix::fs::symlink("/usr/bin/env", server.join("rabbitmq-server"))?;
        let (mut commands, nodes) = rabbitmq(folder.path(), folder.path(), || Command::new("env"))?;
        let said = commands[1].output()?;
        let (said, complaints) = (String::from_utf8(said.stdout)?, String::from_utf8(said.stderr)?);
        assert!(said.contains("\nRABBITMQ_NODENAME=mq0@127.0.0.1\n"), "{said}{complaints}");
        assert!(said.contains(&format!("\nERL_EPMD_PORT={}\n", nodes[0].port() + NODES)), "{said}");
        let config = std::fs::read_to_string(folder.path().join("node-0/rabbitmq.conf"))?;
        assert!(config.contains("\nmqtt.durable_queue_type = quorum\n"), "{config}");
        assert!(config.contains(&format!("\nmqtt.listeners.tcp.1 = {}\n", nodes[0])), "{config}");
        assert!(config.contains("\ncluster_formation.classic_config.nodes.3 = mq2@127.0.0.1\n"), "{config}");
        Ok(())
    }
}

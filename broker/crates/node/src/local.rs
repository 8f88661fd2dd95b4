//! `mqtt-broker local`: a cluster on this machine's loopback interface, for trials and tests.
//!
//! It writes certificates and one configuration file per node, as a person would, and then runs one ordinary broker
//! process per node. The brokers do not know that they are local.

mod files;
mod lock;
mod node_log;
mod ports;
mod process;
mod readiness;

use std::fs;
use std::io::Write as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use mqtt_runtime::stop_signals::StopSignals;

use self::files::Node;
use self::process::Process;
use crate::cli::LocalArguments;
use crate::reload::read_passwords;

/// The variable that all nodes but the first get, so that a cluster warns only once of an unoptimised build.
pub const NO_BUILD_WARNING: &str = "MQTT_NO_BUILD_WARNING";

/// Distance of a node's admin port from its MQTT port.
const ADMIN_PORT_OFFSET: u16 = 1000;
/// Distance of a node's peer port from its MQTT port.
const PEER_PORT_OFFSET: u16 = 2000;
/// More nodes are of no use on one machine, and their ports would overlap.
const NODES_MAX: u16 = 9;

/// Prints one line per node, `HOST:PORT COMMAND`, with the command that starts or restarts that node.
pub fn print(local: &LocalArguments, program: &Path) -> Result<()> {
    let (nodes, notes) = prepare(local)?;
    // Programs read the standard output.
    notes.iter().chain(&console(&nodes)).for_each(|words| note(words));
    let mut out = std::io::stdout().lock();
    for node in &nodes {
        match writeln!(out, "{} {} --config {}", address(node), program.display(), node.file.display()) {
            Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => break,
            written => written?,
        }
    }
    Ok(())
}

/// Runs the nodes until SIGINT or SIGTERM, then ends them.
pub async fn run(local: &LocalArguments, program: &Path, mut stop: StopSignals) -> Result<()> {
    let lock = tokio::select! {
        () = stop.received() => return Ok(()),
        lock = lock::acquire(&local.data_dir) => lock?,
    };
    let (nodes, notes) = prepare(local)?;
    notes.iter().for_each(|words| note(words));
    nodes.iter().try_for_each(ports::check_free)?;
    if nodes.iter().all(|node| node.config.admin.is_some()) {
        let advice = console(&nodes).into_iter().chain(trial(&nodes)).collect();
        tokio::spawn(readiness::announce(nodes.iter().map(|node| node.file.clone()).collect(), advice));
    } else {
        note("cannot tell when the cluster is ready: the admin address of a node is missing");
        console(&nodes).iter().for_each(|words| say(words));
    }
    let mut running = Vec::new();
    for node in &nodes {
        let process = Process::start(program, node, &lock, running.is_empty());
        let process = process.with_context(|| format!("starting {}", node.name))?;
        let urls: Vec<&str> = node.config.listeners.iter().map(|listen| listen.url.as_str()).collect();
        let (name, urls, id, log) = (&node.name, urls.join(" and "), process.id(), node.log_file());
        say(&format!("{name} serves {urls} (process {id}), and logs to {}", log.display()));
        running.push((node, process));
    }
    let mut check = tokio::time::interval(Duration::from_millis(250));
    while !running.is_empty() {
        tokio::select! {
            () = stop.received() => break,
            _ = check.tick() => {}
        }
        let mut alive = Vec::new();
        for (node, mut process) in running {
            match process.status()? {
                None => alive.push((node, process)),
                Some(status) => report_end(program, node, status),
            }
        }
        running = alive;
    }
    if running.is_empty() {
        bail!("no node is left");
    }
    process::stop_all(running.into_iter().map(|(_, process)| process).collect()).await
}

/// Checks the flags and writes the files; returns the nodes, and notes for the user.
fn prepare(local: &LocalArguments) -> Result<(Vec<Node>, Vec<String>)> {
    check_ports(local)?;
    let LocalArguments { data_dir, password_file, acl_file, .. } = local;
    password_file.as_deref().map(read_passwords).transpose().context("--password-file")?;
    // The printed commands work in every directory.
    let absolute = |file: &Option<PathBuf>| file.as_ref().map(std::path::absolute).transpose();
    let (password_file, acl_file) = (absolute(password_file)?, absolute(acl_file)?);
    fs::create_dir_all(data_dir).with_context(|| format!("creating {}", data_dir.display()))?;
    files::prepare(&LocalArguments { data_dir: data_dir.canonicalize()?, password_file, acl_file, ..local.clone() })
}

fn check_ports(local: &LocalArguments) -> Result<()> {
    let LocalArguments { nodes, port, .. } = *local;
    ensure!((1..=NODES_MAX).contains(&nodes), "--nodes {nodes}: choose from 1 to {NODES_MAX}");
    let port_max = u16::MAX - PEER_PORT_OFFSET - nodes;
    ensure!(port <= port_max, "--port {port}: choose at most {port_max}");
    let Some(web) = local.websocket_port else { return Ok(()) };
    let web_max = u16::MAX - (nodes - 1);
    ensure!((1..=web_max).contains(&web), "--websocket-port {web}: choose from 1 to {web_max}");
    for first in [port, port + ADMIN_PORT_OFFSET, port + PEER_PORT_OFFSET] {
        ensure!(
            first.abs_diff(web) >= nodes,
            "--websocket-port {web}: its {nodes} ports overlap with the nodes' ports from {first} on; choose another"
        );
    }
    Ok(())
}

/// Where a node listens for clients: its first listener.
fn address(node: &Node) -> SocketAddr {
    let first = node.config.listeners.iter().flat_map(|listen| &listen.addresses).next();
    first.copied().unwrap_or((Ipv4Addr::LOCALHOST, 0).into())
}

/// The line with the address of the console. That of any node shows the whole cluster.
fn console(nodes: &[Node]) -> Option<String> {
    nodes.iter().find_map(|node| node.config.admin.as_ref()).map(|admin| format!("console: http://{}/", admin.listen))
}

/// The line with commands that publish at the first node and read at the last; `None` if they could be refused.
fn trial(nodes: &[Node]) -> Option<String> {
    let flags_for = |node: &Node| {
        let is_open = node.config.listeners.first()?.anonymous && node.config.acl_file.is_none();
        let address = address(node);
        is_open.then(|| format!("-h {} -p {} -t hello -q 1", address.ip(), address.port()))
    };
    let (first, last) = (flags_for(nodes.first()?)?, flags_for(nodes.last()?)?);
    Some(format!("try: mosquitto_pub {first} -r -m world && mosquitto_sub {last} -C 1"))
}

/// Prints a line. The cluster runs on if nobody reads it.
fn say(line: &str) {
    let _ = writeln!(std::io::stdout(), "{line}");
}

/// The same on standard error.
fn note(line: &str) {
    let _ = writeln!(std::io::stderr(), "{line}");
}

fn report_end(program: &Path, node: &Node, status: ExitStatus) {
    let (name, program, file) = (&node.name, program.display(), node.file.display());
    say(&format!("{name} ended ({status}); to start it again: {program} --config {file}"));
}

#[cfg(test)]
mod tests;

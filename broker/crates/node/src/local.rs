//! `mqtt-broker local`: a cluster on this machine's loopback interface, for trials and tests.
//!
//! It writes certificates and one configuration file per node, as a person would, and then runs one ordinary broker
//! process per node. The brokers do not know that they are local.

mod files;
mod lock;
mod ports;
mod readiness;

use std::fs::{self, File};
use std::io::Write as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use mqtt_runtime::stop_signals::StopSignals;

use self::files::Node;
use crate::cli::LocalArguments;
use crate::reload::read_passwords;

/// The variable that all nodes but the first get, so that a cluster warns only once of an unoptimised build.
pub const NO_BUILD_WARNING: &str = "MQTT_NO_BUILD_WARNING";

/// How long to wait for the nodes to end after SIGTERM, before SIGKILL.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// How often to look whether they have.
const END_POLL_INTERVAL: Duration = Duration::from_millis(20);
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
        // The log of the start has scrolled past the first address of the console by then.
        let advice = console(&nodes).into_iter().chain(trial(&nodes)).collect();
        tokio::spawn(readiness::announce(nodes.iter().map(|node| node.file.clone()).collect(), advice));
    } else {
        note("cannot tell when the cluster is ready: the admin address of a node is missing");
    }
    let mut running = Vec::new();
    for node in &nodes {
        let child =
            start(program, node, &lock, running.is_empty()).with_context(|| format!("starting {}", node.name))?;
        let urls: Vec<&str> = node.config.listeners.iter().map(|listen| listen.url.as_str()).collect();
        say(&format!("{} serves {} (process {})", node.name, urls.join(" and "), child.id()));
        running.push((node, child));
    }
    console(&nodes).iter().for_each(|words| say(words));
    let mut check = tokio::time::interval(Duration::from_millis(250));
    while !running.is_empty() {
        tokio::select! {
            () = stop.received() => break,
            _ = check.tick() => {}
        }
        let mut alive = Vec::new();
        for (node, mut child) in running {
            match child.try_wait()? {
                None => alive.push((node, child)),
                Some(status) => report_end(program, node, status),
            }
        }
        running = alive;
    }
    if running.is_empty() {
        bail!("no node is left");
    }
    end(running.into_iter().map(|(_, child)| child).collect()).await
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

fn start(program: &Path, node: &Node, lock: &File, is_first: bool) -> Result<Child> {
    let mut command = Command::new(program);
    // With the lock as its standard input, a node holds it too: the nodes of a run that was killed outlive it for a moment.
    command.arg("--config").arg(&node.file).stdin(lock.try_clone()?);
    if !is_first {
        command.env(NO_BUILD_WARNING, "1");
    }
    // A separate process group: Ctrl-C then reaches only this process, which ends the nodes itself.
    command.process_group(0);
    mqtt_platform::end_with_parent(&mut command);
    Ok(command.spawn()?)
}

fn report_end(program: &Path, node: &Node, status: ExitStatus) {
    let (name, program, file) = (&node.name, program.display(), node.file.display());
    say(&format!("{name} ended ({status}); to start it again: {program} --config {file}"));
}

async fn end(mut children: Vec<Child>) -> Result<()> {
    for child in &children {
        // SAFETY: `kill` takes no pointer. The child has not been waited for, so its process id is still its own.
        unsafe { libc::kill(child.id() as libc::pid_t, libc::SIGTERM) };
    }
    let deadline = tokio::time::Instant::now() + STOP_TIMEOUT;
    for child in &mut children {
        while child.try_wait()?.is_none() {
            if tokio::time::Instant::now() > deadline {
                child.kill()?;
            }
            tokio::time::sleep(END_POLL_INTERVAL).await;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;

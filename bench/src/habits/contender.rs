//! The brokers that take turns, and how each is started with a listener for every transport.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use clap::ValueEnum;
use tempfile::TempDir;

use super::manner::Transport;
use super::options::Options;
use super::packets::ECHO_LEVEL;
use super::web_socket;
use crate::access::{self, Access};
use crate::broker::{self, Broker};
use crate::cluster::{self, NODES, Prepared};
use crate::running::{self, Running};
use crate::side_by_side::BROKER_CORE;
use crate::wire;

const USERS: u32 = 10_000;
const ACL_FILE: &str = "acl";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Kind {
    /// Mosquitto, in memory
    Mosquitto,
    /// One node with a disk
    One,
    /// Three nodes with disks
    Three,
}

pub(super) enum Contender {
    Mosquitto,
    Ours { program: PathBuf, nodes: u16, is_baseline: bool },
}

/// The files that all contenders share: a certificate, and passwords and rules.
pub(super) struct Setup {
    pub(super) access: Access,
    has_users: bool,
    folder: TempDir,
}

/// The chosen contenders. The baseline stands right before the build that is compared with it.
pub(super) fn all(ours: &Path, options: &Options) -> Result<Vec<Contender>> {
    if let Some(why) = Broker::Ours(ours.into()).missing() {
        bail!("{why}");
    }
    let mut all = Vec::new();
    if options.contenders.contains(&Kind::Mosquitto) {
        all.push(Contender::Mosquitto);
    }
    let sizes = [(Kind::One, 1), (Kind::Three, NODES)];
    for (_, nodes) in sizes.into_iter().filter(|(kind, _)| options.contenders.contains(kind)) {
        for (path, is_baseline) in
            options.baseline.as_deref().map(|path| (path, true)).into_iter().chain([(ours, false)])
        {
            let program = path.canonicalize().with_context(|| format!("looking for {}", path.display()))?;
            all.push(Contender::Ours { program, nodes, is_baseline });
        }
    }
    Ok(all)
}

/// Starts every contender. Each cluster spreads its leaders while the next ones start.
pub(super) fn start_all(contenders: &[Contender], setup: &Setup) -> Vec<Result<Running>> {
    let mut brokers: Vec<_> = contenders.iter().map(|contender| contender.start(setup)).collect();
    for (contender, started) in contenders.iter().zip(&mut brokers) {
        if let Ok(running) = started
            && let Err(error) = contender.wait_until_settled(&running.nodes)
        {
            *started = Err(error);
        }
    }
    brokers
}

impl Setup {
    pub(super) fn create(has_users: bool) -> Result<Setup> {
        let folder = tempfile::tempdir()?;
        let access = Access::create(folder.path(), if has_users { USERS } else { 1 })?;
        let rules = |number: u32| {
            let (user, _) = access.credentials(number);
            format!("user {user}\ntopic write up/{user}/#\ntopic readwrite {ECHO_LEVEL}/{user}/#\n\n")
        };
        fs::write(folder.path().join(ACL_FILE), (0..access.users).map(rules).collect::<String>())?;
        Ok(Setup { access, has_users, folder })
    }

    fn path(&self, file: &str) -> String {
        self.folder.path().join(file).display().to_string()
    }

    /// Whether a node lets a client in.
    fn try_connect(&self, node: SocketAddr) -> Result<()> {
        if !self.has_users {
            return running::try_connect(node);
        }
        let (user, password) = self.access.credentials(0);
        running::try_connect_with(node, &wire::login("bench-start", &user, &password))
    }
}

impl Contender {
    pub(super) fn name(&self) -> String {
        let Contender::Ours { nodes, .. } = self else { return "Mosquitto".into() };
        let size = if *nodes == 1 { "one node" } else { "three nodes" };
        if self.is_baseline() { format!("{size}, baseline") } else { size.into() }
    }

    pub(super) fn is_baseline(&self) -> bool {
        matches!(self, Contender::Ours { is_baseline: true, .. })
    }

    /// Starts all nodes on one core, and waits until they accept clients.
    fn start(&self, setup: &Setup) -> Result<Running> {
        let (name, folder) = (self.name(), tempfile::tempdir()?);
        let (commands, nodes) = match self {
            Contender::Mosquitto => prepare_mosquitto(folder.path(), setup)?,
            Contender::Ours { program, nodes, .. } => prepare_ours(program, *nodes, folder.path(), setup)?,
        };
        let mut running = Running::spawn(&name, commands, nodes, folder)?;
        running.wait_until_all_accept(&name, |node| setup.try_connect(node))?;
        Ok(running)
    }

    fn wait_until_settled(&self, nodes: &[SocketAddr]) -> Result<()> {
        match self {
            Contender::Mosquitto => Ok(()),
            Contender::Ours { nodes: 1, .. } => cluster::wait_until_ready(nodes[0], cluster::WHOLE_MAX),
            Contender::Ours { .. } => cluster::wait_until_all_lead(nodes),
        }
    }
}

/// It uses only flags that the previous release has too, so that it can be the baseline.
fn prepare_ours(program: &Path, count: u16, folder: &Path, setup: &Setup) -> Result<Prepared> {
    broker::ensure_on_disk(folder)?;
    let [cert, key, passwords] = access::FILES.map(|file| setup.path(file));
    let (mut commands, nodes) = cluster::ours_of_size(count, program, folder, || broker::pinned(BROKER_CORE))?;
    for (command, node) in commands.iter_mut().zip(&nodes) {
        let (tls, web) = (Transport::Tls.at(*node), Transport::WebSocket.at(*node));
        command.arg("--listen").arg(format!("mqtt://{node},mqtts://{tls},ws://{web}{}", web_socket::PATH));
        command.args(["--tls-cert", &cert, "--tls-key", &key]);
        if setup.has_users {
            command.args(["--password-file", &passwords, "--acl-file", &setup.path(ACL_FILE)]);
        }
    }
    Ok((commands, nodes))
}

fn prepare_mosquitto(folder: &Path, setup: &Setup) -> Result<Prepared> {
    let [cert, key, passwords] = access::FILES.map(|file| setup.path(file));
    let port = broker::free_port()?;
    let node = SocketAddr::from(([127, 0, 0, 1], port));
    let (tls, web) = (Transport::Tls.at(node).ip(), Transport::WebSocket.at(node).ip());
    let mut config = broker::mosquitto_config(port);
    // Started by root, it would become a user who cannot read these files.
    config += "user root\nconnection_messages false\n";
    config += &format!("listener {port} {tls}\ncertfile {cert}\nkeyfile {key}\n");
    config += &format!("listener {port} {web}\nprotocol websockets\nsocket_domain ipv4\n");
    if setup.has_users {
        config += &format!("password_file {passwords}\nacl_file {}\n", setup.path(ACL_FILE));
    }
    let (file, mut command) = (folder.join("mosquitto.conf"), broker::pinned(BROKER_CORE));
    fs::write(&file, config)?;
    command.arg(broker::mosquitto()?).arg("-c").arg(file);
    Ok((vec![command], vec![node]))
}

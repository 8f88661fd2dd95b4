//! The brokers that take turns, what each cannot do, and how its cluster is started.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::ValueEnum;

use super::options::Options;
use super::scenario::Scenario;
use super::slow_disk::SlowDisk;
use super::storm;
use crate::access::{self, Access};
use crate::broker::{self, Broker};
use crate::cluster::{self, NODES, Prepared};
use crate::peers::Peer;
use crate::quota::{CGROUPS, Quota};
use crate::running::{self, Running};
use crate::side_by_side::BROKER_CORE;

/// A broker with a number of nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Contender {
    pub(super) name: String,
    pub(super) program: Program,
    pub(super) nodes: u16,
    pub(super) is_baseline: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Program {
    /// A build of this project's broker.
    Ours {
        path: PathBuf,
        commit_delay_ms: u16,
    },
    Rival(Rival),
}

/// Another project's broker, with its settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Rival {
    /// NATS JetStream with three replicas, which acknowledges before it syncs
    Nats,
    /// The same with `sync_interval: always`
    NatsSync,
    /// RabbitMQ 4.2 with quorum queues
    Rabbitmq,
    /// Mosquitto: one node, in memory
    Mosquitto,
}

/// The running nodes of a contender.
pub(super) struct Cluster {
    pub(super) slow_disk: Option<SlowDisk>,
    pub(super) running: Running,
    pub(super) is_ours: bool,
    /// If the listeners want TLS and passwords.
    pub(super) access: Option<Access>,
    /// One for each process, or none. After `running`, so that they are dropped when they are empty.
    quotas: Vec<Quota>,
}

impl Cluster {
    /// Limits each node to `--cpu-percent` from now on.
    pub(super) fn apply_quotas(&self) -> Result<()> {
        self.quotas.iter().zip(self.running.process_ids()).try_for_each(|(quota, process)| quota.add(process))
    }
}

/// The baselines and `ours` for each size and commit delay, and then the other brokers.
pub(super) fn all(ours: &Path, options: &Options) -> Result<Vec<Contender>> {
    let baselines = options.baseline.iter().map(|path| (path.as_path(), format!("baseline {}", short(path)), 0, true));
    let settings = options.commit_delay_ms.iter().map(|delay_ms| match *delay_ms {
        0 => (ours, "mqtt-broker".into(), 0, false),
        delay_ms => (ours, format!("mqtt-broker, commit delay {delay_ms} ms"), delay_ms, false),
    });
    let builds: Vec<_> = baselines.chain(settings).collect();
    let mut all = Vec::new();
    for nodes in options.nodes.iter().copied() {
        for (path, name, commit_delay_ms, is_baseline) in builds.iter().cloned() {
            let path =
                path.canonicalize().with_context(|| Broker::Ours(path.into()).missing().unwrap_or(name.clone()))?;
            let name = if options.nodes == [NODES] { name } else { format!("{name}, {nodes} nodes") };
            all.push(Contender { name, program: Program::Ours { path, commit_delay_ms }, nodes, is_baseline });
        }
    }
    all.extend(options.peers.iter().map(|rival| {
        let (name, nodes) = match rival {
            Rival::Nats => ("NATS JetStream, no sync", NODES),
            Rival::NatsSync => ("NATS JetStream, sync always", NODES),
            Rival::Rabbitmq => ("RabbitMQ 4.2", NODES),
            Rival::Mosquitto => ("Mosquitto, one node, in memory", 1),
        };
        Contender { name: name.into(), program: Program::Rival(*rival), nodes, is_baseline: false }
    }));
    Ok(all)
}

/// The name of the file, or of its folder if that says more.
fn short(path: &Path) -> String {
    path.iter().rfind(|name| *name != "mqtt-broker").unwrap_or(path.as_os_str()).to_string_lossy().into_owned()
}

impl Contender {
    /// Why it has no turn in a scenario.
    pub(super) fn cannot(&self, scenario: Scenario) -> Option<String> {
        let Program::Rival(rival) = self.program else { return None };
        let why = match (rival, scenario) {
            (_, Scenario::FanInQueue) => "has no declared queue that MQTT clients read as a group",
            (Rival::Mosquitto, Scenario::Hop) => "has one node",
            (Rival::Mosquitto, _) => return Broker::Mosquitto.missing(),
            (_, Scenario::FanInShared | Scenario::SuiteFanIn) => "has no shared subscriptions",
            (Rival::Rabbitmq, Scenario::Retained | Scenario::SparseWildcards) => {
                "keeps a retained message only on the node that got it"
            }
            (Rival::Rabbitmq, _) if !Peer::RabbitmqConda.is_built() => "not built: mqtt-bench peers rabbitmq-4.2",
            (Rival::Nats | Rival::NatsSync, _) if !Peer::Nats.is_built() => "not built: mqtt-bench peers nats",
            _ => return None,
        };
        Some(why.into())
    }

    /// Starts all nodes on one core, and waits until they serve.
    pub(super) fn start(&self, scenario: Scenario, delay_ms: u16, options: &Options) -> Result<Cluster> {
        let folder = tempfile::tempdir()?;
        broker::ensure_on_disk(folder.path())?;
        let access = (scenario == Scenario::Storm).then(|| Access::create(folder.path(), options.storm_devices));
        let mut access = access.transpose().context("making a certificate and passwords")?;
        let (commands, nodes) = self.prepare(folder.path(), access.as_mut())?;
        let quota = |node| options.cpu_percent.map(|percent| Quota::create(Path::new(CGROUPS), node, percent));
        let quotas = (0..commands.len() as u16).filter_map(quota).collect::<Result<_>>()?;
        let spawn = || Running::spawn(&self.name, commands, nodes, folder);
        let (mut running, slow_disk) = match delay_ms {
            0 => (spawn()?, None),
            _ => SlowDisk::under(Duration::from_millis(delay_ms.into()), spawn)
                .map(|(running, disk)| (running, Some(disk)))?,
        };
        running.wait_until_all_accept(&self.name, |node| match &access {
            Some(access) => storm::try_login(node, access),
            None => running::try_connect(node),
        })?;
        let is_ours = matches!(self.program, Program::Ours { .. });
        if is_ours {
            cluster::wait_until_all_lead(&running.nodes)?;
        }
        Ok(Cluster { slow_disk, running, is_ours, access, quotas })
    }

    fn prepare(&self, folder: &Path, access: Option<&mut Access>) -> Result<Prepared> {
        let pinned = || broker::pinned(BROKER_CORE);
        let [cert, key, passwords] = access::FILES.map(|file| folder.join(file).display().to_string());
        match &self.program {
            Program::Ours { path, commit_delay_ms } => {
                let (mut commands, nodes) = cluster::ours_of_size(self.nodes, path, folder, pinned)?;
                // Earlier builds do not know the key.
                if *commit_delay_ms > 0 {
                    let line = format!("replication: {{ commit_delay_ms: {commit_delay_ms} }}");
                    cluster::configure(folder, self.nodes, &line)?;
                }
                for (command, node) in commands.iter_mut().zip(&nodes).filter(|_| access.is_some()) {
                    command.args(["--listen", &format!("mqtts://{node}"), "--tls-cert", &cert, "--tls-key", &key]);
                    // Earlier builds ignore the variable, and would refuse the flag.
                    command.args(["--password-file", &passwords]).env("MQTT_BROKER_NO_MATCH", "allow");
                }
                Ok((commands, nodes))
            }
            Program::Rival(rival @ (Rival::Nats | Rival::NatsSync)) => {
                let jetstream = if *rival == Rival::NatsSync { "sync_interval: always" } else { "" };
                let tls = format!("tls {{ cert_file: {cert:?}, key_file: {key:?}, timeout: 10 }}");
                let mqtt = if access.is_some() { &tls } else { "" };
                let prepared = cluster::nats(&Peer::Nats.program()?, folder, jetstream, mqtt, pinned)?;
                if let Some(access) = access {
                    let user = |(user, password)| format!("{{ user: {user:?}, password: {password:?} }}\n");
                    let users: String = (0..access.users).map(|number| access.credentials(number)).map(user).collect();
                    for node in 0..NODES {
                        let file = cluster::nats_config(folder, node.into());
                        fs::write(
                            &file,
                            fs::read_to_string(&file)?
                                + &format!("authorization {{ timeout: 10, users: [\n{users}] }}\n"),
                        )?;
                    }
                }
                Ok(prepared)
            }
            Program::Rival(Rival::Rabbitmq) => {
                let (mut commands, nodes) = cluster::rabbitmq(&Peer::RabbitmqConda.program()?, folder, pinned)?;
                if let Some(access) = access {
                    access.users = 1;
                    let (user, password) = access.credentials(0);
                    // The first command is epmd.
                    for (command, node) in commands.iter_mut().skip(1).zip(&nodes) {
                        let lines = format!(
                            "mqtt.listeners.tcp = none\nmqtt.listeners.ssl.1 = {node}\nssl_options.certfile = {cert}\n\
                             ssl_options.keyfile = {key}\ndefault_user = {user}\ndefault_pass = {password}"
                        );
                        command.env("MORE_CONFIG", lines);
                    }
                }
                Ok((commands, nodes))
            }
            Program::Rival(Rival::Mosquitto) => {
                let (port, file, mut command) = (broker::free_port()?, folder.join("mosquitto.conf"), pinned());
                let mut config = broker::mosquitto_config(port);
                if access.is_some() {
                    // Started by root, it would become a user who cannot read these files.
                    config += &format!("certfile {cert}\nkeyfile {key}\npassword_file {passwords}\nuser root\n");
                }
                fs::write(&file, config + "connection_messages false\n")?;
                command.arg(broker::mosquitto()?).arg("-c").arg(file);
                Ok((vec![command], vec![SocketAddr::from(([127, 0, 0, 1], port))]))
            }
        }
    }
}

//! The cluster of a round, with its certificate, users, CPU quotas and logs.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use super::options::{Options, Share};
use super::{client, presence, users};
use crate::quota::{CGROUPS, Quota};
use crate::running::Running;
use crate::side_by_side::BROKER_CORE;
use crate::{broker, cluster, tls};

const PASSWORD_FILE: &str = "passwords";
/// What a node logs when it learns that the cluster has given it up. No metric of release 0.3 counts that.
const EVICTED: &str = "the cluster evicted this node";

pub(super) struct Nodes {
    pub(super) running: Running,
    /// All devices.
    pub(super) share: Share,
    /// After `running`, so that they are dropped when they are empty.
    quotas: Vec<Quota>,
    logs: Vec<BufReader<fs::File>>,
    killed: Option<usize>,
    /// What has yet to run before the users can log in.
    enrolment: Vec<Command>,
}

impl Nodes {
    /// Starts the processes; [`Nodes::make_whole`] waits for them.
    pub(super) fn spawn(program: &Path, options: &Options) -> Result<Nodes> {
        let quota = |node| options.cpu_percent.map(|percent| Quota::create(Path::new(CGROUPS), node, percent));
        let quotas = (0..options.nodes).filter_map(quota).collect::<Result<_>>()?;
        let folder = tempfile::tempdir()?;
        broker::ensure_on_disk(folder.path())?;
        let (mut commands, nodes) =
            cluster::ours_of_size(options.nodes, program, folder.path(), || broker::pinned(BROKER_CORE))?;
        let certificate = options.tls.then(|| folder.path().join(tls::CERTIFICATE_FILE));
        if let Some(certificate) = &certificate {
            tls::create_certificate(folder.path())?;
            for (command, node) in commands.iter_mut().zip(&nodes) {
                command.args(["--listen", &format!("mqtts://{node}"), "--tls-cert"]).arg(certificate);
                command.arg("--tls-key").arg(folder.path().join(tls::KEY_FILE));
            }
        }
        let password = (options.passwords || options.users.is_some()).then(|| format!("p{:x}", rand::random::<u64>()));
        let mut enrolment = Vec::new();
        if let Some(password) = password.as_ref().filter(|_| options.users.is_some()) {
            enrolment = users::prepare(program, folder.path(), nodes[0], options, password)?;
        } else if let Some(password) = &password {
            let file = folder.path().join(PASSWORD_FILE);
            write_users(program, &file, options.devices + options.early_clients(), password)?;
            for command in &mut commands {
                // Earlier builds ignore the variable, and would refuse the flag.
                command.arg("--password-file").arg(&file).env("MQTT_BROKER_NO_MATCH", "allow");
            }
        }
        if options.presence {
            cluster::configure(folder.path(), options.nodes, presence::SETTING)?;
        }
        let running = Running::spawn("mqtt-broker", commands, nodes.clone(), folder)?;
        let logs =
            running.log_files().map(|file| fs::File::open(file).map(BufReader::new)).collect::<Result<_, _>>()?;
        let share =
            Share { first: 0, count: options.devices, nodes, retry_ms: options.retry_ms, certificate, password };
        Ok(Nodes { running, share, quotas, logs, killed: None, enrolment })
    }

    /// Starts a killed node again, and waits until every node leads its share. A node's quota begins only then.
    pub(super) fn make_whole(&mut self) -> Result<()> {
        if let Some(node) = self.killed.take() {
            self.running.start_again(node)?;
        }
        self.running.wait_until_all_accept("mqtt-broker", |node| cluster::wait_until_ready(node, Duration::ZERO))?;
        cluster::wait_until_all_lead(&self.running.nodes)?;
        self.enrolment.drain(..).try_for_each(users::enrol)?;
        self.quotas.iter().zip(self.running.process_ids()).try_for_each(|(quota, process)| quota.add(process))
    }

    pub(super) fn kill(&mut self, node: usize) -> Result<()> {
        self.killed = Some(node);
        self.running.stop(node)
    }

    pub(super) fn stop_for(&mut self, mut nodes: std::ops::Range<usize>, time: Duration) -> Result<()> {
        nodes.clone().try_for_each(|node| self.running.freeze(node))?;
        std::thread::sleep(time);
        nodes.try_for_each(|node| self.running.thaw(node))
    }

    /// Those of the nodes that were not killed.
    pub(super) fn process_ids(&self) -> Vec<u32> {
        self.running
            .process_ids()
            .enumerate()
            .filter(|(node, _)| Some(*node) != self.killed)
            .map(|(_, id)| id)
            .collect()
    }

    /// The evictions that were logged since the last call.
    pub(super) fn new_evictions(&mut self) -> u64 {
        let lines = self.logs.iter_mut().flat_map(|log| log.lines().map_while(Result::ok));
        lines.filter(|line| line.contains(EVICTED)).count() as u64
    }

    pub(super) fn keep_logs(&self, folder: &Path, round: u16) -> Result<()> {
        let copy = |(node, file)| fs::copy(file, folder.join(format!("round-{round}-node-{node}.log"))).map(drop);
        fs::create_dir_all(folder)
            .and_then(|()| self.running.log_files().enumerate().try_for_each(copy))
            .with_context(|| format!("writing to {}", folder.display()))
    }
}

/// All users get the same hash: making one takes as long as checking it.
fn write_users(program: &Path, file: &Path, users: u32, password: &str) -> Result<()> {
    let mut command = Command::new(program);
    command.arg("passwd").arg(file).arg("user").stdin(Stdio::piped()).stdout(Stdio::null());
    let mut passwd = command.spawn().context("starting mqtt-broker passwd")?;
    let written = writeln!(passwd.stdin.take().context("mqtt-broker passwd has no pipe")?, "{password}");
    let status = passwd.wait()?;
    ensure!(status.success() && written.is_ok(), "mqtt-broker passwd: {status}");
    let text = fs::read_to_string(file)?;
    let hash = text.lines().find_map(|line| line.strip_prefix("user:")).filter(|hash| hash.starts_with("$argon2id$"));
    let hash = hash.context("mqtt-broker passwd made no argon2id hash")?;
    let lines: Vec<String> = (0..users).map(|number| format!("{}:{hash}\n", client::name(number))).collect();
    Ok(fs::write(file, lines.concat())?)
}

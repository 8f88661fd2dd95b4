//! What is done to the cluster in each round, and the line that says what its clients have met.

use std::net::SocketAddr;
use std::ops::Range;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use clap::ValueEnum as _;

use super::bystanders::{self, Bystanders};
use super::connection::publish_once;
use super::device::{self, BROADCAST_TOPIC, Commands, Device};
use super::fleet::{self, Activity, Fleet};
use super::folder::{self, Folder};
use super::nodes::{ADDED, Nodes, Process, USUAL, text};
use super::options::{DEVICES_DEFAULT, Options, Round};
use super::reasons::Reasons;
use super::steps::Steps;
use super::thread::{Shared, Thread};
use crate::admin_api::{admin, ask, numbers};

const PAUSE: Duration = Duration::from_millis(1800);
const COMMANDS: u32 = 5;
/// A cluster with a memory limit is full when it has taken no device for so long.
const FULL_AFTER: Duration = Duration::from_secs(15);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);
/// A check gives up after so many losses, since each takes a timeout.
const LOSSES_MAX: u32 = 1000;

pub(super) struct Rounds<'r> {
    /// Those of the devices and of the bystanders, while the cluster runs.
    threads: Vec<Thread>,
    nodes: Nodes<'r>,
    folder: &'r Folder,
    options: &'r Options,
    fleet: Shared<Fleet>,
    bystanders: Shared<Bystanders>,
    steps: Steps,
    /// The program to which the next roll changes.
    upgrade: Option<PathBuf>,
    commands_sent: u32,
    /// The largest node at the end of the last start, fill or calm round.
    calm_mib: u64,
    /// The figures that only this round has.
    notes: Vec<String>,
}

impl<'r> Rounds<'r> {
    pub(super) fn new(
        nodes: Nodes<'r>,
        folder: &'r Folder,
        options: &'r Options,
        kept_devices: Option<u32>,
        upgrade: Option<PathBuf>,
    ) -> Result<Rounds<'r>> {
        let (fleet, count) = (Shared::<Fleet>::default(), kept_devices.or(options.devices).unwrap_or(DEVICES_DEFAULT));
        fleet.lock().devices = (0..count).map(|number| Device::new(number, kept_devices.is_some())).collect();
        let steps = Steps::watch(nodes.serving.clone())?;
        let (threads, bystanders, notes) = Default::default();
        Ok(Rounds {
            threads,
            nodes,
            folder,
            options,
            fleet,
            bystanders,
            steps,
            upgrade,
            commands_sent: 0,
            calm_mib: 0,
            notes,
        })
    }

    /// Starts the cluster and its clients, unless they run.
    pub(super) fn start(&mut self) -> Result<()> {
        if !self.threads.is_empty() {
            return Ok(());
        }
        self.threads = vec![
            fleet::spawn(&self.fleet, self.options.awake, &self.nodes.serving)?,
            bystanders::spawn(&self.bystanders, &self.nodes.addresses(USUAL), None)?,
        ];
        self.report("start", |rounds| {
            if rounds.fleet.lock().devices[0].is_known {
                rounds.wake();
            }
            rounds.bring_up(USUAL)?;
            rounds.calm_mib = rounds.nodes.resident_mib();
            rounds.note_version("GET /api/v1/cluster")
        })
    }

    pub(super) fn measure(&mut self, round: Round) -> Result<()> {
        if !matches!(round, Round::Fill | Round::Verify) {
            self.wake();
        }
        let node = self.options.node;
        self.report(round.to_possible_value().context("a round has no name")?.get_name(), |rounds| match round {
            Round::Fill => rounds.fill(),
            Round::Calm => rounds.calm(),
            Round::Roll => rounds.roll(),
            Round::Kill => rounds.kill(node..node + 1).and_then(|()| rounds.bring_up(node..node + 1)),
            Round::Empty => rounds.empty(node),
            Round::Scale => rounds.scale(),
            Round::Backup => rounds.back_up(),
            Round::Commands => rounds.broadcast(COMMANDS).and_then(|_| rounds.settle()),
            Round::Pause => rounds.pause(node),
            Round::PowerCut => rounds.kill(USUAL).and_then(|()| rounds.bring_up(USUAL)),
            Round::Verify => rounds.verify(),
        })?;
        if round == Round::Fill && self.options.nodes.data.is_some() {
            self.threads.clear();
            self.nodes.kill(USUAL)?;
            self.nodes.take_peak_mib();
            self.folder.keep(self.fleet.lock().devices.len() as u32)?;
        }
        Ok(())
    }

    fn fill(&mut self) -> Result<()> {
        let is_limited = self.options.nodes.memory_mib.is_some();
        let is_done = self.visit_all(Activity::Fill, if is_limited { FULL_AFTER } else { self.nodes.patience })?;
        self.calm_mib = self.nodes.resident_mib();
        let devices = &mut self.fleet.lock().devices;
        self.notes.push(format!("{} devices fitted", devices.iter().filter(|device| device.is_known).count()));
        if !is_done {
            devices.truncate(devices.iter().take_while(|device| device.is_known).count());
            let why = explain(self.nodes.address(0), "GET /api/v1/refusals?limit=1");
            self.notes.push(format!("the first {} go on; last refusal: {}", devices.len(), why.unwrap_or_default()));
            ensure!(is_limited && !devices.is_empty(), "the cluster takes no more devices");
        }
        Ok(())
    }

    fn calm(&mut self) -> Result<()> {
        self.nodes.wait(Duration::from_secs(self.options.seconds.into()))?;
        self.calm_mib = self.nodes.resident_mib();
        self.until_served()
    }

    fn roll(&mut self) -> Result<()> {
        let old = self.upgrade.take().map(|new| std::mem::replace(&mut self.nodes.program, new));
        for node in USUAL.rev() {
            self.disturb(node..node + 1)?;
            let begun = Instant::now();
            self.nodes.stop(node)?;
            self.note_time(&format!("node-{node} stops"), begun);
            self.bring_up(node..node + 1)?;
        }
        if old.is_some() {
            self.note_version("POST /api/v1/cluster/finalize")?;
            self.settle()?;
        }
        Ok(())
    }

    fn kill(&mut self, nodes: Range<u16>) -> Result<()> {
        self.disturb(nodes.clone())?;
        self.nodes.kill(nodes)
    }

    fn empty(&mut self, node: u16) -> Result<()> {
        self.kill(node..node + 1)?;
        folder::remove(&self.folder.data(node))?;
        self.bring_up(node..node + 1)
    }

    fn scale(&mut self) -> Result<()> {
        self.bring_up(ADDED)?;
        for node in ADDED.rev() {
            let begun = Instant::now();
            self.nodes.remove(node)?;
            self.nodes.until_failover_ready()?;
            self.note_time(&format!("node-{node} leaves"), begun);
        }
        self.settle()
    }

    fn back_up(&mut self) -> Result<()> {
        let (file, begun) = (self.folder.running().join("backup"), Instant::now());
        let mut command = Command::new(&self.nodes.program);
        command.args(["ctl", "--admin", &admin(self.nodes.address(0)).to_string(), "backup"]).arg(&file);
        let mut ctl = Process::spawn(command.stdin(Stdio::null()).stdout(Stdio::null()))?;
        self.nodes.until("the backup is complete", |_| Ok(ctl.0.try_wait()?.is_some()))?;
        let status = ctl.0.wait()?;
        ensure!(status.success(), "ctl backup has failed, {status}");
        self.note_time(&format!("{} MiB in", file.metadata()?.len() >> 20), begun);
        folder::remove(&file)?;
        self.settle()
    }

    /// Sends commands one after the other, each only once. Returns whether all were acknowledged.
    fn broadcast(&mut self, count: u32) -> Result<bool> {
        let (node, first) = (self.nodes.address(0), self.commands_sent);
        let (mut failed, mut longest) = (Reasons::default(), Duration::ZERO);
        self.commands_sent += count;
        ensure!(
            self.commands_sent <= Commands::BITS,
            "a run has at most {} commands: choose fewer --rounds",
            Commands::BITS
        );
        for number in first..self.commands_sent {
            let begun = Instant::now();
            let result = publish_once(node, BROADCAST_TOPIC, &device::command(number), self.nodes.patience);
            longest = longest.max(begun.elapsed());
            match result {
                Ok(()) => self.fleet.lock().due |= 1 << number,
                Err(failure) => failed.count(failure),
            }
        }
        self.notes.push(format!("commands {count}, failed {failed}, slowest {} ms", longest.as_millis()));
        Ok(failed.total() == 0)
    }

    fn pause(&mut self, node: u16) -> Result<()> {
        self.disturb(node..node + 1)?;
        self.nodes.signal(node, libc::SIGSTOP)?;
        std::thread::sleep(PAUSE);
        self.nodes.signal(node, libc::SIGCONT)?;
        self.recover(Instant::now())
    }

    fn verify(&mut self) -> Result<()> {
        self.put_to_sleep()?;
        // Only a new command shows that the subscriptions to it still exist.
        ensure!(self.broadcast(1)?, "the command that checks {BROADCAST_TOPIC} was not acknowledged");
        self.fleet.lock().tally.woken = 0;
        let is_done = self.visit_all(Activity::Verify, self.nodes.patience)?;
        let fleet = self.fleet.lock();
        let whole = fleet.tally.woken.saturating_sub(fleet.tally.lost.total());
        let (all, commands) = (fleet.devices.len(), fleet.due.count_ones());
        self.notes.push(format!("{whole} of {all} devices have everything, with {commands} commands"));
        ensure!(is_done, "not all devices were checked");
        Ok(())
    }

    /// Returns whether all devices have had their turn. It gives up when none has succeeded for `stall_max`.
    fn visit_all(&mut self, activity: Activity, stall_max: Duration) -> Result<bool> {
        self.fleet.lock().begin(activity);
        let (mut woken, mut changed, mut shown) = (0, Instant::now(), Instant::now());
        let is_done = loop {
            self.nodes.wait(Duration::from_millis(100))?;
            let fleet = self.fleet.lock();
            if fleet.tally.woken != woken {
                (woken, changed) = (fleet.tally.woken, Instant::now());
            }
            if fleet.is_done() || changed.elapsed() > stall_max || fleet.tally.lost.total() >= LOSSES_MAX {
                break fleet.is_done();
            }
            if shown.elapsed() > PROGRESS_INTERVAL {
                eprintln!("{woken} of {} devices, {} MiB", fleet.devices.len(), self.nodes.resident_mib());
                shown = Instant::now();
            }
        };
        self.put_to_sleep().map(|()| is_done)
    }

    fn wake(&self) {
        let has_sleepers = self.options.rounds.contains(&Round::Verify);
        self.fleet.lock().begin(Activity::Wake { rate: self.options.rate, has_sleepers });
    }

    fn put_to_sleep(&mut self) -> Result<()> {
        self.fleet.lock().begin(Activity::Sleep);
        self.nodes.until("all devices sleep", |_| Ok(self.fleet.lock().is_done()))
    }

    fn disturb(&mut self, nodes: Range<u16>) -> Result<()> {
        self.nodes.until_failover_ready()?;
        self.bystanders.lock().disturbed = self.nodes.addresses(nodes);
        Ok(())
    }

    fn bring_up(&mut self, nodes: Range<u16>) -> Result<()> {
        let begun = Instant::now();
        self.nodes.start(nodes)?;
        self.note_time("ready", begun);
        self.recover(begun)
    }

    /// Notes when every bystander has been served again, and when failover is ready after that.
    fn recover(&mut self, begun: Instant) -> Result<()> {
        self.until_served()?;
        self.note_time("serves", begun);
        self.nodes.until_failover_ready()?;
        self.note_time("failover_ready", begun);
        self.settle()
    }

    /// Watches what follows an event, such as the return of leaders.
    fn settle(&mut self) -> Result<()> {
        self.nodes.wait(Duration::from_secs(self.options.seconds.into()) / 4)?;
        self.until_served()?;
        self.bystanders.lock().disturbed.clear();
        self.explain_disconnects();
        Ok(())
    }

    fn until_served(&mut self) -> Result<()> {
        let moment = Instant::now();
        self.nodes.until("all bystanders are served", |_| Ok(self.bystanders.lock().are_served(moment)))
    }

    /// MQTT 3.1.1 tells a client no reason, but its node remembers the last one.
    fn explain_disconnects(&self) {
        let mut unexplained = std::mem::take(&mut self.bystanders.lock().unexplained);
        unexplained.sort();
        let mut answers = true;
        for same in unexplained.chunk_by(PartialEq::eq) {
            let (node, id) = &same[0];
            let why = answers.then(|| explain(*node, &format!("GET /api/v1/client?client_id={id}"))).flatten();
            answers = why.is_some();
            for _ in same {
                self.bystanders.lock().tally.disconnects.count(why.as_deref().unwrap_or("unknown"));
            }
        }
    }

    fn note_time(&mut self, what: &str, begun: Instant) {
        self.notes.push(format!("{what} {:.1} s", begun.elapsed().as_secs_f64()));
    }

    fn note_version(&mut self, request: &str) -> Result<()> {
        let version = numbers(&self.nodes.insist(request)?, "cluster_version").pop();
        self.notes.extend(version.map(|version| format!("cluster version {version}")));
        Ok(())
    }

    /// Does the work and prints its line, also if it fails.
    fn report(&mut self, name: &str, work: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        self.nodes.mark_logs(&format!("round {name}"))?;
        let begun = Instant::now();
        let result = work(self);
        self.note_time(if result.is_ok() { "took" } else { "FAILED after" }, begun);
        self.explain_disconnects();
        let bystanders::Tally { disconnects, disturbed_disconnects, failed_probes, longest, lag } =
            self.bystanders.lock().take_tally();
        let fleet::Tally { woken, refused, lost } = std::mem::take(&mut self.fleet.lock().tally);
        let ([puback, connack, suback], lag) = (longest.map(|wait| wait.as_millis()), lag.as_millis());
        let (calm, peak, end) = (self.calm_mib, self.nodes.take_peak_mib(), self.nodes.resident_mib());
        println!(
            "{name}: disconnects {disconnects}, at the node itself {disturbed_disconnects} | PUBACK {puback} ms, \
             CONNACK {connack} ms, SUBACK {suback} ms, failed probes {failed_probes}, own lag {lag} ms | woken {woken}, \
             refused {refused}, lost {lost} | {} | RSS calm {calm}, peak {peak}, end {end} MiB | steps {}",
            std::mem::take(&mut self.notes).join(", "),
            self.steps.take()
        );
        result.with_context(|| format!("round {name}"))?;
        ensure!(lost.total() == 0, "round {name}: devices have lost something: {lost}");
        Ok(())
    }
}

/// The first reason in a node's answer; `None` if it does not answer.
fn explain(node: SocketAddr, request: &str) -> Option<String> {
    Some(text(&ask(node, request, "").ok()?, "why").unwrap_or("unknown").to_owned())
}

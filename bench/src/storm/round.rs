//! One round: the bystanders connect, and then come the phases, which are the storm and each fault.

use std::collections::BTreeMap;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use super::client::Role;
use super::crowd::Crowd;
use super::nodes::Nodes;
use super::options::{Fault, Options, Share};
use super::outcome::{Outcome, Usage};
use super::process::Devices;
use super::tally::{Count, Last, Tally, now_us};
use super::{ensure_not_interrupted, presence};
use crate::backlog::usage::Memory;
use crate::running;

/// Between two readings. The times of the table come from the clients, and do not depend on it.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);
/// A phase ends when all are in and nothing has happened for so long, so that it includes late wills and disconnects.
const QUIET: Duration = Duration::from_secs(2);
/// How long the bystanders may take to get into a calm cluster.
const BYSTANDERS_MAX: Duration = Duration::from_secs(60);

struct Round<'a> {
    options: &'a Options,
    number: u16,
    /// Before the clients, so that the nodes are dropped first and publish no wills.
    nodes: Nodes,
    devices: Devices,
    bystanders: Crowd,
    /// The tallies of devices and bystanders at the end of the last phase.
    before: [Tally; 2],
    /// The CPU time of each process at its last reading.
    cpu_times: BTreeMap<u32, Duration>,
}

/// Adds an outcome for each phase, including one that has timed out.
pub(super) fn run(program: &Path, options: &Options, number: u16, outcomes: &mut Vec<Outcome>) -> Result<()> {
    eprintln!("round {number}: starting {} nodes", options.nodes);
    let nodes = Nodes::spawn(program, options)?;
    let devices = Devices::spawn(&nodes.share, options.devices_per_process)?;
    let bystanders =
        Crowd::new(Share { first: options.devices, count: options.early_clients(), ..nodes.share.clone() })?;
    let mut round =
        Round { options, number, nodes, devices, bystanders, before: Default::default(), cpu_times: BTreeMap::new() };
    let result = round.run_phases(outcomes).with_context(|| format!("round {number}"));
    result.and(options.logs.iter().try_for_each(|folder| round.nodes.keep_logs(folder, number)))
}

impl Round<'_> {
    fn run_phases(&mut self, outcomes: &mut Vec<Outcome>) -> Result<()> {
        let options = self.options;
        let phases = std::iter::once(None).chain(options.faults.iter().copied().map(Some));
        for (place, fault) in phases.enumerate() {
            self.nodes.make_whole()?;
            if fault.is_none() {
                self.connect_bystanders()?;
            }
            // Each node in turn, since it matters which one leads the cluster.
            let victim = (usize::from(self.number) + place + 1) % usize::from(options.nodes);
            let outcome = self.measure(fault, victim)?;
            eprintln!("round {}, {}: {}", self.number, outcome.phase(), outcome.summary());
            let (phase, is_complete) = (outcome.phase(), outcome.is_complete);
            outcomes.push(outcome);
            ensure!(is_complete, "{phase}: not all clients were served within --timeout {}", options.timeout);
        }
        Ok(())
    }

    fn connect_bystanders(&self) -> Result<()> {
        let Options { devices, bystanders, .. } = *self.options;
        self.bystanders.start(move |place| {
            if place < bystanders {
                Role::Bystander { receiver: devices + (place + 1) % bystanders }
            } else {
                Role::WillCounter
            }
        });
        let deadline = Instant::now() + BYSTANDERS_MAX;
        while self.bystanders.state().tally()[Count::In] < u64::from(self.options.early_clients()) {
            ensure_not_interrupted()?;
            ensure!(Instant::now() < deadline, "the bystanders were not in after {BYSTANDERS_MAX:?}: see --logs");
            sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    fn measure(&mut self, fault: Option<Fault>, victim: usize) -> Result<Outcome> {
        if fault == Some(Fault::Kill) {
            self.devices.expect_kill(self.nodes.running.nodes[victim])?;
            self.bystanders.state().expect_kill(self.nodes.running.nodes[victim]);
        }
        // The CPU time until now belongs to no phase.
        self.read_usage(&mut Outcome::default())?;
        let mut outcome =
            Outcome { fault, begun_us: now_us(), counts_wills: !self.options.no_will_count, ..Outcome::default() };
        let stop = Duration::from_millis(self.options.stop_ms.into());
        match fault {
            None => self.devices.start()?,
            Some(Fault::Kill) => self.nodes.kill(victim)?,
            Some(Fault::StopOne) => self.nodes.stop_for(victim..victim + 1, stop)?,
            Some(Fault::StopAll) => self.nodes.stop_for(0..self.options.nodes.into(), stop)?,
            Some(Fault::Cut) => self.devices.cut()?,
        }
        let fault_ended_us = now_us();
        self.watch(&mut outcome)?;
        // The messages of the quiet end would improve the percentile.
        let served_us = outcome.devices.time_us(Last::Suback).max(outcome.devices.time_us(Last::Puback));
        let ended_us = if outcome.is_complete { served_us.max(fault_ended_us) } else { now_us() };
        outcome.waits_us = self.bystanders.state().waits_us(outcome.begun_us..ended_us);
        Ok(outcome)
    }

    /// Keeps `outcome` up to date until the phase ends.
    fn watch(&mut self, outcome: &mut Outcome) -> Result<()> {
        let begun = Instant::now();
        let (mut changed, mut printed, mut tallies) = (begun, begun, self.before);
        let clients = u64::from(self.options.devices + self.options.early_clients());
        loop {
            sleep(POLL_INTERVAL);
            ensure_not_interrupted()?;
            let read = [self.devices.tally()?, self.bystanders.state().tally()];
            if read != tallies {
                (changed, tallies) = (Instant::now(), read);
            }
            (outcome.devices, outcome.bystanders) = (read[0].since(self.before[0]), read[1].since(self.before[1]));
            outcome.is_complete = read[0][Count::In] + read[1][Count::In] == clients && read[0][Count::Stranded] == 0;
            if self.options.presence {
                self.check_presence(outcome, clients);
            }
            outcome.evictions += self.nodes.new_evictions();
            self.read_usage(outcome)?;
            let is_late = begun.elapsed() >= Duration::from_secs(self.options.timeout.into());
            if is_late || (outcome.is_complete && changed.elapsed() >= QUIET) {
                self.before = tallies;
                return Ok(());
            }
            if printed.elapsed() >= PROGRESS_INTERVAL {
                printed = Instant::now();
                eprintln!(
                    "round {}, {}, {:.0?}: {}",
                    self.number,
                    outcome.phase(),
                    begun.elapsed(),
                    outcome.progress()
                );
            }
        }
    }

    /// A phase is complete only once the states are true. Counting takes the nodes' time, so it begins when all clients are in.
    fn check_presence(&self, outcome: &mut Outcome, clients: u64) {
        let mut counts = self.nodes.running.nodes.iter().filter_map(|node| presence::count(*node).ok());
        outcome.is_complete = outcome.is_complete && counts.next() == Some([clients, 0]);
        outcome.all_online_us = outcome.is_complete.then(|| outcome.all_online_us.unwrap_or_else(now_us));
    }

    fn read_usage(&mut self, outcome: &mut Outcome) -> Result<()> {
        self.add_usage(&self.nodes.process_ids(), &mut outcome.nodes).context("a node has ended: see --logs")?;
        self.add_usage(&self.devices.process_ids(), &mut outcome.load).context("a load process has ended")
    }

    fn add_usage(&mut self, processes: &[u32], usage: &mut Usage) -> Result<()> {
        let mut all_bytes = 0;
        for process in processes.iter().copied() {
            let (bytes, cpu_time) = (Memory::of(process)?.anonymous, running::cpu_time_of(process)?);
            usage.cpu_time += cpu_time.saturating_sub(self.cpu_times.insert(process, cpu_time).unwrap_or_default());
            usage.largest_bytes = usage.largest_bytes.max(bytes);
            all_bytes += bytes;
        }
        usage.all_bytes = usage.all_bytes.max(all_bytes);
        Ok(())
    }
}

//! A cluster under observation: each wait has a deadline, tells how far it is, and notes the memory of the nodes.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use crate::backlog::usage::{self, Memory};
use crate::cluster;
use crate::running::Running;

const POLL: Duration = Duration::from_millis(50);
const TELL_INTERVAL: Duration = Duration::from_secs(10);
/// With less memory left on the machine, the run ends before the kernel kills something.
const AVAILABLE_BYTES_MIN: u64 = 512 << 20;

/// The cluster; it is stopped, and its data removed, when this is dropped.
pub(super) struct Watch {
    cluster: Running,
    phase_max: Duration,
    phase_begun: Instant,
    told: Instant,
    /// Of each node, in this phase.
    highest: Vec<Memory>,
}

impl Watch {
    /// Starts a new cluster, and does not wait for it.
    pub(super) fn start(program: &Path, restore_from: Option<&Path>, phase_max: Duration) -> Result<Watch> {
        let folder = tempfile::tempdir()?;
        let (commands, nodes) = cluster::ours(program, folder.path(), || Command::new("env"))?;
        if let Some(file) = restore_from {
            cluster::restore_from(folder.path(), file)?;
        }
        let (cluster, now) = (Running::spawn("mqtt-broker", commands, nodes, folder)?, Instant::now());
        Ok(Watch { cluster, phase_max, phase_begun: now, told: now, highest: Vec::new() })
    }

    pub(super) fn nodes(&self) -> Vec<SocketAddr> {
        self.cluster.nodes.clone()
    }

    /// The highest memory of each node in the last phase.
    pub(super) fn highest(&self) -> Vec<Memory> {
        self.highest.clone()
    }

    /// Does `work`, and returns also how long that took.
    pub(super) fn phase<T>(&mut self, name: &str, work: impl FnOnce(&mut Watch) -> Result<T>) -> Result<(T, Duration)> {
        (self.phase_begun, self.told) = (Instant::now(), Instant::now());
        self.highest = vec![Memory::default(); self.cluster.nodes.len()];
        let result =
            work(self).with_context(|| format!("{name}; the nodes' last line: {}", self.cluster.last_words()))?;
        let took = self.phase_begun.elapsed();
        eprintln!("{name}: {took:.1?}; {}", self.describe_memory());
        Ok((result, took))
    }

    /// Waits for as long as `pending` says how far things are.
    pub(super) fn until(&mut self, mut pending: impl FnMut() -> Result<Option<String>>) -> Result<()> {
        loop {
            self.sample()?;
            let Some(state) = pending()? else { return Ok(()) };
            let elapsed = self.phase_begun.elapsed();
            ensure!(elapsed < self.phase_max, "after the --deadline of {:?}: {state}", self.phase_max);
            if self.told.elapsed() >= TELL_INTERVAL {
                eprintln!("  after {elapsed:.0?}: {state}; {}", self.describe_memory());
                self.told = Instant::now();
            }
            std::thread::sleep(POLL);
        }
    }

    pub(super) fn pause(&mut self, time: Duration) -> Result<()> {
        let end = Instant::now() + time;
        self.until(|| Ok(end.checked_duration_since(Instant::now()).map(|rest| format!("{rest:.0?} to go"))))
    }

    pub(super) fn until_ready(&mut self) -> Result<()> {
        let (nodes, logs) = (self.nodes(), self.cluster.log_files().collect::<Vec<_>>());
        self.until(|| {
            let is_ready = nodes.iter().all(|node| cluster::wait_until_ready(*node, Duration::ZERO).is_ok());
            Ok((!is_ready).then(|| {
                let log: String = logs.iter().filter_map(|file| std::fs::read_to_string(file).ok()).collect();
                log.lines().rfind(|line| line.contains("restor")).unwrap_or("not ready").to_owned()
            }))
        })
    }

    pub(super) fn until_whole(&mut self) -> Result<()> {
        let nodes = self.nodes();
        self.until(|| Ok(cluster::wait_until_whole(&nodes, Duration::ZERO).err().map(|_| "no node may fail".into())))
    }

    fn sample(&mut self) -> Result<()> {
        for (node, highest) in self.highest.iter_mut().enumerate() {
            let memory = Memory::of(self.cluster.process_id(node)).with_context(|| format!("node {node} has ended"))?;
            *highest = highest.max(memory);
        }
        ensure!(
            usage::available_memory()? >= AVAILABLE_BYTES_MIN,
            "the machine runs out of memory ({}); with fewer --queues the messages go to disk",
            self.describe_memory()
        );
        Ok(())
    }

    fn describe_memory(&self) -> String {
        format!("anonymous / resident MiB {}", super::outcome::mebibytes(&self.highest))
    }
}

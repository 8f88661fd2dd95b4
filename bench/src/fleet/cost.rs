//! What a cluster uses between two moments: its threads, from `/proc/PID/task/*/schedstat`, and its disk.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};

use super::contender::Cluster;
use super::io_counters::Written;
use super::sample::{Column, Sample};
use super::slow_disk::SlowDisk;

/// The counters at one moment.
pub(super) struct Reading {
    at: Instant,
    threads: BTreeMap<OsString, Thread>,
    /// Only a slow disk counts them.
    syncs: Option<u64>,
    written: Option<Written>,
}

/// The difference of two readings. A thread that has ended between them is not counted.
pub(super) struct Cost {
    pub(super) elapsed: Duration,
    threads: Vec<Thread>,
    /// Whether the names of the threads say what they do.
    named: bool,
    memory_bytes: u64,
    syncs: Option<u64>,
    /// The share of one node.
    written: Option<Written>,
}

#[derive(Default)]
struct Thread {
    /// Without its number.
    name: String,
    cpu_ns: u64,
    /// How often it got the core.
    switches: u64,
}

impl Reading {
    pub(super) fn of(cluster: &Cluster) -> Result<Reading> {
        let mut threads = BTreeMap::new();
        for process in cluster.running.process_ids() {
            for task in fs::read_dir(format!("/proc/{process}/task"))? {
                let task = task?;
                // The thread may have ended since the directory was read.
                if let [Ok(name), Ok(counters)] =
                    ["comm", "schedstat"].map(|file| fs::read_to_string(task.path().join(file)))
                {
                    let thread =
                        Thread::parse(&name, &counters).with_context(|| format!("schedstat says {counters:?}"))?;
                    threads.insert(task.file_name(), thread);
                }
            }
        }
        let (syncs, written) =
            (cluster.slow_disk.as_ref().map(SlowDisk::syncs), Written::to_device_of(cluster.running.folder()));
        Ok(Reading { at: Instant::now(), threads, syncs, written })
    }

    pub(super) fn until_now(mut self, cluster: &Cluster) -> Result<Cost> {
        let (elapsed, now) = (self.at.elapsed(), Reading::of(cluster)?);
        let threads = now.threads.into_iter().map(|(id, thread)| {
            let before = self.threads.remove(&id).unwrap_or_default();
            let (cpu_ns, switches) =
                (thread.cpu_ns.saturating_sub(before.cpu_ns), thread.switches.saturating_sub(before.switches));
            Thread { cpu_ns, switches, ..thread }
        });
        let syncs = now.syncs.zip(self.syncs).map(|(now, before)| now - before);
        let nodes = cluster.running.nodes.len() as u64;
        let written = now.written.zip(self.written).map(|(now, before)| Written {
            requests: (now.requests - before.requests) / nodes,
            bytes: (now.bytes - before.bytes) / nodes,
        });
        Ok(Cost {
            elapsed,
            syncs,
            written,
            threads: threads.collect(),
            named: cluster.is_ours,
            memory_bytes: cluster.running.memory()?,
        })
    }
}

impl Cost {
    /// Adds the cost to a sample: that of a second, and that of each of `count` messages or connections.
    pub(super) fn record(&self, sample: &mut Sample, count: u64) {
        let cpu_ns = self.threads.iter().map(|thread| thread.cpu_ns).sum();
        sample.set(Column::Busy, cpu_ns as f64 / self.elapsed.as_nanos() as f64 * 100.0);
        sample.set(Column::Memory, self.memory_bytes as f64 / f64::from(1 << 20));
        if let Some(Written { requests, bytes }) = self.written {
            sample.set(Column::DiskBytes, self.per_second(bytes) / 1e3);
            sample.set(Column::DiskWrites, self.per_second(requests));
        }
        if count == 0 {
            return;
        }
        let each = |total: u64| total as f64 / count as f64;
        sample.set(Column::Cpu, each(cpu_ns) / 1e3);
        sample.set(Column::Switches, each(self.threads.iter().map(|thread| thread.switches).sum()));
        sample.values.extend(self.syncs.map(|syncs| (Column::Syncs, each(syncs))));
        for thread in self.threads.iter().filter(|_| self.named) {
            let [cpu_us, switches] = sample.threads.entry(thread.name.clone()).or_default();
            *cpu_us += each(thread.cpu_ns) / 1e3;
            *switches += each(thread.switches);
        }
    }

    pub(super) fn per_second(&self, count: u64) -> f64 {
        count as f64 / self.elapsed.as_secs_f64()
    }
}

impl Thread {
    fn parse(name: &str, schedstat: &str) -> Option<Thread> {
        let mut numbers = schedstat.split_whitespace().map(|number| number.parse().ok());
        let name = name.trim_end().trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '-');
        Some(Thread { name: name.into(), cpu_ns: numbers.next()??, switches: numbers.nth(1)?? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threads_of_one_kind_count_together() {
        let threads = ["worker-0\n", "worker-12\n", "log\n"].map(|name| Thread::parse(name, "4000 77 6\n").unwrap());
        let cost = Cost {
            syncs: None,
            written: None,
            elapsed: Duration::from_micros(24),
            threads: threads.into(),
            named: true,
            memory_bytes: 1 << 20,
        };
        let mut sample = Sample::new(String::new());
        cost.record(&mut sample, 2);
        assert_eq!(sample.threads, [("log".into(), [2.0, 3.0]), ("worker".into(), [4.0, 6.0])].into());
        assert_eq!(
            [Column::Cpu, Column::Switches, Column::Busy].map(|column| sample.values[&column]),
            [6.0, 9.0, 50.0]
        );
        assert!(Thread::parse("log", "4000").is_none());
    }
}

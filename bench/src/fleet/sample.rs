//! The figures of one measurement, and their medians over rounds.

use std::collections::BTreeMap;
use std::fmt;

use crate::figure::{middle, percentile};

/// Threads with a smaller share of the CPU time are not named.
const NAMED_SHARE_MIN: f64 = 0.01;

/// A kind of figure, in the order of the tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Column {
    Time,
    Cpu,
    Acknowledged,
    Delivered,
    PubackMedian,
    PubackP99,
    DeliveryMedian,
    DeliveryP99,
    ConnackMedian,
    ConnackP99,
    Retries,
    Syncs,
    Switches,
    Busy,
    DiskBytes,
    DiskWrites,
    Traffic,
    Memory,
}

/// The figures of one broker under one load. What was not measured is absent.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Sample {
    pub(super) load: String,
    /// Messages a second, if the load has a rate.
    pub(super) offered: Option<u32>,
    pub(super) values: BTreeMap<Column, f64>,
    /// Microseconds and context switches for each message, by the name of the thread.
    pub(super) threads: BTreeMap<String, [f64; 2]>,
}

impl Column {
    pub(super) fn heading(self) -> &'static str {
        match self {
            Column::Time => "ms until all",
            Column::Cpu => "CPU µs",
            Column::Acknowledged => "PUBACKs/s",
            Column::Delivered => "delivered/s",
            Column::PubackMedian => "PUBACK median ms",
            Column::PubackP99 => "PUBACK p99 ms",
            Column::DeliveryMedian => "delivery median ms",
            Column::DeliveryP99 => "delivery p99 ms",
            Column::ConnackMedian => "CONNACK median ms",
            Column::ConnackP99 => "CONNACK p99 ms",
            Column::Retries => "retries",
            Column::Syncs => "syncs",
            Column::Switches => "switches",
            Column::Busy => "core %",
            Column::DiskBytes => "disk kB/s",
            Column::DiskWrites => "disk writes/s",
            Column::Traffic => "kB/s between nodes",
            Column::Memory => "MiB",
        }
    }
}

impl Sample {
    pub(super) fn new(load: String) -> Sample {
        Sample { load, offered: None, values: BTreeMap::new(), threads: BTreeMap::new() }
    }

    /// The median of each figure; `None` without samples.
    pub(super) fn median(samples: &[&Sample]) -> Option<Sample> {
        let mut median = (*samples.first()?).clone();
        for (column, value) in &mut median.values {
            *value = middle(samples.iter().filter_map(|sample| sample.get(*column)))?;
        }
        for (name, values) in &mut median.threads {
            for (place, value) in values.iter_mut().enumerate() {
                *value = middle(samples.iter().filter_map(|sample| Some(sample.threads.get(name)?[place])))?;
            }
        }
        Some(median)
    }

    pub(super) fn get(&self, column: Column) -> Option<f64> {
        self.values.get(&column).copied()
    }

    pub(super) fn set(&mut self, column: Column, value: f64) {
        self.values.insert(column, value);
    }

    /// Sets the median and the 99th percentile, if there are any waits.
    pub(super) fn set_waits(&mut self, columns: [Column; 2], mut waits_ns: Vec<u64>) {
        waits_ns.sort_unstable();
        for (column, share) in columns.into_iter().zip([0.5, 0.99]).filter(|_| !waits_ns.is_empty()) {
            self.set(column, percentile(&waits_ns, share) as f64 / 1e6);
        }
    }

    /// The threads that matter, the dearest first, as `name µs (switches)`.
    pub(super) fn by_thread(&self) -> String {
        let least = self.get(Column::Cpu).unwrap_or_default() * NAMED_SHARE_MIN;
        let mut threads: Vec<_> = self.threads.iter().filter(|(_, [cpu_us, _])| *cpu_us >= least).collect();
        threads.sort_by(|a, b| b.1[0].total_cmp(&a.1[0]));
        let texts =
            threads.iter().map(|(name, [cpu_us, switches])| format!("{name} {} ({switches:.2})", number(*cpu_us)));
        texts.collect::<Vec<_>>().join(", ")
    }
}

impl fmt::Display for Sample {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}", self.load)?;
        self.values.iter().try_for_each(|(column, value)| write!(out, "; {} {}", column.heading(), number(*value)))?;
        if self.threads.is_empty() { Ok(()) } else { write!(out, "; {}", self.by_thread()) }
    }
}

/// With about three digits.
pub(super) fn number(value: f64) -> String {
    if value == 0.0 {
        return "0".into();
    }
    let decimals = [100.0, 10.0, 1.0].into_iter().filter(|limit| value < *limit).count();
    format!("{value:.decimals$}")
}

//! The figures of a phase, and the table of their medians.

use std::time::Duration;

use super::options::Fault;
use super::tally::{Count, Last, REFUSALS, Tally};
use crate::figure::{middle, percentile};

/// What has happened in a phase.
#[derive(Default)]
pub(super) struct Outcome {
    /// `None` in the storm.
    pub(super) fault: Option<Fault>,
    pub(super) begun_us: u64,
    /// All clients are in, and the devices of a killed node have had a PUBACK.
    pub(super) is_complete: bool,
    /// With presence, since when the admin API has counted every client as online.
    pub(super) all_online_us: Option<u64>,
    pub(super) counts_wills: bool,
    pub(super) devices: Tally,
    pub(super) bystanders: Tally,
    /// The sorted waits of the bystanders for PUBACK.
    pub(super) waits_us: Vec<u64>,
    pub(super) evictions: u64,
    pub(super) nodes: Usage,
    pub(super) load: Usage,
}

/// What some processes have used; memory is anonymous, and at its peak.
#[derive(Default)]
pub(super) struct Usage {
    pub(super) cpu_time: Duration,
    pub(super) all_bytes: u64,
    pub(super) largest_bytes: u64,
}

/// A heading, and the figure if the phase has one.
type Row = (String, Option<f64>);

/// A column for each kind of phase.
pub(super) fn markdown(outcomes: &[Outcome]) -> String {
    let mut columns: Vec<(String, Vec<Vec<Row>>)> = Vec::new();
    for outcome in outcomes {
        match columns.iter_mut().find(|(phase, _)| *phase == outcome.phase()) {
            Some((_, measurements)) => measurements.push(outcome.rows()),
            None => columns.push((outcome.phase(), vec![outcome.rows()])),
        }
    }
    let line = |heading: &str, cells: Vec<String>| format!("| {heading} | {} |\n", cells.join(" | "));
    let mut out = line("", columns.iter().map(|(phase, _)| phase.clone()).collect());
    out += &line("---", vec!["---:".into(); columns.len()]);
    out += &line("measurements", columns.iter().map(|(_, all)| all.len().to_string()).collect());
    for (place, (heading, _)) in Outcome::default().rows().iter().enumerate() {
        let values = columns.iter().map(|(_, all)| all.iter().filter_map(|rows| rows[place].1).collect::<Vec<_>>());
        let cells: Vec<String> = values.map(|values| cell(&values)).collect();
        if cells.iter().any(|cell| !cell.is_empty()) {
            out += &line(heading, cells);
        }
    }
    out
}

impl Outcome {
    pub(super) fn phase(&self) -> String {
        self.fault.map_or("storm".into(), Fault::name)
    }

    /// The counts so far, without those that are zero.
    pub(super) fn progress(&self) -> String {
        in_one_line(self.counts())
    }

    /// All figures that are not zero.
    pub(super) fn summary(&self) -> String {
        in_one_line(self.rows())
    }

    fn rows(&self) -> Vec<Row> {
        let until_ms = |last| {
            let time_ms = self.devices.time_us(last).saturating_sub(self.begun_us) as f64 / 1e3;
            if self.is_complete { time_ms } else { f64::INFINITY }
        };
        let each_us = until_ms(Last::Suback) * 1e3 / self.devices[Count::In].max(1) as f64;
        let after_kill = |value| (self.fault == Some(Fault::Kill)).then_some(value);
        let wait_ms = |share| (!self.waits_us.is_empty()).then(|| percentile(&self.waits_us, share) as f64 / 1e3);
        let mebibytes = |bytes: u64| Some((bytes >> 20) as f64);
        let times = [
            ("ms until all have SUBACK", Some(until_ms(Last::Suback))),
            (
                "ms until all are shown online",
                self.all_online_us.map(|at_us| at_us.saturating_sub(self.begun_us) as f64 / 1e3),
            ),
            ("µs for each device", matches!(self.fault, None | Some(Fault::Cut)).then_some(each_us)),
            ("devices of the killed node", after_kill(self.devices[Count::Displaced] as f64)),
            ("ms until those are back", after_kill(until_ms(Last::Return))),
            ("ms until those have a PUBACK", after_kill(until_ms(Last::Puback))),
        ];
        let costs = [
            ("messages of bystanders", Some(self.waits_us.len() as f64)),
            ("their PUBACK p99 ms", wait_ms(0.99)),
            ("their longest PUBACK ms", wait_ms(1.0)),
            ("peak MiB of a node", mebibytes(self.nodes.largest_bytes)),
            ("peak MiB of all nodes", mebibytes(self.nodes.all_bytes)),
            ("peak MiB of the load", mebibytes(self.load.all_bytes)),
            ("CPU ms of all nodes", Some(self.nodes.cpu_time.as_millis() as f64)),
            ("CPU ms of the load", Some(self.load.cpu_time.as_millis() as f64)),
        ];
        let row = |(heading, value): (&str, Option<f64>)| (heading.to_owned(), value);
        times.into_iter().map(row).chain(self.counts()).chain(costs.map(row)).collect()
    }

    fn counts(&self) -> Vec<Row> {
        let row = |heading: &str, count: u64| (heading.to_owned(), Some(count as f64));
        let mut rows = vec![row("devices in", self.devices[Count::In])];
        rows.extend(REFUSALS.map(|(count, name)| row(&format!("refused: {name}"), self.devices[count])));
        rows.extend([
            row("disconnects of devices", self.devices[Count::Disconnects]),
            row("disconnects of bystanders", self.bystanders[Count::Disconnects]),
            ("wills".into(), self.counts_wills.then_some(self.bystanders[Count::Wills] as f64)),
            row("evictions of running nodes", self.evictions),
        ]);
        rows
    }
}

fn in_one_line(rows: Vec<Row>) -> String {
    let shown = rows.into_iter().enumerate().filter(|(place, (_, value))| *place == 0 || *value != Some(0.0));
    let texts = shown.filter_map(|(_, (heading, value))| Some(format!("{heading} {}", number(value?))));
    texts.collect::<Vec<_>>().join("; ")
}

/// The median, with the range: one eviction in three rounds must show.
fn cell(values: &[f64]) -> String {
    let Some(median) = middle(values.iter().copied()) else { return String::new() };
    let [least, most] = [f64::min, f64::max].map(|pick| number(values.iter().copied().fold(median, pick)));
    if least == most { least } else { format!("{} ({least} to {most})", number(median)) }
}

fn number(value: f64) -> String {
    if value.is_finite() { format!("{value:.0}") } else { "timeout".into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_hides_neither_an_eviction_nor_a_timeout() {
        let good = |fault| Outcome { fault, is_complete: true, ..Outcome::default() };
        let bad = Outcome { evictions: 2, ..Outcome::default() };
        let text = markdown(&[good(None), good(Some(Fault::StopAll)), good(None), bad]);
        for line in [
            "|  | storm | stop-all |",
            "| measurements | 3 | 1 |",
            "| ms until all have SUBACK | 0 (0 to timeout) | 0 |",
            "| evictions of running nodes | 0 (0 to 2) | 0 |",
        ] {
            assert!(text.contains(line), "{text}");
        }
        assert!(!text.contains("killed") && !text.contains("wills"), "{text}");
    }
}

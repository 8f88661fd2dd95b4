//! The results of a scenario, as Markdown.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use clap::ValueEnum as _;

use super::contender::Contender;
use super::options::Options;
use super::sample::{Column, Sample, number};
use super::scenario::Scenario;
use crate::figure::middle;

/// The figures that are compared with the baseline; of each, less is better.
const COMPARED: [Column; 9] = [
    Column::Time,
    Column::Cpu,
    Column::PubackMedian,
    Column::DeliveryMedian,
    Column::DiskBytes,
    Column::DiskWrites,
    Column::PubackP99,
    Column::DeliveryP99,
    Column::Memory,
];

/// A scenario on one kind of disk.
pub(super) struct Table {
    /// For the log and for files.
    pub(super) name: String,
    pub(super) title: String,
    pub(super) entries: Vec<Entry>,
    scenario: Scenario,
}

/// What a contender has done in all rounds.
pub(super) struct Entry {
    pub(super) contender: Contender,
    pub(super) samples: Vec<Sample>,
    pub(super) skipped: Option<String>,
    pub(super) failed: Option<String>,
}

/// What all tables have in common.
pub(super) fn legend(options: &Options) -> String {
    format!(
        "Medians of {} rounds of {:?} after {:?} of warm-up; the brokers take turns. All nodes of a broker share one core, and the \
         load has the other. CPU time, context switches and syncs are those of all nodes, for each delivered message or each \
         connection; memory is the anonymous memory of all nodes. The disk's figures are one node's share of what the device wrote, \
         and the traffic includes IP and TCP. Waits begin when a message was due. \"Baseline ÷\" is the \
         figure of the first baseline with as many nodes, divided by that of the row: above 1, the row is better. Ratios are taken \
         sample by sample, and their median counts.\n",
        options.rounds, options.seconds, options.warm_up
    )
}

impl Entry {
    pub(super) fn new(contender: Contender, skipped: Option<String>) -> Entry {
        Entry { contender, samples: Vec::new(), skipped, failed: None }
    }

    /// `None` if any round has failed.
    pub(super) fn median(&self, load: &str) -> Option<Sample> {
        Sample::median(&self.rounds(load)).filter(|_| self.failed.is_none())
    }

    fn rounds(&self, load: &str) -> Vec<&Sample> {
        self.samples.iter().filter(|sample| sample.load == load).collect()
    }

    /// The lowest and the highest CPU time of the rounds.
    fn spread(&self, load: &str) -> Option<String> {
        let mut all: Vec<f64> = self.rounds(load).iter().filter_map(|sample| sample.get(Column::Cpu)).collect();
        all.sort_by(f64::total_cmp);
        let [least, .., most] = all[..] else { return None };
        Some(format!("{} to {}", number(least), number(most)))
    }
}

impl Table {
    pub(super) fn new(scenario: Scenario, delay_ms: u16, options: &Options, entries: Vec<Entry>) -> Table {
        let mut name = scenario.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default();
        let mut title = scenario.title(options);
        if delay_ms > 0 {
            name += &format!("-sync-{delay_ms}ms");
            title += &format!(" Each fsync and fdatasync takes {delay_ms} ms longer; writes with O_SYNC do not.");
        }
        Table { name, title, entries, scenario }
    }

    pub(super) fn failures(&self) -> impl Iterator<Item = String> {
        let failure =
            |entry: &Entry| Some(format!("{}, {}: {}", self.name, entry.contender.name, entry.failed.as_ref()?));
        self.entries.iter().filter_map(failure)
    }

    /// In the order in which they were measured.
    pub(super) fn loads(&self) -> Vec<&str> {
        let mut seen = BTreeSet::new();
        let all = self.entries.iter().flat_map(|entry| &entry.samples).map(|sample| sample.load.as_str());
        all.filter(|load| seen.insert(*load)).collect()
    }

    pub(super) fn markdown(&self) -> String {
        let samples = self.entries.iter().flat_map(|entry| &entry.samples);
        let columns: BTreeSet<Column> = samples.flat_map(|sample| sample.values.keys().copied()).collect();
        let row = |load| self.entries.iter().filter_map(|entry| self.row(entry, load, &columns)).collect::<Vec<_>>();
        let rows: Vec<_> = self.loads().into_iter().flat_map(row).collect();
        let mut out = format!("\n## {}\n\n{}\n\n{}", self.name, self.title, grid(&rows));
        for entry in &self.entries {
            for (what, why) in [("skipped", &entry.skipped), ("FAILED", &entry.failed)] {
                if let Some(why) = why {
                    let _ = write!(out, "\n**{}: {what}**: {why}\n", entry.contender.name);
                }
            }
        }
        out
    }

    /// The cells of a row, each with its heading.
    fn row(&self, entry: &Entry, load: &str, columns: &BTreeSet<Column>) -> Option<Vec<(String, Option<String>)>> {
        let (own, sample) = (&entry.contender, entry.median(load)?);
        let rounds = entry.rounds(load);
        let mut cells = vec![("load".into(), Some(load.into())), ("broker".into(), Some(own.name.clone()))];
        cells.extend(columns.iter().map(|column| (column.heading().into(), sample.get(*column).map(number))));
        let baseline = self.other(own, load, |other| other.is_baseline && (other.nodes == own.nodes || own.nodes == 1));
        for column in COMPARED {
            cells.push((format!("baseline ÷ {}", column.heading()), ratio(&baseline, &rounds, column)));
        }
        let is_same_build = |other: &Contender| other.program == own.program && other.is_baseline == own.is_baseline;
        let first_size = self.other(own, load, is_same_build);
        cells.push(("CPU ÷ that of the first --nodes".into(), ratio(&rounds, &first_size, Column::Cpu)));
        let first_load = self.loads().first().copied().filter(|first| self.scenario == Scenario::Hop && *first != load);
        let near = first_load.map(|first| entry.rounds(first)).unwrap_or_default();
        cells.push(("CPU ÷ that on the same node".into(), ratio(&rounds, &near, Column::Cpu)));
        cells.push(("CPU µs in the rounds".into(), entry.spread(load)));
        cells.push(("CPU µs (switches) by thread".into(), Some(sample.by_thread()).filter(|text| !text.is_empty())));
        Some(cells)
    }

    /// The samples of the first contender that `is_wanted`; none if that is `own`, or has failed.
    fn other(&self, own: &Contender, load: &str, is_wanted: impl Fn(&Contender) -> bool) -> Vec<&Sample> {
        let first = self.entries.iter().find(|entry| is_wanted(&entry.contender));
        let first = first.filter(|entry| entry.contender != *own && entry.failed.is_none());
        first.map(|entry| entry.rounds(load)).unwrap_or_default()
    }
}

/// The median of the ratios of samples in the same place. Those are close in time, so a change of the machine's speed cancels out.
fn ratio(above: &[&Sample], below: &[&Sample], column: Column) -> Option<String> {
    let of_pair = |(above, below): (&&Sample, &&Sample)| {
        Some(above.get(column)? / below.get(column).filter(|value| *value > 0.0)?)
    };
    middle(above.iter().zip(below).filter_map(of_pair)).map(|ratio| format!("{ratio:.2}"))
}

/// A table without the columns that are empty in all rows.
fn grid(rows: &[Vec<(String, Option<String>)>]) -> String {
    let Some(first) = rows.first() else { return String::new() };
    let shown: Vec<usize> = (0..first.len()).filter(|place| rows.iter().any(|row| row[*place].1.is_some())).collect();
    let line = |cells: Vec<&str>| format!("| {} |\n", cells.join(" | "));
    let mut out = line(shown.iter().map(|place| first[*place].0.as_str()).collect());
    out += &line(shown.iter().map(|place| if *place < 2 { "---" } else { "---:" }).collect());
    for row in rows {
        out += &line(shown.iter().map(|place| row[*place].1.as_deref().unwrap_or("")).collect());
    }
    out
}

#[cfg(test)]
mod tests {
    use super::super::contender::Program;
    use super::*;

    fn entry(name: &str, is_baseline: bool, cpu_us: &[f64]) -> Entry {
        let contender = Contender {
            name: name.into(),
            program: Program::Ours { path: name.into(), commit_delay_ms: 0 },
            nodes: 3,
            is_baseline,
        };
        let sample = |cpu_us: &f64| Sample { values: [(Column::Cpu, *cpu_us)].into(), ..Sample::new("some".into()) };
        Entry { samples: cpu_us.iter().map(sample).collect(), ..Entry::new(contender, None) }
    }

    #[test]
    fn rounds_are_compared_in_pairs_and_one_failed_round_leaves_no_figure() {
        let entries = vec![
            entry("old", true, &[900.0, 600.0, 500.0]),
            entry("new", false, &[200.0, 700.0, 300.0]),
            Entry { failed: Some("LOST".into()), ..entry("lossy", false, &[1.0]) },
        ];
        let table = Table { name: "fan-in".into(), title: String::new(), entries, scenario: Scenario::FanIn };
        let text = table.markdown();
        assert!(
            text.contains("| some | old | 600 |  | 500 to 900 |\n| some | new | 300 | 1.67 | 200 to 700 |\n"),
            "{text}"
        );
        assert!(!text.contains("| lossy") && text.contains("**lossy: FAILED**: LOST"), "{text}");
        assert_eq!(table.failures().collect::<Vec<_>>(), ["fan-in, lossy: LOST"]);
    }
}

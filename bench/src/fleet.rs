//! Measures what fleets do: many connections that each send little.
//!
//! Each scenario runs round by round. In a round, every contender has a turn with a new cluster, whose nodes share one core; the load
//! has the other. A turn gives one or more samples, and the tables show their medians. With `--alternate`, the clusters
//! of a round run side by side, and the turn passes after each sample.

mod contender;
mod cost;
mod io_counters;
mod options;
mod picture;
mod poller;
mod retained;
mod sample;
mod scenario;
pub(crate) mod slow_disk;
mod storm;
mod table;
mod tally;
mod traffic;

use std::fs;
use std::path::Path;
use std::thread;
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use tokio::sync::Mutex;

use crate::broker::{self, Unsupported};
use crate::side_by_side::LOAD_CORE;

use contender::Contender;
pub use options::Options;
use scenario::Scenario;
use table::{Entry, Table};

/// Measures the build `ours` and whatever `options` adds. Prints each turn on the standard error and each table as soon as it is
/// complete. Fails at the end if a turn has failed, as it does when a message is lost.
pub fn run(ours: &Path, options: &Options) -> Result<()> {
    let contenders = contender::all(ours, options)?;
    broker::pin_self(LOAD_CORE).context("this benchmark needs two cores")?;
    let mut report = table::legend(options);
    print!("{report}");
    let mut tables = Vec::new();
    for delay_ms in &options.sync_delay_ms {
        for scenario in &options.only {
            let table = compare(*scenario, *delay_ms, &contenders, options);
            let text = table.markdown();
            print!("{text}");
            report += &text;
            tables.push(table);
            if let Some(folder) = &options.out {
                write(folder, &report, &tables).with_context(|| format!("writing to {}", folder.display()))?;
            }
        }
    }
    let failures: Vec<String> = tables.iter().flat_map(Table::failures).collect();
    ensure!(failures.is_empty(), "these have failed:\n{}", failures.join("\n"));
    Ok(())
}

/// All rounds of a scenario. A contender that has failed gets no further turn.
fn compare(scenario: Scenario, delay_ms: u16, contenders: &[Contender], options: &Options) -> Table {
    let entry = |contender: &Contender| Entry::new(contender.clone(), contender.cannot(scenario));
    let mut table = Table::new(scenario, delay_ms, options, contenders.iter().map(entry).collect());
    for entry in &table.entries {
        if let Some(why) = &entry.skipped {
            eprintln!("{}: {}: SKIPPED: {why}", table.name, entry.contender.name);
        }
    }
    for round in 1..=options.rounds {
        let label = format!("{}, round {round}", table.name);
        let round = &Round { label, scenario, delay_ms, options, cores: Mutex::new(()) };
        let entries = table.entries.iter_mut().filter(|entry| entry.skipped.is_none() && entry.failed.is_none());
        thread::scope(|scope| {
            for entry in entries {
                match options.alternate {
                    Some(_) => drop(scope.spawn(move || round.measure(entry))),
                    None => round.measure(entry),
                }
            }
        });
    }
    table
}

/// One round of a scenario.
struct Round<'a> {
    label: String,
    scenario: Scenario,
    delay_ms: u16,
    options: &'a Options,
    /// Held by the contender that starts, is measured or stops. This mutex is fair, so the contenders keep their order.
    cores: Mutex<()>,
}

impl Round<'_> {
    /// Starts a cluster and measures it. After each sample, the contenders that wait for the cores go first.
    fn measure(&self, entry: &mut Entry) {
        let turn = format!("{}: {}", self.label, entry.contender.name);
        let mut cores = Some(self.cores.blocking_lock());
        let mut pass_turn = || {
            drop(cores.take());
            cores = Some(self.cores.blocking_lock());
        };
        let begun = Instant::now();
        let result = entry.contender.start(self.scenario, self.delay_ms, self.options).and_then(|cluster| {
            eprintln!("{turn}: started in {:.1?}", begun.elapsed());
            // All clusters start before the first sample, so each sample has the same idle neighbours.
            pass_turn();
            let measured = self.scenario.measure(&cluster, self.options, &mut |sample| {
                eprintln!("{turn}: {sample}");
                entry.samples.push(sample);
                pass_turn();
            });
            measured.with_context(|| format!("the log ends with {:?}", cluster.running.last_words()))
        });
        let Err(error) = result else { return };
        if let Some(why) = error.downcast_ref::<Unsupported>().filter(|_| entry.contender.is_baseline) {
            eprintln!("{turn}: SKIPPED: {why}");
            entry.skipped = Some(why.to_string());
        } else {
            eprintln!("{turn}: FAILED: {error:#}");
            entry.failed = Some(format!("{error:#}"));
        }
    }
}

fn write(folder: &Path, report: &str, tables: &[Table]) -> Result<()> {
    fs::create_dir_all(folder)?;
    let mut report = report.to_owned();
    for (table, picture) in tables.iter().filter_map(|table| Some((table, picture::latency(table)?))) {
        fs::write(folder.join(format!("{}.svg", table.name)), picture)?;
        report += &format!("\n![{0}]({0}.svg)\n", table.name);
    }
    Ok(fs::write(folder.join("fleet.md"), report)?)
}

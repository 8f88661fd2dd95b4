//! Measures what fleets do: many connections that each send little.
//!
//! Each scenario runs round by round. In a round, every contender has a turn with a new cluster, whose nodes share one core; the load
//! has the other. A turn gives one or more samples, and the tables show their medians.

mod access;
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
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};

use crate::broker::{self, Unsupported};
use crate::side_by_side::LOAD_CORE;

use contender::Contender;
pub use options::Options;
use sample::Sample;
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
        for entry in table.entries.iter_mut().filter(|entry| entry.skipped.is_none() && entry.failed.is_none()) {
            let turn = format!("{}, round {round}: {}", table.name, entry.contender.name);
            let mut record = |sample: Sample| {
                eprintln!("{turn}: {sample}");
                entry.samples.push(sample);
            };
            let begun = Instant::now();
            let result = entry.contender.start(scenario, delay_ms, options).and_then(|cluster| {
                eprintln!("{turn}: started in {:.1?}", begun.elapsed());
                let measured = scenario.measure(&cluster, options, &mut record);
                measured.with_context(|| format!("the log ends with {:?}", cluster.running.last_words()))
            });
            let Err(error) = result else { continue };
            if let Some(why) = error.downcast_ref::<Unsupported>().filter(|_| entry.contender.is_baseline) {
                eprintln!("{turn}: SKIPPED: {why}");
                entry.skipped = Some(why.to_string());
            } else {
                eprintln!("{turn}: FAILED: {error:#}");
                entry.failed = Some(format!("{error:#}"));
            }
        }
    }
    table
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

//! Measures what devices do all day: the brokers' CPU time for one operation, and the median time that it takes.
//!
//! All contenders run side by side on one core, and the clients have the other. The contenders take turns for each operation, and are
//! started again only for the operations that need users.

mod client;
mod connection;
mod contender;
mod manner;
mod operations;
mod options;
mod packets;
mod table;
mod turn;
mod web_socket;

use std::path::Path;

use anyhow::{Context as _, Result, anyhow, ensure};

use crate::broker;
use crate::running::Running;
use crate::side_by_side::LOAD_CORE;

use contender::{Contender, Setup};
use operations::Operation;
pub use options::Options;
use table::{Cell, Row};

/// Measures the build `ours` and whatever `options` adds. Prints each turn on the standard error, and the table at the end. Fails after
/// that if a turn has failed.
pub fn run(ours: &Path, options: &Options) -> Result<()> {
    let contenders = contender::all(ours, options)?;
    broker::pin_self(LOAD_CORE).context("this benchmark needs two cores")?;
    let mut rows = Vec::new();
    for alike in options.operations().chunk_by(|one, next| one.manner.has_users == next.manner.has_users) {
        let setup = Setup::create(alike[0].manner.has_users).context("making a certificate, passwords and rules")?;
        let mut brokers = contender::start_all(&contenders, &setup);
        for operation in alike {
            rows.push(compare(operation, &contenders, &mut brokers, &setup, options));
        }
    }
    print!("{}\n{}", table::legend(options), table::markdown(&contenders, &rows));
    ensure!(!rows.iter().any(Row::has_failure), "some turns have failed; the table has their errors");
    Ok(())
}

/// All rounds of an operation. A contender that has failed gets no further turn in it.
fn compare(
    operation: &Operation,
    contenders: &[Contender],
    brokers: &mut [Result<Running>],
    setup: &Setup,
    options: &Options,
) -> Row {
    let empty = |contender: &Contender| match contender {
        Contender::Mosquitto if operation.manner.is_ours_only => Cell::Absent,
        _ => Cell::Measured(Vec::new()),
    };
    let mut cells: Vec<Cell> = contenders.iter().map(empty).collect();
    let mut order: Vec<usize> = (0..contenders.len()).collect();
    for round in 1..=options.rounds {
        for &place in &order {
            let Cell::Measured(samples) = &mut cells[place] else { continue };
            let label = format!("{}, round {round}: {}", operation.name, contenders[place].name());
            let measured = match &mut brokers[place] {
                Ok(running) => turn::measure(operation, running, &setup.access, options),
                Err(error) => Err(anyhow!("{error:#}")),
            };
            match measured {
                Ok(sample) => {
                    eprintln!("{label}: {:.0} µs, {:.2} ms, {} times", sample.cpu_us, sample.median_ms, sample.count);
                    samples.push(sample);
                }
                Err(error) => {
                    eprintln!("{label}: FAILED: {error:#}");
                    cells[place] = Cell::Failed(format!("{error:#}"));
                }
            }
        }
        // A broker may still write after its turn, which should not always disturb the same neighbour.
        order.reverse();
    }
    Row { operation: operation.name, cells }
}

//! Measures a whole fleet that connects at once, and faults that hit it afterwards.
//!
//! Each round has a new cluster, whose nodes share one core. The devices have the other core, in several load processes, since a process
//! may open only so many files. The bystanders, which are connected before the storm, run in this process.

mod client;
mod connection;
mod crowd;
mod nodes;
mod options;
mod outcome;
mod presence;
mod process;
mod round;
mod tally;
mod users;

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context as _, Result, bail, ensure};

use crate::broker::{self, Broker};
use crate::side_by_side::LOAD_CORE;

pub use options::{Options, Share};
pub use process::serve;

static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Measures the broker `program`. Prints progress on the standard error, and a table at the end. Fails after the first phase that
/// does not finish in time; the table then has the figures so far.
pub fn run(program: &Path, options: &Options) -> Result<()> {
    if let Some(why) = Broker::Ours(program.into()).missing() {
        bail!("{why}");
    }
    let program = program.canonicalize()?;
    broker::pin_self(LOAD_CORE).context("this benchmark needs two cores")?;
    catch_interrupts();
    let mut outcomes = Vec::new();
    let result = (1..=options.rounds).try_for_each(|number| round::run(&program, options, number, &mut outcomes));
    if !outcomes.is_empty() {
        print!("{}\n\n{}", options.title(), outcome::markdown(&outcomes));
    }
    result
}

/// Turns SIGINT and SIGTERM into an error of [`ensure_not_interrupted`], so that no stopped node and no cgroup stays behind.
fn catch_interrupts() {
    extern "C" fn note(_: libc::c_int) {
        INTERRUPTED.store(true, Ordering::Relaxed);
    }
    for signal in [libc::SIGINT, libc::SIGTERM] {
        // SAFETY: the handler only stores to an atomic.
        unsafe { libc::signal(signal, note as *const () as libc::sighandler_t) };
    }
}

fn ensure_not_interrupted() -> Result<()> {
    ensure!(!INTERRUPTED.load(Ordering::Relaxed), "interrupted");
    Ok(())
}

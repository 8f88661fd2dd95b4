//! The instructions for a message: of another build, of this one without sources, and with the cached answer of a topic check.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use clap::Args;

use super::Peak;
use super::back_end::BackEnd;
use crate::devices::nodes::find_program;
use crate::instructions::WAYS;

const WITHOUT_SOURCES_PERCENT_MAX: f64 = 1.0;
const CACHED_PERCENT_MAX: f64 = 10.0;

/// What to count.
#[derive(Args)]
pub(crate) struct Options {
    /// Path of this project's broker, a release build [default: beside this program]
    #[arg(long)]
    pub(crate) broker: Option<PathBuf>,
    /// Path of the build to compare with, which need not know sources [default: --broker without sources]
    #[arg(long, value_name = "OLD_PROGRAM")]
    against: Option<PathBuf>,
    /// Count only these ways of a message
    #[arg(long, value_delimiter = ',', value_parser = WAYS.map(|way| way.name))]
    only: Vec<String>,
}

/// Prints a table, and fails if a count is beyond its bound. That of persistent sessions depends on the load, and is only shown.
pub(crate) fn run(program: &Path, options: &Options) -> Result<()> {
    let (program, old) = (find_program(program)?, options.against.as_deref().map(find_program).transpose()?);
    let back_end = BackEnd::start(0, &Peak::default())?;
    let config =
        format!("auth: {{ sources: [{{ name: back-end, topic_cache_seconds: 3600, {} }}] }}", back_end.source(0));
    let mut missed = Vec::new();
    println!(
        "| way | compared with | without sources | with a cached answer | requests |\n| --- | --- | --- | --- | --- |"
    );
    for way in WAYS.iter().filter(|way| options.only.is_empty() || options.only.iter().any(|name| name == way.name)) {
        let (name, before) = (way.name, back_end.requests());
        let count = |program, config| way.count(program, config).context(name);
        let (plain, cached) = (count(&program, None)?, count(&program, Some(&config))?);
        let base = old.as_deref().map_or(Ok(plain), |old| count(old, None))?;
        let requests = back_end.requests() - before;
        ensure!(
            requests > way.subscribers.into(),
            "{name}: only {requests} requests, so not every client's topic was checked"
        );
        let [more_plain, more_cached] = [plain, cached].map(|count| (count as f64 / base as f64 - 1.0) * 100.0);
        println!("| {name} | {base} | {plain} ({more_plain:+.1} %) | {cached} ({more_cached:+.1} %) | {requests} |");
        if !way.persistent && (more_plain > WITHOUT_SOURCES_PERCENT_MAX || more_cached > CACHED_PERCENT_MAX) {
            missed.push(name);
        }
    }
    ensure!(
        missed.is_empty(),
        "{}: over {WITHOUT_SOURCES_PERCENT_MAX} % more without sources, or {CACHED_PERCENT_MAX} % with a cached answer",
        missed.join(", ")
    );
    Ok(())
}

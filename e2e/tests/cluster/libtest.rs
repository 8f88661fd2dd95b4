//! The command line and the summary of libtest, so that scripts treat this program like any other test program.

use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;

/// The summary shows this much of a cause. All of it is printed when the test fails.
const CAUSE_LINES_MAX: usize = 8;
const CAUSE_CHARACTERS_MAX: usize = 1200;

/// The tests that need a Kubernetes cluster
#[derive(Parser)]
#[command(args_override_self = true)]
pub(crate) struct Arguments {
    /// Select the tests whose names contain one of these
    pub(crate) filters: Vec<String>,
    /// Leave out the tests whose names contain this
    #[arg(long, value_name = "FILTER")]
    skip: Vec<String>,
    /// Match whole names
    #[arg(long)]
    exact: bool,
    /// Run the selected tests, all of which are ignored by default
    #[arg(long, visible_alias = "include-ignored")]
    pub(crate) ignored: bool,
    /// List the selected tests
    #[arg(long)]
    pub(crate) list: bool,
    /// With `terse`, the list has no total
    #[arg(long, value_parser = ["pretty", "terse"], default_value = "pretty")]
    format: String,
    /// No effect: output is never captured
    #[arg(long = "nocapture", short = 'q', aliases = [
        "no-capture", "show-output", "quiet", "test", "report-time", "exclude-should-panic", "force-run-in-process",
    ])]
    _flags: bool,
    /// No effect: the tests run one after another
    #[arg(long = "test-threads", short = 'Z', aliases = ["color", "logfile"], value_name = "N")]
    _options: Option<String>,
}

/// The results of a run.
#[derive(Default)]
pub(crate) struct Summary {
    pub(crate) passed: usize,
    pub(crate) failures: Vec<(&'static str, anyhow::Error)>,
    pub(crate) ignored: usize,
    pub(crate) filtered_out: usize,
}

impl Arguments {
    pub(crate) fn selects(&self, name: &str) -> bool {
        let matches = |filter: &String| if self.exact { name == filter } else { name.contains(filter) };
        (self.filters.is_empty() || self.filters.iter().any(matches)) && !self.skip.iter().any(matches)
    }

    pub(crate) fn print_list(&self, names: impl ExactSizeIterator<Item = &'static str>) {
        let count = names.len();
        for name in names {
            println!("{name}: test");
        }
        if self.format != "terse" {
            println!("\n{count} tests, 0 benchmarks");
        }
    }
}

impl Summary {
    pub(crate) fn ignore(&mut self, name: &str, reason: &str) {
        println!("test {name} ... ignored, {reason}");
        self.ignored += 1;
    }

    pub(crate) fn print(self, elapsed: Duration) -> ExitCode {
        let Self { passed, failures, ignored, filtered_out } = self;
        if !failures.is_empty() {
            println!("\nfailures:");
            for (name, error) in &failures {
                println!("\n---- {name} stdout ----");
                let cause: String = format!("{error:#}").chars().take(CAUSE_CHARACTERS_MAX).collect();
                cause.lines().take(CAUSE_LINES_MAX).for_each(|line| println!("{line}"));
            }
            println!("\nfailures:");
            for (name, _) in &failures {
                println!("    {name}");
            }
        }
        let (word, code) = if failures.is_empty() { ("ok", 0) } else { ("FAILED", 101) };
        println!(
            "\ntest result: {word}. {passed} passed; {} failed; {ignored} ignored; 0 measured; {filtered_out} filtered out; \
             finished in {:.2}s\n",
            failures.len(),
            elapsed.as_secs_f64()
        );
        ExitCode::from(code)
    }
}

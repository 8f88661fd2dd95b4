//! The command line of `mqtt-bench habits`.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::PossibleValuesParser;
use clap::{Args, ValueEnum as _, value_parser};

use super::contender::Kind;
use super::operations::{self, Operation};
use super::packets::KEEP_ALIVE_SECONDS;

/// The clients send no PINGREQ while they are measured.
const SECONDS: RangeInclusive<f64> = 0.01..=(KEEP_ALIVE_SECONDS as f64);

/// What to measure.
#[derive(Args, Clone, Debug)]
pub struct Options {
    /// Path of this project's broker [default: beside this program]
    #[arg(long)]
    pub broker: Option<PathBuf>,
    /// Path of another build of it, to which the ratios are
    #[arg(long, value_name = "PATH")]
    pub(super) baseline: Option<PathBuf>,
    /// Run only these operations [default: all]
    #[arg(long, value_delimiter = ',', value_parser = operation_names())]
    only: Vec<String>,
    /// Run only these brokers
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = Kind::value_variants().to_vec())]
    pub(super) contenders: Vec<Kind>,
    /// Clients, each of which begins an operation when its last one has ended
    #[arg(long, value_parser = value_parser!(u32).range(1..=1000), default_value_t = 32)]
    pub(super) clients: u32,
    /// Measured seconds for each operation, broker and round; the warm-up takes a tenth of that
    #[arg(long, value_parser = seconds, default_value = "2")]
    pub(super) seconds: Duration,
    /// Number of rounds; the median counts
    #[arg(long, value_parser = value_parser!(u16).range(1..), default_value_t = 1)]
    pub(super) rounds: u16,
}

impl Options {
    /// The chosen operations, each once.
    pub(super) fn operations(&self) -> Vec<&'static Operation> {
        let is_chosen = |name: &str| self.only.is_empty() || self.only.iter().any(|chosen| chosen == name);
        operations::ALL.iter().filter(|operation| is_chosen(operation.name)).collect()
    }
}

fn operation_names() -> PossibleValuesParser {
    PossibleValuesParser::new(operations::ALL.iter().map(|operation| operation.name))
}

fn seconds(text: &str) -> Result<Duration, String> {
    let seconds = text.parse::<f64>().ok().filter(|seconds| SECONDS.contains(seconds));
    let expected = || format!("expected seconds from {} to {}", SECONDS.start(), SECONDS.end());
    seconds.map(Duration::from_secs_f64).ok_or_else(expected)
}

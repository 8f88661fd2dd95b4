//! The arguments of `mqtt-broker ctl backup`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

/// The arguments of `mqtt-broker ctl backup`.
#[derive(Clone, Debug, Args)]
#[command(subcommand_negates_reqs = true)]
#[non_exhaustive]
pub struct BackupArguments {
    /// Where to write the backup; - for standard output. An existing file is replaced once the backup is complete
    #[arg(required = true)]
    pub file: Option<PathBuf>,
    /// What to do with a backup instead of taking one.
    #[command(subcommand)]
    pub action: Option<BackupAction>,
}

/// What `mqtt-broker ctl backup` can do without a broker.
#[derive(Clone, Debug, Subcommand)]
#[non_exhaustive]
pub enum BackupAction {
    /// Check the checksums of a backup, and show when it was taken and what it has
    Inspect {
        /// The backup; - for standard input
        file: PathBuf,
    },
    /// The same, and read every record
    Verify {
        /// The backup; - for standard input
        file: PathBuf,
    },
    /// Make a backup of the JSON lines on standard input, which are as zstdcat prints those of a backup
    Pack {
        /// Where to write it; - for standard output
        file: PathBuf,
    },
}

//! The arguments of `mqtt-broker ctl backup`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

/// The arguments of `mqtt-broker ctl backup`.
#[derive(Clone, Debug, Args)]
#[command(subcommand_negates_reqs = true)]
#[non_exhaustive]
pub struct BackupArguments {
    /// Where to write the backup: a file, s3://BUCKET/KEY, or - for standard output. An existing one is replaced once the backup is complete
    #[arg(required = true)]
    pub file: Option<PathBuf>,
    /// Read the backup again once it is written, and check every record
    #[arg(long, global = true)]
    pub verify: bool,
    /// Also write the result as JSON, or the error, to this file; at most 4096 bytes
    #[arg(long, global = true, value_name = "FILE")]
    pub summary: Option<PathBuf>,
    /// Encrypt the backup for this public key of age (age1...). Repeat it for several
    #[arg(long, global = true, value_name = "KEY", value_delimiter = ',')]
    #[arg(env = "MQTT_BACKUP_RECIPIENTS", hide_env_values = true)]
    #[doc(hidden)]
    pub recipient: Vec<String>,
    /// File with the secret key of an encrypted backup, as age-keygen writes it. A backup that is written is encrypted for this key too
    #[arg(long, global = true, value_name = "FILE", env = "MQTT_BACKUP_IDENTITY_FILE", hide_env_values = true)]
    #[doc(hidden)]
    pub identity: Option<PathBuf>,
    /// What to do with a backup instead of taking one.
    #[command(subcommand)]
    pub action: Option<BackupAction>,
}

/// What `mqtt-broker ctl backup` can do beside taking a backup.
#[derive(Clone, Debug, Subcommand)]
#[non_exhaustive]
pub enum BackupAction {
    /// Check the checksums of a backup, and show when it was taken and what it has
    Inspect {
        /// The backup: a file, s3://BUCKET/KEY, or - for standard input
        file: PathBuf,
    },
    /// The same, and read every record
    Verify {
        /// The backup: a file, s3://BUCKET/KEY, or - for standard input
        file: PathBuf,
    },
    /// Make a backup of the JSON lines on standard input, which are as zstdcat prints those of a backup
    Pack {
        /// Where to write it: a file, s3://BUCKET/KEY, or - for standard output
        file: PathBuf,
    },
    /// Check a backup and send it to a new cluster with awaits_restore; resumes if it is run again
    Restore {
        /// The backup: a file, s3://BUCKET/KEY, or - for standard input
        file: PathBuf,
    },
    /// Remove a backup and what killed attempts at it have left, and nothing that is no backup; a missing one is no error
    Delete {
        /// The backup: a file or s3://BUCKET/KEY
        file: PathBuf,
    },
    /// Show the backups in and below a folder, the newest first; needs no broker
    #[doc(hidden)]
    List {
        /// A folder, s3://BUCKET or s3://BUCKET/PREFIX
        place: PathBuf,
    },
}

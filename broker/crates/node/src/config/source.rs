//! Reads the configuration file, and remembers which version of it was read.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use aws_lc_rs::digest::{SHA256, digest};
use mqtt_runtime::settings_file;

use super::ConfigError;
use crate::limits::CONFIG_BYTES_MAX;

/// Where the text of a configuration came from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// A pipe or a device, which is read at the start only.
    Stream,
    /// A regular file.
    File {
        /// The hash of the text.
        sha256: String,
        /// The state of the file before it was read.
        stamp: Option<Stamp>,
    },
}

/// The inode, the size and the time of a file, which tell that it has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp(u64, u64, i64, i64);

impl Source {
    pub(crate) fn read(path: &Path) -> Result<(Source, String), ConfigError> {
        let (is_stream, stamp) = (settings_file::is_stream(path), Stamp::of(path));
        let text = settings_file::read_to_string(path, CONFIG_BYTES_MAX)
            .map_err(|error| ConfigError::Unreadable { path: path.display().to_string(), error })?;
        Ok((if is_stream { Source::Stream } else { Source::File { sha256: sha256(&text), stamp } }, text))
    }

    pub(crate) fn sha256(&self) -> Option<String> {
        match self {
            Source::Stream => None,
            Source::File { sha256, .. } => Some(sha256.clone()),
        }
    }
}

impl Stamp {
    /// `None` unless it is a regular file or a folder: the time of a stream changes with each use.
    pub(crate) fn of(path: &Path) -> Option<Stamp> {
        let data = fs::metadata(path).ok().filter(|data| data.is_file() || data.is_dir())?;
        Some(Stamp(data.ino(), data.len(), data.mtime(), data.mtime_nsec()))
    }
}

/// The hash of a text, as the reports of reloads have it.
pub(crate) fn sha256(text: &str) -> String {
    digest(&SHA256, text.as_bytes()).as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

//! The settings for which [`Config`] has no room: programs build it from all of its fields, so it cannot gain any.
//!
//! A node is started with a `Config` and the flags, and reads these settings from the file that the flags name.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use mqtt_model::cluster_version::ExactVersion;
use mqtt_runtime::bounded_file;
use mqtt_runtime::mutex::lock;

use super::{Config, ConfigError, Run, initial_version, parse};
use crate::limits::CONFIG_BYTES_MAX;

/// The last text of each pipe or terminal, which cannot be read twice.
static CONSUMED: Mutex<BTreeMap<PathBuf, String>> = Mutex::new(BTreeMap::new());

/// Reads a configuration file.
pub(super) fn read_text(path: &Path) -> Result<String, ConfigError> {
    let text = bounded_file::read_to_string(path, CONFIG_BYTES_MAX)
        .map_err(|error| ConfigError::Unreadable { path: path.display().to_string(), error })?;
    if !path.is_file() {
        lock(&CONSUMED).insert(path.to_owned(), text.clone());
    }
    Ok(text)
}

impl Config {
    /// The version of a cluster that this node bootstraps. Only the file tells 5 from later ones. Where a program has made the
    /// configuration without a file, or has changed the version, its value holds.
    pub(crate) fn exact_initial_version(&self, run: &Run) -> ExactVersion {
        let Some(peers) = &self.cluster else { return ExactVersion::NEWEST };
        let written = run.config.as_deref().and_then(written_initial_version);
        written
            .filter(|version| version.exported() == peers.initial_version)
            .unwrap_or(ExactVersion::of(peers.initial_version))
    }
}

fn written_initial_version(path: &Path) -> Option<ExactVersion> {
    let text = if path.is_file() { read_text(path).ok()? } else { lock(&CONSUMED).get(path)?.clone() };
    initial_version(parse(path, &text).ok()?.cluster?.initial_version).ok()
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::os::fd::AsRawFd as _;

    use super::*;

    #[test]
    fn a_file_or_a_pipe_tells_version_5_from_later_ones() {
        for (key, number) in
            [("", 6), ("initial_version: 6,", 6), ("initial_version: 5,", 5), ("initial_version: 4,", 4)]
        {
            let text =
                format!("cluster: {{listen: '127.0.0.1:1', {key} tls: {{ca_file: a, cert_file: b, key_file: c}}}}");
            let (file, (pipe, mut writer)) = (tempfile::NamedTempFile::new().unwrap(), std::io::pipe().unwrap());
            std::fs::write(&file, &text).unwrap();
            writer.write_all(text.as_bytes()).unwrap();
            drop(writer);
            for path in [file.path().to_owned(), format!("/dev/fd/{}", pipe.as_raw_fd()).into()] {
                let run = Run { config: Some(path), ..Run::default() };
                let mut config = Config::load(&run).unwrap();
                assert_eq!(config.exact_initial_version(&run).number(), number, "{key}");
                assert_eq!(config.exact_initial_version(&Run::default()).number(), number.min(5), "{key}");
                config.cluster.as_mut().unwrap().initial_version = ExactVersion::V3.exported();
                assert_eq!(config.exact_initial_version(&run), ExactVersion::V3);
            }
        }
    }
}

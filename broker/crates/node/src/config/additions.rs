//! The settings for which [`Config`] has no room: programs build it from all of its fields, so it cannot gain any.
//!
//! A node is started with a `Config` and the flags, and reads these settings from the file that the flags name. [`file`] has their
//! keys, and [`AddedConfig`] their checked values.

mod file;
mod proxies;
mod skipping;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use mqtt_cluster::node::api::DropFloor;
use mqtt_frontend::limits::TCP_KEEPALIVE_SECONDS_MAX;
use mqtt_frontend::worker::WorkerSettings;
use mqtt_runtime::bounded_file;
use mqtt_runtime::mutex::lock;

pub(crate) use self::proxies::TrustedProxies;
pub(super) use self::skipping::Released;
use super::{ConfigError, Run, parse, without_byte_order_mark};
use crate::limits::CONFIG_BYTES_MAX;

/// The last text of each pipe or terminal, which cannot be read twice.
static CONSUMED: Mutex<BTreeMap<PathBuf, String>> = Mutex::new(BTreeMap::new());

/// The validated settings beside [`Config`].
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct AddedConfig {
    /// Those of the workers, which are all reloaded.
    pub workers: WorkerSettings,
    /// Whose `X-Forwarded-For` each listener believes.
    pub trusted_proxies: TrustedProxies,
    /// The part of a store or a quota below which no queue loses a message.
    pub drop_floor: DropFloor,
}

impl AddedConfig {
    /// Reads the file that the flags name. A program may have made its configuration without it, and then gets the defaults.
    pub(crate) fn at_start(run: &Run) -> AddedConfig {
        let Some((path, text)) = run.config.as_deref().and_then(|path| Some((path, read_again(path)?))) else {
            return AddedConfig::default();
        };
        AddedConfig::read(path, &text).unwrap_or_else(|error| {
            tracing::warn!("some settings have their defaults, since the file is not valid now: {error}");
            AddedConfig::default()
        })
    }

    pub(super) fn read(path: &Path, text: &str) -> Result<AddedConfig, ConfigError> {
        let text = without_byte_order_mark(text);
        // Only the exported types refuse a misspelt key.
        parse(path, text)?;
        let file = serde_yaml::from_str::<Option<file::File>>(text);
        let file = file.map_err(|error| ConfigError::malformed(path, text, &error))?;
        AddedConfig::new(file.unwrap_or_default()).map_err(|error| error.at(path, text))
    }

    fn new(file: file::File) -> Result<AddedConfig, ConfigError> {
        let workers = WorkerSettings {
            tcp_keepalive_seconds: file.tcp_keepalive_seconds.map(tcp_keepalive_seconds).transpose()?,
            wait_for_slow_subscribers: file.wait_for_slow_subscribers.unwrap_or(false),
            consumer_stall_seconds: file
                .consumer_stall_seconds
                .unwrap_or(WorkerSettings::default().consumer_stall_seconds),
        };
        let trusted_proxies = TrustedProxies::new(file.trusted_proxies, file.listeners.unwrap_or_default())?;
        let drop_floor = file.drop_floor_percent.map(drop_floor).transpose()?.unwrap_or_default();
        Ok(AddedConfig { workers, trusted_proxies, drop_floor })
    }
}

fn drop_floor(percent: f64) -> Result<DropFloor, ConfigError> {
    let remedy = format!("choose from 0 to {}", DropFloor::PERCENT_MAX);
    DropFloor::from_percent(percent).ok_or_else(|| ConfigError::value("drop_floor_percent", percent, &remedy))
}

fn tcp_keepalive_seconds(seconds: u64) -> Result<u16, ConfigError> {
    u16::try_from(seconds).ok().filter(|seconds| *seconds <= TCP_KEEPALIVE_SECONDS_MAX).ok_or_else(|| {
        let remedy = format!("choose from 1 to {TCP_KEEPALIVE_SECONDS_MAX}, or 0 for no probes");
        ConfigError::value("tcp_keepalive_seconds", seconds, &remedy)
    })
}

/// Reads a configuration file.
pub(super) fn read_text(path: &Path) -> Result<String, ConfigError> {
    let text = bounded_file::read_to_string(path, CONFIG_BYTES_MAX)
        .map_err(|error| ConfigError::Unreadable { path: path.display().to_string(), error })?;
    if !path.is_file() {
        lock(&CONSUMED).insert(path.to_owned(), text.clone());
    }
    Ok(text)
}

fn read_again(path: &Path) -> Option<String> {
    if path.is_file() { read_text(path).ok() } else { lock(&CONSUMED).get(path).cloned() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    #[test]
    fn an_added_key_is_read_and_its_errors_are_those_of_any_key() {
        let added = AddedConfig::read(Path::new("f"), "data_dir: /d\ntcp_keepalive_seconds: 7").unwrap();
        assert_eq!(added.workers.tcp_keepalive_seconds, Some(7));
        for (line, words) in [
            ("tcp_keepalive_seconds: 40000", ":2: tcp_keepalive_seconds: 40000: choose from 1 to 32767"),
            ("drop_floor_percent: 13", ":2: drop_floor_percent: 13: choose from 0 to 12.5"),
            ("tcp_keepalive_seconds: long", ":2: tcp_keepalive_seconds: invalid type"),
            ("tcp_keep_alive_seconds: 7", "did you mean `tcp_keepalive_seconds`?"),
        ] {
            let error = Config::check(&Run::default(), &format!("data_dir: /d\n{line}")).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}

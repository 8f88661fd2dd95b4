//! Checks the properties of librdkafka that a user has set.

use anyhow::{Result, ensure};
use mqtt_settings::bridge::kafka::options::in_file;

use crate::config::suggestion;
use crate::kafka::Options;

/// No value is quoted: that of a refused property may be a password.
pub(super) fn checked(options: Options, own: &[&str]) -> Result<Options> {
    let known = || in_file(own);
    for (name, value) in &options {
        let name = name.split([':', '=', ' ']).next().unwrap_or_default();
        ensure!(
            options.contains_key(name) && known().any(|known| known == name),
            "`{name}` is the bridge's to set, or unknown; you may set {}{}",
            known().collect::<Vec<_>>().join(", "),
            suggestion(name, known())
        );
        ensure!((name, value.as_str()) != ("partitioner", "random"), "a random partitioner keeps no order: remove it");
        ensure!((name, value.as_str()) != ("message.timeout.ms", "0"), "message.timeout.ms needs a limit: raise it");
    }
    ensure!(options.keys().all(|name| known().any(|known| known == name)), "write each as `NAME: VALUE`");
    Ok(options)
}

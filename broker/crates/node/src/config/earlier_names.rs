//! Keys that have moved from the top of the file into a section. Errors and the reports of reloads name them as the file does.

use std::fmt::Display;

use super::{ConfigError, file};

/// The full names of the keys that a file has at its top level.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EarlierNames(Vec<&'static str>);

impl EarlierNames {
    /// Copies the values under earlier names into their sections.
    pub(super) fn resolve(file: &mut file::File) -> Result<EarlierNames, ConfigError> {
        let (queues, limits) = (file.queues.get_or_insert_default(), file.limits.get_or_insert_default());
        let mut names = EarlierNames::default();
        names.copy("queues.consumer_stall_seconds", file.consumer_stall_seconds, &mut queues.consumer_stall_seconds)?;
        names.copy("queues.drop_floor_percent", file.drop_floor_percent, &mut queues.drop_floor_percent)?;
        names.copy("limits.tcp_keepalive_seconds", file.tcp_keepalive_seconds, &mut limits.tcp_keepalive_seconds)?;
        names.copy(
            "limits.wait_for_slow_subscribers",
            file.wait_for_slow_subscribers,
            &mut limits.wait_for_slow_subscribers,
        )?;
        Ok(names)
    }

    /// The name under which the file has this key.
    pub(crate) fn as_written<'k>(&self, key: &'k str) -> &'k str {
        if self.0.contains(&key) { without_section(key) } else { key }
    }

    /// Names the key of an error as the file does.
    pub(super) fn rename(&self, mut error: ConfigError) -> ConfigError {
        if let ConfigError::Value { key, .. } = &mut error {
            *key = self.as_written(key).to_owned();
        }
        error
    }

    fn copy<T: Display + PartialEq>(
        &mut self,
        key: &'static str,
        earlier: Option<T>,
        nested: &mut Option<T>,
    ) -> Result<(), ConfigError> {
        let Some(earlier) = earlier else { return Ok(()) };
        if let Some(other) = nested.as_ref().filter(|other| **other != earlier) {
            let remedy = format!("it is the earlier name of {key}, which is {other}; remove one of the two");
            return Err(ConfigError::value(without_section(key), earlier, &remedy));
        }
        *nested = Some(earlier);
        self.0.push(key);
        Ok(())
    }
}

fn without_section(key: &str) -> &str {
    key.split_once('.').map_or(key, |(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Config, Run};

    fn load(text: &str) -> Result<Config, String> {
        let config = Config::check(&Run::default(), text).map_err(|error| error.to_string())?;
        Ok(Config { earlier_names: EarlierNames::default(), ..config })
    }

    #[test]
    fn both_names_of_a_key_set_the_same_and_must_agree() {
        for (section, key, value, other) in [
            ("queues", "consumer_stall_seconds", "7", "8"),
            ("queues", "drop_floor_percent", "1.5", "2"),
            ("limits", "tcp_keepalive_seconds", "0", "9"),
            ("limits", "wait_for_slow_subscribers", "true", "false"),
        ] {
            let text = format!("{section}: {{{key}: {value}}}");
            let (nested, default) = (load(&text).unwrap(), load("").unwrap());
            assert_ne!(nested, default);
            assert_eq!(nested.queues, default.queues, "{key} is no part of the cluster's policy");
            assert_eq!(load(&format!("{key}: {value}")).unwrap(), nested);
            assert_eq!(load(&format!("{text}\n{key}: {value}")).unwrap(), nested);
            let error = load(&format!("{text}\n{key}: {other}")).unwrap_err();
            let words = format!(":2: {key}: {other}: it is the earlier name of {section}.{key}, which is {value}");
            assert!(error.contains(&words), "{error}");
        }
    }

    #[test]
    fn an_error_names_the_key_as_it_is_written() {
        for (line, words) in [
            ("tcp_keepalive_seconds: 40000", ":2: tcp_keepalive_seconds: 40000: choose from 0 to 32767"),
            ("drop_floor_percent: 13", ":2: drop_floor_percent: 13: choose from 0 to 12.5"),
            ("queues: {drop_floor_percent: 13}", ":2: queues.drop_floor_percent: 13: choose from 0 to 12.5"),
            ("tcp_keepalive_seconds: long", ":2: tcp_keepalive_seconds: invalid type"),
            ("tcp_keep_alive_seconds: 7", "did you mean `tcp_keepalive_seconds`?"),
        ] {
            let error = load(&format!("data_dir: /d\n{line}")).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
    }

    #[test]
    fn the_admin_api_has_the_limits_as_numbers() {
        for (text, expected) in [("", None), ("tcp_keepalive_seconds: 7\nwait_for_slow_subscribers: true", Some(&7))] {
            let json = serde_json::to_value(load(text).unwrap().limits).unwrap();
            let limits: std::collections::BTreeMap<String, u64> = serde_json::from_value(json).unwrap();
            assert_eq!(limits.get("tcp_keepalive_seconds"), expected);
        }
    }
}

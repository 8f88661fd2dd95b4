//! Validates the rules and passwords of a fleet.

use std::path::PathBuf;

use mqtt_auth::DeviceRules;

use super::{Config, ConfigError, file};

/// Every check of a topic goes through the rules and the prefixes.
const ENTRIES_MAX: usize = 128;

/// The section `auth.devices`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Devices {
    pub(crate) rules: DeviceRules,
    password_file: Option<PathBuf>,
}

impl Devices {
    pub(super) fn new(typed: file::Devices, has_password_file: bool) -> Result<Devices, ConfigError> {
        let file::Devices { rules, user_prefixes, password_file } = typed;
        if let Some(path) = password_file.as_ref().filter(|_| !has_password_file) {
            let remedy = "is a second password file: name the first one in auth.password_file";
            return Err(ConfigError::value("auth.devices.password_file", path.display(), remedy));
        }
        let (rules, user_prefixes) = (rules.unwrap_or_default(), user_prefixes.unwrap_or_default());
        for (key, entries) in [("auth.devices.rules", &rules), ("auth.devices.user_prefixes", &user_prefixes)] {
            if entries.len() > ENTRIES_MAX {
                let (value, remedy) = (format!("{} entries", entries.len()), format!("write at most {ENTRIES_MAX}"));
                return Err(ConfigError::value(key, value, &remedy));
            }
        }
        let rules = DeviceRules::parse(user_prefixes, &rules)
            .map_err(|(rule, why)| ConfigError::value("auth.devices.rules", rule, &why))?;
        Ok(Devices { rules, password_file })
    }
}

impl Config {
    pub(crate) fn device_password_file(&self) -> Option<&PathBuf> {
        self.devices.as_ref()?.password_file.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::flags::Run;

    #[test]
    fn a_wrong_section_is_refused_with_its_key() {
        let rules = |count: usize| format!("rules: {:?}", vec!["read a/%u"; count]);
        let check = |keys: &str| Config::check(&Run::default(), &format!("auth: {{devices: {{{keys}}}}}"));
        check(&rules(ENTRIES_MAX)).unwrap();
        for (keys, words) in [
            (&rules(ENTRIES_MAX + 1)[..], "auth.devices.rules: 129 entries"),
            ("rules: [denny a]", "auth.devices.rules: denny a: no access"),
            ("password_file: a", "name the first one"),
        ] {
            let error = check(keys).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}

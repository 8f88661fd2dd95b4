//! Validates the section `presence`.

use mqtt_model::presence::Settings;

use super::{ConfigError, file, within};

/// Thirty days.
const OFFLINE_EXPIRY_SECONDS_DEFAULT: u32 = 30 * 86_400;
const OFFLINE_DELAY_SECONDS_MAX: u32 = 86_400;
/// Every CONNECT is compared with all patterns.
const PATTERNS_MAX: usize = 256;

/// `None` if presence is off.
pub(super) fn settings(file: file::Presence, node_name: &str) -> Result<Option<Settings>, ConfigError> {
    let has_events = file.emqx_events.unwrap_or(false);
    let is_enabled = file.enabled.unwrap_or(file.users.is_some() || file.client_ids.is_some() || has_events);
    let delay = within("presence.offline_delay_seconds", file.offline_delay_seconds, 0..=OFFLINE_DELAY_SECONDS_MAX)?;
    let expiry = within("presence.offline_expiry_seconds", file.offline_expiry_seconds, 0..=u32::MAX)?;
    let settings = Settings {
        users: patterns("presence.users", file.users)?,
        client_ids: patterns("presence.client_ids", file.client_ids)?,
        offline_delay_seconds: delay.unwrap_or(0),
        offline_expiry_seconds: expiry.unwrap_or(OFFLINE_EXPIRY_SECONDS_DEFAULT),
        client_events_node: has_events.then(|| node_name.into()),
    };
    Ok(is_enabled.then_some(settings))
}

fn patterns(key: &str, patterns: Option<Vec<String>>) -> Result<Vec<String>, ConfigError> {
    match patterns {
        Some(patterns) if !(1..=PATTERNS_MAX).contains(&patterns.len()) => {
            let remedy = format!("list 1 to {PATTERNS_MAX} patterns, such as \"pump-*\", or leave the key out for all");
            Err(ConfigError::value(key, format!("{} patterns", patterns.len()), &remedy))
        }
        patterns => Ok(patterns.unwrap_or_default()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(section: &str) -> Result<Option<Settings>, String> {
        settings(serde_yaml::from_str(section).unwrap(), "n").map_err(|error| error.to_string())
    }

    #[test]
    fn choosing_clients_turns_presence_on_unless_it_is_disabled() {
        let sections = ["{}", "enabled: true", "users: [a]", "client_ids: [a]", "{ enabled: false, users: [a] }"];
        assert_eq!(sections.map(|section| read(section).unwrap().is_some()), [false, true, true, true, false]);
        let defaults = read("enabled: true").unwrap().unwrap();
        assert_eq!((defaults.offline_delay_seconds, defaults.offline_expiry_seconds), (0, 2_592_000));
    }

    #[test]
    fn client_events_turn_presence_on_unless_it_is_disabled() {
        let sections =
            ["emqx_events: true", "enabled: true", "emqx_events: false", "{ enabled: false, emqx_events: true }"];
        let nodes = sections.map(|section| read(section).unwrap().map(|settings| settings.client_events_node));
        assert_eq!(nodes, [Some(Some("n".into())), Some(None), None, None]);
    }

    #[test]
    fn an_empty_list_and_a_delay_beyond_a_day_are_refused() {
        assert!(read("users: []").unwrap_err().contains("presence.users"));
        assert!(read("offline_delay_seconds: 86401").unwrap_err().contains("from 0 to 86400"));
    }
}

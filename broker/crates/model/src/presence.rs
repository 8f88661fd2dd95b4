//! The topics of presence, and the settings that choose its clients.

use std::borrow::Cow;
use std::sync::Arc;

use crate::pattern::pattern_matches;
use crate::protocol::is_control_character;

/// The state of a client is retained on the level below this.
pub const TOPIC_PREFIX: &str = "$SYS/presence/";
/// Client events are on `NODE/clients/ID/connected` and `…/disconnected` below this.
const CLIENT_EVENT_PREFIX: &str = "$SYS/brokers/";

/// The section `presence` of a configuration that enables it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// Patterns for the users; empty for all clients, also anonymous ones.
    pub users: Vec<String>,
    /// Patterns for the client ids; empty for all.
    pub client_ids: Vec<String>,
    /// A client that reconnects within this time stays online.
    pub offline_delay_seconds: u32,
    /// For how long an offline state is retained; 0: until the client returns.
    pub offline_expiry_seconds: u32,
    /// The name of this node in the topics of client events; `None`: there are none.
    pub client_events_node: Option<Arc<str>>,
}

impl Settings {
    /// Whether this client has presence.
    pub fn covers(&self, user: Option<&str>, client_id: &str) -> bool {
        let allows = |patterns: &[String], text: Option<&str>| {
            patterns.is_empty() || text.is_some_and(|text| patterns.iter().any(|one| pattern_matches(one, text)))
        };
        allows(&self.users, user) && allows(&self.client_ids, Some(client_id))
    }
}

/// The topic with the state of a client.
pub fn topic(client_id: &str) -> String {
    TOPIC_PREFIX.to_owned() + &topic_level(client_id)
}

/// The client whose state this topic has.
pub fn client_id(topic: &str) -> Option<Cow<'_, str>> {
    let level = topic.strip_prefix(TOPIC_PREFIX)?;
    let Some((plain, escaped)) = level.split_once('%') else { return Some(level.into()) };
    let mut bytes = plain.as_bytes().to_vec();
    for part in escaped.split('%') {
        let (digits, plain) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend(plain.bytes());
    }
    String::from_utf8(bytes).ok().map(Cow::from)
}

/// The topic of a client event.
pub fn client_event_topic(node: &str, client_id: &str, is_connected: bool) -> String {
    let what = if is_connected { "connected" } else { "disconnected" };
    format!("{CLIENT_EVENT_PREFIX}{}/clients/{}/{what}", topic_level(node), topic_level(client_id))
}

/// Whether this is the topic of a client event. No client may publish there.
#[inline]
pub fn is_client_event(topic: &str) -> bool {
    topic.starts_with(CLIENT_EVENT_PREFIX)
}

/// Whether this is the topic of a state or of a client event.
pub fn is_event(topic: &str) -> bool {
    topic.starts_with(TOPIC_PREFIX) || is_client_event(topic)
}

/// Messages with the same key stay in order. It is the topic, except that all events of a client share a key which is no topic.
#[inline]
pub fn order_key(topic: &str) -> Cow<'_, str> {
    match topic.strip_prefix(CLIENT_EVENT_PREFIX).and_then(|levels| levels.split('/').nth(2)) {
        Some(client) => ["#", client].concat().into(),
        None => topic.into(),
    }
}

/// Percent-encodes what would not stay within one level of a topic that every subscriber accepts.
pub fn topic_level(client_id: &str) -> String {
    let mut level = String::with_capacity(client_id.len());
    for letter in client_id.chars() {
        if matches!(letter, '%' | '/' | '+' | '#') || is_control_character(letter) {
            level.extend(letter.encode_utf8(&mut [0; 4]).bytes().map(|byte| format!("%{byte:02X}")));
        } else {
            level.push(letter);
        }
    }
    level
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::ShardId;

    #[test]
    fn a_client_id_becomes_one_level_without_control_characters() {
        assert_eq!(topic_level("é/+#%\n\u{85}\u{ffff}"), "é%2F%2B%23%25%0A%C2%85%EF%BF%BF");
    }

    #[test]
    fn the_state_of_a_client_is_retained_in_the_shard_of_its_session() {
        for id in ["pump-1", "a/b", "%", "%2F", "é/+#%\n\u{85}\u{ffff}x"] {
            assert_eq!(client_id(&topic(id)).as_deref(), Some(id));
            assert_eq!(ShardId::of_topic(&topic(id), 251), ShardId::of_client(id, 251), "{id}");
        }
        for other in ["$SYS/presence", "presence/a", "$SYS/presence/%", "$SYS/presence/%é", "$SYS/presence/%FF"] {
            assert_eq!(client_id(other), None, "{other}");
        }
    }

    #[test]
    fn the_events_of_one_client_share_an_order_key() {
        let key = |node, id, is_connected| order_key(&client_event_topic(node, id, is_connected)).into_owned();
        assert_eq!(key("a", "x/1", true), key("b", "x/1", false));
        assert_ne!(key("a", "x/1", true), key("a", "x/2", true));
        assert_eq!(order_key("brokers/a/clients/x/connected"), "brokers/a/clients/x/connected");
    }

    #[test]
    fn a_client_must_match_both_lists() {
        let settings = Settings { users: vec!["pump-*".into(), "gate".into()], ..Settings::default() };
        let covered = [Some("pump-1"), Some("gate"), Some("gateway"), None].map(|user| settings.covers(user, "id"));
        assert_eq!(covered, [true, true, false, false]);
        let settings = Settings { client_ids: vec!["dev-*".into()], ..settings };
        assert_eq!(["dev-1", "id"].map(|id| settings.covers(Some("gate"), id)), [true, false]);
        assert!(Settings::default().covers(None, "id"));
    }
}
